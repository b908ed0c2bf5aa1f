"""Builds OCI images from the packages of estate_packages.py. The same number and build give the same bytes."""

import functools
import gzip
import hashlib
import json
import tarfile
from typing import NamedTuple

import estate_go
from estate_packages import Layer, layers, repository

KIND = "application/vnd.oci.image."
OS_RELEASE = b'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n'
# More than a batch of the loader, so that no image is built twice.
CACHED_IMAGES = 2_048
EMPTY_HEADER = tarfile.TarInfo().tobuf(tarfile.USTAR_FORMAT)


class Image(NamedTuple):
    manifest: bytes
    digest: str
    blobs: dict[str, bytes]


class Archive(NamedTuple):
    compressed: bytes
    diff_id: str


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def tar_entry(path: str, data: bytes, mode: int = 0o644) -> bytes:
    """Fills in a prepared header. `tarfile` would take CPU time from the node that is being measured."""
    header = bytearray(EMPTY_HEADER)
    header[: len(path)] = path.encode()
    header[100:107] = b"%07o" % mode
    header[124:135] = b"%011o" % len(data)
    header[148:156] = b" " * 8
    header[148:155] = b"%06o\0" % sum(header)
    return bytes(header) + data + bytes(-len(data) % 512)


def archive(entries: list[bytes]) -> Archive:
    tar = b"".join(entries) + bytes(1024)
    return Archive(gzip.compress(tar, 1, mtime=0), digest(tar))


def npm_entries(directory: str, modules: Layer) -> list[bytes]:
    entries = []
    for module in modules:
        metadata = json.dumps({"name": module.name, "version": module.version, "license": module.license})
        entries.append(tar_entry(f"{directory}/node_modules/{module.name}/package.json", metadata.encode()))
    return entries


@functools.cache
def base_archive(packages: Layer) -> Archive:
    status = "".join(
        f"Package: {package.name}\nStatus: install ok installed\nMaintainer: Benchmark <benchmark@lists.debian.org>\n"
        f"Architecture: amd64\nSource: {package.source}\nVersion: {package.version}\nDescription: generated\n\n"
        for package in packages
    )
    return archive([tar_entry("etc/os-release", OS_RELEASE), tar_entry("var/lib/dpkg/status", status.encode())])


@functools.cache
def framework_archive(modules: Layer) -> Archive:
    return archive(npm_entries("usr/lib/framework", modules))


def descriptor(media_type: str, data: bytes) -> dict[str, object]:
    return {"mediaType": KIND + media_type, "digest": digest(data), "size": len(data)}


@functools.lru_cache(CACHED_IMAGES)
def image(number: int, build: int = 1) -> Image:
    content = layers(number, build)
    script = tar_entry("srv/app/index.js", f"console.log({build})\n".encode())
    application = archive([*npm_entries("srv/app", content.application), script])
    archives = [base_archive(content.base), framework_archive(content.framework), application]
    if content.program:
        program = estate_go.program(f"example.com/{repository(number)}", content.program)
        archives.append(archive([tar_entry("usr/local/bin/server", program, 0o755)]))

    rootfs = {"type": "layers", "diff_ids": [layer.diff_id for layer in archives]}
    config = json.dumps({"architecture": "amd64", "os": "linux", "config": {"User": "1000"}, "rootfs": rootfs}).encode()
    manifest = {
        "schemaVersion": 2,
        "mediaType": KIND + "manifest.v1+json",
        "config": descriptor("config.v1+json", config),
        "layers": [descriptor("layer.v1.tar+gzip", layer.compressed) for layer in archives],
    }

    text = json.dumps(manifest).encode()
    blobs = [config, *(layer.compressed for layer in archives)]
    return Image(text, digest(text), {digest(blob): blob for blob in blobs})
