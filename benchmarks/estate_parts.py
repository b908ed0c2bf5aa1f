"""Measurements of estate.py beside the questions: the console, the preview of a policy, and builds on disk."""

import gzip
import html
import json
import os
import pathlib
import re
import subprocess
import time

from estate_advisories import Advisories
from estate_client import Client, Node, kedgectl, login, percentiles, wait_until

# A slow page is asked less often, but at least ten times.
PAGE_MAX_S = 6
BUILDS = 100
FOLDERS = ("blobs", "cache", "state", "log")


def browser(url: str) -> Client:
    """A client with the cookie of a session, that takes compressed answers."""
    client = Client(url)
    body = json.dumps({"username": "admin", "password": os.environ["KEDGE_ADMIN_PASSWORD"]})
    client.connection.request("POST", "/kedge/v1/session", body, {"content-type": "application/json"})
    answer = client.connection.getresponse()
    answer.read()
    cookies = [cookie.split(";")[0] for cookie in answer.headers.get_all("set-cookie", [])]
    if not cookies:
        raise SystemExit(f"signing in answered {answer.status}")
    client.headers = {"cookie": "; ".join(cookies), "accept-encoding": "gzip", "accept": "text/html"}
    return client


def links(client: Client, page: str, pattern: str) -> list[str]:
    """The addresses on a page that fit a pattern, each once."""
    data = client.call("GET", page)
    text = (gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data).decode()
    found = dict.fromkeys(html.unescape(link) for link in re.findall(r'(?:href|src)="([^"]*)"', text))
    return [link for link in found if re.fullmatch(pattern, link)]


def pages(client: Client, digests: list[str]) -> dict[str, list[str]]:
    """By the name of a page: its addresses, which are asked in turns. Menu and tabs tell which there are."""
    sections = ("", "findings", "assets", "policies", "access")
    found = {page: [page] for name in sections for page in links(client, f"/console/{name}", r"/console/[a-z/-]*")}
    found.pop("/console/settings", None)  # It only redirects.
    for group in ("upgrade", "asset", "team", "finding"):
        found[f"/console/findings?group={group}"] = [f"/console/findings?group={group}"]
    image = f"/console/images/{digests[0]}"
    for tab in links(client, image, f"{image}(/[a-z]+)?"):
        found[tab.replace(digests[0], "DIGEST")] = [tab.replace(digests[0], digest) for digest in digests]
    for tab in ("vulnerabilities", "packages"):
        found[f"/console/images/DIGEST/{tab}/ID"] = links(client, f"{image}/{tab}", f"{image}/{tab}/[^/?]+")
    policies = links(client, "/console/policies", r"/console/policies/[0-9a-f-]{36}")
    found["/console/policies/ID"] = policies
    found["/console/policies/ID/versions"] = [f"{policy}/versions" for policy in policies]
    found["/console/vulnerabilities/ID"] = [f"/console/vulnerabilities/{name}" for name in Advisories().module_ids(90)]
    found["/console/vulnerabilities?exploited=yes"] = ["/console/vulnerabilities?exploited=yes"]
    found["/console/packages?q=NAME"] = [f"/console/packages?q=part-{n:04}" for n in range(900)]
    found["/console/assets?text=TEXT"] = [f"/console/assets?text={n:03}" for n in range(1000)]
    found["/console/search?q=TEXT"] = [f"/console/search?q=part-{n:03}" for n in range(500)]
    return {name: addresses for name, addresses in found.items() if addresses}


