"""The cases of ../signatures.sh. Arguments: a registry with the referrers API, one without, and groups."""

import base64
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from images import KEDGECTL, Setup, failures, run
from keyless import keyless

KEYS = {
    "p384": ["EC", "-pkeyopt", "ec_paramgen_curve:P-384"],
    "rsa2048": ["RSA", "-pkeyopt", "rsa_keygen_bits:2048"],
    "rsa4096": ["RSA", "-pkeyopt", "rsa_keygen_bits:4096"],
    "ed25519": ["ED25519"],
}
PROVENANCE = {
    "buildDefinition": {"buildType": "https://example.com/build", "externalParameters": {}},
    "runDetails": {"builder": {"id": "https://ci.example.com"}},
}
AS_PROVENANCE = ["--type=slsaprovenance1", "--predicate=provenance.json"]
VEX = {
    "@context": "https://openvex.dev/ns/v0.2.0",
    "@id": "https://example.com/vex/1",
    "author": "Example",
    "timestamp": "2026-01-01T00:00:00Z",
    "version": 1,
    "statements": [{
        "vulnerability": {"name": "CVE-2026-990001"},
        "products": [{"@id": "pkg:deb/debian/libkedge-demo1"}],
        "status": "not_affected",
        "justification": "vulnerable_code_not_present",
    }],
}


def prepare() -> None:
    run("cosign", "signing-config", "create", "--out=no-services.json")
    run("cosign", "trusted-root", "create", "--out=empty-root.json")
    for name in ["ec", "other"]:
        run("cosign", "generate-key-pair", f"--output-key-prefix={name}")
    for name, algorithm in KEYS.items():
        run("openssl", "genpkey", "-out", f"{name}.pem", "-algorithm", *algorithm)
        run("cosign", "import-key-pair", f"--key={name}.pem", f"--output-key-prefix={name}")
    Path("provenance.json").write_text(json.dumps(PROVENANCE))
    Path("vex.json").write_text(json.dumps(VEX))


def attest(setup: Setup, image: str, *flags: str, key: str = "ec") -> str:
    legacy = [] if setup.is_bundle else ["--legacy-format"]
    return run(KEDGECTL, "attest", image, f"--key={key}.key", *legacy, *flags).strip()


def keys(setup: Setup) -> None:
    for key in ["ec", *KEYS]:
        difference = "cosign signs with Ed25519ph but verifies plain Ed25519" if key == "ed25519" else ""
        setup.compare(f"{key} signature", setup.sign(setup.image(), key=key), 0, key=key, difference=difference)
        image = setup.sign(setup.image(), *AS_PROVENANCE, key=key, verb="attest")
        setup.compare(f"{key} attestation", image, 0, key=key, kind="slsaprovenance1", difference=difference)
        image = attest(setup, setup.image(), *AS_PROVENANCE, key=key)
        setup.compare(f"{key} attestation by kedgectl", image, 0, key=key, kind="slsaprovenance1")


def signatures(setup: Setup) -> None:
    setup.compare("unsigned", setup.image(), 2)
    signed = setup.sign(setup.image())
    setup.compare("another key", signed, 2, key="other")
    manifest, content = setup.read(signed)
    setup.compare("signature of another digest", setup.write(setup.image(), manifest, content), 2)
    forged = setup.image()
    old, new = (image[-64:].encode() for image in (signed, forged))
    changed = content.replace(old, new)
    if setup.is_bundle:
        payload = json.loads(content)["dsseEnvelope"]["payload"].encode()
        changed = content.replace(payload, base64.b64encode(base64.b64decode(payload).replace(old, new)))
    setup.compare("changed payload", setup.write(forged, manifest, changed), 2)
    setup.compare("good, forged and untrusted", setup.sign(setup.sign(forged, key="other")), 0)
    malformed = setup.write(setup.image(), manifest, content[:100])
    setup.compare("malformed signature", malformed, 2)
    setup.compare("good and malformed", setup.sign(malformed), 0)
    replace(setup, is_bundle=not setup.is_bundle).sign(signed, key="other")
    difference = "" if setup.is_bundle else "cosign ignores the .sig tag if any bundle exists"
    setup.compare("good, and untrusted in the other format", signed, 0, difference=difference)
    if setup.has_api:
        setup.compare("registry failure", signed.replace("/app", "/failing/app"), 6)
        flooded = signed.replace("/app", "/flooded/app")
        setup.expect("100,000 referrers", 1, "exceeds the limit", "verify", flooded, "--key=ec.pub")


