"""Migrates images from a mock of Anchore whose policy uses every gate. Most images have one fault that Anchore stops.

usage: verdicts.py [IMAGES]   the least number of images (default: one of each kind)

The image record and the findings have the fields of the Anchore 5.27 samples in github.com/anchore/anchore-examples.
The malware results follow Anchore's manual. No capture was found for the files, the searches, the retrieved files and
the archive rules, which follow anchore-engine's source, or for the sources, relationships, roles, SAML users and
inventory subscriptions, which follow the OpenAPI document.
"""

import base64
import copy
import hashlib
import json
import sys
import time
import urllib.parse
from dataclasses import dataclass, field
from typing import Any

from loopback import CANARY, HERE, WORK, Node, Request, Response, serve

Json = dict[str, Any]

NOW = int(time.time())
DAY = 86_400
TEMPLATE = json.loads((HERE / "syft.json").read_text())
VULNERABILITY = "CVE-2026-990003"
BASE_TAG = "docker.io/old-base:1"
PASSWD = "root:x:0:0:root:/root:/bin/sh\n" + "".join(f"app{n}:x:{n}:{n}::/:/bin/false\n" for n in range(1000, 1005))

# A fault, and the rule that stops it.
RULES: dict[str, tuple[str, str, Json]] = {
    "ancestor": ("ancestry", "denylist_ancestor_image_tag", {"ancestor_tag": BASE_TAG}),
    "distro": ("distro", "deny", {"distro": "debian", "version": "10", "check": "<"}),
    "port": ("dockerfile", "exposed_ports", {"ports": "22", "type": "denylist"}),
    "suid": ("files", "suid_or_guid_set", {}),
    "mode": ("files", "attribute_match", {"filename": "/bin/sh", "mode": "0o100777", "mode_op": "equals"}),
    "content": ("files", "content_regex_match", {"regex_name": "DEBUG"}),
    "source-drift": ("image_source_drift", "package_removed", {"package_types": "java,npm"}),
    "license": ("licenses", "denylist_exact_match", {"licenses": "AGPL-3.0-only", "package_type": "all"}),
    "malware": ("malware", "scans", {}),
    "architecture": ("metadata", "attribute", {"attribute": "architecture", "check": "=", "value": "arm64"}),
    "package": ("packages", "denylist", {"name": "log4j"}),
    "user": ("passwd_file", "denylist_usernames", {"user_names": "ftp"}),
    "retrieved": ("retrieved_files", "content_regex", {"path": "/etc/passwd", "check": "match", "regex": ".*/bin/zsh"}),
    "secret": ("secret_scans", "content_regex_checks", {"content_regex_name": "PRIV_KEY"}),
    "tag-drift": ("tag_drift", "packages_added", {"package_type": "npm"}),
    "old-finding": ("vulnerabilities", "package", {"package_type": "non-os", "max_days_since_first_seen": "7"}),
    "old-image": ("vulnerabilities", "package", {"package_type": "non-os", "max_days_since_creation": "200"}),
}
FAULTS = [*RULES, "denylisted", "mapped"]


def days_ago(days: float) -> str:
    return time.strftime("%FT%TZ", time.gmtime(NOW - days * DAY))


def digest_of(text: str) -> str:
    return f"sha256:{hashlib.sha256(text.encode()).hexdigest()}"


def encoded(document: object) -> str:
    return base64.b64encode(json.dumps(document).encode()).decode()


def artifact(kind: str, name: str, purl: str, licenses: list[str]) -> Json:
    return {"id": name, "name": name, "version": "1.0", "type": kind, "purl": f"{purl}@1.0", "licenses": licenses}


YAML_JAR = artifact("java-archive", "snakeyaml", "pkg:maven/org.yaml/snakeyaml", ["Apache-2.0"])
EXTRA_PACKAGES = {
    "license": artifact("npm", "pdf", "pkg:npm/pdf", ["AGPL-3.0-only"]),
    "package": artifact("java-archive", "log4j", "pkg:maven/log4j/log4j", ["Apache-2.0"]),
    "tag-drift": artifact("npm", "added", "pkg:npm/added", ["MIT"]),
}


