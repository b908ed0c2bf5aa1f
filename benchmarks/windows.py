#!/usr/bin/env python3
"""Checks real CVE records of Windows Server: earlier versions must be reported, and fixed versions must not.

needs: Python 3.15, git, and:
  RECORDS        a file with one `cve` object of NVD's API 2.0 on each line
  RUNNER_IMAGES  a clone of github.com/actions/runner-images, whose history has real versions with dates

A run without `--failures` updates results/accuracy.md.
"""

import argparse
import hashlib
import json
import re
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import results_page
from census_cases import Json
from census_scan import run, write_nvd, write_syft

BUILDS = {"2016": "14393", "2019": "17763", "2022": "20348", "2025": "26100"}
# Each check, and whether its version must be reported.
CHECKS = {"Below the fix": True, "At the fix": False, "Deployed before": True, "Deployed after": False}

# For each build, the day on which each revision was first deployed.
Deployments = dict[str, dict[int, str]]


@dataclass
class Case:
    record: Json
    release: str
    # The version for each check. Empty if the record names no fixed version.
    versions: dict[str, str]


def read_deployments(clone: Path) -> Deployments:
    command = ["git", "-C", str(clone), "log", "--no-renames", "-p", "-U0", "--format=%x00%cs"]
    log = subprocess.check_output([*command, "--", "images/win*/Windows20*Readme.md"], text=True)

    deployments: Deployments = defaultdict(dict)
    for commit in log.split("\0"):
        for build, revision in re.findall(r"^\+.*OS Version: 10\.0\.(\d+) Build (\d+)", commit, re.MULTILINE):
            if revision != build:
                deployments[build][int(revision)] = commit[:10]
    return deployments


def stated_ends(record: Json, release: str) -> Iterator[list[str]]:
    """Yields the ends of Microsoft's ranges, and then those of NVD's."""
    products = [product for item in record.get("affected", []) for product in item["affectedData"]]
    products = [it for it in products if re.fullmatch(rf"Windows Server {release}( +\(.*)?", it.get("product", ""))]
    yield [entry.get("lessThan", "") for product in products for entry in product["versions"]]

    nodes = [node for configuration in record.get("configurations", []) for node in configuration["nodes"]]
    names = [name for node in nodes for name in node["cpeMatch"] if name["vulnerable"]]
    yield [name.get("versionEndExcluding", "") for name in names if f":windows_server_{release}:" in name["criteria"]]


def case_for(record: Json, release: str, deployments: Deployments) -> Case | None:
    build = BUILDS[release]
    sources = list(stated_ends(record, release))
    vendor, nvd = ([int(it) for it in re.findall(rf"{build}\D+(\d+)", " ".join(ends))] for ends in sources)
    fixes = vendor or nvd
    if not fixes:
        return Case(record, release, {}) if any(sources) else None

    day = record["published"][:10]
    deployed = deployments[build].items()
    revisions = {
        "Below the fix": min(fixes) - 1,
        "At the fix": max(fixes),
        "Deployed before": max((revision for revision, since in deployed if since < day), default=0),
        "Deployed after": min((revision for revision, since in deployed if since > day), default=0),
    }
    return Case(record, release, {check: f"10.0.{build}.{it}" for check, it in revisions.items() if it})


def package(release: str, version: str) -> Json:
    cpe = f"cpe:2.3:o:microsoft:windows_server_{release}:{version}:*:*:*:*:*:*:*"
    return {
        "id": version,
        "type": "binary",
        "name": f"windows-server-{release}",
        "version": version,
        "cpes": [{"cpe": cpe, "source": "declared"}],
    }


def scan(kedgectl: Path, cases: list[Case]) -> set[tuple[str, str]]:
    """Returns the CVE and the version of each finding."""
    versions = {(case.release, version) for case in cases for version in case.versions.values()}
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        write_nvd(work / "feeds", {case.record["id"]: case.record for case in cases})
        write_syft(work / "sbom.json", [package(*version) for version in versions])

        run(kedgectl, work, "db", "update")
        report = json.loads(run(kedgectl, work, "scan", f"sbom:{work}/sbom.json", "-o", "json"))
    return {(finding["vulnerability"], finding["package"]["version"]) for finding in report["findings"]}


def print_row(label: str, cases: list[Case], findings: set[tuple[str, str]]) -> None:
    cells = [label, f"{sum(not case.versions for case in cases):,}"]
    for check in CHECKS:
        reported = [(case.record["id"], case.versions[check]) in findings for case in cases if check in case.versions]
        cells.append(f"{sum(reported):,} of {len(reported):,}")
    print(f"| {' | '.join(cells)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("kedgectl", "records", "runner_images"):
        parser.add_argument(name, type=Path)
    parser.add_argument("--failures", action="store_true", help="list the unexpected results")
    options = parser.parse_args()

    deployments = read_deployments(options.runner_images)
    records = [json.loads(line) for line in options.records.read_text().splitlines()]
    cases = [case for record in records for release in BUILDS if (case := case_for(record, release, deployments))]

    # Findings grow with the square of the period, so each month has its own scan.
    months = defaultdict(list)
    for case in cases:
        if case.versions:
            months[case.record["published"][:7]].append(case)
    findings = {finding for batch in months.values() for finding in scan(options.kedgectl.resolve(), batch)}

    with results_page.recording("windows", options.kedgectl, not options.failures):
        print(f"| Selection | No fixed version | {' | '.join(CHECKS)} |\n{'| --- ' * (len(CHECKS) + 2)}|")
        for release in BUILDS:
            print_row(f"Server {release}", [case for case in cases if case.release == release], findings)

        held_out = [case for case in cases if hashlib.sha256(case.record["id"].encode()).digest()[0] % 3 == 0]
        print_row("Held-out third", held_out, findings)

    for case in cases if options.failures else []:
        for check, version in case.versions.items():
            if ((case.record["id"], version) in findings) != CHECKS[check]:
                print(case.record["id"], case.record["published"][:10], check, version, case.versions["At the fix"])


if __name__ == "__main__":
    main()
