#!/usr/bin/env python3
"""The scale benchmark: an ordinary day on one node, with about 350 findings in each generated image.

The node loads the images, and receives workloads, 200 exceptions and decisions, and a vendor's VEX document. The
script then measures feed updates, an exception, queries and a restart. Finally it kills the node during a feed
update and damages its cache, and compares the findings after each fault with a full computation.

After each event, the count of open findings must equal a count that is computed from the generated data. The list
is polled every 50 ms with `limit=0`, and the node's CPU time includes this polling (see estate_events.py). The
advisory in every image also includes 25 admission requests per second. A restart is timed from the launch.

Several builds run in turn. The script prints a Markdown table with the ratio of the first to the last, and exits
with status 1 if a check failed. Nodes read feeds from a generated mirror, and make no outside connection.

A successful run of one build with 3,000 or 30,000 images, without --without-faults, updates results/scale.md.

needs: Linux, python3, PostgreSQL
"""

import argparse
import collections
import contextlib
import os
import pathlib
import re
import secrets
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import estate_feeds
import estate_findings
import estate_postgres
import estate_recovery as recovery
import estate_triage as triage
import estate_workloads as workloads
import results_page
from estate_advisories import Advisories, Advisory
from estate_client import FINDINGS, Client, Node, add_images, kedgectl, login, percentiles
from estate_events import Expectation, Measurement, measure, measure_start
from estate_packages import MONTHS, Package, debian_source
from estate_table import Figures, format_value, markdown

HERE = pathlib.Path(__file__).parent
BATCH = 1_000
PUBLISHED_IMAGE_COUNTS = (3_000, 30_000)
# Workloads expire 30 minutes after their report.
INVENTORY_INTERVAL_S = 600
# The triage task of a node pauses for up to 63 s between runs.
DEFERRED_WORK_S = 65


