#!/usr/bin/env python3
"""Counts the API groups whose installation keeps a workload without a route from being called internal.

usage: routers.py CATALOG [CHECKOUT...]
         CATALOG   a checkout of github.com/datreeio/CRDs-catalog
         CHECKOUT  the repository of an ingress controller, with its CustomResourceDefinitions
env:   KEDGE, KEDGECTL   the programs
makes: Markdown on standard output

For each group, the agent reports a cluster that has this group, one pod and one Service. `routers.toml` labels the groups.
"""

import argparse
import hashlib
import json
import os
import re
import sys
import threading
import tomllib
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parent.parent / ".ci" / "migration"))
from loopback import WORK, Node, Request, Response, serve, wait_until  # noqa: E402

Json = dict[str, Any]

POD = {
    "metadata": {"uid": "pod", "name": "web", "namespace": "shop", "labels": {"app": "web"}},
    "spec": {"containers": [{"name": "web", "image": "127.0.0.1:1/web:1"}]},
    "status": {"phase": "Running", "containerStatuses": [{"name": "web", "containerID": "1", "state": {"running": {}}}]},
}
OBJECTS: dict[str, list[Json]] = {
    "namespaces": [{"metadata": {"uid": "shop", "name": "shop"}}],
    "pods": [POD],
    "services": [{"metadata": {"name": "web", "namespace": "shop"}, "spec": {"selector": {"app": "web"}}}],
}


def read_groups(catalog: Path, checkouts: list[Path]) -> dict[str, set[str]]:
    groups: dict[str, set[str]] = defaultdict(set)
    for schema in catalog.glob("*.*/*.json"):
        groups[schema.parent.name].add(schema.stem.rsplit("_", 1)[0])

    for path in (path for checkout in checkouts for path in checkout.rglob("*.y*ml")):
        for document in path.read_text(errors="replace").split("\n---"):
            group = re.search(r"^  group: ([\w.-]+)", document, re.M)
            kind = re.search(r"^  names:\n(?:    .*\n)*?    kind: (\w+)", document, re.M)
            if group and kind:
                groups[group[1]].add(kind[1])
    return groups


def api_server(groups: dict[str, set[str]]) -> str:
    """Serves one cluster below `/GROUP`."""

    def respond(request: Request) -> Response:
        _, group, path = request.path.split("/", 2)
        if request.query.get("watch"):
            threading.Event().wait(30)
        if path != "apis":
            return Response.of({"metadata": {"resourceVersion": "1"}, "items": OBJECTS.get(path.split("/")[-1], [])})

        resources = [{"responseKind": {"kind": kind}} for kind in groups[group]]
        return Response.of({"items": [{"metadata": {"name": group}, "versions": [{"resources": resources}]}]})

    return serve(respond)


def exposure(node: Node, server: str, group: str) -> str:
    config = WORK / f"{group}.json"
    clusters = [{"name": "one", "cluster": {"server": f"{server}/{group}"}}]
    contexts = [{"name": "one", "context": {"cluster": "one", "user": "one"}}]
    users = [{"name": "one", "user": {}}]
    config.write_text(json.dumps({"clusters": clusters, "contexts": contexts, "users": users, "current-context": "one"}))

    def rows() -> Any:
        page = node.get("/kedge/v1/workloads", "admin", cluster=group)
        return [row for row in page["rows"] if not row["exposure_reason"].startswith("The agent of")]

    agent = node.start("agent", "kubernetes", "--cluster", group, "--kubeconfig", config)
    try:
        wait_until(f"the report of {group}", rows)
    finally:
        agent.kill()
        agent.communicate()

    result = str(rows()[0]["exposure"])
    node.run("inventory", "delete", group, "--yes")
    return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("catalog", type=Path)
    parser.add_argument("checkouts", type=Path, nargs="*")
    arguments = parser.parse_args()

    labels = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    catalog = read_groups(arguments.catalog, [])
    groups = read_groups(arguments.catalog, arguments.checkouts)
    names = sorted(groups.keys() - labels["read"])

    os.environ["KEDGE_FEEDS_MIRROR"] = str(Path(__file__).parent.parent / ".ci" / "e2e" / "feeds")
    node = Node("routers")
    server = api_server(groups)
    with ThreadPoolExecutor(12) as pool:
        results = dict(zip(names, pool.map(lambda name: exposure(node, server, name), names), strict=True))

    def is_held_out(name: str) -> bool:
        return name not in catalog or hashlib.sha256(name.encode()).digest()[0] % 2 == 1

    print("| Part | Routers | Called internal | Other groups | False alarms |\n| --- | --- | --- | --- | --- |")
    for title, wanted in (("Used for the rules", False), ("Held out", True)):
        part = [name for name in names if is_held_out(name) == wanted]
        routers = [name for name in part if name in labels["routers"]]
        missed = [name for name in routers if results[name] == "internal"]
        alarms = [name for name in part if name not in routers and results[name] != "internal"]
        print(f"| {title} | {len(routers)} | {len(missed)} | {len(part) - len(routers)} | {len(alarms)} |")
        print(f"{title}: missed {missed}, false alarms {alarms}", file=sys.stderr)


if __name__ == "__main__":
    main()
