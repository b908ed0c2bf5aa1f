#!/usr/bin/env python3
"""Checks that a rolling upgrade reopens the alerts and tickets that an earlier release closed wrongly, and counts the
requests to each notification endpoint.

usage: upgrade_messages.py OLD_KEDGE KEDGE   OLD_KEDGE: release 0.20 or later
env:   PORT=21400                            first of six ports on loopback
needs: python3 and cc; about 15 minutes; nothing leaves the machine: SBOMs, feeds and receivers are made here
makes: Markdown on standard output, and "Messages after an upgrade" in results/operations.md; progress on standard error
"""

import collections
import concurrent.futures
import hashlib
import http.server
import json
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import results_page
from applications import FORM, Node, form, leads, status
from notifications import is_idle, say

COPIES = 5
LINE_BUILDS = 8
# An agent is silent after 30 minutes.
SILENCE_S = 40 * 60
# Messages are collected for five minutes after an upgrade.
GATHER_S = 5 * 60
QUIET_S = 40
TIMEOUT_S = 300
# Nodes compare their states at this interval.
DIGEST_ENTRIES = 1_000
# The first cluster version that knows which assets are in use.
IN_USE_LEVEL = 23

# Each repository has one vulnerable asset, which a newer one then replaces. Only the case `fixed` ends its use.
IMAGE_CASES = ["running", "pinned", "released", "silent", "renamed", "fixed"]
CASES = [*IMAGE_CASES, "sbom"]
REPOSITORIES = [f"{case}-{number}" for case in CASES for number in range(COPIES)]
ENDPOINTS = ["chat", "template", "email", "webhook", "tracker", "tickets"]
PHASES = ["Rolling upgrade", "Finalizing", "Restart", "One more build of the line"]


class Receivers:
    """Mocks of Slack, a webhook, GitHub and a mail server."""

    def __init__(self) -> None:
        # The endpoint and body of each request.
        self.requests: list[tuple[str, str]] = []
        # Whether each issue of a GitHub repository is open.
        self.issues: dict[str, list[bool]] = collections.defaultdict(list)
        self.lock = threading.Lock()
        receivers = self

        class Web(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["content-length"])).decode()
                answer = json.dumps(receivers.receive(self.command, self.path, body)).encode()
                self.send_response(200)
                self.send_header("content-length", str(len(answer)))
                self.end_headers()
                self.wfile.write(answer)

            do_PATCH = do_POST

            def do_GET(self) -> None:
                self.send_error(404)

            def log_message(self, *_: Any) -> None:
                pass

        class Mail(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                self.wfile.write(b"220 ready\r\n")
                for line in self.rfile:
                    if line.startswith(b"DATA"):
                        self.wfile.write(b"354 continue\r\n")
                        receivers.receive("POST", "/email", b"".join(iter(self.rfile.readline, b".\r\n")).decode())
                    self.wfile.write(b"221 closing\r\n" if line.startswith(b"QUIT") else b"250 ok\r\n")

        web = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Web)
        mail = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Mail)
        for server in (web, mail):
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, daemon=True).start()
        self.host = f"127.0.0.1:{web.server_port}"
        self.mail_port = mail.server_address[1]

    def receive(self, method: str, path: str, body: str) -> dict[str, Any]:
        endpoint, *rest = path.removeprefix("/repos/acme").strip("/").split("/")
        with self.lock:
            self.requests.append((endpoint, body))
            issues = self.issues[endpoint]
            if rest == ["issues"]:
                issues.append(True)
            number = int(rest[1]) if len(rest) > 1 else len(issues)
            if method == "PATCH":
                issues[number - 1] = json.loads(body)["state"] == "open"
        return {"number": number, "html_url": f"http://{self.host}/issues/{number}"}

    def open_issues(self, endpoint: str) -> list[int]:
        return [number for number, is_open in enumerate(self.issues[endpoint], 1) if is_open]


def wait_for(what: str, expected: object, read: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while (found := read()) != expected:
        if time.monotonic() > deadline:
            raise SystemExit(f"{what}: expected {expected}, found {found}")
        time.sleep(1)


def each_copy(*cases: str) -> dict[str, int]:
    return dict.fromkeys(cases, COPIES)


def write_feed(folder: Path) -> None:
    release = {"status": "resolved", "urgency": "high", "fixed_version": "2.0-1", "repositories": {}}
    flaw = {"description": "made for a benchmark", "releases": {"bookworm": release, "trixie": release}}
    tracker = {name: {f"CVE-2030-{1000 + index}": flaw} for index, name in enumerate([*REPOSITORIES, "line"])}

    path = folder / "mirror/security-tracker.debian.org/tracker/data/json"
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps(tracker))


