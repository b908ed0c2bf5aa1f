"""Defines the teams, decisions, exceptions and VEX statements of the account, and the findings that they close."""

import dataclasses
import itertools
import json
import random
import urllib.parse
from collections.abc import Iterable, Iterator
from typing import Literal

from estate_advisories import PUBLISHED, Advisories, Advisory, Finding
from estate_client import FINDINGS, Client, wait_until
from estate_images import image
from estate_packages import TEAMS, Package, repository, team

Kind = Literal["decision", "exception", "statement"]
Scope = Literal["account", "team", "repository", "image"]

# Only a decision can have the scope `team`. Decisions come first, because they need a complete findings list.
COUNTS: list[tuple[Kind, Scope, int]] = [
    ("decision", "account", 10),
    ("decision", "team", 40),
    ("decision", "repository", 30),
    ("decision", "image", 20),
    ("exception", "account", 20),
    ("exception", "repository", 50),
    ("exception", "image", 30),
    ("statement", "account", 100),
    ("statement", "image", 200),
]
VEX_STATUSES = ["not_affected", "not_affected", "fixed", "under_investigation"]
REASON = "benchmark"


@dataclasses.dataclass(frozen=True)
class Waiver:
    """Applies to one vulnerability in one package. The scope is relative to the image `number`."""

    kind: Kind
    scope: Scope
    advisory: Advisory
    package: Package
    number: int

    @property
    def vex_status(self) -> str:
        return VEX_STATUSES[self.advisory.number % len(VEX_STATUSES)]

    def closes(self, number: int, package: Package) -> bool:
        if package.name != self.package.name:
            return False
        if self.kind == "statement" and self.vex_status == "under_investigation":
            return False
        if self.scope == "team":
            return team(number) == team(self.number)
        if self.scope == "image" and self.kind == "decision":
            return number == self.number and package == self.package
        return self.scope == "account" or number == self.number


def set_team_rules(client: Client) -> None:
    rules = [{"team": team(number), "repository": f"{team(number)}/*"} for number in range(TEAMS)]
    client.call("PUT", "/kedge/v1/team-rules", {"rules": rules})


def plan(advisories: Advisories, image_count: int) -> list[Waiver]:
    """Each waiver covers an existing finding and has its own vulnerability, so precedence does not matter."""
    rng = random.Random("triage")
    candidates: dict[int, tuple[Advisory, Package, int]] = {}
    for number, findings in advisories.findings(rng.sample(range(image_count), min(image_count, 500))):
        for advisory, package in sorted(findings, key=lambda finding: finding[1]):
            candidates[advisory.number] = advisory, package, number
    for reserved in (advisories.in_every_image, advisories.exploited):
        candidates.pop(reserved.number, None)

    slots = [(kind, scope) for kind, scope, count in COUNTS for _ in range(count)]
    if len(candidates) < len(slots):
        raise SystemExit(f"{image_count} images have too few vulnerabilities for {len(slots)} waivers; use more images")
    chosen = rng.sample(sorted(candidates), len(slots))
    return [Waiver(kind, scope, *candidates[key]) for (kind, scope), key in zip(slots, chosen, strict=True)]


def add_decision(client: Client, waiver: Waiver, action: str) -> None:
    filters = {"vulnerability": waiver.advisory.id, "asset": image(waiver.number).digest}
    filters |= {"package": waiver.package.name, "package_version": waiver.package.version}
    query = urllib.parse.urlencode(filters)
    wait_until(f"{query} selects a finding", lambda: client.get(f"{FINDINGS}?limit=0&{query}")["finding_count"], 120)

    scope = "asset" if waiver.scope == "image" else waiver.scope
    request = {"selection": {"filter": query}, "action": action, "scope": scope, "reason": REASON}
    client.call("POST", "/kedge/v1/decisions", request)


def add_exception(client: Client, waiver: Waiver, registry: str) -> None:
    subject = {"vulnerability": waiver.advisory.id, "package": waiver.package.purl}
    if waiver.scope == "repository":
        subject["repository"] = f"{registry}/{repository(waiver.number)}"
    if waiver.scope == "image":
        subject["image"] = image(waiver.number).digest
    client.call("POST", "/kedge/v1/exceptions", {"subject": subject, "reason": REASON})


def vex_statement(waiver: Waiver) -> dict[str, object]:
    product: dict[str, object] = {"@id": waiver.package.purl}
    if waiver.scope == "image":
        name = repository(waiver.number).split("/")[1]
        product = {"@id": f"pkg:oci/{name}@{image(waiver.number).digest}", "subcomponents": [product]}

    statement: dict[str, object] = {"vulnerability": {"name": waiver.advisory.id}, "products": [product]}
    statement["status"] = waiver.vex_status
    if waiver.vex_status == "not_affected":
        statement["justification"] = "vulnerable_code_not_in_execute_path"
    return statement


def add_vex_document(client: Client, waivers: list[Waiver]) -> None:
    document = {
        "@context": "https://openvex.dev/ns/v0.2.0",
        "@id": "https://vendor.example.com/vex/1",
        "author": "Example Vendor",
        "timestamp": PUBLISHED,
        "version": 1,
        "statements": [vex_statement(waiver) for waiver in waivers],
    }

    stored = json.loads(client.call("POST", "/kedge/v1/vex?name=vendor", document))
    if stored["usable_statement_count"] != len(waivers):
        raise SystemExit(f"the VEX document has unusable statements: {stored['unusable_statements']}")


def apply(client: Client, waivers: list[Waiver], registry: str) -> None:
    actions = itertools.cycle(["accept", "not_affected"])
    for waiver in waivers:
        if waiver.kind == "decision":
            add_decision(client, waiver, next(actions))
        elif waiver.kind == "exception":
            add_exception(client, waiver, registry)

    add_vex_document(client, [waiver for waiver in waivers if waiver.kind == "statement"])


def open_findings(
    findings: Iterable[tuple[int, list[Finding]]], waivers: list[Waiver], excepted: list[Advisory]
) -> Iterator[tuple[int, Advisory, Package]]:
    """Omits the findings that a waiver closes, and all findings of the `excepted` advisories."""
    by_advisory = {waiver.advisory.number: waiver for waiver in waivers}
    excepted_numbers = {advisory.number for advisory in excepted}

    for number, own in findings:
        for advisory, package in own:
            waiver = by_advisory.get(advisory.number)
            if advisory.number not in excepted_numbers and not (waiver and waiver.closes(number, package)):
                yield number, advisory, package
