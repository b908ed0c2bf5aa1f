"""The API client and the node processes of the estate benchmarks."""

import base64
import concurrent.futures
import http.client
import json
import os
import pathlib
import re
import socket
import subprocess
import time
import urllib.parse
from collections.abc import Callable
from typing import Any

from estate_packages import repository

# No step takes longer, also not with 100,000 images.
WAIT_MAX_S = 3600
# Concurrent requests that add images, so that they share the syncs of the log.
ADDERS = 8
FINDINGS = "/kedge/v1/findings"


def wait_until(what: str, is_met: Callable[[], object], timeout_s: float = WAIT_MAX_S) -> None:
    """Rests twenty times as long as an answer took, up to a second: asking must not slow what it waits for."""
    deadline = time.monotonic() + timeout_s
    while (began := time.monotonic()) < deadline:
        if is_met():
            return
        time.sleep(min(max((time.monotonic() - began) * 20, 0.1), 1))
    raise SystemExit(f"not within {timeout_s} s: {what}")


def percentiles(times: list[float]) -> tuple[float, float, float]:
    """The first, p50 and p99."""
    ordered = sorted(times)
    return times[0], ordered[len(ordered) // 2], ordered[min(len(ordered) - 1, len(ordered) * 99 // 100)]


def cpu_seconds(pid: int | str) -> float:
    """Returns the CPU time of a process, including its children that have exited."""
    stat = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1].split()
    return sum(map(int, stat[11:15])) / os.sysconf("SC_CLK_TCK")


def kedgectl(url: str, *arguments: str) -> list[str]:
    """The command line that runs kedgectl as the administrator, with `login()` as its environment."""
    return ["env", f"KEDGE_URL={url}", os.environ["KEDGECTL"], *arguments]


def login() -> dict[str, str]:
    password = os.environ["KEDGE_ADMIN_PASSWORD"]
    return {**os.environ, "KEDGE_USERNAME": "admin", "KEDGE_PASSWORD": password, "KEDGE_BACKUP_PASSPHRASE": password}


class Client:
    """One connection to a node, as its administrator."""

    def __init__(self, url: str, timeout_s: float = 300) -> None:
        self.connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=timeout_s)
        basic = base64.b64encode(f"admin:{os.environ['KEDGE_ADMIN_PASSWORD']}".encode()).decode()
        self.headers = {"authorization": f"Basic {basic}", "content-type": "application/json"}

    def once(self, method: str, path: str, body: object = None) -> tuple[int, bytes]:
        """Status and body; the status is 0 when there is no answer."""
        try:
            # As bytes it goes in one packet with the headers.
            self.connection.request(method, path, None if body is None else json.dumps(body).encode(), self.headers)
            answer = self.connection.getresponse()
            return answer.status, answer.read()
        except (http.client.HTTPException, OSError) as error:
            self.connection.close()  # the node closes idle ones
            return 0, str(error).encode()

    def call(self, method: str, path: str, body: object = None) -> bytes:
        for attempt in range(120):
            status, data = self.once(method, path, body)
            if status not in (0, 429, 503, 504):
                break
            time.sleep(0.5 if status or attempt else 0)
        if status // 100 != 2:
            raise SystemExit(f"{method} {path} answered {status}: {data[:300]!r}")
        return data

    def get(self, path: str) -> Any:
        return json.loads(self.call("GET", path))

    def total(self) -> int:
        return int(self.get("/kedge/v1/images?limit=1")["total"])

    def sync_feeds(self) -> None:
        def is_synchronised() -> bool:
            status, data = self.once("POST", "/v2/system/feeds")
            # 409 while the node is at it by itself.
            if status not in (200, 0, 409, 503, 504):
                raise SystemExit(f"the feeds cannot be synchronised: {status} {data[:300]!r}")
            return status == 200

        wait_until("the feeds are synchronised", is_synchronised)

    def prepare(self, port: int) -> None:
        self.sync_feeds()
        registry = {"registry": f"127.0.0.1:{port}", "registry_type": "docker_v2", "registry_verify": False}
        if not self.get("/v2/registries"):
            self.call("POST", "/v2/registries?validate=false", registry)

    def add(self, port: int, number: int, build: int = 1) -> None:
        pull = {"pull_string": f"127.0.0.1:{port}/{repository(number)}:{build}"}
        self.call("POST", "/v2/images", {"source": {"tag": pull}})

    def evaluation_count(self) -> int:
        """Verdicts that the node reached since it started."""
        counts = re.findall(r"^kedge_policy_evaluations_total.* (\d+)$", self.call("GET", "/metrics").decode(), re.M)
        return sum(map(int, counts))

    def newest_job(self) -> int:
        return max((int(job["id"]) for job in self.get("/kedge/v1/jobs?limit=1")["jobs"]), default=0)

    def is_idle(self, since: int = 0) -> bool:
        """Whether all jobs after this one have ended. Not by the filter for a state: the node keeps jobs that
        have ended, reads 20,000 of them when it finds no other, and does not look further."""
        page = self.get("/kedge/v1/jobs?limit=20")
        newest = max((int(job["id"]) for job in page["jobs"]), default=0)
        while not any(job["state"] in ("ready", "leased") and int(job["id"]) > since for job in page["jobs"]):
            if not page.get("next") or int(page["next"]) <= since:
                # One that ended meanwhile may have left another.
                return self.newest_job() == newest
            page = self.get(f"/kedge/v1/jobs?limit=1000&after={page['next']}")
        return False

    def is_whole(self) -> bool:
        """Whether the node's index has every image."""
        status, data = self.once("GET", "/kedge/v1/packages?package=part-4999")
        seen = json.loads(data)["looked_at"] if status == 200 else None
        return seen is not None and 0 < seen["images"] == seen["indexed"]


