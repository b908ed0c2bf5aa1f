#!/usr/bin/env python3
"""What watching a registry costs, and how soon a push is analysed: one repository with many tags.

usage: watches.py KEDGE [TAGS] [MINUTES]   KEDGE: the program; 10000 tags, counted for 10 minutes
                                           (all in all up to 85 minutes, most of them idle)
       watches.py --registry PORT [TAGS]   only the registry; POST /push/TAG/IMAGE moves a tag
env:   PORT=21400                          first of three ports on loopback
needs: python3; nothing leaves the machine: registry and feeds are made here
makes: "Registry watches" in results/integrations.md; progress on standard error
"""

import base64
import collections
import gzip
import hashlib
import http.client
import http.server
import io
import json
import os
import pathlib
import random
import statistics
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import urllib.parse

import results_page

PORT = int(os.environ.get("PORT", "21400"))
PASSWORD = "benchmark-1"
LOGIN = {"authorization": "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()}
REPOSITORY = "team/app"
MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


class Registry:
    """Tags that point to small images; counts requests and knows when a layer was first read."""

    def __init__(self, port, tags):
        self.blobs, self.tags, self.read = {}, {}, {}
        self.count = collections.Counter()
        # An image can have 10,000 tags.
        images = [self.image(f"first {number}") for number in range(20)]
        for number in range(tags):
            self.tags[f"1.{number}.0"] = images[number % len(images)]
        registry = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                registry.answer(self)

            def do_POST(self):
                _, _, tag, image = self.path.split("/")
                registry.push(tag, image)
                self.send_response(204)
                self.end_headers()

            do_HEAD = do_GET

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
        server.daemon_threads = True
        self.host = f"127.0.0.1:{port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def put(self, data):
        self.blobs[digest(data)] = data
        return {"digest": digest(data), "size": len(data)}

    def image(self, name):
        """An image with one layer of its own; answers its manifest."""
        raw = io.BytesIO()
        with tarfile.open(fileobj=raw, mode="w") as tar:
            for path, text in [("etc/os-release", "ID=debian\nVERSION_ID=12\n"), ("name", name)]:
                entry = tarfile.TarInfo(path)
                entry.size = len(text)
                tar.addfile(entry, io.BytesIO(text.encode()))
        layer = self.put(gzip.compress(raw.getvalue(), mtime=0))
        history = {"type": "layers", "diff_ids": [digest(raw.getvalue())]}
        config = {"architecture": "amd64", "os": "linux", "config": {}, "rootfs": history}
        config = self.put(json.dumps(config).encode())
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": config | {"mediaType": "application/vnd.oci.image.config.v1+json"},
            "layers": [layer | {"mediaType": "application/vnd.oci.image.layer.v1.tar+gzip"}],
        }
        manifest = self.put(json.dumps(manifest).encode())["digest"]
        self.read.setdefault(manifest, (layer["digest"], threading.Event(), []))
        return manifest

    def push(self, tag, image):
        self.tags[tag] = self.image(image)
        return self.tags[tag]

    def answer(self, request):
        url = urllib.parse.urlsplit(request.path)
        kind, name = url.path.split("/")[-2:] if url.path != "/v2/" else ("v2", "")
        headers, status, body = {}, 200, b"{}"
        if kind == "tags":
            query = dict(urllib.parse.parse_qsl(url.query))
            names = sorted(self.tags)
            size = int(query.get("n", 1000))
            start = names.index(query["last"]) + 1 if "last" in query else 0
            page = names[start : start + size]
            if start + size < len(names):
                headers["link"] = f'</v2/{REPOSITORY}/tags/list?n={size}&last={page[-1]}>; rel="next"'
            body = json.dumps({"name": REPOSITORY, "tags": page}).encode()
        elif kind in ("manifests", "blobs"):
            name = self.tags.get(name, name)
            status, body = (200, self.blobs[name]) if name in self.blobs else (404, b"{}")
            headers["docker-content-digest"] = name
            for layer, event, times in self.read.values():
                if name == layer and not event.is_set():
                    times.append(time.monotonic())
                    event.set()
        self.count[f"{request.command} {kind}"] += 1
        request.send_response(status)
        media = MANIFEST if kind == "manifests" else "application/json"
        for key, value in (headers | {"content-type": media, "content-length": str(len(body))}).items():
            request.send_header(key, value)
        request.end_headers()
        if request.command == "GET":
            request.wfile.write(body)

    def started(self, manifest, since, patience):
        """Seconds from `since` until the layer of an image was read."""
        _, event, times = self.read[manifest]
        assert event.wait(patience), f"{manifest} was not analysed within {patience} s"
        return times[0] - since


