#!/usr/bin/env python3
"""Counts the popular packages whose current release stops a gate without a good reason.

needs: uv, npm, mvn, micromamba, GNU tar, and a directory DATA with:
  pypi.txt, npm.txt      a package name on each line
  maven.txt, conda.txt   a name, the current version, and the version of two years ago if there is one
  tools.txt              an installer of noise_install.py, and then a line of one of these forms
  mirror/                the feeds

WORK keeps the installed packages and the databases between runs. noise.toml has the judgments.
A run with `--part all` and without `--list` updates results/accuracy.md.
"""

import argparse
import re
import tempfile
import tomllib
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from datetime import date, timedelta
from itertools import batched
from pathlib import Path

import results_page
from census import print_row
from noise_install import GROUPS, Age, Package, install_all, read_packages, write_image, write_removal
from noise_scan import Grype, Kedge, Scanner, Stop

# Docker allows 127 layers, and an upgrade needs three for each package.
PACKAGES_PER_IMAGE = 40
JUDGMENTS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())["judgment"]

Stops = dict[Package, set[Stop]]


def scan(scanner: Scanner, layers: dict[Package, list[Path]], work: Path) -> Stops:
    """Each package has its own directory, so several share an image."""

    def scan_batch(batch: tuple[Package, ...]) -> set[Stop]:
        with tempfile.TemporaryDirectory(dir=work) as image:
            write_image([layer for package in batch for layer in layers[package]], Path(image))
            return scanner.scan(Path(image))

    libraries = batched((package for package in layers if package.is_alone), PACKAGES_PER_IMAGE, strict=False)
    batches = [*libraries, *((package,) for package in layers if not package.is_alone)]
    with ThreadPoolExecutor(max_workers=2) as pool:
        found = list(pool.map(scan_batch, batches))

    # A stop without a path concerns the whole image.
    return {
        package: {stop for stop in stops if stop.directory in (package.directory, "")}
        for batch, stops in zip(batches, found, strict=True)
        for package in batch
    }


def verdict(package: Package, stop: Stop) -> str:
    for judgment in JUDGMENTS:
        fields = {"package": str(package), "subject": stop.subject, "cause": stop.cause}
        if all(re.fullmatch(judgment.get(key, ".*"), value) for key, value in fields.items()):
            return str(judgment["verdict"])
    return "unlabelled"


def severe(stops: Stops) -> Stops:
    return {package: {stop for stop in found if stop.is_severe} for package, found in stops.items()}


def is_stopped_falsely(package: Package, stops: set[Stop]) -> bool:
    """A true finding justifies the gate's failure, but neither a gap nor a license verdict."""
    false, true = ({stop.kind for stop in stops if verdict(package, stop) == wanted} for wanted in ("false", "true"))
    return bool(false - true)


def has_false_result(package: Package, stops: set[Stop]) -> bool:
    return any(verdict(package, stop) == "false" for stop in stops)


def print_noise(results: dict[str, Stops], packages: list[Package]) -> None:
    selections = {"All": packages}
    selections |= {f"Part: {part}": [it for it in packages if it.part == part] for part in ("tuning", "aside")}
    selections |= {f"Group: {group}": [it for it in packages if it.group == group] for group in GROUPS}

    def format_counts(selected: list[Package], stops: Stops) -> str:
        tests = (is_stopped_falsely, has_false_result)
        return " / ".join(str(sum(test(package, stops[package]) for package in selected)) for test in tests)

    print("Each cell has the packages that are stopped falsely / that have any false result at the gate.\n")
    print_row("Selection", "Packages", *results)
    print_row("---", *["---:"] * (1 + len(results)))
    for title, selected in selections.items():
        if selected:
            print_row(title, f"{len(selected):,}", *(format_counts(selected, stops) for stops in results.values()))

    for wanted in ("false", "true", "undecided", "unlabelled"):
        counts = [
            sum(verdict(package, stop) == wanted for package, found in stops.items() for stop in found)
            for stops in results.values()
        ]
        print_row(f"Results: {wanted}", "", *(f"{count:,}" for count in counts))
    print()


