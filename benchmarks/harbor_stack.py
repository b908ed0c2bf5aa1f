"""What harbor.py runs: Harbor with its database, Redis and registry, nodes, and a balancer. All on loopback."""

import base64
import contextlib
import dataclasses
import glob
import http.client
import http.server
import itertools
import json
import os
import pathlib
import secrets
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

import estate_images

PORT = int(os.environ.get("PORT", "22000"))
# Nothing listens on ABSENT: it stands for the parts of Harbor that do not run, whose defaults are host names.
CORE, JOBS, REGISTRY, DATABASE, REDIS, ABSENT = range(PORT, PORT + 6)
PASSWORD = "Benchmark-1"
MANIFEST, INDEX = estate_images.KIND + "manifest.v1+json", estate_images.KIND + "index.v1+json"
WAIT_MAX_S = 600
PORTS = itertools.count(PORT + 10)


def basic(user: str, password: str) -> dict[str, str]:
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


ADMIN = basic("admin", PASSWORD)


def url(port: int) -> str:
    return f"http://127.0.0.1:{port}"


def wait_until(what: str, is_met: Callable[[], object], rest_s: float = 0.2) -> None:
    deadline = time.monotonic() + WAIT_MAX_S
    while not is_met():
        if time.monotonic() > deadline:
            raise SystemExit(f"not within {WAIT_MAX_S} s: {what}")
        time.sleep(rest_s)


@dataclasses.dataclass
class Answer:
    """The status is 0 when there is no answer."""

    status: int
    body: bytes
    headers: dict[str, str]

    def json(self) -> Any:
        return json.loads(self.body)


def ask(port: int, method: str, path: str, body: object = None, headers: dict[str, str] = ADMIN) -> Answer:
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        try:
            connection.request(method, path, data, {"content-type": "application/json"} | headers)
            answer = connection.getresponse()
            return Answer(answer.status, answer.read(), {name.lower(): text for name, text in answer.getheaders()})
        except (OSError, http.client.HTTPException) as error:
            return Answer(0, str(error).encode(), {})


def call(port: int, method: str, path: str, body: object = None, headers: dict[str, str] = ADMIN) -> Answer:
    answer = ask(port, method, path, body, headers)
    if answer.status // 100 != 2:
        raise SystemExit(f"{method} {path} answered {answer.status}: {answer.body[:500]!r}")
    return answer


class Process:
    """A server with no environment but the given one. It is killed when `stack` closes."""

    def __init__(self, stack: contextlib.ExitStack, log: pathlib.Path, port: int, **how: Any) -> None:
        self.log, self.port, self.how = log, port, {"env": {}} | how
        self.child: subprocess.Popen[bytes] | None = None
        stack.callback(self.kill)

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def start(self, *command: object) -> None:
        if self.is_listening():
            raise SystemExit(f"port {self.port} is in use; set PORT")
        with self.log.open("ab") as log:
            self.child = subprocess.Popen(list(map(str, command)), stdout=log, stderr=log, **self.how)
        self.wait(self.is_listening)

    def wait(self, is_up: Callable[[], object]) -> None:
        def is_there() -> object:
            if self.child is None or self.child.poll() is not None:
                raise SystemExit(f"{self.log.stem} ended:\n{self.log.read_text()[-3000:]}")
            return is_up()

        wait_until(f"{self.log.stem} is up", is_there, 0.1)

    def processor_s(self) -> float:
        """Of the process, its children that live, and those that ended."""
        assert self.child
        total = 0
        for path in glob.glob("/proc/[0-9]*/stat"):
            with contextlib.suppress(OSError):
                own, rest = pathlib.Path(path).read_text().rsplit(") ", 1)
                if str(self.child.pid) in (own.split()[0], rest.split()[1]):
                    total += sum(map(int, rest.split()[11:15]))
        return total / os.sysconf("SC_CLK_TCK")

    def kill(self) -> None:
        if self.child:
            self.child.kill()
            self.child.wait()


