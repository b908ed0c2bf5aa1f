"""Writers of package formats: tar, Debian package, RPM, OCI image. Equal input gives equal bytes: every
time is the one that is given, every owner is root, every list is in order.

Sources: deb(5), deb-control(5); "RPM Package File Structure" and "RPM Tags" of the RPM Reference Manual;
cpio(5), the "newc" form; OCI Image Layout and Image Configuration 1.1.
"""

import gzip
import hashlib
import io
import json
import struct
import tarfile
from dataclasses import dataclass


@dataclass(frozen=True)
class Entry:
    """A file, a folder (no data, no link) or a symbolic link of a package."""

    path: str  # relative to the root, without "./"
    mode: int = 0o644
    data: bytes | None = None
    link: str | None = None
    is_config: bool = False  # people change it: upgrades keep it
    owner: int = 0  # the group is always root

    @property
    def is_folder(self):
        return self.data is None and self.link is None


def with_folders(entries):
    """Adds the folders on the way to each entry, in order."""
    by_path = {entry.path: entry for entry in entries}
    for path in list(by_path):
        while "/" in path:
            path = path.rsplit("/", 1)[0]
            by_path.setdefault(path, Entry(path, 0o755))
    return [by_path[path] for path in sorted(by_path)]


# Of gzip.
level = 9


def compressed(data):
    return gzip.compress(data, compresslevel=level, mtime=0)


