#!/usr/bin/env python3
"""Counts the names in Syft's SBOM for which a `packages/denylist` rule fires. Anchore's policies use these names.

usage: package_names.py KEDGECTL TARGET SBOM [--holdout | --all] [--show]
         TARGET  an image or a directory, as `kedgectl scan` accepts it
         SBOM    Syft's JSON document for it
env:   KEDGE_FEEDS_MIRROR   any feeds, such as .ci/e2e/feeds
makes: Markdown on standard output

A Python package also counts with the spelling in its metadata, which earlier versions of Syft used. A hash puts a name in
the tuning part (70 %, the default) or the holdout. `--show` lists the names that match nothing. A name with a space is left out,
because kedge rejects such a rule.
"""

import argparse
import hashlib
import json
import subprocess
import tempfile
from pathlib import Path

from anchore_vocabulary import policy_with


def read_names(sbom: Path, part: str) -> dict[str, set[str]]:
    """Returns the names by package type."""
    names: dict[str, set[str]] = {}
    for package in json.loads(sbom.read_text())["artifacts"]:
        spellings = {package["name"], package["metadata"]["name"]} if package["type"] == "python" else {package["name"]}

        for name in (it for it in spellings if " " not in it):
            if part in ("all", "holdout" if hashlib.sha256(name.encode()).digest()[0] < 0.3 * 256 else "tuning"):
                names.setdefault(package["type"], set()).add(name)
    return names


def matched(kedgectl: Path, target: str, names: set[str]) -> set[str]:
    policy = policy_with({"gate": "packages", "trigger": "denylist", "params": []})
    [rule] = policy["rule_sets"][0]["rules"]
    policy["rule_sets"][0]["rules"] = [rule | {"id": name, "params": [{"name": "name", "value": name}]} for name in names]

    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        json.dump(policy, file)
        file.flush()
        command = [str(kedgectl), "scan", target, "--policy", file.name, "--quiet", "-o", "json"]
        output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout

    assert output, f"the scan of {target} failed"
    return {name for name in names if json.dumps(f"Package is blacklisted: {name}") in output}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for argument in ("kedgectl", "target", "sbom"):
        parser.add_argument(argument, type=Path)
    parser.add_argument("--show", action="store_true")
    for part in ("holdout", "all"):
        parser.add_argument(f"--{part}", dest="part", action="store_const", const=part, default="tuning")
    arguments = parser.parse_args()

    by_type = read_names(arguments.sbom, arguments.part)
    every_name = {name for names in by_type.values() for name in names}
    targets = (f"sbom:{arguments.sbom}", str(arguments.target))
    results = [matched(arguments.kedgectl, target, every_name) for target in targets]

    print("| Type | Names | Match in the imported SBOM | Match in kedge's analysis |\n| --- | --- | --- | --- |")
    for kind, names in sorted(by_type.items()):
        print(f"| {kind} | {len(names)} | " + " | ".join(str(len(names & result)) for result in results) + " |")

    if arguments.show:
        for target, result in zip(targets, results, strict=True):
            print(f"{target}: {', '.join(sorted(every_name - result))}")


if __name__ == "__main__":
    main()
