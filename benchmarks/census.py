#!/usr/bin/env python3
"""Checks real CVE records of popular programs: affected releases must be reported, and fixed releases must not.

needs: Python 3.15, and a directory DATA with:
  records.jsonl        one `cve` object of NVD's API 2.0 on each line, with `affected` and any `configurations`
  secdb/edge/          main.json and community.json of Alpine's security database
  nvd-data-overrides/, vulndb/, security-wg/, curl-www/, nginx.org/, release-metadata/, release-data/
                       checkouts of these repositories of anchore, bitnami, nodejs, curl, nginx, openssl and
                       endoflife-date on GitHub

A run with `--part all` and without `--product` or `--failures` updates results/accuracy.md.
"""

import argparse
import statistics
import tempfile
import tomllib
from collections import Counter, defaultdict
from collections.abc import Iterable
from pathlib import Path

import results_page
from census_cases import Case, read_cases
from census_scan import MIRRORS, Findings, override_path, scan
from census_sources import numbers

HERE = Path(__file__).resolve().parent
CATALOG = HERE.parent / "actors/engines/products/data/products.toml"
RECENT_YEAR = "2025"

# The findings for each mirror.
Results = dict[str, Findings]


def reported(case: Case, versions: set[str], findings: Findings) -> set[str]:
    return {version for version in versions if (case.product.name, version, case.cve) in findings}


def found_percent(cases: list[Case], findings: Findings) -> float:
    """A record is found only if all its affected releases are reported."""
    return 100 * statistics.mean(reported(case, case.affected, findings) == case.affected for case in cases)


def format_score(cases: list[Case], findings: Findings) -> str:
    fixed_count = sum(len(case.fixed) for case in cases)
    wrong_count = sum(len(reported(case, case.fixed, findings)) for case in cases)
    wrong = f"{100 * wrong_count / fixed_count:.1f}" if fixed_count else "–"
    return f"{found_percent(cases, findings):.1f} / {wrong}"


def print_row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|")


def print_table(heading: str, groups: dict[str, list[Case]], builds: list[Results]) -> None:
    print_row(heading, "Records", *MIRRORS.values())
    print_row("---", *["---:"] * (1 + len(MIRRORS)))
    for name, cases in groups.items():
        if cases:
            scores = [" → ".join(format_score(cases, build[mirror]) for build in builds) for mirror in MIRRORS]
            print_row(name, f"{len(cases):,}", *scores)


def format_counts(names: Iterable[str]) -> str:
    return ", ".join(f"{count:,} {name}" for name, count in Counter(names).most_common()) or "none"


def print_figures(cases: list[Case], builds: list[Results], data: Path) -> None:
    products = defaultdict(list)
    for case in cases:
        products[case.product.name].append(case)

    groups = {
        "All": cases,
        "For tuning": [case for case in cases if case.part == "tuning"],
        "Kept aside": [case for case in cases if case.part == "aside"],
        f"Published since {RECENT_YEAR}": [case for case in cases if case.record["published"] >= RECENT_YEAR],
        "The vendor's record names the product": [case for case in cases if case.is_named],
        "NVD's analysis is in the data": [case for case in cases if case.record.get("configurations")],
        "An override exists": [case for case in cases if override_path(data, case.cve).exists()],
        "Programs": [case for case in cases if case.product.cpes],
        "JARs": [case for case in cases if not case.product.cpes],
    }
    print("Each cell has the percentage of records found / the percentage of fixed releases reported.")
    print("The baseline is before the arrow.\n" if len(builds) > 1 else "")
    print_table("Selection", groups, builds)

    def format_mean(findings: Findings) -> str:
        return f"{statistics.mean(found_percent(group, findings) for group in products.values()):.1f}"

    means = [" → ".join(format_mean(build[mirror]) for build in builds) for mirror in MIRRORS]
    print_row(f"Found, mean of {len(products)} products", "", *means)
    print()
    print_table("Product", products, builds)

    print(f"\n- Checks: {sum(len(case.affected) for case in cases):,} affected releases, ", end="")
    print(f"{sum(len(case.fixed) for case in cases):,} fixed releases.")
    print(f"- Records by source of the expectation: {format_counts(case.source for case in cases)}.")


