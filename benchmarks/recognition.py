#!/usr/bin/env python3
"""Counts the real programs that kedge and Syft identify without a package record.

usage: recognition.py KEDGECTL WORK_DIR
needs: Debian on x86-64, micromamba, npm, and 10 GB in WORK_DIR
makes: Markdown tables on standard output, and "Programs without a package record" in results/sbom.md. The exit
       status is 1 if kedge reports a wrong version, or nothing at all, for a sample.

Each sample in recognition.txt is unpacked without its package record, and is scanned as an image with one layer. No
sample is executed. WORK_DIR keeps the samples and Syft's results, so a second run only runs kedge.
"""

import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import results_page

SUITES = ("bullseye", "bookworm", "trixie")
RIGHT = "Right name and version"
WRONG = "Wrong version"
GAP = "Reported as a gap"
REMARK = "Reported as an unidentified executable"
SILENT = "Not reported"
REMARK_CODES = ("executable_unidentified", "entry_point_unidentified")
NO_VERSION = ("", "(devel)", "UNKNOWN")

# Packages whose version is not the release that the program itself reports: Debian omits Bash's patch level and
# appends a date to R's version, and OpenBSD's projects do not update the number of a portable edition consistently.
RELEASES = {
    ("bash", "5.1"): "5.1.4",
    ("r", "4.2.2.20221110"): "4.2.2",
    ("opensmtpd", "7.6.0p1"): "7.6.0",
    ("openssh", "10.0p1"): "10.0p2",
}

# Name and version.
Package = tuple[str, str]


@dataclass(frozen=True)
class Sample:
    names: tuple[str, ...]
    source: str
    packages: tuple[str, ...]

    @property
    def label(self) -> str:
        return re.sub(r"[/@=]+", "-", f"{self.source}-{self.packages[0].lstrip('@')}")

    @property
    def is_held_out(self) -> bool:
        return int(hashlib.sha256(self.label.encode()).hexdigest(), 16) % 3 == 0


@dataclass(frozen=True)
class Result:
    sample: Sample
    outcome: str
    detail: str
    has_gap: bool
    syft_outcome: str


def read_samples() -> list[Sample]:
    samples = []
    for line in Path(__file__).with_suffix(".txt").read_text().splitlines():
        words = line.partition("#")[0].split()
        for entry in words[1:]:
            source, packages = entry.split(":")
            for origin in SUITES if source == "debian" else (source,):
                samples.append(Sample(tuple(words[0].split(",")), origin, tuple(packages.split(","))))
    return samples


def run(*command: str | Path, directory: Path | None = None) -> str:
    environment = os.environ | {"SYFT_CHECK_FOR_APP_UPDATE": "false"}
    result = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True)
    if result.returncode:
        raise SystemExit(f"{' '.join(map(str, command))} failed: {result.stderr[-1000:]}")
    return result.stdout


def configure_apt(work: Path) -> Path:
    """Returns a configuration with its own package lists, for all suites of this machine's Debian mirror."""
    apt = work / "apt"
    configuration = apt / "apt.conf"
    if (apt / "pkgcache.bin").exists():
        return configuration

    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()[0]
    key = "[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]"
    (apt / "lists/partial").mkdir(parents=True, exist_ok=True)
    (apt / "sources.list").write_text("".join(f"deb {key} {mirror} {suite} main non-free\n" for suite in SUITES))
    configuration.write_text(
        f'Dir::Etc::SourceList "{apt}/sources.list"; Dir::Etc::SourceParts "-"; Dir::State::Lists "{apt}/lists";\n'
        f'Dir::Cache "{apt}"; Dir::Cache::pkgcache "pkgcache.bin";\n'
    )
    run("apt-get", "-c", configuration, "update")
    return configuration


def install_conda(work: Path, prefix: Path, *packages: str) -> None:
    options = ["--quiet", "--yes", "--no-deps", "--override-channels", "--channel", "conda-forge"]
    run("micromamba", "create", *options, "--root-prefix", work / "mamba", "--prefix", prefix, *packages)


