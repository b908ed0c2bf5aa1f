#!/usr/bin/env python3
"""Every command of the published client of Anchore Engine (anchorecli 0.9.3, PyPI), unmodified, against a node;
and what the Jenkins plugin asks.

usage: clients.py KEDGE ANCHORE_CLI   the programs
env:   PORT=21400                     first of ten ports on loopback
needs: python3, unshare (util-linux); in a network of its own, see contract_world.py
makes: Markdown on standard output, and "Published clients" in results/contract.md; a line for each command on
       standard error; exit status 1 if a command failed
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import results_page
from contract_world import PASSWORD, REGISTRY, SINK, World, alone


class Client:
    """Runs commands and remembers what became of them."""

    def __init__(self, program, world, folder):
        self.program, self.folder, self.bad = program, folder, 0
        self.count, self.expected_failures = 0, 0
        self.environment = os.environ | {
            "ANCHORE_CLI_URL": f"http://127.0.0.1:{world.node.port}/v1",
            "ANCHORE_CLI_USER": "admin",
            "ANCHORE_CLI_PASS": PASSWORD,
        }
        print("| Test | Result |\n| --- | --- |")

    def run(self, command, expect="", code=0, answer=""):
        """The output must have the text `expect`."""
        ran = subprocess.run(
            [self.program, *command.split()], env=self.environment, cwd=self.folder, input=answer, text=True,
            capture_output=True, timeout=120,
        )
        lines = [line.strip() for line in ran.stdout.splitlines() if line.strip()]
        told = next((line for line in lines if expect and expect in line), lines[0] if lines else "")
        is_good = ran.returncode == code and expect in ran.stdout
        self.bad += not is_good
        self.count += 1
        self.expected_failures += code != 0
        print(f"{'ok' if is_good else 'WRONG'}: {command}: exit code {ran.returncode}: {told[:90]}", file=sys.stderr)
        if not is_good:
            print(ran.stdout[-2000:], ran.stderr[-2000:], file=sys.stderr)
        return ran.stdout


def images(client, world):
    run, digest = client.run, world.image
    known = world.node.ok("GET", f"/v2/images/{digest}")["image_detail"][0]
    tag = known["full_tag"]
    client.folder.joinpath("Dockerfile").write_text("FROM scratch\n")
    other = world.tag.replace("1.0.0", "1.1.0")
    run(f"image add {other} --dockerfile Dockerfile --annotation team=shop", other)
    run(f"image wait {other} --interval 1 --timeout 60", "analyzed")
    run("image list", other)
    run("image list --full --show-all", digest)
    run(f"image get {other}", "team=shop")
    run(f"image get {other} --show-history", other)
    image_id = known["image_id"].removeprefix("sha256:")
    run(f"image get {image_id}", f"Image ID: {image_id}")
    run(f"image content {digest}", "os")
    run(f"image content {digest} os", "part-")
    run(f"image content {other} files", "/etc/os-release")
    run(f"image metadata {other}", "manifest")
    run(f"image metadata {other} dockerfile", "FROM scratch")
    run(f"image metadata {other} manifest", "schemaVersion")
    run(f"image vuln {digest}", "os")
    run(f"image vuln {digest} all", "CVE-2030-")
    run(f"image vuln {digest} os --vendor-only false", "CVE-2030-")
    run(f"evaluate check {digest} --tag {tag}", "Status:")
    run(f"evaluate check {digest} --tag {tag} --detail", "Vulnerability found in os package")
    run(f"evaluate check {tag} --show-history", "Last Eval:")
    run("query images-by-vulnerability --vulnerability-id CVE-2030-1000", "part-0")
    run("query images-by-package --name part-0", "part-0")
    client.folder.joinpath("export.json").write_text('[{"image": {}}]')
    run("image import --infile export.json", "kedge does not support this operation", code=1)
    return tag, other


def rules(client, world, tag, other):
    run = client.run
    record = world.node.ok("GET", "/v1/policies?detail=true")[0]
    bundle = record["policybundle"] | {"id": "mine", "name": "mine"}
    client.folder.joinpath("policy.json").write_text(json.dumps(bundle))
    run("policy add policy.json", "mine")
    run("policy list", "mine")
    run("policy get mine --detail", '"id": "mine"')
    run("policy activate mine", "Success")
    run(f"policy activate {record['policyId']}", "Success")
    run("policy del mine", "Success")
    run("policy describe", "vulnerabilities")
    run("policy describe --gate vulnerabilities --trigger package", "severity")
    run(f"subscription activate vuln_update {other}", "Success")
    run("subscription list --full", other)
    run(f"subscription deactivate vuln_update {other}", "Success")
    found = world.node.ok("GET", f"/v1/subscriptions?subscription_key={other}&subscription_type=vuln_update")[0]
    run(f"subscription get {found['subscription_id']}", other)
    run(f"subscription del {found['subscription_id']}")
    repository = other.rsplit(":", 1)[0]
    run(f"repo add {repository} --dryrun", repository)
    run(f"repo add {repository} --noautosubscribe", repository)
    for command in ("list", f"get {repository}", f"unwatch {repository}", f"watch {repository}"):
        run(f"repo {command}", repository)
    run(f"repo del {repository}", "Success")
    run(f"registry add 127.0.0.1:{SINK + 1} u p --insecure --skip-validate", str(SINK + 1))
    run(f"registry update 127.0.0.1:{REGISTRY} u q --insecure", str(REGISTRY))
    run("registry list", str(REGISTRY))
    run(f"registry get 127.0.0.1:{SINK + 1}", str(SINK + 1))
    run(f"registry del 127.0.0.1:{SINK + 1}", "Success")


def people(client):
    run = client.run
    run("account whoami", "admin")
    run("account add acme --email a@example.com", "acme")
    run("account get acme", "a@example.com")
    run("account list", "acme")
    run("account user add bob secret-1 --account acme", "bob")
    run("account user get bob --account acme", "bob")
    run("account user list --account acme", "bob")
    run("account user setpassword secret-2 --username bob --account acme", "success")
    run("--as-account acme image list")
    run("account user del bob --account acme", "Success")
    run("account disable acme", "Success")
    run("account enable acme", "Success")
    run("account disable acme", "Success")
    run("account del acme --dontask", "Success")


def archives(client, world):
    run, digest = client.run, world.other
    run(f"analysis-archive images add {digest}", "archived")
    run("analysis-archive images list", digest)
    run(f"analysis-archive images get {digest}", digest)
    run(f"analysis-archive images restore {digest}", digest)
    run(f"analysis-archive images add {digest}", "archived")
    run(f"analysis-archive images del {digest} --force")
    run("analysis-archive rules add 900 1 archive --registry-selector none.example.com", "none.example.com")
    rule = world.node.ok("GET", "/v1/archives/rules")[0]["rule_id"]
    run("analysis-archive rules list", rule)
    run(f"analysis-archive rules get {rule}", rule)
    run(f"analysis-archive rules del {rule}")
    run("enterprise corrections add -m package=none -p npm -r version=2", "Success")
    correction = world.node.ok("GET", "/v1/enterprise/corrections")[0]["uuid"]
    run("enterprise corrections list", correction)
    run(f"enterprise corrections get {correction}", correction)
    run(f"enterprise corrections delete {correction}")


def system(client, world):
    run = client.run
    run("system status", "Service apiext")
    run("system wait --timeout 60 --interval 1")
    run("system errorcodes", "REGISTRY_NOT_ACCESSIBLE")
    run("system feeds list", "debian")
    run("system feeds sync", "debian", answer="y\n")
    run("system feeds sync --flush", "debian", answer="y\n")
    run("system feeds config vulnerabilities --disable", "vulnerabilities")
    run("system feeds config vulnerabilities --enable", "vulnerabilities")
    run("system feeds config vulnerabilities --disable --group debian:12", "the whole feed", code=1)
    run("system feeds delete vulnerabilities", "kedge does not support this operation", code=1)
    run("system webhook test general", "kedge does not support this operation", code=1)
    service = world.node.ok("GET", "/v1/system/services")[0]
    run(f"system del {service['hostid']} {service['servicename']}", "active", code=1)
    run("event list", "system.")
    event = world.node.ok("GET", "/v1/events")["results"][0]["generated_uuid"]
    run(f"event get {event}", "category: ")
    run(f"event delete {event}")
    run("event delete --before 2020-01-01T00:00:00Z")


def jenkins(world):
    """What the Jenkins plugin (3.3) asks and reads, in its order; it ends a build when a member is missing."""
    ask = lambda path: world.node.ok("GET", f"/v2/images/{path}")
    source = {"source": {"tag": {"pull_string": world.tag}}}
    digest = world.post("/v2/images?auto_subscribe=false&force=false", source)["image_digest"]
    while (image := ask(digest))["analysis_status"] != "analyzed":
        time.sleep(0.2)
    [image["image_detail"][0][member] for member in ("registry", "repo", "tag")]
    bases = [base["image_digest"] for base in ask(f"{digest}/ancestors") if base["chosen_base_image"]]
    base = f"&base_digest={bases[0]}" if bases else ""
    checked = ask(f"{digest}/check?tag={world.tag}&detail=true{base}")
    verdict = checked["evaluations"][0]
    rows = [(row["action"], row["allowlisted"], row["inherited_from_base"]) for row in verdict["details"]["findings"]]
    found = ask(f"{world.image}/vuln/all")["vulnerabilities"]
    for row in found:
        [row[member] for member in ("vuln", "severity", "package", "fix", "url", "inherited_from_base")]
    told = f"verdict `{verdict['final_action']}`, {len(rows)} findings, {len(found)} vulnerabilities"
    print(f"| Requests of the Jenkins plugin | succeeded: {told} |", flush=True)


def main(program, anchore_cli):
    alone()
    with results_page.recording("clients", program) as output, tempfile.TemporaryDirectory() as folder:
        world = World(program, folder)
        try:
            client = Client(anchore_cli, world, pathlib.Path(folder))
            system(client, world)
            tag, other = images(client, world)
            rules(client, world, tag, other)
            people(client)
            archives(client, world)
            jenkins(world)
            client.run(f"image del {other} --force", "Success")
            client.run("image del --all", "registry.example.com", answer="y\n")
        finally:
            world.stop()
        print(f"| Commands with the expected exit code and output | {client.count - client.bad} of {client.count} |")
        print(f"| Commands that are expected to fail | {client.expected_failures} |")
        output.is_valid = not client.bad
    sys.exit(1 if client.bad else 0)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
