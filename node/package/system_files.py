"""Copies programs and libraries of this machine into an image layer.

The layer also lists their Debian packages, so that scanners find their vulnerabilities.
"""

import re
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

from formats import Entry


def output_of(*command: str | Path) -> str:
    """Ignores the exit code, which `ldd` and `dpkg` also use for an empty result."""
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def require(program: str, package: str) -> Path:
    path = shutil.which(program, path="/usr/bin:/bin")
    if not path:
        raise SystemExit(f"{program} is missing; install the package {package}")
    return Path(path)


def libraries(programs: Iterable[Path]) -> list[Path]:
    return sorted({path for program in programs for path in libraries_in_image(program)})


def libraries_in_image(program: Path) -> list[Path]:
    """Resolves libraries without `ld.so.cache` and `LD_LIBRARY_PATH`, because an image has neither.

    `ldd` may name a compiler's own copy, in a directory that the loader would not search there.
    """
    loader = re.search(r"(/\S+/ld-\S+) \(0x", output_of("ldd", program))
    if not loader:
        return []

    command: list[str | Path] = [loader[1], "--inhibit-cache", "--list", program]
    listing = subprocess.run(command, capture_output=True, text=True, check=False, env={})
    if listing.returncode:
        raise SystemExit(
            f"{program.name} would not start in an image: {listing.stderr.strip()}; "
            "link it against the distribution's libraries"
        )

    return [Path(path) for path in re.findall(r"(/\S+) \(0x", listing.stdout)]


def packages(files: Iterable[Path]) -> list[str]:
    if not shutil.which("dpkg"):
        return []

    # dpkg may know a file in /usr by its path without that prefix.
    resolved = [str(path.resolve()) for path in files]
    paths = [spelling for path in resolved for spelling in (path, path.removeprefix("/usr"))]
    lines = output_of("dpkg", "--search", *paths).splitlines()
    return sorted({line.split(": ")[0] for line in lines if not line.startswith("diversion")})


def packaged_file(path: Path) -> Path:
    """Returns the distribution's version of a file, because the image's SBOM would omit any other.

    `ldconfig` points a library's link to the highest version in its directory, which no package may own.
    """
    if not shutil.which("dpkg"):
        return path

    for candidate in [path, *sorted(path.parent.glob(f"{path.name}.*"))]:
        if packages([candidate]):
            return candidate

    raise SystemExit(f"no package owns {path}, so the image's SBOM would omit it; reinstall the package that provides it")


def describe(files: Iterable[Path]) -> list[Entry]:
    """Returns the status and the license of each package, and the name of the distribution."""
    entries = [Entry("etc/os-release", data=Path("/etc/os-release").read_bytes())]
    for package in packages(map(packaged_file, files)):
        name = package.split(":")[0]
        entries.append(Entry(f"var/lib/dpkg/status.d/{name}", data=output_of("dpkg", "--status", package).encode()))

        license_file = Path(f"/usr/share/doc/{name}/copyright")
        if license_file.is_file():
            entries.append(Entry(str(license_file)[1:], data=license_file.read_bytes()))
    return entries


def copy(files: Iterable[Path]) -> list[Entry]:
    return [Entry(str(path)[1:], 0o755, packaged_file(path).read_bytes()) for path in files]
