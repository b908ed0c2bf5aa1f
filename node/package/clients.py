#!/usr/bin/env python3
"""Cross-compiles kedgectl for Windows, macOS and arm64 Linux, and writes kedgectl-VERSION-SYSTEM.zip for each.

needs: cargo and the Rust target; MinGW-w64 for Windows; Zig, cargo-zigbuild and Apple's SDK (SDKROOT) for macOS;
       gcc-aarch64-linux-gnu and musl-dev:arm64 for Linux
"""

import argparse
import hashlib
import os
import zipfile
from pathlib import Path

import programs

ROOT = Path(__file__).resolve().parents[2]
TARGETS = {
    "linux-aarch64": "aarch64-unknown-linux-musl",
    "windows-x86_64": "x86_64-pc-windows-gnu",
    "macos-aarch64": "aarch64-apple-darwin",
    "macos-x86_64": "x86_64-apple-darwin",
}


def build(target: str, profile: str) -> Path:
    if "linux" in target:
        program = Path(programs.build(ROOT, "kedgectl", target, profile), "kedgectl")
        programs.run(f"{target.split('-')[0]}-linux-gnu-strip", "-o", program.with_suffix(".stripped"), program)
        return program.with_suffix(".stripped")

    command, name = ("build", "kedgectl.exe") if "windows" in target else ("zigbuild", "kedgectl")
    programs.run("cargo", command, "--locked", "--profile", profile, "--target", target, "-p", "kedgectl", cwd=ROOT)
    return ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / target / ("debug" if profile == "dev" else profile) / name


def package(system: str, profile: str, out: Path) -> Path:
    program = build(TARGETS[system], profile)
    crates = programs.Crates.read(ROOT, TARGETS[system])
    version = next(crate["version"] for crate in crates.packages.values() if crate["name"] == "kedgectl")
    path = out / f"kedgectl-{version}-{system}.zip"
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.write(program, program.name.removesuffix(".stripped"))
        archive.write(ROOT / "LICENSE", "LICENSE")
        archive.writestr("THIRD-PARTY-LICENSES", crates.licences() + (programs.musl_licence() if "linux" in system else ""))
    return path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("systems", nargs="+", choices=TARGETS)
    parser.add_argument("--out", type=Path, required=True, help="output directory")
    parser.add_argument("--profile", default="dist", help="Cargo profile (default: dist)")
    options = parser.parse_args()
    options.out.mkdir(parents=True, exist_ok=True)
    for system in options.systems:
        path = package(system, options.profile, options.out)
        print(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}")


if __name__ == "__main__":
    main()