@dataclass
class Image:
    tag: str
    fault: str = ""
    age_days: float = 2
    digest: str = field(init=False)

    def __post_init__(self) -> None:
        self.digest = digest_of(f"{self.tag} {self.fault}")

    def sbom(self) -> Json:
        layers = [digest_of(BASE_TAG)] if self.fault == "ancestor" or self.tag == BASE_TAG else []
        layers += [] if self.tag == BASE_TAG else [self.digest]
        config: Json = {
            "architecture": "arm64" if self.fault == "architecture" else "amd64",
            "os": "linux",
            "config": {"ExposedPorts": {"22/tcp" if self.fault == "port" else "443/tcp": {}}},
            "history": [{"created_by": "/bin/sh -c #(nop) ADD file:1 in /"} for _ in layers],
            "rootfs": {"type": "layers", "diff_ids": layers},
        }

        sbom: Json = copy.deepcopy(TEMPLATE)
        sbom["source"]["metadata"]["config"] = encoded(config)
        sbom["artifacts"] += [YAML_JAR, *([EXTRA_PACKAGES[self.fault]] if self.fault in EXTRA_PACKAGES else [])]
        sbom["distro"] |= {"versionID": "9" if self.fault == "distro" else "12", "versionCodename": None}
        return sbom

    def files(self) -> list[Json]:
        mode = {"suid": "04755", "mode": "00777"}.get(self.fault, "00755")
        common = {"uid": 0, "gid": 0, "linkdest": None, "size": 1, "type": "file", "sha256": self.digest[7:]}
        return [common | {"filename": "/bin/sh", "mode": mode}, common | {"filename": "/etc/passwd", "mode": "00644"}]

    def search(self, fault: str, name: str) -> list[Json]:
        found = {"path": "/bin/sh", "matches": [{"name": name, "regex": "(?i)key", "lines": [0]}]}
        return [found] if self.fault == fault else []

    def responses(self) -> Json:
        created = days_ago(self.age_days)
        record = {"image_digest": self.digest, "parent_digest": self.digest, "analysis_status": "analyzed"}
        record |= {"created_at": created, "analyzed_at": created}
        annotations = {"annotations": {"team": "payments", "changes": "x" * 5000}}

        line = {"user": "ftp:x:14:50::/:/bin/false\n", "retrieved": "me:x:7:7::/:/bin/zsh\n"}.get(self.fault, "")
        retrieved = {"/etc/passwd": PASSWD + line, "/etc/shadow": f"root:$6${CANARY}-hash-0123456789:1::::::\n"}
        malware = [{"path": "/bin/sh", "signature": "Unix.Trojan.MSShellcode-40"}] if self.fault == "malware" else []
        scan = {"scanner": "clamav", "findings": malware, "metadata": {"db_version": {"daily": "25890"}}}

        finding = {"vuln": VULNERABILITY, "package_name": "kedge-demo-web", "nvd_data": []}
        finding |= {"detected_at": days_ago(100 if self.fault == "old-finding" else 1)}
        evaluation: Json = {"final_action": "stop" if self.fault else "warn", "details": {"findings": []}}

        return {
            "": record | annotations,
            "/sboms/native-json": self.sbom(),
            "/content/files": {"content": self.files()},
            "/content/malware": {"content": [scan]},
            "/artifacts/secret-search": self.search("secret", "PRIV_KEY"),
            "/artifacts/file-content-search": self.search("content", "DEBUG"),
            "/artifacts/retrieved-files": [
                {"path": path, "b64_content": base64.encodebytes(text.encode()).decode()} for path, text in retrieved.items()
            ],
            "/vuln/all": {"vulnerabilities": [finding]},
            "/check": {"policy_id": "all", "evaluations": [evaluation]},
        }