class Harbor:
    """Core, job service and what they need. The portal, Trivy and the registry's controller do not run."""

    def __init__(self, stack: contextlib.ExitStack, programs: pathlib.Path, folder: pathlib.Path) -> None:
        self.programs, self.folder, self.stack = programs, folder, stack
        self.database = self.start_database()
        self.redis = Process(stack, folder / "redis.log", REDIS, cwd=folder)
        self.redis.start(program("redis-server"), "--bind", "127.0.0.1", "--port", REDIS, "--save", "")
        storage = {"filesystem": {"rootdirectory": str(folder / "registry")}, "delete": {"enabled": True}}
        settings = {"version": "0.1", "log": {"level": "error"}, "http": {"addr": f"127.0.0.1:{REGISTRY}"}}
        (folder / "registry.yml").write_text(json.dumps(settings | {"storage": storage}))
        self.registry = Process(stack, folder / "registry.log", REGISTRY)
        self.registry.start(program("docker-registry"), "serve", folder / "registry.yml")
        environment = self.environment()
        self.core = Process(stack, folder / "core.log", CORE, env=environment, cwd=programs)
        self.core.start(programs / "core")
        self.jobs = Process(stack, folder / "jobservice.log", JOBS, env=environment, cwd=folder)

    def start_database(self) -> Process:
        data = self.folder / "database"
        data.mkdir()
        # PostgreSQL refuses to run as root.
        user = {"user": "postgres"} if os.geteuid() == 0 else {}
        if user:
            self.folder.chmod(0o755)
            shutil.chown(data, "postgres")
        make = [program("initdb"), "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", data]
        subprocess.run(make, check=True, stdout=subprocess.DEVNULL, cwd=data, env={}, **user)
        database = Process(self.stack, self.folder / "postgres.log", DATABASE, cwd=data, **user)
        places = ["-D", data, "-h", "127.0.0.1", "-p", DATABASE, "-k", ""]
        database.start(program("postgres"), *places, "-F", "-N", 300)
        # Killed, it would leave its shared memory behind.
        stop = [program("pg_ctl"), "stop", "--silent", "--mode=immediate", "-D", data]
        self.stack.callback(subprocess.run, stop, check=False, cwd=data, **user)
        is_ready = [program("pg_isready"), "-q", "-h", "127.0.0.1", "-p", str(DATABASE), "-U", "postgres"]
        database.wait(lambda: subprocess.run(is_ready, check=False).returncode == 0)
        return database

    def environment(self) -> dict[str, str]:
        folder = self.folder
        (folder / "app.conf").write_text(f"appname = Harbor\nrunmode = prod\nhttpaddr = 127.0.0.1\nhttpport = {CORE}\n")
        (folder / "key").write_text(secrets.token_hex(8))
        make = ["openssl", "genrsa", "-traditional", "-out", folder / "token.pem", "2048"]
        subprocess.run(make, check=True, stderr=subprocess.DEVNULL)
        environment = {
            "CONFIG_PATH": folder / "app.conf",
            "KEY_PATH": folder / "key",
            "TOKEN_PRIVATE_KEY_PATH": folder / "token.pem",
            "POSTGRES_MIGRATION_SCRIPTS_PATH": self.programs / "migrations/postgresql",
            "POSTGRESQL_HOST": "127.0.0.1",
            "POSTGRESQL_PORT": DATABASE,
            "POSTGRESQL_DATABASE": "postgres",
            "POSTGRESQL_MAX_IDLE_CONNS": 100,
            "POSTGRESQL_MAX_OPEN_CONNS": 140,
            "_REDIS_URL_CORE": f"redis://127.0.0.1:{REDIS}/0",
            "_REDIS_URL_REG": f"redis://127.0.0.1:{REDIS}/1",
            "TOKEN_SERVICE_URL": url(CORE) + "/service/token",
            "JOBSERVICE_URL": url(JOBS),
            "REGISTRY_URL": url(REGISTRY),
            "HARBOR_ADMIN_PASSWORD": PASSWORD,
            "CORE_SECRET": secrets.token_hex(8),
            "JOBSERVICE_SECRET": secrets.token_hex(8),
            "CSRF_KEY": secrets.token_hex(16),
            # "Scan all" is refused until Harbor has noticed that the one before is over.
            "EXECUTION_STATUS_REFRESH_INTERVAL_SECONDS": 2,
        }
        environment |= dict.fromkeys(["EXT_ENDPOINT", "CORE_URL", "CORE_LOCAL_URL"], url(CORE))
        environment |= dict.fromkeys(["PORTAL_URL", "REGISTRY_CONTROLLER_URL", "TRIVY_ADAPTER_URL"], url(ABSENT))
        environment |= dict.fromkeys(["WITH_TRIVY", "TRACE_ENABLED", "METRIC_ENABLE"], "false")
        return {name: str(value) for name, value in environment.items()}

    def start_workers(self, count: int) -> None:
        self.jobs.kill()
        (self.folder / "jobs").mkdir(exist_ok=True)
        redis = {"redis_url": f"redis://127.0.0.1:{REDIS}/2", "namespace": "harbor_job_service_namespace"}
        settings = {
            "protocol": "http",
            "port": JOBS,
            "worker_pool": {"workers": count, "backend": "redis", "redis_pool": redis},
            "job_loggers": [{"name": "FILE", "level": "INFO", "settings": {"base_dir": str(self.folder / "jobs")}}],
            "loggers": [{"name": "STD_OUTPUT", "level": "INFO"}],
        }
        (self.folder / "jobservice.yml").write_text(json.dumps(settings))
        self.jobs.start(self.programs / "jobservice", "-c", self.folder / "jobservice.yml")

    def robot(self) -> dict[str, str]:
        """A login to order scans and read findings with: a user's password costs 600,000 rounds of PBKDF2."""
        access = [{"resource": "scan", "action": "create"}, {"resource": "sbom", "action": "create"}]
        access += [{"resource": "artifact-addition", "action": "read"}]
        rights = [{"kind": "project", "namespace": "*", "access": access}]
        made = self.api("POST", "/robots", {"name": "benchmark", "level": "system", "duration": 1, "permissions": rights})
        return basic(made.json()["name"], made.json()["secret"])

    def api(self, method: str, path: str, body: object = None) -> Answer:
        return call(CORE, method, "/api/v2.0" + path, body)

    def rows(self, query: str) -> list[list[str]]:
        """From Harbor's database: a login to its API costs the processor more than a scan does."""
        command = [program("psql"), "-XAt", "-h", "127.0.0.1", "-p", str(DATABASE), "-U", "postgres", "-c", query]
        return [line.split("|") for line in subprocess.check_output(command, text=True).splitlines()]

    def blobs_pulled(self) -> int:
        """Layers and configurations that the registry behind Harbor has been asked for."""
        lines = self.registry.log.read_text().splitlines()
        return sum('"GET /v2/' in line and "/blobs/sha256:" in line for line in lines)


