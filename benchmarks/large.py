#!/usr/bin/env python3
"""What large documents cost a node: a policy with too many findings, VEX documents as publishers
ship them, many large verdicts at once. Other requests are timed meanwhile.

usage: large.py KEDGE [policy] [vex] [checks]   KEDGE: the program; all three when none is named
       large.py --vex MEGABYTES > FILE          only writes an OpenVEX document like SUSE Rancher's
env:   PORT=21300                               first of three ports on loopback
needs: python3; nothing leaves the machine: registry and feeds are made here
makes: Markdown on standard output, and "Large documents" in results/policies.md if no part is named
"""

import base64
import concurrent.futures
import gzip
import hashlib
import http.client
import http.server
import io
import json
import os
import pathlib
import subprocess
import sys
import tarfile
import tempfile
import threading
import time

import results_page

PORT = int(os.environ.get("PORT", "21300"))
FINDINGS = 5_000
PASSWORD = "benchmark-1"
LOGIN = {"authorization": "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()}


def write_vex(megabytes, out, seed=0):
    """Statements of one product and one part each, 1,600 in a megabyte."""
    out.write('{\n  "@context": "https://openvex.dev/ns/v0.2.0",\n')
    out.write(f'  "@id": "https://example.com/vex/{seed}",\n  "author": "Benchmark",\n')
    out.write('  "version": 1,\n  "statements": [\n')
    size, number = 0, 0
    while size < megabytes * 1_000_000:
        cve = number * 7 % 900
        statement = {
            "vulnerability": {
                "name": f"CVE-2030-{1000 + cve}",
                "aliases": [f"GO-2030-{1000 + cve}", f"GHSA-{cve:04}-{cve:04}-{cve:04}"],
            },
            "products": [
                {
                    "@id": f"pkg:golang/example.com/team-{seed}/app-{number % 700}@v1.{number % 40}.0",
                    "subcomponents": [{"@id": f"pkg:golang/golang.org/x/part-{cve % 90}@v0.{number % 60}.0"}],
                }
            ],
            "status": "not_affected",
            "justification": "vulnerable_code_not_present",
            "impact_statement": "The vulnerable code is not called by the program",
            "timestamp": "2030-06-19T00:00:00Z",
        }
        text = json.dumps(statement, indent=2).replace("\n", "\n    ")
        out.write(("    " if number == 0 else ",\n    ") + text)
        size, number = size + len(text) + 6, number + 1
    out.write("\n  ]\n}\n")


def image():
    """One layer with Debian packages; answers blobs by their digests, and the manifest."""
    packages = FINDINGS // 10
    status = "".join(
        f"Package: part-{n}\nStatus: install ok installed\nArchitecture: amd64\nVersion: 1.0-1\n\n"
        for n in range(packages)
    )
    release = 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n'
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w") as tar:
        for name, text in {"etc/os-release": release, "var/lib/dpkg/status": status}.items():
            info = tarfile.TarInfo(name)
            info.size = len(text)
            tar.addfile(info, io.BytesIO(text.encode()))
    layer = gzip.compress(raw.getvalue(), mtime=0)
    digest = lambda data: "sha256:" + hashlib.sha256(data).hexdigest()
    rootfs = {"type": "layers", "diff_ids": [digest(raw.getvalue())]}
    config = json.dumps({"architecture": "amd64", "os": "linux", "rootfs": rootfs}).encode()
    kind = "application/vnd.oci.image."
    entry = lambda media, data: {"mediaType": kind + media, "digest": digest(data), "size": len(data)}
    manifest = json.dumps(
        {
            "schemaVersion": 2,
            "mediaType": kind + "manifest.v1+json",
            "config": entry("config.v1+json", config),
            "layers": [entry("layer.v1.tar+gzip", layer)],
        }
    ).encode()
    return {digest(data): data for data in (config, layer, manifest)}, manifest


def registry():
    blobs, manifest = image()

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self):
            name = self.path.rsplit("/", 1)[-1]
            body = blobs.get(name, manifest if "/manifests/" in self.path else b"{}")
            self.send_response(200)
            media = "application/vnd.oci.image.manifest.v1+json" if body == manifest else "application/octet-stream"
            self.send_header("content-type", media)
            self.send_header("content-length", str(len(body)))
            self.send_header("docker-content-digest", "sha256:" + hashlib.sha256(body).hexdigest())
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(body)

        do_HEAD = do_GET

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", PORT + 2), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def feeds(folder):
    def flaw(number):
        release = {"status": "open", "urgency": "medium", "repositories": {"bookworm": "1.0-1"}}
        return {"description": "made for a benchmark " * 8, "releases": {"bookworm": release}}

    tracker = {
        f"part-{part}": {f"CVE-2030-{1000 + part * 10 + n}": flaw(n) for n in range(10)}
        for part in range(FINDINGS // 10)
    }
    path = folder / "security-tracker.debian.org/tracker/data/json"
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps(tracker))