def make_images(count: int) -> list[Image]:
    images = [Image(BASE_TAG)]
    for number in range(max(1, -(-count // (len(FAULTS) + 2)))):
        images.append(Image(f"registry.example.com/clean-{number}:1"))
        images.append(Image(f"registry.example.com/tag-drift-{number}:1", age_days=3))

        for fault in FAULTS:
            official = {"denylisted": "docker.io/nginx", "mapped": "docker.io/redis"}.get(fault)
            tag = f"{official}:{number}" if official else f"registry.example.com/{fault}-{number}:1"
            images.append(Image(tag, fault, {"old-finding": 100, "old-image": 300}.get(fault, 2)))
    return images


def make_policy() -> Json:
    def rule(name: str, gate: str, trigger: str, parameters: Json, action: str = "STOP") -> Json:
        values = [{"name": key, "value": value} for key, value in parameters.items()]
        return {"id": name, "gate": gate, "trigger": trigger, "action": action, "params": values}

    def selection(registry: str, repository: str) -> Json:
        image = {"type": "tag", "value": "*"}
        return {"id": repository, "name": repository, "registry": registry, "repository": repository, "image": image}

    unchecked = {"id": "1", "gate": "vulnerabilities", "trigger_id": "evaluation_error"}
    rules = {
        "all": [*(rule(name, *parts) for name, parts in RULES.items()), rule("stig", "stig", "no_stig_evaluations_available", {}, "WARN")],
        "frozen": [rule("frozen", "always", "always", {})],
    }
    return {
        "id": "all",
        "name": "all",
        "version": "2",
        "rule_sets": [{"id": name, "name": name, "version": "2", "artifact_type": "image", "rules": it} for name, it in rules.items()],
        "mappings": [
            selection("docker.io", "redis") | {"rule_set_ids": ["frozen"], "allowlist_ids": []},
            selection("*", "*") | {"rule_set_ids": ["all"], "allowlist_ids": ["maven"]},
        ],
        "allowlists": [{"id": "maven", "name": "The feeds of the test lack Maven", "version": "2", "items": [unchecked]}],
        "denylisted_images": [selection("docker.io", "nginx")],
    }


IMAGES = make_images(int(sys.argv[1]) if len(sys.argv) > 1 else 1)
BY_DIGEST = {image.digest: image for image in IMAGES}
CLEAN = IMAGES[1]


def account_responses() -> Json:
    def tag_row(image: Image) -> Json:
        times = dict.fromkeys(["created_at", "analyzed_at", "tag_detected_at"], int(NOW - image.age_days * DAY))
        return times | {"full_tag": image.tag, "image_digest": image.digest, "analysis_status": "analyzed"}

    def source(revision: str, age_days: int) -> Json:
        name = {"uuid": revision, "host": "github.com", "repository_name": "acme/shop", "revision": revision}
        return name | {"analysis_status": "analyzed", "created_at": days_ago(age_days)}

    def relationship(image: Image) -> Json:
        ends = {"source": {"artifact_id": image.digest, "artifact_type": "image"}}
        return ends | {"target": {"artifact_id": "new", "artifact_type": "source"}, "relationship_type": "contains"}

    def subscription(kind: str, key: str, is_active: bool) -> Json:
        return {"subscription_type": kind, "subscription_key": key, "active": is_active}

    source_sbom = TEMPLATE | {"distro": None, "artifacts": [artifact("npm", "only-in-source", "pkg:npm/only-in-source", [])]}
    source_check: Json = {"policy": {"id": "all"}, "final_action": "go", "findings": []}
    annotation = {"vulnerability_id": "CVE-2026-1", "status": "not_affected", "impact_statement": "unused", "author": "alice"}
    annotation |= {"created_at": days_ago(50), "updated_at": days_ago(40)}
    package = {"name": "snakeyaml", "version": "1.0", "type": "JAVA-JAR"}

    exclusion = {"expiration_days": -1, "selector": {"registry": "", "repository": "", "tag": ""}}
    archive_rule = {"rule_id": "1", "transition": "archive", "analysis_age_days": 400, "exclude": exclusion}
    cpe = "cpe:2.3:a:snakeyaml_project:snakeyaml:{implementation-version}:*:*:*:*:*:*:*"
    match = {"type": "java", "field_matches": [{"field_name": "package", "field_value": "snakeyaml"}]}

    return {
        "/policies": [{"policy_id": "all", "active": True}],
        "/policies/all": {"policy": make_policy()},
        "/summaries/image-tags": {"items": [tag_row(image) for image in IMAGES]},
        f"/images/{CLEAN.digest}/vuln-annotations": {"items": [{"annotation": annotation, "package_identifier": package}]},
        "/sources": {"items": [source("new", 5), source("old", 60)]},
        "/sources/new/sbom/native-json": source_sbom,
        "/sources/old/sbom/native-json": source_sbom,
        "/sources/new": {"metadata_records": [{"uuid": "1", "branch_name": "main"}]},
        "/sources/new/check": source_check,
        "/sources/old/check": source_check,
        "/artifact-relationships": [relationship(image) for image in IMAGES if image.fault == "source-drift"],
        "/archives/rules": [archive_rule | {"tag_versions_newer": -1, "max_images_per_account": -1}],
        "/corrections": [{"uuid": "1", "type": "package", "match": match, "replace": [{"field_name": "cpes", "field_value": cpe}]}],
        "/subscriptions": [
            subscription("vuln_update", "docker.io/nginx:0", True),
            subscription("tag_update", "docker.io/nginx:0", False),
            subscription("runtime_inventory", "prod/shop", True),
        ],
    }


def system_responses() -> Json:
    actions = ["syncInventory", "registerIntegration", "reportHealth"]
    return {
        "/accounts": [{"name": "shop", "type": "user", "state": "enabled"}],
        "/accounts/shop/users": [{"username": "agent", "type": "native"}, {"username": "sam@example.com", "type": "saml"}],
        "/rbac-manager/users/agent/roles": [{"role": "inventory-agent", "domain_name": "shop"}],
        "/rbac-manager/users/sam@example.com/roles": [{"role": "policy-editor", "domain_name": "shop"}],
        "/rbac-manager/roles/inventory-agent": {"permissions": [{"action": action, "target": "*"} for action in actions]},
        "/registries": [],
    }


RESPONSES = system_responses() | account_responses()
FAILING_PATHS: set[str] = set()


def respond(request: Request) -> Response:
    path = urllib.parse.unquote(request.path).removeprefix("/v2")
    digest, separator, rest = path.removeprefix("/images/").partition("/")
    document = RESPONSES.get(path)

    if path in FAILING_PATHS:
        return Response.error(500, "the database failed")
    if path == "/images":
        of_tag = [image for image in IMAGES if image.tag == request.query["full_tag"]]
        document = {"items": [{"image_digest": it.digest} for it in sorted(of_tag, key=lambda it: it.age_days)]}
    elif path == "/subscriptions":
        document = [it for it in RESPONSES[path] if request.query.get("subscription_type") in (None, it["subscription_type"])]
    elif document is None and digest in BY_DIGEST:
        # Anchore knows a tag only in its own spelling.
        is_known = request.query.get("tag") in (None, BY_DIGEST[digest].tag)
        document = BY_DIGEST[digest].responses().get(separator + rest) if is_known else None

    return Response.error(404, "Not Found") if document is None else Response.of(document)


ANCHORE = serve(respond)


def migrate(node: Node, status: int = 0) -> Any:
    node.run("migrate", ANCHORE, WORK / "migration", status=status)
    return json.loads((WORK / "migration/report.json").read_text())


def each_fault_stops_for_its_own_rule(node: Node) -> None:
    for image in IMAGES:
        [verdict] = node.get(f"/v2/images/{image.digest}/check", tag=image.tag)["evaluations"]
        stops = {it["rule_id"] for it in verdict["details"]["findings"] if it["action"] == "stop"}

        expected = {"": set(), "denylisted": set(), "mapped": {"frozen"}}.get(image.fault, {image.fault})
        assert stops == expected, (image, stops, verdict["evaluation_problems"])
        assert verdict["status"] == ("fail" if image.fault else "pass"), (image, verdict["evaluation_problems"])

    node.run("-A", "shop", "image", "check", CLEAN.tag, "--gate", "--allow-incomplete=advisory_data_missing,nvd_data_missing")
    print(f"ok: the verdicts of {len(IMAGES)} images are Anchore's, and {sum(bool(it.fault) for it in IMAGES)} of them stop")


def history_is_copied(node: Node) -> None:
    old = next(image for image in IMAGES if image.fault == "old-image")
    [row] = node.get("/v2/summaries/image-tags", filter=old.digest)["items"]
    assert row["created_at"] == row["analyzed_at"] == row["tag_detected_at"] == NOW - 300 * DAY, row

    [annotation] = node.get(f"/v2/images/{CLEAN.digest}/vuln-annotations")["items"]
    assert annotation["annotation"]["author"] == "alice", annotation
    assert annotation["annotation"]["updated_at"][:10] == days_ago(40)[:10], annotation

    sources = sorted(node.get("/v2/sources")["items"], key=lambda it: it["last_updated"])
    assert [(it["revision"], it["last_updated"][:10]) for it in sources] == [("old", days_ago(60)[:10]), ("new", days_ago(5)[:10])]
    assert "author=alice" in node.run("audit", "list", "--limit", "10000", "-o", "json")
    print("ok: dates and authors")


def every_object_is_accounted_for(node: Node, report: Json) -> None:
    for kind, totals in report["objects"].items():
        assert totals["read"] == totals["copied"] + sum(totals["skipped"].values()), (kind, totals)

    skipped = {kind: totals["skipped"] for kind, totals in report["objects"].items() if totals["skipped"]}
    assert skipped == {"user": {"not copied": 1}, "role grant": {"not copied": 1}, "subscription": {"inactive": 1}}, skipped
    assert report["objects"]["image tag"]["copied"] == report["compared_count"] == len(IMAGES), report["objects"]

    lines = "\n".join(report["not_copied"])
    assert "role grant sam@example.com policy-editor" in lines, lines
    assert [it["role"] for it in node.get("/v2/rbac-manager/users/agent/roles")] == ["inventory-agent"]

    files = node.get(f"/v2/images/{CLEAN.digest}/artifacts/retrieved-files")
    assert [it["path"] for it in files] == ["/etc/passwd"], files
    print("ok: every object is copied or has a reason")


def a_later_run_follows_anchore(node: Node) -> None:
    RESPONSES["/archives/rules"][0]["analysis_age_days"] = 1000

    CLEAN.fault = "malware"
    rows = RESPONSES["/summaries/image-tags"]["items"]
    row = next(row for row in rows if row["image_digest"] == CLEAN.digest)
    row["analyzed_at"] += 60
    rows.append(row | {"image_digest": digest_of("newer"), "analysis_status": "analysis_failed", "tag_detected_at": int(NOW)})

    report = migrate(node)
    assert node.get(f"/v2/images/{CLEAN.digest}/check", tag=CLEAN.tag)["evaluations"][0]["status"] == "fail"
    assert any(line.startswith(f"the tag {CLEAN.tag}") for line in report["not_copied"]), report["not_copied"]
    assert [line.split(" in ")[0] for line in report["kept"]] == ["the copy of archive rule 1"], report["kept"]
    print("ok: a new analysis is copied, and a changed rule and a tag without its newest image are reported")


def objects_without_an_equivalent_do_not_fail(node: Node) -> None:
    [correction] = RESPONSES["/corrections"]
    origin = {"field_name": "origin", "field_value": "Acme"}
    purl = {"field_name": "purl", "field_value": "pkg:maven/com.example/yaml"}
    RESPONSES["/corrections"] += [correction | {"uuid": "2", "replace": [origin]}, correction | {"uuid": "3", "replace": [origin, purl]}]
    RESPONSES["/archives/rules"].append({"rule_id": "2", "transition": "delete", "selector": {"repository": "old"}})

    lines = "\n".join(migrate(node)["not_copied"])
    for name in ("correction 2 in shop", "the field 'origin' of correction 3", "archive rule 2 in shop"):
        assert name in lines, (name, lines)
    assert [purl] in [it["replace"] for it in node.get("/v2/corrections")]
    print("ok: objects without an equivalent are reported")


def a_source_is_compared_and_follows_anchore(node: Node) -> None:
    RESPONSES["/sources/new/check"] = {"policy": {"id": "all"}, "final_action": "warn", "findings": []}
    RESPONSES["/sources/new/sbom/native-json"] = TEMPLATE | {"distro": None, "artifacts": [EXTRA_PACKAGES["license"]]}
    RESPONSES["/sources"]["items"][0]["last_updated"] = days_ago(0)

    report = migrate(node)
    assert report["compared_source_count"] == 2, report
    summaries = {it["tag"]: it["summary"] for it in report["verdicts"]}
    assert summaries["github.com/acme/shop@new"] == "warn in Anchore, stop in kedge", summaries

    [source] = [it["uuid"] for it in node.get("/v2/sources")["items"] if it["revision"] == "new"]
    assert [it["package"] for it in node.get(f"/v2/sources/{source}/content/npm")["content"]] == ["pdf"]
    assert node.get(f"/v2/sources/{source}")["metadata_records"][0]["branch_name"] == "main"
    print("ok: sources are compared, and a new SBOM is copied")


def a_pending_correction_is_requested_once(node: Node) -> None:
    node.run("-A", "shop", "finding", "settings", "--require-approval")
    replace = [{"field_name": "version", "field_value": "2.0"}]
    RESPONSES["/corrections"].append(RESPONSES["/corrections"][0] | {"uuid": "4", "replace": replace})

    migrate(node, status=1)
    migrate(node, status=1)
    assert node.get("/kedge/v1/waivers", status="pending")["total"] == 1
    print("ok: a pending correction")


def a_rule_for_all_accounts_needs_all_accounts(node: Node) -> None:
    RESPONSES["/archives/rules"].append({"rule_id": "3", "transition": "archive", "analysis_age_days": 900, "system_global": True})

    assert "it applies to all accounts" in node.run("migrate", ANCHORE, WORK / "migration", "--only", "shop")
    assert [it["analysis_age_days"] for it in node.get("/v2/archives/rules")] == [400]
    RESPONSES["/archives/rules"].pop()
    print("ok: --only copies no rule for all accounts")


def a_missing_route_deletes_no_annotation(node: Node) -> None:
    path = f"/images/{CLEAN.digest}/vuln-annotations"
    annotations = RESPONSES.pop(path)

    [failure] = migrate(node, status=1)["failed"]
    assert "Anchore returned 404 for /v2/images/" in failure, failure
    assert len(node.get(f"/v2{path}")["items"]) == 1
    RESPONSES[path] = annotations
    print("ok: a 404 deletes no annotation")


def two_spellings_of_a_tag_are_reported(node: Node) -> None:
    image = Image("docker.io/library/nginx:0", age_days=1)
    IMAGES.append(image)
    BY_DIGEST[image.digest] = image

    rows = RESPONSES["/summaries/image-tags"]["items"]
    times = dict.fromkeys(["created_at", "analyzed_at", "tag_detected_at"], NOW - DAY)
    rows.append(rows[0] | times | {"full_tag": image.tag, "image_digest": image.digest})

    lines = migrate(node)["not_copied"]
    assert any(line.startswith("the tag docker.io/nginx:0") and image.digest[7:19] in line for line in lines), lines
    print("ok: two spellings of a tag")


def main() -> None:
    node = Node("target")

    FAILING_PATHS.add(f"/images/{CLEAN.digest}/check")
    report = migrate(node, status=1)
    assert not report["is_complete"] and len(report["failed"]) == 1, report["failed"]
    assert any("the annotation 'changes'" in line for line in report["not_copied"]), report["not_copied"]

    FAILING_PATHS.clear()
    report = migrate(node)
    assert report["is_complete"], report

    # The policy maps no source, and the node has no advisories for npm.
    differing = sorted((it["tag"], it["summary"]) for it in report["verdicts"])
    assert differing == [(f"github.com/acme/shop@{it}", "go in Anchore, stop in kedge") for it in ("new", "old")], differing

    each_fault_stops_for_its_own_rule(node)
    history_is_copied(node)
    every_object_is_accounted_for(node, report)
    a_later_run_follows_anchore(node)
    objects_without_an_equivalent_do_not_fail(node)
    a_rule_for_all_accounts_needs_all_accounts(node)
    a_missing_route_deletes_no_annotation(node)
    two_spellings_of_a_tag_are_reported(node)
    a_source_is_compared_and_follows_anchore(node)
    a_pending_correction_is_requested_once(node)


main()
