"""Migrates from a second node, through a proxy that serves only the GET routes of Anchore's API.

usage: between_nodes.py IMAGES [SBOM…]
"""

import json
import pathlib
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from loopback import CANARY, HERE, PASSWORD, WORK, Node, Request, Response, files_of, serve, wait_until

COUNT = int(sys.argv[1])
SBOMS = [pathlib.Path(path).read_bytes() for path in sys.argv[2:] or [str(HERE / "syft.json")]]
DIGESTS = [f"sha256:{number + 1:064x}" for number in range(COUNT)]
MOVING_TAG = "registry.example.com/shop/app0:latest"
DIRECTORY = WORK / "migration"


def tag_of(number: int) -> str:
    return f"registry.example.com/shop/app{number % 4}:{number}"


def contract_routes() -> "re.Pattern[str]":
    lines = (HERE / "../../node/api/testdata/operations.txt").read_text().splitlines()
    paths = [line.split()[1] for line in lines if line.startswith("GET ")]
    return re.compile("|".join("/v2" + re.sub(r"\{\w+\}", "[^/]+", path) for path in paths))


class Proxy:
    """Adds a rate limit and small pages. `mode` adds one more fault."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.routes = contract_routes()
        self.mode = ""
        self.request_count = 0
        self.sbom_count = 0
        self.forbidden: list[str] = []
        self.stalled = threading.Event()
        self.released = threading.Event()
        self.url = serve(self.respond)

    def respond(self, request: Request) -> Response:
        if request.method != "GET" or not self.routes.fullmatch(request.path):
            self.forbidden.append(f"{request.method} {request.path}")
            return Response.error(404, "not in the contract")

        self.request_count += 1
        if self.request_count % 97 == 20:
            return Response(429, headers={"retry-after": "1"})
        if "limit" in request.query:
            request.query["limit"] = str(COUNT // 3)

        if "/sboms/" in request.path:
            self.sbom_count += 1
            if self.mode == "stall" and self.sbom_count > COUNT // 2:
                self.stalled.set()
                self.released.wait()
            if self.mode == "expire":
                return Response.error(401, "Unauthorized")
            if self.mode == "fail" and DIGESTS[-1] in request.path:
                return Response.error(500, "the object store failed")

        return self.node.forward(request)


def populate(node: Node) -> None:
    node.run("account", "add", "shop")

    def add(number: int) -> None:
        node.import_image(SBOMS[number % len(SBOMS)], DIGESTS[number], tag_of(number))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(add, range(COUNT)))

    # The tag returns to an older image.
    for number in (0, 4, 0):
        node.import_image(SBOMS[number % len(SBOMS)], DIGESTS[number], MOVING_TAG)

    finding = node.get(f"/v2/images/{DIGESTS[1]}/vuln/all")["vulnerabilities"][0]
    package = {field: finding[f"package_{field}"] for field in ("name", "version", "type")}
    annotation = {"vulnerability_id": finding["vuln"], "status": "not_affected", "impact_statement": "unused"}
    node.post(f"/v2/images/{DIGESTS[1]}/vuln-annotations", {"annotation": annotation, "package_identifier": package})

    node.run("user", "add", "ann", "-A", "shop", "--role", "read-only", env={"KEDGE_USER_PASSWORD": PASSWORD})
    for line in [
        "role grant ann read-write --expires 1d",
        "correction add --type python --match package=a,version=1 --replace package=b",
        "archive rule add --transition archive --analysis-age-days 90 --tag-versions-newer 1",
        f"subscription activate {tag_of(2)} vuln_update",
        "application add store",
        "application version add store@1",
        f"application artifact add store@1 image {DIGESTS[2]}",
    ]:
        node.run("-A", "shop", *line.split())


def results(node: Node) -> dict[str, Any]:
    """Returns everything that must be equal on both nodes."""

    def of_image(number: int) -> Any:
        path = f"/v2/images/{DIGESTS[number]}"
        findings = node.get(f"{path}/vuln/all")["vulnerabilities"]
        verdict = node.get(f"{path}/check", tag=tag_of(number))["evaluations"][0]

        names = sorted((it["vuln"], it["package"], it["package_path"], it["fix"]) for it in findings)
        return names, verdict["final_action"], verdict["number_of_findings"], node.get(path)["annotations"]["build"]

    with ThreadPoolExecutor(4) as pool:
        images = dict(zip(DIGESTS, pool.map(of_image, range(COUNT)), strict=True))

    subscriptions = node.get("/v2/subscriptions")
    return images | {
        "moving tag": node.get("/v2/images", full_tag=MOVING_TAG)["items"][0]["image_digest"],
        "annotations": len(node.get(f"/v2/images/{DIGESTS[1]}/vuln-annotations")["items"]),
        "roles": [(it["role"], it.get("kedge_expires_at")) for it in node.get("/v2/rbac-manager/users/ann/roles")],
        "corrections": [it["replace"] for it in node.get("/v2/corrections")],
        "archive rules": [it["analysis_age_days"] for it in node.get("/v2/archives/rules")],
        "subscriptions": sorted((it["subscription_key"], it["subscription_type"]) for it in subscriptions if it["active"]),
        "artifacts": node.run("-A", "shop", "application", "artifact", "list", "store@1", "-o", "name"),
    }


def later_image_keeps_its_tag(source: Node, target: Node, migrate: list[object]) -> None:
    def current() -> Any:
        return target.get("/v2/images", full_tag=MOVING_TAG)["items"][0]["image_digest"]

    # The API has these times in seconds.
    started = int(time.time())
    wait_until("the next second", lambda: int(time.time()) > started)

    on_target = f"sha256:{'a' * 64}"
    target.import_image(SBOMS[0], on_target, MOVING_TAG)
    assert "which only kedge has" in target.run(*migrate)
    assert current() == on_target

    on_source = f"sha256:{'b' * 64}"
    source.import_image(SBOMS[0], on_source, MOVING_TAG)
    target.run(*migrate)
    assert current() == on_source


def main() -> None:
    source = Node("source")
    populate(source)
    proxy = Proxy(source)

    messages: list[str] = []

    def receive(request: Request) -> Response:
        messages.append(request.body.decode())
        return Response(200)

    target = Node("target")
    target.run("account", "add", "shop")
    endpoint = ["--address", serve(receive), "--every", "event", "--on", "*"]
    target.run("-A", "shop", "notification", "add", "webhook", "siem", *endpoint)

    started = time.monotonic()
    migrate: list[object] = ["migrate", proxy.url, DIRECTORY]

    proxy.mode = "stall"
    process = target.start(*migrate)
    wait_until("half of the images", lambda: proxy.stalled.is_set() or process.poll() is not None)
    target.import_image(SBOMS[0], f"sha256:{'e' * 64}", "registry.example.com/shop/pipeline:1")
    wait_until("a message about a pipeline's image", lambda: any("shop/pipeline" in it for it in messages))
    target.run("-A", "shop", "image", "delete", f"sha256:{'e' * 64}", "--force", "--yes")
    process.kill()
    output, _ = process.communicate()
    proxy.released.set()
    assert 0 < len(target.get("/v2/images")["items"]) < COUNT, output

    proxy.mode = "expire"
    output = target.run(*migrate, status=4)
    assert "expired" in output and "resumes" in output, output

    proxy.mode = "fail"
    output = target.run(*migrate, status=1)
    failed = json.loads((DIRECTORY / "report.json").read_text())["failed"]
    assert len(failed) == 1 and tag_of(COUNT - 1) in failed[0] and "object store" in failed[0], output

    proxy.mode = ""
    proxy.sbom_count = 0
    output = target.run(*migrate)
    seconds = time.monotonic() - started
    assert proxy.sbom_count == 1, output

    report = json.loads((DIRECTORY / "report.json").read_text())
    assert report["is_complete"] and report["compared_count"] == COUNT + 2, output
    assert report["verdicts"] == report["findings"] == report["failed"] == proxy.forbidden == [], (output, proxy.forbidden)
    assert CANARY not in output + "".join(files_of(DIRECTORY).values())

    expected = results(source)
    actual = results(target)
    assert actual == expected, [(key, expected[key], actual[key]) for key in expected if expected[key] != actual[key]][:3]

    # Messages leave in order, so none about a migrated image can follow this one.
    target.import_image(SBOMS[0], f"sha256:{'f' * 64}", "registry.example.com/shop/new:1")
    wait_until("a message about a new image", lambda: any("shop/new" in it for it in messages))
    assert not [it for it in messages if "shop/app" in it], messages[:3]

    later_image_keeps_its_tag(source, target, migrate)

    finding_count = sum(len(actual[digest][0]) for digest in DIGESTS)
    print(f"ok: {COUNT} images with {finding_count} findings are equal after four runs in {seconds:.0f} s")


main()
