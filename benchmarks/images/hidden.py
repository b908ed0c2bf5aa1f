#!/usr/bin/env python3
"""Makes images whose packages lie where no name leads to them, or in files of unusual size.

usage: hidden.py OUT_DIR [NAME…]     all of them, or those that are named
needs: Python 3.9, the program `zstd`
makes: OUT_DIR/NAME, an OCI layout each, and nothing that is kept in the repository:
  pnpm      54 modules, hard links to a content store that comes before them
  ostree    129 RPM packages, the database a hard link to an ostree object, objects before links
  busybox   one program, installed as `[`, and 400 hard links to it
  jar       one Java archive of 278 MB with 181 libraries in it, as `jar` writes it
  boot-jar  one of 200 MB with 150 archives in it, one of which has 140 MB
  dpkg      a package database of 70 MB
  lock      a package-lock.json of 74 MB (for `kedgectl sbom generate dir:OUT_DIR/lock`)
  plain     200 MB of files in 20,000 entries without any hard link, for comparison
"""

import gzip
import hashlib
import io
import json
import os
import random
import sqlite3
import struct
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
DATABASE = HERE / "../../actors/engines/catalogers/testdata/rpm/rpmdb.sqlite.zst"
SEED = random.Random(1)


class Layer:
    """One tar, written as it goes."""

    def __init__(self, path):
        self.path = path
        self.tar = tarfile.open(path, "w", format=tarfile.GNU_FORMAT)

    def file(self, name, content, mode=0o644):
        entry = tarfile.TarInfo(name)
        entry.mode = mode
        if isinstance(content, Path):
            entry.size = content.stat().st_size
            with content.open("rb") as body:
                self.tar.addfile(entry, body)
        else:
            content = content.encode() if isinstance(content, str) else content
            entry.size = len(content)
            self.tar.addfile(entry, io.BytesIO(content))

    def link(self, name, target, kind=tarfile.LNKTYPE, mode=0o644):
        entry = tarfile.TarInfo(name)
        entry.type, entry.linkname, entry.mode = kind, target, mode
        self.tar.addfile(entry)


def digest(path):
    with path.open("rb") as body:
        return hashlib.file_digest(body, "sha256").hexdigest()


def layout(folder, fill):
    """Writes an image of one gzip layer that `fill` fills."""
    blobs = folder / "blobs/sha256"
    blobs.mkdir(parents=True)
    plain, packed = folder / "layer.tar", folder / "layer.gz"
    layer = Layer(plain)
    fill(layer)
    layer.tar.close()
    diff_id = digest(plain)
    with plain.open("rb") as body, gzip.GzipFile(packed, "wb", 1, mtime=0) as out:
        while chunk := body.read(1 << 20):
            out.write(chunk)
    plain.unlink()

    def put(content, kind):
        name = hashlib.sha256(content).hexdigest()
        (blobs / name).write_bytes(content)
        media = f"application/vnd.oci.image.{kind}.v1+json"
        return {"mediaType": media, "digest": f"sha256:{name}", "size": len(content)}

    name, size = digest(packed), packed.stat().st_size
    packed.rename(blobs / name)
    config = put(json.dumps({
        "os": "linux", "architecture": "amd64",
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{diff_id}"]},
    }).encode(), "config")
    media = "application/vnd.oci.image.layer.v1.tar+gzip"
    manifest = put(json.dumps({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config, "layers": [{"mediaType": media, "digest": f"sha256:{name}", "size": size}],
    }).encode(), "manifest")
    manifest["annotations"] = {"org.opencontainers.image.ref.name": "latest"}
    (folder / "oci-layout").write_text('{"imageLayoutVersion":"1.0.0"}')
    (folder / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [manifest]}))


def stored(index, length):
    """A path as content stores have it."""
    name = hashlib.sha512(str(index).encode()).hexdigest()[:length]
    return f"{name[:2]}/{name[2:]}"


def pnpm(layer):
    links = []
    for index in range(54):
        folder = f"srv/app/node_modules/.pnpm/m{index}@1.0.0/node_modules/m{index}"
        manifest = json.dumps({"name": f"m{index}", "version": "1.0.0", "main": "index.js"}, indent=2)
        files = [("package.json", manifest)]
        files += [(f"lib/{number}.js", f'"use strict";\n// {SEED.random()}\n' * 200) for number in range(40)]
        for name, content in files:
            target = f"root/.local/share/pnpm/store/v10/files/{stored((index, name), 128)}"
            layer.file(target, content)
            links.append((f"{folder}/{name}", target))
    for name, target in sorted(links):
        layer.link(name, target)


def rpm_database(path, count):
    """A database of `count` packages: copies of one of the test data, each with a name of its own."""
    path.write_bytes(subprocess.run(["zstd", "-dc", DATABASE], check=True, capture_output=True).stdout)
    with sqlite3.connect(path) as database:
        (header,) = database.execute("SELECT blob FROM Packages WHERE instr(blob, x'61636d652d62617365')").fetchone()
        database.execute("DELETE FROM Packages")
        names = (f"pack-{index:04}".encode() for index in range(count))
        headers = [(header.replace(b"\0acme-base\0", b"\0" + name + b"\0"),) for name in names]
        database.executemany("INSERT INTO Packages (blob) VALUES (?)", headers)
    database.close()
    content = path.read_bytes()
    path.unlink()
    return content


def ostree(layer):
    database = rpm_database(Path(layer.path).with_suffix(".sqlite"), 129)
    files = {
        "usr/share/rpm/rpmdb.sqlite": database,
        "usr/lib/os-release": 'ID=fedora\nVERSION_ID=42\nPRETTY_NAME="Fedora CoreOS"\n',
    }
    for index in range(3000):
        files[f"usr/share/licenses/p{index}/COPYING"] = SEED.randbytes(12_000)
    objects = {name: f"sysroot/ostree/repo/objects/{stored(name, 64)}.file" for name in files}
    for name in sorted(files, key=objects.get):
        layer.file(objects[name], files[name])
    for name in sorted(files):
        layer.link(name, objects[name])
    layer.link("var/lib/rpm", "../../usr/share/rpm", tarfile.SYMTYPE)


