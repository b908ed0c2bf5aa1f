"""Measures how a node responds to one event: the time until its findings list and verdicts are current, and its CPU time.

The list is polled with `limit=0` until it is current: every 50 ms at first, and after 2.5 s at intervals of 2% of
the elapsed time, up to 1 s. While the node stays busy, the list is then polled every second and the evaluation
counter up to four times a second. The CPU time of these requests is included in the node's CPU time.

An event ends after 3 s without load, if no job is left and no verdict is outdated. Work that the node defers for
longer, such as recording first-seen times, counts toward a later event.
"""

import concurrent.futures
import dataclasses
import json
import time
from collections.abc import Callable
from typing import Any

from estate_client import FINDINGS, WAIT_MAX_S, Client, Node, cpu_seconds

POLL_S = 0.05
# A complete list that keeps the wrong count for this long will not become right.
WRONG_MAX_S = 120
WINDOW_S = 0.25
# More than the admission requests of estate_workloads.py cost.
BUSY_CORES = 0.15
QUIET_S = 3
# Ends an event on a node whose periodic tasks leave no quiet period.
NO_EVALUATION_S = 30


@dataclasses.dataclass(frozen=True)
class Expectation:
    """Describes the findings list after an event."""

    image_count: int
    # None accepts any count.
    finding_count: int | None
    # Set for a feed update, which need not change the count.
    previous_generation: str | None = None

    def is_complete(self, page: Any) -> bool:
        coverage = page["coverage"]
        is_previous = coverage.get("updating") or page["generation"] == self.previous_generation
        return coverage["checked"] == self.image_count and not is_previous

    def is_met(self, page: Any) -> bool:
        return self.is_complete(page) and self.finding_count in (None, page["finding_count"])


@dataclasses.dataclass
class Measurement:
    """Times count from the start of the action, which is `began` on the monotonic clock."""

    began: float
    fewest_images: int
    list_s: float = 0
    # Until the last evaluation, or until the list is current if that is later.
    verdicts_s: float = 0
    # Until the node is idle.
    cpu_s: float = 0
    evaluation_count: int = 0


def has_outdated_verdict(client: Client) -> bool:
    """Releases before 0.18 mark no verdict. They re-evaluate in jobs, which the caller checks."""
    offset = 0
    while offset is not None:
        page = client.get(f"/kedge/v1/assets?sort=name&limit=500&offset={offset}")
        if any(row.get("verdict_outdated") for row in page["rows"]):
            return True
        offset = page.get("next_offset")
    return False


class Observer:
    """Follows one event on a node that is running, or that was just launched."""

    def __init__(self, node: Node, expected: Expectation, is_starting: bool) -> None:
        self.node, self.client, self.expected, self.is_starting = node, Client(node.url), expected, is_starting
        self.first_job = 0 if is_starting else self.client.newest_job()
        self.evaluations_before = 0 if is_starting else self.client.evaluation_count()
        self.cpu_before = 0 if is_starting else self.cpu_s()
        self.result = Measurement(time.monotonic(), expected.image_count)

    def cpu_s(self) -> float:
        return cpu_seconds(self.node.pid())

    def elapsed_s(self) -> float:
        elapsed = time.monotonic() - self.result.began
        if elapsed > WAIT_MAX_S:
            raise SystemExit(f"the findings list or the verdicts are not current after {WAIT_MAX_S} s")
        return elapsed

    def poll(self) -> Any:
        """Returns None if the request fails. That counts as a response without images, except during startup."""
        status, body = self.client.once("GET", f"{FINDINGS}?limit=0")
        if status == 0:
            # The node closes idle connections.
            status, body = self.client.once("GET", f"{FINDINGS}?limit=0")

        page = json.loads(body) if status == 200 else None
        if page or not self.is_starting:
            self.result.fewest_images = min(self.result.fewest_images, page["coverage"]["checked"] if page else 0)
        return page

    def wait_for_list(self, action: concurrent.futures.Future[object]) -> None:
        last_plausible_s = self.elapsed_s()
        while not ((page := self.poll()) and self.expected.is_met(page)):
            self.node.check_running()
            if action.done():
                # Raises the action's error.
                action.result()

            if not (action.done() and page and self.expected.is_complete(page)):
                last_plausible_s = self.elapsed_s()
            elif self.elapsed_s() - last_plausible_s > WRONG_MAX_S:
                raise SystemExit(f"the list has {page['finding_count']} open findings, not {self.expected.finding_count}")

            time.sleep(min(max(self.elapsed_s() / 50, POLL_S), 1))
        self.result.list_s = self.elapsed_s()

    def count_evaluations(self) -> None:
        count = self.client.evaluation_count() - self.evaluations_before
        if count != self.result.evaluation_count:
            self.result.evaluation_count, self.result.verdicts_s = count, self.elapsed_s()

    def wait_until_quiet(self, action: concurrent.futures.Future[object]) -> None:
        started_s = busy_s = polled_s = self.elapsed_s()
        self.count_evaluations()

        while self.elapsed_s() - busy_s < QUIET_S:
            before = self.cpu_s()
            time.sleep(WINDOW_S)
            is_busy = self.cpu_s() - before > WINDOW_S * BUSY_CORES
            # Light work stays below the threshold, and the first quiet window can contain the last evaluation.
            if is_busy or self.elapsed_s() - max(busy_s, self.result.verdicts_s) < 1:
                self.count_evaluations()
            if not is_busy:
                continue

            if self.elapsed_s() - polled_s >= 1:
                if not ((page := self.poll()) and self.expected.is_met(page)):
                    self.wait_for_list(action)
                polled_s = self.elapsed_s()
            busy_s = self.elapsed_s()
            if busy_s - max(started_s, self.result.verdicts_s) > NO_EVALUATION_S:
                break

        self.count_evaluations()

    def wait_for_verdicts(self, action: concurrent.futures.Future[object]) -> None:
        """A quiet node can still have work that is scheduled for later, so the end is confirmed separately."""
        while True:
            self.wait_until_quiet(action)
            used, count = self.cpu_s(), self.result.evaluation_count

            if not ((page := self.poll()) and self.expected.is_met(page)):
                self.wait_for_list(action)
                continue
            if self.client.is_idle(self.first_job) and not has_outdated_verdict(self.client):
                self.count_evaluations()
                if count == self.result.evaluation_count:
                    break

        self.result.cpu_s = used - self.cpu_before
        self.result.verdicts_s = max(self.result.verdicts_s, self.result.list_s)


def measure(node: Node, expected: Expectation, action: Callable[[], object], is_polled: bool = True) -> Measurement:
    """Runs `action`, and waits until the node is idle. Without `is_polled`, polling starts after the action."""
    observer = Observer(node, expected, is_starting=False)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(action)
        if not is_polled:
            running.result()
        observer.wait_for_list(running)
        running.result()

    observer.wait_for_verdicts(running)
    return observer.result


def measure_start(node: Node, expected: Expectation, program: str) -> Measurement:
    """Launches a stopped node, and waits until it is idle."""
    node.launch("up", program=program)
    observer = Observer(node, expected, is_starting=True)

    launched: concurrent.futures.Future[object] = concurrent.futures.Future()
    launched.set_result(None)
    observer.wait_for_list(launched)
    observer.wait_for_verdicts(launched)
    return observer.result
