#!/usr/bin/env python3
"""Nodes as the scanner of a real Harbor: registration, findings and an SBOM, an index, "scan all" over new
and known artifacts, 100 scans at once, killed nodes, and pulls that the policy blocks.

usage: harbor.py KEDGE KEDGECTL HARBOR [PART…]
       HARBOR   a folder with Harbor's programs `core` and `jobservice`, and its folder `migrations`. Harbor's
                job service has no setting for its address: unless it was built otherwise, it listens on all.
                A file `about.md` there, on how they were built, goes into the result
       PART     cycle, index, new, crowd, known, kill, policy, shared; all when none is named
env:   PORT=22000                    first of 30 ports on loopback
       NEW=62 CROWD=100 KNOWN=1000   artifacts of these parts
       KEEP                          a new folder for data and logs, which stays
needs: python3, openssl, PostgreSQL, redis-server, docker-registry; images and feeds are made here
makes: Markdown on standard output; "Harbor" in results/integrations.md, too, if no part is named. Exits with 1 when a scan
       failed, a known image was pulled, or a pull was not answered as the policy says
"""

import concurrent.futures
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import estate_feeds
import estate_images
import estate_packages
import results_page
from estate_advisories import Advisories
from harbor_stack import ADMIN, CORE, INDEX, MANIFEST, PASSWORD, REGISTRY
from harbor_stack import Balancer, Harbor, Node, Repository, ask, call, url, wait_until

NEW, CROWD, KNOWN = (int(os.environ.get(*it)) for it in [("NEW", 62), ("CROWD", 100), ("KNOWN", 1000)])
ADVISORIES = Advisories()
KILLS, SCANS_OF_A_KILL = 4, 10
REPORT = "application/vnd.security.vulnerability.report; version=1.1"


@dataclasses.dataclass
class Scans:
    """Scans that have ended, by Harbor's own records. Times are seconds after they were ordered."""

    spans: list[tuple[float, float]]
    failures: list[str]
    asked_again: int

    @property
    def seconds(self) -> float:
        return max(end for _, end in self.spans)

    def outcome(self) -> str:
        reasons = "".join(f"; {reason}" for reason in sorted(set(self.failures))[:2])
        return f"{len(self.spans) - len(self.failures)} of {len(self.spans)} succeeded{reasons}"


