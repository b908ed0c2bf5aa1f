"""A real registry on loopback, and real cosign without any public service."""

import hashlib
import json
import os
import pathlib
import socket
import subprocess
import urllib.request
from collections.abc import Iterable
from typing import Any

import large
from admission import until


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def policy() -> dict[str, Any]:
    """Requires a signature by the signer `release`."""
    document: dict[str, Any] = large.policy(1)
    params = [{"name": "signers", "value": "release"}]
    document["rule_sets"][0]["rules"][0] |= {"gate": "signatures", "trigger": "not_signed", "params": params}
    return document | {"id": "signed", "name": "Signed"}


class SigningRegistry:
    """The caller stops `process`."""

    def __init__(self, directory: pathlib.Path, port: int) -> None:
        self.directory, self.port, self.host = directory, port, f"127.0.0.1:{port}"
        directory.mkdir()
        self.cosign("signing-config create --out no-services.json")
        self.cosign("trusted-root create --out empty-root.json")
        storage = {"filesystem": {"rootdirectory": str(directory / "data")}}
        config = {"version": "0.1", "storage": storage, "http": {"addr": self.host}}
        (directory / "config.yml").write_text(json.dumps(config))
        with open(directory / "log", "w") as log:
            command = ["docker-registry", "serve", "config.yml"]
            self.process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)
        until(self.is_listening, "the registry", 30)

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def cosign(self, arguments: str) -> None:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.directory), "COSIGN_PASSWORD": ""}
        done = subprocess.run(["cosign", *arguments.split()], cwd=self.directory, env=environment, capture_output=True)
        assert done.returncode == 0, done.stderr.decode()

    def create_key(self, name: str) -> str:
        """Returns the public key."""
        self.cosign(f"generate-key-pair --output-key-prefix {name}")
        return (self.directory / f"{name}.pub").read_text()

    def sign(self, image: str, key: str, is_legacy: bool = False) -> None:
        flags = "--signing-config no-services.json --trusted-root empty-root.json"
        if is_legacy:
            flags = "--use-signing-config=false --tlog-upload=false --new-bundle-format=false"
        self.cosign(f"sign --yes --key {key}.key {flags} {image}")

    def push(self, repository: str, tag: str, manifest: bytes, blobs: Iterable[bytes] = ()) -> str:
        """Returns the image reference."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def send(method: str, url: str, body: bytes, media_type: str = "application/octet-stream") -> str:
            with opener.open(urllib.request.Request(url, body, {"content-type": media_type}, method=method)) as response:
                return str(response.headers["location"])

        base = f"http://{self.host}/v2/{repository}"
        for blob in blobs:
            upload = send("POST", f"{base}/blobs/uploads/", b"")
            send("PUT", f"{upload}&digest={digest(blob)}", blob)
        send("PUT", f"{base}/manifests/{tag}", manifest, json.loads(manifest)["mediaType"])
        return f"{self.host}/{repository}:{tag}"