def policy(rules):
    params = [{"name": "package_type", "value": "all"}, {"name": "severity_comparison", "value": ">="}]
    rule = lambda n: {
        "id": f"rule-{n}",
        "gate": "vulnerabilities",
        "trigger": "package",
        "action": "STOP" if n + 1 == rules else "WARN",
        "params": params,
    }
    mapping = {"id": "m", "name": "all", "registry": "*", "repository": "*", "allowlist_ids": []}
    mapping |= {"image": {"type": "tag", "value": "*"}, "rule_set_ids": ["r"]}
    rule_set = {"id": "r", "name": "r", "version": "2", "rules": [rule(n) for n in range(rules)]}
    head = {"id": f"p{rules}", "name": "p", "version": "2"}
    return head | {"rule_sets": [rule_set], "allowlists": [], "mappings": [mapping]}


class Node:
    def __init__(self, program, folder):
        feeds(folder / "mirror")
        environment = {
            "KEDGE_ADMIN_PASSWORD": PASSWORD,
            "KEDGE_FEEDS_MIRROR": str(folder / "mirror"),
            "KEDGE_FEEDS_INTERVAL_HOURS": "0",
            "KEDGE_LISTEN": f"127.0.0.1:{PORT}",
            "KEDGE_PEER_LISTEN": f"127.0.0.1:{PORT + 1}",
            "PATH": os.environ["PATH"],
        }
        log = open(folder / "log", "w")
        command = [program, "up", "--data-dir", str(folder / "data")]
        self.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
        while self.ask("GET", "/readyz")[0] != 200:
            assert self.process.poll() is None, (folder / "log").read_text()
            time.sleep(0.2)
        host = f"127.0.0.1:{PORT + 2}"
        self.ok("POST", "/v2/registries", {"registry": host})
        self.ok("POST", "/v2/system/feeds")
        self.tag = f"{host}/team/app:1"
        source = {"source": {"tag": {"pull_string": self.tag}}}
        self.digest = self.ok("POST", "/v2/images", source)["image_digest"]
        while self.ok("GET", f"/v2/images/{self.digest}")["analysis_status"] != "analyzed":
            time.sleep(0.2)

    def ask(self, method, path, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=600)
        headers = LOGIN | {"content-type": "application/json"}
        if isinstance(body, (dict, list)):
            body = json.dumps(body)
        try:
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read()
        except ConnectionError:
            return 0, b""
        finally:
            connection.close()

    def ok(self, method, path, body=None):
        status, answer = self.ask(method, path, body)
        assert status in (200, 201, 204), (path, status, answer[:500])
        return json.loads(answer) if answer else None

    def check(self, policy):
        """The answer as it came: reading it would keep the threads that time others waiting."""
        status, answer = self.ask("GET", f"/v2/images/{self.digest}/check?tag={self.tag}&policy_id={policy}")
        assert status == 200, answer[:500]
        return answer

    def memory(self, field):
        for line in open(f"/proc/{self.process.pid}/status"):
            if line.startswith(field):
                return int(line.split()[1]) // 1024
        return 0

    def measure(self, what, work):
        """A row: seconds, peak memory, memory after it, and how long others waited."""
        with open(f"/proc/{self.process.pid}/clear_refs", "w") as file:
            file.write("5")
        over, waits = threading.Event(), {"/livez": [], "/v2/images": []}

        def others(path):
            while not over.is_set():
                begun = time.monotonic()
                self.ask("GET", path)
                waits[path].append(time.monotonic() - begun)
                time.sleep(0.01)

        threads = [threading.Thread(target=others, args=(path,)) for path in waits]
        [thread.start() for thread in threads]
        begun = time.monotonic()
        result = work()
        seconds = time.monotonic() - begun
        over.set()
        [thread.join() for thread in threads]
        if isinstance(result, bytes):
            result = verdict(json.loads(result))
        peak = self.memory("VmHWM")
        time.sleep(20)
        p99 = lambda path: sorted(waits[path])[len(waits[path]) * 99 // 100] * 1000
        row = f"| {what} | {result} | {seconds:.2f} | {peak} | {self.memory('VmRSS')} |"
        print(f"{row} {p99('/livez'):.0f} | {max(waits['/livez']) * 1000:.0f} | {p99('/v2/images'):.0f} |", flush=True)


def verdict(answer):
    result = answer["evaluations"][0]
    return f"{result['final_action']}, {len(result['details']['findings']):,} of {result['number_of_findings']:,} findings listed"


def measure_policy(node):
    node.ok("POST", "/v2/policies", policy(1_900))
    node.measure("1,900 rules, 5,000 findings each", lambda: node.check("p1900"))
    node.measure("Same policy, stored verdict", lambda: node.check("p1900"))


def measure_checks(node):
    node.ok("POST", "/v2/policies", policy(19))

    def checks(count):
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            answers = list(pool.map(lambda _: node.check("p19"), range(count)))
        return answers[0]

    node.measure("One verdict with 95,000 rows", lambda: checks(1))
    node.measure("16 concurrent verdicts", lambda: checks(16))


def measure_vex(node, folder):
    def report():
        return f"{len(node.ok('GET', f'/v2/images/{node.digest}/vuln/all')['vulnerabilities']):,} findings"

    def add(name):
        status, answer = node.ask("POST", f"/kedge/v1/vex?name={name}", (folder / name).read_bytes())
        answer = json.loads(answer)
        return f"{answer['statement_count']:,} statements" if status == 200 else f"{status}: {answer}"

    for group, megabytes, count in [("108 MB", 108, 1), ("twelve of 15 MB", 15, 12)]:
        names = [f"vex-{megabytes}-{number}" for number in range(count)]
        for number, name in enumerate(names):
            with open(folder / name, "w") as file:
                write_vex(megabytes, file, number)
        node.measure(f"VEX, {group}: added", lambda: [add(name) for name in names][0])
        node.measure(f"VEX, {group}: first report", report)
        node.measure(f"VEX, {group}: second report", report)
        for name in names:
            node.ok("DELETE", f"/kedge/v1/vex/{name}")


def main():
    if len(sys.argv) == 3 and sys.argv[1] == "--vex":
        return write_vex(int(sys.argv[2]), sys.stdout)
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    wanted = sys.argv[2:] or ["policy", "vex", "checks"]
    registry()
    with results_page.recording("large", sys.argv[1], is_valid=not sys.argv[2:]), tempfile.TemporaryDirectory() as folder:
        folder = pathlib.Path(folder)
        node = Node(sys.argv[1], folder)
        try:
            print("| Test | Result | Seconds | Peak MiB | MiB after 20 s | `/livez` p99, ms | Maximum, ms | `/v2/images` p99, ms |")
            print("|---|---|---|---|---|---|---|---|")
            node.measure("Idle", lambda: time.sleep(5) or "")
            if "policy" in wanted:
                measure_policy(node)
            if "checks" in wanted:
                measure_checks(node)
            if "vex" in wanted:
                measure_vex(node, folder)
        finally:
            node.process.terminate()
            node.process.wait()


if __name__ == "__main__":
    main()
