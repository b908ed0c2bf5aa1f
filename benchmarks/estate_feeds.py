"""Writes advisories as a feed mirror, in the formats of Debian, OSV, the Go vulnerability database, EPSS and KEV."""

import collections
import gzip
import io
import json
import pathlib
import zipfile
from typing import Any

from estate_advisories import FIRST_NUMBER, PUBLISHED, Advisories, Advisory
from estate_packages import MONTHS, STDLIB, version

OSV = "osv-vulnerabilities.storage.googleapis.com"
# Texts have a realistic length, because a node stores them and copies them into verdicts.
SENTENCE = "Generated for a benchmark: missing input validation allows a remote attacker to exhaust memory. "
IMPACTS = {"medium": "C:L/I:N/A:N", "high": "C:N/I:N/A:H", "critical": "C:H/I:H/A:H"}


def debian_tracker(advisories: list[Advisory]) -> bytes:
    tracker: dict[str, dict[str, object]] = collections.defaultdict(dict)
    for advisory in advisories:
        latest = version("deb", advisory.source, MONTHS)
        release = {"status": "open", "urgency": advisory.severity, "repositories": {"bookworm": latest}}
        if advisory.fixed is not None:
            release |= {"status": "resolved", "fixed_version": version("deb", advisory.source, advisory.fixed)}
        tracker[advisory.source][advisory.id] = {"description": SENTENCE * 4, "releases": {"bookworm": release}}
    return json.dumps(tracker).encode()


def github_record(advisory: Advisory) -> dict[str, Any]:
    events = [{"introduced": "0"}]
    if advisory.fixed is not None:
        events.append({"fixed": version(advisory.ecosystem, advisory.source, advisory.fixed)})

    package = {"ecosystem": "npm" if advisory.ecosystem == "npm" else "Go", "name": advisory.source}
    return {
        "id": f"GHSA-xxxx-{advisory.number // 10_000:04}-{advisory.number % 10_000:04}",
        "aliases": [advisory.id],
        "published": PUBLISHED,
        "modified": advisory.modified,
        "summary": f"Denial of service in {advisory.source}",
        "details": SENTENCE * 12,
        "severity": [{"type": "CVSS_V3", "score": f"CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/{IMPACTS[advisory.severity]}"}],
        "affected": [{"package": package, "ranges": [{"type": "SEMVER", "events": events}]}],
    }


def go_record(advisory: Advisory) -> dict[str, Any]:
    """Real records have no rating. These keep one, because releases before 0.18 do not read it from the GitHub alias."""
    record = github_record(advisory)
    record |= {"id": f"GO-2025-{advisory.number}", "aliases": [advisory.id, record["id"]]}

    path = "net/http" if advisory.source == STDLIB else advisory.source
    record["affected"][0]["ecosystem_specific"] = {"imports": [{"path": path, "symbols": ["Parse"]}]}
    return record


def zip_archive(records: list[dict[str, Any]], directory: str = "") -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for record in records:
            archive.writestr(zipfile.ZipInfo(f"{directory}{record['id']}.json"), json.dumps(record))
    return buffer.getvalue()


def epss_scores(advisories: Advisories, count: int) -> bytes:
    lines = [f"#model_version:v1,score_date:{PUBLISHED}", "cve,epss,percentile"]
    for number in range(FIRST_NUMBER, FIRST_NUMBER + count):
        score = advisories.score(number)
        lines.append(f"CVE-2025-{number},{score:.5f},{min(score * 10, 1):.5f}")
    return gzip.compress("\n".join([*lines, ""]).encode(), 1, mtime=0)


def kev_catalog(advisories: list[Advisory]) -> bytes:
    details = {"vendorProject": "Example", "vulnerabilityName": "Generated", "shortDescription": SENTENCE, "cwes": []}
    details |= {"requiredAction": "Update", "notes": "", "knownRansomwareCampaignUse": "Known"}
    details |= {"dateAdded": "2025-06-01", "dueDate": "2025-07-01"}
    entries = [{"cveID": advisory.id, "product": advisory.source, **details} for advisory in advisories]

    catalog = {"title": "Generated", "catalogVersion": "1", "dateReleased": PUBLISHED}
    return json.dumps({**catalog, "count": len(entries), "vulnerabilities": entries}).encode()


def write(mirror: pathlib.Path, advisories: Advisories, score_count: int = 10_000) -> None:
    """Leaves unchanged files alone, so that a node reads only the feeds that differ."""
    debian, npm, go = ([it for it in advisories.all if it.ecosystem == name] for name in ("deb", "npm", "golang"))
    exploited = [advisory for advisory in advisories.all if advisory.is_exploited]
    files = {
        "security-tracker.debian.org/tracker/data/json": debian_tracker(debian),
        f"{OSV}/npm/all.zip": zip_archive([github_record(advisory) for advisory in npm]),
        f"{OSV}/Go/all.zip": zip_archive([github_record(advisory) for advisory in go]),
        "vuln.go.dev/vulndb.zip": zip_archive([go_record(advisory) for advisory in go], "ID/"),
        "epss.empiricalsecurity.com/epss_scores-current.csv.gz": epss_scores(advisories, score_count),
        "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json": kev_catalog(exploited),
    }

    for name, data in files.items():
        path = mirror / name
        if not path.exists() or path.read_bytes() != data:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(data)
