#!/usr/bin/env python3
"""Makes everything that a release consists of, from this folder and the two programs, into one folder:

  kedge-V-linux-ARCH.tar.gz     programs with ./install, for any distribution
  kedge_V_ARCH.deb, kedge-V-1.ARCH.rpm
  kedge-V-image-ARCH.tar        OCI image; podman, docker and skopeo read it
  kedgectl-V-image-ARCH.tar     OCI image for CI jobs, with a shell and Git
  kedge-V-chart.tgz             Helm chart; kedge-V-kubernetes.yaml the same with its default values
  kedge-V-compose.yaml
  *.cdx.json                    SBOMs of the packages and of the image
  provenance.json               commit, tools and inputs (in-toto, SLSA 1.0)
  SHA256SUMS, SHA256SUMS.sig    signed with --key

The same commit, toolchain and machine image give the same bytes. Nothing is fetched but crates.

needs: python3, cargo with the musl target of this machine, a C compiler with binutils, musl-tools, and the packages
       that ci_tools.py names; openssl for --key. No docker or rpm.
"""

import argparse
import hashlib
import json
import os
import re
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ci_tools
import formats
import programs
import system_files
from formats import Entry

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
SUMMARY = "Container image security platform"
DESCRIPTION = (
    "kedge checks container images: it lists their packages, finds known\n"
    "vulnerabilities and evaluates policies. One program with its state inside;\n"
    "nodes form a cluster."
)
DOC = "usr/share/doc/kedge"
MAN = "usr/share/man/man1"
# Outside PATH, so that the link neither replaces nor hides an installed AnchoreCTL.
ANCHORECTL = Entry("usr/lib/kedge/compat/anchorectl", 0o777, link="../../../bin/kedgectl")
# Of the user in the image: no machine gives it to anybody.
IMAGE_USER = 10001

# Debian and RPM run these with different words for "first installation" and "last removal".
CREATE_USER = """\
getent passwd kedge >/dev/null ||
  useradd --system --user-group --home-dir /var/lib/kedge --no-create-home --shell /usr/sbin/nologin kedge
if [ ! -e /var/lib/kedge/data ] && [ ! -e /etc/kedge/credentials/admin-password ]; then
  (umask 077 && mkdir -p /etc/kedge/credentials &&
    head -c 18 /dev/urandom | base64 >/etc/kedge/credentials/admin-password)
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart kedge.service
fi
"""
STOP = "if [ -d /run/systemd/system ]; then systemctl disable --now kedge.service; fi\n"
RELOAD = "if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi\n"
DEB_SCRIPTS = {
    "postinst": f'#!/bin/sh\nset -e\nif [ "$1" = configure ]; then\n{CREATE_USER}fi\n',
    "prerm": f'#!/bin/sh\nset -e\nif [ "$1" = remove ]; then {STOP.strip()}; fi\n',
    # Data stays: it is removed by hand.
    "postrm": f'#!/bin/sh\nset -e\n{RELOAD}if [ "$1" = purge ]; then rm -rf /etc/kedge/credentials; fi\n',
}
RPM_SCRIPTS = {
    "post": CREATE_USER,
    "preun": f'if [ "$1" = 0 ]; then {STOP.strip()}; fi\n',
    "postun": RELOAD,
}


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--out", type=Path, default=ROOT / "target/release-files", help="folder of the results")
    parser.add_argument("--programs", type=Path, metavar="DIR", help="take kedge and kedgectl from here, build none")
    parser.add_argument("--target", metavar="TRIPLE", help="build for this Rust target")
    parser.add_argument("--fast", action="store_true", help="compress little, for trials")
    parser.add_argument("--key", type=Path, metavar="FILE", help="Ed25519 key (PEM) to sign with")
    parser.add_argument("--source-url", metavar="URL", help="repository to name in package metadata and provenance")
    return parser.parse_args()


