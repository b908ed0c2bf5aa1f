#!/usr/bin/env python3
"""A report of a million rows: how long it takes, what memory it costs the node, and what others notice.

usage: reports.py KEDGE [IMAGES] [FINDINGS]   KEDGE: the program; 5000 images with 200 findings each
env:   PORT=21400                             first of two ports on loopback
needs: python3; nothing leaves the machine: SBOMs and feeds are made here
makes: Markdown on standard output, and "Reports" in results/api.md; progress on standard error
"""

import concurrent.futures
import hashlib
import http.client
import json
import pathlib
import random
import sys
import tempfile
import threading
import time

import results_page
from applications import FORM, LOGIN, Node, form
from notifications import is_idle, say

PACKAGES = 2_000
CLIENTS = 16
REPORTS = [("vulnerabilities", "csv"), ("images", "csv"), ("vulnerabilities", "ndjson"), ("vulnerabilities", "pdf")]


def feeds(folder):
    release = {"status": "open", "urgency": "medium", "repositories": {"bookworm": "1.0-1"}}
    flaw = {"description": "made for a benchmark", "releases": {"bookworm": release}}
    path = folder / "mirror/security-tracker.debian.org/tracker/data/json"
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps({f"part-{n}": {f"CVE-2030-{1000 + n}": flaw} for n in range(PACKAGES)}))


def add(node, number, findings):
    chosen = random.Random(number).sample(range(PACKAGES), findings)
    purl = lambda n: f"pkg:deb/debian/part-{n}@1.0-1?arch=amd64&distro=debian-12"
    parts = [{"type": "library", "name": f"part-{n}", "version": "1.0-1", "purl": purl(n)} for n in chosen]
    system = {"type": "operating-system", "name": "debian", "version": "12"}
    sbom = {"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1, "components": [system, *parts]}
    digest = "sha256:" + hashlib.sha256(f"image {number}".encode()).hexdigest()
    request = {"tags": [f"registry.example.com/team/app-{number}:1"], "digest": digest}
    node.ok("POST", "/kedge/v1/imports/images", form(request, sbom), FORM)


class Others:
    """Somebody who looks at a list again and again."""

    def __init__(self, node):
        self.times, self.node, self.is_over = [], node, False
        self.thread = threading.Thread(target=self.ask)
        self.thread.start()

    def ask(self):
        while not self.is_over:
            begun = time.monotonic()
            self.node.ok("GET", "/kedge/v1/images?limit=100")
            self.times.append((time.monotonic() - begun) * 1000)
            time.sleep(0.02)

    def end(self):
        self.is_over = True
        self.thread.join()
        times = sorted(self.times)
        return f"{times[len(times) // 2]:.0f} ms, {times[len(times) * 99 // 100]:.0f} ms"


def fetch(node, template, format):
    """Bytes and lines of a report, and seconds until the first byte and the last."""
    connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=3_600)
    begun = time.monotonic()
    connection.request("GET", f"/kedge/v1/report-templates/{template}/report?format={format}", None, LOGIN)
    answer = connection.getresponse()
    assert answer.status == 200, answer.read()[:500]
    size, lines, first = 0, 0, None
    while part := answer.read(1 << 20):
        first = first or time.monotonic() - begun
        size, lines = size + len(part), lines + part.count(b"\n")
    return size, lines, first, time.monotonic() - begun


def measure(node, images, findings):
    node.ok("POST", "/v2/system/feeds")
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        for done, _ in enumerate(pool.map(lambda number: add(node, number, findings), range(images)), 1):
            if done % 500 == 0:
                say(f"{done} images are there")
    while not is_idle(node):
        time.sleep(0.5)
    quiet = Others(node)
    time.sleep(10)
    print(f"The node holds {images:,} images with {findings} findings each. While a report is generated, other clients request a")
    print(f"list of 100 images. Without a report, their p50 and p99 are {quiet.end()}.\n")
    print("| Report | Lines | Size | First byte | Total time | Memory before | Peak increase | Other clients: p50, p99 |")
    print("| --- | --- | --- | --- | --- | --- | --- | --- |")
    for template, format in REPORTS:
        time.sleep(5)
        others, before = Others(node), node.memory("VmRSS")
        with open(f"/proc/{node.process.pid}/clear_refs", "w") as file:
            file.write("5")
        size, lines, first, all = fetch(node, template, format)
        peak = node.memory("VmHWM")
        lines = f"{lines:,}" if format != "pdf" else ""
        print(f"| {template.capitalize()}, {format} | {lines} | {size / 1e6:.0f} MB | {first:.1f} s | {all:.1f} s | {before} MiB "
              f"| {peak - before} MiB | {others.end()} |", flush=True)


def main(program, images="5000", findings="200"):
    with results_page.recording("reports", program), tempfile.TemporaryDirectory() as folder:
        folder = pathlib.Path(folder)
        feeds(folder)
        node = Node(program, folder)
        try:
            measure(node, int(images), int(findings))
        finally:
            node.stop()


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    main(*sys.argv[1:])