def tar(entries, time, prefix=""):
    """A tar archive, not compressed."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for entry in entries:
            item = tarfile.TarInfo(prefix + entry.path)
            item.mode, item.mtime, item.uid, item.gid = entry.mode, time, entry.owner, 0
            item.uname = item.gname = "" if entry.owner else "root"
            if entry.link is not None:
                item.type, item.linkname = tarfile.SYMTYPE, entry.link
            elif entry.is_folder:
                item.type = tarfile.DIRTYPE
            else:
                item.size = len(entry.data)
            archive.addfile(item, io.BytesIO(entry.data or b""))
    return out.getvalue()


# --- Debian


def deb(control, scripts, entries, time):
    """A Debian package. `control` has the fields in order, `scripts` the maintainer scripts by name."""
    entries = with_folders(entries)
    files = [entry for entry in entries if entry.data is not None]
    size = sum(len(entry.data) + 1023 >> 10 if entry.data is not None else 1 for entry in entries)
    fields = {**control, "Installed-Size": str(size)}
    description = fields.pop("Description")
    text = "".join(f"{name}: {value}\n" for name, value in fields.items())
    sums = "".join(f"{hashlib.md5(file.data).hexdigest()}  {file.path}\n" for file in files)
    control_files = [
        Entry("conffiles", data="".join(f"/{file.path}\n" for file in files if file.is_config).encode()),
        Entry("control", data=f"{text}Description: {description}\n".encode()),
        Entry("md5sums", data=sums.encode()),
        *(Entry(name, 0o755, script.encode()) for name, script in scripts.items()),
    ]
    folder = [Entry("./", 0o755)]
    members = [
        ("debian-binary", b"2.0\n"),
        ("control.tar.gz", compressed(tar(folder + [_dotted(file) for file in control_files], time))),
        ("data.tar.gz", compressed(tar(folder + [_dotted(entry) for entry in entries], time))),
    ]
    out = bytearray(b"!<arch>\n")
    for name, data in members:
        out += f"{name:<16}{time:<12}{0:<6}{0:<6}{'100644':<8}{len(data):<10}`\n".encode()
        out += data + b"\n" * (len(data) % 2)
    return bytes(out)


def _dotted(entry):
    slash = "/" if entry.is_folder else ""
    return Entry(f"./{entry.path}{slash}", entry.mode, entry.data, entry.link)


# --- RPM

_INT16, _INT32, _TEXT, _BYTES, _TEXTS, _I18N = 3, 4, 6, 7, 8, 9
_LESS, _GREATER, _EQUAL, _RPMLIB = 2, 4, 8, 1 << 24
_CONFIG_NOREPLACE = 1 | 1 << 4


def _header(tags, region):
    """A header: an index of tags in order, and their values. The region says that they belong together."""
    index, store = b"", b""
    align = {_INT16: 2, _INT32: 4}
    for tag, (kind, value) in sorted(tags.items()):
        store += b"\0" * (-len(store) % align.get(kind, 1))
        offset = len(store)
        if kind in (_INT16, _INT32):
            count, data = len(value), struct.pack(f">{len(value)}{'h' if kind == _INT16 else 'i'}", *value)
        elif kind == _BYTES:
            count, data = len(value), value
        elif kind == _TEXT:
            count, data = 1, value.encode() + b"\0"
        else:
            count, data = len(value), b"".join(text.encode() + b"\0" for text in value)
        index += struct.pack(">4i", tag, kind, offset, count)
        store += data
    count = len(tags) + 1
    index = struct.pack(">4i", region, _BYTES, len(store), 16) + index
    store += struct.pack(">4i", region, _BYTES, -count * 16, 16)
    return b"\x8e\xad\xe8\x01" + b"\0" * 4 + struct.pack(">2i", count, len(store)) + index + store


def _cpio(entries, time):
    out = bytearray()

    def add(name, mode, data, inode):
        fields = [inode, mode, 0, 0, 1, time, len(data), 0, 0, 0, 0, len(name) + 1, 0]
        out.extend(b"070701" + b"".join(b"%08x" % field for field in fields) + name.encode() + b"\0")
        out.extend(b"\0" * (-len(out) % 4) + data)
        out.extend(b"\0" * (-len(out) % 4))

    for inode, entry in enumerate(entries, 1):
        add("./" + entry.path, _mode(entry), (entry.link or "").encode() or entry.data or b"", inode)
    add("TRAILER!!!", 0, b"", 0)
    return bytes(out)


def _mode(entry):
    kind = 0o120000 if entry.link is not None else 0o040000 if entry.is_folder else 0o100000
    return kind | entry.mode


def _signed_16(number):
    return number - 0x10000 if number > 0x7FFF else number


def rpm(about, scripts, requires, entries, time):
    """An RPM. `about` has name, version, release, arch, licence, url, summary, description; `requires`
    has (name, version or "") pairs; `scripts` has pre, post, preun, postun."""
    folders = {name: None for name in ("/" + entry.path.rpartition("/")[0] for entry in entries)}
    folders = [folder.rstrip("/") + "/" for folder in folders]
    of = [folders.index(("/" + entry.path.rpartition("/")[0]).rstrip("/") + "/") for entry in entries]
    cpio = _cpio(entries, time)
    payload = compressed(cpio)
    evr = f"{about['version']}-{about['release']}"
    features = [
        ("rpmlib(CompressedFileNames)", "3.0.4-1"),
        ("rpmlib(FileDigests)", "4.6.0-1"),
        ("rpmlib(PayloadFilesHavePrefix)", "4.0-1"),
    ]
    needs = [(name, version, _GREATER | _EQUAL if version else 0) for name, version in requires]
    needs += [(name, version, _LESS | _EQUAL | _RPMLIB) for name, version in features]
    each = [None] * len(entries)
    tags = {
        100: (_TEXTS, ["C"]),
        1000: (_TEXT, about["name"]),
        1001: (_TEXT, about["version"]),
        1002: (_TEXT, about["release"]),
        1004: (_I18N, [about["summary"]]),
        1005: (_I18N, [about["description"]]),
        1006: (_INT32, [time]),
        1007: (_TEXT, "localhost"),
        1009: (_INT32, [sum(len(entry.data or b"") for entry in entries)]),
        1014: (_TEXT, about["licence"]),
        1016: (_I18N, ["Unspecified"]),
        **({1020: (_TEXT, about["url"])} if about["url"] else {}),
        1021: (_TEXT, "linux"),
        1022: (_TEXT, about["arch"]),
        1028: (_INT32, [len(entry.data or (entry.link or "").encode()) for entry in entries]),
        1030: (_INT16, [_signed_16(_mode(entry)) for entry in entries]),
        1033: (_INT16, [0 for _ in each]),
        1034: (_INT32, [time for _ in each]),
        1035: (_TEXTS, [hashlib.sha256(entry.data).hexdigest() if entry.data is not None else "" for entry in entries]),
        1036: (_TEXTS, [entry.link or "" for entry in entries]),
        1037: (_INT32, [_CONFIG_NOREPLACE if entry.is_config else 0 for entry in entries]),
        1039: (_TEXTS, ["root" for _ in each]),
        1040: (_TEXTS, ["root" for _ in each]),
        1044: (_TEXT, f"{about['name']}-{evr}.src.rpm"),
        1045: (_INT32, [-1 for _ in each]),
        1047: (_TEXTS, [about["name"]]),
        1048: (_INT32, [flags for _, _, flags in needs]),
        1049: (_TEXTS, [name for name, _, _ in needs]),
        1050: (_TEXTS, [version for _, version, _ in needs]),
        1064: (_TEXT, "4.14.0"),
        1095: (_INT32, [1 for _ in each]),
        1096: (_INT32, list(range(1, len(entries) + 1))),
        1097: (_TEXTS, ["" for _ in each]),
        1112: (_INT32, [_EQUAL]),
        1113: (_TEXTS, [evr]),
        1116: (_INT32, of),
        1117: (_TEXTS, [entry.path.rpartition("/")[2] for entry in entries]),
        1118: (_TEXTS, folders),
        1124: (_TEXT, "cpio"),
        1125: (_TEXT, "gzip"),
        1126: (_TEXT, str(level)),
        5011: (_INT32, [8]),
        5092: (_TEXTS, [hashlib.sha256(payload).hexdigest()]),
        5093: (_INT32, [8]),
    }
    places = {"pre": (1023, 1085), "post": (1024, 1086), "preun": (1025, 1087), "postun": (1026, 1088)}
    for name, script in scripts.items():
        text, program = places[name]
        tags[text], tags[program] = (_TEXT, script), (_TEXT, "/bin/sh")
    main = _header(tags, 63)
    signature = _header(
        {
            269: (_TEXT, hashlib.sha1(main).hexdigest()),
            273: (_TEXT, hashlib.sha256(main).hexdigest()),
            1000: (_INT32, [len(main) + len(payload)]),
            1004: (_BYTES, hashlib.md5(main + payload).digest()),
            1007: (_INT32, [len(cpio)]),
        },
        62,
    )
    name = f"{about['name']}-{evr}".encode()[:65].ljust(66, b"\0")
    lead = b"\xed\xab\xee\xdb\x03\x00" + struct.pack(">2h", 0, 1) + name + struct.pack(">2h", 1, 5) + b"\0" * 16
    return lead + signature + b"\0" * (-len(signature) % 8) + main + payload


# --- OCI


def oci(layers, config, names, annotations, time):
    """An OCI layout in a tar file; `docker load` reads it too. `layers` has a list of entries for each, with
    what made it; `config` the runtime configuration with `architecture`."""
    blobs = {}

    def add(data, media_type):
        digest = hashlib.sha256(data).hexdigest()
        blobs[digest] = data
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(data)}

    def document(value):
        return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()

    created = _rfc3339(time)
    descriptors, diff_ids, history = [], [], []
    for made_by, entries in layers:
        plain = tar(with_folders(entries), time)
        diff_ids.append("sha256:" + hashlib.sha256(plain).hexdigest())
        descriptors.append(add(compressed(plain), "application/vnd.oci.image.layer.v1.tar+gzip"))
        history.append({"created": created, "created_by": made_by})
    config = dict(config)
    # What a Dockerfile would say: policies about users and ports read it here.
    said = [f"EXPOSE {port}" for port in config.get("ExposedPorts", ())] + [f"USER {config['User']}"]
    said += [f"{word.upper()} {json.dumps(config[word])}" for word in ("Entrypoint", "Cmd")]
    history += [{"created": created, "created_by": line, "empty_layer": True} for line in said]
    configuration = {
        "architecture": config.pop("architecture"),
        "os": "linux",
        "created": created,
        "config": config,
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
        "history": history,
    }
    described = add(document(configuration), "application/vnd.oci.image.config.v1+json")
    manifest_type = "application/vnd.oci.image.manifest.v1+json"
    manifest = {
        "schemaVersion": 2,
        "mediaType": manifest_type,
        "config": described,
        "layers": descriptors,
        "annotations": annotations,
    }
    manifest = add(document(manifest), manifest_type)
    named = [
        {**manifest, "annotations": {"org.opencontainers.image.ref.name": name.rpartition(":")[2], "io.containerd.image.name": name}}
        for name in names
    ]
    blob_path = lambda descriptor: "blobs/sha256/" + descriptor["digest"].removeprefix("sha256:")
    docker = {"Config": blob_path(described), "RepoTags": names, "Layers": [blob_path(layer) for layer in descriptors]}
    files = [
        Entry("index.json", data=document({"schemaVersion": 2, "manifests": named})),
        Entry("manifest.json", data=document([docker])),
        Entry("oci-layout", data=document({"imageLayoutVersion": "1.0.0"})),
        *(Entry(f"blobs/sha256/{digest}", data=data) for digest, data in blobs.items()),
    ]
    return tar(with_folders(files), time), manifest["digest"]


def _rfc3339(time):
    from datetime import datetime, timezone

    return datetime.fromtimestamp(time, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