def add_images(url: str, port: int, numbers: range) -> None:
    """Adds images from the registry on `port`, and waits until their jobs have ended."""
    clients = [Client(url) for _ in range(ADDERS)]
    since = clients[0].newest_job()

    def add_share(index: int) -> None:
        for number in numbers[index::ADDERS]:
            clients[index].add(port, number)

    with concurrent.futures.ThreadPoolExecutor(ADDERS) as pool:
        list(pool.map(add_share, range(ADDERS)))
    wait_until("the images are analyzed and evaluated", lambda: clients[0].is_idle(since))


def free_address() -> str:
    """Below the ports that the kernel gives to connections, so that it is still free after a restart."""
    for port in range(20_000 + int.from_bytes(os.urandom(2)) % 10_000, 32_000):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return f"127.0.0.1:{port}"
    raise SystemExit("found no free port")


class Node:
    """A process with a data folder, which keeps its addresses when it is started again."""

    def __init__(self, data: pathlib.Path, log: pathlib.Path, port: int | None = None) -> None:
        """Listens on `port` and the next port, or else on free ports."""
        self.data, self.log = data, log
        self.listen, self.peer = (f"127.0.0.1:{port + offset}" if port else free_address() for offset in (0, 1))
        self.url = f"http://{self.listen}"
        self.process: subprocess.Popen[bytes] | None = None

    def launch(self, *command: str, program: str | None = None) -> None:
        places = ["--data-dir", str(self.data), "--listen", self.listen, "--peer-listen", self.peer]
        with self.log.open("ab") as log:
            call = [program or os.environ["KEDGE"], *command, *places]
            self.process = subprocess.Popen(call, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def check_running(self) -> None:
        if self.process is None or self.process.poll() is not None:
            raise SystemExit(f"the node exited:\n{self.log.read_text()[-2000:]}")

    def pid(self) -> int:
        self.check_running()
        assert self.process
        return self.process.pid

    def wait_ready(self) -> None:
        client = Client(self.url)

        def is_ready() -> bool:
            self.check_running()
            return client.once("GET", "/readyz")[0] == 200

        wait_until("the node is ready", is_ready)

    def start(self, program: str | None = None) -> None:
        self.launch("up", program=program)
        self.wait_ready()

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def stop(self) -> None:
        if self.process is not None:
            self.process.terminate()
            try:
                self.process.wait(120)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
                raise SystemExit("a node did not stop within 120 s") from None
            finally:
                self.process = None
