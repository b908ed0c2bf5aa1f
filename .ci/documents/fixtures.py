"""Five small images of different kinds, and a mirror of invented advisories for what is in them."""

import hashlib
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Callable
from pathlib import Path

# Binary package, source package, version of the source, version; the source's next version has the fix.
DEBS = [("libc6", "glibc", "2.36-9+deb12u8", "2.36-9+deb12u8"), ("git", "git", "1:2.39.2-1", "1:2.39.2-1"),
        ("bash", "bash", "5.2.15-2", "5.2.15-2+b2"), ("libexpat1", "expat", "2.5.0-1", "2.5.0-1+b1"),
        ("python3-six", "six", "1.16.0-4", "1.16.0-4"), ("bsdutils", "util-linux", "2.38.1-5", "1:2.38.1-5+b1")]
APKS = [("musl-utils", "musl", "1.2.3-r4"), ("libcrypto3", "openssl", "3.0.8-r0"), ("zlib", "zlib", "1.2.13-r0")]
# Binary package, source package, epoch, version, release.
RPMS = [("openssl-libs", "openssl", 1, "3.0.7", "24.el9"), ("zlib", "zlib", 0, "1.2.11", "40.el9"),
        ("vim-minimal", "vim", 2, "8.2.2637", "20.el9_1")]
WHEELS = [("Django", "3.2.12"), ("typing_extensions", "4.7.0"), ("ruamel.yaml", "0.17.21")]
MODULES = [("@scope/app-core", "1.2.0"), ("left-pad", "1.1.0"), ("JSONStream", "1.3.5")]
# The first is the application, the second is inside of it, the third lies beside it.
JARS = [("org.example:shop", "1.4.0"), ("org.example.logging:log-core", "2.14.1"),
        ("org.example.net:net-codec", "4.1.68.Final")]
GO_MODULE = ("example.org/Acme/greet/v2", "v2.1.0")
OSV = "osv-vulnerabilities.storage.googleapis.com"


def write(path: Path, content: object) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    if not isinstance(content, bytes):
        content = (content if isinstance(content, str) else json.dumps(content)).encode()
    path.write_bytes(content)


def run(*command: str | Path, cwd: Path | None = None, env: dict[str, str] | None = None) -> str:
    done = subprocess.run(command, cwd=cwd, env={**os.environ, **(env or {})}, capture_output=True, text=True,
                          check=False)
    if done.returncode:
        sys.exit(f"{' '.join(map(str, command))}: {done.stderr[-800:]}")
    return done.stdout


def advisory(folder: Path, name: str, ecosystem: str, package: str, fixed: str, imports: list | None = None) -> None:
    """A record of OSV."""
    events = [{"introduced": "0"}, {"fixed": fixed}]
    affected = {"package": {"ecosystem": ecosystem, "name": package},
                "ranges": [{"type": "SEMVER" if imports else "ECOSYSTEM", "events": events}]}
    if imports:
        affected["ecosystem_specific"] = {"imports": imports}
    write(folder / f"{name}.json", {"schema_version": "1.6.0", "id": name, "modified": "2030-01-01T00:00:00Z",
                                    "summary": f'a <flaw> in "{package}"', "affected": [affected]})