class Day:
    """One node, and the state that the node is expected to have."""

    def __init__(self, kedge: pathlib.Path, work: pathlib.Path, options: argparse.Namespace, figures: Figures) -> None:
        self.kedge, self.mirror, self.options, self.figures = str(kedge), work / "feeds", options, figures
        self.image_count: int = options.images
        self.registry = f"127.0.0.1:{options.port}"
        self.node = Node(work / "data", work / "node.log", options.port + 1)
        self.client = Client(self.node.url)

        self.advisories = Advisories()
        self.waivers: list[triage.Waiver] = []
        self.excepted: list[Advisory] = []
        self.reported_at = time.monotonic()
        self.peak_mib = 0.0

    def record(self, name: str, value: float, unit: str = "") -> None:
        self.figures.rows[name] = value, unit
        print(f"{time.strftime('%T')} {name}: {format_value(value, unit)}", file=sys.stderr, flush=True)

    def record_event(self, name: str, result: Measurement) -> None:
        self.record(f"{name}: list current", result.list_s, "s")
        self.record(f"{name}: verdicts current", result.verdicts_s, "s")
        self.record(f"{name}: CPU time", result.cpu_s, "s")
        self.record(f"{name}: evaluations", result.evaluation_count)
        self.record(f"{name}: fewest images in a response", result.fewest_images)

    def open_findings(self) -> Iterator[tuple[int, Advisory, Package]]:
        return triage.open_findings(self.advisories.findings(range(self.image_count)), self.waivers, self.excepted)

    def expect(self, previous_generation: str | None = None) -> Expectation:
        return Expectation(self.image_count, sum(1 for _ in self.open_findings()), previous_generation)

    def size_mib(self, *du_options: str) -> float:
        # du fails if the node deletes a file in the meantime, but still prints the total.
        output = subprocess.run(["du", "-sk", *du_options, str(self.node.data)], capture_output=True).stdout
        return int(output.split()[0]) / 1024

    def update_peak(self) -> None:
        status = pathlib.Path(f"/proc/{self.node.pid()}/status").read_text()
        self.peak_mib = max(self.peak_mib, int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) / 1024)

    def stop(self) -> None:
        self.update_peak()
        self.node.stop()

    def report_workloads(self) -> None:
        workloads.report_inventory(Client(self.node.url), self.registry, self.image_count)
        self.reported_at = time.monotonic()

    def keep_workloads_running(self) -> None:
        """Reports between events, so that no measurement includes a report."""
        if time.monotonic() - self.reported_at > INVENTORY_INTERVAL_S:
            measure(self.node, Expectation(self.image_count, None), self.report_workloads, is_polled=False)

    def prepare_update(self) -> Expectation:
        self.keep_workloads_running()
        estate_feeds.write(self.mirror, self.advisories)
        return self.expect(self.client.get(f"{FINDINGS}?limit=0")["generation"])

    def sync(self, expected: Expectation) -> Measurement:
        return measure(self.node, expected, Client(self.node.url).sync_feeds)

    def load(self) -> None:
        estate_feeds.write(self.mirror, self.advisories)
        self.node.start(self.kedge)
        self.client.prepare(self.options.port)
        triage.set_team_rules(self.client)

        def add_all() -> None:
            for first in range(0, self.image_count, BATCH):
                add_images(self.node.url, self.options.port, range(first, min(first + BATCH, self.image_count)))

        expected = self.expect()
        result = measure(self.node, expected, add_all, is_polled=False)
        self.record("Load: findings", expected.finding_count or 0)
        self.record("Load: time", result.verdicts_s, "s")
        self.record("Load: CPU time per image", result.cpu_s * 1000 / self.image_count, "ms")

    def set_up_account(self) -> None:
        self.waivers = triage.plan(self.advisories, self.image_count)

        def set_up() -> None:
            self.report_workloads()
            triage.apply(self.client, self.waivers, self.registry)

        expected = self.expect()
        measure(self.node, expected, set_up, is_polled=False)
        self.record("Open findings after exceptions, decisions and VEX", expected.finding_count or 0)

        # Decisions can cause evaluations much later, which would count toward the next event.
        while measure(self.node, expected, lambda: time.sleep(DEFERRED_WORK_S), is_polled=False).evaluation_count:
            self.keep_workloads_running()

    def add_unmatched_advisory(self) -> None:
        self.advisories.add("deb", "not-installed", None, "high")
        self.record_event("Advisory in no image", self.sync(self.prepare_update()))

    def add_exception(self) -> None:
        self.keep_workloads_running()
        advisory = self.advisories.in_every_image
        self.excepted.append(advisory)

        command = kedgectl(self.node.url, "exception", "add", advisory.id, "--reason", triage.REASON, "--expires", "30d")
        result = measure(self.node, self.expect(), lambda: subprocess.check_output([*command, "--quiet"], env=login()))
        self.record_event("Account-wide exception", result)

    def change_scores(self) -> None:
        self.advisories.score_shift += 0.001
        self.record_event("New EPSS scores", self.sync(self.prepare_update()))

        advisory = self.advisories.in_every_image
        row = self.client.get(f"{FINDINGS}?state=all&vulnerability={advisory.id}")["rows"][0]
        listed, expected = row["vulnerability"]["epss"], self.advisories.score(advisory.number)
        if abs(listed - expected) > 1e-6:
            self.figures.failures.append(f"the EPSS score of {advisory.id} is {listed}, not {expected}")

    def add_common_advisory(self) -> None:
        self.advisories.add("deb", debian_source(0), MONTHS, "high")
        expected = self.prepare_update()
        admission = workloads.Admission(self.node.url, self.registry, self.image_count)
        size_mib = self.size_mib("--exclude=cache")

        with admission.requests() as samples:
            result = self.sync(expected)
        self.record_event("Advisory in every image", result)
        growth_kib = (self.size_mib("--exclude=cache") - size_mib) * 1024 / self.image_count
        self.record("Advisory in every image: growth per image, without the cache", growth_kib, "KiB")

        during = [sample for sample in samples if sample.due <= result.began + result.verdicts_s]
        _, p50, p99 = percentiles([sample.latency_ms for sample in during])
        self.record("Warm admission during that refresh: p50", p50, "ms")
        self.record("Warm admission during that refresh: p99", p99, "ms")
        self.record("Warm admission during that refresh: requests", len(during))
        self.record("Warm admission during that refresh: denied or failed", sum(not it.is_allowed for it in during))

    def time_queries(self) -> None:
        self.keep_workloads_running()
        for name, times in estate_findings.time_node(self.client, self.options.rounds).items():
            self.record(name, statistics.median(times), "ms")
            self.record(f"{name}: slowest of {len(times)}", max(times), "ms")

        if not self.options.without_postgres:
            with estate_postgres.server() as database:
                other = estate_findings.time_postgres(database, self.open_findings(), self.options.rounds)
                self.figures.postgres = {name: statistics.median(times) for name, times in other.items()}
                self.figures.postgres_description = database.describe()

    def restart(self) -> None:
        self.keep_workloads_running()
        expected = self.expect()
        self.stop()
        self.record_event("Restart", measure_start(self.node, expected, self.kedge))

    def record_resources(self) -> None:
        self.update_peak()
        self.record("Peak memory", self.peak_mib, "MiB")
        self.record("Data directory", self.size_mib(), "MiB")
        self.record("Data directory without the cache", self.size_mib("--exclude=cache"), "MiB")

    def snapshot(self) -> recovery.Rows:
        self.keep_workloads_running()
        return recovery.snapshot(self.client)

    def verify(self, fault: str) -> None:
        """Compares the findings with a full computation by the node, and their counts with the generated data."""
        recovered = self.snapshot()
        self.stop()
        recovery.delete_cache(self.node)
        result = measure_start(self.node, Expectation(self.image_count, None), self.kedge)
        self.record(f"{fault}: full computation", result.list_s, "s")

        differences = recovery.differences(recovered, self.snapshot())
        self.record(f"{fault}: rows compared", len(recovered))
        self.record(f"{fault}: rows that differ", len(differences))
        if differences:
            self.figures.failures.append(f"{fault}: {differences[0]}")

        expected = collections.Counter(advisory.id for _, advisory, _ in self.open_findings())
        listed = {name: row["finding_count"] for name, row in recovery.rows_by_vulnerability(self.client, "open").items()}
        if wrong := sorted(name for name in expected.keys() | listed.keys() if expected[name] != listed.get(name, 0)):
            name = wrong[0]
            self.figures.failures.append(f"{fault}: {name} has {listed.get(name, 0)} open findings, not {expected[name]}")

    def kill_during_update(self) -> None:
        self.advisories.add("deb", debian_source(1), None, "medium")
        for advisory in self.advisories.all[::10]:
            if advisory.fixed and advisory.fixed > 1:
                advisory.fixed, advisory.modified = advisory.fixed - 1, "2025-06-02T00:00:00Z"
        self.advisories.score_shift += 0.001
        previous_generation = self.prepare_update().previous_generation

        self.update_peak()
        recovery.kill_during_update(self.node)
        result = measure_start(self.node, Expectation(self.image_count, None, previous_generation), self.kedge)
        self.record("Kill during an update: list current", result.list_s, "s")
        self.verify("Kill during an update")

    def damage_cache(self) -> None:
        self.stop()
        damaged = recovery.damage_cache(self.node, self.options.damage_above_kb)
        # The stored findings table is among the entries. Its files are compressed, and small with few images.
        index_count = sum(path.is_relative_to(self.node.data / "cache/estate") for path in damaged)
        self.record("Damaged cache: files of the image index", index_count)
        self.record("Damaged cache: other entries", len(damaged) - index_count)

        result = measure_start(self.node, Expectation(self.image_count, None), self.kedge)
        self.record("Damaged cache: list current", result.list_s, "s")
        self.verify("Damaged cache")

    def check_memory(self) -> None:
        self.update_peak()
        self.record("Peak memory of the whole run", self.peak_mib, "MiB")
        cap_mib = self.options.memory_cap_mib
        if cap_mib and self.peak_mib > cap_mib:
            self.figures.failures.append(f"peak memory of {self.peak_mib:,.0f} MiB exceeds the cap of {cap_mib:,} MiB")

    def steps(self) -> list[Callable[[], None]]:
        events = [self.add_unmatched_advisory, self.add_exception, self.change_scores, self.add_common_advisory]
        faults = [] if self.options.without_faults else [self.kill_during_update, self.damage_cache]
        measurements = [self.time_queries, self.restart, self.record_resources]
        return [self.load, self.set_up_account, *events, *measurements, *faults, self.check_memory]


