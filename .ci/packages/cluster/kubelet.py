"""Runs the pods of the namespace kedge in Podman containers, in place of a scheduler and a kubelet.

Sources: the README of amazon-eks-pod-identity-webhook 0.6 (IRSA), "Managing security context constraints" in the
OpenShift documentation (assigned IDs), and pkg/volume/volume_linux.go in Kubernetes (fsGroup).
"""

import base64
import contextlib
import json
import os
import re
import shlex
import signal
import time
from collections.abc import Callable
from pathlib import Path

from control_plane import API, HOSTS, REPOSITORY, Cluster, Json, Process, hosts_file, until

ASSIGNED_ID = 1000680000
PEERS = {f"kedge-{index}.kedge-peers": f"10.244.1.{index + 1}" for index in range(5)}
AGENTS = [f"10.244.1.{host}" for host in range(9, 13)]
# Imitates `kubectl exec [-i] POD -- COMMAND`, which needs a real kubelet.
KUBECTL = """#!/bin/bash
[ "$1" = exec ] || exec {kubectl} "$@"
[ "$2" = -i ] && shift
exec podman exec --interactive "$2" "${{@:4}}"
"""
# crun refuses machines with both versions of control groups.
CONTAINERS_CONF = """[containers]
cgroups = "no-conmon"
log_driver = "none"
default_ulimits = ["nofile=16384:16384", "nproc=16384:16384"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
"""


def ipv6_of(address: str) -> str:
    return f"fd00::{address.rsplit('.', 1)[1]}"


class PodExited(Exception):
    """Holds the end of the pod's log."""