def mirror(folder: Path) -> None:
    """Advisories for everything in the trees, in the forms of their publishers. Those numbered from 90000 are
    fixed in what is installed: they show when an epoch or the version of a source package is lost."""
    def fixed(version: str) -> dict:
        release = {"status": "resolved", "fixed_version": version, "urgency": "high",
                   "repositories": {"bookworm": version}}
        return {"scope": "local", "releases": {"bookworm": release}}

    write(folder / "security-tracker.debian.org/tracker/data/json",
          {source: {f"CVE-2030-{10000 + at}": fixed(version + ".1"), f"CVE-2030-{90000 + at}": fixed(version)}
           for at, (_, source, version, _) in enumerate(DEBS)})
    fixes = [{"pkg": {"name": source, "secfixes": {version[:-1] + "9": [f"CVE-2030-{20000 + at}"]}}}
             for at, (_, source, version) in enumerate(APKS)]
    write(folder / "secdb.alpinelinux.org/index.html", '<a href="v3.17/">v3.17/</a>')
    write(folder / "secdb.alpinelinux.org/v3.17/main.json",
          {"distroversion": "v3.17", "reponame": "main", "packages": fixes})
    write(folder / "secdb.alpinelinux.org/v3.17/community.json", {"distroversion": "v3.17", "packages": []})
    alma = folder / "github.com/AlmaLinux/osv-database/advisories/almalinux9"
    for at, (name, _, epoch, version, release) in enumerate(RPMS):
        advisory(alma, f"ALSA-2030:{1000 + at}", "AlmaLinux:9", name, f"{epoch}:{version}-{release}.1")
        advisory(alma, f"ALSA-2030:{90000 + at}", "AlmaLinux:9", name, f"{epoch}:{version}-{release}")
    for ecosystem, start, known in [("PyPI", 30000, WHEELS), ("npm", 40000, MODULES), ("Maven", 50000, JARS)]:
        for at, (name, _) in enumerate(known, start):
            advisory(folder / OSV / ecosystem, f"GHSA-{at}-aaaa-aaaa", ecosystem, name, "99")
    # The program has the first two functions, and not the third.
    for at, (module, path, symbol) in enumerate([("stdlib", "runtime", "main"), (GO_MODULE[0], GO_MODULE[0], "Hello"),
                                                 ("stdlib", "net/http", "Get")], 1000):
        advisory(folder / "vuln.go.dev/ID", f"GO-2030-{at}", "Go", module, "2.99.0",
                 [{"path": path, "symbols": [symbol]}])


def python(site: Path, wheels: list[tuple[str, str]]) -> None:
    for name, version in wheels:
        about = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n\n"
        write(site / f"{name}-{version}.dist-info/METADATA", about)
        write(site / f"{name}-{version}.dist-info/RECORD", "")


