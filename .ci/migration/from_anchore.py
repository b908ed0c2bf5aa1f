"""Migrates from a mock of Anchore Enterprise.

The responses follow the schemas in version 2.13 of Anchore's OpenAPI document. The image record has
the fields of the Anchore 5.27 sample in github.com/anchore/anchore-examples. syft.json is from Syft 1.44.
"""

import base64
import json
import urllib.parse
from typing import Any

from loopback import CANARY, HERE, PASSWORD, WORK, Node, Request, Response, files_of, serve, wait_until

TIME = "2026-05-11T18:04:17Z"
DATES = {"created_at": TIME, "last_updated": TIME}
UUID = "56c2463b-49e5-49d7-b9a4-0c5c78faec6e"
SBOM = json.loads((HERE / "syft.json").read_text())
DIGEST = SBOM["source"]["metadata"]["manifestDigest"]
TAG = "registry.example.com/shop/web:1"
IMAGE = f"/images/{DIGEST}"
DOCKERFILE = base64.b64encode(b"FROM debian:12\nUSER app\n").decode()
DIRECTORY = WORK / "migration"
REGISTRY = serve(lambda _: Response.of({"name": "shop/web", "tags": ["1"]})).removeprefix("http://")


def policy(policy_id: str, trigger: str) -> dict[str, Any]:
    parameters = [{"name": "vulnerability_ids", "value": "CVE-2026-990001"}]
    rule = {"id": "rule", "gate": "vulnerabilities", "trigger": trigger, "action": "STOP", "params": parameters}
    mapping = {"id": "all", "name": "all", "registry": "*", "repository": "*", "image": {"type": "tag", "value": "*"}}

    document = {
        "id": policy_id,
        "name": policy_id,
        "version": "2",
        "description": None,
        "rule_sets": [{"id": "set", "name": "set", "version": "2", "artifact_type": "image", "rules": [rule]}],
        "mappings": [mapping | {"rule_set_ids": ["set"], "allowlist_ids": []}],
        "allowlists": [],
        "source_mappings": [],
        "allowlisted_images": [],
        "denylisted_images": [],
    }
    record = {"policy_id": policy_id, "name": policy_id, "active": policy_id == "strict", "account_name": "shop"}
    return DATES | record | {"policy_source": "local", "policy": document}


def user(name: str, account: str, kind: str = "native") -> dict[str, Any]:
    return DATES | {"username": name, "account_name": account, "type": kind, "source": None, "idp_name": None}


def membership(role: str) -> dict[str, Any]:
    return {"role": role, "for_account": "shop", "domain_name": "shop", "created_at": TIME}


def tag_summary(tag: str, digest: str, status: str) -> dict[str, Any]:
    times = {"created_at": 1778522657, "analyzed_at": 1778522659, "tag_detected_at": 1778522657}
    digests = {"image_digest": digest, "parent_digest": digest, "image_id": digest[7:]}
    return times | digests | {"full_tag": tag, "analysis_status": status, "image_status": "active"}


def finding(identifier: str, name: str, version: str, kind: str) -> dict[str, Any]:
    package = {"package": f"{name}-{version}", "package_name": name, "package_version": version, "package_type": kind}
    scores = {"nvd_data": [], "vendor_data": [], "severity": "High"}
    return package | scores | {"vuln": identifier, "fix": "None", "will_not_fix": False, "feed": "vulnerabilities"}


def subscription(kind: str, key: str, value: str | None) -> dict[str, Any]:
    fields = {"subscription_type": kind, "subscription_key": key, "subscription_value": value}
    return DATES | fields | {"subscription_id": kind, "account_name": "shop", "active": kind != "repo_update"}


def system_responses() -> dict[str, Any]:
    return {
        "/accounts": [
            DATES | {"name": "admin", "type": "admin", "state": "enabled", "email": "admin@myanchore"},
            DATES | {"name": "anchore-system", "type": "service", "state": "enabled"},
            DATES | {"name": "shop", "type": "user", "state": "enabled"},
        ],
        "/accounts/admin/users": [user("admin", "admin")],
        "/accounts/shop/users": [user("alice", "shop"), user("sam@example.com", "shop", "saml")],
        "/accounts/shop/users/alice/api-keys": {"items": [{"name": "jenkins", "status": "active", "created_at": TIME}]},
        "/rbac-manager/users/alice/roles": [membership("read-write"), membership("no-such-role")],
        "/system/user-groups": [DATES | {"name": "platform", "description": "", "group_uuid": UUID}],
        f"/system/user-groups/{UUID}/roles": {
            "items": [{"for_account": "shop", "domain_name": "shop", "roles": [{"role": "read-only", "created_at": TIME}]}]
        },
        f"/system/user-groups/{UUID}/users": {"items": [{"username": "alice", "added_on": TIME}]},
        "/registries": [],
        "/policies": [],
        "/subscriptions": [],
        "/summaries/image-tags": {"items": [], "total_rows": 0},
    }