def print_failures(cases: list[Case], results: Results, data: Path) -> None:
    print()
    for case in cases:
        failures = defaultdict(list)
        for mirror, findings in results.items():
            if missed := case.affected - reported(case, case.affected, findings):
                failures["missed " + " ".join(sorted(missed, key=numbers))].append(mirror)
            if wrong := reported(case, case.fixed, findings):
                failures["reported fixed " + " ".join(sorted(wrong, key=numbers))].append(mirror)

        inputs = ", has analysis" if case.record.get("configurations") else ""
        inputs += ", has override" if override_path(data, case.cve).exists() else ""
        for failure, mirrors in failures.items():
            print(f"{case.product.name} {case.cve} [{' '.join(mirrors)}] {failure} (from {case.source}{inputs})")


def print_kev(catalog: Path) -> None:
    if not catalog.exists():
        print("- KEV products were not checked, because the product catalog is missing.")
        return

    kev = tomllib.loads((HERE / "census_kev.toml").read_text())
    entries = tomllib.loads(catalog.read_text())["product"]
    cataloged = {cpe for entry in entries for cpe in entry.get("cpes", []) + entry.get("aliases", [])}
    detectable = [entry for entry in entries if entry.get("classifier") or entry.get("maven")]
    detected = {cpe for entry in detectable for cpe in entry.get("cpes", []) + entry.get("aliases", [])}

    missing = [name for name, cpe in kev["programs"].items() if cpe not in cataloged]
    name_only = [name for name, cpe in kev["programs"].items() if cpe in cataloged - detected]
    package_count = sum(map(len, kev["packages"].values()))
    print(f"- KEV has {package_count + len(kev['programs'])} products that run in Linux containers. ", end="")
    print(f"{package_count} are packages of a language ecosystem, or have their own cataloger.")
    print(f"- Recognized only by a package record ({len(name_only)}): {', '.join(name_only) or 'none'}.")
    print(f"- Not recognized ({len(missing)}): {', '.join(missing) or 'none'}.")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kedgectl", type=Path, metavar="KEDGECTL")
    parser.add_argument("data", type=Path, metavar="DATA")
    parser.add_argument("--part", choices=["tuning", "aside", "all"], default="tuning", help="default: tuning")
    parser.add_argument("--product", nargs="+", help="check only these products")
    parser.add_argument("--baseline", type=Path, help="compare with this earlier kedgectl")
    parser.add_argument("--failures", action="store_true", help="list the wrong results")
    parser.add_argument("--catalog", type=Path, default=CATALOG, help="read this product catalog")
    parser.add_argument("--keep", type=Path, help="keep the mirrors, databases and SBOMs in this new directory")
    return parser.parse_args()


def main() -> None:
    options = parse_arguments()
    selected = [case for case in read_cases(options.data) if options.part in ("all", case.part)]
    selected = [case for case in selected if not options.product or case.product.name in options.product]
    cases = [case for case in selected if not case.omission]
    if not cases:
        raise SystemExit("no record has an expectation; check DATA, --part and --product")

    with tempfile.TemporaryDirectory() as temporary:
        work = (options.keep or Path(temporary)).resolve()
        builds = [
            {mirror: scan(program, mirror, cases, options.data, work / name / mirror) for mirror in MIRRORS}
            for name, program in (("baseline", options.baseline), ("current", options.kedgectl))
            if program
        ]

    is_complete = options.part == "all" and not options.product and not options.failures
    with results_page.recording("census", options.kedgectl, is_complete):
        if options.baseline:
            print(f"Baseline: {results_page.describe_build(options.baseline)}.\n")
        print_figures(cases, builds, options.data)
        print(f"- Records not measured: {format_counts(case.omission for case in selected if case.omission)}.")
        print_kev(options.catalog)

    if options.failures:
        print_failures(cases, builds[-1], options.data)


if __name__ == "__main__":
    main()
