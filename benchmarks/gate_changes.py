#!/usr/bin/env python3
"""Lists the targets whose gate result differs between two builds of kedgectl.

usage: gate_changes.py OLD KEDGECTL TARGETS
env:   KEDGE_FEEDS_MIRROR   the vulnerability data for both builds
makes: a Markdown table on standard output, and "Changes of gate results" in results/accuracy.md

Each directory in TARGETS is an OCI layout or a checkout. Both builds scan it with `--fail-on high`, each with a
database of its own.
"""

import argparse
import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

import results_page


class Result(NamedTuple):
    exit_code: int
    gaps: set[str]
    findings: set[str]


def is_image(target: Path) -> bool:
    return (target / "oci-layout").exists()


def scan(program: Path, home: Path, target: Path) -> Result:
    scheme = "oci-dir" if is_image(target) else "dir"
    command = [str(program), "scan", f"{scheme}:{target}", "--fail-on", "high", "-o", "json"]
    environment = {"HOME": str(home), "KEDGE_FEEDS_MIRROR": os.environ["KEDGE_FEEDS_MIRROR"]}

    process = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    if not process.stdout:
        raise SystemExit(f"{program} failed to scan {target}: {process.stderr}")
    report = json.loads(process.stdout)

    gaps = {f"`{it['code']}` {it['place']}".strip() for it in report["problems"] if it["severity"] != "info"}
    findings = {f"{it['vulnerability']} {it['package']['id']}" for it in report["findings"]}
    return Result(process.returncode, gaps, findings)


def row(name: str, old: Result, new: Result) -> str:
    gaps = ", ".join(sorted(new.gaps - old.gaps))
    added = len(new.findings - old.findings)
    lost = len(old.findings - new.findings)
    return f"| {name} | {old.exit_code} | {new.exit_code} | {added} | {lost} | {gaps} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", type=Path)
    parser.add_argument("kedgectl", type=Path)
    parser.add_argument("targets", type=Path)
    arguments = parser.parse_args()

    targets = sorted(arguments.targets.iterdir())
    images = sum(map(is_image, targets))

    with results_page.recording("gate-changes", arguments.kedgectl), tempfile.TemporaryDirectory() as work:
        results = {
            target.name.replace("+", "/"): (scan(arguments.old, Path(work, "old"), target), scan(arguments.kedgectl, Path(work, "new"), target))
            for target in targets
        }
        passed = [new for old, new in results.values() if old.exit_code == 0]
        failing = sum(new.exit_code != 0 for new in passed)

        print(f"Targets: {len(targets) - images} repositories and {images} images. {len(passed)} passed before, and {failing} of them no longer do.\n")
        print("| Changed target | Exit code before | Exit code now | New findings | Lost findings | New gaps |")
        print("| --- | --- | --- | --- | --- | --- |")
        for name, (old, new) in results.items():
            if old != new:
                print(row(name, old, new))


if __name__ == "__main__":
    main()
