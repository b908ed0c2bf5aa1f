"""Anchore's published programs, as they are, with the settings that `kedgectl integration create` prints."""

import http.server
import json
import os
import re
import threading
import time

from admission import memory, until
from kubernetes_admission import await_denial, run, unregister
from kubernetes_rig import ACCOUNT, CONTROLLER, ECS, GOOD, HOST, STOPPED, URL, WARNED, Rig

CHECKS = "/apis/admission.anchore.io/v1beta1/imagechecks"


def given(variable: str) -> str:
    return os.path.abspath(os.environ[variable]) if os.environ.get(variable) else ""


def printed(rig: Rig, kind: str, user: str) -> str:
    return rig.ctl(f"integration create {kind} --in {ACCOUNT} --name {user}")


def version(text: str) -> str:
    found = re.search(r"\d+\.\d+\.\d+[\w.-]*", text)
    return found[0] if found else "of unknown version"


def service_account(rig: Rig, name: str) -> None:
    rig.kubectl(f"create serviceaccount {name} -n kedge")
    rig.kubectl(f"create clusterrole {name} --verb get,list,watch --resource namespaces,nodes,pods,configmaps")
    for role in (name, "system:auth-delegator"):
        rig.kubectl(f"create clusterrolebinding {name}-{role} --clusterrole {role} --serviceaccount kedge:{name}")


def inventory_settings(rig: Rig, name: str, more: str) -> None:
    """The first part of what is printed, and what says where the cluster is."""
    service_account(rig, name)
    own = printed(rig, "kubernetes", name).split("\n\n")[0]
    rig.write("anchore-k8s-inventory.yaml", f"{own}\nkubeconfig: {{path: use-in-cluster, cluster: {name}}}\n{more}")


def inventory(rig: Rig, program: str) -> None:
    rig.table(f"Anchore's k8s-inventory {version(rig.run([program, 'version']).stdout)}", "Test in `periodic` mode", "Result")
    name = "k8s-inventory"
    more = "mode: periodic\npolling-interval-seconds: 2\nhealth-report-interval-seconds: 30\nlog: {level: info}\n"
    inventory_settings(rig, name, more)
    rig.run_pod("test-1", "theirs-1", GOOD)
    agent = rig.start_in_pod(name, [program], name, SSL_CERT_FILE=rig.ca, POD_NAMESPACE="kedge")
    listed = lambda: rig.node_json("GET", "/v2/system/integrations")["items"]
    own = lambda: [it for it in listed() if it.get("cluster_name") == name]
    rig.await_ready(name, agent, lambda: bool(own()))
    is_listed = own()[0]["uuid"] in rig.ctl("inventory agents -o json")
    rig.row("Registration", f"listed as `{own()[0]['type']}`", is_listed)
    count = lambda: rig.running(f"cluster={name}&namespace=test-1")
    rig.row("First report", f"after {until(lambda: count() == 1, name, 60):.1f} s")
    rig.run_pod("test-1", "theirs-2", WARNED)
    rig.row("A pod starts (polling interval: 2 s)", f"after {until(lambda: count() == 2, name, 60):.1f} s")
    rig.delete_pod("test-1", "theirs-2")
    rig.row("The pod is deleted", f"after {until(lambda: count() == 1, name, 60):.1f} s")
    until(lambda: own()[0].get("last_seen") and own()[0]["uptime"] >= 29, "a second health report", 90)
    states = [own()[0][key]["state"] for key in ("integration_status", "reported_status")]
    rig.row("Health reports, every 30 s", ", ".join(states), [it.lower() for it in states] == ["active", "healthy"])
    rig.stop(agent)