def attestations(setup: Setup) -> None:
    image = setup.sign(setup.image(), *AS_PROVENANCE, verb="attest")
    setup.compare("wrong predicate type", image, 2, kind="cyclonedx")
    setup.compare("attestation of another key", image, 2, kind="slsaprovenance1", key="other")
    difference = "cosign accepts any bundle as an image signature" if setup.is_bundle else ""
    setup.compare("attestation without a signature", image, 2, difference=difference)
    manifest, content = setup.read(image, ".att")
    malformed = content.replace(b'"payload"', b'"other"')
    for case, body in [("attestation of another digest", content), ("malformed envelope", malformed)]:
        setup.compare(case, setup.write(setup.image(), manifest, body, ".att"), 2, kind="slsaprovenance1")
    run("oras", "attach", "--plain-http", "--artifact-type=application/openvex+json", image, "vex.json")
    setup.compare("unsigned VEX from oras", image, 2, kind="openvex")
    setup.sign(image, "--type=openvex", "--predicate=vex.json", verb="attest")
    setup.expect("scan with trusted VEX", 0, "1 suppressed", "scan", image, "--key=ec.pub")
    setup.expect("scan with untrusted VEX", 0, "0 suppressed", "scan", image, "--key=other.pub")


def indexes(setup: Setup) -> None:
    child = setup.image()
    statement = {
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"name": "_", "digest": {"sha256": child[-64:]}}],
        "predicateType": "https://slsa.dev/provenance/v1",
        "predicate": PROVENANCE,
    }
    layer = setup.blob("application/vnd.in-toto+json", json.dumps(statement).encode())
    built = setup.push({"config": setup.blob("application/vnd.oci.image.config.v1+json", b"{}"), "layers": [layer]})
    annotations = {"vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": child[-71:]}
    index = setup.index(child, setup.entry(built, "unknown", "unknown") | {"annotations": annotations})
    verify = ["verify", index, "--key=ec.pub", "--platform=linux/amd64", "--type=slsaprovenance1"]
    setup.expect("BuildKit layout, unsigned index", 2, "signed the index", *verify)
    setup.compare("signed index", setup.sign(index), 0)
    setup.expect("BuildKit layout, signed index", 0, "https://ci.example.com", *verify)
    setup.expect("scan of a signed index", 0, "signed by command-line", "scan", index, "--key=ec.pub")
    setup.compare("child of a signed index, by digest", child, 2)
    setup.compare("unsigned index of a signed child", setup.index(setup.sign(setup.image())), 2)
    setup.sign(setup.index(child), "--recursive")
    setup.compare("child of a recursively signed index", child, 0)


def publishing(setup: Setup) -> None:
    image = setup.sign(setup.image(), *AS_PROVENANCE, verb="attest")
    Path("policy.json").write_text(run(KEDGECTL, "policy", "init"))
    outputs = ["-ojson=verdict.json", "-ocyclonedx-json=cdx.json", "-ospdx-json=spdx.json"]
    run(KEDGECTL, "scan", image, "--policy=policy.json", *outputs)
    documents = {"cyclonedx": "cdx", "spdxjson": "spdx", "urn:kedge:verdict:v1": "verdict", "openvex": "vex"}
    # Parallel jobs of a pipeline update the same tag.
    jobs = [(f"--type={kind}", f"--predicate={name}.json") for kind, name in documents.items()]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda flags: attest(setup, image, "--allow-failed", *flags), jobs))
    setup.sign(image, "--type=custom", "--predicate=vex.json", verb="attest")
    for kind in ["slsaprovenance1", *documents, "custom"]:
        setup.compare(f"{kind} after both tools attested", image, 0, kind=kind)
    signed = attest(replace(setup, is_bundle=True), setup.sign(setup.image()), *AS_PROVENANCE, key="other")
    setup.compare("signature after kedgectl attested with another key", signed, 0)
    index, flags = setup.index(image), ["--type=cyclonedx", "--predicate=cdx.json"]
    setup.expect("SBOM of one platform", 1, "--platform linux/amd64", "attest", index, "--key=ec.key", *flags)
    attested = attest(setup, index, "--platform=linux/amd64", *flags, key="other")
    setup.compare("attest --platform", attested, 0, kind="cyclonedx", key="other")


def main() -> None:
    with_api, without_api, *selected = sys.argv[1:]
    groups = {group.__name__: group for group in [keys, signatures, attestations, indexes, publishing, keyless]}
    prepare()
    print("| Case | Referrers | Format | kedgectl | cosign | Reason |\n" + "| --- " * 6 + "|")
    for name in selected or groups:
        for host in [with_api, without_api]:
            for is_bundle in [True, False]:
                groups[name](Setup(host, host == with_api, is_bundle))
    if failures:
        raise SystemExit("unexpected results:\n" + "\n".join(failures))


if __name__ == "__main__":
    main()