def configuration_responses(webhook_url: str) -> dict[str, Any]:
    registry = {"registry": REGISTRY, "registry_name": "harbor", "registry_type": "docker_v2"}
    watch = json.dumps({"autosubscribe": True, "lookuptag": "latest", "tagcount": 3})
    event = {"level": "*", "resource_type": "*", "type": "*"}
    selector = {"registry": "*", "repository": "*", "tag": "*"}
    no_exclusion = {"selector": dict.fromkeys(selector, ""), "expiration_days": -1, "last_seen_in_days": -1}
    archive_rule = {"rule_id": "1", "selector": selector, "transition": "archive", "system_global": False}

    return {
        "/registries": [DATES | registry | {"registry_user": "bot", "registry_verify": False, "account_name": "shop"}],
        "/policies": [policy("strict", "denylist"), policy("newer", "no_such_trigger")],
        "/policies/strict": policy("strict", "denylist"),
        "/policies/newer": policy("newer", "no_such_trigger"),
        "/subscriptions": [
            subscription("vuln_update", TAG, None),
            subscription("alerts", TAG, None),
            subscription("repo_update", f"{REGISTRY}/shop/web", watch),
        ],
        "/notifications/endpoints": [{"name": "webhook", "enabled": True, "last_updated": TIME}],
        "/notifications/endpoints/webhook/configurations": [
            DATES | {"uuid": UUID, "description": "siem", "url": webhook_url, "verify_ssl": True, "verify_tls": True}
        ],
        "/notifications/selectors": [{"uuid": "1", "configuration_uuid": UUID, "scope": "account", "event": event}],
        "/archives/rules": [
            DATES | archive_rule | {"analysis_age_days": 90, "tag_versions_newer": 0, "exclude": no_exclusion}
        ],
    }


def image_responses() -> dict[str, Any]:
    metadata = {"arch": "amd64", "distro": "debian", "distro_version": "12", "dockerfile_mode": "Actual"}
    detail = {"full_tag": TAG, "registry": "registry.example.com", "repo": "shop/web", "tag": "1"}
    image = DATES | {
        "account_name": "shop",
        "analysis_status": "analyzed",
        "annotations": {"anchore.system/import_completed_at": TIME, "team": "payments"},
        "image_content": {"metadata": metadata | {"extended_support": False, "image_size": 771, "layer_count": 1}},
        "image_detail": [DATES | detail | {"dockerfile": DOCKERFILE, "image_digest": DIGEST, "tag_detected_at": TIME}],
        "image_digest": DIGEST,
        "image_status": "active",
        "image_type": "docker",
        "parent_digest": f"sha256:{'1' * 64}",
    }

    # Unlike kedge, this Anchore has no data on CVE-2026-990001, so the image passes.
    evaluation: dict[str, Any] = {
        "details": {"findings": [], "policy_action": "go", "remediations": []},
        "comparison_image_digest": None,
        "evaluation_time": TIME,
        "evaluation_problems": [],
        "status": "pass",
        "final_action": "go",
        "final_action_reason": "policy_evaluation",
        "number_of_findings": 0,
    }
    findings = [
        finding("CVE-2026-990003", "kedge-demo-web", "1.4.0", "python"),
        finding("CVE-2026-990004", "kedge-demo-data", "7-1", "dpkg"),
    ]
    annotation = {"uuid": UUID, "vulnerability_id": "CVE-2026-990003", "author": "alice", "status": "affected"}
    annotation_details = {"version": 1, "justification": None, "action_statement": "upgrade", "updated_at": TIME}
    package = {"name": "kedge-demo-web", "version": "1.4.0", "type": "python"}

    unanalyzed = tag_summary("registry.example.com/shop/broken:1", f"sha256:{'2' * 64}", "analysis_failed")
    return {
        "/summaries/image-tags": {"items": [tag_summary(TAG, DIGEST, "analyzed"), unanalyzed], "total_rows": 2},
        "/archives/images": [DATES | {"image_digest": f"sha256:{'3' * 64}", "status": "archived"}],
        "/images": {"items": [image]},
        IMAGE: image,
        f"{IMAGE}/sboms/native-json": SBOM,
        f"{IMAGE}/check": {"policy_id": "strict", "image_digest": DIGEST, "evaluated_tag": TAG, "evaluations": [evaluation]},
        f"{IMAGE}/vuln/all": {"image_digest": DIGEST, "vulnerability_type": "all", "vulnerabilities": findings},
        f"{IMAGE}/vuln-annotations": {
            "items": [{"annotation": annotation | annotation_details, "package_identifier": package}]
        },
    }


