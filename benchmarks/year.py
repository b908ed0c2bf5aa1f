#!/usr/bin/env python3
"""Simulates a year of daily updates on one node, and reports its disk, files and memory by month.

usage: year.py KEDGE [--tags 5000] [--days 365] [--rebuilds 15] [--scores 30000] [--retention-days N] [--output FILE]
needs: Linux, python3, cc, and a KEDGE that is dynamically linked to glibc

year_clock.c moves the node's clocks ahead, so that its periodic tasks run on their own schedule.
"""

import argparse
import asyncio
import base64
import collections
import ctypes
import json
import mmap
import os
import pathlib
import random
import re
import secrets
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable

import estate
import estate_feeds
import results_page
from estate_advisories import Advisories
from estate_client import Client, Node, free_address, wait_until
from estate_packages import MODULE_RELEASES, NPM_MODULES, npm_module
from estate_registry import Connection

HERE = pathlib.Path(__file__).parent
FOLDERS = ("blobs", "state", "snapshots", "log", "cache/estate", "cache")
DAY_S = 86_400
# One round of pruning advances the guarded time by at most this much (docs/concepts/clock.md).
ROUND_S = 660
ROUNDS_A_DAY = DAY_S // ROUND_S + 1
NEW_ADVISORIES, CHANGED_ADVISORIES = 1, 2
TASK_TIMEOUT_S = 120


class Registry(Connection):
    """Serves the current build of each application as its tag `1`."""

    rebuilds: collections.Counter[int] = collections.Counter()

    def respond(self, method: str, path: str) -> None:
        if found := re.fullmatch(r"(/v2/team-\d+/app-(\d+)/manifests/)1", path):
            path = f"{found[1]}{1 + self.rebuilds[int(found[2])]}"
        super().respond(method, path)


def start_registry(tags: int) -> int:
    Registry.count, port, loop = tags, int(free_address().split(":")[1]), asyncio.new_event_loop()
    loop.run_until_complete(loop.create_server(Registry, "127.0.0.1", port))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return port


def metric(client: Client, series: str) -> float:
    found = re.search(rf"^{re.escape(series)} (\S+)$", client.call("GET", "/metrics").decode(), re.M)
    return float(found[1]) if found else 0


