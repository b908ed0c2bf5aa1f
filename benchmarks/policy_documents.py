#!/usr/bin/env python3
"""Policy documents of others against a node: import, export, what was lost on the way, and the verdict on an image
that is made here.

usage: policy_documents.py KEDGE MKIMAGE FOLDER   the programs; FOLDER has the documents as *.json
env:   PORT=21400                                 first of three ports on loopback
needs: python3, docker-registry, skopeo; nothing leaves the machine: image and feeds are made here
makes: Markdown on standard output, and "Public policy documents" in results/contract.md; exit status 1 if
       an export loses a value
"""

import base64
import collections
import json
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import results_page
from applications import PORT, Node

HERE = pathlib.Path(__file__).parent
REGISTRY = PORT + 2
TAG = f"127.0.0.1:{REGISTRY}/team/app:1"
DEFAULT_ID = "2c53a13c-1765-11e8-82ef-23527761d060"
# Members that say the same as others.
SYNONYMS = {"policy_id": "policy_ids[0]", "description": "comment"}
URGENCIES = ("unimportant", "low", "medium", "high")
FILES = {
    "etc/os-release": 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n',
    "etc/passwd": "root:x:0:0::/root:/bin/bash\nshop:x:1000:1000::/app:/bin/zsh\n",
    "usr/bin/chage": "",
    "app/node_modules/left/package.json": '{"name": "left", "version": "1.0.0", "license": "BSD-2-Clause"}',
    "var/lib/dpkg/status": "".join(
        f"Package: {name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: 1.0-1\n\n"
        for name in ("openssl", "openssh-server")
    ),
}


