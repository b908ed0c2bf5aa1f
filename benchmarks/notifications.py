#!/usr/bin/env python3
"""Notifications: one new vulnerability in many images is one message for each endpoint, and no message is
lost while leaders are killed and the receiver fails every third request.

usage: notifications.py KEDGE [cause=IMAGES] [kill=MESSAGES]   KEDGE: the program; cause=5000 kill=1000
env:   PORT=21400                                              first of seven ports on loopback
       KILLS=5                                                 leaders that are killed
needs: python3; nothing leaves the machine: SBOMs, feeds and receivers are made here
makes: Markdown on standard output, and "Notifications" in results/integrations.md; progress on standard error
"""

import collections
import concurrent.futures
import hashlib
import http.server
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

import results_page
from applications import FORM, Node, form, leads, status

CLIENTS = 16
KILLS = int(os.environ.get("KILLS", "5"))
# After the last message that is expected: whether another one comes.
QUIET_S = 30
VULNERABILITIES = "user.checks.tag.vulnerabilities.update"


def say(text):
    print(time.strftime("%T"), text, file=sys.stderr, flush=True)


class Receiver:
    """Takes messages; refuses every request whose number divides by `fails`."""

    def __init__(self, fails=0):
        self.requests, self.lock = [], threading.Lock()
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["content-length"])))
                with receiver.lock:
                    is_taken = not fails or (len(receiver.requests) + 1) % fails != 0
                    got = (time.monotonic(), self.path, self.headers["webhook-id"], body, is_taken)
                    receiver.requests.append(got)
                self.send_response(200 if is_taken else 500)
                self.send_header("content-length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.daemon_threads = True
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()


def endpoint(kind, url, event, every):
    body = {"kind": kind, "configuration": {"description": kind, "url": url}}
    return body | {"selectors": [{"type": event}], "pace": {"every": every}}


def feeds(folder, vulnerabilities):
    release = {"status": "open", "urgency": "high", "repositories": {"bookworm": "1.0-1"}}
    flaw = {"description": "made for a benchmark", "releases": {"bookworm": release}}
    path = folder / "mirror/security-tracker.debian.org/tracker/data/json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"shared": {name: flaw for name in vulnerabilities}}))


def sbom(own):
    """The packages of one image: one that all have, and one of its own."""
    purl = lambda name: f"pkg:deb/debian/{name}@1.0-1?arch=amd64&distro=debian-12"
    names = ["shared", own]
    parts = [{"type": "library", "name": name, "version": "1.0-1", "purl": purl(name)} for name in names]
    system = {"type": "operating-system", "name": "debian", "version": "12"}
    return {"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1, "components": [system, *parts]}


def add_image(node, number):
    digest = "sha256:" + hashlib.sha256(f"image {number}".encode()).hexdigest()
    request = {"tags": [f"registry.example.com/team/app-{number}:1"], "digest": digest}
    node.ok("POST", "/kedge/v1/imports/images", form(request, sbom(f"own-{number}")), FORM)


def is_idle(node):
    """Whether no job is left. Asked twice, for one that moves from state to state meanwhile."""
    states = ("ready", "leased") * 2
    return not any(node.ok("GET", f"/kedge/v1/jobs?state={state}&limit=1")["jobs"] for state in states)


def measure_cause(program, folder, images):
    feeds(folder, ["CVE-2030-0001"])
    node, receiver = Node(program, folder), Receiver()
    try:
        node.ok("POST", "/v2/system/feeds")
        for kind in ("webhook", "slack", "teams"):
            body = endpoint(kind, f"{receiver.url}/{kind}", VULNERABILITIES, "cause")
            node.ok("POST", "/kedge/v1/notifications/endpoints", body)
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda number: add_image(node, number), range(images)))
        while not is_idle(node):
            time.sleep(0.5)
        say(f"{images} images are there")
        assert not receiver.requests, "nothing is new yet"
        feeds(folder, ["CVE-2030-0001", "CVE-2031-0002"])
        begun = time.monotonic()
        node.ok("POST", "/v2/system/feeds")
        while len(receiver.requests) < 3 or not is_idle(node):
            time.sleep(0.2)
        time.sleep(QUIET_S)
        got = receiver.requests
        ways = sorted(path for _, path, _, _, _ in got)
        assert ways == ["/slack", "/teams", "/webhook"], ways
        topic = next(body for _, path, _, body, _ in got if path == "/webhook")["data"]["topics"][0]
        names = [(one["id"], one["images"]) for one in topic["vulnerabilities"]]
        assert names == [("CVE-2031-0002", images)], names
        seconds = [f"{at - begun:.1f}" for at, *_ in got]
        print(f"One new vulnerability that affects {images:,} images produced {len(got)} messages for three endpoints. They arrived\n"
              f"{', '.join(seconds)} s after the feed sync was requested, with the title\n`{topic['title']}`.\n")
    finally:
        node.stop()


