"""Admission as the user of kubectl sees it, with the commands of docs/guides/kubernetes.md."""

import json
import time
from typing import Any

from admission import until
from kubernetes_rig import AGENT, GOOD, HOST, STOPPED, URL, WARNED, Json, Rig, pod

CREATE = "create -n shop -f -"


def run(name: str, image: str, more: str = "", namespace: str = "shop") -> str:
    return f"run {name} -n {namespace} --image {image} {more}"


def register(rig: Rig, verb: str, url: str, more: str = "") -> None:
    """Applies what `admission create` or `renew` prints, and waits until the API server asks there."""
    rig.kubectl("apply -f -", rig.ctl(f"admission {verb} prod --node {url} --ca ca.pem {more}"))
    await_denial(rig, "denied the request")


def await_denial(rig: Rig, words: str) -> None:
    probe = run("probe", STOPPED, "--dry-run=server")
    until(lambda: words in rig.kubectl(probe, check=False).stderr, "the webhook", 60)


def unregister(rig: Rig) -> None:
    rig.kubectl("delete validatingwebhookconfigurations,mutatingwebhookconfigurations --all")
    probe = run("probe", STOPPED, "--dry-run=server")
    until(lambda: rig.kubectl(probe, check=False).returncode == 0, "no webhook", 60)


def owner(kind: str, image: str) -> Json:
    """A kind that kubectl has no command for."""
    labels = {"app": "owned"}
    spec: dict[str, Any] = {"template": {"metadata": {"labels": labels}, "spec": pod("", image)["spec"]}}
    head = {"apiVersion": "v1", "kind": kind, "metadata": {"name": "owner"}}
    if kind == "PodTemplate":
        return head | spec
    if kind == "ReplicationController":
        return head | {"spec": spec}
    return head | {"apiVersion": "apps/v1", "spec": spec | {"selector": {"matchLabels": labels}}}


def kinds(rig: Rig) -> str:
    """Answers what the user reads of a denial."""
    rig.expect("Pod with a passing image that is not yet analyzed", "allowed", run("good", GOOD))
    rig.expect("Pod with a warning image", "warned", run("warned", WARNED), naming="CVE-2030-1000")
    denied = rig.expect("Pod with a stopped image", "blocked", run("stopped", STOPPED), naming="CVE-2030-2000")
    rig.expect("Image that is missing from its registry", "blocked", run("missing", f"{HOST}/shop/missing:1"))
    rig.expect("Image referenced by an unknown ID", "blocked", run("id", "sha256:" + "1" * 64))
    rig.expect("Deployment with a passing image", "allowed", f"create deployment web -n shop --image {GOOD}")
    rig.expect("`set image` to a stopped image, on the Deployment", "blocked", f"set image -n shop deployment/web *={STOPPED}")
    rig.expect("`set image` to a stopped image, on a pod", "blocked", f"set image -n shop pod/good *={STOPPED}")
    for kind, more in (("Deployment", ""), ("Job", ""), ("CronJob", "--schedule @daily")):
        words = f"create {kind.lower()} stopped -n shop --image {STOPPED} {more}"
        rig.expect(f"Stopped image in a {kind}", "blocked", words, naming=STOPPED)
    for kind in ("StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController", "PodTemplate"):
        rig.expect(f"Stopped image in a {kind}", "blocked", CREATE, owner(kind, STOPPED), naming=STOPPED)
    first = [{"name": "first", "image": STOPPED}]
    rig.expect("Stopped image in an init container", "blocked", CREATE, pod("init", GOOD, initContainers=first), naming=STOPPED)
    volumes = [{"name": "data", "image": {"reference": STOPPED}}]
    rig.expect("Stopped image in an image volume", "blocked", CREATE, pod("volume", GOOD, volumes=volumes), naming=STOPPED)
    debug = "debug -n shop good --profile general --image"
    rig.expect("Stopped image in an ephemeral container (`kubectl debug`)", "blocked", f"{debug} {STOPPED}", naming=STOPPED)
    rig.expect("Passing image in an ephemeral container", "allowed", f"{debug} {GOOD}")
    rig.expect("Stopped image in `kube-system`", "allowed", run("stopped", STOPPED, namespace="kube-system"))
    return denied.stderr.strip()