class Repository:
    """One of Harbor, as a client of registries sees it."""

    def __init__(self, name: str) -> None:
        self.name, self.blobs = name, set[str]()
        project, rest = name.split("/")
        self.artifacts = f"/projects/{project}/repositories/{rest}/artifacts"
        token = call(CORE, "GET", f"/service/token?service=harbor-registry&scope=repository:{name}:pull,push")
        self.login = {"authorization": "Bearer " + token.json()["token"]}

    def push(self, reference: str, manifest: bytes, blobs: dict[str, bytes]) -> None:
        for name in blobs.keys() - self.blobs:
            place = call(CORE, "POST", f"/v2/{self.name}/blobs/uploads/", b"", self.login).headers["location"]
            headers = self.login | {"content-type": "application/octet-stream"}
            call(CORE, "PUT", f"{place[place.index('/v2/'):]}&digest={name}", blobs[name], headers)
            self.blobs.add(name)
        headers = self.login | {"content-type": json.loads(manifest)["mediaType"]}
        call(CORE, "PUT", f"/v2/{self.name}/manifests/{reference}", manifest, headers)

    def push_images(self, numbers: Iterable[int]) -> None:
        """The tag of an image is its number."""
        for number in numbers:
            manifest, _, blobs = estate_images.image(number)
            self.push(str(number), manifest, blobs)

    def pull(self, reference: object) -> Answer:
        return ask(CORE, "GET", f"/v2/{self.name}/manifests/{reference}", None, self.login | {"accept": MANIFEST})


