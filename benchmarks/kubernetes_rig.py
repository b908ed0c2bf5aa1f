"""What kubernetes.py runs beside each other: etcd, an API server, a registry, a node, and agents."""

import base64
import gzip
import hashlib
import http.client
import http.server
import io
import json
import os
import pathlib
import secrets
import shlex
import signal
import ssl
import subprocess
import tarfile
import threading
import time
from collections.abc import Callable
from typing import Any

import large
from admission import until

PORT = int(os.environ.get("PORT", "22200"))
NODE, REGISTRY, API, ETCD, AGENT, CONTROLLER, ECS = (PORT + n for n in (0, 2, 3, 4, 6, 8, 9))
URL, HOST = f"https://127.0.0.1:{NODE}", f"127.0.0.1:{REGISTRY}"
KUBECTL = os.environ.get("KUBECTL", "kubectl")
ACCOUNT = "team-a"
GOOD, WARNED, STOPPED = (f"{HOST}/shop/{name}:1" for name in ("good", "warned", "stopped"))

Json = dict[str, Any]
Done = subprocess.CompletedProcess[str]


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


class Registry:
    """Images of one Debian package, which the feed knows as `low`, as `high`, or not at all."""

    def __init__(self) -> None:
        self.contents: dict[str, bytes] = {}
        self.digests: dict[str, str] = {}
        registry = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def do_GET(self) -> None:
                repository, _, name = self.path.removeprefix("/v2/").partition("/manifests/")
                known = registry.digests.get(f"{HOST}/{repository}:{name}", self.path.rsplit("/", 1)[-1])
                body = registry.contents.get(known, b"{}")
                self.send_response(200 if known in registry.contents or self.path == "/v2/" else 404)
                self.send_header("content-type", json.loads(body).get("mediaType", "") if name else "text/plain")
                self.send_header("content-length", str(len(body)))
                self.send_header("docker-content-digest", digest(body))
                self.end_headers()
                if self.command == "GET":
                    self.wfile.write(body)

            do_HEAD = do_GET

            def log_message(self, *_: Any) -> None:
                pass

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 512

        threading.Thread(target=Server(("127.0.0.1", REGISTRY), Handler).serve_forever, daemon=True).start()

    def push(self, name: str, package: str = "sound") -> str:
        """Each push is another image. Answers the name."""
        files = {
            "etc/os-release": 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n',
            "var/lib/dpkg/status": f"Package: {package}\nStatus: install ok installed\n"
            "Architecture: amd64\nVersion: 1.0-1\n\n",
            "etc/build": str(len(self.contents)),
        }
        raw = io.BytesIO()
        with tarfile.open(fileobj=raw, mode="w") as tar:
            for path, text in files.items():
                info = tarfile.TarInfo(path)
                info.size = len(text)
                tar.addfile(info, io.BytesIO(text.encode()))
        rootfs = {"type": "layers", "diff_ids": [digest(raw.getvalue())]}
        config = json.dumps({"architecture": "amd64", "os": "linux", "rootfs": rootfs}).encode()
        layer = self.keep("layer.v1.tar+gzip", gzip.compress(raw.getvalue(), mtime=0))
        manifest = {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json"}
        manifest |= {"config": self.keep("config.v1+json", config), "layers": [layer]}
        self.digests[name] = self.keep("manifest.v1+json", json.dumps(manifest).encode())["digest"]
        return name

    def keep(self, kind: str, data: bytes) -> Json:
        self.contents[digest(data)] = data
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest(data), "size": len(data)}


def policy() -> Json:
    """Stops from high on, and warns of the rest."""
    made = large.policy(2)
    for rule, severity in zip(made["rule_sets"][0]["rules"], ("low", "high")):
        rule["params"] = rule["params"] + [{"name": "severity", "value": severity}]
    return made | {"id": "trial", "name": "Trial"}


def pod(name: str, image: str, labels: Json | None = None, **spec: Any) -> Json:
    spec = {"containers": [{"name": "main", "image": image}]} | spec
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels or {}}, "spec": spec}


