"""Cases with a CA and a transparency log, from the two instances of sigstore.go that ../signatures.sh starts."""

import base64
import json
import os

from images import Setup, run

ISSUER = "https://ci.example.com"
IDENTITY = "https://git.example.com/shop/web/release.yml@refs/heads/main"
LOG_ENTRY = "dev.sigstore.cosign/bundle"


def url(instance: str) -> str:
    return os.environ[instance.upper() + "_URL"]


def sign(setup: Setup, *flags: str, verb: str = "sign", ca: str = "trusted", log: str = "trusted", age_s: int = 0) -> str:
    """Signs a new image with a certificate that was issued `age_s` ago."""
    parts = [{"alg": "RS256"}, {"iss": ISSUER, "sub": IDENTITY, "age": age_s}, {}]
    token = ".".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in parts)
    services = ["--signing-config=trusted/signing_config.json"]
    # With a signing config, cosign refuses to sign with an expired or untrusted certificate or log.
    if age_s or "untrusted" in (ca, log) or not setup.is_bundle:
        services = [f"--fulcio-url={url(ca)}", f"--oidc-issuer={url(ca)}", f"--rekor-url={url(log)}"]
        services += ["--use-signing-config=false", f"--new-bundle-format={setup.is_bundle}"]
    image, root = setup.image(), f"--trusted-root={ca}/trusted_root.json"
    run("cosign", verb, "--yes", root, f"--identity-token={token}", *services, *flags, image)
    return image


def trust(*flags: str) -> tuple[list[str], list[str]]:
    common = ["--trusted-root=trusted/trusted_root.json", *flags]
    return common, [*common, f"--rekor-url={url('trusted')}"]


def trust_identity(identity: str = IDENTITY, issuer: str = ISSUER) -> tuple[list[str], list[str]]:
    return trust(f"--certificate-identity={identity}", f"--certificate-oidc-issuer={issuer}")


def replace_log_entry(setup: Setup, image: str, donor: str | None) -> str:
    """Gives the image's signature the log entry of `donor`, or no entry."""
    manifest, content = setup.read(image)
    if setup.is_bundle:
        bundle = json.loads(content)
        entries = json.loads(setup.read(donor)[1])["verificationMaterial"]["tlogEntries"] if donor else []
        bundle["verificationMaterial"]["tlogEntries"] = entries
        content = json.dumps(bundle).encode()
        run("oras", "manifest", "delete", "--plain-http", "--force", f"{setup.host}/app@{setup.referrer(image)}")
    elif donor:
        manifest["layers"][0]["annotations"][LOG_ENTRY] = setup.read(donor)[0]["layers"][0]["annotations"][LOG_ENTRY]
    else:
        del manifest["layers"][0]["annotations"][LOG_ENTRY]
    return setup.write(image, manifest, content)


def keyless(setup: Setup) -> None:
    signed = sign(setup)
    setup.compare("keyless signature", signed, 0, trust=trust_identity())
    setup.compare("another identity", signed, 2, trust=trust_identity(identity=IDENTITY[:-1]))
    setup.compare("another issuer", signed, 2, trust=trust_identity(issuer="https://other.example.com"))
    attested = sign(setup, "--type=slsaprovenance1", "--predicate=provenance.json", verb="attest")
    setup.compare("keyless attestation", attested, 0, kind="slsaprovenance1", trust=trust_identity())
    for case, image in {
        "keyless signature of another digest": setup.write(setup.image(), *setup.read(signed)),
        "expired certificate": sign(setup, age_s=3600),
        "untrusted certificate": sign(setup, ca="untrusted"),
        "untrusted log": sign(setup, log="untrusted"),
        # The donor is signed second, so that its log time is within the certificate's validity.
        "log entry of another artifact": replace_log_entry(setup, sign(setup), sign(setup)),
        "no log entry": replace_log_entry(setup, sign(setup), None),
    }.items():
        setup.compare(case, image, 2, trust=trust_identity())
    ours, theirs = trust("--key=ec.pub")
    with_log = ([*ours, "--require-log"], theirs)
    logged = sign(setup, "--key=ec.key")
    setup.compare("key with a log entry", logged, 0, trust=with_log)
    setup.compare("key without the required log entry", setup.sign(setup.image()), 2, trust=with_log)
    swapped = replace_log_entry(setup, sign(setup, "--key=ec.key"), logged)
    setup.compare("key with the log entry of another artifact", swapped, 2, trust=with_log)
