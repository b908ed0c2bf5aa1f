"""Defines advisories for the packages of estate_packages.py, and computes the findings that a node must report.

An image has about 350 findings on average: 100 in a slim base or 1,000 in a full base, 40 in npm modules, and 50 in
a Go program. Public scan reports have 70 to 150 for slim Debian images. The other numbers are estimates.
"""

import collections
import dataclasses
import random
from collections.abc import Iterable

import estate_packages as packages
from estate_packages import MODULE_RELEASES, MONTHS, SLIM_SOURCES, STDLIB, Ecosystem, Package

SEVERITIES = ["low", "medium", "high", "critical"]
# Advisories of successive Debian source packages that affect at least one monthly version.
SLIM_COUNTS, FULL_COUNTS = [0, 1, 0, 2, 0, 6], [0, 1, 5, 0, 2, 14]
# Most advisories of a Debian source package were fixed before the oldest image was built.
HISTORICAL_COUNT = 25
NPM_COUNT, GO_MODULE_COUNT, STDLIB_COUNT = 1_200, 400, 55
# Only every twelfth npm module has advisories.
NPM_STRIDE = 12
FIRST_NUMBER = 10_000
PUBLISHED = "2025-06-01T00:00:00Z"


@dataclasses.dataclass
class Advisory:
    number: int
    ecosystem: Ecosystem
    source: str
    # The first release that is not affected, or None if there is no fix.
    fixed: int | None
    severity: str
    is_exploited: bool = False
    modified: str = PUBLISHED

    @property
    def id(self) -> str:
        return f"CVE-2025-{self.number}"

    def affects(self, package: Package) -> bool:
        return self.fixed is None or package.release < self.fixed


Finding = tuple[Advisory, Package]


class Advisories:
    """The content of the feeds. estate_feeds.py writes it to a mirror."""

    def __init__(self) -> None:
        self.all: list[Advisory] = []
        self.by_source: dict[str, list[Advisory]] = collections.defaultdict(list)
        # Added to every EPSS score.
        self.score_shift = 0.0

        rng = random.Random("advisories")
        self.add_debian(rng)
        for _ in range(NPM_COUNT):
            self.add_module(rng, "npm", packages.npm_module(rng.randrange(0, packages.NPM_MODULES, NPM_STRIDE)))
        for _ in range(GO_MODULE_COUNT):
            self.add_module(rng, "golang", packages.go_module(rng.randrange(packages.GO_MODULES)))
        for _ in range(STDLIB_COUNT):
            self.add_module(rng, "golang", STDLIB)

        self.in_every_image = self.add("deb", packages.debian_source(0), None, "high")
        self.exploited = self.add("npm", packages.framework_layer(0)[0].name, MODULE_RELEASES, "critical")
        self.exploited.is_exploited = True

    def add(self, ecosystem: Ecosystem, source: str, fixed: int | None, severity: str) -> Advisory:
        advisory = Advisory(FIRST_NUMBER + len(self.all), ecosystem, source, fixed, severity)
        self.all.append(advisory)
        self.by_source[source].append(advisory)
        return advisory

    def add_debian(self, rng: random.Random) -> None:
        for index in range(packages.FULL_SOURCES):
            counts = SLIM_COUNTS if index < SLIM_SOURCES else FULL_COUNTS
            fixes = [rng.randint(1, MONTHS) if rng.random() < 0.5 else None for _ in range(counts[index % len(counts)])]
            for fixed in [*[0] * HISTORICAL_COUNT, *fixes]:
                self.add("deb", packages.debian_source(index), fixed, rng.choices(SEVERITIES, [2, 2, 1, 0])[0])

    def add_module(self, rng: random.Random, ecosystem: Ecosystem, name: str) -> None:
        self.add(ecosystem, name, rng.randrange(1, MODULE_RELEASES), rng.choices(SEVERITIES, [0, 6, 4, 1])[0])

    def score(self, number: int) -> float:
        return round(number % 97 / 1000 + self.score_shift, 5)

    def findings(self, numbers: Iterable[int]) -> Iterable[tuple[int, list[Finding]]]:
        """Yields each image number with its findings, regardless of their state."""
        matches: dict[Package, list[Finding]] = {}
        for number in numbers:
            installed = packages.packages(number)
            for package in installed.difference(matches):
                candidates = self.by_source.get(package.source, [])
                matches[package] = [(advisory, package) for advisory in candidates if advisory.affects(package)]
            yield number, [finding for package in installed for finding in matches[package]]

    def findings_of(self, number: int) -> list[Finding]:
        return dict(self.findings([number]))[number]

    def module_ids(self, count: int) -> list[str]:
        """Returns vulnerabilities of npm modules, for queries that need different arguments."""
        return [advisory.id for advisory in self.all if advisory.ecosystem == "npm"][:count]