def unpack(sample: Sample, work: Path, root: Path) -> str:
    """Unpacks a sample without its package record, and returns the upstream version that the record has."""
    downloads = root.parent
    if sample.source == "conda":
        install_conda(work, root / "opt/app", *(it.replace("=", "==") for it in sample.packages))
        shutil.rmtree(root / "opt/app/conda-meta")
        return sample.packages[0].partition("=")[2]

    if sample.source == "npm":
        archive = run("npm", "pack", "--silent", sample.packages[0], directory=downloads).strip()
        run("tar", "-xf", downloads / archive, "-C", root, "--exclude", "package/package.json")
        return sample.packages[0].rpartition("@")[2]

    packages = [f"{name}/{sample.source}" for name in sample.packages]
    run("apt-get", "-c", configure_apt(work), "download", *packages, directory=downloads)
    for package in downloads.glob("*.deb"):
        run("dpkg", "-x", package, root)
    shutil.rmtree(root / "usr/share/doc", ignore_errors=True)

    main_package = next(downloads.glob(f"{sample.packages[0]}_*.deb"))
    return upstream_version(run("dpkg-deb", "--field", main_package, "Version").strip())


def upstream_version(version: str) -> str:
    """Removes Debian's epoch, revision and repackaging suffix."""
    upstream = re.sub(r"^\d+:|-[^-]*$", "", version)
    return re.sub(r"^.*\+really|(-really|[+~.-]dfsg|\+).*", "", upstream)


def fetch(sample: Sample, work: Path) -> None:
    directory = work / "samples" / sample.label
    if (directory / "version").exists():
        return

    # Conda writes the prefix into programs, so the prefix must not contain the name or the version.
    with tempfile.TemporaryDirectory(dir=work) as temporary:
        root = Path(temporary) / "root"
        root.mkdir()
        version = unpack(sample, work, root)

        layer = root.with_name("layer.tar")
        run("tar", "-cf", layer, "--sort=name", "-C", root, ".")
        directory.mkdir(parents=True, exist_ok=True)
        write_image(layer, directory / "image.tar")
    (directory / "version").write_text(version)


def write_image(layer: Path, image: Path) -> None:
    with layer.open("rb") as content:
        digest = hashlib.file_digest(content, "sha256").hexdigest()
    layers = {"type": "layers", "diff_ids": [f"sha256:{digest}"]}
    documents = {
        "config.json": {"architecture": "amd64", "os": "linux", "config": {}, "rootfs": layers},
        "manifest.json": [{"Config": "config.json", "RepoTags": ["sample:1"], "Layers": [layer.name]}],
    }

    with tarfile.open(image, "w") as archive:
        for name, document in documents.items():
            text = json.dumps(document).encode()
            member = tarfile.TarInfo(name)
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text))
        archive.add(layer, layer.name)


def version_parts(version: str) -> list[str]:
    """Ignores notation: separators, leading zeros, a prefix such as `v`, build metadata and Ruby's patch level."""
    # An ELF package note has the version of the Debian package.
    if re.match(r"\d+:", version):
        version = upstream_version(version)

    release = re.sub(r"^\D+|\+.*|(?<=\d\.\d\.\d)p\d{2,}$", "", version)
    return [part.lstrip("0") for part in re.findall(r"\d+|[a-z]+", release)]


def evaluate(sample: Sample, expected: str, packages: list[Package], fallback: str) -> tuple[str, str]:
    """Returns the outcome and the wrong versions. One wrong version outweighs a right one."""
    # A Go module has the product's name at the end of its path, before the major version.
    product = re.compile(rf"(\w+\.\w+/(.*/)?)?({'|'.join(map(re.escape, sample.names))})(/v\d+|/cmd/.*)?", re.I)
    versions = {version for name, version in packages if product.fullmatch(name)}
    releases = {it for it in versions if it not in NO_VERSION and not re.search(r"\d{14}-[0-9a-f]{12}", it)}

    expected = RELEASES.get((sample.names[0], expected), expected)
    wrong = sorted(it for it in releases if version_parts(it) != version_parts(expected))
    if wrong:
        return WRONG, f" ({', '.join(wrong)} for {expected})"
    return (RIGHT if releases else fallback), ""