def console(url: str, rounds: int) -> None:
    api, client = Client(url), browser(url)
    wait_until("the index is whole", api.is_whole)
    digests = [image["image_digest"] for image in api.get("/kedge/v1/images?limit=1000")["images"]]
    assets = sum(len(client.call("GET", asset)) for asset in links(client, "/console/", "/console/assets/.*"))
    print(f"The node holds {api.total():,} images with about 350 findings each, and no workloads. A first visit adds")
    print(f"{assets / 1000:.1f} KB for the stylesheet, script and icon.\n")
    print("| Page | Requests | p50 | p99 | Size | First visit |\n|---|---|---|---|---|---|")
    for name, addresses in pages(client, digests).items():
        times: list[float] = []
        size, refusals = 0, set()
        while len(times) < rounds and (len(times) < 10 or sum(times) < PAGE_MAX_S * 1000):
            began = time.perf_counter()
            status, data = client.once("GET", addresses[len(times) % len(addresses)])
            times.append((time.perf_counter() - began) * 1000)
            size = max(size, len(data))
            refusals |= {status} - {200}
        _, p50, p99 = percentiles(times)
        note = f" **returned {sorted(refusals)}**" if refusals else ""
        sizes = f"{size / 1000:.1f} KB | {(size + assets) / 1000:.1f} KB"
        print(f"| `{name}`{note} | {len(times)} | {p50:.1f} ms | {p99:.1f} ms | {sizes} |", flush=True)


def preview(url: str) -> None:
    client = Client(url)
    wait_until("the index is whole", client.is_whole)
    active = next(policy for policy in client.get("/v2/policies?detail=true") if policy["active"])["policy"]
    rules = next(own for own in active["rule_sets"] if own.get("artifact_type", "image") == "image")["rules"]
    next(rule for rule in rules if rule["trigger"] == "package" and rule["action"].upper() == "STOP")["action"] = "WARN"
    print(f"The node holds {client.total():,} images with about 350 findings each.\n")
    print("| Run | Seconds | Cumulative seconds | Images evaluated | Changed verdicts |\n|---|---|---|---|---|")
    whole, first = 0, time.monotonic()
    for run in range(1, 61):
        began, call = time.monotonic(), kedgectl(url, "policy", "preview", "-", "-o", "json", "--quiet")
        text = subprocess.run(call, input=json.dumps(active), env=login(), text=True, stdout=subprocess.PIPE, check=True)
        now, answer = time.monotonic(), json.loads(text.stdout)
        seen, changed = answer["looked_at"], sum(answer["newly"][action] for action in ("stop", "warn", "go"))
        looked_at = f"{seen['looked_at']:,} of {seen['images']:,}"
        print(f"| {run} | {now - began:.2f} | {now - first:.2f} | {looked_at} | {changed:,} |", flush=True)
        whole += all(left["reason"] != "out_of_time" for left in seen["not_looked_at"])
        if whole == 3:
            return
    raise SystemExit("the preview does not get through all images")


def sizes(data: pathlib.Path) -> list[int]:
    """Bytes in the files of each folder, and at last the bytes of all their blocks."""
    found, blocks = [0] * len(FOLDERS), 0
    for index, folder in enumerate(FOLDERS):
        for place, _, names in os.walk(data / folder):
            for name in names:
                try:
                    facts = os.stat(os.path.join(place, name))
                except FileNotFoundError:
                    continue  # the node renamed it meanwhile
                found[index] += facts.st_size
                blocks += facts.st_blocks * 512
    return [*found, blocks]


def builds(port: int, folder: pathlib.Path) -> None:
    """On a node of its own: among thousands of images, compaction would hide a few kilobytes."""
    node = Node(folder / "data", folder / "node.log")
    try:
        node.start()
        client = Client(node.url)
        client.prepare(port)
        after = [sizes(node.data)]
        for build in range(1, BUILDS + 1):
            client.add(port, 0, build)
            wait_until("the build is judged", lambda: client.is_idle() and client.is_whole())
            after.append(sizes(node.data))
    finally:
        node.stop()
    print("Each build has a different binary in the layer that holds its 30 npm modules, and every tenth build updates a package.\n")
    print(f"| Build | {' | '.join(map(str.capitalize, FOLDERS))} | Total | Total in disk blocks |\n|---|---|---|---|---|---|---|")
    rows = [("1", 0, 1), ("2", 1, 2), ("99", 98, 99), ("100, with an update", 99, 100), ("Mean of 51 to 100", 50, 100)]
    for name, start, end in rows:
        *added, blocks = [(now - then) / (end - start) for now, then in zip(after[end], after[start])]
        print(f"| {name} | " + " | ".join(f"{size / 1000:.1f} KB" for size in (*added, sum(added), blocks)) + " |")