class Run:
    """Harbor, one node as its default scanner, and the parts that are measured."""

    def __init__(self, stack: contextlib.ExitStack, folder: pathlib.Path, programs: list[str]) -> None:
        self.stack, self.folder, (self.kedge, self.kedgectl, harbor) = stack, folder, programs
        self.lines: list[str] = []
        self.is_good = True
        self.image_count = 0
        estate_feeds.write(folder / "mirror", ADVISORIES)
        self.harbor = Harbor(stack, pathlib.Path(harbor), folder)
        self.harbor.start_workers(10)
        self.robot = self.harbor.robot()
        self.node = self.new_node()
        scanner = self.register(self.node, self.node.port, "kedge")
        self.harbor.api("PATCH", f"/scanners/{scanner}", {"is_default": True})
        name = self.harbor.api("GET", f"/scanners/{scanner}/metadata").json()["scanner"]
        self.section("One image")
        self.row("Output of `kedgectl install harbor`, sent unchanged", f"registered as {name['name']} {name['version']}")

    def say(self, line: str) -> None:
        print(line, flush=True)
        self.lines.append(line)

    def section(self, title: str, method: str = "") -> None:
        self.say(f"\n### {title}\n\n{method}| Measure | Result |\n| --- | --- |")

    def row(self, what: str, seen: str, is_good: bool = True) -> None:
        self.is_good &= is_good
        self.say(f"| {what} | {seen}{'' if is_good else ' (**wrong**)'} |")

    def numbers(self, count: int) -> range:
        """Of images that nobody has seen yet."""
        self.image_count += count
        return range(self.image_count - count, self.image_count)

    def new_node(self, settings: str = "") -> Node:
        node = Node(self.stack, self.kedge, self.folder, settings).up()
        node.wait(lambda: ask(node.port, "POST", "/v2/system/feeds").status == 200)
        return node

    def register(self, node: Node, port: int, name: str) -> str:
        """Adds the scanner that Harbor reaches on this port, with an account of its name, and answers its id."""
        login = {"KEDGE_URL": url(node.port), "KEDGE_USERNAME": "admin", "KEDGE_PASSWORD": PASSWORD}
        command = [self.kedgectl, "install", "harbor", "--node", url(port), "--name", name, "--in", name]
        with (self.folder / "kedgectl.log").open("ab") as log:
            request = subprocess.check_output(command, env=login | {"HOME": str(self.folder)}, stderr=log)
        return self.harbor.api("POST", "/scanners", request).headers["location"].rsplit("/", 1)[1]

    def project(self, name: str, node: Node, port: int, **metadata: str) -> Repository:
        """A repository in a new project with a scanner of its own."""
        self.harbor.api("POST", "/projects", {"project_name": name, "metadata": metadata})
        self.harbor.api("PUT", f"/projects/{name}/scanner", {"uuid": self.register(node, port, name)})
        return Repository(f"{name}/app")

    def scans(self, count: int, order: Callable[[], object]) -> Scans:
        """Orders so many scans, and waits for their end."""
        last, began = self.harbor.rows("select coalesce(max(id), 0) from task")[0][0], time.time()
        tasks = f"from task where id > {last} and vendor_type in ('IMAGE_SCAN', 'SCAN_ALL', 'SBOM')"
        order()
        ended = f"select count(*) {tasks} and status in ('Success', 'Error', 'Stopped')"
        wait_until("the scans end", lambda: int(self.harbor.rows(ended)[0][0]) >= count, 1)
        scans = Scans([], [], 0)
        times = "extract(epoch from start_time), extract(epoch from end_time)"
        for job, status, start, end in self.harbor.rows(f"select job_id, status, {times} {tasks}"):
            log = (self.folder / f"jobs/{job}.log").read_text()
            scans.spans.append((float(start) - began, float(end) - began))
            scans.asked_again += log.count("is not ready yet")
            if status != "Success":
                reason = re.findall(r"\[ERROR\] \S+ (.*)", log) or [status]
                scans.failures.append(re.sub(r'"http\S+', "…", reason[-1]))
        return scans

    def scan(self, repository: Repository, reference: object, kind: str = "vulnerability") -> None:
        call(CORE, "POST", f"/api/v2.0{repository.artifacts}/{reference}/scan", {"scan_type": kind}, self.robot)

    def scan_together(self, repository: Repository, numbers: range) -> Scans:
        """Harbor takes longer to order a scan than to begin one, so its queue is held until all are in it."""

        def order() -> None:
            self.harbor.api("PUT", "/jobservice/queues/IMAGE_SCAN", {"action": "pause"})
            for number in numbers:
                self.scan(repository, number)
            self.harbor.api("PUT", "/jobservice/queues/IMAGE_SCAN", {"action": "resume"})

        return self.scans(len(numbers), order)

    def scan_all(self, count: int) -> tuple[Scans, str]:
        """The scans, and who used the processor meanwhile."""
        harbor = self.harbor
        wait_until("no scan of all is under way", lambda: not harbor.api("GET", "/scans/all/metrics").json()["ongoing"], 1)
        parts = {"node": self.node, "core": harbor.core, "job service": harbor.jobs, "PostgreSQL": harbor.database}
        parts |= {"registry": harbor.registry, "Redis": harbor.redis}
        before = {name: part.processor_s() for name, part in parts.items()}
        manual = {"schedule": {"type": "Manual"}}
        scans = self.scans(count, lambda: harbor.api("POST", "/system/scanAll/schedule", manual))
        return scans, ", ".join(f"{name} {part.processor_s() - before[name]:.1f} s" for name, part in parts.items())

    def findings(self, repository: Repository, reference: object) -> list[Any]:
        path = f"/api/v2.0{repository.artifacts}/{reference}/additions/vulnerabilities"
        reports = call(CORE, "GET", path, None, self.robot).json()
        return reports.get(REPORT, {}).get("vulnerabilities", [])

    def artifact_count(self) -> int:
        query = f"select count(*) from artifact where type = 'IMAGE' and manifest_media_type = '{MANIFEST}'"
        return int(self.harbor.rows(query)[0][0])


