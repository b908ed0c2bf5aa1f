#!/usr/bin/env python3
"""Measures whether Conda packages are matched with the advisories of their own projects on PyPI.

usage: conda_names.py KEDGECTL MAPPING PROJECTS

MAPPING is conda-forge's compressed_mapping.json from prefix-dev/parselmouth. PROJECTS lists the projects that have
advisories, one on each line: the directories below vulns/ in pypa/advisory-database. Each project gets one advisory, and
every Conda package is scanned without a build string. Updates results/accuracy.md.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

import results_page


def normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def is_kept_aside(package: str) -> bool:
    return hashlib.sha256(package.encode()).digest()[0] % 3 == 0


def matched_projects(kedgectl: str, packages: list[str], projects: list[str], work: Path) -> dict[str, set[str]]:
    """Returns the projects whose advisories each package gets."""
    advisories = {f"PYSEC-2030-{number}": project for number, project in enumerate(projects)}
    directory = work / "mirror/osv-vulnerabilities.storage.googleapis.com/PyPI"
    directory.mkdir(parents=True)
    for advisory, project in advisories.items():
        affected = {"package": {"ecosystem": "PyPI", "name": project}, "versions": ["1.0"]}
        (directory / f"{advisory}.json").write_text(json.dumps({"id": advisory, "affected": [affected]}))

    components = [{"type": "library", "name": name, "version": "1.0", "purl": f"pkg:conda/{name}@1.0"} for name in packages]
    sbom = work / "sbom.json"
    sbom.write_text(json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": components}))

    environment = os.environ | {"KEDGE_FEEDS_MIRROR": str(work / "mirror"), "KEDGE_DB_DIR": str(work / "db")}
    subprocess.run([kedgectl, "db", "update", "--driver", "osv"], env=environment, check=True, stdout=subprocess.DEVNULL)
    output = subprocess.check_output([kedgectl, "scan", f"sbom:{sbom}", "-o", "json"], env=environment)

    matched: dict[str, set[str]] = defaultdict(set)
    for finding in json.loads(output)["findings"]:
        matched[finding["package"]["name"]].add(advisories[finding["vulnerability"]])
    return matched


def main(kedgectl: str, mapping_path: str, projects_path: str) -> None:
    projects = {normalized(name) for name in Path(projects_path).read_text().split()}
    mapping = json.loads(Path(mapping_path).read_text())
    expected = {package: {normalized(name) for name in names or []} & projects for package, names in mapping.items()}

    with tempfile.TemporaryDirectory() as work:
        matched = matched_projects(kedgectl, list(expected), sorted(projects), Path(work))

    print("| Part | Packages | With advisories | Matched | Matched with a project that the mapping lacks |")
    print("| --- | --- | --- | --- | --- |")
    for part, packages in (("All", list(expected)), ("Kept aside", list(filter(is_kept_aside, expected)))):
        affected = [name for name in packages if expected[name]]
        missed = [name for name in affected if not expected[name] & matched[name]]
        extra = [name for name in packages if matched[name] - expected[name]]

        print(f"| {part} | {len(packages):,} | {len(affected)} | {len(affected) - len(missed)} | {len(extra)} |")
        print(f"{part}: missed {missed}, extra {extra}", file=sys.stderr)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    with results_page.recording("conda_names", sys.argv[1]):
        main(*sys.argv[1:])