@contextlib.contextmanager
def registry(port: int, image_count: int) -> Iterator[None]:
    command = [sys.executable, str(HERE / "estate.py"), "registry", str(port), str(image_count)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            if not (process.stdout and process.stdout.readline()):
                raise SystemExit(f"the registry cannot listen on port {port}; set --port")
            yield
        finally:
            process.terminate()


def run(bin_dir: pathlib.Path, work: pathlib.Path, options: argparse.Namespace) -> Figures:
    work.mkdir()
    os.environ.update(KEDGE_ADMIN_PASSWORD=secrets.token_urlsafe(), KEDGE_FEEDS_MIRROR=str(work / "feeds"))
    os.environ.update(KEDGECTL=str(bin_dir / "kedgectl"), XDG_CONFIG_HOME=str(work), XDG_CACHE_HOME=str(work))
    figures = Figures(subprocess.check_output([bin_dir / "kedge", "--version"], text=True).strip(), options.images)
    day = Day(bin_dir / "kedge", work, options, figures)

    with registry(options.port, options.images):
        try:
            for step in day.steps():
                step()
        except (SystemExit, subprocess.CalledProcessError) as error:
            figures.failures.append(f"{step.__name__}: {error}")
        finally:
            figures.save(work / "figures.json")
            day.node.stop()
    return figures


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("builds", nargs="+", type=pathlib.Path, metavar="BIN_DIR",
        help="directory with kedge and kedgectl, or a saved figures.json")
    add("--images", type=int, default=3_000, help="number of images (default: 3000)")
    add("--work", type=pathlib.Path, help="keep data, logs and figures.json in this new directory")
    add("--port", type=int, default=25_300, help="first of three ports on loopback (default: 25300)")
    add("--rounds", type=int, default=20, help="repetitions of each query (default: 20)")
    add("--memory-cap-mib", type=int, help="fail if the peak RSS of the node, without its analyzer processes, exceeds this")
    add("--damage-above-kb", type=int, default=100, help="damage the cache files above this size (default: 100)")
    add("--without-postgres", action="store_true", help="skip the comparison with PostgreSQL")
    add("--without-faults", action="store_true", help="skip the kill and the damaged cache")
    options = parser.parse_args()

    for build in options.builds:
        if build.is_file() and Figures.load(build).image_count != options.images:
            parser.error(f"{build} was measured with another number of images; set --images")
        if not build.is_file() and not all((build / name).is_file() for name in ("kedge", "kedgectl")):
            parser.error(f"{build} does not contain kedge and kedgectl")
    if options.work and options.work.exists():
        parser.error(f"{options.work} already exists")
    if not options.without_postgres and not estate_postgres.find_programs():
        parser.error("initdb is not on the PATH; install PostgreSQL or pass --without-postgres")
    return options


def main() -> int:
    options = parse_options()
    # Stops the node and the other child processes on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    with contextlib.ExitStack() as stack:
        work = pathlib.Path(options.work or stack.enter_context(tempfile.TemporaryDirectory(prefix="kedge-day-"))).resolve()
        work.mkdir(parents=True, exist_ok=True)
        results = [
            Figures.load(build) if build.is_file() else run(build.resolve(), work / str(index), options)
            for index, build in enumerate(options.builds, 1)
        ]

    print(markdown(results))
    if any(figures.failures for figures in results):
        return 1

    (build, *others) = options.builds
    if build.is_dir() and not others and not options.without_faults and options.images in PUBLISHED_IMAGE_COUNTS:
        results_page.write(f"day-{options.images}", results_page.describe_build(build / "kedge"), markdown(results))
    return 0


if __name__ == "__main__":
    sys.exit(main())