class Container:
    """A container, and the `podman run` that waits for it."""

    def __init__(self, client: Process, pid_file: Path) -> None:
        until(lambda: client.poll() is not None or pid_file.exists() and pid_file.read_text(), "a container", 0.1)
        assert pid_file.exists(), f"Podman failed to start the container of {pid_file.stem}"

        self.client = client
        self.pid = int(pid_file.read_text())

    def poll(self) -> int | None:
        return self.client.poll()

    def send(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.send(signal.SIGKILL)
        self.client.wait()


class Kubelet:
    def __init__(self, cluster: Cluster, archive: Path) -> None:
        self.cluster = cluster
        self.running: dict[str, Container] = {}
        self.addresses: dict[str, str] = {}
        self.kill_times: dict[str, float] = {}
        # If false, an exit raises PodExited.
        self.restarts_containers = False
        self.held_pods: set[str] = set()
        # By image tag, a binary that replaces the image's `kedge`.
        self.binaries: dict[str, Path] = {}

        Path("bin").mkdir()
        kubectl = cluster.run("command -v kubectl").strip()
        Path("bin/kubectl").write_text(KUBECTL.format(kubectl=kubectl))
        Path("bin/kubectl").chmod(0o755)
        cluster.env["PATH"] = f"{Path.cwd()}/bin:{cluster.env['PATH']}"

        Path("containers.conf").write_text(CONTAINERS_CONF)
        cluster.env["CONTAINERS_CONF"] = str(Path("containers.conf").resolve())
        cluster.run("mount -t tmpfs none /var/lib; mount -t tmpfs none /dev/shm")
        self.image = cluster.run(f"podman load --quiet --input {archive}").split()[-1]
        cluster.run(f"""podman create --name files --image-volume ignore {self.image}
            mkdir image; podman export files | tar -x -C image""")

        Path("pod-hosts").write_text(hosts_file(HOSTS | PEERS))
        cluster.run(f"cp -r {REPOSITORY}/.ci/e2e/feeds .; chmod -R a+rX feeds")
        for index, address in enumerate([*PEERS.values(), *AGENTS]):
            cluster.run(f"""ip netns add {address}
                ip link add pod{index} up master pods type veth peer name eth0 netns {address}
                ip -n {address} address add {address}/16 dev eth0
                ip -n {address} address add {ipv6_of(address)}/64 dev eth0 nodad
                ip -n {address} link set eth0 up; ip -n {address} link set lo up""")

    def rollout(self, script: str = "kubectl rollout status statefulset/kedge") -> str:
        """Runs pods until a script has succeeded, and returns its output."""
        Path("script.log").write_text("")
        process = self.cluster.start("script", ["bash", "-eo", "pipefail", "-c", script])
        self.run_until(lambda: process.poll() is not None, script)

        output = Path("script.log").read_text()
        assert process.returncode == 0, f"{script}\n{output}"
        return output

    def run_until(self, condition: Callable[[], object], what: str) -> None:
        until(lambda: self.sync() >= 0 and condition(), what)

    def process(self, name: str) -> Container:
        return self.running[self.cluster.get(f"pod {name}")["metadata"]["uid"]]

    def sync(self) -> int:
        """Starts, probes and stops pods. Returns the number of pods."""
        pods = self.cluster.get("pods")["items"]
        for pod in pods:
            name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
            if "deletionTimestamp" in pod["metadata"]:
                self.stop(pod)
            elif name in self.held_pods:
                self.report(pod, is_ready=False)
            elif uid not in self.running:
                self.admit(pod)
            elif self.running[uid].poll() is None:
                self.report(pod, self.is_ready(pod))
            elif self.restarts_containers:
                self.running[uid] = self.start(pod, self.addresses[uid])
            else:
                raise PodExited(Path(f"{name}.log").read_text()[-2000:])
        return len(pods)

    def admit(self, pod: Json) -> None:
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        free_address = next(address for address in AGENTS if address not in self.addresses.values())
        self.addresses[uid] = PEERS.get(f"{name}.kedge-peers", free_address)

        bind(self.cluster, pod)
        self.running[uid] = self.start(pod, self.addresses[uid])

    def stop(self, pod: Json) -> None:
        """Does not wait, because pods that stop at the same time depend on each other."""
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        process = self.running.get(uid)

        if not process or process.poll() is not None:
            self.running.pop(uid, None)
            self.addresses.pop(uid, None)
            self.cluster.run(f"kubectl delete pod {name} --force --wait=false --ignore-not-found")
        elif uid not in self.kill_times:
            self.kill_times[uid] = time.monotonic() + pod["spec"]["terminationGracePeriodSeconds"]
            process.send(signal.SIGTERM)
        else:
            assert time.monotonic() < self.kill_times[uid], f"{name} outlasted its grace period"

    def report(self, pod: Json, is_ready: bool) -> None:
        reported = [condition["status"] for condition in pod["status"].get("conditions", []) if condition["type"] == "Ready"]
        if reported != [str(is_ready)]:
            mark_running(self.cluster, pod, self.addresses[pod["metadata"]["uid"]], is_ready)

    def is_ready(self, pod: Json) -> bool:
        """Probes the pod's IPv6 address, unless the chart is too old for that."""
        container = pod["spec"]["containers"][0]
        if "readinessProbe" not in container:
            return True

        request = container["readinessProbe"]["httpGet"]
        port = next(port["containerPort"] for port in container["ports"] if port["name"] == request["port"])
        address = self.addresses[pod["metadata"]["uid"]]
        host = f"[{ipv6_of(address)}]" if "[::]" in json.dumps(container) else address

        url = f"{request['scheme'].lower()}://{host}:{port}{request['path']}"
        return not self.cluster.attempt(f"curl --fail --insecure --max-time 3 '{url}'").returncode

    def secret(self, name: str) -> dict[str, str]:
        data = self.cluster.get(f"secret {name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def add_role(self, spec: Json) -> None:
        annotations = self.cluster.get(f"sa {spec['serviceAccountName']}")["metadata"].get("annotations", {})
        if role := annotations.get("eks.amazonaws.com/role-arn"):
            path, container = "/var/run/secrets/eks.amazonaws.com/serviceaccount", spec["containers"][0]
            env = {"AWS_REGION": "us-east-1", "AWS_ROLE_ARN": role, "AWS_WEB_IDENTITY_TOKEN_FILE": f"{path}/token"}
            container["env"] += [{"name": name, "value": value} for name, value in env.items()]
            container["volumeMounts"].append({"name": "aws-token", "mountPath": path, "readOnly": True})
            source = {"serviceAccountToken": {"audience": "sts.amazonaws.com", "path": "token"}}
            spec["volumes"].append({"name": "aws-token", "projected": {"sources": [source]}})

    def environment(self, pod: Json) -> list[str]:
        container = pod["spec"]["containers"][0]
        env = {"KUBERNETES_SERVICE_HOST": API, "KUBERNETES_SERVICE_PORT": "6443", "KEDGE_FEEDS_MIRROR": "/feeds"}
        for source in container.get("envFrom", []):
            env |= self.secret(source["secretRef"]["name"])
        for row in container["env"]:
            if "value" in row:
                env[row["name"]] = re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], row["value"])
            elif key := row["valueFrom"].get("secretKeyRef"):
                env[row["name"]] = self.secret(key["name"])[key["key"]]
            elif key := row["valueFrom"].get("configMapKeyRef"):
                env[row["name"]] = self.cluster.get(f"configmap {key['name']}")["data"][key["key"]]
            else:
                env[row["name"]] = pod["metadata"][row["valueFrom"]["fieldRef"]["fieldPath"].split(".")[1]]
        return [f"{name}={value}" for name, value in env.items()]

    def files(self, volume: Json, account: str) -> dict[str, str]:
        if source := volume.get("projected"):
            return {path: text for part in source["sources"] for path, text in self.files(part, account).items()}
        if source := volume.get("serviceAccountToken"):
            audience = source.get("audience", "kedge")
            return {source["path"]: self.cluster.run(f"kubectl create token {account} --audience {audience}")}
        if source := volume.get("secret"):
            data = self.secret(source["secretName"])
        elif source := volume.get("configMap"):
            data = self.cluster.get(f"configmap {source['name']}")["data"]
        else:
            return {}
        return {item["path"]: data[item["key"]] for item in source["items"]} if "items" in source else data

    def volume(self, pod: Json, name: str, group: int) -> Path:
        volume = next(it for it in pod["spec"]["volumes"] if it["name"] == name)
        claim = volume.get("persistentVolumeClaim")
        owner = self.cluster.get(f"pvc {claim['claimName']}") if claim else pod
        folder = Path("volumes", owner["metadata"]["uid"], name)
        folder.mkdir(parents=True, exist_ok=True)
        for path, text in self.files(volume, pod["spec"]["serviceAccountName"]).items():
            (folder / path).write_text(text)
            (folder / path).chmod(0o440)
        if os.stat(folder).st_gid != group:
            self.cluster.run(f"chgrp -R {group} {folder}; chmod -R g+rwX {folder}; chmod g+s {folder}")
        return folder

    def start(self, pod: Json, address: str) -> Container:
        self.add_role(pod["spec"])
        container = pod["spec"]["containers"][0]
        name = pod["metadata"]["name"]
        ids = {"runAsUser": ASSIGNED_ID, "runAsGroup": 0, "fsGroup": ASSIGNED_ID} | pod["spec"]["securityContext"]

        volumes = ["./pod-hosts:/etc/hosts:ro", "./feeds:/feeds:ro"]
        for mount in container["volumeMounts"]:
            mode = "ro" if mount.get("readOnly") else "rw"
            volumes.append(f"./{self.volume(pod, mount['name'], ids['fsGroup'])}:{mount['mountPath']}:{mode}")
        if binary := self.binaries.get(container["image"].rsplit(":", 1)[-1]):
            volumes.append(f"{binary}:/usr/bin/kedge:ro")

        pid_file = Path(f"{name}.pid")
        pid_file.unlink(missing_ok=True)
        command = f"""podman run --name {name} --replace --pidfile {pid_file.resolve()} --network ns:/run/netns/{address}
            --no-hosts --dns none --passwd=false --image-volume ignore --read-only-tmpfs=false
            --user {ids["runAsUser"]}:{ids["runAsGroup"]} --group-add {ids["fsGroup"]}""".split()
        command += restrictions(container)
        command += [f"--volume={volume}" for volume in volumes]
        command += [f"--env={variable}" for variable in self.environment(pod)]
        if "command" in container:
            command.append(f"--entrypoint={json.dumps(container['command'])}")

        return Container(self.cluster.start(name, [*command, self.image, *container["args"]]), pid_file)


