"""Downloads clients from a node without credentials."""

import hashlib
import io
import os
import pathlib
import tarfile
import zipfile

from loopback import WORK, Node, Request, Response

CLIENTS = WORK / "clients"


def install(path: str, program: bytes) -> None:
    (CLIENTS / path).parent.mkdir(parents=True, exist_ok=True)
    (CLIENTS / path).write_bytes(program)


def download(node: Node, system: str, architecture: str) -> Response:
    query = {"operating_system": system, "architecture": architecture}
    return node.forward(Request("GET", "/v2/system/anchorectl", query, {}))


def read_tar(response: Response, name: str) -> bytes:
    with tarfile.open(fileobj=io.BytesIO(response.body), mode="r:gz") as archive:
        assert archive.getmember("anchorectl").mode == 0o755

        member = archive.extractfile(name)
        assert member
        return member.read()


def main() -> None:
    install("darwin-arm64/kedgectl", b"first")
    install("windows-amd64/kedgectl.exe", b"windows")
    node = Node("node", f'[app]\nclients_dir = "{CLIENTS}"\n')

    response = download(node, "darwin", "arm64")
    assert read_tar(response, "anchorectl") == read_tar(response, "kedgectl") == b"first"
    assert read_tar(response, "SHA256SUMS").decode() == f"{hashlib.sha256(b'first').hexdigest()}  anchorectl\n"

    install("darwin-arm64/kedgectl", b"replaced")
    assert read_tar(download(node, "darwin", "arm64"), "anchorectl") == b"replaced"

    with zipfile.ZipFile(io.BytesIO(download(node, "windows", "amd64").body)) as archive:
        assert archive.read("anchorectl.exe") == b"windows"

    missing = download(node, "darwin", "amd64")
    assert missing.status == 404 and b"darwin-arm64" in missing.body and b"clients_dir" in missing.body, missing
    assert download(node, "../linux", "amd64").status == 400

    beside = pathlib.Path(os.environ["KEDGE"]).resolve().with_name("kedgectl")
    checksums = {it["operating_system"]: it["sha256"] for it in node.get("/kedge/v1/clients", "admin")["clients"]}
    assert checksums["linux"] == hashlib.sha256(beside.read_bytes()).hexdigest(), checksums
    print("ok: client downloads")


main()
