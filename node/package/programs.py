"""The programs that packages contain: built so that the same commit gives the same bytes, and with a list of
what they are linked from, which scanners read (the section .dep-v0 of cargo-auditable).

Needs cargo, a C compiler and binutils, which come with it.
"""

import json
import os
import re
import subprocess
import tempfile
import zlib
from dataclasses import dataclass
from pathlib import Path

NAMES = ("kedge", "kedgectl")
# Machine of the ELF header: what Rust, RPM and the kernel call it, and what Debian and OCI do.
MACHINES = {"Advanced Micro Devices X86-64": ("x86_64", "amd64"), "AArch64": ("aarch64", "arm64")}
# Which Debian package has a library.
LIBRARIES = {
    "libc.so.6": "libc6", "libm.so.6": "libc6", "libdl.so.2": "libc6", "libpthread.so.0": "libc6",
    "ld-linux-x86-64.so.2": "libc6", "ld-linux-aarch64.so.1": "libc6", "libgcc_s.so.1": "libgcc-s1",
}  # fmt: skip


def run(*command, **options):
    """The output of a command, which must succeed."""
    done = subprocess.run(command, stdout=subprocess.PIPE, check=False, **options)
    if done.returncode:
        raise SystemExit(f"{' '.join(map(str, command))}: exit code {done.returncode}")
    return done.stdout


def client_target(target):
    """kedgectl is linked statically, so that it runs on every Linux."""
    return target.replace("-linux-gnu", "-linux-musl")


def build(root, name, target, profile="dist"):
    """Builds a program with the profile for packages; answers its folder. Paths of this machine are
    replaced, in Rust and in C, so that the result is the same wherever it is built."""
    folder = Path(os.environ.get("CARGO_TARGET_DIR", root / "target")) / "package"
    home = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"))
    sysroot = run("rustc", "--print", "sysroot", text=True).strip()
    places = {folder: "/target", home: "/cargo", sysroot: "/rust", root: "/kedge"}
    # The last one that fits counts, so the widest come first.
    flags = [f"--remap-path-prefix={place}={name}" for place, name in reversed(places.items())]
    # A build id also counts what is stripped later.
    flags.append("-Clink-arg=-Wl,--build-id=none")
    environment = {
        **os.environ,
        "CARGO_TARGET_DIR": str(folder),
        "CARGO_INCREMENTAL": "0",
        # The allocator's C code has __DATE__ and __TIME__. Not the time of the commit: cargo would keep what it
        # has built for an earlier one.
        "SOURCE_DATE_EPOCH": "0",
        "CARGO_ENCODED_RUSTFLAGS": "\x1f".join(flags),
        "CFLAGS": " ".join(f"-ffile-prefix-map={place}={name}" for place, name in reversed(places.items())),
    }
    machine = target.split("-")[0]
    if target.endswith("-linux-musl") and not rust_target().startswith(machine):
        environment.setdefault(f"CARGO_TARGET_{target.upper().replace('-', '_')}_LINKER", f"{machine}-linux-gnu-gcc")
        environment.setdefault(f"CC_{target.replace('-', '_')}", f"{machine}-linux-musl-gcc")

    command = ["cargo", "build", "--profile", profile, "--locked", "-p", name, "--target", target]
    run(*command, cwd=root, env=environment)
    return folder / target / ("debug" if profile == "dev" else profile)


def musl_licence():
    path = Path("/usr/share/doc/musl/copyright")
    if not path.is_file():
        raise SystemExit(f"{path} is missing; install the package musl-tools")
    return f"musl, the C library of kedgectl\n\n{path.read_text()}"


def rust_target():
    """The target of this machine."""
    return re.search(r"^host: (.+)$", run("rustc", "-vV", text=True), re.M)[1]


