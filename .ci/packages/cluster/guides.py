#!/usr/bin/env python3
"""Follows the Helm guides against a real control plane, and runs nodes and agents from the resulting pods.

usage: guides.py FOLDER  the packages that node/package/build.py creates
env:   KEEP=FOLDER       an empty directory in which data and logs are kept
needs: root, for its own namespaces; helm, kubectl, kube-apiserver, kube-controller-manager, etcd
       and traefik (conda-forge); podman, runc, tini, docker-registry, skopeo, socat, iproute2, openssl, curl and git;
       moto[server] (PyPI)
"""

import json
import os
import re
import sys
import tempfile
import textwrap
from collections.abc import Callable
from pathlib import Path

import agents
from control_plane import REPOSITORY, Cluster, until
from kubelet import ASSIGNED_ID, Kubelet, PodExited

RELEASED = "660b460"
VALUES = Path(__file__).resolve().with_name("values.yaml")
ECR = "123456789012.dkr.ecr.us-east-1.amazonaws.com"
CHART = "kedge-*-chart.tgz"


def blocks(text: str) -> list[str]:
    return [textwrap.dedent(block) for block in re.findall(r"```sh\n(.*?) *```", text, re.DOTALL)]


def check_rendering(cluster: Cluster) -> None:
    for value, message in {
        "config.listen=x": "config.listen is set by",
        "config.tls.self_signed=true": "use tlsSecret",
        "config.cluster.name=x": "config.cluster.name is set by",
        r"podLabels.app\.kubernetes\.io/name=x": "podLabels",
        "serviceAccountAnnotations.a=b": "set serviceAccount",
        "extraEnv[0].name=KEDGE_BASE_URL": "use baseUrl",
        "baseUrl=kedge.example.com": "baseUrl",
        "userId=0": "userId",
        "enabled=false": "parent chart",
        "serviceType=LoadBalancer": "plain HTTP",
        "ingressHost=a.example": "plain HTTP",
    }.items():
        assert message in cluster.attempt(f"helm template {CHART} --set '{value}'").stderr, value
    cluster.run(f"helm lint --strict {CHART} --values {VALUES}")
    for values in (
        "tlsSecret=tls userId=1000680000 serviceAccount=own caConfigMap=ca caKey=bundle serviceType=NodePort",
        "openshift=true ingressHost=a.example ingressClass=c ingressTlsSecret=tls priorityClassName=high",
        "replicas=0 maintenance=true manualScaling=true ingressHost=a.example tlsSecret=tls allowHttp=true",
        "baseUrl=https://b.example ingressHost=a.example serviceAccount=own serviceAccountExists=true allowHttp=true",
    ):
        flags = " ".join(f"--set {value}" for value in values.split())
        objects = "kubectl create --dry-run=client -f - -o 'jsonpath={@}{\"\\n\"}' | sort"
        helm = cluster.run(f"helm template kedge {CHART} {flags} | {objects}")
        assert "StatefulSet" in helm and helm == cluster.run(f"kedgectl install kubernetes {flags} | {objects}"), values

    Path("parent/charts").mkdir(parents=True)
    dependency = {"name": "kedge", "version": "*", "condition": "kedge.enabled"}
    parent = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}
    Path("parent/Chart.yaml").write_text(json.dumps(parent))
    cluster.run(f"cp {CHART} parent/charts")
    for is_enabled in (True, False):
        objects = cluster.run(f"helm template kedge parent --set kedge.enabled={str(is_enabled).lower()}")
        assert ("StatefulSet" in objects) == is_enabled, objects
    print("ok: Helm rejects invalid values, and renders the same objects as kedgectl")


def check_upgrade(cluster: Cluster, kubelet: Kubelet) -> None:
    cluster.run(f"git -C {REPOSITORY} archive {RELEASED} node/package/chart | tar -x")
    cluster.run("helm install kedge node/package/chart --set image=registry.example.com/kedge")
    kubelet.rollout()
    cluster.run("kedgectl account add before-upgrade")
    refusal = cluster.attempt(f"helm upgrade kedge {CHART} --reuse-values --set replicas=1").stderr
    assert "cannot leave the cluster by itself" in refusal, refusal
    for command in (
        f"upgrade kedge {CHART} --reuse-values --values {VALUES} --set serviceAccount=own",
        "rollback kedge 1",
    ):
        cluster.run(f"helm {command}")
        account = cluster.get("statefulset kedge")["spec"]["template"]["spec"].get("serviceAccountName")
        assert account == ("own" if "upgrade" in command else None), account
        kubelet.rollout()
        assert "before-upgrade" in cluster.run("kedgectl account list")
        assert "//0.0.0.0" not in cluster.run("kedgectl cluster status -o json")
    cluster.run("helm uninstall kedge")
    until(lambda: kubelet.sync() == 0, "the removal of the pods")
    cluster.run("kubectl delete pvc --all")
    print(f"ok: an upgrade from the chart of {RELEASED} and a rollback keep the data")


