"""The people, pipelines and admission requests of estate_rush.py. Each request goes to a random node."""

import collections
import contextlib
import gzip
import http.client
import itertools
import json
import os
import random
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import estate_workloads as workloads
from estate_client import Client
from estate_images import image
from estate_packages import repository

ANALYSIS_POLL_S = 0.25


class RequestError(Exception):
    pass


class Sample(NamedTuple):
    latency_ms: float
    # Empty if the request succeeded.
    failure: str


def account_client(url: str, account: str) -> Client:
    client = Client(url)
    client.headers["x-anchore-account"] = account
    return client


def request(url: str, account: str, method: str, path: str, body: object = None) -> bytes:
    """Does not retry, so that every failure counts."""
    client = account_client(url, account)
    with contextlib.closing(client.connection):
        status, data = client.once(method, path, body)

    if status // 100 != 2:
        raise RequestError(f"{method} {path}: {status} {data[:160]!r}")
    return data


class Person:
    """A user with a console session."""

    def __init__(self, urls: Sequence[str], account: str, username: str) -> None:
        # Release 0.20 may refuse a new user's sign-in on another node.
        self.urls = urls[:1]
        self.cookie = ""

        user = {"username": username, "password": os.environ["KEDGE_ADMIN_PASSWORD"]}
        Client(urls[0]).call("POST", f"/v2/accounts/{account}/users", user)

        cookies = self.send("POST", "/sign-in", urllib.parse.urlencode(user), 303)
        self.cookie = "; ".join(cookie.split(";")[0] for cookie in cookies)
        self.urls = urls

    def send(self, method: str, path: str, form: str | None, expected_status: int) -> list[str]:
        """Returns the cookies that the response sets."""
        url = random.choice(self.urls)
        headers = {"accept": "text/html", "accept-encoding": "gzip", "origin": url, "cookie": self.cookie}
        if form:
            headers["content-type"] = "application/x-www-form-urlencoded"

        connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=120)
        try:
            connection.request(method, f"/console{path}", form, headers)
            response = connection.getresponse()
            body = response.read()
        except (http.client.HTTPException, OSError) as error:
            raise RequestError(f"{path}: {error!r}") from error
        finally:
            connection.close()

        if response.status != expected_status:
            text = gzip.decompress(body) if response.getheader("content-encoding") else body
            raise RequestError(f"{path}: {response.status} {text[-300:]!r}")
        return response.headers.get_all("set-cookie", [])

    def open(self, path: str) -> None:
        self.send("GET", path, None, 200)


class Webhook:
    """Admits the running images of an account. A denial is a failure, unless its message has `expected_denial`."""

    def __init__(
        self, urls: Sequence[str], account: str, registry: str, running: Sequence[int], expected_denial: str | None
    ) -> None:
        self.expected_denial = expected_denial
        self.urls = urls
        self.account = account
        self.reviews = [workloads.admission_review(registry, number) for number in running]

        webhook = request(urls[0], account, "PUT", f"/kedge/v1/admission/{workloads.CLUSTER}", workloads.RULES)
        self.path = json.loads(webhook)["path"] + "?timeout=10s"

    def admit(self) -> None:
        body = request(random.choice(self.urls), self.account, "POST", self.path, random.choice(self.reviews))

        response = json.loads(body)["response"]
        if response["allowed"]:
            return

        message = response["status"]["message"]
        if self.expected_denial is None or self.expected_denial not in message:
            raise RequestError(f"denied: {message[-160:]}")


class Pipelines:
    """Add new images to an account, and check them."""

    def __init__(self, urls: Sequence[str], account: str, registry: str, first_image: int) -> None:
        self.urls = urls
        self.account = account
        self.registry = registry
        self.numbers = itertools.count(first_image)

    def send(self, method: str, path: str, body: object = None) -> bytes:
        return request(random.choice(self.urls), self.account, method, path, body)

    def run(self) -> None:
        number = next(self.numbers)
        tag = f"{self.registry}/{repository(number)}:1"
        path = f"/v2/images/{image(number).digest}"

        self.send("POST", "/v2/images", {"source": {"tag": {"pull_string": tag}}})
        while (status := json.loads(self.send("GET", path))["analysis_status"]) != "analyzed":
            if status == "analysis_failed":
                raise RequestError(f"the analysis of {tag} failed")
            time.sleep(ANALYSIS_POLL_S)

        self.send("GET", f"{path}/vuln/all")
        self.send("GET", f"{path}/check?detail=true&tag={urllib.parse.quote(tag)}")


class Traffic:
    """Repeats actions concurrently, with random pauses."""

    def __init__(self) -> None:
        self.threads: list[threading.Thread] = []
        self.stopping = threading.Event()
        self.samples: dict[str, list[Sample]] = collections.defaultdict(list)

    def add(self, kind: str, action: Callable[[], None], mean_pause_s: float) -> None:
        self.threads.append(threading.Thread(target=self.repeat, args=(kind, action, mean_pause_s)))

    def repeat(self, kind: str, action: Callable[[], None], mean_pause_s: float) -> None:
        while not self.stopping.wait(random.uniform(0, 2 * mean_pause_s)):
            # A slow request belongs to the phase in which it began.
            samples = self.samples[kind]
            samples.append(timed(action))

    def next_phase(self) -> dict[str, list[Sample]]:
        """Returns the samples of the new phase. They are complete when the traffic has stopped."""
        self.samples = collections.defaultdict(list)
        return self.samples

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        for thread in self.threads:
            thread.start()
        try:
            yield
        finally:
            self.stopping.set()
            for thread in self.threads:
                thread.join()


def timed(action: Callable[[], None]) -> Sample:
    began = time.monotonic()
    failure = ""
    try:
        action()
    except RequestError as error:
        failure = str(error)
    return Sample((time.monotonic() - began) * 1000, failure)
