#!/usr/bin/env python3
"""The scale benchmark on a busy day: the images of estate_day.py, with people, pipelines and admission at once.

Each of 30 people opens a console page about every 10 s, each of five pipelines adds and checks an image about every
10 s, and the cluster admits ten pods per second. After a time of this ordinary traffic, a feed update adds a
vulnerability that blocks every image. This incident lasts until every image that was loaded is blocked.

With several accounts, the images and the people are spread over them, and the first has the pipelines and admission.
With --neighbor, one person in a further, small account shows whether the busy accounts delay it.

Several builds run in turn. The script prints a Markdown table with the ratio of the first to the last, and exits with
status 1 if a request failed or the nodes disagree. Nodes read feeds from a generated mirror, and make no outside
connection. A successful run updates results/scale.md, if that page has figures for its size.

needs: Linux, python3
"""

import argparse
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import random
import re
import secrets
import signal
import statistics
import subprocess
import sys
import tempfile
import time

import estate_feeds
import estate_triage as triage
import estate_workloads as workloads
import results_page
from estate_advisories import Advisories
from estate_client import ADDERS, FINDINGS, Client, Node, cpu_seconds, percentiles, wait_until
from estate_day import registry
from estate_packages import MONTHS, debian_source
from estate_table import Figures, format_value, markdown
from estate_traffic import Person, Pipelines, Sample, Traffic, Webhook, account_client, timed

PEOPLE = 30
PIPELINES = 5
ADMITTERS = 10
PAUSE_S = 10
# More than the pipelines add in the longest run.
NEW_IMAGES_MAX = 10_000
QUIET_ROUNDS = 9
NEIGHBOR = "neighbor"
NEIGHBOR_IMAGES = 30
NEIGHBOR_PAUSE_S = 2
# A node is idle if it uses less of a core for `IDLE_S`. Each account has periodic tasks.
IDLE_CORES = 0.07
IDLE_CORES_PER_ACCOUNT = 0.001
IDLE_S = 3
INCIDENT_POLL_S = 0.5
# The numbers of images, nodes and accounts.
PUBLISHED_SIZES = [(3_000, 1, 1), (3_000, 3, 1), (3_000, 1, 100), (30_000, 1, 1)]


def policy(vulnerability: str) -> dict[str, object]:
    """Blocks likely exploited findings and one vulnerability. No image has either before the incident."""

    def rule(trigger: str, **parameters: str) -> dict[str, object]:
        pairs = [{"name": name, "value": value} for name, value in parameters.items()]
        return {"id": trigger, "gate": "vulnerabilities", "trigger": trigger, "action": "STOP", "params": pairs}

    rules = [rule("package", package_type="all", epss_score="0.5"), rule("denylist", vulnerability_ids=vulnerability)]
    mapping = {"id": "all", "name": "all", "registry": "*", "repository": "*", "image": {"type": "tag", "value": "*"},
               "rule_set_ids": ["risk"], "allowlist_ids": []}
    rule_set = {"id": "risk", "name": "risk", "version": "2", "rules": rules}
    return {"name": "risk", "version": "2", "mappings": [mapping], "allowlists": [], "rule_sets": [rule_set]}


