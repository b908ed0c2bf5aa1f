#!/usr/bin/env python3
"""Scales, restarts and recovers the chart's nodes against a real control plane, during writes and admission requests.

It follows docs/guides/operate-in-kubernetes.md. Its usage and requirements are those of guides.py.
"""

import json
import re
import secrets
import sys
import tarfile
from pathlib import Path

from control_plane import HOSTS, REPOSITORY, Cluster, hosts_file, until
from guides import CHART, blocks, main
from kubelet import PEERS, Kubelet
from traffic import ALLOWED, BLOCKED, Traffic

GUIDE = REPOSITORY / "docs/guides/operate-in-kubernetes.md"
UPGRADE = f"helm upgrade kedge {CHART} --reuse-values"
PASSPHRASE = "an example passphrase"
VALUES = {
    "replicas": 1,
    "tlsSecret": "kedge-tls",
    "caConfigMap": "kedge-ca",
    "extraVolumes": [{"name": "backup", "secret": {"secretName": "backup"}}],
    "extraVolumeMounts": [{"name": "backup", "mountPath": "/etc/kedge/backup", "readOnly": True}],
    "config": {
        "work": {
            "allowed_networks": ["10.244.0.0/16"],
            "backups": {
                "to": "s3://backups/kedge",
                "passphrase_file": "/etc/kedge/backup/passphrase",
                "test_restore_days": 0,
                "s3": {"endpoint": "https://aws.example.com", "credentials_file": "/etc/kedge/backup/s3"},
            },
        }
    },
}


def steps(heading: str) -> list[str]:
    return blocks(GUIDE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0])