def sbom(source: str, version: str, debian: str = "12") -> dict[str, Any]:
    name = f"lib{source}t64" if debian == "13" else f"lib{source}"
    purl = f"pkg:deb/debian/{name}@{version}?arch=amd64&distro=debian-{debian}&upstream={source}"
    package = {"type": "library", "name": name, "version": version, "purl": purl}
    system = {"type": "operating-system", "name": "debian", "version": debian}
    return {"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1, "components": [system, package]}


class Cluster:
    """Three nodes, their endpoints and their assets."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.receivers = Receivers()
        self.nodes: list[Node] = []
        # The digest of each repository's vulnerable image, and its ticket's decision.
        self.images: dict[str, str] = {}
        self.tickets: dict[str, int] = {}

    def call(self, method: str, path: str, body: object = None, kind: str = "application/json") -> Any:
        return self.nodes[0].ok(method, path, body, kind)

    def stop(self, node: Node) -> None:
        node.process.terminate()
        node.process.wait()

    def start(self, node: Node, program: str) -> None:
        command = [program, "up", "--data-dir", str(self.folder / f"data-{self.nodes.index(node)}")]
        with open(node.log, "a") as log:
            node.process = subprocess.Popen(command, env=node.environment, stdout=log, stderr=log)

    def wait_until_healthy(self) -> None:
        wait_for("readiness", [200] * 3, lambda: [node.ask("GET", "/readyz")[0] for node in self.nodes])
        wait_for("reachable voters", 3, lambda: status(self.nodes[0])["voters_reachable"])

    def restart_in_turn(self, program: str) -> None:
        """Follows the guide, with the leader last. The nodes compare their states after each step."""
        for node in sorted(self.nodes, key=leads):
            self.stop(node)
            self.start(node, program)
            self.wait_until_healthy()
            self.compare_states()

    def compare_states(self) -> None:
        def write(_: int) -> None:
            self.call("PUT", "/kedge/v1/parameters/filler", b"x", "application/octet-stream")

        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(write, range(DIGEST_ENTRIES)))
        time.sleep(5)
        for node in self.nodes:
            assert "state digests differ" not in node.log.read_text(), node.log.read_text()[-2000:]

    def move_clocks(self, program: str) -> None:
        """Restarts all nodes as if they had been stopped for `SILENCE_S`."""
        library = self.folder / "clock.so"
        source = Path(__file__).with_name("year_clock.c")
        subprocess.run(["cc", "-std=gnu23", "-O2", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)

        for node in self.nodes:
            self.stop(node)
        (self.folder / "clock").write_bytes(struct.pack("qq", SILENCE_S, int(time.time())))
        for node in self.nodes:
            node.environment |= {"LD_PRELOAD": str(library), "YEAR_CLOCK": str(self.folder / "clock")}
            self.start(node, program)
        self.wait_until_healthy()

    def wait_until_quiet(self) -> None:
        count = -1
        while count != len(self.receivers.requests) or not is_idle(self.nodes[0]):
            count = len(self.receivers.requests)
            time.sleep(QUIET_S)

    def configure(self) -> None:
        self.call("POST", "/v2/system/feeds")
        parameters = {"package_type": "all", "severity_comparison": ">=", "severity": "high"}
        rule = {"id": "high", "gate": "vulnerabilities", "trigger": "package", "action": "STOP",
                "params": [{"name": name, "value": value} for name, value in parameters.items()]}
        record = self.call("GET", "/v2/policies?detail=true")[0]
        record["policy"]["rule_sets"][0]["rules"] = [rule]
        self.call("PUT", f"/v2/policies/{record['policy_id']}?active=true", record)

        def add(name: str, kind: str, configuration: dict[str, Any], **settings: object) -> str:
            body = {"kind": kind, "configuration": {"description": name} | configuration} | settings
            return str(self.call("POST", "/kedge/v1/notifications/endpoints", body)["id"])

        url = f"http://{self.receivers.host}"
        mail = {"host": "127.0.0.1", "port": self.receivers.mail_port, "use_tls": False,
                "from": "kedge@example.com", "to": "security@example.com"}
        github = {"url": url, "username": "bot", "owner": "acme"}
        chat = add("chat", "slack", {"url": f"{url}/chat"})
        add("template", "slack", {"url": f"{url}/template"}, body_template="{{ topics[0].title }}")
        add("email", "smtp", mail)
        add("webhook", "webhook", {"url": f"{url}/webhook"})
        add("tracker", "github", github | {"repository": "tracker", "access_token": "1"},
            selectors=[{"type": "user.alert.*"}], pace={"every": "event"})
        add("tickets", "github", github | {"repository": "tickets", "access_token": "2"}, selectors=[])

        self.call("PUT", "/kedge/v1/teams/shop", {"endpoints": [chat]})
        self.call("PUT", "/kedge/v1/team-rules", {"rules": [{"repository": "*", "team": "shop"}]})

    def add_image(self, repository: str, tag: str, document: dict[str, Any]) -> str:
        digest = "sha256:" + hashlib.sha256(f"{repository}:{tag} {document}".encode()).hexdigest()
        request = {"tags": [f"{self.receivers.host}/{repository}:{tag}"], "digest": digest}
        self.call("POST", "/kedge/v1/imports/images", form(request, document), FORM)
        return digest

    def add_sbom(self, name: str, version: str) -> str:
        request = {"host": "", "repository_name": name, "revision": version, "contents": {"sbom": ""}}
        return str(self.call("POST", "/kedge/v1/imports/sources", form(request, sbom(name, version)), FORM)["uuid"])

    def release(self, name: str, members: dict[str, list[str]]) -> None:
        self.call("POST", "/v2/applications", {"name": name})
        self.call("POST", f"/v2/applications/{name}/versions", {"version_name": "1"})
        self.call("POST", f"/kedge/v1/applications/{name}/versions/1/artifacts", members)

    def report_running(self, case: str) -> None:
        names = [name for name in self.images if name.startswith(case)]
        self.call("POST", "/v2/kubernetes-inventory", {
            "cluster_name": case, "timestamp": "2030-01-01T00:00:00Z",
            "nodes": [{"uid": "node", "name": "node"}], "namespaces": [{"uid": case, "name": case}],
            "pods": [{"uid": name, "name": name, "namespace_uid": case, "node_uid": "node"} for name in names],
            "containers": [{"id": name, "name": "app", "pod_uid": name, "image_digest": self.images[name],
                            "image_tag": f"{self.receivers.host}/{name}:live"} for name in names],
        })

    def add_vulnerable_assets(self) -> None:
        for name in REPOSITORIES:
            if name.startswith("sbom"):
                self.release(name, {"sources": [self.add_sbom(name, "1.0-1")]})
                continue

            digest = self.images[name] = self.add_image(name, "live", sbom(name, "1.0-1"))
            if name.startswith("pinned"):
                self.call("PUT", f"/kedge/v1/images/{digest}/pin", {"reason": "a customer runs it"})
            elif name.startswith("released"):
                self.release(name, {"images": [digest]})

        for build in range(LINE_BUILDS):
            self.add_image("line", f"1.0.{build}", sbom("line", "1.0-1"))
        self.report_running("running")
        self.report_running("silent")
        wait_for("alerts", each_copy(*IMAGE_CASES) | {"line": LINE_BUILDS}, self.open_alerts)

        for name in REPOSITORIES:
            request = {"selection": {"filter": f"package=lib{name}"}, "action": "ticket", "endpoint": "tickets"}
            self.tickets[name] = self.call("POST", "/kedge/v1/decisions", request)["id"]
        wait_for("tickets", each_copy(*CASES), self.open_tickets)

    def replace_assets(self) -> None:
        for name in REPOSITORIES:
            if name.startswith("sbom"):
                self.add_sbom(name, "2.0-1")
            else:
                document = sbom(name, "1.0-1", "13") if name.startswith("renamed") else sbom(name, "2.0-1")
                self.add_image(name, "live", document)

    def open_alerts(self) -> dict[str, int]:
        tags = [alert["tag"] for alert in self.call("GET", "/kedge/v1/alerts?limit=100")["alerts"]]
        return dict(collections.Counter(tag.split("/")[1].split(":")[0].split("-")[0] for tag in tags))

    def open_tickets(self) -> dict[str, int]:
        """Counts by the states in the tracker."""
        keys = [f"#{number}" for number in self.receivers.open_issues("tickets")]
        issues = {name: self.call("GET", f"/kedge/v1/decisions/{number}").get("issue", {})
                  for name, number in self.tickets.items()}
        return dict(collections.Counter(name.split("-")[0] for name, issue in issues.items() if issue.get("key") in keys))

    def count_requests(self, phase: str, action: Callable[[], object]) -> collections.Counter[str]:
        say(phase)
        first = len(self.receivers.requests)
        action()
        self.wait_until_quiet()

        requests = self.receivers.requests[first:]
        for endpoint, body in requests:
            say(f"{endpoint}: {body[:300]!r}")
        return collections.Counter(endpoint for endpoint, _ in requests)


def measure(cluster: Cluster, old: str, new: str) -> None:
    alerts = each_copy("running", "pinned", "released", "silent", "renamed") | {"line": LINE_BUILDS}
    tickets = each_copy(*(case for case in CASES if case != "fixed"))
    level = status(cluster.nodes[0])["level"]
    old_alerts = alerts if level >= IN_USE_LEVEL else each_copy("renamed") | {"line": LINE_BUILDS}
    old_tickets = tickets if level >= IN_USE_LEVEL else each_copy("running")

    def expect(expected_alerts: dict[str, int], expected_tickets: dict[str, int]) -> None:
        wait_for("open alerts", expected_alerts, cluster.open_alerts)
        wait_for("open tickets", expected_tickets, cluster.open_tickets)

    def finalize() -> None:
        cluster.call("POST", "/kedge/v1/cluster/finalize")
        time.sleep(GATHER_S)
        expect(alerts, tickets)

    say("Adding assets")
    cluster.configure()
    cluster.add_vulnerable_assets()
    cluster.wait_until_quiet()

    say("Replacing assets")
    cluster.replace_assets()
    cluster.move_clocks(old)
    cluster.report_running("running")
    expect(old_alerts, old_tickets)
    cluster.wait_until_quiet()
    old_issues = cluster.receivers.open_issues("tracker")

    actions: list[Callable[[], object]] = [
        lambda: cluster.restart_in_turn(new),
        finalize,
        lambda: cluster.restart_in_turn(new),
        lambda: cluster.add_image("line", f"1.0.{LINE_BUILDS}", sbom("line", "1.0-1")),
    ]
    counts = [cluster.count_requests(phase, action) for phase, action in zip(PHASES, actions, strict=True)]
    expect(alerts | {"line": LINE_BUILDS + 1}, tickets)
    issues = cluster.receivers.open_issues("tracker")

    say("Fixing the line")
    cluster.call("PUT", "/kedge/v1/build-settings", {"supersede": True})
    cluster.add_image("line", "1.1.0", sbom("line", "2.0-1"))
    line_issues = LINE_BUILDS if level < IN_USE_LEVEL else 1
    wait_for("open issues", len(issues) - line_issues, lambda: len(cluster.receivers.open_issues("tracker")))
    cluster.compare_states()

    print(f"From cluster version {level} to {status(cluster.nodes[0])['level']}:\n")
    print("| Case | Open alerts before | After | Open tickets before | After |\n| --- | --- | --- | --- | --- |")
    for case in [*CASES, "line"]:
        cells = " | ".join(str(state.get(case, 0)) for state in (old_alerts, alerts, old_tickets, tickets))
        print(f"| `{case}` | {cells} |")
    print(f"\n| Requests | {' | '.join(PHASES)} |\n| --- |{' --- |' * len(PHASES)}")
    for endpoint in ENDPOINTS:
        print(f"| `{endpoint}` | {' | '.join(str(count[endpoint]) for count in counts)} |")
    print(f"\nThe tracker had {len(old_issues)} open issues before the upgrade, and {len(issues)} after it. "
          f"Fixing the line then closed {line_issues}.")

    upgrade = counts[0] + counts[1]
    assert upgrade.pop("tickets", 0) == 2 * (sum(tickets.values()) - sum(old_tickets.values())), "a comment and a state"
    assert all(count == 1 for count in upgrade.values()), upgrade
    assert set(old_issues) <= set(issues), "the upgrade closed an issue"
    assert not counts[2], "the restart sent a message"
    assert set(counts[3]) <= {"webhook"}, "people got a message about a rebuild"


def main(old: str, new: str) -> None:
    with results_page.recording("upgrade-messages", new), tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(Path(directory))
        write_feed(cluster.folder)
        try:
            for number in range(3):
                cluster.nodes.append(Node(old, cluster.folder, number, cluster.nodes[0] if number else None))
            cluster.wait_until_healthy()
            measure(cluster, old, new)
        finally:
            for node in cluster.nodes:
                node.stop()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
