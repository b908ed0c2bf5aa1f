#!/usr/bin/env python3
"""Times an SBOM from a registry, from a Docker archive and with a warm cache, beside Trivy.

usage: repeated_scans.py KEDGECTL TRIVY CORPUS_DIR [RUNS]
needs: docker-registry and skopeo. CORPUS_DIR is what images/build.sh made.
makes: "Local and repeated images" in results/sbom.md, also printed. The exit status is 1 if the cache changes an SBOM.

The tools take turns. Every run is a new process, and finds its input in the page cache.
"""

import gzip
import hashlib
import io
import json
import shutil
import socket
import statistics
import subprocess
import sys
import tarfile
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import results_page

HERE = Path(__file__).resolve().parent
REGISTRY = HERE / "images/registry.sh"


@dataclass
class Case:
    title: str
    target: str
    # The target whose scan fills the cache, if any.
    earlier: str | None = None


def run(*command: object) -> bytes:
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE).stdout


def with_top_layer(layout: Path, copy: Path) -> Path:
    """Returns an OCI layout with one more layer, as after a change to the application's code."""
    shutil.copytree(layout, copy)

    def read(descriptor: dict[str, str]) -> bytes:
        return (copy / "blobs" / descriptor["digest"].replace(":", "/")).read_bytes()

    def write(content: bytes) -> dict[str, object]:
        digest = hashlib.sha256(content).hexdigest()
        (copy / "blobs/sha256" / digest).write_bytes(content)
        return {"digest": f"sha256:{digest}", "size": len(content)}

    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        archive.add(HERE.parent / "docs", "srv/site")

    index = json.loads((copy / "index.json").read_text())
    manifest = json.loads(read(index["manifests"][0]))
    config = json.loads(read(manifest["config"]))

    config["rootfs"]["diff_ids"].append(f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}")
    config["history"].append({"created_by": "COPY . /srv/site"})
    manifest["config"] |= write(json.dumps(config).encode())
    manifest["layers"].append(manifest["layers"][0] | write(gzip.compress(layer.getvalue())))
    index["manifests"][0] |= write(json.dumps(manifest).encode())

    (copy / "index.json").write_text(json.dumps(index))
    return copy


def scan(tool: str, program: str, target: str, cache: Path) -> bytes:
    is_archive = target.endswith(".tar")
    if tool == "kedge":
        scheme = "docker-archive" if is_archive else "registry"
        return run(program, "sbom", "generate", "-q", f"{scheme}:{target}", "--layer-cache", cache,
                   "-o", "cyclonedx-json")

    source = ["--input", target] if is_archive else ["--image-src", "remote", "--insecure", target]
    return run(program, "--quiet", "--cache-dir", cache, "image", "--skip-db-update", "--skip-java-db-update",
               "--offline-scan", "--skip-version-check", "--disable-telemetry", "--format", "cyclonedx", *source)


def measure(tool: str, program: str, case: Case, work: Path) -> float:
    cache = Path(tempfile.mkdtemp(dir=work))
    if tool == "trivy":
        run(sys.executable, HERE / "empty-java-db.py", cache)
    if case.earlier:
        scan(tool, program, case.earlier, cache)

    start = time.monotonic()
    sbom = scan(tool, program, case.target, cache)
    seconds = time.monotonic() - start

    shutil.rmtree(cache)
    if tool == "kedge" and case.earlier and sbom != scan(tool, program, case.target, cache):
        sys.exit(f"the cache changed the SBOM of {case.target}")
    return seconds


def cases(layout: Path, port: int, work: Path) -> list[Case]:
    first, second = (f"127.0.0.1:{port}/{layout.name}:{tag}" for tag in (1, 2))
    run(REGISTRY, "push", port, layout, f"{layout.name}:1")
    run(REGISTRY, "push", port, with_top_layer(layout, work / "changed"), f"{layout.name}:2")

    archive = str(work / "saved.tar")
    run("skopeo", "--insecure-policy", "copy", "--quiet", f"oci:{layout}:latest", f"docker-archive:{archive}:app:1")

    return [
        Case("From a registry", first),
        Case("From `docker save`", archive),
        Case("The same image again", first, earlier=first),
        Case("The same archive again", archive, earlier=archive),
        Case("With a new top layer", second, earlier=first),
    ]


def report(layout: Path, programs: dict[str, str], runs: int, port: int) -> None:
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        every_case = cases(layout, port, work)
        name = f"{layout.name}, {(work / 'saved.tar').stat().st_size // 10**6} MB"

        for case in every_case:
            turns = [[measure(*tool, case, work) for tool in programs.items()] for _ in range(runs)]
            kedge, trivy = (statistics.median(seconds) for seconds in zip(*turns, strict=True))
            print(f"| {name} | {case.title} | {kedge:.2f} | {trivy:.2f} | {trivy / kedge:.1f} |", flush=True)


def main() -> None:
    programs = {"kedge": sys.argv[1], "trivy": sys.argv[2]}
    runs = int(sys.argv[4]) if len(sys.argv) == 5 else 3

    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]

    has_sha = not {"sha_ni", "sha2"}.isdisjoint(Path("/proc/cpuinfo").read_text().split())
    version = subprocess.check_output([programs["trivy"], "--version"], text=True).split()[1]
    print(f"Medians of {runs} runs with Trivy {version}, on a CPU {'with' if has_sha else 'without'} SHA instructions.\n")
    print("| Image | Case | kedge, s | Trivy, s | Trivy's time relative to kedge's |\n| --- | --- | --- | --- | --- |")

    with tempfile.TemporaryDirectory() as storage:
        run(REGISTRY, "start", port, storage)
        try:
            for layout in sorted(Path(sys.argv[3], "oci").iterdir()):
                report(layout, programs, runs, port)
        finally:
            run(REGISTRY, "stop", port, storage)


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    with results_page.recording("repeated-scans", sys.argv[1]):
        main()