def restrictions(container: Json) -> list[str]:
    """Podman always applies its default seccomp profile."""
    context = container["securityContext"]
    flags = [f"--cap-drop={name}" for name in context["capabilities"]["drop"]]
    flags.append(f"--read-only={context['readOnlyRootFilesystem']}")
    if not context["allowPrivilegeEscalation"]:
        flags.append("--security-opt=no-new-privileges")

    memory = container["resources"]["limits"]["memory"]
    return [*flags, f"--memory={memory.removesuffix('i')}"]


def bind(cluster: Cluster, pod: Json) -> None:
    metadata = {key: pod["metadata"][key] for key in ("name", "namespace")}
    binding = {"apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": {"name": "worker"}}
    cluster.run("kubectl create --validate=false -f -", json.dumps(binding))


def mark_running(cluster: Cluster, pod: Json, address: str, is_ready: bool = True) -> None:
    container, metadata = pod["spec"]["containers"][0], pod["metadata"]
    state = {"name": container["name"], "image": container["image"], "ready": is_ready, "state": {"running": {}}}
    state |= {"containerID": f"containerd://{metadata['uid']}", "imageID": f"{container['image']}@sha256:{'0' * 64}"}
    status: Json = {"phase": "Running", "podIP": address, "containerStatuses": [state]}
    status["conditions"] = [{"type": "Ready", "status": str(is_ready)}]
    patch = shlex.quote(json.dumps({"status": status}))
    cluster.run(f"kubectl patch pod {metadata['name']} -n {metadata['namespace']} --subresource status -p {patch}")
