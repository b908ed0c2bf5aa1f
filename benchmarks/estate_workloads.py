"""Simulates a Kubernetes cluster that runs every third image: its inventory, and its admission requests."""

import contextlib
import datetime
import json
import threading
import time
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from estate_client import Client, wait_until
from estate_images import image
from estate_packages import TEAMS, repository, team

CLUSTER = "production"
# Coprime to the strides of teams, full bases and Go programs, so that every kind of image runs.
RUNNING_STRIDE = 3
# An Ingress leads to one in this many running images.
EXPOSED_STRIDE = 11
REPLICAS = 2
ADMITTED_IMAGES = 20
REQUESTS_PER_S = 25
CONNECTIONS = 8
# An image without a verdict is denied, which counts as a failed request.
RULES = {"rules": [{"name": "all", "failed": "warn", "unknown": "block"}], "unmatched": "allow"}


def running_images(image_count: int) -> range:
    return range(0, image_count, RUNNING_STRIDE)


def inventory(registry: str, running: Sequence[int]) -> dict[str, Any]:
    """Returns the body for `POST /v2/kubernetes-inventory`, without its timestamp."""
    pods, containers = [], []
    for number in running:
        reference = {"image_tag": f"{registry}/{repository(number)}:1", "image_digest": image(number).digest}
        for replica in range(REPLICAS):
            name = f"app-{number:06}-7d9f8c6b5-x2k4{'bcdf'[replica]}"
            placement = {"node_uid": "worker", "namespace_uid": team(number)}
            pods.append({"uid": name, "name": name, "labels": {"pod-template-hash": "7d9f8c6b5"}, **placement})
            containers.append({"id": name, "name": "app", "pod_uid": name, **reference})

    routings: dict[str, Any] = {team(number): {"unreadable_kinds": [], "routes": []} for number in range(TEAMS)}
    for pod, container in list(zip(pods, containers, strict=True))[::EXPOSED_STRIDE * REPLICAS]:
        route = {"exposure": "exposed", "description": "Ingress", "pod_uids": [pod["uid"]], "images": [container["image_tag"]]}
        routings[str(pod["namespace_uid"])]["routes"].append(route | {"class": ""})

    return {
        "cluster_name": CLUSTER,
        "nodes": [{"uid": "worker", "name": "worker", "arch": "amd64"}],
        "namespaces": [{"uid": name, "name": name, "routing": routing} for name, routing in routings.items()],
        "pods": pods,
        "containers": containers,
    }


def report_inventory(client: Client, registry: str, image_count: int) -> None:
    send_inventory(client, registry, running_images(image_count))


def send_inventory(client: Client, registry: str, running: Sequence[int]) -> None:
    report = inventory(registry, running) | {"timestamp": datetime.datetime.now(datetime.UTC).isoformat()}
    client.call("POST", "/v2/kubernetes-inventory", report)

    path = "/kedge/v1/assets?running=true&limit=1"
    wait_until("the workloads are listed", lambda: client.get(path)["row_count"] == len(running), 120)


def admission_review(registry: str, number: int) -> dict[str, object]:
    container = {"name": "app", "image": f"{registry}/{repository(number)}:1@{image(number).digest}"}
    pod = {"metadata": {"name": f"app-{number:06}", "namespace": team(number)}, "spec": {"containers": [container]}}
    request = {"uid": str(number), "operation": "CREATE", "namespace": team(number), "object": pod}
    return {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}


class Sample(NamedTuple):
    # On the monotonic clock.
    due: float
    latency_ms: float
    is_allowed: bool


class Admission:
    """A webhook that has already admitted each of its images once."""

    def __init__(self, url: str, registry: str, image_count: int) -> None:
        self.url, client = url, Client(url)
        self.path = json.loads(client.call("PUT", f"/kedge/v1/admission/{CLUSTER}", RULES))["path"] + "?timeout=10s"
        self.reviews = [admission_review(registry, number) for number in running_images(image_count)[:ADMITTED_IMAGES]]

        wait_until("the images are admitted", lambda: all(self.is_allowed(client, it) for it in self.reviews), 120)

    def is_allowed(self, client: Client, review: object) -> bool:
        status, body = client.once("POST", self.path, review)
        return status == 200 and bool(json.loads(body)["response"]["allowed"])

    @contextlib.contextmanager
    def requests(self) -> Iterator[list[Sample]]:
        """Sends requests at a fixed rate. Latency counts from the due time, so a stall delays later requests too."""
        samples: list[Sample] = []
        stop, began = threading.Event(), time.monotonic()

        def send(index: int) -> None:
            client = Client(self.url)
            while not stop.wait((due := began + index / REQUESTS_PER_S) - time.monotonic()):
                is_allowed = self.is_allowed(client, self.reviews[index % len(self.reviews)])
                samples.append(Sample(due, (time.monotonic() - due) * 1000, is_allowed))
                index += CONNECTIONS

        threads = [threading.Thread(target=send, args=(index,)) for index in range(CONNECTIONS)]
        for thread in threads:
            thread.start()
        try:
            yield samples
        finally:
            stop.set()
            for thread in threads:
                thread.join()
