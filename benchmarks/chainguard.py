#!/usr/bin/env python3
"""Measures a first scan that reads a generated archive in the format of Chainguard's OSV v3 feed.

usage: chainguard.py KEDGECTL WORK
The archive is written to WORK once, which takes a few minutes.
"""

import gzip
import json
import os
import random
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

import results_page

ARCHIVE = "advisories.cgr.dev/chainguard/v3/osv/chainguard-osv.tar.gz"
RECORD_COUNT = 1_400_000
PAIR_COUNT = 500_000
PACKAGE_COUNT = 12_000
CVE_COUNT = 15_013


def entry(ecosystem: str, pair: int, architecture: str) -> dict[str, object]:
    name = f"package-{pair % PACKAGE_COUNT}"
    is_fixed = pair % 11 != 0
    events = [{"introduced": "0"}, {"fixed": f"1.{pair % 997}.0-r{pair % 31}"}]
    module = f"example.com/module-{pair % CVE_COUNT}"
    component = {
        "architecture": architecture,
        "component_name": module,
        "component_version": "v1.2.3",
        "component_type": "go-module",
        "component_location": f"/usr/bin/{name}",
        "component_purl": f"pkg:golang/{module}@v1.2.3",
        "latest_event_status": "fixed" if is_fixed else "pending_upstream_fix",
        "latest_event_timestamp": "2026-01-01T00:00:00Z",
    }
    return {
        "package": {"ecosystem": ecosystem, "name": name, "purl": f"pkg:apk/{ecosystem.lower()}/{name}?arch={architecture}"},
        "ranges": [{"type": "ECOSYSTEM", "events": events if is_fixed else events[:1]}],
        "ecosystem_specific": {"components": [component]},
    }


def record(number: int) -> bytes:
    pair = number % PAIR_COUNT
    cve = f"CVE-2030-{10_000 + pair % CVE_COUNT}"
    architecture = "aarch64" if number // PAIR_COUNT % 2 else "x86_64"
    ecosystems = ["Chainguard", "Wolfi"] if pair % 3 == 0 else ["Chainguard"]

    fields = {
        "id": f"CGA-{number:012x}",
        "schema_version": "1.7.5",
        "published": "2026-01-01T00:00:00Z",
        "modified": "2026-01-01T00:00:00Z",
        "severity": [{"type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"}],
        "upstream": [cve, f"GHSA-2222-3333-{pair % CVE_COUNT:04x}"],
        "references": [{"type": "WEB", "url": f"https://example.com/advisories/{index}/{cve}"} for index in range(4)],
        "affected": [entry(ecosystem, pair, architecture) for ecosystem in ecosystems],
    }
    return json.dumps(fields).encode()


def write_archive(path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_suffix(".new")

    with gzip.open(draft, "wb", compresslevel=1) as archive:
        for number in random.Random(0).sample(range(RECORD_COUNT), RECORD_COUNT):
            content = record(number)
            member = tarfile.TarInfo(f"CGA-{number:012x}.json")
            member.size = len(content)
            archive.write(member.tobuf(tarfile.USTAR_FORMAT) + content + bytes(-len(content) % 512))
        archive.write(bytes(1024))
    draft.rename(path)


def measure(program: str, mirror: Path, feed: str, scratch: Path) -> None:
    purl = f"pkg:apk/{feed}/package-0@0.1-r0?arch=x86_64&distro={feed}-20230201"
    component = {"type": "library", "name": "package-0", "version": "0.1-r0", "purl": purl}
    sbom = scratch / "sbom.json"
    sbom.write_text(json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [component]}))

    report = scratch / "report.csv"
    command = [program, "scan", str(sbom), "--enable-feed", feed, "--db-dir", str(scratch / "db"), "-o", f"csv={report}"]
    start = time.monotonic()
    process = subprocess.Popen(command, env=os.environ | {"KEDGE_FEEDS_MIRROR": str(mirror)}, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    seconds = time.monotonic() - start

    expected_count = len(range(0, PAIR_COUNT, PACKAGE_COUNT))
    if status or len(report.read_text().splitlines()) - 1 != expected_count:
        raise SystemExit(f"the scan with {feed} did not report {expected_count} findings")
    print(f"| `{feed}` | {seconds:.1f} | {usage.ru_utime + usage.ru_stime:.1f} | {usage.ru_maxrss / 1024:.0f} |")


def main() -> None:
    program = sys.argv[1]
    mirror = Path(sys.argv[2]).resolve()
    if not (mirror / ARCHIVE).exists():
        write_archive(mirror / ARCHIVE)

    with results_page.recording("chainguard", program):
        print("| Feed | Seconds | CPU seconds | Peak MiB |\n| --- | ---: | ---: | ---: |")
        for feed in ("wolfi", "chainguard"):
            with tempfile.TemporaryDirectory(dir=mirror) as scratch:
                measure(program, mirror, feed, Path(scratch))


if __name__ == "__main__":
    main()