def git(*command):
    return programs.run("git", "-C", ROOT, *command, text=True).strip()


class Release:
    """The files that packages share, and what is told of them."""

    def __init__(self, options):
        self.out = options.out
        self.url = options.source_url
        formats.level = 1 if options.fast else 9
        self.target = options.target or programs.rust_target()
        self.time = int(os.environ.get("SOURCE_DATE_EPOCH") or git("log", "-1", "--format=%ct"))
        crates = programs.Crates.read(ROOT, self.target)
        self.version = crates.packages[next(name for name in crates.packages if name.startswith("kedge "))]["version"]
        targets = {"kedge": self.target, "kedgectl": programs.client_target(self.target)}
        self.programs = [
            programs.Program.read(options.programs or programs.build(ROOT, name, target), name, crates)
            for name, target in targets.items()
        ]
        self.machine, self.debian = programs.MACHINES[self.programs[0].machine]
        self.licences = crates.licences().encode() + b"\n" + (ROOT / "actors/engines/report/fonts/LICENSE").read_bytes()
        self.licences += b"\n" + programs.musl_licence().encode()
        self.pages = self.man_pages()
        self.made = {}

    def kedgectl(self, *command, **options):
        """Runs the packaged kedgectl."""
        return self.run(self.programs[1], *command, **options)

    def run(self, packaged, *command, **options):
        """Runs a packaged program, without the settings of whoever builds."""
        with tempfile.TemporaryDirectory() as home:
            program = Path(home, packaged.name)
            program.write_bytes(packaged.data)
            program.chmod(0o755)
            names = ("PATH", "TMPDIR")
            environment = {name: os.environ[name] for name in names if name in os.environ}
            environment |= {"HOME": home, "SOURCE_DATE_EPOCH": str(self.time)}
            return programs.run(program, *command, env=environment, **options)

    def write(self, name, data):
        (self.out / name).write_bytes(data)
        self.made[name] = hashlib.sha256(data).hexdigest()
        print(f"{len(data) / 1e6:8.1f} MB  {name}", flush=True)

    def documents(self):
        """The manual, alert rules and dashboards, and licences."""
        manual = [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*"))]
        found = {str(path.relative_to(ROOT)): path.read_bytes() for path in manual if path.is_file()}
        monitoring = sorted((HERE / "monitoring").iterdir())
        found |= {f"monitoring/{path.name}": path.read_bytes() for path in monitoring}
        return found | {"LICENSE": (ROOT / "LICENSE").read_bytes(), "THIRD-PARTY-LICENSES": self.licences}

    def man_pages(self):
        """One for each command, by name."""
        with tempfile.TemporaryDirectory() as folder:
            for program in self.programs:
                self.run(program, "man-pages", folder)
            pages = {path.name: path.read_text() for path in sorted(Path(folder).iterdir())}
        # Examples keep their lines.
        as_typed = re.compile(r"^\.SH EXTRA\n(.*?)(?=^\.SH |\Z)", re.M | re.S)
        typed = r".SH EXAMPLES AND NOTES\n.nf\n\1.fi\n"
        return {name: as_typed.sub(typed, page).encode() for name, page in pages.items()}

    def installed(self):
        """The files of a package, where distributions want them."""
        completion = {
            "usr/share/bash-completion/completions/kedgectl": "bash",
            "usr/share/fish/vendor_completions.d/kedgectl.fish": "fish",
            "usr/share/zsh/site-functions/_kedgectl": "zsh",
        }
        return [
            Entry("etc/kedge/kedge.toml", data=(HERE / "kedge.toml").read_bytes(), is_config=True),
            Entry("usr/lib/systemd/system/kedge.service", data=(HERE / "kedge.service").read_bytes()),
            *(Entry(f"usr/bin/{program.name}", 0o755, program.data) for program in self.programs),
            ANCHORECTL,
            *(Entry(path, data=self.kedgectl("completion", shell)) for path, shell in completion.items()),
            *(Entry(f"{MAN}/{name}.gz", data=formats.compressed(page)) for name, page in self.pages.items()),
            *(Entry(f"{DOC}/{name}", data=data) for name, data in self.documents().items()),
        ]


def archive(release, _entries):
    name = f"kedge-{release.version}-linux-{release.machine}"
    entries = [
        Entry("install", 0o755, (HERE / "install").read_bytes()),
        Entry("kedge.service", data=(HERE / "kedge.service").read_bytes()),
        Entry("kedge.toml", data=(HERE / "kedge.toml").read_bytes()),
        *(Entry(f"bin/{program.name}", 0o755, program.data) for program in release.programs),
        Entry("compat/anchorectl", 0o777, link="../bin/kedgectl"),
        *(Entry(f"doc/{name}", data=data) for name, data in release.documents().items()),
        *(Entry(f"man/{name}", data=page) for name, page in release.pages.items()),
    ]
    top = [Entry(name, 0o755)]
    data = formats.tar(top + [_below(name, entry) for entry in formats.with_folders(entries)], release.time)
    release.write(f"{name}.tar.gz", formats.compressed(data))


def _below(folder, entry):
    return Entry(f"{folder}/{entry.path}", entry.mode, entry.data, entry.link)


def debian_package(release, entries):
    versions = [version for program in release.programs for version in program.versions]
    newest = max(versions, key=lambda version: [int(part) for part in version.split(".")], default="")
    libraries = {programs.LIBRARIES[name] for program in release.programs for name in program.libraries}
    needs = [f"libc6 (>= {newest})" if name == "libc6" else name for name in sorted(libraries)] + ["passwd"]
    control = {
        "Package": "kedge",
        "Version": release.version,
        "Architecture": release.debian,
        "Maintainer": "kedge <kedge@users.noreply.github.com>",
        "Depends": ", ".join(needs),
        "Section": "admin",
        "Priority": "optional",
        **({"Homepage": release.url} if release.url else {}),
        "Description": SUMMARY + "".join(f"\n {line}" for line in DESCRIPTION.split("\n")),
    }
    source = f"Source: {release.url}\n" if release.url else ""
    copyright_text = (
        "Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/\n"
        f"Upstream-Name: kedge\n{source}\nFiles: *\nCopyright: 2026 the kedge authors\nLicense: Apache-2.0\n"
        " /usr/share/common-licenses/Apache-2.0 has its text; THIRD-PARTY-LICENSES beside this file has those\n"
        " of the crates and fonts that the programs contain.\n"
    )
    changes = f"kedge ({release.version}) stable; urgency=medium\n\n  * Release {release.version}.\n\n"
    date = programs.run("date", "-u", "-R", "-d", f"@{release.time}", text=True, env={"LC_ALL": "C"}).strip()
    changes += f" -- {control['Maintainer']}  {date}\n"
    extra = [
        Entry(f"{DOC}/copyright", data=copyright_text.encode()),
        Entry(f"{DOC}/changelog.gz", data=formats.compressed(changes.encode())),
    ]
    package = formats.deb(control, DEB_SCRIPTS, entries + extra, release.time)
    release.write(f"kedge_{release.version}_{release.debian}.deb", package)


def rpm_package(release, entries):
    about = {
        "name": "kedge",
        "version": release.version,
        "release": "1",
        "arch": release.machine,
        "licence": "Apache-2.0",
        "url": release.url,
        "summary": SUMMARY,
        "description": DESCRIPTION,
    }
    needs = {("/bin/sh", ""), ("shadow-utils", "")}
    for program in release.programs:
        newest = f"(GLIBC_{program.versions[-1]})" if program.versions else "()"
        needs |= {(f"{name}{newest if name == 'libc.so.6' else '()'}(64bit)", "") for name in program.libraries}
    # Folders that are ours alone; the others belong to the distribution.
    ours = [entry for entry in formats.with_folders(entries) if not entry.is_folder or "kedge" in entry.path]
    package = formats.rpm(about, RPM_SCRIPTS, sorted(needs), ours, release.time)
    release.write(f"kedge-{release.version}-1.{release.machine}.rpm", package)


def libraries_of(packaged):
    """Returns the libraries of this machine that the programs need."""
    with tempfile.TemporaryDirectory() as scratch:
        paths = [Path(scratch, program.name) for program in packaged]
        for path, program in zip(paths, packaged):
            path.write_bytes(program.data)
            path.chmod(0o755)
        return system_files.libraries(paths)


def write_image(release, name, layers, config):
    labels = {"title": name, "version": release.version, "source": release.url, "licenses": "Apache-2.0"}
    labels = {f"org.opencontainers.image.{key}": value for key, value in labels.items() if value}
    config = {"architecture": release.debian, "User": f"{IMAGE_USER}:{IMAGE_USER}", **config, "Labels": labels}

    data, _ = formats.oci(layers, config, [f"localhost/{name}:{release.version}"], labels, release.time)
    release.write(f"{name}-{release.version}-image-{release.debian}.tar", data)


def ci_image(release, _entries):
    client = release.programs[1]
    files = [
        Entry("etc/group", data=f"root:x:0:\nkedge:x:{IMAGE_USER}:\n".encode()),
        Entry("etc/passwd", data=f"root:x:0:0::/tmp:/bin/sh\nkedge:x:{IMAGE_USER}:{IMAGE_USER}::/tmp:/bin/sh\n".encode()),
        Entry("tmp", 0o1777),
        Entry(f"{DOC}/THIRD-PARTY-LICENSES", data=release.licences),
        Entry("usr/bin/kedgectl", 0o755, client.data),
        ANCHORECTL,
    ]
    config = {
        # As process 1, a shell would ignore SIGTERM.
        "Entrypoint": ["/usr/bin/tini", "-s", "-g", "--"],
        "Cmd": ["sh"],
        # Any user can write there.
        "Env": ["PATH=/usr/bin", "HOME=/tmp"],
        "WorkingDir": "/tmp",
    }
    write_image(release, "kedgectl", [("tools", ci_tools.layer(libraries_of([client]))), ("kedgectl", files)], config)


def image(release, _entries):
    user = f"kedge:x:{IMAGE_USER}:{IMAGE_USER}::/var/lib/kedge:/sbin/nologin\n"
    files = [
        Entry("etc/group", data=f"kedge:x:{IMAGE_USER}:\n".encode()),
        Entry("etc/passwd", data=user.encode()),
        Entry("tmp", 0o1777),
        Entry(f"{DOC}/THIRD-PARTY-LICENSES", data=release.licences),
        # OpenShift runs containers with an arbitrary user ID in the root group.
        Entry("var/lib/kedge", 0o770, owner=IMAGE_USER),
        *(Entry(f"usr/bin/{program.name}", 0o755, program.data) for program in release.programs),
        ANCHORECTL,
    ]
    libraries = libraries_of(release.programs)
    base = [("C library", system_files.copy(libraries) + system_files.describe(libraries))] if libraries else []
    config = {
        "Entrypoint": ["/usr/bin/kedge"],
        "Cmd": ["up"],
        "Env": [
            "PATH=/usr/bin",
            "KEDGE_DATA_DIR=/var/lib/kedge/data",
            "KEDGE_LISTEN=0.0.0.0:8228",
        ],
        "ExposedPorts": {"8228/tcp": {}, "8229/tcp": {}},
        "Volumes": {"/var/lib/kedge": {}},
        "WorkingDir": "/var/lib/kedge",
    }
    write_image(release, "kedge", [*base, ("kedge", files)], config)


def manifests(release):
    """Chart, manifests and compose file."""
    chart = HERE / "chart"
    entries = [
        Entry(f"kedge/{path.relative_to(chart)}", data=path.read_bytes())
        for path in sorted(chart.rglob("*"))
        if path.is_file()
    ]
    release.write(f"kedge-{release.version}-chart.tgz", formats.compressed(formats.tar(entries, release.time)))
    for kind in ("kubernetes", "compose"):
        release.write(f"kedge-{release.version}-{kind}.yaml", release.kedgectl("install", kind))


def sboms(release, entries):
    """What is inside, as the packaged kedgectl sees it."""
    with tempfile.TemporaryDirectory() as scratch:
        for entry in entries:
            if entry.link is not None:
                continue
            path = Path(scratch, entry.path)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(entry.data)
            path.chmod(entry.mode)
        name = f"kedge-{release.version}"
        client_image = f"kedgectl-{release.version}-image"
        targets = {
            name: f"rootfs:{scratch}",
            f"{name}-image": f"oci-archive:{release.out / f'{name}-image-{release.debian}.tar'}",
            client_image: f"oci-archive:{release.out / f'{client_image}-{release.debian}.tar'}",
        }
        for name, target in targets.items():
            command = ["sbom", "generate", target, "--name", name, "-o", "cyclonedx-json"]
            release.write(f"{name}.cdx.json", release.kedgectl(*command))


def provenance(release, options):
    """How the files came to be: an in-toto statement with SLSA provenance 1.0."""
    # Earlier parts of a release rewrite these files, and no package contains them.
    outputs = (":!benchmarks/results", ":!fuzz/Cargo.lock")
    changed = git("status", "--porcelain", "--untracked-files=no", "--", ".", *outputs)
    source = {"uri": f"git+{release.url}"} if release.url else {"name": "kedge"}
    statement = {
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"name": name, "digest": {"sha256": digest}} for name, digest in sorted(release.made.items())],
        "predicateType": "https://slsa.dev/provenance/v1",
        "predicate": {
            "buildDefinition": {
                "buildType": "urn:kedge:build-type:package:1",
                "externalParameters": {"target": release.target, "programs": "given" if options.programs else "built"},
                "internalParameters": {"changed": bool(changed), "sourceDateEpoch": release.time},
                "resolvedDependencies": [
                    {**source, "digest": {"gitCommit": git("rev-parse", "HEAD")}},
                    {
                        "uri": "Cargo.lock",
                        "digest": {"sha256": hashlib.sha256((ROOT / "Cargo.lock").read_bytes()).hexdigest()},
                    },
                ],
            },
            "runDetails": {
                "builder": {
                    "id": "urn:kedge:builder:package",
                    "version": {
                        "rustc": programs.run("rustc", "--version", text=True).strip(),
                        "cc": programs.run("cc", "--version", text=True).splitlines()[0],
                    },
                }
            },
        },
    }
    release.write("provenance.json", (json.dumps(statement, indent=2) + "\n").encode())


def sums(release, options):
    text = "".join(f"{digest}  {name}\n" for name, digest in sorted(release.made.items()))
    release.write("SHA256SUMS", text.encode())
    if options.key:
        sign = ["openssl", "pkeyutl", "-sign", "-inkey", options.key, "-rawin", "-in", release.out / "SHA256SUMS"]
        release.write("SHA256SUMS.sig", programs.run(*sign))


def main():
    options = arguments()
    options.out.mkdir(parents=True, exist_ok=True)
    if any(options.out.iterdir()):
        raise SystemExit(f"{options.out} is not empty: name a new folder with --out")
    release = Release(options)
    entries = release.installed()
    with ThreadPoolExecutor() as pool:
        makers = (archive, debian_package, rpm_package, image, ci_image)
        packages = [pool.submit(make, release, entries) for make in makers]
        for package in packages:
            package.result()
    manifests(release)
    sboms(release, entries)
    provenance(release, options)
    sums(release, options)


if __name__ == "__main__":
    main()
