"""Continuous writes and admission requests, through the endpoints of the chart's Services."""

import contextlib
import json
import threading
import time
from collections.abc import Callable, Iterator

from control_plane import API, Cluster

ALLOWED = "registry.example.com/shop/allowed:1"
BLOCKED = "registry.example.com/shop/blocked:1"
PAUSE_S = 0.2


class Traffic:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.token = cluster.run("cut -d , -f 1 tokens").strip()
        self.write_count = 0
        self.acknowledged: list[str] = []
        self.review_count = 0
        self.wrong_reviews: list[str] = []

    def ready_urls(self) -> list[str]:
        slices = self.cluster.get("endpointslices --selector kubernetes.io/service-name=kedge")["items"]
        endpoints = [endpoint for part in slices for endpoint in part["endpoints"] or []]

        pods = [endpoint["targetRef"]["name"] for endpoint in endpoints if endpoint["conditions"]["ready"]]
        return [f"https://{pod}.kedge-peers:8228" for pod in sorted(pods)]

    def write(self) -> None:
        urls = self.ready_urls()
        if not urls:
            return

        self.write_count += 1
        name = f"write-{self.write_count}"
        url = urls[self.write_count % len(urls)]
        if not self.cluster.attempt(f"kedgectl --url {url} --retries 0 system parameter set {name} 1").returncode:
            self.acknowledged.append(name)

    def create_pod(self, image: str) -> str:
        """Returns the API server's response to a dry run."""
        spec = {"containers": [{"name": "app", "image": image}]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "probe"}, "spec": spec}

        url = f"https://{API}:6443/api/v1/namespaces/default/pods?dryRun=All"
        headers = f"-H 'Authorization: Bearer {self.token}' -H 'Content-Type: application/json'"
        response = json.loads(self.cluster.run(f"curl -sS --cacert ca.pem {headers} -d @- '{url}'", json.dumps(pod)))
        return "created" if response["kind"] == "Pod" else str(response["message"])

    def wrong_responses(self) -> list[str]:
        expected = {ALLOWED: "created", BLOCKED: "CVE-2026-990001"}
        responses = {image: self.create_pod(image) for image in expected}
        return [f"{image}: {text}" for image, text in responses.items() if expected[image] not in text]

    def review(self) -> None:
        self.wrong_reviews += self.wrong_responses()
        self.review_count += 2

    def assert_writes_are_stored(self) -> None:
        assert self.acknowledged, "no write was acknowledged"
        self.cluster.run("xargs -n 1 -P 2 kedgectl system parameter get", "\n".join(self.acknowledged))

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Fails if a pod got a wrong response in the meantime."""
        stop = threading.Event()

        def repeat(request: Callable[[], None]) -> None:
            while not stop.is_set():
                request()
                time.sleep(PAUSE_S)

        threads = [threading.Thread(target=repeat, args=[request]) for request in (self.write, self.review)]
        for thread in threads:
            thread.start()
        try:
            yield
            assert all(thread.is_alive() for thread in threads), "a client has crashed"
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        assert not self.wrong_reviews, self.wrong_reviews
