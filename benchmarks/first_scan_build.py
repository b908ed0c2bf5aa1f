"""Builds the stand-ins in first_scan_images.toml as OCI images, for first_scan_images.py."""

import gzip
import hashlib
import io
import json
import re
import sqlite3
import struct
import tarfile
import tomllib
from contextlib import closing
from functools import cached_property
from pathlib import Path
from typing import Any

import recognition
from first_scan_upstream import MANIFEST_TYPE

CATALOG = tomllib.loads(Path(__file__).with_name("first_scan_images.toml").read_text())
STATUS_FIELDS = ("Package", "Source", "Version", "Architecture", "Maintainer", "Depends", "Description")
PADDING_FILE_BYTES = 64 * 1024

Json = dict[str, Any]
Files = dict[str, bytes]
# The fields of a package in Debian's index.
Package = dict[str, str]


def compute_digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def encode_tar_header(path: str, size: int) -> bytes:
    member = tarfile.TarInfo(path)
    member.size = size
    return member.tobuf()


def encode_tar(files: Files) -> bytes:
    members = (encode_tar_header(path, len(body)) + body + bytes(-len(body) % 512) for path, body in files.items())
    return b"".join(members) + bytes(1024)


def encode_status(package: Package) -> bytes:
    fields = "".join(f"{name}: {package[name]}\n" for name in STATUS_FIELDS if name in package)
    return f"{fields}Status: install ok installed\n\n".encode()


