#!/usr/bin/env python3
"""Writes a small mirror with every default feed, in which each probe has its known answer.

The records are generated from the probes, so they test the publisher and not the answers.

usage: probe_mirror.py DIR
"""

import hashlib
import io
import json
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ENGINES = Path(__file__).resolve().parents[2] / "actors/engines"
OSV = "osv-vulnerabilities.storage.googleapis.com"
DATE = "2026-06-01T00:00:00Z"
VECTOR = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"
ECOSYSTEMS = {"maven": "Maven", "pypi": "PyPI", "rubygems": "RubyGems"}

# Paths with their content: bytes, text or a JSON value. The parsers detect compression by content, so none is used.
Files = Iterator[tuple[str, object]]


class Fix(NamedTuple):
    feed: str
    scope: str
    package: str
    cve: str
    version: str

    @property
    def release(self) -> str:
        return self.scope.partition(":")[2]


def encode(content: object) -> bytes:
    if isinstance(content, bytes):
        return content
    return (content if isinstance(content, str) else json.dumps(content)).encode()


def archive(name: str, content: object) -> bytes:
    buffer = io.BytesIO()
    member = tarfile.TarInfo(name)
    member.size = len(encode(content))
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        tar.addfile(member, io.BytesIO(encode(content)))
    return buffer.getvalue()


def fixture(name: str) -> str:
    return (ENGINES / "feeds/testdata" / name).read_text()