def controller(rig: Rig, program: str) -> None:
    name = "controller"
    service_account(rig, name)
    credentials = printed(rig, "kubernetes", name).splitlines()[-1]
    selector = {"Selector": {"ResourceType": "image", "SelectorValueRegex": ".*"}}
    selector |= {"Mode": "policy", "PolicyReference": {"Username": "_api_key"}}
    config = {"validator": {"enabled": True, "requestAnalysis": True}, "anchoreEndpoint": URL}
    flags = f"""--bind-address 127.0.0.1 --secure-port {CONTROLLER} --tls-cert-file tls.crt
        --tls-private-key-file tls.key --authorization-always-allow-paths /healthz"""
    # Asked by URL, it sees no user; behind an APIService it would see the API server.
    rule = {"apiGroups": ["admission.anchore.io"], "resources": ["imagechecks"], "verbs": ["create"]}
    role = {"metadata": {"name": "imagechecks"}, "rules": [rule]}
    rig.api_json("POST", "/apis/rbac.authorization.k8s.io/v1/clusterroles", role)
    rig.kubectl("create clusterrolebinding imagechecks --clusterrole imagechecks --user system:anonymous")
    process = rig.start_in_pod(
        name,
        [program, *flags.split()],
        name,
        SSL_CERT_FILE=rig.ca,
        CONFIG_FILE_PATH=rig.write("settings/config.json", config | {"policySelectors": [selector]}),
        CREDENTIALS_FILE_PATH=rig.write("settings/credentials.json", credentials),
    )
    rig.await_ready(name, process, lambda: rig.ask(CONTROLLER, "GET", "/healthz")[0] != 0)
    told = version(rig.log(name).partition("Version: ")[2])
    rig.table(f"Anchore's kubernetes-admission-controller {told}", "Test with `kubectl`, in `policy` mode", "Result")
    ours = rig.ctl(f"admission create theirs --node {URL} --ca ca.pem")
    rig.kubectl("apply -f -", re.sub(r"url: .*", f"url: https://127.0.0.1:{CONTROLLER}{CHECKS}", ours))
    await_denial(rig, "denied the request")
    new = rig.registry.push(f"{HOST}/shop/theirs:1")
    rig.expect("Image that is not analyzed", "blocked", run("theirs-1", new))
    is_allowed = lambda: rig.kubectl(run("theirs-1", new), check=False).returncode == 0
    rig.row("Same image, after the controller has requested its analysis", f"allowed after {until(is_allowed, name, 60):.1f} s")
    rig.ctl(f"image add {WARNED} --wait")
    rig.ctl(f"image add {STOPPED} --wait")
    rig.expect("Warning image", "allowed", run("theirs-2", WARNED))
    rig.expect("Stopped image", "blocked", run("theirs-3", STOPPED), naming="FAILED policy checks")
    words = f"create deployment theirs -n shop --image {STOPPED}"
    rig.expect("Stopped image in a Deployment", "blocked", words, naming="FAILED policy checks")
    by_digest = lambda image: f"{image.removesuffix(':1')}@{rig.registry.digests[image]}"
    with_both = lambda image: f"{image}@{rig.registry.digests[image]}"
    for number, (what, named) in enumerate((("by digest", by_digest), ("by tag and digest", with_both))):
        rig.expect(f"Passing image, {what}", "allowed", run(f"theirs-4{number}", named(new)))
        rig.expect(f"Stopped image, {what}", "blocked", run("theirs-5", named(STOPPED)), naming="FAILED policy checks")
    rig.ctl(f"image add {rig.registry.push(new, 'high')} --wait")
    what = "Tag that moved to a stopped image that was added to kedge"
    rig.expect(what, "blocked", run("theirs-6", new), naming="FAILED policy checks")
    unregister(rig)
    rig.stop(process)


def serve_ecs(rig: Rig) -> None:
    """One cluster with a service of three tasks. Not moto: the SDK for Go refuses its answer to DescribeTasks."""
    arn = lambda name: f"arn:aws:ecs:eu-central-1:123456789012:{name}"
    tasks = []
    for number in range(3):
        task = {"taskArn": arn(f"task/shop/{number}"), "clusterArn": arn("cluster/shop"), "group": "service:web"}
        container = {"containerArn": arn(f"container/shop/{number}/web"), "taskArn": task["taskArn"], "image": GOOD}
        container["imageDigest"] = rig.registry.digests[GOOD]
        tasks.append(task | {"taskDefinitionArn": arn("task-definition/web:1"), "containers": [container]})
    answers = {
        "ListClusters": {"clusterArns": [arn("cluster/shop")]},
        "ListServices": {"serviceArns": [arn("service/shop/web")]},
        "ListTasks": {"taskArns": [task["taskArn"] for task in tasks]},
        "DescribeServices": {"services": [{"serviceArn": arn("service/shop/web")}]},
        "DescribeTasks": {"tasks": tasks},
        "ListTagsForResource": {"tags": []},
    }

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(answers[self.headers["x-amz-target"].rpartition(".")[2]]).encode())

        def log_message(self, *_: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", ECS), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def ecs(rig: Rig, program: str) -> None:
    told = version(rig.run([program, "version"]).stdout)
    rig.table(f"Anchore's ecs-inventory {told}", "Test with canned responses instead of ECS", "Result")
    serve_ecs(rig)
    rig.write(".anchore-ecs-inventory.yaml", printed(rig, "ecs", "ecs-inventory"))
    agent = rig.start(
        "ecs-inventory",
        [program, "--region", "eu-central-1"],
        SSL_CERT_FILE=rig.ca,
        AWS_ENDPOINT_URL=f"http://127.0.0.1:{ECS}",
        AWS_EC2_METADATA_DISABLED="true",
        AWS_ACCESS_KEY_ID="trial",
        AWS_SECRET_ACCESS_KEY="trial",
    )
    count = lambda: len(rig.node_json("GET", "/v2/ecs-containers?page=1")["containers"])
    seconds = until(lambda: count() > 0, "ecs-inventory", 30)
    rig.row("Credentials check", "passes", "Successfully validated" in rig.log("ecs-inventory"))
    rig.row("Service with three tasks", f"{count()} containers after {seconds:.1f} s", count() == 3)
    rig.stop(agent)


def large(rig: Rig, pods: int) -> None:
    """One report of everything, which it waits ten seconds for."""
    if not (program := given("K8S_INVENTORY")):
        return
    name = "k8s-inventory-large"
    inventory_settings(rig, name, "kubernetes: {request-batch-size: 1000}\n")
    begun = time.monotonic()
    agent = rig.start_in_pod(name, [program], name, SSL_CERT_FILE=rig.ca)
    status = agent.wait()
    seconds, count = time.monotonic() - begun, rig.running(f"cluster={name}")
    seen = f"{seconds:.0f} s; the node's peak is then {memory(rig.node.pid, 'VmHWM')} MiB"
    rig.row("Anchore's k8s-inventory, one complete report, page size 1,000", seen, status == 0 and count >= pods)


PROGRAMS = {"K8S_INVENTORY": inventory, "ADMISSION_CONTROLLER": controller, "ECS_INVENTORY": ecs}


def measure(rig: Rig) -> None:
    for variable, part in PROGRAMS.items():
        if program := given(variable):
            part(rig, program)