class Node(Process):
    """A node that keeps its addresses when it is started again."""

    def __init__(self, stack: contextlib.ExitStack, kedge: str, folder: pathlib.Path, settings: str = "") -> None:
        port, self.peer = next(PORTS), f"127.0.0.1:{next(PORTS)}"
        (folder / f"node-{port}.toml").write_text(settings)
        environment = {
            "KEDGE_ADMIN_PASSWORD": PASSWORD,
            "KEDGE_CONFIG": str(folder / f"node-{port}.toml"),
            "KEDGE_FEEDS_MIRROR": str(folder / "mirror"),
            "KEDGE_FEEDS_INTERVAL_HOURS": "0",
            "KEDGE_LISTEN": f"127.0.0.1:{port}",
            "KEDGE_PEER_LISTEN": self.peer,
        }
        super().__init__(stack, folder / f"node-{port}.log", port, env=environment)
        self.kedge, self.data = kedge, folder / f"node-{port}"

    def up(self, first: "Node | None" = None) -> "Node":
        """With `first`, it joins the cluster of that node."""
        how = ["up"]
        if first:
            how = ["join", first.peer, "--token", call(first.port, "POST", "/kedge/v1/cluster/tokens", {}).json()["token"]]
        self.start(self.kedge, *how, "--data-dir", self.data)
        self.wait(lambda: ask(self.port, "GET", "/readyz").status == 200)
        return self

    def cluster(self) -> Any:
        return call(self.port, "GET", "/kedge/v1/cluster/status").json()


@dataclasses.dataclass
class Request:
    """One of Harbor that went through the balancer. `login` is the one for the registry that came with a scan."""

    method: str
    status: int
    began: float
    ended: float
    login: str


class Balancer(http.server.ThreadingHTTPServer):
    """Asks the nodes in turn, and the next one when there is no answer. Every answer is passed on as it is."""

    request_queue_size = 512

    def __init__(self, stack: contextlib.ExitStack, nodes: list[Node]) -> None:
        self.port, self.nodes, self.turn = next(PORTS), nodes, itertools.count()
        self.requests: list[Request] = []
        # Called when a node has taken a scan on, before Harbor hears of it.
        self.on_accepted: Callable[[Node], None] = lambda node: None
        super().__init__(("127.0.0.1", self.port), Forward)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        stack.callback(self.shutdown)


class Forward(http.server.BaseHTTPRequestHandler):
    server: Balancer

    def do_GET(self) -> None:
        began, balancer, turn = time.monotonic(), self.server, next(self.server.turn)
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        headers = {name.lower(): text for name, text in self.headers.items()}
        for index in range(len(balancer.nodes)):
            node = balancer.nodes[(turn + index) % len(balancer.nodes)]
            if (answer := ask(node.port, self.command, self.path, body, headers)).status:
                break
        if self.path.startswith("/api/v1/scan"):
            login = json.loads(body)["registry"]["authorization"] if body else ""
            balancer.requests.append(Request(self.command, answer.status, began, time.monotonic(), login))
        if answer.status == 202:
            balancer.on_accepted(node)
        with contextlib.suppress(OSError):  # Harbor hangs up after five seconds
            self.send_response_only(answer.status or 502)
            for name in answer.headers.keys() - {"connection", "transfer-encoding"}:
                self.send_header(name, answer.headers[name])
            self.end_headers()
            self.wfile.write(answer.body)

    do_POST = do_GET


def program(name: str) -> str:
    """Debian keeps PostgreSQL's programs outside the path."""
    found = shutil.which(name, path=os.pathsep.join([*glob.glob("/usr/lib/postgresql/*/bin"), os.environ["PATH"]]))
    if not found:
        raise SystemExit(f"{name} is not installed")
    return found
