"""Changes a webhook's rule, options and key while pods are being created."""

import dataclasses
import itertools
import json
import threading

from admission import until
from kubernetes_admission import unregister
from kubernetes_rig import AGENT, GOOD, STOPPED, URL, Rig, pod

PODS = "/api/v1/namespaces/shop/pods"
# Pods to create after each step. The API server reloads its webhooks well within that time.
PODS_PER_STEP = 100
RENEW = "admission renew changes --keep-old-key 1h"
RULE = "admission rule set changes default"


@dataclasses.dataclass(frozen=True)
class Attempt:
    image: str
    is_admitted: bool
    is_pinned: bool


class Creator:
    """Creates pods without a pause, alternating between an allowed and a stopped image."""

    def __init__(self, rig: Rig) -> None:
        self.rig = rig
        self.attempts: list[Attempt] = []
        self.is_enforced = False
        self.is_done = threading.Event()
        self.thread = threading.Thread(target=self.create, daemon=True)
        self.thread.start()

    def create(self) -> None:
        for number, image in enumerate(itertools.cycle((GOOD, STOPPED))):
            if self.is_done.is_set():
                return
            status, body = self.rig.ask_api("POST", PODS, pod(f"changes-{number}", image))

            is_admitted = status == 201
            is_pinned = is_admitted and "@" in json.loads(body)["spec"]["containers"][0]["image"]
            self.attempts.append(Attempt(image, is_admitted, is_pinned))

    def stop(self) -> None:
        self.is_done.set()
        self.thread.join()
        self.rig.api_json("DELETE", PODS)


def step(creator: Creator, name: str, commands: list[str], is_enforced: bool, is_pinned: bool) -> None:
    """Runs the commands and applies their output. The flags describe the state after them."""
    rig = creator.rig
    start = len(creator.attempts)
    for command in commands:
        if manifest := rig.ctl(command):
            rig.kubectl("apply -f -", manifest)

    # The pod that is being created may precede the last command.
    changed = len(creator.attempts) + 1
    end = changed + PODS_PER_STEP
    until(lambda: len(creator.attempts) >= end, "the pods", 120)
    attempts = creator.attempts[start:]
    allowed = [attempt for attempt in attempts if attempt.image == GOOD]
    refused_count = sum(not attempt.is_admitted for attempt in allowed)
    checked = attempts if creator.is_enforced else creator.attempts[changed:]
    admitted_count = sum(attempt.is_admitted for attempt in checked if attempt.image == STOPPED)
    creator.is_enforced = is_enforced

    is_right = refused_count == 0 and allowed[-1].is_pinned == is_pinned and not (is_enforced and admitted_count)
    rig.row(name, f"{len(attempts)} pods: {refused_count} allowed pods rejected, {admitted_count} stopped pods admitted", is_right)


def cycle(rig: Rig, title: str, address: str) -> None:
    rig.table(title, "Step", "Result")
    rig.kubectl("apply -f -", rig.ctl(f"admission add changes {address} --ca ca.pem --mode audit --fail-open"))
    for image in (GOOD, STOPPED):
        rig.ctl(f"image add {image} --wait")

    creator = Creator(rig)
    step(creator, "Audit, and preview pinning", [f"{RULE} --pin=dry-run"], is_enforced=False, is_pinned=False)
    is_audit = all(attempt.is_admitted for attempt in creator.attempts)
    rig.row("The audit blocks no pod", "yes" if is_audit else "no", is_audit)

    step(creator, "Enforce", [f"{RULE} --mode policy"], is_enforced=True, is_pinned=False)
    step(creator, "Fail closed", [f"{RENEW} --fail-open=false"], is_enforced=True, is_pinned=False)
    step(creator, "Pin", [f"{RULE} --pin", RENEW], is_enforced=True, is_pinned=True)
    step(creator, "Renew twice", [RENEW, RENEW], is_enforced=True, is_pinned=True)
    step(creator, "Unpin", [f"{RULE} --pin=off", RENEW], is_enforced=True, is_pinned=False)
    creator.stop()

    mutating = rig.kubectl("get mutatingwebhookconfigurations -o jsonpath={..webhooks}").stdout
    rig.row("Mutating webhooks that remain", mutating or "none", not mutating)
    unregister(rig)
    rig.node_json("DELETE", "/kedge/v1/admission/changes")


def measure(rig: Rig) -> None:
    cycle(rig, "Changes while pods are created", f"--node {URL}")

    agent = rig.start_agent("agent-changes", AGENT)
    cycle(rig, "Changes while pods are created, through the agent", f"--node https://127.0.0.1:{AGENT} --agent")
    rig.stop(agent)
