"""Creates images and signatures in a registry, and runs kedgectl and cosign on them."""

import hashlib
import io
import json
import os
import subprocess
import tarfile
import urllib.parse
import urllib.request
import uuid
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]
KEDGECTL = os.environ["KEDGECTL"]
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"
BUNDLE = "application/vnd.dev.sigstore.bundle.v0.3+json"
failures: list[str] = []


def attempt(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300)


def run(*command: str) -> str:
    result = attempt(*command)
    if result.returncode != 0:
        raise SystemExit(f"{' '.join(command)} failed: {result.stderr}")
    return result.stdout


def describe(media_type: str, content: bytes) -> Json:
    return {"mediaType": media_type, "digest": "sha256:" + hashlib.sha256(content).hexdigest(), "size": len(content)}


def cosign_tag(image: str, suffix: str) -> str:
    return image.split("@")[1].replace(":", "-") + suffix


@dataclass
class Setup:
    """A registry and a signature format. All images are in the repository `app`."""

    host: str
    has_api: bool
    is_bundle: bool

    def request(self, path: str, method: str = "GET", body: bytes | None = None, media_type: str = MANIFEST) -> Any:
        url = urllib.parse.urljoin(f"http://{self.host}/v2/app/", path)
        headers = {"Content-Type": media_type, "Accept": f"{MANIFEST}, {INDEX}"}
        return urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method), timeout=60)

    def blob(self, media_type: str, content: bytes) -> Json:
        descriptor = describe(media_type, content)
        url = self.request("blobs/uploads/", "POST").headers["Location"]
        url += ("&" if "?" in url else "?") + "digest=" + descriptor["digest"]
        self.request(url, "PUT", content, "application/octet-stream")
        return descriptor

    def push(self, document: Json, tag: str = "") -> str:
        media_type = INDEX if "manifests" in document else MANIFEST
        content = json.dumps({"schemaVersion": 2, "mediaType": media_type, **document}).encode()
        digest = describe(media_type, content)["digest"]
        self.request(f"manifests/{tag or digest}", "PUT", content, media_type)
        return f"{self.host}/app@{digest}"

    def image(self, architecture: str = "amd64") -> str:
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as tar:
            tar.add(Path(__file__).parent.parent / "e2e/root", ".")
        layer = self.blob("application/vnd.oci.image.layer.v1.tar", archive.getvalue())
        rootfs = {"type": "layers", "diff_ids": [layer["digest"]]}
        config = json.dumps({"os": "linux", "architecture": architecture, "author": uuid.uuid4().hex, "rootfs": rootfs})
        descriptor = self.blob("application/vnd.oci.image.config.v1+json", config.encode())
        return self.push({"config": descriptor, "layers": [layer]})

    def entry(self, image: str, architecture: str, system: str = "linux") -> Json:
        content = self.request("manifests/" + image.split("@")[1]).read()
        return {**describe(MANIFEST, content), "platform": {"os": system, "architecture": architecture}}

    def index(self, amd64: str, *others: Json) -> str:
        return self.push({"manifests": [self.entry(amd64, "amd64"), self.entry(self.image("arm64"), "arm64"), *others]})

    def sign(self, image: str, *flags: str, key: str = "ec", verb: str = "sign") -> str:
        offline = ["--use-signing-config=false", "--tlog-upload=false", f"--new-bundle-format={self.is_bundle}"]
        # cosign fails to sign with an Ed25519 key and a signing config.
        if self.is_bundle and key != "ed25519":
            offline = ["--signing-config=no-services.json", "--trusted-root=empty-root.json"]
        run("cosign", verb, "--yes", f"--key={key}.key", *offline, *flags, image)
        return image

    def referrer(self, image: str) -> str:
        return str(json.loads(run("oras", "discover", "--plain-http", "--format=json", image))["manifests"][0]["digest"])

    def read(self, image: str, suffix: str = ".sig") -> tuple[Json, bytes]:
        """Returns the manifest and the content of the image's only attachment."""
        name = self.referrer(image) if self.is_bundle else cosign_tag(image, suffix)
        manifest = json.load(self.request(f"manifests/{name}"))
        return manifest, self.request("blobs/" + manifest["layers"][0]["digest"]).read()

    def write(self, image: str, manifest: Json, content: bytes, suffix: str = ".sig") -> str:
        """Attaches a result of `read`, which the caller may have changed."""
        if self.is_bundle:
            Path("bundle.json").write_bytes(content)
            run("oras", "attach", "--plain-http", "--artifact-type", BUNDLE, image, f"bundle.json:{BUNDLE}")
        else:
            layer = manifest["layers"][0]
            layers = [layer | self.blob(layer["mediaType"], content)]
            self.push(manifest | {"layers": layers}, cosign_tag(image, suffix))
        return image

    def report(self, case: str, ours: str, theirs: str, reason: str, is_expected: bool) -> None:
        cells = [case, "API" if self.has_api else "tag", "bundle" if self.is_bundle else "legacy", ours, theirs, reason]
        row = "| " + " | ".join(cells) + " |"
        print(row, flush=True)
        if not is_expected:
            failures.append(row)

    def compare(
        self, case: str, image: str, status: int, *, kind: str = "", key: str = "ec",
        trust: tuple[list[str], list[str]] | None = None, difference: str = "",
    ) -> None:
        """Expects `status` from kedgectl, and the same result from cosign unless there is a known `difference`."""
        flags = [f"--key={key}.pub"]
        our_flags, their_flags = trust or (flags, [*flags, "--insecure-ignore-tlog", "--trusted-root=empty-root.json"])
        if key == "p384":
            their_flags.append("--signature-digest-algorithm=sha384")
        arguments = [image, f"--type={kind}"] if kind else [image]
        ours = attempt(KEDGECTL, "verify", "--quiet", *our_flags, *arguments)
        theirs = attempt("cosign", "verify-attestation" if kind else "verify", *their_flags, *arguments)
        our_word, their_word = ("refused" if it.returncode else "verified" for it in (ours, theirs))
        is_expected = ours.returncode == status and (our_word != their_word) == bool(difference)
        reason = difference or ours.stderr.split("\n")[0].split(f"{image}: ")[-1]
        if not is_expected:
            reason = f"UNEXPECTED: {ours.stderr!r} {theirs.stderr[-300:]!r}"
        self.report(case, our_word, their_word, reason, is_expected)

    def expect(self, case: str, status: int, text: str, *arguments: str) -> None:
        """Runs a kedgectl command that has no counterpart in cosign."""
        result = attempt(KEDGECTL, *arguments)
        output = result.stdout + result.stderr
        is_expected = result.returncode == status and text in output
        self.report(case, f"exit {result.returncode}", "-", text if is_expected else repr(output), is_expected)
