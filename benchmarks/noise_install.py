"""Installs the packages of the census of noise as image layers, and combines layers into images. See noise.py."""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Any

SEED = "noise-1"
GROUPS = ("pypi", "npm", "maven", "conda", "tools")
OCI = "application/vnd.oci.image"
# The newest Python for which the older releases have wheels.
PYTHON = "3.12"
SITE_PACKAGES = f"lib/python{PYTHON}/site-packages"

Json = dict[str, Any]


@dataclass(frozen=True)
class Package:
    group: str
    installer: str
    name: str
    # The current and the older release, if the installer cannot select one by date.
    versions: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.group}/{self.name}"

    @property
    def directory(self) -> str:
        """The directory below /opt, by which a result is attributed to the package."""
        return re.sub(r"[^\w.-]", "_", f"{self.group}-{self.name}")

    @property
    def part(self) -> str:
        return "aside" if int(hashlib.sha256(f"{SEED}:{self}".encode()).hexdigest(), 16) % 3 == 0 else "tuning"

    @property
    def is_alone(self) -> bool:
        """A library is installed without its dependencies, so that no result counts twice."""
        return self.group != "tools"


@dataclass(frozen=True)
class Age:
    name: str
    index: int
    day: date


def read_packages(data: Path) -> list[Package]:
    packages = []
    for group in GROUPS:
        for line in (data / f"{group}.txt").read_text().splitlines():
            installer, name, *versions = line.split() if group == "tools" else (group, *line.split())
            packages.append(Package(group, installer, name, tuple(versions)))
    return packages


def run(*command: str | Path, directory: Path | None = None) -> None:
    subprocess.run(command, cwd=directory, check=True, stdin=subprocess.DEVNULL, capture_output=True)


def install_pypi(package: Package, age: Age, prefix: Path) -> None:
    run("uv", "pip", "install", "--target", prefix / SITE_PACKAGES, f"--python-version={PYTHON}", "--no-cache",
        "--only-binary=:all:", f"--exclude-newer={age.day}", *["--no-deps"] * package.is_alone, package.name)


def install_npm(package: Package, age: Age, prefix: Path) -> None:
    if not package.is_alone:
        run("npm", "install", "--global", "--ignore-scripts", "--prefix", prefix, f"--before={age.day}", package.name)
        return

    # `npm install` has no option to leave out the dependencies.
    run("npm", "pack", "--ignore-scripts", f"--before={age.day}", package.name, directory=prefix)
    archive = next(prefix.glob("*.tgz"))
    module = prefix / "node_modules" / package.name
    module.mkdir(parents=True)
    run("tar", "--extract", "--strip-components=1", "--file", archive, directory=module)
    archive.unlink()


def install_maven(package: Package, age: Age, prefix: Path) -> None:
    """Copies the JAR from the local repository, as `dependency:copy-dependencies` does."""
    group, artifact = package.name.split(":")
    version = package.versions[age.index]
    jar = Path.home().joinpath(".m2/repository", *group.split("."), artifact, version, f"{artifact}-{version}.jar")
    if not jar.exists():
        run("mvn", "--batch-mode", "dependency:get", "-Dtransitive=false", f"-Dartifact={package.name}:{version}")
    shutil.copy(jar, prefix)


def install_conda(package: Package, age: Age, prefix: Path) -> None:
    prefix.rmdir()
    run("micromamba", "create", "--yes", "--prefix", prefix, "--channel=conda-forge", "--always-copy",
        *["--no-deps"] * package.is_alone, f"{package.name}=={package.versions[age.index]}")


def install_directory(package: Package, age: Age, prefix: Path) -> None:
    """Copies an unpacked release of the vendor. The list has its path in place of the version."""
    shutil.copytree(package.versions[age.index], prefix, symlinks=True, dirs_exist_ok=True)


INSTALLERS: dict[str, Callable[[Package, Age, Path], None]] = {
    "pypi": install_pypi,
    "npm": install_npm,
    "maven": install_maven,
    "conda": install_conda,
    "directory": install_directory,
}


def write_layer(root: Path, directory: Path) -> None:
    """Packs a tree as the only file of a new directory, with its digest as the name."""
    partial = Path(tempfile.mkdtemp(dir=root.parent))
    run("tar", "--create", "--sort=name", "--file", partial / "layer", "opt", directory=root)
    with (partial / "layer").open("rb") as file:
        (partial / "layer").rename(partial / hashlib.file_digest(file, "sha256").hexdigest())

    directory.parent.mkdir(parents=True, exist_ok=True)
    partial.rename(directory)


def install(package: Package, age: Age, work: Path) -> Path | None:
    """Returns the layer, or nothing if the release cannot be installed. Keeps the outcome of an earlier run."""
    directory = work / "layers" / age.name / package.directory
    if not directory.exists():
        with tempfile.TemporaryDirectory(dir=work) as scratch:
            root = Path(scratch) / "root"
            prefix = root / "opt" / package.directory
            prefix.mkdir(parents=True)
            try:
                INSTALLERS[package.installer](package, age, prefix)
                write_layer(root, directory)
            except (subprocess.CalledProcessError, IndexError) as error:
                print(f"{package} ({age.name}) is not installed: {getattr(error, 'stderr', error)}", file=sys.stderr)
                directory.mkdir(parents=True)
    return next(directory.iterdir(), None)


def install_all(packages: list[Package], age: Age, work: Path) -> dict[Package, Path]:
    with ThreadPoolExecutor(max_workers=4) as pool:
        layers = pool.map(lambda package: install(package, age, work), packages)
    return {package: layer for package, layer in zip(packages, layers, strict=True) if layer}


def write_removal(package: Package, directory: Path) -> Path:
    """Returns a layer that deletes the package, as an installer does before an upgrade."""
    path = directory / f"{package.directory}.tar"
    with tarfile.open(path, "w") as layer:
        layer.addfile(tarfile.TarInfo(f"opt/.wh.{package.directory}"))
    return path.rename(directory / hashlib.sha256(path.read_bytes()).hexdigest())


def write_blob(blobs: Path, kind: str, document: Json) -> Json:
    content = json.dumps(document).encode()
    digest = hashlib.sha256(content).hexdigest()
    (blobs / digest).write_bytes(content)
    return {"mediaType": f"{OCI}.{kind}.v1+json", "digest": f"sha256:{digest}", "size": len(content)}


def write_image(layers: list[Path], directory: Path) -> None:
    """Writes an OCI layout with hard links to the layers."""
    blobs = directory / "blobs/sha256"
    blobs.mkdir(parents=True)
    for layer in {layer.name: layer for layer in layers}.values():
        os.link(layer, blobs / layer.name)

    descriptors = [
        {"mediaType": f"{OCI}.layer.v1.tar", "digest": f"sha256:{layer.name}", "size": layer.stat().st_size}
        for layer in layers
    ]
    rootfs = {"type": "layers", "diff_ids": [descriptor["digest"] for descriptor in descriptors]}
    config = write_blob(blobs, "config", {"architecture": "amd64", "os": "linux", "config": {}, "rootfs": rootfs})
    manifest = {"schemaVersion": 2, "mediaType": f"{OCI}.manifest.v1+json", "config": config, "layers": descriptors}

    index = {"schemaVersion": 2, "manifests": [write_blob(blobs, "manifest", manifest)]}
    (directory / "index.json").write_text(json.dumps(index))
    (directory / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')