def finding_count(number: int) -> int:
    """By what the image and the feeds were made of."""
    return len(ADVISORIES.findings_of(number))


def vulnerabilities(number: int, severity: str | None = None) -> set[str]:
    return {advisory.id for advisory, _ in ADVISORIES.findings_of(number) if severity in (None, advisory.severity)}


def measure_cycle(run: Run) -> None:
    repository, (number,) = Repository("library/cycle"), run.numbers(1)
    repository.push_images([number])
    scans = run.scans(1, lambda: run.scan(repository, number))
    found = run.findings(repository, number)
    seen = f"{scans.outcome()} in {scans.seconds:.1f} s; Harbor shows {len(found)} of {finding_count(number)} findings"
    run.row("Scan", seen, len(found) == finding_count(number))
    scans = run.scans(1, lambda: run.scan(repository, number, "sbom"))
    overview = run.harbor.api("GET", f"{repository.artifacts}/{number}?with_sbom_overview=true").json()
    sbom = run.harbor.api("GET", f"{repository.artifacts}/{overview['sbom_overview']['sbom_digest']}/additions/sbom").json()
    seen = f"{scans.outcome()} in {scans.seconds:.1f} s; Harbor stores {sbom['spdxVersion']} with {len(sbom['packages'])} packages"
    run.row("SBOM", seen, len(sbom["packages"]) >= len(estate_packages.packages(number)))


def measure_index(run: Run) -> None:
    repository, numbers, entries = Repository("library/index"), run.numbers(2), []
    for number, architecture in zip(numbers, ["amd64", "arm64"]):
        text, _, blobs = estate_images.image(number)
        manifest, system = json.loads(text), {"architecture": architecture, "os": "linux"}
        config = json.dumps(json.loads(blobs[manifest["config"]["digest"]]) | system).encode()
        manifest["config"] |= {"digest": estate_images.digest(config), "size": len(config)}
        text = json.dumps(manifest).encode()
        repository.push(estate_images.digest(text), text, blobs | {estate_images.digest(config): config})
        entries.append({"mediaType": MANIFEST, "digest": estate_images.digest(text), "size": len(text), "platform": system})
    repository.push("both", json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode(), {})
    scans = run.scans(2, lambda: run.scan(repository, "both"))
    counts = [len(run.findings(repository, entry["digest"])) for entry in entries]
    seen = f"{scans.outcome()}; {counts[0]} and {counts[1]} findings"
    run.row("Image index with two platforms", seen, counts == list(map(finding_count, numbers)))
    # "Scan all" would scan its images twice.
    run.harbor.api("DELETE", repository.artifacts.removesuffix("/artifacts"))


def measure_new(run: Run) -> None:
    for repository in run.harbor.api("GET", "/projects/library/repositories").json():
        run.harbor.api("DELETE", f"/projects/library/repositories/{repository['name'].split('/')[1]}")
    Repository("library/new").push_images(run.numbers(NEW))
    pulled = run.harbor.blobs_pulled()
    scans, processor = run.scan_all(NEW)
    run.section(f'"Scan all" over {NEW} new artifacts, ten workers')
    run.row("Scans", scans.outcome(), not scans.failures)
    run.row("Time from the request to the last report", f"{scans.seconds:.1f} s, {NEW / scans.seconds:.1f} per second (goal 5)")
    run.row("Time due only to Harbor's 2 s delay before it requests a report", f"{-(-NEW // 10) * 2} s")
    run.row('Reports that were "not ready" when Harbor requested them', str(scans.asked_again))
    run.row("Layers and configurations pulled", str(run.harbor.blobs_pulled() - pulled))
    run.row("CPU time", processor)


