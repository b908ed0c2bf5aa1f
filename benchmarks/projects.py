#!/usr/bin/env python3
"""Compares pull request gates, dependency paths and `kedgectl fix` with the package managers of real repositories.

usage: projects.py gates|paths|fix KEDGECTL CLONES [NAME…]
       projects.py speed KEDGECTL CLONES EARLIER_KEDGECTL
env:   MAVEN_URL   the address of Maven Central or of a mirror
needs: the tools in projects_tools.py. CLONES has a clone of each repository in projects.toml, which this script resets.

The packages are real, and the advisories are invented. With names, the results page is not updated.
"""

import json
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import tomllib
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import results_page
from projects_tools import ROOT, TOOLS, Edges, Package, Tool, python_name, shell

COMMIT_COUNT = 60
FIXED_PACKAGE_COUNT = 4
TIMED_PAIRS = 31
RELEASE = re.compile(r"v?\d+(\.\d+)*(\.Final)?")

Advisory = tuple[str, dict[str, Any]]  # A package's name, and its affected versions as in OSV.


@dataclass
class Repository:
    path: Path
    tool: Tool
    settings: dict[str, Any]

    def check_out(self, commit: str) -> None:
        shell(f"git checkout -qf {commit} && git clean -qfdx", self.path)

    def package(self) -> str:
        """A project's own package gets no advisory, because a package manager does not list it."""
        return str(self.settings.get("package", self.path.name))

    def flags(self, resolves: bool = True) -> list[str]:
        excluded = [f"--exclude={pattern}" for pattern in ["./.github", *self.settings.get("exclude", [])]]
        fetches = resolves and self.settings["tool"] == "maven"
        return excluded + [f"--fetch-poms={os.environ['MAVEN_URL']}"] * fetches


def kedgectl(*arguments: str | Path, directory: Path | None = None) -> subprocess.CompletedProcess[str]:
    """Hides the local Maven repository, which has the POMs that Maven has downloaded."""
    environment = {**os.environ, "MAVEN_OPTS": "-Dmaven.repo.local=/nonexistent"}
    return subprocess.run([sys.argv[2], *arguments], cwd=directory, env=environment, text=True, capture_output=True,
                          stdin=subprocess.DEVNULL)


@contextmanager
def database(ecosystem: str, advisories: Iterable[Advisory]) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as work:
        feed = Path(work, "feeds/osv-vulnerabilities.storage.googleapis.com", ecosystem)
        feed = Path(work, "feeds/vuln.go.dev/ID") if ecosystem == "Go" else feed
        feed.mkdir(parents=True)

        for number, (name, versions) in enumerate(advisories):
            identifier = f"GO-2030-{number}" if ecosystem == "Go" else f"GHSA-2030-test-{number:04}"
            record = {"id": identifier, "modified": "2024-01-01T00:00:00Z", "database_specific": {"severity": "HIGH"},
                      "affected": [{"package": {"ecosystem": ecosystem, "name": name}, **versions}]}
            (feed / f"{identifier}.json").write_text(json.dumps(record))

        os.environ.update(KEDGE_DB_DIR=f"{work}/db", KEDGE_FEEDS_MIRROR=f"{work}/feeds")
        kedgectl("db", "update")
        yield


def exactly(packages: Iterable[Package]) -> list[Advisory]:
    """Returns one advisory for each version, so that a gate must fail exactly if a project gains a version."""
    return [(name, {"versions": [version.removeprefix("v")]}) for name, version in sorted(packages)]


def listed(repository: Repository) -> list[dict[str, Any]]:
    """Returns the packages that kedge lists, except the project itself."""
    done = kedgectl("sbom", "generate", "dir:.", "-o", "kedge-json", *repository.flags(), directory=repository.path)
    packages = json.loads(done.stdout)["packages"]
    return [it for it in packages if it["version"] and "repository_url" not in it["purl"] and it["name"] != repository.package()]


def gate(repository: Repository, *flags: str) -> subprocess.CompletedProcess[str]:
    return kedgectl("scan", "dir:.", "--fail-on", "unknown", "-o", "grouped", *flags, directory=repository.path)