def scan_with_kedge(kedgectl: str, directory: Path) -> tuple[list[Package], str]:
    """Returns the packages, and the outcome if the product is not among them."""
    sbom = json.loads(run(kedgectl, "sbom", "generate", f"docker-archive:{directory}/image.tar"))
    packages = [(it["name"], it["version"]) for it in sbom["packages"]]

    codes = {it["code"] for it in sbom["problems"]}
    if "program_version_unknown" in codes:
        return packages, GAP

    # Unless a classifier identifies the file, a scan reports this as the gap `go_main_module_without_release`.
    has_program = any(it["kind"] == "binary" for it in sbom["packages"])
    modules = [it for it in sbom["packages"] if "go" in it["details"] and it["details"]["go"]["main"]]
    if not has_program and any(it["version"] == "(devel)" for it in modules):
        return packages, GAP
    return packages, SILENT if codes.isdisjoint(REMARK_CODES) else REMARK


def scan_with_syft(syft: Path, version: str, directory: Path) -> list[Package]:
    cache = directory / f"syft-{version}.json"
    if not cache.exists():
        cache.write_text(run(syft, "--quiet", f"docker-archive:{directory}/image.tar", "-o", "syft-json"))
    return [(it["name"], it["version"]) for it in json.loads(cache.read_text())["artifacts"]]


def print_counts(columns: dict[str, list[str]]) -> None:
    print(f"| Result | {' | '.join(columns)} |\n| --- |{' ---: |' * len(columns)}")
    for outcome in (RIGHT, WRONG, GAP, REMARK, SILENT):
        cells = [f"{it.count(outcome)} ({100 * it.count(outcome) / len(it):.0f} %)" for it in columns.values()]
        print(f"| {outcome} | {' | '.join(cells)} |")


def main(kedgectl: str, work: Path) -> int:
    work.mkdir(parents=True, exist_ok=True)
    samples = read_samples()
    for sample in samples:
        fetch(sample, work)

    syft = work / "syft/bin/syft"
    if not syft.exists():
        install_conda(work, work / "syft", "syft")
    syft_version = run(syft, "--version").split()[-1]

    def measure(sample: Sample) -> Result:
        directory = work / "samples" / sample.label
        expected = (directory / "version").read_text()
        packages, fallback = scan_with_kedge(kedgectl, directory)
        outcome, detail = evaluate(sample, expected, packages, fallback)
        syft_outcome, _ = evaluate(sample, expected, scan_with_syft(syft, syft_version, directory), SILENT)
        return Result(sample, outcome, detail, fallback == GAP, syft_outcome)

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(measure, samples))

    print(f"{len(samples)} samples of {len({it.names for it in samples})} products.\n")
    print_counts(
        {
            "kedge": [it.outcome for it in results],
            "kedge, held-out third": [it.outcome for it in results if it.sample.is_held_out],
            f"Syft {syft_version}": [it.syft_outcome for it in results],
        }
    )

    false_gaps = [it.sample.label for it in results if it.outcome == RIGHT and it.has_gap]
    print(f"\n- Identified, but also reported as a gap: {', '.join(false_gaps) or 'none'}")
    for outcome in (WRONG, GAP, REMARK, SILENT):
        labels = [it.sample.label + it.detail for it in results if it.outcome == outcome]
        print(f"- {outcome}: {', '.join(labels) or 'none'}")
    return int(any(it.outcome in (WRONG, SILENT) for it in results))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with results_page.recording("programs", sys.argv[1]):
        status = main(sys.argv[1], Path(sys.argv[2]).resolve())
    sys.exit(status)