def dry_runs(rig: Rig) -> None:
    count = lambda: (
        len(rig.node_json("GET", "/v2/images")["items"]),
        rig.ctl("event list --type user.admission -o json").count("dry-"),
    )
    before, new = count(), rig.registry.push(f"{HOST}/shop/dry-run:1")
    rig.expect("Dry run with a passing image", "allowed", run("dry-1", GOOD, "--dry-run=server"))
    rig.expect("Dry run with a stopped image", "blocked", run("dry-2", STOPPED, "--dry-run=server"))
    rig.expect("Dry run with an image that is not analyzed", "blocked", run("dry-3", new, "--dry-run=server"), naming="dry run")
    images, events = (now - then for now, then in zip(count(), before))
    rig.row("Objects created by the dry runs", f"{images} images, {events} events", images == events == 0)


def many(rig: Rig) -> None:
    containers = lambda images: [{"name": f"c{n}", "image": image} for n, image in enumerate(images)]
    of = lambda name, images: pod(name, "", containers=containers(images))
    rig.expect("500 containers with the same image", "allowed", CREATE, of("many-1", [GOOD] * 500))
    rig.expect("Same pod, with a stopped image in the last container", "blocked", CREATE, of("many-2", [GOOD] * 499 + [STOPPED]), naming=STOPPED)
    images = [rig.registry.push(f"{HOST}/shop/part-{n}:1") for n in range(500)]
    answers: list[Any] = []

    def is_allowed() -> bool:
        answers.append(rig.kubectl(CREATE, of("many-3", images), check=False))
        return answers[-1].returncode == 0

    seconds = until(is_allowed, "500 images", 300)
    is_right = all("denied the request" in answer.stderr for answer in answers[:-1])
    seen = f"allowed on attempt {len(answers)}, after {seconds:.0f} s"
    rig.row("500 different images, none analyzed", seen, is_right)
    rig.expect("Same images, repeated", "allowed", CREATE, of("many-4", images))
    rig.expect("Same pod, with a stopped image in the last container", "blocked", CREATE, of("many-5", images[:-1] + [STOPPED]), naming=STOPPED)
    is_told, begun = lambda: "many-5" in rig.ctl("event list --type user.admission -o json"), time.monotonic()
    until(lambda: is_told() or time.monotonic() > begun + 10, "the event")
    rig.row("Record of that decision", "stored as an event" if is_told() else "missing", is_told())


def rules(rig: Rig) -> None:
    rig.ctl("admission rule add prod tests --namespace 'test-*' --failed warn --first")
    rig.ctl("admission rule add prod emergency --label 'incident=*' --mode breakglass --first")
    rig.ctl("admission rule add prod trying --service-account trying --mode audit --first")
    words = run("stopped", STOPPED, namespace="test-1")
    rig.expect("Stopped image under `--namespace 'test-*' --failed warn`", "warned", words, naming=STOPPED)
    words = run("incident", STOPPED, "--labels incident=42")
    rig.expect("Stopped image under `--label 'incident=*' --mode breakglass`", "allowed", words)
    audited = pod("audited", STOPPED, serviceAccountName="trying")
    rig.expect("Stopped image under `--service-account trying --mode audit`", "allowed", CREATE, audited)
    is_told = lambda: "audit, would block" in rig.ctl("event list --type user.admission -o json")
    rig.row("Resulting event `audit, would block`", f"after {until(is_told, 'the event', 30):.1f} s")


