#!/usr/bin/env python3
"""Generates and measures the table with which kedge recognizes a requirements file without indirect dependencies.

usage: python_dependencies.py generate PROJECTS
       python_dependencies.py measure KEDGECTL DIRECTORY
needs: packaging
env:   PIP_INDEX_URL   an index that serves JSON (PEP 691) and the metadata of wheels (PEP 658)
makes: generate: actors/engines/catalogers/data/python-dependencies.txt
       measure: "Incomplete requirements files" in results/accuracy.md

PROJECTS lists the most downloaded projects, one on each line. `measure` scans each fully pinned requirements.txt below
DIRECTORY by itself, and compares the result with the metadata of the pinned releases.
"""

import argparse
import email
import functools
import io
import json
import os
import re
import shutil
import subprocess
import tempfile
import urllib.error
import urllib.request
import zipfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import results_page
from packaging.requirements import InvalidRequirement, Requirement

TABLE = Path(__file__).parent.parent / "actors/engines/catalogers/data/python-dependencies.txt"
HEADER = "# A project, and DEPENDENCY:VERSION for each dependency that its releases have had since that version.\n"

# `pip freeze` omits these projects.
UNLISTED = {"argparse", "distribute", "pip", "setuptools", "wheel", "wsgiref"}

ENVIRONMENTS = [
    {"python_version": f"3.{minor}", "python_full_version": f"3.{minor}.0", "sys_platform": platform, "platform_system": system, "extra": ""}
    for minor in (9, 12, 15)
    for platform, system in (("linux", "Linux"), ("darwin", "Darwin"), ("win32", "Windows"))
]

DEPENDENCIES_MAX = 3
THREADS = 8
WHEEL_BYTES_MAX = 15 << 20
FIRST_YEAR = "2018"


class Release(NamedTuple):
    version: str
    year: str
    wheel_url: str
    wheel_bytes: int

    def order(self) -> list[int]:
        return [int(number) for number in self.version.split(".")]


def normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def download(url: str, media_type: str = "*/*") -> bytes | None:
    try:
        with urllib.request.urlopen(urllib.request.Request(url, headers={"Accept": media_type}), timeout=120) as response:
            return bytes(response.read())
    except urllib.error.HTTPError:
        return None


@functools.cache
def releases(project: str) -> list[Release]:
    """Returns the final releases with their smallest wheel, newest first."""
    index = download(f"{os.environ['PIP_INDEX_URL'].rstrip('/')}/{project}/", "application/vnd.pypi.simple.v1+json")

    found = {}
    for file in sorted(json.loads(index)["files"] if index else [], key=lambda file: -file.get("size", 0)):
        if match := re.fullmatch(r"[^-]+-(\d+(?:\.\d+)*)-.*\.whl", file["filename"]):
            found[match[1]] = Release(match[1], file.get("upload-time", "")[:4], file["url"], file.get("size", 0))
    return sorted(found.values(), key=Release.order, reverse=True)


def metadata_in_wheel(release: Release) -> bytes | None:
    wheel = download(release.wheel_url) if release.wheel_bytes <= WHEEL_BYTES_MAX else None
    if wheel is None:
        return None

    with zipfile.ZipFile(io.BytesIO(wheel)) as archive:
        return next((archive.read(it) for it in archive.namelist() if re.fullmatch(r"[^/]+\.dist-info/METADATA", it)), None)


@functools.cache
def dependencies(release: Release) -> frozenset[str] | None:
    """Returns the dependencies that apply to every platform and Python version."""
    metadata = download(f"{release.wheel_url}.metadata") or metadata_in_wheel(release)
    if metadata is None:
        return None

    try:
        requirements = [Requirement(line) for line in email.message_from_bytes(metadata).get_all("Requires-Dist", [])]
    except InvalidRequirement:
        return None

    needed = [{normalized(it.name) for it in requirements if not it.marker or it.marker.evaluate(env)} for env in ENVIRONMENTS]
    return frozenset(set.intersection(*needed)) - UNLISTED


def table_row(project: str) -> str | None:
    """Follows the dependencies of the newest release back through the first release of each year."""
    published = releases(project)
    lasting = dependencies(published[0]) if published else None
    if not lasting:
        return None

    since = dict.fromkeys(lasting, published[0])
    for release in sorted({it.year: it for it in published if it.year >= FIRST_YEAR}.values(), key=Release.order, reverse=True):
        if lasting and (needed := dependencies(release)) is not None:
            lasting &= needed
            since |= dict.fromkeys(lasting, release)

    oldest = sorted(since, key=lambda name: (since[name].order(), name))[:DEPENDENCIES_MAX]
    return " ".join([project, *(f"{name}:{since[name].version}" for name in oldest)]) + "\n"


def generate(projects: Path) -> None:
    names = sorted({normalized(name) for name in projects.read_text().split()})
    with ThreadPoolExecutor(THREADS) as pool:
        TABLE.write_text(HEADER + "".join(filter(None, pool.map(table_row, names))))


def is_incomplete(path: Path) -> bool | None:
    """Returns None if the file is not fully pinned, or if missing metadata leaves the answer open."""
    data = path.read_bytes()
    text = data.decode("utf-16" if data.startswith(b"\xff\xfe") else "utf-8-sig", errors="replace")
    lines = [line for line in map(str.strip, text.splitlines()) if line and not line.startswith(("#", "--hash"))]

    pins = [re.match(r"([\w.-]+)(?:\[.*\])? *== *([\w.+]+)(?:$|[ ;\\])", line) for line in lines]
    if not pins or not all(pins):
        return None
    versions = {(normalized(pin[1]), pin[2]) for pin in pins if pin}
    listed = {name for name, _ in versions}

    unknown_count = 0
    for name, version in sorted(versions):
        needed = next((dependencies(it) for it in releases(name) if it.version == version), None)
        if needed and needed - listed:
            return True
        unknown_count += needed is None
    return None if unknown_count > len(versions) / 10 else False


def has_gap(kedgectl: Path, path: Path) -> bool:
    with tempfile.TemporaryDirectory() as work:
        shutil.copy(path, work)
        command = [str(kedgectl), "sbom", "generate", f"dir:{work}", "-o", "json"]
        return b"requirements_incomplete" in subprocess.run(command, capture_output=True, check=True).stdout


def measure(kedgectl: Path, directory: Path) -> None:
    paths = list({path.read_bytes(): path for path in sorted(directory.rglob("requirements.txt"))}.values())
    with ThreadPoolExecutor(THREADS) as pool:
        truths = list(pool.map(is_incomplete, paths))

    counts = Counter((truth, has_gap(kedgectl, path)) for path, truth in zip(paths, truths, strict=True) if truth is not None)
    with results_page.recording("incomplete-requirements", kedgectl):
        print("| Distinct files | Number | With the gap |\n| --- | --- | --- |")
        for name, truth in (("Incomplete", True), ("Complete", False)):
            print(f"| {name} | {counts[truth, True] + counts[truth, False]} | {counts[truth, True]} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("generate").add_argument("projects", type=Path)
    measuring = commands.add_parser("measure")
    measuring.add_argument("kedgectl", type=Path)
    measuring.add_argument("directory", type=Path)
    arguments = parser.parse_args()

    if arguments.command == "generate":
        generate(arguments.projects)
    else:
        measure(arguments.kedgectl, arguments.directory)


if __name__ == "__main__":
    main()