def busybox(layer):
    head = b"\x7fELF\x02\x01\x01".ljust(4096, b"\0")
    program = head + SEED.randbytes(600_000) + b"\0BusyBox v1.37.0 (2024-09-26)\0" + SEED.randbytes(600_000)
    layer.file("bin/[", program, 0o755)
    names = ["[[", "busybox", "getopt", "gzip", "sh", "xz"] + [f"applet{index}" for index in range(394)]
    for name in sorted(names):
        layer.link(f"bin/{name}", "bin/[", mode=0o755)


class Stream(io.RawIOBase):
    """A file that cannot go back, so that lengths come behind the data, as with `jar`."""

    def __init__(self, file):
        self.inner = file

    def writable(self):
        return True

    def write(self, data):
        return self.inner.write(data)


def properties(name):
    path = f"META-INF/maven/org.example/{name}/pom.properties"
    return path, f"version=1.2.3\ngroupId=org.example\nartifactId={name}\n"


def archive(path, libraries, size, nested=(), streamed=True):
    with path.open("wb") as file:
        target = Stream(file) if streamed else file
        with zipfile.ZipFile(target, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as out:
            out.writestr("META-INF/MANIFEST.MF", "Manifest-Version: 1.0\n")
            for name in libraries:
                out.writestr(*properties(name))
            for name, inner in nested:
                out.writestr(zipfile.ZipInfo(name), inner.read_bytes(), zipfile.ZIP_STORED)
            count = max(size // 4500, 1)
            for index in range(count):
                out.writestr(f"org/example/p{index // 100}/C{index}.class", SEED.randbytes(4500))


def jar(layer):
    path = Path(layer.path).with_suffix(".jar")
    archive(path, ["h2o"] + [f"library{index}" for index in range(180)], 270 << 20)
    layer.file("opt/h2o/h2o.jar", path)
    path.unlink()


def boot_jar(layer):
    path, inner = Path(layer.path).with_suffix(".jar"), Path(layer.path).with_suffix(".inner")
    nested = []
    for index in range(150):
        part = inner.with_suffix(f".{index}")
        archive(part, [f"part{index}"], (140 << 20) if index == 7 else (400 << 10), streamed=index % 2 == 0)
        nested.append((f"BOOT-INF/lib/part{index}-1.2.3.jar", part))
    archive(path, ["shop"], 1 << 20, nested, streamed=False)
    for _, part in nested:
        part.unlink()
    layer.file("app/shop-1.2.3.jar", path)
    path.unlink()


def dpkg(layer):
    def stanza(index):
        files = "".join(f" /etc/p{index}/{number}.conf {SEED.getrandbits(128):032x}\n" for number in range(8))
        return (
            f"Package: p{index}\nStatus: install ok installed\nPriority: optional\nSection: libs\n"
            f"Installed-Size: 100\nMaintainer: A <a@example.org>\nArchitecture: amd64\nVersion: 1.{index}-1\n"
            f"Depends: libc6 (>= 2.36), p{index // 2}\nConffiles:\n{files}Description: package {index}\n"
            f"{' text that goes on and on, as descriptions do' * 8}\n\n"
        )
    layer.file("etc/os-release", 'ID=debian\nVERSION_ID="12"\n')
    parts, length, index = [], 0, 0
    while length < 70 << 20:
        parts.append(stanza(index))
        length, index = length + len(parts[-1]), index + 1
    print(f"dpkg: {index} packages", file=sys.stderr)
    layer.file("var/lib/dpkg/status", "".join(parts))


def lock(folder):
    packages, length, index = {"": {"name": "shop", "version": "1.0.0"}}, 0, 0
    while length < 74_000_000:
        entry = {
            "version": f"1.{index % 50}.0", "license": "MIT", "engines": {"node": ">=18"},
            "resolved": f"https://registry.npmjs.org/m{index // 2}/-/m{index // 2}-1.{index % 50}.0.tgz",
            "integrity": "sha512-" + SEED.randbytes(64).hex()[:86] + "==",
            "dependencies": {f"m{SEED.randrange(index // 2 + 1)}": "^1.0.0" for _ in range(4)},
        }
        place = f"packages/a{index % 40}/node_modules/m{index // 2}"
        packages[place] = entry
        length, index = length + len(json.dumps(entry, indent=2)) + 2 * len(place), index + 1
    folder.mkdir()
    text = json.dumps({"name": "shop", "lockfileVersion": 3, "packages": packages}, indent=2)
    (folder / "package-lock.json").write_text(text)
    print(f"lock: {len(text)} bytes, {index} places", file=sys.stderr)


def plain(layer):
    words = [struct.pack("<Q", SEED.getrandbits(64)).hex() for _ in range(5000)]
    for index in range(20_000):
        layer.file(f"usr/share/data/d{index // 100}/f{index}.js", " ".join(SEED.choices(words, k=600)))


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    out = Path(sys.argv[1])
    out.mkdir(parents=True, exist_ok=True)
    images = {"pnpm": pnpm, "ostree": ostree, "busybox": busybox, "jar": jar, "boot-jar": boot_jar,
              "dpkg": dpkg, "plain": plain}
    for name in sys.argv[2:] or [*images, "lock"]:
        if name == "lock":
            lock(out / name)
        elif name in images:
            layout(out / name, images[name])
        else:
            sys.exit(f"hidden.py: no image is called {name}")


main()
