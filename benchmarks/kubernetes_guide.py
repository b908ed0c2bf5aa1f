"""Runs every `sh` block of docs/guides/kubernetes.md in order, and checks admission through Services.

Only the example hosts are replaced. This module stands in for the kubelet (it starts the agent when the guide
waits for the rollout) and for kube-proxy (it forwards a Service's cluster IP to the process).
"""

import pathlib
import re
import shutil
import socket
import subprocess
import threading
from contextlib import suppress

from admission import until
from kubernetes_admission import await_denial, run, unregister
from kubernetes_rig import AGENT, GOOD, HOST, KUBECTL, NODE, STOPPED, URL, Rig, policy

GUIDE = pathlib.Path(__file__).parent.parent / "docs/guides/kubernetes.md"
CONFIGURATION = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/kedge-prod"


def forward(rig: Rig, service: str, port: int) -> None:
    """Forwards the cluster IP of a Service in the namespace kedge to a port on loopback."""
    spec = rig.api_json("GET", f"/api/v1/namespaces/kedge/services/{service}")["spec"]
    rig.run(["ip", "address", "add", f"{spec['clusterIP']}/32", "dev", "lo"])
    listener = socket.create_server((spec["clusterIP"], spec["ports"][0]["port"]))

    def copy(source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def connect(client: socket.socket) -> None:
        with client, suppress(OSError), socket.create_connection(("127.0.0.1", port)) as backend:
            threading.Thread(target=copy, args=(client, backend), daemon=True).start()
            copy(backend, client)

    def accept() -> None:
        while True:
            threading.Thread(target=connect, args=(listener.accept()[0],), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()


def commands() -> list[str]:
    blocks = re.findall(r"^ *```sh\n(.*?)^ *```", GUIDE.read_text(), re.MULTILINE | re.DOTALL)
    return [" ".join(line.split()) for block in blocks for line in block.replace("\\\n", " ").splitlines()]


def follow_guide(rig: Rig) -> subprocess.Popen[bytes]:
    """Returns the agent that the guide installed."""
    programs = rig.folder / "guide/bin"
    programs.mkdir(parents=True)
    (programs / "kedgectl").symlink_to(rig.kedgectl)
    (programs / "kubectl").symlink_to(shutil.which(KUBECTL) or KUBECTL)
    settings = rig.login() | {"KUBECONFIG": str(rig.folder / "kubeconfig")}
    settings["PATH"] = f"{programs}:{rig.environment['PATH']}"
    rig.node_json("POST", "/v2/policies", policy() | {"id": "strict", "name": "Strict"})
    agent = None
    for command in commands():
        if command.startswith("kubectl rollout status"):
            agent = rig.start_agent("agent-guide", AGENT)
            forward(rig, "kedge-agent", AGENT)
            continue
        # The example host has a public certificate, and the node here has not.
        local = command.replace("https://kedge.example.com", f"{URL} --ca {rig.ca}")
        local = local.replace("registry.example.com", HOST)
        rig.run(["bash", "-o", "pipefail", "-c", f"cd guide && {local}"], text="", check=True, **settings)
    rig.row("Commands of the guide, in order", f"{len(commands()) - 1} succeed; `kubectl rollout status` needs a kubelet")
    assert agent, "the guide does not wait for the agent"
    return agent


def await_calls_to(rig: Rig, service: str) -> None:
    """The API server reloads webhooks in the background. Calls fail until it has dropped the old key."""
    config = rig.api_json("GET", CONFIGURATION)["webhooks"][0]["clientConfig"]
    is_service = "url" not in config and config["service"]["name"] == service
    rig.row("`clientConfig`", f"the Service `{service}`", is_service)
    await_denial(rig, "denied the request")
    until(lambda: "failed calling" not in rig.kubectl(run("p", GOOD, "--dry-run=server"), check=False).stderr, "both")


def through_agent(rig: Rig, agent: subprocess.Popen[bytes]) -> None:
    await_calls_to(rig, "kedge-agent")
    configuration = rig.api_json("GET", CONFIGURATION)
    key = configuration["metadata"]["annotations"]["admission.kedge/path"].split("/kwh_")[1]
    path = configuration["webhooks"][0]["clientConfig"]["service"]["path"]
    pinned = f"{GOOD}@{rig.registry.digests[GOOD]}"

    def replica(name: str, image: str) -> str:
        return run(f"guide-{name}", image, "--labels app=guide -o jsonpath={..image}")

    rig.expect("Passing image, pinned", "allowed", replica("a", GOOD), naming=pinned)
    seen = [rig.expect("Stopped image", "blocked", replica("b", STOPPED), naming="CVE-2030-2000")]
    token = path.rsplit("/", 1)[1]
    tried = (path, f"/kedge/v1/admission/team-a/prod/{token}")
    statuses = {rig.ask(NODE, "POST", place, {"kind": "ImageReview"})[0] for place in tried}
    rig.row("Token of the webhook path, sent to the node", f"HTTP {', '.join(map(str, statuses))}", statuses == {404})
    rig.stop(rig.node)
    rig.expect("Node killed: replica of the first pod", "allowed", replica("c", GOOD), naming=pinned)
    seen.append(rig.expect("Node killed: stopped image", "blocked", replica("d", STOPPED), naming="CVE-2030-2000"))
    new = rig.registry.push(f"{HOST}/shop/guide:1")
    seen.append(rig.expect("Node killed: new image", "rejected without evaluation", replica("e", new), naming="no recent answer"))
    rig.start_node()
    rig.stop(agent)
    seen.append(rig.expect("Agent killed", "rejected without evaluation", replica("f", GOOD), naming=path))
    shown = "".join(done.stderr for done in seen) + rig.log("api") + rig.log("agent-guide")
    is_hidden = key not in shown and key.encode().hex()[:20] not in shown
    rig.row("Key appears in these errors, or in the agent or API server logs", "no" if is_hidden else "yes", is_hidden)
    agent = rig.start_agent("agent-restarted", AGENT)
    rig.expect("Agent restarted", "allowed", replica("g", GOOD), naming=pinned)
    rig.stop(agent)


def through_nodes(rig: Rig) -> None:
    rig.kubectl(f"create service clusterip kedge -n kedge --tcp 8228:{NODE}")
    forward(rig, "kedge", NODE)
    rig.kubectl("apply -f -", rig.ctl("admission renew prod --node https://kedge.kedge.svc:8228 --ca ca.pem"))
    await_calls_to(rig, "kedge")
    rig.expect("Without an agent: passing image", "allowed", run("guide-h", GOOD))
    rig.expect("Stopped image", "blocked", run("guide-i", STOPPED), naming="CVE-2030-2000")
    is_hidden = "/admission/team-a/prod/" in rig.log("node") and "kwh" not in rig.log("node")
    rig.row("Encoded key appears in the node's log", "no" if is_hidden else "yes", is_hidden)


def measure(rig: Rig) -> None:
    rig.table("The guide, through Services", "Test of `docs/guides/kubernetes.md`", "Result")
    through_agent(rig, follow_guide(rig))
    through_nodes(rig)
    unregister(rig)
    rig.node_json("DELETE", "/kedge/v1/admission/prod")
    rig.kubectl("delete secret kedge-agent-tls -n kedge")