class Rush:
    """The nodes of one build."""

    expected_denial: str | None = None

    def __init__(self, kedge: pathlib.Path, work: pathlib.Path, options: argparse.Namespace, figures: Figures) -> None:
        self.kedge = str(kedge)
        self.work = work
        self.options = options
        self.figures = figures

        self.image_count: int = options.images
        self.registry = f"127.0.0.1:{options.port}"
        self.accounts = ["admin", *(f"account-{number}" for number in range(1, options.accounts))]
        self.nodes = [Node(work / f"node-{index}" / "data", work / f"node-{index}.log") for index in range(options.nodes)]
        self.urls = [node.url for node in self.nodes]

        self.advisories = Advisories()
        # The incident's advisory is published later.
        estate_feeds.write(work / "feeds", self.advisories)
        self.incident = self.advisories.add("deb", debian_source(0), MONTHS, "high")

        lists = ["/findings", "/findings?group=asset", "/findings?group=team", f"/findings?text={self.incident.id}"]
        self.pages = ["/", "/", *lists, "/assets"]

    def record(self, name: str, value: float, unit: str = "") -> None:
        self.figures.rows[name] = value, unit
        say(f"{name}: {format_value(value, unit)}")

    def client(self, account: str) -> Client:
        return account_client(random.choice(self.urls), account)

    def images_of(self, account: str) -> range:
        return range(self.accounts.index(account), self.image_count, len(self.accounts))

    def running_of(self, account: str) -> list[int]:
        return [number for number in self.images_of(account) if number in workloads.running_images(self.image_count)]

    def cpu_s(self) -> float:
        return sum(cpu_seconds(node.pid()) for node in self.nodes)

    def wait_until_idle(self) -> None:
        idle_cores = (IDLE_CORES + IDLE_CORES_PER_ACCOUNT * len(self.accounts)) * len(self.nodes)

        def is_idle() -> bool:
            before = self.cpu_s()
            time.sleep(IDLE_S)
            return self.cpu_s() - before < IDLE_S * idle_cores

        wait_until("the nodes are idle", is_idle)

    def start(self) -> None:
        secret = self.work / "secret"
        secret.touch(0o600)
        secret.write_text(secrets.token_hex())
        discovery = [f"--cluster-secret-file={secret}", *(f"--peer-seed={node.peer}" for node in self.nodes)]

        for node in self.nodes:
            node.launch("up", *(discovery if len(self.nodes) > 1 else []), program=self.kedge)
        for node in self.nodes:
            node.wait_ready()

    def set_up_accounts(self) -> None:
        self.client("admin").sync_feeds()

        for account in self.accounts:
            self.set_up_account(account)

    def set_up_account(self, account: str) -> None:
        if account != "admin":
            self.client("admin").call("POST", "/v2/accounts", {"name": account})

        client = self.client(account)
        entry = {"registry": self.registry, "registry_type": "docker_v2", "registry_verify": False}
        client.call("POST", "/v2/registries?validate=false", entry)
        triage.set_team_rules(client)
        if self.options.preset == pathlib.Path(self.kedge).parent:
            client.call("PUT", "/kedge/v1/exposure-settings", {"preset": "bod-26-04", "rules": []})

        record = client.get("/v2/policies?detail=true")[0]
        record["policy"] = policy(self.incident.id) | {"id": record["policy_id"]}
        client.call("PUT", f"/v2/policies/{record['policy_id']}?active=true", record)

    def add_neighbor(self) -> Person:
        self.set_up_account(NEIGHBOR)

        client = self.client(NEIGHBOR)
        for number in range(NEIGHBOR_IMAGES):
            client.add(self.options.port, number)
        self.wait_until_idle()

        return Person(self.urls, NEIGHBOR, NEIGHBOR)

    def load(self) -> None:
        def add_share(index: int) -> None:
            for account in self.accounts:
                client = self.client(account)
                for number in self.images_of(account)[index::ADDERS]:
                    client.add(self.options.port, number)

        say("Load")
        before = self.cpu_s()
        with concurrent.futures.ThreadPoolExecutor(ADDERS) as pool:
            list(pool.map(add_share, range(ADDERS)))
        self.wait_until_idle()
        self.record("Load: CPU time per image", (self.cpu_s() - before) * 1000 / self.image_count, "ms")
        self.send_inventories()

    def send_inventories(self) -> None:
        for account in self.accounts:
            workloads.send_inventory(self.client(account), self.registry, self.running_of(account))
        self.wait_until_idle()

    def time_quiet_pages(self) -> None:
        say("Quiet node")
        person = Person(self.urls, "admin", "first-user")

        for path in dict.fromkeys(self.pages):
            samples = [timed(functools.partial(person.open, path)) for _ in range(QUIET_ROUNDS)]
            name = path.replace(self.incident.id, "CVE")
            self.record(f"Quiet node: `{name}`", statistics.median(sample.latency_ms for sample in samples), "ms")
            self.figures.failures += [sample.failure for sample in samples if sample.failure][:1]

    def create_traffic(self) -> Traffic:
        def browse(person: Person) -> None:
            person.open(random.choice(self.pages))

        traffic = Traffic()
        if self.options.neighbor:
            traffic.add("page of the neighbor", functools.partial(browse, self.add_neighbor()), NEIGHBOR_PAUSE_S)

        for number in range(PEOPLE):
            person = Person(self.urls, self.accounts[number % len(self.accounts)], f"user-{number}")
            traffic.add("page", functools.partial(browse, person), PAUSE_S)

        webhook = Webhook(self.urls, "admin", self.registry, self.running_of("admin"), self.expected_denial)
        for _ in range(ADMITTERS):
            traffic.add("admission", webhook.admit, 1)

        pipelines = Pipelines(self.urls, "admin", self.registry, self.image_count)
        for _ in range(PIPELINES):
            traffic.add("pipeline", pipelines.run, PAUSE_S)
        return traffic

    def blocked_count(self, client: Client) -> int:
        return int(client.get("/kedge/v1/assets?verdict=stop&limit=0")["row_count"])

    def run_incident(self) -> None:
        say("Incident")
        began = time.monotonic()
        self.client("admin").sync_feeds()

        for account in self.accounts:
            client = self.client(account)
            while self.blocked_count(client) < len(self.images_of(account)):
                time.sleep(INCIDENT_POLL_S)
        self.record("Incident: until all images are blocked", time.monotonic() - began, "s")

    def record_samples(self, phase: str, samples: dict[str, list[Sample]]) -> None:
        for kind, own in sorted(samples.items()):
            _, p50, p99 = percentiles([sample.latency_ms for sample in own])
            self.record(f"{phase}: {kind} p50", p50, "ms")
            self.record(f"{phase}: {kind} p99", p99, "ms")
            self.record(f"{phase}: {kind} count", len(own))

            if failures := [sample.failure for sample in own if sample.failure]:
                self.figures.failures.append(f"{phase}: {len(failures)} of the {kind} requests, such as {failures[0]}")

    def run_traffic(self) -> None:
        traffic = self.create_traffic()
        estate_feeds.write(self.work / "feeds", self.advisories)

        say("Ordinary traffic")
        ordinary = traffic.next_phase()
        with traffic.running():
            time.sleep(self.options.seconds)
            incident = traffic.next_phase()
            self.run_incident()

        self.record_samples("Ordinary traffic", ordinary)
        self.record_samples("Incident", incident)

    def compare_nodes(self) -> None:
        self.wait_until_idle()

        clients = [Client(url) for url in self.urls]
        counts = [(client.get(f"{FINDINGS}?limit=0")["finding_count"], self.blocked_count(client)) for client in clients]
        if len(set(counts)) > 1:
            self.figures.failures.append(f"the nodes count different findings and blocked images: {counts}")

    def record_memory(self) -> None:
        statuses = [pathlib.Path(f"/proc/{node.pid()}/status").read_text() for node in self.nodes]
        peak_kib = max(int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) for status in statuses)
        self.record("Peak memory of a node", peak_kib / 1024, "MiB")