def push_image(cluster: Cluster, reference: str, directories: list[str]) -> None:
    with tarfile.open("layer.tar", "w") as layer:
        for directory in directories:
            layer.add(REPOSITORY / ".ci/e2e/root" / directory, directory)

    digest = cluster.run("sha256sum layer.tar").split()[0]
    config = {"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]}}
    Path("config.json").write_text(json.dumps(config))
    Path("manifest.json").write_text(json.dumps([{"Config": "config.json", "Layers": ["layer.tar"]}]))
    cluster.run(f"""tar -cf archive.tar manifest.json config.json layer.tar
        skopeo copy --dest-tls-verify=false docker-archive:archive.tar docker://{reference}""")


class Operations:
    def __init__(self, cluster: Cluster, packages: Path) -> None:
        for package in packages.iterdir():
            Path(package.name).symlink_to(package)
        cluster.open()
        Path("hosts").write_text(hosts_file(HOSTS | PEERS))

        self.cluster = cluster
        self.kubelet = Kubelet(cluster, next(packages.glob("kedge-*-image-*.tar")))
        self.kubelet.restarts_containers = True
        self.traffic = Traffic(cluster)

    def install(self, chart: str, replicas: int = 1, password_ending: str = "") -> None:
        cluster = self.cluster
        cluster.env["S3_IGNORE_SUBDOMAIN_BUCKETNAME"] = "true"
        cluster.start("amazon", [sys.executable, f"{REPOSITORY}/.ci/amazon/amazon.py", "5000"])
        listener = "openssl-listen:443,bind=aws.example.com,fork,verify=0,cert=tls.crt,key=tls.key"
        cluster.start("amazon-tls", ["socat", listener, "tcp:127.0.0.1:5000"])
        until(lambda: not cluster.attempt("curl --fail -X PUT http://127.0.0.1:5000/backups").returncode, "the bucket")

        Path("admin-password").write_text(secrets.token_hex(16) + password_ending)
        Path("values.json").write_text(json.dumps(VALUES))
        cluster.run(f"""kubectl create namespace kedge
            kubectl label namespace kedge pod-security.kubernetes.io/enforce=restricted
            openssl rand -hex 32 >cluster-secret
            printf 'aws_access_key_id = example\\naws_secret_access_key = example\\n' >s3
            kubectl create secret generic kedge --from-file cluster-secret --from-file admin-password
            kubectl create secret generic backup --from-file s3 --from-literal 'passphrase={PASSPHRASE}'
            kubectl create secret tls kedge-tls --cert tls.crt --key tls.key
            kubectl create configmap kedge-ca --from-file ca.crt=ca.pem
            helm install kedge {chart} --values values.json""")
        cluster.env |= {"KEDGE_URL": "https://kedge-0.kedge-peers:8228", "KEDGE_USERNAME": "admin"}
        cluster.env["KEDGE_PASSWORD"] = Path("admin-password").read_text().strip()
        self.wait_for_voters(replicas)

        push_image(cluster, ALLOWED, ["etc"])
        push_image(cluster, BLOCKED, ["etc", "usr", "var"])
        cluster.run(f"""kedgectl feed sync --force || true
            kedgectl image add {ALLOWED} --wait; kedgectl image add {BLOCKED} --wait
            kedgectl admission add prod --node https://kedge.kedge.svc:8228 --ca ca.pem | kubectl apply -f -
            kedgectl admission rule set prod default --unknown allow""")
        until(lambda: not self.traffic.wrong_responses(), "the webhook")

    def voters(self) -> list[str]:
        """Returns the addresses of the members if all of them are reachable voters."""
        result = self.cluster.attempt("kedgectl --retries 0 cluster status -o json")
        status = json.loads(result.stdout or "{}")

        is_whole = status.get("writable") and status["voters"] == status["voters_reachable"] == len(status["nodes"])
        return sorted(node["address"] for node in status["nodes"]) if is_whole else []

    def wait_for_voters(self, count: int) -> None:
        expected = [f"kedge-{ordinal}.kedge-peers:8229" for ordinal in range(count)]

        def is_settled() -> bool:
            pod_count = len(self.cluster.get("pods --selector app.kubernetes.io/name=kedge")["items"])
            return pod_count == len(self.traffic.ready_urls()) == count and self.voters() == expected

        self.kubelet.run_until(is_settled, f"{count} voters")

    def assert_intact(self) -> None:
        self.traffic.assert_writes_are_stored()
        assert "libkedge-demo1" in self.cluster.run(f"kedgectl image content {BLOCKED} --type os")
        until(self.try_backup, "the end of the scheduled backup")

    def try_backup(self) -> bool:
        """Returns False while the scheduled backup runs, because a node makes one backup at a time."""
        done = self.cluster.attempt("kedgectl system backups run")
        assert done.returncode == 0 or "[backup_running]" in done.stderr, done.stderr
        return done.returncode == 0

    def scale(self, counts: list[int]) -> None:
        first_process = self.kubelet.process("kedge-0")
        with self.traffic.running():
            for count in counts:
                self.kubelet.rollout(steps("Scale")[0].replace("replicas=5", f"replicas={count}"))
                self.wait_for_voters(count)

        assert self.kubelet.process("kedge-0") is first_process, "scaling restarted a pod"
        self.assert_intact()
        print(f"ok: the cluster scales to {counts}: {len(self.traffic.acknowledged)} of {self.traffic.write_count} writes were")
        print(f"    acknowledged and none is lost; all {self.traffic.review_count} admission responses are right")

    def isolate(self) -> None:
        isolated = "https://kedge-2.kedge-peers:8228"
        unknown = "registry.example.com/shop/unknown:1"
        rule = "kedgectl admission rule set prod default --unknown"
        links = [(0, 2), (1, 2), (2, 0), (2, 1)]
        addresses = list(PEERS.values())
        route = "\n".join(f"ip -n {addresses[start]} route {{0}} blackhole {addresses[end]}" for start, end in links)

        self.cluster.run(route.format("add"))
        self.kubelet.run_until(lambda: not self.cluster.attempt(f"{rule} block").returncode, "a write")
        self.kubelet.run_until(lambda: isolated not in self.traffic.ready_urls(), "the isolated pod to leave")

        path = self.cluster.get("validatingwebhookconfigurations")["items"][0]["webhooks"][0]["clientConfig"]["service"]["path"]
        response = self.cluster.run(f"curl --include --http1.1 --json '{{}}' {isolated}{path}").lower()
        assert " 503 " in response and "connection: close" in response, response
        assert "created" not in {self.traffic.create_pod(unknown) for _ in range(20)}

        self.cluster.run(route.format("delete"))
        self.wait_for_voters(3)
        self.cluster.run(f"{rule} allow")
        print("ok: an isolated node stops admitting images, and returns afterward")

    def scale_down_with_a_stopped_pod(self) -> None:
        self.kubelet.held_pods = {"kedge-2"}
        self.kubelet.process("kedge-2").kill()
        self.kubelet.run_until(lambda: not self.voters(), "an unreachable node")

        self.kubelet.rollout(f"{UPGRADE} --set replicas=1")
        self.wait_for_voters(1)
        self.kubelet.held_pods = set()
        self.kubelet.rollout(f"{UPGRADE} --set replicas=3")
        self.wait_for_voters(3)

        self.cluster.run("kedgectl cluster remove kedge-2 --yes")
        self.wait_for_voters(3)
        self.assert_intact()
        print("ok: a stopped excess pod is removed, and removed pods return with their volumes")

    def lose_the_first_volume_after_kubectl_scale(self) -> None:
        self.kubelet.rollout(f"{UPGRADE} --set replicas=1")
        self.wait_for_voters(1)
        self.kubelet.rollout("kubectl scale statefulset kedge --replicas 3")
        self.wait_for_voters(3)

        self.kubelet.rollout("kubectl delete pvc data-kedge-0 --wait=false; kubectl delete pod kedge-0")
        self.wait_for_voters(3)
        self.assert_intact()
        print("ok: after kubectl scale, the first pod rejoins without its volume")

    def restart(self) -> None:
        self.cluster.run("chmod -R g+rw volumes/*/data")
        with self.traffic.running():
            self.kubelet.rollout("kubectl rollout restart statefulset/kedge; kubectl rollout status statefulset/kedge")
            self.wait_for_voters(3)
        print("ok: admission stays right during a rolling restart on volumes with changed permissions")

    def restart_agents(self) -> None:
        key = re.findall(r"password: (\S+)", self.cluster.run("kedgectl integration add kubernetes"))[0]
        values = "agent.cluster=prod,agent.secret=kedge-agent,agent.tlsSecret=kedge-tls"
        self.kubelet.rollout(f"""kubectl create secret generic kedge-agent --from-literal api-key={key}
            {UPGRADE} --set {values},agent.url=https://kedge-0.kedge-peers:8228
            kubectl rollout status deployment/kedge-agent""")
        self.point_webhook_at("https://kedge-agent.kedge.svc")

        before = set(self.kubelet.running)
        with self.traffic.running():
            self.kubelet.rollout("kubectl rollout restart deployment/kedge-agent; kubectl rollout status deployment/kedge-agent")
            self.kubelet.run_until(lambda: len(before & set(self.kubelet.running)) == 3, "the old agents to stop")

        self.point_webhook_at("https://kedge.kedge.svc:8228")
        print("ok: admission stays right during a rolling restart of the chart's agents")

    def point_webhook_at(self, url: str) -> None:
        self.cluster.run(f"kedgectl admission renew prod --keep-old-key 1h --node {url} --ca ca.pem | kubectl apply -f -")
        self.kubelet.run_until(lambda: not self.traffic.wrong_responses(), "the webhook")

    def reset_password(self) -> None:
        output = "".join(self.kubelet.rollout(step) for step in steps("Reset the administrator's password"))
        self.cluster.env["KEDGE_PASSWORD"] = re.findall(r"new password of admin: (\S+)", output)[0]

        self.wait_for_voters(3)
        assert self.cluster.env["KEDGE_PASSWORD"] not in Path("kedge-0.log").read_text()
        print("ok: the guide resets the password")

    def recover(self) -> None:
        self.kubelet.held_pods = {"kedge-0", "kedge-2"}
        for pod in self.kubelet.held_pods:
            self.kubelet.process(pod).kill()

        survivor = "https://kedge-1.kedge-peers:8228"
        self.kubelet.run_until(lambda: self.cluster.attempt(f"curl --fail {survivor}/readyz").returncode, "no quorum")
        self.kubelet.sync()
        self.kubelet.run_until(lambda: self.traffic.ready_urls() == [survivor], "one endpoint")
        self.kubelet.run_until(lambda: not self.traffic.wrong_responses(), "admission without a quorum")

        self.kubelet.held_pods = set()
        for step in steps("Recover a lost quorum"):
            self.kubelet.rollout(step)
        self.wait_for_voters(3)
        self.assert_intact()
        print("ok: admission works without a quorum, and the guide recovers the cluster from one survivor")

    def restore(self) -> None:
        newest = json.loads(self.cluster.run("kedgectl system backups run -o json"))["backups"][0]["name"]
        self.cluster.run("kedgectl system parameter set after-backup 1")

        # The recovery has created a second cluster, so the backup must be named.
        for step in steps("Restore a backup"):
            if "s3://" in step:
                assert newest in self.cluster.attempt(step).stderr
            self.kubelet.rollout(step.replace("s3://backups/kedge", f"s3://backups/kedge/{newest}"))
        self.wait_for_voters(3)

        assert "not found" in self.cluster.attempt("kedgectl system parameter get after-backup").stderr
        self.assert_intact()
        print("ok: the guide restores a backup from S3")


def check(cluster: Cluster, packages: Path) -> None:
    operations = Operations(cluster, packages)
    ingress = "ingressHost=kedge.example.com,ingressClass=traefik,ingressTlsSecret=kedge-tls"
    operations.install(f"{CHART} --set resources.limits.cpu=2,{ingress}", password_ending="\n")
    until(lambda: not cluster.attempt("kedgectl --url https://kedge.example.com image list").returncode, "the Ingress")
    print("ok: the Ingress reaches nodes with tlsSecret")

    cluster.run("kubectl create quota processors --hard limits.cpu=100")
    operations.scale([3, 5, 3, 1, 3])
    cluster.run("kubectl delete quota processors")
    operations.isolate()
    operations.scale_down_with_a_stopped_pod()
    operations.restart()
    operations.restart_agents()
    operations.reset_password()
    operations.recover()
    operations.restore()

    # Last, because Helm 4 then needs --force-conflicts, which Helm 3 rejects.
    operations.lose_the_first_volume_after_kubectl_scale()


if __name__ == "__main__":
    main(check, __doc__)