def answer_times(balancer: Balancer, method: str) -> str:
    times = [it.ended - it.began for it in balancer.requests if it.method == method]
    return f"p50 {statistics.median(times):.2f} s, maximum {max(times):.2f} s"


def measure_crowd(run: Run) -> None:
    run.harbor.start_workers(CROWD)
    balancer, numbers = Balancer(run.stack, [run.node]), run.numbers(CROWD)
    repository = run.project("crowd", run.node, balancer.port)
    repository.push_images(numbers)
    scans = run.scan_together(repository, numbers)
    steps = [(it.began, 1) for it in balancer.requests if it.method == "POST"]
    steps += [(it.ended, -1) for it in balancer.requests if it.status not in (202, 302)]
    at_once = max(sum(step for at, step in steps if at <= now) for now, _ in steps)
    run.section(f"{CROWD} concurrent scans of new images, {CROWD} workers")
    run.row("Scans", scans.outcome(), not scans.failures)
    run.row("Concurrent scans on the node", str(at_once))
    run.row("Distinct registry credentials", str(len({it.login for it in balancer.requests} - {""})))
    run.row("Time from the first scan to the last report", f"{max(steps)[0] - min(steps)[0]:.1f} s")
    run.row("Response time for a scan request (Harbor's timeout is 5 s)", answer_times(balancer, "POST"))
    run.row("Response time for a report request", answer_times(balancer, "GET"))


def measure_known(run: Run) -> None:
    """What earlier parts have not scanned, the node has analysed under another name: from the registry itself."""
    run.harbor.start_workers(CROWD)
    numbers = run.numbers(max(KNOWN - run.artifact_count(), 0))
    login = ADMIN | {"x-anchore-account": "kedge"}
    record = {"registry": f"127.0.0.1:{REGISTRY}", "registry_type": "docker_v2", "registry_verify": False}
    call(run.node.port, "POST", "/v2/registries?validate=false", record, login)

    def fill(share: int) -> None:
        repository = Repository(f"library/known-{share}")
        for number in numbers[share::4]:
            repository.push_images([number])
            name = f"127.0.0.1:{REGISTRY}/{repository.name}"
            source = {"pull_string": f"{name}@{estate_images.image(number)[1]}", "tag": f"{name}:{number}"}
            source["creation_timestamp_override"] = "2030-01-01T00:00:00Z"
            call(run.node.port, "POST", "/v2/images", {"source": {"digest": source}}, login)

    def is_analysed() -> bool:
        images = call(run.node.port, "GET", "/v2/images", None, login).json()["items"]
        return all(image["analysis_status"] == "analyzed" for image in images)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(fill, range(4)))
    wait_until("all images are analysed", is_analysed, 1)
    count, pulled = run.artifact_count(), run.harbor.blobs_pulled()
    scans, processor = run.scan_all(count)
    pulled = run.harbor.blobs_pulled() - pulled
    run.section(f'"Scan all" over {count:,} already analyzed artifacts, {CROWD} workers')
    run.row("Scans", scans.outcome(), not scans.failures)
    run.row("Layers and configurations pulled (goal 0)", str(pulled), pulled == 0)
    run.row("Time from the request to the last report", f"{scans.seconds:.1f} s, {count / scans.seconds:.1f} per second")
    run.row("CPU time", processor)