def pins(rig: Rig) -> None:
    rig.ctl("admission rule add prod default --pin")
    register(rig, "renew", URL)
    shown = "-o jsonpath={..image}"
    until(lambda: "@" in rig.kubectl(run("probe", GOOD, f"--dry-run=server {shown}")).stdout, "the second webhook", 60)
    pinned = f"{GOOD}@{rig.registry.digests[GOOD]}"
    rig.expect("With `--pin`: the pod's image is pinned to its digest", "allowed", run("pinned", GOOD, shown), naming=pinned)
    spec = {"initContainers": [{"name": "first", "image": GOOD}]}
    spec["volumes"] = [{"name": "data", "image": {"reference": GOOD}}]
    written = pod("applied", GOOD, **spec)
    rig.kubectl("apply -n shop -f -", written)
    rig.kubectl(f"debug -n shop applied --profile general --image {GOOD}")
    count = json.dumps(rig.api_json("GET", "/api/v1/namespaces/shop/pods/applied")["spec"]).count(pinned)
    rig.row("With `--pin`: container, init container, ephemeral container and image volume", f"{count} of 4 pinned", count == 4)
    rig.expect("With `--pin`: `apply` of the pod's original manifest", "allowed", "apply -n shop -f -", written)
    rig.expect("With `--pin`: labeling an existing pod", "allowed", "label -n shop pod/good a=b")
    image = rig.kubectl(f"create deployment pinned -n shop --image {GOOD} {shown}").stdout
    rig.row("With `--pin`: Deployment", "unchanged" if image == GOOD else image, image == GOOD)
    rig.expect("Stopped image", "blocked", run("stopped", STOPPED), naming=STOPPED)
    moving = rig.registry.push(f"{HOST}/shop/moving:1")
    rig.kubectl(run("moving", moving))
    rig.registry.push(moving, "high")
    is_denied = lambda: rig.kubectl(run("moved", moving, "--dry-run=server"), check=False).returncode != 0
    rig.row("A moved tag is evaluated with its new image", f"after {until(is_denied, 'the tag', 120):.0f} s")
    rig.expect("The moved tag points to a stopped image", "blocked", run("moved", moving), naming="CVE-2030-2000")


def through_agent(rig: Rig) -> None:
    """The replicas of a workload have the same labels, which those of `kubectl run` have not."""
    agent = rig.start_agent("agent-0", AGENT)
    register(rig, "renew", f"https://127.0.0.1:{AGENT}")
    pinned = f"{GOOD}@{rig.registry.digests[GOOD]}"
    replica = lambda name, image: run(name, image, "--labels app=replica -o jsonpath={..image}")

    def ask(prefix: str, number: int) -> None:
        rig.expect(f"{prefix}: passing image, pinned", "allowed", replica(f"a{number}", GOOD), naming=pinned)
        rig.expect(f"{prefix}: warning image", "warned", replica(f"b{number}", WARNED), naming="CVE-2030-1000")
        rig.expect(f"{prefix}: stopped image", "blocked", replica(f"c{number}", STOPPED), naming="CVE-2030-2000")

    ask("Through the agent", 1)
    rig.stop(rig.node)
    ask("Node killed", 2)
    new = rig.registry.push(f"{HOST}/shop/new:1")
    rig.expect("Node killed: image that was never requested before", "rejected without evaluation", replica("d", new), naming="no recent answer")
    rig.start_node()
    seconds = until(lambda: rig.kubectl(replica("d", new), check=False).returncode == 0, "the node", 60)
    rig.row("Same image after the node restarts", f"allowed after {seconds:.1f} s")
    register(rig, "renew", f"https://127.0.0.1:{AGENT}", "--fail-open")
    rig.stop(agent)
    rig.expect("With `--fail-open` and kedge unreachable: stopped image", "allowed", replica("e", STOPPED))


def image_policy(rig: Rig) -> None:
    kubeconfig = rig.write("image-policy", rig.ctl(f"admission renew prod --node {URL} --ca ca.pem --image-policy"))
    settings = {"kubeConfigFile": kubeconfig, "allowTTL": 1, "denyTTL": 1, "retryBackoff": 500, "defaultAllow": False}
    plugin = {"name": "ImagePolicyWebhook", "configuration": {"imagePolicy": settings}}
    head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration"}
    path = rig.write("plugins.json", head | {"plugins": [plugin]})
    rig.stop(rig.api)
    rig.start_api("--enable-admission-plugins=ImagePolicyWebhook", f"--admission-control-config-file={path}")
    rig.expect("`ImagePolicyWebhook`: passing image", "allowed", run("plugin-1", GOOD))
    rig.expect("`ImagePolicyWebhook`: stopped image", "blocked", run("plugin-2", STOPPED), naming="CVE-2030-2000")
    rig.stop(rig.node)
    error = rig.kubectl(run("plugin-3", WARNED), check=False).stderr
    is_hidden = "/prod/bearer" in error and "kwh" not in error
    rig.row("Node killed: the key appears in the error", "no" if is_hidden else error, is_hidden)
    rig.start_node()
    rig.stop(rig.api)
    rig.start_api()


def measure(rig: Rig) -> None:
    rig.table("Admission", "Test with `kubectl`", "Result and command duration")
    register(rig, "create", URL)
    denial = kinds(rig)
    for part in (dry_runs, rules, pins, many, through_agent, unregister, image_policy):
        part(rig)
    rig.say("", "```text", denial, "```")
