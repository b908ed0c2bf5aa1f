"""Defines the packages of the generated images. The same image number always gives the same packages.

base         90 Debian packages, or 420 in every fifth image. Both sizes are shared, in 12 monthly versions
framework    300 of 5,000 npm modules, shared in 40 variants
application  30 npm modules
program      a Go program with 40 of 400 modules and the standard library, in another fifth of the images
"""

import functools
import random
from typing import Literal, NamedTuple

TEAMS = 20
SLIM_SOURCES, FULL_SOURCES = 45, 210
MONTHS = 12
NPM_MODULES, GO_MODULES = 5_000, 400
FRAMEWORKS = 40
MODULE_RELEASES = 10
LICENSES = ["MIT", "Apache-2.0", "BSD-3-Clause", "MIT OR GPL-2.0-only", "GPL-3.0-or-later"]
STDLIB = "stdlib"

Ecosystem = Literal["deb", "npm", "golang"]


class Package(NamedTuple):
    ecosystem: Ecosystem
    name: str
    # The name in advisories. A Debian source package builds two binary packages.
    source: str
    # Orders the versions of one package.
    release: int

    @property
    def version(self) -> str:
        plain = version(self.ecosystem, self.source, self.release)
        return f"v{plain}" if self.ecosystem == "golang" and self.name != STDLIB else plain

    @property
    def purl(self) -> str:
        """The package URL without a version, which matches every version."""
        return f"pkg:deb/debian/{self.name}" if self.ecosystem == "deb" else f"pkg:{self.ecosystem}/{self.name}"

    @property
    def license(self) -> str | None:
        return LICENSES[int(self.name[-4:]) % len(LICENSES)] if self.ecosystem == "npm" else None


Layer = tuple[Package, ...]


def version(ecosystem: Ecosystem, source: str, release: int) -> str:
    """Returns a version as advisories spell it."""
    if ecosystem == "deb":
        return f"3.1-2+deb12u{release}"
    return f"1.22.{release}" if source == STDLIB else f"1.{release}.0"


def debian_source(index: int) -> str:
    return f"base-{index:03}"


def npm_module(index: int) -> str:
    return f"part-{index:04}"


def go_module(index: int) -> str:
    return f"example.com/go/module-{index:03}"


def team(number: int) -> str:
    return f"team-{number % TEAMS}"


def repository(number: int) -> str:
    return f"{team(number)}/app-{number:06}"


@functools.cache
def base_layer(source_count: int, month: int) -> Layer:
    sources = map(debian_source, range(source_count))
    return tuple(Package("deb", name, source, month) for source in sources for name in (source, f"lib{source}"))


def sample_modules(rng: random.Random, ecosystem: Ecosystem, count: int) -> Layer:
    name_of, total = (npm_module, NPM_MODULES) if ecosystem == "npm" else (go_module, GO_MODULES)
    names = [name_of(index) for index in rng.sample(range(total), count)]
    return tuple(Package(ecosystem, name, name, rng.randrange(MODULE_RELEASES)) for name in names)


@functools.cache
def framework_layer(variant: int) -> Layer:
    return sample_modules(random.Random(f"framework {variant}"), "npm", 300)


class Layers(NamedTuple):
    base: Layer
    framework: Layer
    application: Layer
    # Empty if the image has no Go program.
    program: Layer


def layers(number: int, build: int = 1) -> Layers:
    """Every tenth build of an application updates one of its npm modules."""
    rng = random.Random(number)
    base = base_layer(FULL_SOURCES if number % 5 == 0 else SLIM_SOURCES, rng.randrange(MONTHS))
    framework = framework_layer(rng.randrange(FRAMEWORKS))

    application = list(sample_modules(rng, "npm", 30))
    for update in range(build // 10):
        index = update % len(application)
        application[index] = application[index]._replace(release=(application[index].release + 1) % MODULE_RELEASES)

    program: Layer = ()
    if number % 5 == 2:
        program = (Package("golang", STDLIB, STDLIB, rng.randrange(MONTHS)), *sample_modules(rng, "golang", 40))

    return Layers(base, framework, tuple(application), program)


def packages(number: int) -> set[Package]:
    """A package version that is in two layers counts once, as in the findings list."""
    return set().union(*layers(number))