class Node:
    def __init__(self, program, folder):
        feeds = folder / "mirror/security-tracker.debian.org/tracker/data/json"
        feeds.parent.mkdir(parents=True)
        feeds.write_text("{}")
        environment = {
            "KEDGE_ADMIN_PASSWORD": PASSWORD,
            "KEDGE_FEEDS_MIRROR": str(folder / "mirror"),
            "KEDGE_FEEDS_INTERVAL_HOURS": "0",
            "KEDGE_LISTEN": f"127.0.0.1:{PORT}",
            "KEDGE_PEER_LISTEN": f"127.0.0.1:{PORT + 1}",
            "PATH": os.environ["PATH"],
        }
        self.log = folder / "log"
        log = open(self.log, "w")
        command = [program, "up", "--data-dir", str(folder / "data")]
        self.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
        while self.ask("GET", "/readyz")[0] != 200:
            assert self.process.poll() is None, self.log.read_text()
            time.sleep(0.2)

    def ask(self, method, path, body=None, headers=LOGIN):
        connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=600)
        body = None if body is None else json.dumps(body)
        try:
            connection.request(method, path, body, headers | {"content-type": "application/json"})
            answer = connection.getresponse()
            return answer.status, answer.read()
        except ConnectionError:
            return 0, b""
        finally:
            connection.close()

    def ok(self, method, path, body=None, **more):
        status, answer = self.ask(method, path, body, **more)
        assert status in (200, 204), (path, status, answer[:500])
        return json.loads(answer) if answer else None

    def processor_s(self):
        fields = open(f"/proc/{self.process.pid}/stat").read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def say(text):
    print(time.strftime("%T"), text, file=sys.stderr, flush=True)


def spread(seconds: list[float]) -> str:
    return f"median {statistics.median(seconds):.1f}, maximum {max(seconds):.1f} ({len(seconds)} pushes)"


def measure(node, registry, tags, minutes):
    node.ok("POST", "/v2/registries?validate=false", {"registry": registry.host, "registry_verify": False})
    watch = {"repository": f"{registry.host}/{REPOSITORY}", "follow_tags": True}
    begun = time.monotonic()
    node.ok("POST", "/kedge/v1/repositories", watch)
    key = urllib.parse.quote(watch["repository"], safe="")
    while True:
        value = node.ok("GET", f"/v2/subscriptions?subscription_type=repo_update&subscription_key={key}")
        known = json.loads(value[0]["subscription_value"])["tagcount"]
        say(f"{known} of {tags} tags are known")
        if known == tags:
            break
        time.sleep(10)
    yield f"Time to discover all {tags:,} tags, s", f"{time.monotonic() - begun:.0f}"

    secret = node.ok("POST", "/kedge/v1/registry-hook")["secret"]
    told = []
    for number in range(10):
        tag = f"2.{number}.0"
        image, since = registry.push(tag, f"told {number}"), time.monotonic()
        event = {"action": "push", "target": {"repository": REPOSITORY, "tag": tag}}
        event["request"] = {"host": registry.host}
        answer = node.ok("POST", f"/kedge/v1/registry-notices?secret={secret}", {"events": [event]}, headers={})
        assert answer == {"accepted": 1, "ignored": 0}, answer
        told.append(registry.started(image, since, 60))
    yield "Push to analysis, with a registry webhook, s", spread(told)

    # These have not moved since they were found. They are waited for last: that takes up to an hour.
    names = [f"1.{tags * part // 9}.0" for part in range(9)]
    asleep = {tag: registry.push(tag, f"woken {tag}") for tag in names}
    woken = time.monotonic()

    image, since = registry.push("3.0.0", "new"), time.monotonic()
    yield "Push to analysis, new tag found by polling, s", f"{registry.started(image, since, 4_000):.0f}"

    # A tag is busy once it was seen to move; a new one sleeps, as most never move.
    while not (awake := [tag for tag, image in asleep.items() if registry.read[image][1].is_set()]):
        assert time.monotonic() - woken < 8_000, "no tag that moved was found"
        time.sleep(1)
    busy = []
    for number in range(9):
        time.sleep(random.uniform(0, 60))  # or each push would come right after a look
        image, since = registry.push(awake[0], f"busy {number}"), time.monotonic()
        busy.append(registry.started(image, since, 4_000))
    yield "Push to analysis, polled active tag, s", spread(busy)

    say(f"watching for {minutes} minutes")
    time.sleep(60)
    before, processor, worst = registry.count.copy(), node.processor_s(), 0
    for _ in range(minutes):
        start = registry.count.total()
        time.sleep(60)
        worst = max(worst, registry.count.total() - start)
    requests = registry.count - before
    yield "Registry requests per minute", f"{requests.total() / minutes:.0f}, maximum {worst}"
    yield "Requests by type", ", ".join(f"{count} {kind}" for kind, count in requests.most_common())
    yield "Node CPU usage, %", f"{(node.processor_s() - processor) / minutes / 0.6:.2f}"

    found = [registry.started(image, woken, 8_000) for image in asleep.values()]
    yield "Push to analysis, polled inactive tag, s", spread(found)


def main():
    if len(sys.argv) > 2 and sys.argv[1] == "--registry":
        Registry(int(sys.argv[2]), int(sys.argv[3]) if len(sys.argv) > 3 else 3)
        return threading.Event().wait()
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    tags = int(sys.argv[2]) if len(sys.argv) > 2 else 10_000
    minutes = int(sys.argv[3]) if len(sys.argv) > 3 else 10
    build = results_page.describe_build(sys.argv[1])
    registry = Registry(PORT + 2, tags)
    with tempfile.TemporaryDirectory() as folder:
        node = Node(sys.argv[1], pathlib.Path(folder))
        try:
            rows = []
            for what, result in measure(node, registry, tags, minutes):
                say(f"{what}: {result}")
                rows.append(f"| {what} | {result} |\n")
        finally:
            node.process.terminate()
            node.process.wait()
    results_page.write("watches", build, "| Measure | Result |\n| --- | --- |\n" + "".join(rows))


if __name__ == "__main__":
    main()