@dataclass
class Crates:
    """What the workspace is built from."""

    packages: dict  # by "name version"
    links: dict  # ids by id
    root: Path
    target: str

    @classmethod
    def read(cls, root, target):
        command = ["cargo", "metadata", "--format-version", "1", "--locked", "--filter-platform", target]
        known = json.loads(run(*command, cwd=root))
        packages = {f"{package['name']} {package['version']}": package for package in known["packages"]}
        links = {node["id"]: node["dependencies"] for node in known["resolve"]["nodes"]}
        return cls(packages, links, root, target)

    def linked(self, program):
        """The crates in a program, in order. `cargo tree` knows which features its build has."""
        command = ["cargo", "tree", "-p", program, "-e", "normal,no-proc-macro", "--target", self.target]
        lines = run(*command, "--prefix", "none", "--locked", cwd=self.root, text=True).splitlines()
        names = {" ".join(line.split()[:2]).replace(" v", " ", 1) for line in lines if line.strip()}
        return [self.packages[name] for name in sorted(names)]

    def audit_list(self, program):
        """The list of cargo-auditable."""
        linked = self.linked(program)
        index = {package["id"]: number for number, package in enumerate(linked)}
        found = []
        for package in linked:
            source = package["source"] or "local"
            row = {"name": package["name"], "version": package["version"]}
            row["source"] = "crates.io" if source.startswith("registry+") else source.split("+")[0]
            needs = sorted(index[one] for one in self.links[package["id"]] if one in index)
            if needs:
                row["dependencies"] = needs
            if package["name"] == program:
                row["root"] = True
            found.append(row)
        return zlib.compress(json.dumps({"packages": found}, separators=(",", ":")).encode(), 9)

    def licences(self):
        """The texts that have to come with the programs, each once, and for which crates it is."""
        texts = {}
        for package in {one["id"]: one for name in NAMES for one in self.linked(name)}.values():
            if package["source"] is None:
                continue
            label = f"{package['name']} {package['version']} ({package['license'] or 'see its text'})"
            folder = Path(package["manifest_path"]).parent
            is_licence = re.compile(r"(licen[cs]e|copying|notice|copyright|unlicense)", re.I).match
            files = [path for path in sorted(folder.iterdir()) if path.is_file() and is_licence(path.name)]
            for text in {path.read_text(errors="replace").strip() for path in files} or {""}:
                texts.setdefault(text, []).append(label)
        parts = [
            "\n".join(sorted(labels)) + "\n\n" + (text or "No text of its own: that of the licence named above.")
            for text, labels in texts.items()
        ]
        return ("\n\n" + "=" * 80 + "\n\n").join(sorted(parts)) + "\n"


@dataclass
class Program:
    """A program as packages have it."""

    name: str
    data: bytes
    machine: str  # of MACHINES
    libraries: list
    versions: list  # of symbols of the C library that it needs, such as 2.34

    @classmethod
    def read(cls, folder, name, crates):
        """Takes a built program, without the names for debuggers, which the same build gives again, and adds the
        list of its crates."""
        source = Path(folder) / name
        if not source.is_file():
            raise SystemExit(f"{source} is missing: build it, or name another folder with --programs")
        with tempfile.TemporaryDirectory() as scratch:
            audit, out = Path(scratch, "audit"), Path(scratch, name)
            audit.write_bytes(crates.audit_list(name))
            section = ["--remove-section", ".dep-v0", "--add-section", f".dep-v0={audit}"]
            run("objcopy", "--strip-all", *section, source, out)
            facts = run("readelf", "--wide", "-h", "-d", "-V", out, text=True, env={**os.environ, "LC_ALL": "C"})
            data = out.read_bytes()
        machine = re.search(r"Machine:\s+(.+)", facts)[1].strip()
        libraries = sorted(re.findall(r"\(NEEDED\).*\[(.+)\]", facts))
        unknown = [library for library in libraries if library not in LIBRARIES]
        if machine not in MACHINES or unknown:
            raise SystemExit(f"{source}: no packages are made for {machine} with {unknown or 'these libraries'}")
        versions = {tuple(map(int, found.split("."))) for found in re.findall(r"GLIBC_([\d.]+)", facts)}
        return cls(name, data, machine, libraries, [".".join(map(str, one)) for one in sorted(versions)])
