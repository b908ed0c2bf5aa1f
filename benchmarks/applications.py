#!/usr/bin/env python3
"""An application with 50 images and 20 SBOMs, one image of it replaced, and SBOMs that many clients send
while the leader of three nodes is killed.

usage: applications.py KEDGE [findings] [kill] [large]   KEDGE: the program; all when none is named
env:   PORT=21400                                        first of seven ports on loopback
needs: python3; nothing leaves the machine: SBOMs and feeds are made here
makes: Markdown on standard output, and "Applications" in results/api.md
"""

import base64
import concurrent.futures
import hashlib
import http.client
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import threading
import time

import results_page

PORT = int(os.environ.get("PORT", "21400"))
PASSWORD = "benchmark-1"
LOGIN = {"authorization": "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()}
PACKAGES, VULNERABLE = 2_000, 900
IMAGES, SOURCES = 50, 20
SBOMS, CLIENTS = 200, 20


def feeds(folder):
    """A flaw in every package of the first ones."""
    release = {"status": "open", "urgency": "medium", "repositories": {"bookworm": "1.0-1"}}
    flaw = {"description": "made for a benchmark " * 8, "releases": {"bookworm": release}}
    tracker = {f"part-{n}": {f"CVE-2030-{1000 + n}": flaw} for n in range(VULNERABLE)}
    path = folder / "security-tracker.debian.org/tracker/data/json"
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps(tracker))


def sbom(seed, packages=400):
    """Some of the packages, the same for the same seed, as another tool would write them."""
    chosen = random.Random(seed).sample(range(PACKAGES), packages)
    purl = lambda n: f"pkg:deb/debian/part-{n}@1.0-1?arch=amd64&distro=debian-12"
    component = lambda n: {"type": "library", "name": f"part-{n}", "version": "1.0-1", "purl": purl(n)}
    system = {"type": "operating-system", "name": "debian", "version": "12"}
    head = {"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1}
    return head | {"components": [system] + [component(n) for n in chosen]}


class Node:
    """One node; `first` is the one whose cluster it joins, `settings` are variables of its own."""

    def __init__(self, program, folder, number=0, first=None, **settings):
        self.port = PORT + 2 * number
        self.environment = {
            "KEDGE_ADMIN_PASSWORD": PASSWORD,
            "KEDGE_FEEDS_MIRROR": str(folder / "mirror"),
            "KEDGE_FEEDS_INTERVAL_HOURS": "0",
            "KEDGE_LISTEN": f"127.0.0.1:{self.port}",
            "KEDGE_PEER_LISTEN": f"127.0.0.1:{self.port + 1}",
            "PATH": os.environ["PATH"],
        } | settings
        data = ["--data-dir", str(folder / f"data-{number}")]
        command = [program, "up"] + data
        if first:
            token = first.ok("POST", "/kedge/v1/cluster/tokens", {})["token"]
            command = [program, "join", f"127.0.0.1:{first.port + 1}", "--token", token] + data
        self.log = folder / f"log-{number}"
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)
        while self.ask("GET", "/readyz")[0] != 200:
            assert self.process.poll() is None, self.log.read_text()
            time.sleep(0.2)

    def ask(self, method, path, body=None, kind="application/json"):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=600)
        body = json.dumps(body) if isinstance(body, (dict, list)) else body
        try:
            connection.request(method, path, body, LOGIN | {"content-type": kind})
            answer = connection.getresponse()
            return answer.status, answer.read()
        except (OSError, http.client.HTTPException):
            return 0, b""
        finally:
            connection.close()

    def ok(self, method, path, body=None, kind="application/json"):
        status, answer = self.ask(method, path, body, kind)
        assert status in (200, 201, 204), (path, status, answer[:500])
        return json.loads(answer) if answer else None

    def memory(self, field):
        for line in open(f"/proc/{self.process.pid}/status"):
            if line.startswith(field):
                return int(line.split()[1]) // 1024
        return 0

    def stop(self):
        self.process.kill()
        self.process.wait()


def form(request, document):
    part = lambda name, text: f'--x\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{text}\r\n'
    return part("request", json.dumps(request)) + part("sbom", json.dumps(document)) + "--x--\r\n"


def image(number):
    digest = "sha256:" + hashlib.sha256(f"image {number}".encode()).hexdigest()
    request = {"tags": [f"registry.example.com/team/app-{number}:1"], "digest": digest}
    return digest, form(request, sbom(number))


FORM = "multipart/form-data; boundary=x"


