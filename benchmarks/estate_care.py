"""Care of a large estate, for estate.py: backup, restore, new nodes and a rolling upgrade, and what others notice.

The cluster grows from the restored copy, so the folder that was loaded stays that of a single node.
With EARLIER, the program that loaded it, the cluster keeps that one's version until the upgrade: a single node
finalizes by itself, so the earlier program makes the backup, and runs the restored node.
"""

import contextlib
import itertools
import json
import os
import pathlib
import re
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Iterator

from estate_client import Client, Node, kedgectl, login, percentiles, wait_until

# Between two requests of the others.
PAUSE_S = 0.05
# A request that no node has answered by then has failed.
PATIENCE_S = 10
QUIET_S = 10
EARLIER = os.environ.get("EARLIER")


class Care:
    """Nodes and tools that run, and the nodes that clients know."""

    def __init__(self) -> None:
        self.nodes: list[Node] = []
        self.serving: list[Node] = []
        self.tool: subprocess.Popen[bytes] | None = None
        self.tags: list[str] = []

    def pids(self) -> list[int]:
        return [process.pid for process in (self.tool, *(node.process for node in self.nodes)) if process]

    def run(self, call: list[str]) -> None:
        self.tool = subprocess.Popen(call, env=login(), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        status, self.tool = self.tool.wait(), None
        if status != 0:
            raise SystemExit(f"{' '.join(call)} ended with {status}")

    def ask(self, is_over: threading.Event, times: list[float], failed: list[int]) -> None:
        """Reads and writes as a client with several addresses: it goes on to the next when one refuses."""
        clients = [Client(node.url, PATIENCE_S) for node in self.serving]
        for client in clients:
            client.headers["content-type"] = "application/octet-stream"
        for turn in itertools.count() if clients else ():
            tag = urllib.parse.quote(self.tags[turn % len(self.tags)], safe="")
            request = [
                ("GET", f"/v2/images?full_tag={tag}", None),
                ("GET", f"/v2/query/images/by-package?name=part-{turn % 900:04}&limit=100", None),
                ("GET", "/kedge/v1/images?limit=100", None),
                ("PUT", "/kedge/v1/parameters/estate", turn),
            ][turn % 4]
            began = time.monotonic()
            for attempt in itertools.count():
                status, _ = clients[(turn + attempt) % len(clients)].once(*request)
                if status not in (0, 429, 503, 504) or time.monotonic() - began > PATIENCE_S:
                    break
                time.sleep(PAUSE_S if attempt >= len(clients) else 0)
            times.append((time.monotonic() - began) * 1000)
            if status // 100 != 2:
                failed.append(status)
            if is_over.wait(PAUSE_S):
                return

    def watch(self, is_over: threading.Event, peaks: list[int]) -> None:
        is_last = False
        while not is_last:
            is_last = is_over.wait(0.1)
            for pid in self.pids():
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    status = pathlib.Path(f"/proc/{pid}/status").read_text()
                    peaks.extend(int(kib) for kib in re.findall(r"VmHWM:\s*(\d+)", status))

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Prints the row of what is done inside."""
        for pid in self.pids():
            # proc(5): the peak of resident memory begins anew.
            pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")
        times: list[float] = []
        failed: list[int] = []
        is_over, peaks = threading.Event(), [0]
        threads = [
            threading.Thread(target=self.ask, args=(is_over, times, failed)),
            threading.Thread(target=self.watch, args=(is_over, peaks)),
        ]
        began = time.monotonic()
        for thread in threads:
            thread.start()
        try:
            yield
            minutes = (time.monotonic() - began) / 60
        finally:
            is_over.set()
            for thread in threads:
                thread.join()
        others = "– | – | – | –"
        if times:
            _, p50, p99 = percentiles(times)
            statuses = f" {sorted(set(failed))}" if failed else ""
            others = f"{len(times)} | {p50:.1f} ms | {p99:.1f} ms | {len(failed)}{statuses}"
        print(f"| {name} | {minutes:.2f} | {max(peaks) // 1024} MiB | {others} |", flush=True)

    def wait_caught_up(self, node: Node, voters: int) -> None:
        """Until it votes, and has applied what the cluster had committed when it was ready."""
        node.wait_ready()
        client = Client(node.url)
        committed = max(own["committed_index"] for own in client.get("/kedge/v1/cluster/status")["nodes"])

        def is_there() -> bool:
            status = client.get("/kedge/v1/cluster/status")
            own = next(own for own in status["nodes"] if own["id"] == status["node"])
            return bool(status["voters_reachable"] == voters and own["applied_index"] >= committed)

        wait_until("the node has caught up", is_there)

    def back_up(self, node: Node, file: pathlib.Path) -> None:
        node.start(EARLIER)
        client = Client(node.url)
        wait_until("the node is at rest", lambda: client.is_whole() and client.is_idle())
        self.tags = [image["image_detail"][0]["full_tag"] for image in client.get("/kedge/v1/images")["images"]]
        self.serving = [node]
        with self.step("Idle (baseline)"):
            time.sleep(QUIET_S)
        with self.step("Backup with verification"):
            self.run(kedgectl(node.url, "system", "backup", "-o", str(file), "--quiet"))
        self.serving = []
        node.stop()

    def restore(self, node: Node, file: pathlib.Path) -> None:
        with self.step(f"Restore of {file.stat().st_size / 2**20:,.0f} MiB, until the node is ready"):
            self.run([os.environ["KEDGE"], "restore", str(file), "--data-dir", str(node.data)])
            node.start(EARLIER)
        file.unlink()
        self.serving = [node]
        with self.step("Then, until its index is complete"):
            wait_until("the index is whole", Client(node.url).is_whole)

    def join(self, node: Node) -> None:
        first, number = self.serving[0], len(self.serving) + 1
        token = json.loads(Client(first.url).call("POST", "/kedge/v1/cluster/tokens", {"valid_minutes": 60}))
        with self.step(f"Node {number} joins, until it has caught up and is a voter"):
            node.launch("join", first.peer, "--token", token["token"])
            self.wait_caught_up(node, number)
        with self.step("Then, until its index is complete"):
            wait_until("the index is whole", Client(node.url).is_whole)
        # None is missing before it has looked, either.
        half = gauge(first, "blobs") // 2
        with self.step("Then, until it has all blobs"):
            wait_until("it has all blobs", lambda: gauge(node, "blobs") > half and not gauge(node, "blobs_missing"))
        self.serving.append(node)

    def restart(self, what: str, nodes: list[Node], program: str | None = None) -> None:
        def leads(node: Node) -> bool:
            status = Client(node.url).get("/kedge/v1/cluster/status")
            return bool(status["leader"] == status["node"])

        with self.step(f"Rolling {what} of {len(nodes)} nodes, leader last, waiting for each index to be complete"):
            for node in sorted(nodes, key=leads):
                node.stop()
                node.launch("up", program=program)
                self.wait_caught_up(node, len(self.serving))
                wait_until("the index is whole", Client(node.url).is_whole)

    def upgrade(self) -> None:
        self.restart("downgrade", self.serving[1:], EARLIER)
        self.restart("upgrade", self.serving)
        url = self.serving[0].url
        status = Client(url).get("/kedge/v1/cluster/status")
        with self.step(f"Finalize, from cluster version {status['level']} to {status['level_available']}"):
            self.run(kedgectl(url, "cluster", "finalize", "--yes"))
            for node in self.serving:
                self.wait_caught_up(node, len(self.serving))


def gauge(node: Node, name: str) -> int:
    return int(re.findall(rf"^kedge_{name} (\d+)$", Client(node.url).call("GET", "/metrics").decode(), re.M)[0])


def care(data: pathlib.Path, folder: pathlib.Path) -> None:
    own, file = Care(), folder / "backup.kedge"
    loaded = Node(data, folder / "loaded.log")
    copies = [Node(folder / f"data{number}", folder / f"node{number}.log") for number in (1, 2, 3)]
    own.nodes = [loaded, *copies]
    if EARLIER:
        print("The previous version creates the backup, and runs on the first node until the upgrade.\n")
    print("| Step | Minutes | Memory | Background requests | p50 | p99 | Failed |\n|---|---|---|---|---|---|---|", flush=True)
    with contextlib.ExitStack() as stack:
        for node in own.nodes:
            stack.callback(node.stop)
        own.back_up(loaded, file)
        own.restore(copies[0], file)
        for node in copies[1:]:
            own.join(node)
        if EARLIER:
            own.upgrade()
        else:
            own.restart("restart", copies)
