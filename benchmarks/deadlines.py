#!/usr/bin/env python3
"""Compares the due dates of the preset `bod-26-04` with the published decision table, for real SSVC ratings.

usage: deadlines.py VULNRICHMENT TABLE [COUNT]
         VULNRICHMENT  a checkout of github.com/cisagov/vulnrichment
         TABLE         `data/csv/cisa/cisa_bod_26_04_1_0_0.csv` of github.com/CERTCC/SSVC
         COUNT         the number of random CVEs that are not known to be exploited (default: 1000)
env:   KEDGE, KEDGECTL   the programs
makes: Markdown on standard output

The ratings become records of NVD's API, and each CVE affects a Python package of its own. All known exploited CVEs are added,
so that each row of the table occurs. A node gets the packages twice: in an exposed and in an internal repository.
"""

import argparse
import csv
import json
import os
import random
import sys
from collections import Counter
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parent.parent / ".ci" / "migration"))
from loopback import WORK, Node, wait_until  # noqa: E402

CISA = "134c704f-9b21-4f2e-91b3-4a467353bcc0"
OPTION_NAMES = {"Exploitation": "exploitation", "Automatable": "automatable", "Technical Impact": "technicalImpact"}

Json = dict[str, Any]


@dataclass
class Rating:
    cve: str
    options: dict[str, str]
    kev_date: str | None


def read_rating(path: Path) -> Rating | None:
    containers = json.loads(path.read_text())["containers"].get("adp", [])
    metrics = [metric["other"] for container in containers for metric in container.get("metrics", []) if "other" in metric]
    contents = {metric["type"]: metric["content"] for metric in metrics}
    if "ssvc" not in contents:
        return None

    options = {OPTION_NAMES[name]: value for option in contents["ssvc"]["options"] for name, value in option.items()}
    return Rating(path.stem, options, contents.get("kev", {}).get("dateAdded"))


def write(path: Path, document: Json) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(document))


def write_mirror(mirror: Path, ratings: list[Rating]) -> None:
    records = []
    for number, rating in enumerate(ratings):
        options = [{name: value} for name, value in rating.options.items()]
        metrics = {"ssvcV203": [{"source": CISA, "ssvcData": {"id": rating.cve, "options": options, "version": "2.0.3"}}]}
        records.append({"cve": {"id": rating.cve, "vulnStatus": "Analyzed", "metrics": metrics}})

        affected = {"package": {"ecosystem": "PyPI", "name": rating.cve.lower()}, "versions": ["1.0"]}
        advisory = {"id": f"PYSEC-2026-{number}", "aliases": [rating.cve], "modified": "2026-01-01T00:00:00Z", "affected": [affected]}
        write(mirror / f"osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2026-{number}.json", advisory)

    page = {"resultsPerPage": len(records), "startIndex": 0, "totalResults": len(records), "vulnerabilities": records}
    write(mirror / "services.nvd.nist.gov/rest/json/cves/2.0", page)

    entries = [{"cveID": rating.cve, "dateAdded": rating.kev_date[:10]} for rating in ratings if rating.kev_date]
    catalog = {"count": len(entries), "vulnerabilities": entries}
    write(mirror / "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json", catalog)


def list_findings(ratings: list[Rating]) -> list[Json]:
    os.environ["KEDGE_FEEDS_MIRROR"] = str(WORK / "mirror")
    write_mirror(WORK / "mirror", ratings)
    node = Node("deadlines")

    names = [rating.cve.lower() for rating in ratings]
    components = [{"type": "library", "name": name, "version": "1.0", "purl": f"pkg:pypi/{name}@1.0"} for name in names]
    write(WORK / "sbom.json", {"bomFormat": "CycloneDX", "specVersion": "1.6", "components": components})

    rules = []
    for exposure in ("exposed", "internal"):
        node.run("sbom", "add", WORK / "sbom.json", "--name", exposure, "--version", "1")
        rules += ["--exposure-rule", f"{exposure}:repository={exposure}"]
    node.run("finding", "settings", "--preset", "bod-26-04", "--yes", *rules)

    def page(offset: int) -> Any:
        return node.get("/kedge/v1/findings", "admin", group="finding", limit="500", offset=str(offset))

    wait_until("all findings", lambda: page(0)["row_count"] == 2 * len(ratings))
    return [row for offset in range(0, 2 * len(ratings), 500) for row in page(offset)["rows"]]


def timeline(row: Json, rating: Rating) -> str:
    """Returns the row's deadline in the words of the table."""
    if "due_at" not in row:
        return "fix on system upgrade"

    start = f"{rating.kev_date[:10]}T00:00:00Z" if rating.kev_date else row["first_seen"]
    days = (datetime.fromisoformat(row["due_at"]) - datetime.fromisoformat(start)).total_seconds() / 86400
    return f"{days:g} days" + (" & forensic investigation" if "forensic" in row["due_reason"] else "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("vulnrichment", type=Path)
    parser.add_argument("table", type=Path)
    parser.add_argument("count", type=int, nargs="?", default=1000)
    arguments = parser.parse_args()

    table = {tuple(row[1:5]): row[5] for row in list(csv.reader(arguments.table.read_text().splitlines()))[1:]}
    rated = [rating for path in sorted(arguments.vulnrichment.rglob("CVE-*.json")) if (rating := read_rating(path))]
    others = random.Random(1).sample([rating for rating in rated if not rating.kev_date], arguments.count)
    ratings = {rating.cve: rating for rating in others + [rating for rating in rated if rating.kev_date]}

    totals: Counter[tuple[str, ...]] = Counter()
    matches: Counter[tuple[str, ...]] = Counter()
    for row in list_findings(list(ratings.values())):
        rating = ratings[row["vulnerability"]["id"]]
        flags = ["yes" if flag else "no" for flag in (rating.kev_date, row["asset"]["name"].startswith("exposed"))]
        inputs = (*flags, rating.options["automatable"].lower(), rating.options["technicalImpact"].lower())

        totals[inputs] += 1
        matches[inputs] += timeline(row, rating) == table[inputs]

    print("| Ratings | Known exploited | Rows of the table | Findings | With the expected deadline |\n| --- | --- | --- | --- | --- |")
    print(f"| {len(ratings)} | {len(ratings) - len(others)} | {len(totals)} | {totals.total()} | {matches.total()} |")
    sys.exit(matches != totals)


if __name__ == "__main__":
    main()