def restart(program, folder, number, node):
    command = [program, "up", "--data-dir", str(folder / f"data-{number}")]
    with open(node.log, "a") as log:
        node.process = subprocess.Popen(command, env=node.environment, stdout=log, stderr=log)
    while node.ask("GET", "/readyz")[0] != 200:
        assert node.process.poll() is None, node.log.read_text()[-2000:]
        time.sleep(0.2)


def measure_kill(program, folder, messages):
    feeds(folder, [])
    first, receiver = Node(program, folder), Receiver(fails=3)
    nodes = [first]
    try:
        nodes += [Node(program, folder, number, first) for number in (1, 2)]
        body = endpoint("webhook", receiver.url, "user.source.import.completed", "event")
        first.ok("POST", "/kedge/v1/notifications/endpoints", body)

        def add(number):
            """An event of its own; sent again until somebody says that it is there."""
            name = {"host": "git.example.com", "repository_name": f"team/app-{number}", "revision": "4f"}
            body = form(name | {"contents": {"sbom": ""}}, sbom(f"own-{number}"))
            for tries in range(10_000):
                code, answer = nodes[(number + tries) % 3].ask("POST", "/kedge/v1/imports/sources", body, FORM)
                if code == 200:
                    return json.loads(answer)["uuid"]
                assert code in (0, 503), answer[:500]
                time.sleep(0.1)

        taken = lambda: {got[3]["data"]["topics"][0]["resources"][0]["id"] for got in receiver.requests if got[4]}

        def kill():
            for kills in range(1, KILLS + 1):
                while len(taken()) < messages * kills // (KILLS + 1):
                    time.sleep(0.05)
                while not (leader := next((node for node in nodes if node.ask("GET", "/readyz")[0] == 200 and leads(node)), None)):
                    time.sleep(0.1)
                leader.stop()
                say(f"killed a leader after {len(taken())} messages")
                restart(program, folder, nodes.index(leader), leader)
                while status(leader)["voters_reachable"] < 3:
                    time.sleep(0.2)

        begun = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(CLIENTS + 1) as pool:
            killer = pool.submit(kill)
            wanted = set(pool.map(add, range(messages)))
            killer.result()
        while wanted - taken():
            time.sleep(0.5)
            if time.monotonic() - begun > 3_600:
                break
        seconds = time.monotonic() - begun
        # An import that a client repeats after a kill is a second event, with its own time and key.
        keys = collections.defaultdict(set)
        for _, _, key, body, _ in receiver.requests:
            keys[body["data"]["topics"][0]["resources"][0]["id"], body["timestamp"]].add(key)
        twice = sum(len(own) > 1 for own in keys.values())
        accepted = [key for _, _, key, _, is_accepted in receiver.requests if is_accepted]
        again = len(accepted) - len(set(accepted))
        print(f"{messages:,} messages were sent while the leader of a three-node cluster was killed {KILLS} times\n"
              "and the receiver rejected every third request:\n\n"
              f"- Lost messages: {len(wanted - taken())}\n"
              f"- Requests: {len(receiver.requests):,} in {seconds:.0f} s\n"
              f"- Messages delivered again after they were accepted: {again}\n"
              f"- Messages whose key changed between attempts: {twice}")
        assert wanted <= taken() and not twice
    finally:
        for node in nodes:
            node.stop()


def main(program, *wanted):
    parts = {"cause": (measure_cause, 5_000), "kill": (measure_kill, 1_000)}
    for one in wanted or parts:
        name, _, count = one.partition("=")
        measure, usual = parts[name]
        with results_page.recording(f"notifications-{name}", program), tempfile.TemporaryDirectory() as folder:
            measure(program, pathlib.Path(folder), int(count or usual))


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    main(*sys.argv[1:])