def history(repository: Repository) -> tuple[dict[str, set[Package] | None], set[Package]]:
    """Returns what each commit ships, or None if its tool fails, and every package that the tool or kedge lists."""
    assert repository.tool.shipped
    commits = shell(f"git rev-list --first-parent -n {COMMIT_COUNT + 1} {repository.settings['commit']}", repository.path)
    by_files: dict[str, set[Package] | None] = {}
    shipped = {}
    known: set[Package] = set()

    for commit in reversed(commits.split()):
        patterns = " ".join(f"'*{name}'" for name in repository.tool.files)
        repository.check_out(commit)
        files = shell(f"git ls-files --stage {patterns}", repository.path)

        if files not in by_files:
            known |= {(it["name"], it["version"]) for it in listed(repository)}
            try:
                by_files[files] = {it for _, it in repository.tool.shipped(repository.path) if it[0] != repository.package()}
            except subprocess.CalledProcessError as error:
                print(f"{commit}: {(error.stdout + error.stderr)[-300:]}", file=sys.stderr)
                by_files[files] = None

        shipped[commit] = by_files[files]
        known |= by_files[files] or set()
    return shipped, known


def replay(repository: Repository, resolves: bool, shipped: dict[str, set[Package] | None]) -> Counter[str]:
    counts: Counter[str] = Counter()

    for (base, before), (commit, after) in zip(shipped.items(), list(shipped.items())[1:], strict=False):
        if before is None or after is None:
            continue
        repository.check_out(commit)
        done = gate(repository, "--baseline", base, *repository.flags(resolves))

        adds = bool(after - before)
        outcome = {"commits": True, "adding": adds, "wrong passes": adds and not done.returncode,
                   "false failures": not adds and bool(done.returncode), "gaps": done.returncode == 1}
        counts.update(name for name, applies in outcome.items() if applies)
        if adds != bool(done.returncode):
            print(f"{commit} adds {sorted(after - before)}:\n{done.stdout[-500:]}", file=sys.stderr)
    return counts


def gates(repositories: dict[str, Repository]) -> None:
    columns = ["commits", "adding", "wrong passes", "false failures", "gaps"]
    print("| Repository | Tool | Commits | That add a version | Wrong passes | False failures | Exit code 1 |")
    print("| --- " * 7 + "|")

    for name, repository in repositories.items():
        if not repository.tool.shipped:
            continue
        shipped, known = history(repository)
        tool = repository.settings["tool"]
        modes = {"maven, `--fetch-poms`": True, "maven, unresolved": False} if tool == "maven" else {tool: True}

        with database(repository.tool.ecosystem, exactly(known)):
            for mode, resolves in modes.items():
                counts = replay(repository, resolves, shipped)
                print(f"| {name} | {mode} | " + " | ".join(str(counts[column]) for column in columns) + " |", flush=True)


def printed_paths(text: str) -> dict[Package, list[str]]:
    """Reads the names after `via` in the default output, which wraps long lines."""
    paths = {}

    for block in re.finditer(r"^  (\S+)\s+(\S+)\s+\(.*\n(?:    via ((?:.*\n)(?:        .*\n)*))?", text, re.MULTILINE):
        paths[block[1], block[2]] = "".join((block[3] or "").split()).split(">") if block[3] else []
    return paths


def is_shortest_path(edges: Edges, names: list[str], package: Package) -> bool:
    def step(parents: set[Package]) -> set[Package]:
        return {child for parent, child in edges if parent in parents}

    followed = {ROOT}
    reached = {ROOT}
    for name in names:
        followed = {it for it in step(followed) if python_name(it[0]) == python_name(name)}
        reached |= step(reached)
    return package in step(followed) and package not in reached


def paths(repositories: dict[str, Repository]) -> None:
    print("| Repository | Tool | Packages | Same path |\n| --- | --- | --- | --- |")

    for name, repository in repositories.items():
        if not repository.tool.graph:
            continue
        repository.check_out(repository.settings["commit"])
        edges = repository.tool.graph(repository.path)
        packages = {package for _, package in edges}

        repository.check_out("HEAD")
        with database(repository.tool.ecosystem, exactly(packages)):
            printed = printed_paths(gate(repository, *repository.flags()).stdout)

        wrong = [it for it in packages if it not in printed or not is_shortest_path(edges, printed[it], it)]
        for package in sorted(wrong):
            print(f"{name}: {package} via {printed.get(package)}", file=sys.stderr)
        print(f"| {name} | {repository.settings['tool']} | {len(packages)} | {len(packages) - len(wrong)} |", flush=True)


def numbers(version: str) -> list[int]:
    return [int(part) for part in re.findall(r"\d+", version)]


def series(version: str) -> list[int]:
    parts = numbers(version)
    return parts[:1] if parts[0] else parts[:2]


def later_releases(repository: Repository, name: str, version: str) -> list[str]:
    try:
        versions = repository.tool.versions(name)
    except subprocess.CalledProcessError:
        return []
    return sorted((it for it in versions if RELEASE.fullmatch(it) and numbers(it) > numbers(version)), key=numbers)


