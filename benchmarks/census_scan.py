"""Writes the mirrors and the SBOM of the census, and scans the SBOM."""

import json
import os
import re
import subprocess
import tarfile
import time
from collections import Counter, defaultdict
from pathlib import Path
from urllib.parse import quote

from census_cases import Case, Json, Product, vendor_items

NVD = "services.nvd.nist.gov/rest/json/cves/2.0"
OVERRIDES = "github.com/anchore/nvd-data-overrides/archive/refs/heads/main.tar.gz"
MIRRORS = {"vendor": "Vendor's record", "nvd": "With NVD's analysis", "overrides": "With the overrides"}
COMMAND_TIMEOUT_S = 600
# The records of one product in one scan. Findings grow with the square of this number.
BATCH_RECORDS_MAX = 50

# The product, its version and the CVE.
Findings = set[tuple[str, str, str]]


def override_path(data: Path, cve: str) -> Path:
    return data / "nvd-data-overrides/data" / cve.split("-")[1] / f"{cve}.json"


def before_analysis(record: Json) -> Json:
    fields = {key: value for key, value in record.items() if key != "configurations"}
    return fields | {"vulnStatus": "Received", "affected": vendor_items(record)}


def write_nvd(directory: Path, records: dict[str, Json]) -> None:
    page = {
        "resultsPerPage": len(records),
        "startIndex": 0,
        "totalResults": len(records),
        "format": "NVD_CVE",
        "version": "2.0",
        "timestamp": time.strftime("%FT%T.000", time.gmtime()),
        "vulnerabilities": [{"cve": record} for record in records.values()],
    }
    (directory / NVD).parent.mkdir(parents=True)
    (directory / NVD).write_text(json.dumps(page))


def write_mirror(directory: Path, mirror: str, cases: list[Case], data: Path) -> None:
    records = {case.cve: before_analysis(case.record) if mirror == "vendor" else case.record for case in cases}
    write_nvd(directory, records)

    overrides = [path for cve in records if (path := override_path(data, cve)).exists()]
    if mirror == "overrides" and overrides:
        (directory / OVERRIDES).parent.mkdir(parents=True)
        with tarfile.open(directory / OVERRIDES, "w:gz") as archive:
            for path in overrides:
                archive.add(path, f"nvd-data-overrides-main/data/{path.parent.name}/{path.name}")


def program(product: Product, version: str) -> Json:
    """Returns a release in Syft's format, as a classifier or the JVM cataloger lists it."""
    if product.name == "imagemagick":
        # Alpine writes 7.1.1-36 as 7.1.1.36.
        version = "-".join(version.rsplit(".", 1))

    namespace = "oracle/" if product.name == "openjdk" else ""
    cpe_version = version.partition("+")[0] + ":*"
    if update := re.match(r"8u(\d+)", version):
        cpe_version = f"1.8.0:update{update[1]}"
        version = version.replace("8u", "1.8.0_")

    escaped = [re.sub(r"([/!])", r"\\\1", cpe) for cpe in product.cpes]
    return {
        "type": "binary",
        "name": product.name,
        "version": version,
        "purl": f"pkg:generic/{namespace}{product.name}@{quote(version)}",
        "cpes": [{"cpe": f"cpe:2.3:a:{cpe}:{cpe_version}:*:*:*:*:*:*", "source": "declared"} for cpe in escaped],
    }


def main_package(product: Product, version: str) -> Json:
    """Returns the main JAR or Go module of a release in Syft's format."""
    purl = product.purl.format(major=version.partition(".")[0])
    kind, _, name = purl.partition("/")
    if kind == "pkg:maven":
        return {"type": "java-archive", "name": name.replace("/", ":"), "version": version, "purl": f"{purl}@{version}"}
    return {
        "type": "go-module",
        "name": name,
        "version": f"v{version}",
        "purl": f"{purl}@v{version}",
        "metadataType": "go-module-buildinfo-entry",
        "metadata": {"mainModule": name},
    }


def write_sbom(path: Path, cases: list[Case]) -> dict[str, tuple[str, str]]:
    """Returns the product and release for the path of each package."""
    products = {case.product.name: case.product for case in cases}
    releases = {
        f"/opt/{case.product.name}-{version}": (case.product.name, version)
        for case in cases
        for version in sorted(case.affected | case.fixed)
    }

    artifacts = []
    for file, (name, version) in releases.items():
        location = {"locations": [{"path": file}]}
        if products[name].cpes:
            artifacts.append(program(products[name], version) | location | {"id": f"program:{file}"})
        if products[name].purl:
            artifacts.append(main_package(products[name], version) | location | {"id": f"package:{file}"})

    write_syft(path, artifacts)
    return releases


def write_syft(path: Path, artifacts: list[Json]) -> None:
    document = {
        "artifacts": artifacts,
        "source": {"type": "directory", "name": "census", "metadata": {"path": "/"}},
        "descriptor": {"name": "census", "version": "1"},
        "schema": {"version": "16.0.0", "url": "anchore/syft/main/schema/json/schema-16.0.0.json"},
    }
    path.write_text(json.dumps(document))


def run(kedgectl: Path, work: Path, *arguments: str) -> bytes:
    environment = {"PATH": os.environ["PATH"], "HOME": str(work)}
    environment |= {"KEDGE_DB_DIR": str(work / "db"), "KEDGE_FEEDS_MIRROR": str(work / "feeds")}
    result = subprocess.run([kedgectl, *arguments], env=environment, capture_output=True, timeout=COMMAND_TIMEOUT_S)
    if result.returncode:
        raise SystemExit(f"{kedgectl} {' '.join(arguments)} failed:\n{result.stderr.decode()}")
    return result.stdout


def scan_batch(kedgectl: Path, mirror: str, cases: list[Case], data: Path, work: Path) -> Findings:
    write_mirror(work / "feeds", mirror, cases, data)
    releases = write_sbom(work / "sbom.json", cases)

    run(kedgectl, work, "db", "update")
    report = json.loads(run(kedgectl, work, "scan", f"sbom:{work}/sbom.json", "-o", "json"))
    if any(problem["code"] == "findings_truncated" for problem in report["problems"]):
        raise SystemExit("the scan exceeded kedge's limit on findings; lower BATCH_RECORDS_MAX")

    return {(*releases[finding["package"]["path"]], finding["vulnerability"]) for finding in report["findings"]}


def scan(kedgectl: Path, mirror: str, cases: list[Case], data: Path, work: Path) -> Findings:
    batches = defaultdict(list)
    counts: Counter[str] = Counter()
    for case in cases:
        batches[counts[case.product.name] // BATCH_RECORDS_MAX].append(case)
        counts[case.product.name] += 1

    findings: Findings = set()
    for index, batch in batches.items():
        findings |= scan_batch(kedgectl, mirror, batch, data, work / str(index))
    return findings