SYSTEM = system_responses()
SHOP = SYSTEM | configuration_responses(f"{serve(lambda _: Response(200))}/{CANARY}") | image_responses()


def respond(request: Request) -> Response:
    assert request.method == "GET", request
    responses = SHOP if request.headers.get("x-anchore-account") == "shop" else SYSTEM

    document = responses.get(urllib.parse.unquote(request.path).removeprefix("/v2"))
    if document is None:
        return Response.error(404, "Not Found")

    if kind := request.query.get("subscription_type"):
        document = [it for it in document if it["subscription_type"] == kind]
    return Response.of(document)


ANCHORE = serve(respond)


def migrate(node: Node, env: dict[str, str] | None = None) -> Any:
    """Runs the migration, and returns its report."""
    output = node.run("migrate", ANCHORE, DIRECTORY, env=env)
    assert CANARY not in output + "".join(files_of(DIRECTORY).values())
    return json.loads((DIRECTORY / "report.json").read_text())


def active_policy(node: Node) -> Any:
    return next(it["policy_id"] for it in node.get("/v2/policies") if it["active"])


def statuses(node: Node, digest: str = DIGEST) -> list[str]:
    return [it["annotation"]["status"] for it in node.get(f"/v2/images/{digest}/vuln-annotations")["items"]]


def require_lines(report: dict[str, Any], section: str, expected: list[str]) -> None:
    for text in expected:
        assert any(text in line for line in report[section]), (text, section, report[section])


def first_run(node: Node) -> None:
    node.run("migrate", ANCHORE, DIRECTORY, "--write-only")
    assert "accounts/shop/policies/strict.yaml" in files_of(DIRECTORY)
    assert [it["name"] for it in node.get("/v2/accounts", "admin")] == ["admin"]

    # The group has a role in an account that this run omits.
    node.run("migrate", ANCHORE, DIRECTORY, "--only", "admin")
    assert [it["name"] for it in node.get("/v2/accounts", "admin")] == ["admin"]

    report = migrate(node)
    require_lines(report, "needs_secret", ["alice", f"registry '{REGISTRY}'", "waits for the registry"])
    require_lines(report, "not_copied", ["sam@", "jenkins", "no-such-role", "newer", "shop/broken", "1 archived image"])

    [verdict] = report["verdicts"]
    assert verdict["tag"] == TAG and verdict["summary"] == "go in Anchore, stop in kedge", verdict
    require_lines(verdict, "reasons", ["only kedge has stop from vulnerabilities/denylist", "CVE-2026-990001"])

    [findings] = report["findings"]
    assert findings["summary"] == "1 only in Anchore, 1 only in kedge", findings
    require_lines(findings, "reasons", ["only Anchore has CVE-2026-990004 in kedge-demo-data"])

    image = node.get(f"/v2{IMAGE}")
    assert image["annotations"]["team"] == "payments" and image["parent_digest"] == f"sha256:{'1' * 64}", image
    assert node.get(f"/v2{IMAGE}/metadata/dockerfile")["metadata"] == DOCKERFILE
    assert node.get(f"/v2{IMAGE}/vuln-annotations")["items"][0]["annotation"]["action_statement"] == "upgrade"
    assert node.get("/v2/archives/rules")[0]["analysis_age_days"] == 90
    node.run("-A", "shop", "notification", "test", "siem")

    # With the passwords, the next run creates the rest.
    names = [word for line in report["needs_secret"] for word in line.replace(";", " ").split() if "SECRET_" in word]
    report = migrate(node, dict.fromkeys(names, f"{CANARY}-secret-8731-xyz"))
    assert report["needs_secret"] == report["kept"] == [], report
    assert [it["registry_user"] for it in node.get("/v2/registries")] == ["bot"]
    assert len(node.get("/v2/subscriptions", subscription_type="repo_update")) == 1
    assert len(node.get("/v2/archives/rules")) == 1

    node.run("migrate", ANCHORE, DIRECTORY, "--only", "admin")
    [group] = node.get("/v2/system/user-groups", "admin")
    assert [it["domain_name"] for it in group["account_roles"]["items"]] == ["shop"], group
    print("ok: responses in Anchore's shape")