def next_advisories(repository: Repository, names: list[str] | None) -> list[Advisory]:
    """Returns advisories that the next release fixes: for these packages, or for random ones of the same series."""
    runtime = [(it["name"], it["version"]) for it in listed(repository) if not it.get("development")]
    runtime = sorted(it for it in runtime if RELEASE.fullmatch(it[1]) and (names is None or it[0] in names))
    random.Random(1).shuffle(runtime)

    advisories: dict[str, dict[str, Any]] = {}
    for name, version in runtime:
        later = later_releases(repository, name, version)
        if later and (names or len(later) > 1 and series(later[0]) == series(version)):
            events = [{"introduced": version.removeprefix("v")}, {"fixed": later[0].removeprefix("v")}]
            advisories[name] = {"ranges": [{"type": "SEMVER" if repository.tool.ecosystem == "Go" else "ECOSYSTEM", "events": events}]}
        if len(advisories) == FIXED_PACKAGE_COUNT:
            break
    return list(advisories.items())


def succeeds(command: str, directory: Path) -> str:
    try:
        shell(command, directory)
    except subprocess.CalledProcessError as error:
        print(f"{directory.name}: {command}\n{(error.stdout + error.stderr)[-900:]}", file=sys.stderr)
        return "fails"
    return "passes"


def build(repository: Repository) -> str:
    """Installs and checks a copy, so that the next scan sees no installed package."""
    with tempfile.TemporaryDirectory() as work:
        copy = Path(shutil.copytree(repository.path, Path(work, repository.path.name), symlinks=True))
        return f"{succeeds(repository.tool.install, copy)} | {succeeds(repository.settings['check'], copy)}"


def fix(repositories: dict[str, Repository]) -> None:
    print("| Repository | Tool | Run | Advisories | Left | Gate as predicted | Frozen install | Check |\n" + "| --- " * 8 + "|")

    for name, repository in repositories.items():
        if "check" not in repository.settings:
            continue
        repository.check_out(repository.settings["commit"])
        start = f"| {name} | {repository.settings['tool']} |"
        print(f"{start} before | | | | {build(repository)} |", flush=True)

        names = None
        for run in ("first", "second"):
            advisories = next_advisories(repository, names)
            names = [name for name, _ in advisories]
            if not advisories:
                break

            with database(repository.tool.ecosystem, advisories):
                flags = ["--fail-on", "unknown", "--apply", *repository.flags()] + ["--allow-major"] * (run == "second")
                done = kedgectl("fix", *flags, directory=repository.path)
                confirmed = gate(repository, *repository.flags())

            print(done.stdout.split("\n--- a/")[0], done.stderr[-300:], shell("git diff --stat", repository.path), file=sys.stderr)
            left = len(printed_paths(confirmed.stdout))
            agrees = "yes" if done.returncode == confirmed.returncode else "no"
            print(f"{start} {run} | {len(advisories)} | {left} | {agrees} | {build(repository)} |", flush=True)


def speed(repositories: dict[str, Repository]) -> None:
    def seconds(program: str, path: Path) -> float:
        started = time.monotonic()
        subprocess.run([program, "scan", f"dir:{path}", "--offline"], capture_output=True, check=True)
        return time.monotonic() - started

    print("| Repository | Earlier, ms | Now, ms | Ratio |\n| --- | --- | --- | --- |")
    for name, repository in repositories.items():
        repository.check_out(repository.settings["commit"])
        packages = sorted((it["name"], it["version"]) for it in listed(repository))

        with database(repository.tool.ecosystem, exactly(packages[::10])):
            pairs = [(seconds(sys.argv[4], repository.path), seconds(sys.argv[2], repository.path)) for _ in range(TIMED_PAIRS)]
        times = [f"{1000 * statistics.median(side):.0f}" for side in zip(*pairs, strict=True)]
        print(f"| {name} | {' | '.join(times)} | {statistics.median(now / earlier for earlier, now in pairs):.2f} |", flush=True)


def main() -> None:
    measurements = {"gates": gates, "paths": paths, "fix": fix, "speed": speed}
    if len(sys.argv) < 4 or sys.argv[1] not in measurements:
        sys.exit(__doc__)

    names = [] if sys.argv[1] == "speed" else sys.argv[4:]
    entries = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    repositories = {name: Repository(Path(sys.argv[3], name).resolve(), TOOLS[settings["tool"]], settings)
                    for name, settings in entries.items() if name in names or not names}

    with results_page.recording(f"projects-{sys.argv[1]}", sys.argv[2], is_valid=not names):
        measurements[sys.argv[1]](repositories)


if __name__ == "__main__":
    main()
