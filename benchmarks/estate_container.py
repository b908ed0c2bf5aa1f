#!/usr/bin/env python3
"""The busy day of estate_rush.py in a container with a memory limit, during a first sync and large analyses.

The node loads the generated images, and restarts with MIRROR, which should have feeds at their real size. It loads the last
tenth of the images after the restart, so that its heap is that of a node in use. During the traffic, it then syncs all feeds
and analyzes the LARGE images at the same time. The run ends when the node is idle.

The script prints a Markdown table, and exits with status 1 if a request failed or a process was killed. A successful run with
the default size and limit updates results/scale.md.

needs: Linux, python3, podman with kedge's image
"""

import argparse
import concurrent.futures
import os
import pathlib
import re
import secrets
import signal
import subprocess
import sys
import threading
import time

import results_page
from estate_client import Node, add_images, login
from estate_day import registry
from estate_rush import NEW_IMAGES_MAX, Rush, say
from estate_table import Figures, markdown

NAME = "kedge-benchmark"
IMAGES = 10_000
LIMIT_MIB = 2_048
SAMPLE_INTERVAL_S = 0.05
SYNC_WAIT_S = 3_600


class ContainerNode(Node):
    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__(options.work / "data", options.work / "node.log")
        self.options = options

    def launch(self, *command: str, program: str | None = None) -> None:
        limit = f"{self.options.limit_mib}m"
        work = self.options.work

        container = ["--name", NAME, "--replace", "--network", "host", "--user", "0", "--volume", f"{work}:{work}"]
        resources = ["--memory", limit, "--memory-swap", limit, "--env", "KEDGE_ADMIN_PASSWORD", "--env", "KEDGE_FEEDS_MIRROR"]
        places = ["--data-dir", str(self.data), "--listen", self.listen, "--peer-listen", self.peer]

        config = work / "kedge.toml"
        config.write_text(f"[app]\nfeed_sync_wait_s = {SYNC_WAIT_S}\n")
        places += ["--config", str(config)]

        with self.log.open("ab") as log:
            call = ["podman", "run", *container, *resources, self.options.container_image, *command, *places]
            self.process = subprocess.Popen(call, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def pid(self) -> int:
        self.check_running()
        return int(subprocess.check_output(["podman", "inspect", "--format", "{{.State.Pid}}", NAME]))

    def kill(self) -> None:
        subprocess.run(["podman", "rm", "--force", "--time", "0", NAME], stdout=subprocess.DEVNULL, check=False)
        super().kill()


class ControlGroup:
    """Samples the memory of all processes in a container, without the page cache."""

    def __init__(self, pid: int) -> None:
        memberships = pathlib.Path(f"/proc/{pid}/cgroup").read_text()
        version_1 = re.search(r":memory:(.*)", memberships)

        if version_1:
            self.directory = pathlib.Path(f"/sys/fs/cgroup/memory{version_1[1]}")
            self.used_field = "total_rss"
            self.events = "memory.oom_control"
        else:
            self.directory = pathlib.Path("/sys/fs/cgroup" + re.findall(r"0::(.*)", memberships)[0])
            self.used_field = "anon"
            self.events = "memory.events"

        self.peak_mib = 0.0
        threading.Thread(target=self.sample, daemon=True).start()

    def read(self, file: str, field: str) -> int:
        return int(re.findall(rf"^{field} (\d+)", (self.directory / file).read_text(), re.MULTILINE)[0])

    def used_mib(self) -> float:
        return self.read("memory.stat", self.used_field) / 2**20

    def sample(self) -> None:
        while self.directory.exists():
            self.peak_mib = max(self.peak_mib, self.used_mib())
            time.sleep(SAMPLE_INTERVAL_S)


class LimitedRush(Rush):
    # The policy fails images while a feed is missing, and for some findings of the full feeds.
    expected_denial = "policy risk"

    def __init__(self, options: argparse.Namespace, figures: Figures) -> None:
        super().__init__(options.bin_dir / "kedge", options.work, options, figures)
        self.node = ContainerNode(options)
        self.nodes = [self.node]
        self.urls = [self.node.url]

    def load(self) -> None:
        later = range(self.image_count * 9 // 10, self.image_count)

        say("Load")
        add_images(self.node.url, self.options.port, range(later.start))
        self.restart()
        add_images(self.node.url, self.options.port, later)
        self.send_inventories()

    def restart(self) -> None:
        self.node.stop()
        os.environ["KEDGE_FEEDS_MIRROR"] = self.options.mirror
        self.start()

    def kedgectl(self, *arguments: str) -> float:
        """Returns the duration of a command in seconds."""
        began = time.monotonic()
        command = [self.options.bin_dir / "kedgectl", *arguments]
        environment = login() | {"KEDGE_URL": self.node.url}

        if subprocess.run(command, env=environment, stdout=sys.stderr, check=False).returncode:
            self.figures.failures.append(f"kedgectl {' '.join(arguments)} failed")
        return time.monotonic() - began

    def sync_and_analyze(self) -> None:
        for host in {reference.split("/")[0] for reference in self.options.large}:
            entry = {"registry": host, "registry_type": "docker_v2", "registry_verify": False}
            self.client("admin").call("POST", "/v2/registries?validate=false", entry)

        say("Sync and large images")
        with concurrent.futures.ThreadPoolExecutor(1 + len(self.options.large)) as pool:
            # The real feeds have fewer records than some generated ones.
            sync = pool.submit(self.kedgectl, "feed", "sync", "--force")
            analyses = [pool.submit(self.kedgectl, "image", "add", reference, "--wait") for reference in self.options.large]

        self.record("Feed sync", sync.result(), "s")
        self.record("Slowest large image", max(analysis.result() for analysis in analyses), "s")

    def run_traffic(self) -> None:
        group = ControlGroup(self.node.pid())
        traffic = self.create_traffic()
        samples = traffic.next_phase()

        with traffic.running():
            time.sleep(self.options.seconds)
            self.record("Memory before the sync", group.used_mib(), "MiB")
            self.sync_and_analyze()
            time.sleep(self.options.seconds)
        self.wait_until_idle()

        self.record_samples("Meanwhile", samples)
        self.record("Peak memory of the container", group.peak_mib, "MiB")

        kill_count = group.read(group.events, "oom_kill")
        self.record("Killed processes", kill_count)
        if kill_count:
            self.figures.failures.append("the kernel killed a process")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("bin_dir", type=pathlib.Path, metavar="BIN_DIR", help="directory with the image's kedge, and kedgectl")
    add("container_image", metavar="IMAGE", help="kedge's image in Podman")
    add("mirror", metavar="MIRROR", help="URL of a feed mirror on loopback")
    add("work", type=pathlib.Path, metavar="WORK", help="new directory for data and logs")
    add("large", nargs="+", metavar="LARGE", help="large real image in a registry on loopback")
    add("--images", type=int, default=IMAGES, help=f"number of generated images (default: {IMAGES})")
    add("--limit-mib", type=int, default=LIMIT_MIB, help=f"memory limit (default: {LIMIT_MIB})")
    add("--port", type=int, default=25_400, help="port of the generated registry on loopback (default: 25400)")
    parser.set_defaults(nodes=1, accounts=1, neighbor=False, seconds=30)

    options = parser.parse_args()
    options.work = options.work.resolve()
    return options


def main() -> int:
    options = parse_options()
    # Stops the container and the registry on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    options.work.mkdir()
    os.environ.update(KEDGE_ADMIN_PASSWORD=secrets.token_urlsafe(), KEDGE_FEEDS_MIRROR=str(options.work / "feeds"))
    build = results_page.describe_build(options.bin_dir / "kedge")
    figures = Figures(build, options.images)
    rush = LimitedRush(options, figures)

    with registry(options.port, options.images + NEW_IMAGES_MAX):
        try:
            for step in (rush.start, rush.set_up_accounts, rush.load, rush.run_traffic):
                step()
        finally:
            rush.node.kill()

    print(markdown([figures]))
    if figures.failures:
        return 1

    if (options.images, options.limit_mib) == (IMAGES, LIMIT_MIB):
        results_page.write("container", build, markdown([figures]))
    return 0


if __name__ == "__main__":
    sys.exit(main())