def follow_guide(cluster: Cluster, kubelet: Kubelet) -> None:
    cluster.start("amazon", [sys.executable, f"{REPOSITORY}/.ci/amazon/amazon.py", "5000"])
    listener = "openssl-listen:443,bind=aws.example.com,fork,verify=0,cert=tls.crt,key=tls.key"
    cluster.start("amazon-traffic", ["socat", "-v", listener, "tcp:127.0.0.1:5000"])
    guide = (REPOSITORY / "docs/guides/helm.md").read_text().replace(ECR, "aws.example.com")
    for name, text in re.findall(r"`(\w+\.yaml)`.*?```yaml\n(.*?) *```", guide, re.DOTALL):
        Path(name).write_text(textwrap.dedent(text))
    for command in "".join(blocks(guide)).splitlines():
        if command.startswith("kubectl rollout"):
            before = set(kubelet.running)
            kubelet.rollout(command)
            assert before.isdisjoint(kubelet.running), "the upgrade did not replace every pod"
        else:
            cluster.run(command)
    assert re.search("AssumeRoleWithWebIdentity.*role%2Fkedge.*Token=ey", Path("amazon-traffic.log").read_text())
    cluster.env["KEDGE_URL"] = "https://kedge.example.com"
    nodes = json.loads(cluster.run("kedgectl cluster status -o json"))["nodes"]
    assert [node["api_url"] for node in nodes] == ["https://kedge.example.com"] * 3, nodes
    for process in kubelet.running.values():
        assert f"Uid:\t{ASSIGNED_ID}\t" in Path(f"/proc/{process.pid}/status").read_text()
        assert "KEDGE_LOG=info" in Path(f"/proc/{process.pid}/environ").read_text()
    log = Path("kedge-0.log").read_text()
    assert '\n{"' in log and "//0.0.0.0" not in log
    print(f"ok: three nodes run as user {ASSIGNED_ID} with the guide's settings, Ingress, CA and ECR role")


def check_misspelled_setting(cluster: Cluster, kubelet: Kubelet) -> None:
    cluster.run(f"helm upgrade kedge {CHART} --reuse-values --set config.work.analyzer_cont=2")
    try:
        kubelet.rollout()
    except PodExited as error:
        assert "did you mean `analyzer_count`" in str(error), error
    else:
        raise AssertionError("the nodes accepted a misspelled setting")
    cluster.run("kedgectl account add during-failure; helm rollback --namespace kedge kedge")
    until(lambda: "deletionTimestamp" in cluster.get("pod kedge-2")["metadata"], "the removal of the failed pod")
    kubelet.rollout()
    print("ok: a misspelled setting stops one pod, and a rollback replaces it")


def check(cluster: Cluster, packages: Path) -> None:
    for package in packages.iterdir():
        Path(package.name).symlink_to(package)
    cluster.open()
    kubelet = Kubelet(cluster, next(packages.glob("kedge-*-image-*.tar")))
    cluster.run(f"cd image/var/lib; setpriv --reuid {ASSIGNED_ID} --regid 0 --clear-groups /bin/test -w kedge")
    section = (REPOSITORY / "docs/guides/install.md").read_text().split("\n## Kubernetes")[1].split("\n## ")[0]
    push, prepare, apply, install = blocks(section)
    cluster.run(push + prepare)
    cluster.run("""kubectl label namespace kedge pod-security.kubernetes.io/{enforce,warn}=restricted
        kubectl create secret tls kedge-tls --cert tls.crt --key tls.key
        kubectl create secret generic extra --from-literal KEDGE_LOG=info
        kubectl create priorityclass high --value 1000""")
    cluster.run(f"{apply.strip()} --dry-run=server --warnings-as-errors")
    cluster.env |= {"KEDGE_URL": "http://10.244.1.1:8228", "KEDGE_USERNAME": "admin"}
    cluster.env["KEDGE_PASSWORD"] = kubelet.secret("kedge")["admin-password"]
    check_rendering(cluster)
    check_upgrade(cluster, kubelet)
    cluster.run(f"{install.strip()} --set openshift=true --values {VALUES}")
    kubelet.rollout()
    follow_guide(cluster, kubelet)
    check_misspelled_setting(cluster, kubelet)
    agents.check(cluster, kubelet)


def main(check: Callable[[Cluster, Path], None], usage: str | None) -> None:
    if len(sys.argv) != 2:
        sys.exit(usage)
    if "IN_OWN_NAMESPACES" not in os.environ:
        os.environ["IN_OWN_NAMESPACES"] = "1"
        # The containers end with the PID namespace.
        unshare = "unshare --net --mount --pid --fork --kill-child --mount-proc tini --".split()
        os.execvp("unshare", [*unshare, sys.executable, "-u", *sys.argv])
    packages = Path(sys.argv[1]).resolve()
    # The containers may still write to their volumes while the directory is removed.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
        os.chdir(os.environ.get("KEEP", temporary))
        cluster = Cluster()
        try:
            check(cluster, packages)
        finally:
            cluster.close()


if __name__ == "__main__":
    main(check, __doc__)