def encode_rpm_header(name: str, version: str, vendor: str) -> bytes:
    """Follows RPM's "Package format": string tags in an immutable region."""
    tags = {1000: name, 1001: version, 1002: "1.el9", 1011: vendor, 1022: "x86_64"}
    tags[1044] = f"{name}-{version}-1.el9.src.rpm"

    index = data = b""
    for tag, value in tags.items():
        index += struct.pack(">4i", tag, 6, len(data), 1)
        data += value.encode() + b"\0"

    index = struct.pack(">4i", 63, 7, len(data), 16) + index
    data += struct.pack(">4i", 63, 7, -len(index), 16)
    return struct.pack(">2i", len(index) // 16, len(data)) + index + data


def encode_database(system: Json, packages: list[Package]) -> Files:
    if system["database"] == "dpkg":
        return {"var/lib/dpkg/status": b"".join(map(encode_status, packages))}
    if system["database"] == "distroless":
        return {f"var/lib/dpkg/status.d/{it['Package']}": encode_status(it) for it in packages}

    # Other distributions share most names of source packages with Debian, but not its version syntax.
    sources = {}
    for package in packages:
        version = recognition.upstream_version(package["Version"])
        sources[package.get("Source", package["Package"]).split()[0]] = ".".join(re.findall(r"\d+", version))

    if system["database"] == "apk":
        records = (f"P:{name}\nV:{version}-r0\nA:x86_64\no:{name}\n\n" for name, version in sources.items())
        return {"lib/apk/db/installed": "".join(records).encode()}

    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE 'Packages' (hnum INTEGER PRIMARY KEY AUTOINCREMENT,blob BLOB NOT NULL)")
        rows = [[encode_rpm_header(name, version, system["vendor"])] for name, version in sources.items()]
        database.executemany("INSERT INTO Packages (blob) VALUES (?)", rows)
        database.commit()
        return {"var/lib/rpm/rpmdb.sqlite": database.serialize()}


class Builder:
    """Writes `blobs/DIGEST` and `tags/NAME`, and keeps the downloads and the large layers for later runs."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        for name in ("blobs", "layers", "tags"):
            (directory / name).mkdir(parents=True, exist_ok=True)

    @cached_property
    def debian_index(self) -> dict[str, str]:
        lists = recognition.configure_apt(self.directory).with_name("lists")
        text = recognition.run("/usr/lib/apt/apt-helper", "cat-file", *lists.glob("*trixie_main_binary-*_Packages*"))
        return {it.split(maxsplit=2)[1]: it for it in text.strip().split("\n\n")}

    def resolve_packages(self, names: list[str]) -> list[Package]:
        """Takes the first alternative of each dependency, and omits virtual packages."""
        packages: dict[str, Package] = {}
        pending = list(names)
        while pending:
            name = pending.pop()
            if name in CATALOG["groups"]:
                pending += CATALOG["groups"][name].split()
            elif name not in packages:
                package = packages[name] = dict(re.findall(r"^(\S+): (.*)", self.debian_index[name], re.MULTILINE))
                dependencies = f", {package.get('Depends', '')}, {package.get('Pre-Depends', '')}"
                pending += [it for it in re.findall(r", ([\w.+-]+)", dependencies) if it in self.debian_index]

        return list(packages.values())

    def add_blob(self, media_type: str, content: bytes) -> Json:
        digest = compute_digest(content)
        (self.directory / "blobs" / digest).write_bytes(content)
        return {"mediaType": media_type, "digest": digest, "size": len(content)}

    def add_layer(self, plain: bytes, packed: bytes | None = None) -> Json:
        blob = self.add_blob("application/vnd.oci.image.layer.v1.tar+gzip", packed or gzip.compress(plain, 2, mtime=0))
        return {"blob": blob, "diff_id": compute_digest(plain)}

    def add_program(self, entry: str) -> Json:
        source, packages = entry.split(":")
        sample = recognition.Sample((), source, tuple(packages.split(",")))
        record = self.directory / "layers" / sample.label

        if not record.exists():
            recognition.fetch(sample, self.directory)
            download = self.directory / "samples" / sample.label
            with tarfile.open(download / "image.tar") as image:
                member = image.extractfile("layer.tar")
                assert member
                plain = member.read()
            with tarfile.open(fileobj=io.BytesIO(plain)) as layer:
                paths = "".join(f"{it.name.removeprefix('.')}\n" for it in layer if it.isfile())

            details = {"version": (download / "version").read_text(), "paths": paths}
            record.write_text(json.dumps(self.add_layer(plain) | details))

        return dict(json.loads(record.read_text()))

    def add_padding(self, size_mb: int) -> Json:
        record = self.directory / "layers" / f"padding-{size_mb}"

        if not record.exists():
            # Machine code is as slow to decompress as a real layer. Repeating a gzip member avoids compressing it again.
            body = Path("/bin/bash").read_bytes()[4 * PADDING_FILE_BYTES : 5 * PADDING_FILE_BYTES]
            packed_body = gzip.compress(body, mtime=0)
            count = size_mb * 1_000_000 // len(packed_body)
            headers = [encode_tar_header(f"usr/share/padding/{size_mb}/{i}", len(body)) for i in range(count)]
            headers.append(bytes(1024))

            packed = packed_body.join(gzip.compress(it, mtime=0) for it in headers)
            record.write_text(json.dumps(self.add_layer(body.join(headers), packed)))

        return dict(json.loads(record.read_text()))

    def add_metadata(self, image: Json, programs: list[Json]) -> list[Json]:
        """Returns a layer with the distribution, and a layer with the other packages."""
        system = CATALOG["systems"][image["system"]]
        maintainer = {"Maintainer": system["vendor"]} if "vendor" in system else {}
        packages = [it | maintainer for it in self.resolve_packages(image["packages"].split())]
        release = f'ID={system["id"]}\nVERSION_ID="{system["version"]}"\n'
        base = {"etc/os-release": release.encode()} | encode_database(system, packages)

        additions = {path: text.encode() for path, text in image.get("files", {}).items()}
        if vendor := image.get("vendor"):
            package = vendor | {"Version": vendor["Version"].format(programs[0]["version"]), "Architecture": "amd64"}
            additions |= encode_database(system, [*packages, package])
            additions[f"var/lib/dpkg/info/{vendor['Package']}.list"] = programs[0]["paths"].encode()

        return [self.add_layer(encode_tar(files)) for files in (base, additions) if files]

    def build(self, name: str) -> float:
        """Returns the compressed size in MB."""
        image = CATALOG["images"][name]
        programs = [self.add_program(it) for it in image.get("programs", "").split()]
        metadata = self.add_metadata(image, programs) if "system" in image else []

        # The sizes are powers of two, so that all images share a few blobs.
        missing_mb = max(0, round(image["size_mb"] - sum(it["blob"]["size"] for it in programs) / 1e6))
        padding = [self.add_padding(1 << i) for i in range(missing_mb.bit_length()) if missing_mb >> i & 1]
        layers = metadata[:1] + padding + programs + metadata[1:]

        rootfs = {"type": "layers", "diff_ids": [it["diff_id"] for it in layers]}
        settings = {
            "Env": [f"{image['variable']}=1"] if "variable" in image else [],
            "Labels": CATALOG["labels"].get(image.get("system"), {}),
        }
        history = [{"created_by": step} for step in CATALOG["history"].get(image.get("system"), [])]
        config = {"architecture": "amd64", "os": "linux", "config": settings, "history": history, "rootfs": rootfs}
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST_TYPE,
            "config": self.add_blob("application/vnd.oci.image.config.v1+json", json.dumps(config).encode()),
            "layers": [it["blob"] for it in layers],
        }

        digest = self.add_blob(MANIFEST_TYPE, json.dumps(manifest).encode())["digest"]
        (self.directory / "tags" / name).write_text(digest)
        return float(sum(it["blob"]["size"] for it in layers) / 1e6)