def measure_kill(run: Run) -> None:
    nodes = [run.new_node()]
    nodes += [Node(run.stack, run.kedge, run.folder).up(nodes[0]) for _ in range(2)]
    balancer = Balancer(run.stack, nodes)
    repository = run.project("kill", nodes[0], balancer.port)
    method = f"Three nodes run behind a load balancer. During {SCANS_OF_A_KILL} scans, a node that has just accepted a scan is killed"
    run.section("Node failure", f"{method}\nwith `kill -9`.\n\n")
    for role in ["Follower killed", "Leader killed"] * (KILLS // 2):
        wait_until("three nodes vote", lambda: all(node.cluster()["voters_reachable"] == 3 for node in nodes))
        views = [(node, node.cluster()) for node in nodes]
        victim = next(node for node, view in views if (view.get("leader") == view["node"]) == (role == "Leader killed"))
        numbers = run.numbers(SCANS_OF_A_KILL)
        repository.push_images(numbers)
        balancer.requests.clear()
        balancer.on_accepted = lambda node, victim=victim: node.kill() if node is victim else None
        scans = run.scan_together(repository, numbers)
        is_killed = not victim.is_listening()
        is_whole = all(len(run.findings(repository, number)) == finding_count(number) for number in numbers)
        seconds = max(it.ended for it in balancer.requests) - min(it.began for it in balancer.requests)
        longest = max(it.ended - it.began for it in balancer.requests)
        seen = f"{scans.outcome()} in {seconds:.1f} s; slowest response {longest:.1f} s"
        run.row(role, seen, is_killed and is_whole and not scans.failures)
        victim.kill()
        victim.up()
    for node in nodes:
        node.kill()


def measure_policy(run: Run) -> None:
    """The policy stops one of two images, regardless of the severities in their advisories."""
    node = run.new_node('[app.harbor]\nseverities = "policy"\n')
    allowed, stopped = sorted(run.numbers(2), key=lambda number: len(vulnerabilities(number)))
    repository = run.project("policy", node, node.port, prevent_vul="true", severity="critical")
    denied = [{"name": "vulnerability_ids", "value": min(vulnerabilities(stopped) - vulnerabilities(allowed))}]
    rule = {"id": "1", "gate": "vulnerabilities", "trigger": "denylist", "action": "STOP", "params": denied}
    mapping = {"id": "all", "name": "all", "registry": "*", "repository": "*", "image": {"type": "tag", "value": "*"}}
    policy = {"id": "one", "name": "one", "version": "2", "allowlists": [], "allowlisted_images": [], "denylisted_images": []}
    policy["mappings"] = [mapping | {"rule_set_ids": ["rules"], "allowlist_ids": []}]
    policy["rule_sets"] = [{"id": "rules", "name": "rules", "version": "2", "artifact_type": "image", "rules": [rule]}]
    login = ADMIN | {"x-anchore-account": "policy"}
    call(node.port, "POST", "/v2/policies", policy, login)
    call(node.port, "PUT", "/v2/policies/one?active=true", {"policy_id": "one", "active": True}, login)
    repository.push_images([stopped, allowed])
    run.scans(2, lambda: [run.scan(repository, number) for number in (stopped, allowed)])
    method = 'kedge runs with `severities = "policy"`, and Harbor is set to block images with critical findings.\n\n'
    run.section("Blocking pulls by policy", method)
    for number, what, status in [(stopped, "stops", 412), (allowed, "allows", 200)]:
        critical = [it["id"] for it in run.findings(repository, number) if it["severity"] == "Critical"]
        answer = repository.pull(number)
        seen = f"critical findings: {len(vulnerabilities(number, 'critical'))} according to the advisories, {len(critical)} in Harbor"
        seen += f"; a pull returns {answer.status}"
        run.row(f"Image that the policy {what}", seen, answer.status == status and bool(critical) == (status == 412))
    node.kill()


def measure_shared(run: Run) -> None:
    """Two images have the same packages, and the policy stops only the one in the repository `prod`."""
    node = run.new_node('[app.harbor]\nseverities = "policy"\n')
    run.project("shared", node, node.port, prevent_vul="true", severity="critical")
    repositories = {name: Repository(f"shared/{name}") for name in ("dev", "prod")}

    def mapping(name: str, repository: str) -> dict[str, Any]:
        selector = {"registry": "*", "repository": repository, "image": {"type": "tag", "value": "*"}}
        return selector | {"id": name, "name": name, "rule_set_ids": [name], "allowlist_ids": []}

    def rule_set(name: str, action: str) -> dict[str, Any]:
        params = [{"name": "package_type", "value": "all"}]
        rule = {"id": name, "gate": "vulnerabilities", "trigger": "package", "action": action, "params": params}
        return {"id": name, "name": name, "version": "2", "artifact_type": "image", "rules": [rule]}

    policy: dict[str, Any] = {"id": "two", "name": "two", "version": "2", "allowlists": []}
    policy["mappings"] = [mapping("strict", "shared/prod"), mapping("lenient", "*")]
    policy["rule_sets"] = [rule_set("strict", "STOP"), rule_set("lenient", "WARN")]
    login = ADMIN | {"x-anchore-account": "shared"}
    call(node.port, "POST", "/v2/policies", policy, login)
    call(node.port, "PUT", "/v2/policies/two?active=true", {"policy_id": "two", "active": True}, login)

    run.section("Two images with the same packages and different verdicts")
    for number, order in zip(run.numbers(2), (("dev", "prod"), ("prod", "dev"))):
        manifest, _, blobs = estate_images.image(number)
        for name in order:
            variant = json.loads(manifest) | {"annotations": {"stage": name}}
            repositories[name].push(str(number), json.dumps(variant).encode(), blobs)
            run.scans(1, functools.partial(run.scan, repositories[name], number))

        dev, prod = (repository.pull(number).status for repository in repositories.values())
        seen = f"a pull returns {prod} for the stopped image and {dev} for the other"
        run.row(f"The {'allowed' if order[0] == 'dev' else 'stopped'} image is scanned first", seen, (dev, prod) == (200, 412))

    critical = {it["id"] for it in run.findings(repositories["prod"], number) if it["severity"] == "Critical"}
    items = [{"cve_id": name} for name in critical]
    project = {"metadata": {"reuse_sys_cve_allowlist": "false"}, "cve_allowlist": {"items": items}}
    run.harbor.api("PUT", "/projects/shared", project)
    status = repositories["prod"].pull(number).status
    run.row("The project's allowlist has the `POLICY-` items", f"a pull returns {status}", status == 200)
    node.kill()


PARTS = {"cycle": measure_cycle, "index": measure_index, "new": measure_new, "crowd": measure_crowd}
PARTS |= {"known": measure_known, "kill": measure_kill, "policy": measure_policy, "shared": measure_shared}


def head(run: Run) -> str:
    version = run.harbor.api("GET", "/systeminfo").json()["harbor_version"].strip("-")
    about = run.harbor.programs / "about.md"
    return f"""Harbor reports version {version}. The images are small, and have about 350 findings each.

{about.read_text() if about.exists() else ""}"""


def main(programs: list[str], wanted: list[str]) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(os.environ.get("KEEP") or stack.enter_context(tempfile.TemporaryDirectory())).resolve()
        folder.mkdir(exist_ok=True)
        run = Run(stack, folder, [os.path.abspath(path) for path in programs])
        build = results_page.describe_build(run.kedge)
        shared_start = None
        for name, measure in PARTS.items():
            if name in wanted or not wanted:
                began = time.monotonic()
                if name == "shared":
                    shared_start = len(run.lines)
                measure(run)
                print(f"{name} took {time.monotonic() - began:.0f} s", file=sys.stderr)
        if run.is_good and not wanted:
            results_page.write("harbor", build, "\n".join([head(run).strip(), *run.lines[:shared_start]]))
        if run.is_good and shared_start is not None:
            results_page.write("harbor-shared", build, "\n".join(run.lines[shared_start:]))
        return 0 if run.is_good else 1


if __name__ == "__main__":
    if len(sys.argv) < 4 or set(sys.argv[4:]) - PARTS.keys():
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1:4], sys.argv[4:]))