class Rig:
    """Everything that is started is ended by `close`."""

    def __init__(self, kedge: str, kedgectl: str, server: str, folder: pathlib.Path) -> None:
        self.kedge, self.kedgectl, self.server, self.folder = kedge, kedgectl, server, folder
        self.processes: list[subprocess.Popen[bytes]] = []
        self.lines: list[str] = []
        self.failures: list[str] = []
        self.token = secrets.token_hex(16)
        self.ca, self.certificate, self.key = (str(folder / name) for name in ("ca.pem", "tls.crt", "tls.key"))
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder)}

    def open(self) -> None:
        self.make_keys()
        self.context = ssl.create_default_context(cafile=self.ca)
        self.registry = Registry()
        for name, package in ((GOOD, "sound"), (WARNED, "low"), (STOPPED, "high")):
            self.registry.push(name, package)
        clients, peers = (f"http://127.0.0.1:{port}" for port in (ETCD, ETCD + 1))
        flags = f"""--listen-client-urls {clients} --advertise-client-urls {clients} --listen-peer-urls {peers}
            --initial-advertise-peer-urls {peers} --initial-cluster default={peers} --max-txn-ops 1000"""
        self.start("etcd", ["etcd", "--data-dir", "etcd", *flags.split()])
        self.start_api()
        release = lambda urgency: {"status": "open", "urgency": urgency, "repositories": {"bookworm": "1.0-1"}}
        flaws = {"low": "CVE-2030-1000", "high": "CVE-2030-2000"}
        tracker = {name: {flaw: {"releases": {"bookworm": release(name)}}} for name, flaw in flaws.items()}
        feed = self.folder / "mirror/security-tracker.debian.org/tracker/data/json"
        feed.parent.mkdir(parents=True)
        feed.write_text(json.dumps(tracker))
        self.start_node()
        self.node_json("POST", "/v2/system/feeds", account="admin")
        self.node_json("POST", "/v2/accounts", {"name": ACCOUNT}, account="admin")
        self.node_json("POST", "/v2/registries", {"registry": HOST})
        self.node_json("POST", "/v2/policies", policy())
        self.ctl("policy activate trial")

    def close(self) -> None:
        for process in reversed(self.processes):
            self.stop(process)

    def make_keys(self) -> None:
        """One certificate for all that listens here."""
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        # Python rejects a CA without a key usage.
        self.run(f"{new} -subj /CN=authority -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.pem".split())
        names = "IP:127.0.0.1,DNS:kedge.kedge.svc"
        leaf = f"-addext subjectAltName={names} -addext basicConstraints=CA:FALSE -CA ca.pem -CAkey ca.key"
        self.run(f"{new} -subj /CN=loopback {leaf} -keyout tls.key -out tls.crt".split())
        self.run("openssl genrsa -out accounts.key 2048".split())
        self.write("tokens", f"{self.token},admin,admin,system:masters\n")
        agent = {"level": "Metadata", "users": ["system:serviceaccount:kedge:kedge-agent"]}
        self.write("audit.json", {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [agent]})
        cluster = {"server": f"https://127.0.0.1:{API}", "certificate-authority": self.ca}
        config = {"apiVersion": "v1", "kind": "Config", "current-context": "c"}
        config |= {"clusters": [{"name": "c", "cluster": cluster}]}
        config |= {"users": [{"name": "u", "user": {"token": self.token}}]}
        self.write("kubeconfig", config | {"contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]})

    def write(self, name: str, content: str | Json) -> str:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return str(path)

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def start(self, name: str, command: list[str], **settings: str) -> subprocess.Popen[bytes]:
        with open(self.folder / f"{name}.log", "a") as log:
            environment = self.environment | settings
            process = subprocess.Popen(command, env=environment, cwd=self.folder, stdout=log, stderr=log)
        self.processes.append(process)
        return process

    def start_in_pod(self, name: str, command: list[str], account: str, **settings: str) -> subprocess.Popen[bytes]:
        """With the token of a service account of the namespace kedge, where and as a pod finds it."""
        self.write(f"{name}/token", self.kubectl(f"create token {account} -n kedge").stdout.strip())
        self.write(f"{name}/ca.crt", pathlib.Path(self.ca).read_text())
        self.write(f"{name}/namespace", "kedge")
        place = "/var/run/secrets/kubernetes.io"
        script = f'mount -t tmpfs none /var/run && mkdir -p {place} && cp -r {name} {place}/serviceaccount && exec "$@"'
        settings |= {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(API), "HOSTNAME": name}
        return self.start(name, ["unshare", "-rm", "sh", "-c", script, "sh", *command], **settings)

    def stop(self, process: subprocess.Popen[bytes]) -> None:
        process.send_signal(signal.SIGKILL)
        process.wait()

    def await_ready(self, name: str, process: subprocess.Popen[bytes], is_ready: Callable[[], bool]) -> None:
        until(lambda: process.poll() is not None or is_ready(), name, 180)
        assert process.poll() is None, self.log(name)[-2000:]

    def start_api(self, *more: str) -> None:
        """No controller makes service accounts here, so pods are not asked for one."""
        flags = f"""--etcd-servers http://127.0.0.1:{ETCD} --bind-address 127.0.0.1 --advertise-address 127.0.0.1
            --secure-port {API} --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens
            --authorization-mode RBAC --service-cluster-ip-range 10.0.0.0/24 --endpoint-reconciler-type none
            --service-account-issuer https://kubernetes.default.svc --service-account-key-file accounts.key
            --service-account-signing-key-file accounts.key --disable-admission-plugins ServiceAccount
            --feature-gates ImageVolume=true --audit-policy-file audit.json --audit-log-path audit.log"""
        self.api = self.start("api", [self.server, *flags.split(), *more])
        self.await_ready("api", self.api, lambda: self.ask_api("GET", "/readyz")[0] == 200)

    def start_node(self, **settings: str) -> None:
        self.node = self.start(
            "node",
            [self.kedge, "up", "--data-dir", "data"],
            KEDGE_ADMIN_PASSWORD=large.PASSWORD,
            KEDGE_FEEDS_MIRROR=str(self.folder / "mirror"),
            KEDGE_FEEDS_INTERVAL_HOURS="0",
            KEDGE_LISTEN=f"127.0.0.1:{NODE}",
            KEDGE_PEER_LISTEN=f"127.0.0.1:{NODE + 1}",
            KEDGE_TLS_CERTIFICATE=self.certificate,
            KEDGE_TLS_KEY=self.key,
            **settings,
        )
        self.await_ready("node", self.node, lambda: self.ask(NODE, "GET", "/readyz")[0] == 200)

    def ask(self, port: int, method: str, path: str, body: Any = None, headers: Any = None) -> tuple[int, bytes]:
        """The status is 0 when nobody answers."""
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=120, context=self.context)
        try:
            text = None if body is None else json.dumps(body)
            connection.request(method, path, text, {"content-type": "application/json"} | (headers or {}))
            answer = connection.getresponse()
            return answer.status, answer.read()
        except (OSError, http.client.HTTPException):
            return 0, b""
        finally:
            connection.close()

    def ask_api(self, method: str, path: str, body: Any = None) -> tuple[int, bytes]:
        kind = {"content-type": "application/merge-patch+json"} if method == "PATCH" else {}
        return self.ask(API, method, path, body, {"authorization": f"Bearer {self.token}"} | kind)

    def api_json(self, method: str, path: str, body: Any = None) -> Any:
        status, answer = self.ask_api(method, path, body)
        assert status in (200, 201), (path, status, answer[:500])
        return json.loads(answer)

    def node_json(self, method: str, path: str, body: Any = None, account: str = ACCOUNT) -> Any:
        status, answer = self.ask(NODE, method, path, body, large.LOGIN | {"x-anchore-account": account})
        assert status in (200, 201, 204), (path, status, answer[:500])
        return json.loads(answer) if answer else None

    def run(self, command: list[str], text: str = "", check: bool = True, **settings: str) -> Done:
        environment = self.environment | settings
        done = subprocess.run(command, input=text, env=environment, cwd=self.folder, capture_output=True, text=True)
        assert not check or done.returncode == 0, (command, done.stderr)
        return done

    def kubectl(self, words: str, text: str | Json = "", check: bool = True) -> Done:
        text = text if isinstance(text, str) else json.dumps(text)
        return self.run([KUBECTL, *shlex.split(words)], text, check, KUBECONFIG=str(self.folder / "kubeconfig"))

    def login(self) -> dict[str, str]:
        user = {"KEDGE_USERNAME": "admin", "KEDGE_PASSWORD": large.PASSWORD, "KEDGE_ACCOUNT": ACCOUNT}
        return user | {"KEDGE_URL": URL, "KEDGE_CACERT": self.ca}

    def ctl(self, words: str) -> str:
        return self.run([self.kedgectl, *shlex.split(words)], "", True, **self.login()).stdout

    def start_agent(self, name: str, port: int) -> subprocess.Popen[bytes]:
        """As the kubelet would, by the Deployment and the Secret in the API server; only paths and address differ."""
        deployment = self.api_json("GET", "/apis/apps/v1/namespaces/kedge/deployments/kedge-agent")
        spec = deployment["spec"]["template"]["spec"]
        data = self.api_json("GET", "/api/v1/namespaces/kedge/secrets/kedge-agent")["data"]
        secret = {key: base64.b64decode(value).decode() for key, value in data.items()}
        here = {f"/kedge/{key}": self.write(f"secret/{key}", value) for key, value in secret.items()}
        here |= {"/certificate/tls.crt": self.certificate, "/certificate/tls.key": self.key}
        status, issued = self.ask_api("GET", "/api/v1/namespaces/kedge/secrets/kedge-agent-tls")
        for key, value in (json.loads(issued)["data"] if status == 200 else {}).items():
            here[f"/certificate/{key}"] = self.write(f"certificate/{key}", base64.b64decode(value).decode())
        here |= {"[::]:8443": f"127.0.0.1:{port}"}
        settings = {}
        for variable in spec["containers"][0]["env"]:
            if "value" in variable:
                settings[variable["name"]] = here.get(variable["value"], variable["value"])
            elif key := variable["valueFrom"].get("secretKeyRef"):
                settings[variable["name"]] = secret[key["key"]]
        arguments = [here.get(word, word) for word in spec["containers"][0]["args"]]
        assert f"127.0.0.1:{port}" in arguments, arguments
        agent = self.start_in_pod(name, [self.kedgectl, *arguments], spec["serviceAccountName"], **settings)
        self.await_ready(name, agent, lambda: "serving admission" in self.log(name))
        return agent

    def run_pod(self, namespace: str, name: str, image: str) -> Json:
        """Creates a pod, and says as a kubelet would that it runs."""
        pods = f"/api/v1/namespaces/{namespace}/pods"
        made = self.api_json("POST", pods, pod(name, image, {"app": "web", "tier": "front"}, nodeName="node-0000"))
        status = {"name": "main", "ready": True, "restartCount": 0, "image": image, "state": {"running": {}}}
        status["imageID"] = f"{image.rsplit(':', 1)[0]}@{self.registry.digests[image]}"
        status["containerID"] = "containerd://" + digest(made["metadata"]["uid"].encode())[7:]
        kinds = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
        since = made["metadata"]["creationTimestamp"]
        conditions = [{"type": kind, "status": "True", "lastTransitionTime": since} for kind in kinds]
        running = {"phase": "Running", "conditions": conditions, "containerStatuses": [status]}
        return self.api_json("PATCH", f"{pods}/{name}/status", {"status": running})

    def delete_pod(self, namespace: str, name: str) -> None:
        self.api_json("DELETE", f"/api/v1/namespaces/{namespace}/pods/{name}?gracePeriodSeconds=0")

    def running(self, query: str = "cluster=prod") -> int:
        """Containers that the node knows to run."""
        return sum(it["container_count"] for it in self.node_json("GET", f"/kedge/v1/running-images?{query}")["images"])

    def say(self, *lines: str) -> None:
        self.lines += lines
        print(*lines, sep="\n", flush=True)

    def table(self, title: str, *columns: str) -> None:
        self.say("", f"### {title}", "", "| " + " | ".join(columns) + " |", "| --- " * len(columns) + "|")

    def row(self, what: str, seen: str, is_right: bool = True) -> None:
        self.say(f"| {what} | {seen}{'' if is_right else ' **not as expected**'} |")
        if not is_right:
            self.failures.append(what)

    def expect(self, what: str, wanted: str, words: str, text: str | Json = "", naming: str = "") -> Done:
        """A row of what kubectl's user sees. `naming` must be in what they read."""
        begun = time.monotonic()
        done = self.kubectl(words, text, check=False)
        if done.returncode == 0:
            seen = "warned" if "Warning:" in done.stderr else "allowed"
        elif "failed calling webhook" in done.stderr:
            seen = "rejected without evaluation"
        else:
            seen = "blocked" if "denied" in done.stderr or "(Forbidden)" in done.stderr else "error"
        is_right = seen == wanted and naming in done.stderr + done.stdout
        told = "" if is_right else f": {done.stderr.strip()[:400]!r}"
        self.row(what, f"{seen}, {time.monotonic() - begun:.1f} s{told}", is_right)
        return done
