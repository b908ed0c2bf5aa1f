#!/usr/bin/env python3
"""Measures warm admission with a policy that requires a signature, on one node and on two followers.

usage: admission_signatures.py KEDGE [SECONDS]     30 seconds for each row
env:   RATE and PORT, as for admission.py
needs: python3, cosign 3, docker-registry; nothing leaves the machine
makes: Markdown on standard output, and "Admission latency" in results/integrations.md
"""

import http.client
import itertools
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

import applications
import large
import results_page
import signing
from admission import API, RATE, TAGS, load, review, until


def measure(kedge: str, directory: pathlib.Path, seconds: int, processes: list[subprocess.Popen[bytes]]) -> None:
    registry = signing.SigningRegistry(directory / "signing", large.PORT + 2)
    processes.append(registry.process)
    blobs, manifest = large.image()
    images = [registry.push("team/app", str(tag), manifest, blobs.values()) for tag in range(TAGS)]
    applications.PORT = API + 1
    large.feeds(directory / "mirror")
    first = applications.Node(kedge, directory)
    processes.append(first.process)
    first.ok("POST", "/v2/registries", {"registry": registry.host})
    first.ok("POST", "/v2/system/feeds")
    first.ok("POST", "/v2/policies", signing.policy())

    def row(title: str, nodes: list[Any], policy: str, failed: str) -> None:
        rule = {"name": "all", "policy_id": policy, "failed": failed, "unknown": "block"}
        webhook = f"/kedge/v1/admission/{failed}{policy}{len(nodes)}"
        path = first.ok("PUT", webhook, {"rules": [rule], "unmatched": "block"})["path"] + "?timeout=10s"
        pairs = list(itertools.product(nodes, range(TAGS)))
        until(lambda: all(b'"allowed":true' in node.ask("POST", path, review(tag))[1] for node, tag in pairs), title, 120)
        ports = itertools.cycle(node.port for node in nodes)
        load(title, lambda: http.client.HTTPConnection("127.0.0.1", next(ports), timeout=30), path, seconds)

    print(f"| Warm, at {RATE} requests per second | Responses | Failures | p50 ms | p99 ms | Maximum, ms |")
    print("| --- " * 6 + "|")
    row("Default policy, no signers", [first], "", "warn")
    first.ok("PUT", "/kedge/v1/signers/release", {"public_key": registry.create_key("release")})
    row("Signature policy, unsigned image", [first], "signed", "warn")
    registry.sign(images[0], "release")
    row("Signature policy, signed image", [first], "signed", "block")
    nodes = [first]
    for number in (1, 2):
        nodes.append(applications.Node(kedge, directory, number, first))
        processes.append(nodes[-1].process)
    until(lambda: applications.status(first)["voters_reachable"] == 3, "three voters")
    followers = [node for node in nodes if not applications.leads(node)]
    row("Signature policy, signed image, two followers", followers, "signed", "block")


def main(kedge: str, seconds: str = "30") -> None:
    processes: list[subprocess.Popen[bytes]] = []
    with results_page.recording("admission-signatures", kedge), tempfile.TemporaryDirectory() as directory:
        try:
            measure(kedge, pathlib.Path(directory), int(seconds), processes)
        finally:
            for process in processes:
                process.kill()
                process.wait()


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