def osv(fix: Fix, ecosystem: str, prefix: str, directory: str = "") -> bytes:
    ranges = [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": fix.version.removeprefix("v")}]}]
    record = {
        "id": f"{prefix}-{fix.cve}",
        "modified": DATE,
        "upstream": [fix.cve],
        "severity": [{"type": "CVSS_V3", "score": VECTOR}],
        "affected": [{"package": {"ecosystem": ecosystem, "name": fix.package}, "ranges": ranges}],
    }
    return archive(f"{directory}{prefix}-{fix.cve}.json", record)


def secdb(fix: Fix) -> dict[str, object]:
    return {"reponame": "os", "packages": [{"pkg": {"name": fix.package, "secfixes": {fix.version: [fix.cve]}}}]}


def nvd(fix: Fix) -> object:
    product = {"vulnerable": True, "criteria": f"cpe:2.3:a:{fix.package}{':*' * 8}", "versionEndExcluding": fix.version}
    return {
        "id": fix.cve,
        "metrics": {"cvssMetricV31": [{"source": "nvd@nist.gov", "cvssData": {"vectorString": VECTOR}}]},
        "configurations": [{"nodes": [{"operator": "OR", "cpeMatch": [product]}]}],
    }


def oval(fix: Fix) -> str:
    """Oracle's criteria are read from their comments, and the others from their tests."""
    erratum = '<reference source="elsa" ref_id="ELSA-2030-1"/>' if fix.feed == "oracle" else ""
    return f"""<oval_definitions><definitions><definition id="def:1" class="vulnerability">
      <metadata><title>{fix.cve}</title>{erratum}<reference source="CVE" ref_id="{fix.cve}"/>
        <advisory><severity>Important</severity></advisory></metadata>
      <criteria operator="AND"><criterion test_ref="tst:1" comment="Oracle Linux {fix.release} is installed"/>
        <criterion test_ref="tst:2" comment="{fix.package} is earlier than 0:{fix.version}"/></criteria>
    </definition></definitions><tests>
      <rpminfo_test id="tst:1"><object object_ref="obj:1"/><state state_ref="ste:1"/></rpminfo_test>
      <rpminfo_test id="tst:2"><object object_ref="obj:2"/><state state_ref="ste:2"/></rpminfo_test>
    </tests><objects>
      <rpminfo_object id="obj:1"><name>{fix.feed}-release</name></rpminfo_object>
      <rpminfo_object id="obj:2"><name>{fix.package}</name></rpminfo_object>
    </objects><states>
      <rpminfo_state id="ste:1"><version operation="equals">{fix.release}</version></rpminfo_state>
      <rpminfo_state id="ste:2"><evr operation="less than">0:{fix.version}</evr></rpminfo_state>
    </states></oval_definitions>"""


def red_hat(fix: Fix) -> Files:
    def branch(category: str, name: str, **identity: str) -> object:
        return {"category": category, "product": {"product_id": name, "product_identification_helper": identity}}

    stream = f"BaseOS-{fix.release}.3.0.Z.MAIN"
    build = f"{fix.package}-0:{fix.version}.x86_64"
    product = f"{stream}:{build}"
    branches = [
        branch("product_name", stream, cpe=f"cpe:/o:redhat:enterprise_linux:{fix.release}::baseos"),
        branch("product_version", build, purl=f"pkg:rpm/redhat/{fix.package}@{fix.version}?arch=x86_64"),
    ]
    relationship = {
        "category": "default_component_of",
        "full_product_name": {"product_id": product},
        "product_reference": build,
        "relates_to_product_reference": stream,
    }
    document = {
        "document": {"aggregate_severity": {"text": "Important"}, "tracking": {"id": fix.cve, "status": "final"}},
        "product_tree": {"branches": branches, "relationships": [relationship]},
        "vulnerabilities": [{"cve": fix.cve, "product_status": {"fixed": [product]}}],
    }

    base = "security.access.redhat.com/data/csaf/v2/vex"
    yield f"{base}/archive_latest.txt", "vex.tar"
    yield f"{base}/vex.tar", archive(f"{fix.cve[4:8]}/{fix.cve.lower()}.json", document)


def amazon(fix: Fix) -> Files:
    version, release = fix.version.split("-")
    errata = f"""<updates><update type="security"><id>ALAS2023-2030-1</id><severity>Important</severity>
      <references><reference id="{fix.cve}" type="cve"/></references><pkglist><collection>
        <package name="{fix.package}" epoch="0" version="{version}" release="{release}" arch="x86_64"/>
      </collection></pkglist></update></updates>"""
    checksum = hashlib.sha256(encode(errata)).hexdigest()
    index = f"""<repomd><data type="updateinfo"><checksum type="sha256">{checksum}</checksum>
      <location href="repodata/updateinfo.xml"/></data></repomd>"""

    base = f"cdn.amazonlinux.com/al{fix.release}/core"
    yield f"{base}/mirrors/latest/x86_64/mirror.list", f"https://{base}/1\n"
    yield f"{base}/1/repodata/repomd.xml", index
    yield f"{base}/1/repodata/updateinfo.xml", errata


def alpine(fix: Fix) -> Files:
    """Also writes the feeds of the same format that have no probe."""
    branch = "edge" if fix.release == "edge" else f"v{fix.release}"
    yield f"secdb.alpinelinux.org/{branch}/main.json", secdb(fix) | {"reponame": "main", "distroversion": branch}
    yield f"secdb.alpinelinux.org/{branch}/community.json", {"distroversion": branch, "packages": []}
    yield f"{OSV}/Alpine/all.zip", osv(fix, f"Alpine:{branch}", "ALPINE")
    yield "packages.wolfi.dev/os/security.json", secdb(fix)

    base = "security.secureos.io/v1"
    checksum = hashlib.sha256(encode(secdb(fix))).hexdigest()
    yield f"{base}/1.json", secdb(fix)
    yield f"{base}/latest.json", {"latest_url": f"https://{base}/1.json", "sha256": checksum}


def debian(fix: Fix) -> Files:
    fixed = {"status": "resolved", "fixed_version": fix.version, "urgency": "not yet assigned"}
    unaffected = {"status": "resolved", "fixed_version": "0", "urgency": "unimportant"}
    releases = {"bookworm": unaffected, "trixie": fixed, "sid": fixed}
    yield "security-tracker.debian.org/tracker/data/json", {fix.package: {fix.cve: {"releases": releases}}}


def debian_advisory(fix: Fix) -> Files:
    kind, codename = {"10": ("DSA", "buster"), "9": ("DLA", "stretch")}[fix.release]
    title = f"[01 Apr 2022] {kind}-1-1 {fix.package} - security update"
    entry = f"{title}\n\t{{{fix.cve}}}\n\t[{codename}] - {fix.package} {fix.version}\n"
    yield f"salsa.debian.org/security-tracker-team/security-tracker/raw/master/data/{kind}/list", entry


def single_document(fix: Fix) -> Files:
    feed, scope, package, cve, version = fix
    release = fix.release
    ecosystem = ECOSYSTEMS.get(scope, scope)
    suse = "ftp.suse.com/pub/projects/security/oval"
    microsoft = "raw.githubusercontent.com/microsoft"
    group = {"name": "AVG-1", "packages": [package], "status": "Fixed", "severity": "High", "issues": [cve]}

    documents: dict[str, tuple[str, object]] = {
        "osv": (f"{OSV}/{ecosystem}/all.zip", osv(fix, ecosystem, "OSV")),
        "govulndb": ("vuln.go.dev/vulndb.zip", osv(fix, "Go", "GO", "ID/")),
        "bitnami": ("github.com/bitnami/vulndb/archive/refs/heads/main.tar.gz", osv(fix, "Bitnami", "BIT", "main/data/")),
        "alma": (
            "github.com/AlmaLinux/osv-database/archive/refs/heads/master.tar.gz",
            osv(fix, f"AlmaLinux:{release}", "ALSA", "master/advisories/"),
        ),
        "rocky": (f"{OSV}/Rocky Linux/all.zip", osv(fix, f"Rocky Linux:{release}", "RLSA")),
        "ubuntu": ("security-metadata.canonical.com/osv/osv-all.tar.xz", osv(fix, f"Ubuntu:{release}:LTS", "UBUNTU", "osv/cve/")),
        "nvd": ("services.nvd.nist.gov/rest/json/cves/2.0", {"totalResults": 1, "vulnerabilities": [{"cve": nvd(fix)}]}),
        "nvd-overrides": (
            "github.com/anchore/nvd-data-overrides/archive/refs/heads/main.tar.gz",
            archive(f"main/data/{cve}.json", {"_annotation": {"cve_id": cve}, "cve": nvd(fix)}),
        ),
        "echo": ("advisory.echohq.com/data.json", {package: {cve: {"fixed_version": version}}}),
        "oracle": ("linux.oracle.com/security/oval/com.oracle.elsa-all.xml.bz2", oval(fix)),
        "sles": (f"{suse}/suse.linux.enterprise.server.15.xml.bz2", oval(fix)),
        "opensuse": (f"{suse}/opensuse.leap.{release}.xml.bz2", oval(fix)),
        "azurelinux": (f"{microsoft}/AzureLinuxVulnerabilityData/main/azurelinux-{release}-oval.xml", oval(fix)),
        "mariner": (f"{microsoft}/CBL-MarinerVulnerabilityData/main/cbl-mariner-{release}-oval.xml", oval(fix)),
        "photon": (
            f"packages.broadcom.com/photon/photon_cve_metadata/cve_data_photon{release}.json",
            [{"cve_id": cve, "pkg": package, "res_ver": version}],
        ),
        "arch": ("security.archlinux.org/all.json", [{**group, "fixed": version}]),
    }
    yield documents[feed]


def mirror() -> Files:
    writers = {"rhel": red_hat, "amazon": amazon, "alpine": alpine, "debian": debian, "debian-advisories": debian_advisory}
    products = []

    for line in (ENGINES / "matcher/data/probes.txt").read_text().splitlines():
        match line.partition("#")[0].split():
            case [feed, "fix", scope, _, package, cve, _, version, _, _]:
                yield from writers.get(feed, single_document)(Fix(feed, scope, package, cve, version))
            case [_, "end", scope, _, _, ended]:
                name, release = scope.split(":")
                products.append({"name": name, "releases": [{"name": release, "eolFrom": ended}]})
            case [_, "exploited", cve]:
                catalog = {"vulnerabilities": [{"cveID": cve, "dateAdded": DATE[:10]}]}
                yield "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json", catalog
            case [_, "scored", cve]:
                yield "epss.empiricalsecurity.com/epss_scores-current.csv.gz", f"{fixture('epss.csv')}{cve},0.9,0.9\n"

    yield "endoflife.date/api/v1/products/full", {"result": products}
    yield "bodhi.fedoraproject.org/updates/index.json", fixture("bodhi.json")
    yield "gitlab.alpinelinux.org/alpine/security/security-rejections/-/raw/master/main.yaml", fixture("rejections.yaml")


def main() -> None:
    for name, content in mirror():
        path = Path(sys.argv[1], name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(encode(content))


if __name__ == "__main__":
    main()