def debian(tree: Path) -> None:
    write(tree / "etc/debian_version", "12.5\n")
    write(tree / "etc/os-release", 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n')
    stanzas = [f"Package: {name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {version}\n"
               f"Source: {source} ({of_source})\nMaintainer: A <a@example.org>\nDescription: x\n"
               for name, source, of_source, version in DEBS]
    write(tree / "var/lib/dpkg/status", "\n".join(stanzas) + "\n")
    python(tree / "usr/local/lib/python3.11/dist-packages", WHEELS)


def alpine(tree: Path) -> None:
    write(tree / "etc/os-release", "ID=alpine\nVERSION_ID=3.17.3\n")
    write(tree / "etc/alpine-release", "3.17.3\n")
    records = [f"C:Q1AAAAAAAAAAAAAAAAAAAAAAAAAAA=\nP:{name}\nV:{version}\nA:x86_64\nS:1\nI:1\nT:x\n"
               f"U:https://example.org/\nL:MIT\no:{source}\n" for name, source, version in APKS]
    write(tree / "lib/apk/db/installed", "\n".join(records) + "\n")
    write(tree / "etc/apk/repositories", "https://example.org/alpine/v3.17/main\n")
    for name, version in MODULES:
        write(tree / f"srv/app/node_modules/{name}/package.json", {"name": name, "version": version})


def alma(tree: Path) -> None:
    """rpm itself builds empty packages and writes the database."""
    write(tree / "etc/os-release", 'ID="almalinux"\nVERSION_ID="9.3"\nID_LIKE="rhel centos fedora"\n')
    write(tree / "etc/almalinux-release", "AlmaLinux release 9.3 (Shamrock Pampas Cat)\n")
    build = tree.with_suffix(".build")
    for name, source, epoch, version, release in RPMS:
        about = "Summary: x\n%description{0}\nx\n"
        spec = f"Name: {source}\nVersion: {version}\nRelease: {release}\nLicense: MIT\nVendor: AlmaLinux\n"
        spec += f"Epoch: {epoch}\n" * bool(epoch) + about.format("")
        if name != source:
            spec += f"%package -n {name}\n" + about.format(f" -n {name}")
        write(build / f"{source}.spec", f"{spec}%files -n {name}\n")
        run("rpmbuild", "-bb", "--define", f"_topdir {build}", "--define", f"_dbpath {build}/db",
            "--define", f"_tmppath {build}", build / f"{source}.spec")
    run("rpm", "--dbpath", tree / "var/lib/rpm", "--install", "--justdb", "--nodeps", "--noscripts",
        *sorted(build.glob("RPMS/*/*.rpm")))


def jar(name: str, version: str, inside: dict[str, bytes]) -> bytes:
    group, artifact = name.split(":")
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr("META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n")
        archive.writestr(f"META-INF/maven/{group}/{artifact}/pom.properties",
                         f"groupId={group}\nartifactId={artifact}\nversion={version}\n")
        for path, content in inside.items():
            archive.writestr(path, content)
    return packed.getvalue()


def languages(tree: Path) -> None:
    """No distribution: Java, npm and Python side by side."""
    application, inner, beside = JARS
    file = {it: f"{it[0].split(':')[1]}-{it[1]}.jar" for it in JARS}
    write(tree / "app" / file[application], jar(*application, {f"BOOT-INF/lib/{file[inner]}": jar(*inner, {})}))
    write(tree / "app/lib" / file[beside], jar(*beside, {}))
    python(tree / "opt/venv/lib/python3.12/site-packages", WHEELS)
    place = tree / "srv/web"
    for name, version in MODULES:
        # Each is a dependency of the one before.
        place = place / "node_modules" / name
        write(place / "package.json", {"name": name, "version": version})


def go(tree: Path) -> None:
    """A stripped program alone, with a module from a proxy that is a folder."""
    build, (module, version) = tree.with_suffix(".build"), GO_MODULE
    versions = build / "proxy" / module.replace("A", "!a") / "@v"
    about = f"module {module}\n\ngo 1.18\n"
    write(versions / f"{version}.mod", about)
    write(versions / f"{version}.info", {"Version": version})
    with zipfile.ZipFile(versions / f"{version}.zip", "w") as archive:
        archive.writestr(f"{module}@{version}/go.mod", about)
        archive.writestr(f"{module}@{version}/greet.go",
                         'package greet\n\n//go:noinline\nfunc Hello() { println("hello") }\n')
    write(build / "main/go.mod", f"module example.org/hello\n\ngo 1.18\n\nrequire {module} {version}\n")
    write(build / "main/main.go", f'package main\n\nimport "{module}"\n\nfunc main() {{ greet.Hello() }}\n')
    run("go", "build", "-mod=mod", "-modcacherw", "-buildvcs=false", "-ldflags=-s -w", "-o", tree / "hello", ".",
        cwd=build / "main",
        env={"GOPROXY": (build / "proxy").as_uri(), "GOSUMDB": "off", "GOTOOLCHAIN": "local", "GOOS": "linux",
             "GOMODCACHE": str(build / "modules"), "CGO_ENABLED": "0"})


# What fills a tree, the program that it needs, and how many findings it has.
TREES: list[tuple[Callable[[Path], None], str | None, int]] = [
    (debian, None, len(DEBS + WHEELS)),
    (alpine, None, len(APKS + MODULES)),
    (alma, "rpmbuild", len(RPMS)),
    (languages, None, len(JARS + WHEELS + MODULES)),
    (go, "go", 2),
]


def image(tree: Path, place: Path) -> None:
    """The tree as an image of one layer: some tools list installed packages only there."""
    def blob(data: bytes) -> dict:
        digest = hashlib.sha256(data).hexdigest()
        write(place / "blobs/sha256" / digest, data)
        return {"digest": f"sha256:{digest}", "size": len(data)}

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.add(tree, arcname=".")
    layer = blob(packed.getvalue())
    config = blob(json.dumps({"architecture": "amd64", "os": "linux", "config": {},
                              "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]}}).encode())
    kind = "application/vnd.oci.image"
    manifest = blob(json.dumps({
        "schemaVersion": 2, "mediaType": f"{kind}.manifest.v1+json",
        "config": {"mediaType": f"{kind}.config.v1+json", **config},
        "layers": [{"mediaType": f"{kind}.layer.v1.tar", **layer}]}).encode())
    write(place / "index.json",
          {"schemaVersion": 2, "manifests": [{"mediaType": f"{kind}.manifest.v1+json", **manifest}]})
    write(place / "oci-layout", {"imageLayoutVersion": "1.0.0"})


def images(folder: Path) -> list[tuple[Path, int]]:
    """The OCI layouts that can be made here, each with the number of its findings."""
    made = []
    for fill, program, count in TREES:
        tree = folder / fill.__name__
        if program and not shutil.which(program):
            print(f"skipped: the image {tree.name} needs {program}")
            continue
        fill(tree)
        image(tree, tree.with_suffix(".image"))
        made.append((tree.with_suffix(".image"), count))
    return made