def measure_findings(program, folder):
    node = Node(program, folder)
    try:
        node.ok("POST", "/v2/system/feeds")
        images = []
        for number in range(IMAGES + 1):
            digest, body = image(number)
            node.ok("POST", "/kedge/v1/imports/images", body, FORM)
            images.append(digest)
        sources = []
        for number in range(SOURCES):
            name = {"host": "git.example.com", "repository_name": f"team/app-{number}", "revision": "4f"}
            request = name | {"contents": {"sbom": ""}}
            body = form(request, sbom(1_000 + number, 100))
            sources.append(node.ok("POST", "/kedge/v1/imports/sources", body, FORM)["uuid"])
        place = node.ok("POST", "/v2/applications", {"name": "shop"})["application_id"]
        node.ok("POST", f"/v2/applications/{place}/versions", {"version_name": "1"})
        ours = "/kedge/v1/applications/shop/versions/1"
        made = node.ok("POST", f"{ours}/artifacts", {"images": images[:IMAGES], "sources": sources})
        theirs = f"/v2/applications/{place}/versions/1/vulnerabilities?will_not_fix=true"

        def timed(path):
            begun = time.monotonic()
            status, answer = node.ask("GET", path)
            seconds = time.monotonic() - begun
            assert status == 200, answer[:500]
            return seconds * 1000, answer

        print("| Query | First request | p50 | p99 | Response size |\n| --- | --- | --- | --- | --- |")
        for name, path in [("Deduplicated findings", f"{ours}/findings"), ("Vulnerabilities in Anchore's format", theirs)]:
            first, answer = timed(path)
            times = sorted(timed(path)[0] for _ in range(300))
            size = f"{len(answer) / 1e6:.1f} MB"
            print(f"| {name} | {first:.0f} ms | {times[150]:.0f} ms | {times[297]:.0f} ms | {size} |")

        # Another image in the place of the first, and back: the next answer must have it.
        times, members = [], {row["id"]: row["association_id"] for row in made["members"]}
        now, spare = images[0], images[IMAGES]
        for _ in range(50):
            change = {"images": [spare], "remove": [members[now]]}
            made = node.ok("POST", f"{ours}/artifacts", change)
            members = {row["id"]: row["association_id"] for row in made["members"]}
            milliseconds, answer = timed(f"{ours}/findings")
            answer = json.loads(answer)
            ids = [row["id"] for row in answer["members"]]
            assert spare in ids and now not in ids
            times.append(milliseconds)
            now, spare = spare, now
        times.sort()
        print(f"| Findings after an image was replaced | {times[-1]:.0f} ms | {times[25]:.0f} ms | {times[49]:.0f} ms | |")
        print(f"\nThe queries cover {IMAGES} images with 400 packages each and {SOURCES} SBOMs with 100 packages each.")
        print(f"Peak memory was {node.memory('VmHWM')} MiB.\n")
    finally:
        node.stop()


def measure_kill(program, folder):
    """Clients send until somebody says that it is there; a node that is gone is no answer."""
    first = Node(program, folder)
    nodes = [first]
    try:
        nodes += [Node(program, folder, number, first) for number in (1, 2)]
        while status(first)["voters_reachable"] < 3:
            time.sleep(0.2)
        sent, killed = [], threading.Event()

        def send(number):
            digest, body = image(number)
            tries = 0
            while True:
                node = nodes[(number + tries) % 3]
                tries += 1
                code, answer = node.ask("POST", "/kedge/v1/imports/images", body, FORM)
                if code == 200:
                    sent.append(digest)
                    return tries
                assert code in (0, 503), answer[:500]
                time.sleep(0.1)

        def kill():
            while len(sent) < SBOMS // 4:
                time.sleep(0.01)
            leader = next(node for node in nodes if leads(node))
            leader.stop()
            killed.set()

        killer = threading.Thread(target=kill)
        killer.start()
        begun = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            tries = list(pool.map(send, range(SBOMS)))
        seconds = time.monotonic() - begun
        killer.join()
        alive = [node for node in nodes if node.process.poll() is None]
        assert killed.is_set() and len(alive) == 2
        for node in alive:
            items = node.ok("GET", "/v2/images")["items"]
            digests = [row["image_digest"] for row in items]
            assert sorted(digests) == sorted(set(sent)) and len(digests) == SBOMS, len(digests)
        again = sum(count > 1 for count in tries)
        print(f"{CLIENTS} clients imported {SBOMS} SBOMs in {seconds:.1f} s while the leader of a three-node cluster was killed.")
        print(f"Both surviving nodes had all {SBOMS} images, without duplicates. Clients sent {again} of the SBOMs more than once.\n")
    finally:
        for node in nodes:
            node.stop()


def status(node):
    return node.ok("GET", "/kedge/v1/cluster/status")


def leads(node):
    known = status(node)
    return known.get("leader") == known["node"]


def measure_large(program, folder):
    """A document with all files of an image, as Syft writes them."""
    node = Node(program, folder)
    try:
        node.ok("POST", "/v2/system/feeds")
        import_id = node.ok("POST", "/v2/imports/images", {})["uuid"]
        print("| SBOM | Seconds | Memory before | Peak |\n| --- | --- | --- | --- |")
        for megabytes in (100, 1_000):
            path = folder / "large.json"
            with open(path, "w") as out:
                out.write('{"schema":{"version":"16.0.0","url":"x"},"descriptor":{"name":"syft","version":"1"},')
                out.write('"source":{"id":"x","type":"image"},"artifacts":[],"files":[')
                entry = {"id": "0" * 16, "location": {"path": "/usr/lib/x" * 12, "layerID": "sha256:" + "1" * 64}}
                entry |= {"digests": [{"algorithm": "sha256", "value": "2" * 64}]}
                text = json.dumps(entry)
                out.write(",".join([text] * 1000))
                while out.tell() < megabytes * 1_000_000:
                    out.write("," + ",".join([text] * 1000))
                out.write("]}")
            before = node.memory("VmRSS")
            with open(f"/proc/{node.process.pid}/clear_refs", "w") as file:
                file.write("5")
            begun = time.monotonic()
            with open(path, "rb") as body:
                connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=600)
                connection.request("POST", f"/v2/imports/images/{import_id}/packages", body,
                                   LOGIN | {"content-type": "application/json", "content-length": str(path.stat().st_size)})
                answer = connection.getresponse()
                text = answer.read()
                assert answer.status == 200, text[:500]
            seconds = time.monotonic() - begun
            print(f"| {megabytes} MB | {seconds:.1f} | {before} MiB | {node.memory('VmHWM')} MiB |", flush=True)
    finally:
        node.stop()


def main(program, *wanted):
    parts = {"findings": measure_findings, "kill": measure_kill, "large": measure_large}
    for name in wanted or parts:
        with results_page.recording(f"applications-{name}", program), tempfile.TemporaryDirectory() as folder:
            folder = pathlib.Path(folder)
            feeds(folder / "mirror")
            parts[name](program, folder)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