def write(folder: pathlib.Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def feeds() -> dict[str, str]:
    """Two flaws of each urgency in openssl, one of them fixed, and a critical one in the npm package."""
    flaws = {}
    for number, urgency in enumerate(URGENCIES):
        release = {"urgency": urgency, "repositories": {"bookworm": "1.0-2"}}
        for offset, state in enumerate(({"status": "open"}, {"status": "resolved", "fixed_version": "1.0-2"})):
            flaws[f"CVE-2030-{1000 + 2 * number + offset}"] = {"releases": {"bookworm": release | state}}
    ranges = [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": "1.0.1"}]}]
    record = {
        "id": "GHSA-2222-3333-4444",
        "modified": "2026-01-01T00:00:00Z",
        "database_specific": {"severity": "CRITICAL"},
        "affected": [{"package": {"ecosystem": "npm", "name": "left"}, "ranges": ranges}],
    }
    return {
        "security-tracker.debian.org/tracker/data/json": json.dumps({"openssl": flaws}),
        f"osv-vulnerabilities.storage.googleapis.com/npm/{record['id']}.json": json.dumps(record),
    }


def registry(*arguments: object) -> None:
    subprocess.run([HERE / "images/registry.sh", *map(str, arguments)], check=True, stdout=sys.stderr)


def analyze(node: Node, mkimage: str, folder: pathlib.Path) -> str:
    """Makes the image, has the node pull it, and answers its digest."""
    write(folder / "root", FILES)
    (folder / "root/usr/bin/chage").chmod(0o2755)
    made = [mkimage, folder / "image", "--layer", folder / "root"]
    subprocess.run(made, check=True, stdout=sys.stderr)
    registry("push", REGISTRY, folder / "image", "team/app:1")
    while node.ask("POST", "/v2/system/feeds")[0] == 409:
        time.sleep(0.2)
    node.ok("POST", "/v2/registries?validate=false", {"registry": f"127.0.0.1:{REGISTRY}", "registry_verify": False})
    source = {"pull_string": TAG, "dockerfile": base64.b64encode(b"FROM scratch\nADD . /\nEXPOSE 22\n").decode()}
    digest = node.ok("POST", "/v2/images", {"source": {"tag": source}})["image_digest"]
    while (status := node.ok("GET", f"/v2/images/{digest}")["analysis_status"]) != "analyzed":
        assert status != "analysis_failed", node.log.read_text()
        time.sleep(0.2)
    return str(digest)


def values(part: Any, place: str = "") -> Iterator[tuple[str, object]]:
    """Every value of a document with its place. Actions are the same in any case, and a description is its lines."""
    if isinstance(part, dict):
        for name, value in part.items():
            yield from values(value, f"{place}.{SYNONYMS.get(name, name)}")
    elif isinstance(part, list):
        for index, value in enumerate(part):
            yield from values(value, f"{place}[{index}]")
    elif place.endswith(".comment"):
        yield from ((place, line) for line in (part or "").splitlines())
    else:
        yield place, part.upper() if place.endswith(".action") else part


def verdict(node: Node, digest: str, policy: str) -> Any:
    return node.ok("GET", f"/v2/images/{digest}/check?tag={TAG}&policy_id={policy}")["evaluations"][0]


def lines(result: Any) -> list[list[str]]:
    members = ("gate", "trigger", "trigger_id", "action", "message")
    return [[finding[member] for member in members] for finding in result["details"]["findings"]]


def judge(node: Node, digest: str, path: pathlib.Path) -> bool:
    """Prints the row of one document; False when it lost something."""
    # Several have the id of the default policy, which is there already.
    document = json.loads(path.read_text()) | {"id": path.stem}
    is_first = document.get("version") == "1_0"
    rules = sum(len(part["rules"]) for part in document.get("policies", document.get("rule_sets", [])))
    items = sum(len(part["items"]) for part in document.get("whitelists", document.get("allowlists", [])))
    head = f"| `{path.stem}` | {rules} | {items} |"
    status, answer = node.ask("POST", "/v2/policies", document)
    if status != 200:
        problems = json.loads(answer)["detail"]["validation_details"]
        classes = {text.split(":")[0] for text in problems} - {"DeprecationWarning"}
        print(f"{head} rejected: {', '.join(sorted(classes))} | | | | | | |")
        return True
    if is_first:
        exported = node.ok("GET", f"/v1/policies/{path.stem}?detail=true")[0]["policybundle"]
    else:
        exported = node.ok("GET", f"/v2/policies/{path.stem}?detail=true")["policy"]
    lost = sorted(place for place, _ in set(values(document)) - set(values(exported)))
    result = verdict(node, digest, path.stem)
    found = lines(result)
    counts = collections.Counter(row[3] for row in found if row[2] != "evaluation_error")
    unjudged = sorted({f"`{row[0]}/{row[1]}`" for row in found if row[2] == "evaluation_error"})
    is_default = found == lines(verdict(node, digest, DEFAULT_ID))
    cells = [
        "accepted",
        str(sum(problem["severity"] == "warn" for problem in result["evaluation_problems"])),
        ", ".join(lost) or "nothing",
        result["final_action"] if result["image_mapped_to_rule"] else "no mapping matches",
        " / ".join(str(counts[action]) for action in ("stop", "warn", "go")),
        ", ".join(unjudged),
        "yes" if is_default else "",
    ]
    print(head, " | ".join(cells), "|")
    return not lost


def main() -> int:
    if len(sys.argv) != 4:
        raise SystemExit(__doc__)
    kedge, mkimage, documents = sys.argv[1:]
    with results_page.recording("policy-documents", kedge) as output, tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        write(folder / "mirror", feeds())
        registry("start", REGISTRY, folder / "registry")
        node = None
        try:
            node = Node(kedge, folder)
            digest = analyze(node, mkimage, folder)
            print("| Document | Rules | Allowlist items | Import | Warnings | Lost in export | Verdict "
                  "| Stop / warn / go | Not evaluated | Same findings as `default` |")
            print("| --- " * 10 + "|")
            are_whole = [judge(node, digest, path) for path in sorted(pathlib.Path(documents).glob("*.json"))]
            output.is_valid = bool(are_whole) and all(are_whole)
        finally:
            if node:
                node.stop()
            registry("stop", REGISTRY, folder / "registry")
    return 0 if all(are_whole) else 1


if __name__ == "__main__":
    sys.exit(main())
