#!/usr/bin/env python3
"""Sets each environment variable of Grype, Trivy and botocore, and counts those that kedgectl handles silently.

A variable is reported if kedgectl names it in a message, and applied if `kedgectl help environment` lists it. The
silent ones are printed to standard error for review. No command connects to anything.

usage: foreign_settings.py KEDGECTL GRYPE TRIVY BOTOCORE   BOTOCORE is the directory of that Python package
"""

import re
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

import results_page

TRIVY_COMMANDS = ["image", "fs", "rootfs", "repo", "sbom"]
# Both commands stop after reading their environment, because an argument is missing.
SCAN = ["scan", "sbom:missing.json"]
AGENT = ["agent", "ecs"]


def run(home: str, command: list[str], variable: str | None = None) -> str:
    environment = {"HOME": home, "KEDGE_FEEDS_MIRROR": home, "AWS_EC2_METADATA_DISABLED": "true"}
    if variable:
        environment.setdefault(variable, "1")

    result = subprocess.run(command, env=environment, cwd=home, capture_output=True, text=True, timeout=60)
    return result.stdout + result.stderr


def populations(home: str, grype: str, trivy: str, botocore: str) -> dict[str, set[str]]:
    trivy_help = "".join(run(home, [trivy, command, "--help"]) for command in TRIVY_COMMANDS)
    flags = re.findall(r"^ +(?:-\w, )?--([a-z-]+)", trivy_help, re.MULTILINE)
    source = "".join(path.read_text() for path in Path(botocore).glob("*.py"))

    return {
        "Grype": set(re.findall(r"GRYPE_\w+", run(home, [grype, "config"]))),
        "Trivy": {f"TRIVY_{flag.upper().replace('-', '_')}" for flag in flags},
        "botocore": set(re.findall(r"['\"]((?:AWS|BOTO)_[A-Z0-9_]+)['\"]", source)),
    }


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    kedgectl, grype, trivy, botocore = (str(Path(argument).resolve()) for argument in sys.argv[1:])

    with results_page.recording("foreign-settings", kedgectl), tempfile.TemporaryDirectory() as home:
        applied = set(re.findall(r"\w+", run(home, [kedgectl, "help", "environment"])))
        print("| Tool | Variables | Applied | Reported | Silent |\n| --- | --- | --- | --- | --- |")

        for tool, names in populations(home, grype, trivy, botocore).items():
            command = [kedgectl, *(AGENT if tool == "botocore" else SCAN)]
            counts: Counter[str] = Counter()
            for name in sorted(names):
                if name in applied:
                    kind = "applied"
                else:
                    kind = "reported" if f"{name} is " in run(home, command, name) else "silent"

                counts[kind] += 1
                if kind == "silent":
                    print(f"silent: {name}", file=sys.stderr)

            print(f"| {tool} | {len(names)} | {counts['applied']} | {counts['reported']} | {counts['silent']} |")


if __name__ == "__main__":
    main()