def later_runs_follow_anchore(node: Node) -> None:
    SHOP["/policies"][0]["active"] = False
    SHOP["/policies"].append(policy("second", "denylist") | {"active": True})
    SHOP["/policies/second"] = policy("second", "denylist")

    annotations = SHOP[f"{IMAGE}/vuln-annotations"]["items"]
    annotations[0]["annotation"] |= {"status": "not_affected", "impact_statement": "unused"}
    migrate(node)
    assert active_policy(node) == "second" and statuses(node) == ["not_affected"]

    rebuilt = f"sha256:{'4' * 64}"
    node.import_image(json.dumps(SBOM).encode(), rebuilt, TAG)
    wait_until("a carried annotation", lambda: statuses(node, rebuilt))

    withdrawn = annotations.pop()
    migrate(node)
    assert statuses(node) == statuses(node, rebuilt) == []

    expired = withdrawn["annotation"] | {"kedge_expires_at": TIME}
    annotations.append(withdrawn | {"annotation": expired})
    migrate(node)
    assert statuses(node) == []

    annotations[0] = withdrawn
    migrate(node)
    assert statuses(node) == ["not_affected"]
    print("ok: later runs follow Anchore")


def later_runs_keep_changes_in_kedge(node: Node) -> None:
    [annotation] = node.get(f"/v2{IMAGE}/vuln-annotations")["items"]
    node.send("DELETE", f"/v2{IMAGE}/vuln-annotations/{annotation['annotation']['uuid']}", "shop", b"", "", {})
    node.run("-y", "user", "delete", "alice", "--account", "shop")
    node.run("-A", "shop", "policy", "activate", "strict")

    # Anchore changes the same objects.
    SHOP[f"{IMAGE}/vuln-annotations"]["items"][0]["annotation"]["status_notes"] = "reviewed"
    SYSTEM["/rbac-manager/users/alice/roles"].append(membership("read-only"))

    require_lines(migrate(node), "kept", ["annotation CVE-2026-990003", "user 'alice'", "policy 'second'"])
    assert statuses(node) == [] and active_policy(node) == "strict"
    assert node.get("/v2/accounts/shop/users") == []

    node.run("-y", "-A", "shop", "image", "delete", DIGEST, "--force")
    require_lines(migrate(node), "kept", [f"{TAG} ({DIGEST[7:19]}) in shop: it was deleted"])
    print("ok: later runs keep changes in kedge")


def a_node_in_use_keeps_its_settings(node: Node) -> None:
    (WORK / "ours.json").write_text(json.dumps(policy("ours", "denylist")["policy"]))
    node.run("account", "add", "shop")
    node.run("-A", "shop", "policy", "add", WORK / "ours.json", "--activate")
    node.run("user", "add", "alice", "-A", "shop", "--role", "read-only", env={"KEDGE_USER_PASSWORD": PASSWORD})

    SYSTEM["/system/user-groups"].clear()

    require_lines(migrate(node), "kept", ["group 'platform': Anchore no longer has it", "policy 'ours' in shop: it stays active", "user 'alice'"])
    assert active_policy(node) == "ours" and len(node.get("/v2/images")["items"]) == 1
    assert [it["role"] for it in node.get("/v2/rbac-manager/users/alice/roles")] == ["read-only"]
    assert node.get("/v2/system/user-groups", "admin") == []
    print("ok: a node in use keeps its settings")


def main() -> None:
    node = Node("target")
    first_run(node)
    later_runs_follow_anchore(node)
    later_runs_keep_changes_in_kedge(node)
    a_node_in_use_keeps_its_settings(Node("used"))


main()