def findings(stops: Stops) -> set[tuple[Package, str]]:
    """Scanners name a bundled library differently, so only the CVE identifies a finding."""
    return {
        (package, stop.cause)
        for package, found in stops.items()
        for stop in found
        if stop.kind == "finding" and verdict(package, stop) != "false"
    }


def print_older(results: dict[str, Stops]) -> None:
    own = findings(results["kedge"])
    print(f"- Older releases: {len(results['kedge']):,} installed, with {len(own):,} findings.", end="")
    for name, stops in results.items():
        if name != "kedge":
            print(f" {name} has {len(findings(stops)):,}, of which kedge lacks {len(findings(stops) - own):,}.", end="")
    print()


def print_stops(title: str, stops: Stops) -> None:
    for package, found in stops.items():
        for stop in sorted(found):
            judged = verdict(package, stop) if stop.is_severe else "below the gate"
            print(title, judged, package, stop.subject, stop.cause, stop.detail, sep="\t")


def scan_replaced(scanner: Scanner, old: dict[Package, Path], new: dict[Package, Path], work: Path) -> dict[str, Stops]:
    """An upgrade deletes the older release. A copy from another stage only overwrites it, which keeps a JAR."""
    with tempfile.TemporaryDirectory(dir=work) as removals:
        upgrades = {it: [old[it], write_removal(it, Path(removals)), new[it]] for it in old}
        copies = {it: [old[it], new[it]] for it in old if it.installer in ("pypi", "npm")}
        return {"Upgraded": scan(scanner, upgrades, work), "Copied over": scan(scanner, copies, work)}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("kedgectl", "data", "work"):
        parser.add_argument(name, type=Path, metavar=name.upper())
    parser.add_argument("--part", choices=["tuning", "aside", "all"], default="tuning", help="default: tuning")
    parser.add_argument("--baseline", type=Path, help="compare with this earlier kedgectl")
    parser.add_argument("--grype", type=Path, nargs=2, metavar=("PROGRAM", "DATABASE"), help="compare with Grype")
    parser.add_argument("--list", action="store_true", help="list every stop with its verdict")
    return parser.parse_args()


def main() -> None:
    options = parse_arguments()
    work, mirror = options.work.resolve(), options.data.resolve() / "mirror"
    work.mkdir(exist_ok=True)

    packages = [package for package in read_packages(options.data) if options.part in ("all", package.part)]
    new = install_all(packages, Age("current", 0, date.today() + timedelta(days=1)), work)
    old = install_all(list(new), Age("old", 1, date.today() - timedelta(days=730)), work)

    scanners: dict[str, Scanner] = {"kedge": Kedge(options.kedgectl, mirror, work / "kedge")}
    if options.baseline:
        scanners["The baseline"] = Kedge(options.baseline, mirror, work / "baseline")
    if options.grype:
        scanners["Grype"] = Grype(*options.grype)

    current = {name: scan(it, {package: [new[package]] for package in new}, work) for name, it in scanners.items()}
    older = {name: scan(it, {package: [old[package]] for package in old}, work) for name, it in scanners.items()}

    # Only a package whose upgrade removes a stop can show that the earlier layer is still counted.
    fixed = {it: old[it] for it in old if it.installer in ("pypi", "npm") and older["kedge"][it] - current["kedge"][it]}
    left: dict[str, Stops] = defaultdict(dict)
    for title, stops in scan_replaced(scanners["kedge"], fixed, new, work).items():
        left[title] = {package: found - current["kedge"][package] for package, found in stops.items()}

    with results_page.recording("noise", options.kedgectl, options.part == "all" and not options.list):
        if options.baseline:
            print(f"Baseline: {results_page.describe_build(options.baseline)}.\n")
        print_noise({name: severe(stops) for name, stops in current.items()}, list(new))
        print_older(older)
        for title, stops in left.items():
            print(f"- {title} in a later layer: {sum(map(bool, stops.values()))} of {len(stops)} keep an older stop.")

    if options.list:
        for age, results in (("current", current), ("older", older), ("later layer", left)):
            for name, stops in results.items():
                print_stops(f"{age}\t{name}", stops)


if __name__ == "__main__":
    main()
