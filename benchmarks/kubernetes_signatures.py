"""Admission of images that cosign has signed, as a user of kubectl sees it."""

import json

import signing
from admission import until
from kubernetes_admission import run, unregister
from kubernetes_rig import PORT, URL, Rig


def measure(rig: Rig) -> None:
    registry = signing.SigningRegistry(rig.folder / "signing", PORT + 10)
    rig.processes.append(registry.process)
    contents, digests = rig.registry.contents, rig.registry.digests

    def push(tag: str) -> str:
        manifest = contents[digests[rig.registry.push(tag)]]
        parts = [json.loads(manifest)["config"], *json.loads(manifest)["layers"]]
        return registry.push("shop/web", tag, manifest, [contents[part["digest"]] for part in parts])

    def push_index(tag: str, children: list[str]) -> str:
        platform = {"platform": {"os": "linux", "architecture": "amd64"}}
        manifests = [rig.registry.keep("manifest.v1+json", contents[digests[it]]) | platform for it in children]
        index = {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": manifests}
        return registry.push("shop/web", tag, json.dumps(index).encode())

    def expect(case: str, outcome: str, image: str, naming: str = "") -> str:
        command = run(f"signatures-{len(rig.lines)}", image, "-o jsonpath={..image}")
        naming = naming or ("No trusted signature" if outcome == "blocked" else "@sha256:")
        return rig.expect(case, outcome, command, naming=naming).stderr.strip()

    rig.node_json("POST", "/v2/registries", {"registry": registry.host})
    rig.node_json("PUT", "/kedge/v1/signers/release", {"public_key": registry.create_key("release")})
    rig.node_json("POST", "/v2/policies", signing.policy())
    registry.create_key("other")
    signed, legacy, late, foreign = map(push, ("signed", "legacy", "late", "foreign"))
    registry.sign(signed, "release")
    registry.sign(legacy, "release", is_legacy=True)
    registry.sign(foreign, "other")
    rig.ctl(f"admission create signed --node {URL} --ca ca.pem")
    rig.ctl("admission rule add signed default --policy signed --pin")
    rig.kubectl("apply -f -", rig.ctl(f"admission renew signed --node {URL} --ca ca.pem"))
    probe = run("probe", late, "--dry-run=server")
    until(lambda: "denied the request" in rig.kubectl(probe, check=False).stderr, "the webhook", 60)

    rig.table("Signatures", "Pod image", "Result and command duration")
    denial = expect("Unsigned", "blocked", late)
    registry.sign(late, "release")
    expect("The same image, directly after `cosign sign`", "allowed", late)
    expect("Signed and not analyzed yet; the pod gets the digest", "allowed", signed, digests["signed"])
    expect("Signed in the format of cosign 2", "allowed", legacy)
    expect("Signed with another key", "blocked", foreign)
    index = push_index("index", ["signed", "foreign"])
    expect("An unsigned index in which only one image has a trusted signature", "blocked", index)
    registry.sign(index, "release")
    expect("The same index, signed", "allowed", index)
    rig.stop(registry.process)
    pinned = f"{signed}@{digests['signed']}"
    expect("A signed digest while the registry is down", "allowed", pinned)
    rig.node_json("DELETE", "/kedge/v1/signers/release")
    expect("The same digest, directly after the signer is deleted", "blocked", pinned)
    unregister(rig)
    rig.say("", "```text", denial, "```")