def say(text: str) -> None:
    print(f"{time.strftime('%T')} {text}", file=sys.stderr, flush=True)


def run(bin_dir: pathlib.Path, work: pathlib.Path, options: argparse.Namespace) -> Figures:
    work.mkdir()
    os.environ.update(KEDGE_ADMIN_PASSWORD=secrets.token_urlsafe(), KEDGE_FEEDS_MIRROR=str(work / "feeds"))

    figures = Figures(subprocess.check_output([bin_dir / "kedge", "--version"], text=True).strip(), options.images)
    rush = Rush(bin_dir / "kedge", work, options, figures)
    steps = [rush.start, rush.set_up_accounts, rush.load, rush.time_quiet_pages, rush.run_traffic, rush.compare_nodes,
             rush.record_memory]

    with registry(options.port, options.images + NEW_IMAGES_MAX):
        try:
            for step in steps:
                step()
        except SystemExit as error:
            figures.failures.append(f"{step.__name__}: {error}")
        finally:
            figures.save(work / "figures.json")
            for node in rush.nodes:
                node.kill()
    return figures


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("builds", nargs="+", type=pathlib.Path, metavar="BIN_DIR", help="directory with kedge, or a saved figures.json")
    add("--images", type=int, default=3_000, help="number of images (default: 3000)")
    add("--nodes", type=int, default=1, help="number of nodes (default: 1)")
    add("--accounts", type=int, default=1, help="number of accounts (default: 1)")
    add("--neighbor", action="store_true", help="add a small account with one person")
    add("--preset", type=lambda path: pathlib.Path(path).resolve(), metavar="BIN_DIR", help="the build that uses bod-26-04")
    add("--seconds", type=int, default=40, help="duration of the ordinary traffic (default: 40)")
    add("--work", type=pathlib.Path, help="keep data, logs and figures.json in this new directory")
    add("--port", type=int, default=25_400, help="port of the registry on loopback (default: 25400)")
    options = parser.parse_args()

    for build in options.builds:
        if not build.is_file() and not (build / "kedge").is_file():
            parser.error(f"{build} does not contain kedge")
    if options.work and options.work.exists():
        parser.error(f"{options.work} already exists")
    return options


def main() -> int:
    options = parse_options()
    # Stops the nodes and the registry on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    with contextlib.ExitStack() as stack:
        work = pathlib.Path(options.work or stack.enter_context(tempfile.TemporaryDirectory(prefix="kedge-rush-"))).resolve()
        work.mkdir(parents=True, exist_ok=True)
        results = [
            Figures.load(build) if build.is_file() else run(build.resolve(), work / str(index), options)
            for index, build in enumerate(options.builds, 1)
        ]

    print(markdown(results))
    if results[-1].failures:
        return 1

    size = (options.images, options.nodes, options.accounts)
    if options.builds[-1].is_dir() and not options.preset and size in PUBLISHED_SIZES:
        name = "rush-" + "-".join(map(str, size))
        results_page.write(name, results_page.describe_build(options.builds[-1] / "kedge"), markdown(results))
    return 0


if __name__ == "__main__":
    sys.exit(main())