def timestamp(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def renew_key(client: Client, url: str, now: float) -> None:
    """With a password, the node would compute its hash again after every jump of the clock."""
    request = {"name": f"year-{now:.0f}", "expires_at": timestamp(now + 90 * DAY_S)}
    key = json.loads(Client(url).call("POST", "/v2/user/api-keys", request))["value"]
    client.headers["authorization"] = "Basic " + base64.b64encode(f"_api_key:{key}".encode()).decode()


def wait_for_task(name: str, has_run: Callable[[], bool], pause_s: float) -> None:
    deadline = time.monotonic() + TASK_TIMEOUT_S
    while not has_run():
        if time.monotonic() > deadline:
            raise SystemExit(f"{name} did not run after the clock moved; is KEDGE dynamically linked?")
        time.sleep(pause_s)


class Clock:
    """The clock of a node that is started with `environment`."""

    def __init__(self, work: pathlib.Path, client: Client) -> None:
        library, file = work / "clock.so", work / "clock"
        subprocess.run(["cc", "-std=gnu23", "-O2", "-shared", "-fPIC", "-o", library, HERE / "year_clock.c", "-ldl"], check=True)
        file.write_bytes(bytes(16))
        with file.open("r+b") as opened:
            self.jump = (ctypes.c_int64 * 2).from_buffer(mmap.mmap(opened.fileno(), 0))
        self.client, self.environment = client, [f"LD_PRELOAD={library}", f"YEAR_CLOCK={file}"]

    def now(self) -> float:
        return time.time() + int(self.jump[0])

    def log_index(self) -> int:
        return int(self.client.get("/kedge/v1/cluster/status")["nodes"][0]["applied_index"])

    def advance(self, seconds: int) -> None:
        """Waits for the log entry of the round of pruning that becomes due."""
        before = self.log_index()
        self.jump[0] += seconds
        wait_for_task("prune_rows", lambda: self.log_index() > before, 0.002)

    def skip_day(self, in_steps: bool) -> None:
        self.jump[1], began = int(time.time()) + 1, self.now()
        for seconds in [ROUND_S] * ROUNDS_A_DAY if in_steps else [DAY_S]:
            self.advance(seconds)
        series = 'kedge_task_last_success_timestamp_seconds{task="collect_garbage"}'
        wait_for_task("collect_garbage", lambda: metric(self.client, series) > began + ROUND_S, 0.05)

    def catch_up(self) -> None:
        """Adds the rounds of pruning that were skipped because an earlier round was still running."""
        for _ in range(3 * ROUNDS_A_DAY):
            if metric(self.client, "kedge_clock_ahead_seconds") < DAY_S:
                return
            self.advance(ROUND_S)
        raise SystemExit("the guarded time did not catch up, so nothing was deleted by age")


def update_advisories(advisories: Advisories, day: int, now: float) -> None:
    draw = random.Random(day)
    changed = draw.sample([it for it in advisories.all if it.ecosystem == "npm"], CHANGED_ADVISORIES)
    new = [advisories.add("npm", npm_module(draw.randrange(NPM_MODULES)), None, "critical") for _ in range(NEW_ADVISORIES)]

    for advisory in changed + new:
        advisory.fixed, advisory.modified = draw.randrange(1, MODULE_RELEASES), timestamp(now)
    advisories.score_shift = day / 100_000


def table_row(*cells: object) -> str:
    return "| " + " | ".join(map(str, cells)) + " |"


def table(*headings: str) -> list[str]:
    return [table_row(*headings), table_row(*["---"] * len(headings))]


def measure(node: Node, client: Client) -> list[str]:
    # find continues if the node deletes a file in the meantime.
    listing = subprocess.check_output(["find", node.data, "-ignore_readdir_race", "-printf", "%y %b %P\n"], text=True)
    entries = [line.split(" ", 2) for line in listing.splitlines()]
    sizes = [sum(int(blocks) for _, blocks, path in entries if path.startswith(folder)) for folder in (*FOLDERS, "")]
    files = [sum(kind == "f" and path.startswith(folder) for kind, _, path in entries) for folder in ("blobs", "")]
    assert node.process
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    memory = [int(re.findall(rf"{name}:\s+(\d+)", status)[0]) * 1024 for name in ("RssAnon", "VmRSS")]
    images = metric(client, 'kedge_images{status="analyzed"}')
    return [
        f"{images:,.0f}",
        *(f"{blocks * 512 / 1e6:,.1f}" for blocks in sizes),
        *(f"{count:,}" for count in files),
        *(f"{size / 1e6:,.0f}" for size in memory),
    ]


def keyspaces(kedge: str, node: Node) -> list[str]:
    output = subprocess.check_output([kedge, "debug", "store", "--json", "--data-dir", node.data])
    largest = sorted(map(json.loads, output.splitlines()), key=lambda row: -row["bytes"])[:15]
    rows = [table_row(row["keyspace"], f"{row['keys_count']:,}", f"{row['bytes'] / 1e6:.2f}") for row in largest]
    return [*table("Largest keyspaces at the end", "Rows", "MB"), *rows]


def simulate(args: argparse.Namespace, node: Node, clock: Clock, mirror: pathlib.Path) -> list[str]:
    advisories = Advisories()
    client, port, began = clock.client, start_registry(args.tags), time.monotonic()
    lines = table("Day", "Images", *FOLDERS, "All", "Blob files", "All files", "Heap MB", "RSS MB", "Elapsed s")

    def add_row(day: int) -> None:
        wait_until("the index is complete", client.is_whole)
        if client.get("/kedge/v1/jobs?state=parked&limit=1")["jobs"]:
            raise SystemExit(f"a job failed:\n{node.log.read_text()[-2000:]}")
        lines.append(table_row(day, *measure(node, client), f"{time.monotonic() - began:.0f}"))
        print(lines[-1], file=sys.stderr)
        renew_key(client, node.url, clock.now())

    def run_day(day: int) -> None:
        since = client.newest_job()
        update_advisories(advisories, day, clock.now())
        estate_feeds.write(mirror, advisories, args.scores)
        client.sync_feeds()
        for number in random.Random(day).sample(range(args.tags), args.rebuilds):
            Registry.rebuilds[number] += 1
            client.add(port, number)
        wait_until("all verdicts are current", lambda: client.is_idle(since))

    client.prepare(port)
    if args.retention_days:
        for transition, days, newer in (("archive", args.retention_days, 1), ("delete", 1, 0)):
            rule = {"transition": transition, "analysis_age_days": days, "tag_versions_newer": newer}
            client.call("POST", "/v2/archives/rules", rule)
    estate.load(node.url, port, args.tags, float("inf"), 0)
    add_row(0)
    month_ends = {month * 365 // 12 for month in range(1, args.days // 30 + 1)} | {args.days}
    for day in range(1, args.days + 1):
        run_day(day)
        clock.skip_day(in_steps=day in month_ends or day + 1 in month_ends)
        if day in month_ends:
            clock.catch_up()
            add_row(day)
    disk = [it["message"] for it in client.get("/kedge/v1/system/doctor")["findings"] if it["check"] == "disk"]
    collected = metric(client, "kedge_blobs_collected_total")
    return [*lines, "", f"Garbage collection removed {collected:,.0f} blobs. `doctor` reports: {'; '.join(disk)}."]


def describe(args: argparse.Namespace) -> str:
    retention = "No image is deleted, which is the default."
    if args.retention_days:
        retention = f"Replaced images are archived after {args.retention_days} days, and deleted a month later."
    return (
        f"The run simulates {args.days} days of updates on {args.tags:,} tags. Each day has a new EPSS file\n"
        f"with {args.scores:,} scores, {NEW_ADVISORIES} new and {CHANGED_ADVISORIES} changed advisories, and "
        f"{args.rebuilds} rebuilt tags.\n{retention}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("kedge")
    parser.add_argument("--tags", type=int, default=5_000)
    parser.add_argument("--days", type=int, default=365)
    parser.add_argument("--rebuilds", type=int, default=15, help="tags that are rebuilt each day")
    parser.add_argument("--scores", type=int, default=30_000, help="rows of the EPSS file; the real one has 300,000")
    parser.add_argument("--retention-days", type=int, help="archive replaced images at this age, then delete them")
    parser.add_argument("--output", type=pathlib.Path, help="write this file instead of results/operations.md")
    args = parser.parse_args()
    if args.rebuilds > args.tags:
        parser.error("--rebuilds must not exceed --tags")
    build = results_page.describe_build(args.kedge)
    with tempfile.TemporaryDirectory(prefix="kedge-year-") as directory:
        work = pathlib.Path(directory)
        mirror, config = work / "feeds", work / "kedge.toml"
        os.environ.update(KEDGE_ADMIN_PASSWORD=secrets.token_urlsafe(), KEDGE_FEEDS_MIRROR=str(mirror))
        # A jump of the clock would make a running registry check time out.
        config.write_text("[work]\nfeeds.interval_hours = 0\nregistries.check_logins = false\n")
        estate_feeds.write(mirror, Advisories(), args.scores)
        node = Node(work / "data", work / "node.log")
        clock = Clock(work, Client(node.url))
        try:
            node.launch(*clock.environment, args.kedge, "up", "--config", str(config), program="env")
            node.wait_ready()
            lines = simulate(args, node, clock, mirror)
        finally:
            node.stop()
        figures = "\n".join([describe(args), "", *lines, "", *keyspaces(args.kedge, node)])
    if args.output:
        args.output.write_text(f"{results_page.source_line(build, sys.argv)}\n\n{figures}\n")
    else:
        results_page.write("year", build, figures)


if __name__ == "__main__":
    main()
