"""A Kubernetes control plane, an ingress controller and a registry on a bridge without a route to other hosts."""

import json
import os
import secrets
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

Json = dict[str, Any]
Process = subprocess.Popen[bytes]

REPOSITORY = Path(__file__).resolve().parents[3]
API = "10.244.0.1"
HOSTS = {"kedge.example.com": API, "registry.example.com": "10.244.0.2", "aws.example.com": "10.244.0.3"}
SERVICES = ["kedge.kedge.svc", "kedge-agent.kedge.svc", *(f"kedge-{index}.kedge-peers" for index in range(5))]
TIMEOUT_S = 300
# Traefik's CRD provider waits for all of these kinds.
TRAEFIK_KINDS = """IngressRoute IngressRouteTCP IngressRouteUDP Middleware MiddlewareTCP ServersTransport ServersTransportTCP
    TLSOption TLSStore TraefikService""".split()


def until(condition: Callable[[], object], what: str, interval_s: float = 1) -> None:
    end = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < end, f"timed out waiting for {what}"
        time.sleep(interval_s)


def hosts_file(hosts: dict[str, str]) -> str:
    return "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in hosts.items())


def traefik_definition(kind: str) -> Json:
    """Returns a CRD without a schema."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec: Json = {"group": "traefik.io", "scope": "Namespaced", "names": {"kind": kind, "plural": plural}}
    spec["versions"] = [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}]

    header = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    return {**header, "metadata": {"name": f"{plural}.traefik.io"}, "spec": spec}


class Cluster:
    """Keeps its files in the working directory. `close` kills every process that `start` started."""

    def __init__(self) -> None:
        self.processes: list[Process] = []
        home = Path.cwd()
        self.env = {"PATH": f"{home}/image/usr/bin:{os.environ['PATH']}", "HOME": str(home)}
        self.env |= {"SSL_CERT_FILE": f"{home}/ca.pem", "KUBECONFIG": f"{home}/kubeconfig"}

    def attempt(self, script: str, text: str = "") -> subprocess.CompletedProcess[str]:
        command = ["bash", "-eo", "pipefail", "-c", script]
        return subprocess.run(command, input=text, env=self.env, capture_output=True, text=True, timeout=TIMEOUT_S)

    def run(self, script: str, text: str = "") -> str:
        done = self.attempt(script, text)
        assert done.returncode == 0, f"{script}\n{done.stderr}"
        return done.stdout

    def get(self, what: str) -> Any:
        return json.loads(self.run(f"kubectl get {what} -o json"))

    def start(self, name: str, command: list[str]) -> Process:
        with open(f"{name}.log", "a") as log:
            self.processes.append(subprocess.Popen(command, env=self.env, stdout=log, stderr=log))
        return self.processes[-1]

    def close(self) -> None:
        for process in reversed(self.processes):
            process.kill()
            process.wait()

    def open(self) -> None:
        Path("hosts").write_text(hosts_file(HOSTS))
        self.run("mount -t tmpfs none /run; mount --bind hosts /etc/hosts; ip link set lo up")
        # A fixed address, because a bridge otherwise takes the address of a port that may disappear.
        self.run("ip link add pods address 02:00:00:00:00:01 up type bridge")
        for address in HOSTS.values():
            self.run(f"ip address add {address}/16 dev pods")
        self.run("ip address add fd00::ffff/64 dev pods nodad")
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        names = ",".join([f"IP:{API}", *(f"DNS:{name}" for name in [*HOSTS, *SERVICES])])
        token = secrets.token_hex(16)
        self.run(f"""{new} -subj /CN=ca -keyout ca.key -out ca.pem
            {new} -subj /CN=server -addext subjectAltName={names} -addext basicConstraints=CA:FALSE \
                -CA ca.pem -CAkey ca.key -keyout tls.key -out tls.crt
            openssl genrsa -out accounts.key 2048
            echo {token},admin,admin,system:masters > tokens
            kubectl config set-cluster own --server https://{API}:6443 --certificate-authority ca.pem
            kubectl config set-credentials admin --token {token}
            kubectl config set-context own --cluster own --user admin --namespace kedge
            kubectl config use-context own""")
        self.start("etcd", ["etcd", "--data-dir", "etcd"])
        server = f"""kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address {API} --advertise-address {API}
            --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens --client-ca-file ca.pem
            --authorization-mode RBAC --service-cluster-ip-range 10.0.0.0/24 --service-account-issuer kedge
            --enable-aggregator-routing
            --service-account-key-file accounts.key --service-account-signing-key-file accounts.key"""
        self.start("api", server.split())
        until(lambda: self.attempt("kubectl get --raw /readyz").returncode == 0, "the API server")
        controllers = """kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0
            --root-ca-file ca.pem --controllers *,-nodelifecycle,-podgc --flex-volume-plugin-dir plugins"""
        self.start("controllers", controllers.split())
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "worker"}}
        self.run("kubectl create -f -; kubectl patch node worker -p '{\"spec\":{\"taints\":[]}}'", json.dumps(node))
        ingress: Json = {"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": "traefik"}}
        self.run("kubectl create -f -", json.dumps(ingress | {"spec": {"controller": "traefik.io/ingress-controller"}}))
        self.run("kubectl create -f -", "\n".join(json.dumps(traefik_definition(kind)) for kind in TRAEFIK_KINDS))
        traefik = f"""traefik --providers.kubernetescrd --providers.kubernetesingress --global.checknewversion=false
            --providers.providersthrottleduration=0 --entrypoints.tls.address={API}:443 --entrypoints.tls.http.tls"""
        self.start("traefik", traefik.split())
        http = {"addr": "registry.example.com:443", "tls": {"certificate": "tls.crt", "key": "tls.key"}}
        storage = {"filesystem": {"rootdirectory": str(Path.cwd() / "registry")}}
        Path("registry.json").write_text(json.dumps({"version": "0.1", "http": http, "storage": storage}))
        self.start("registry", ["docker-registry", "serve", "registry.json"])
        until(lambda: "listening on" in Path("registry.log").read_text(), "the registry")
