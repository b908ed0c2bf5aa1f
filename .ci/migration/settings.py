"""Tests that configuration files cover the security settings, and that `config apply` changes only what it should."""

import base64
import json
import pathlib
import shutil
import time
from typing import Any

from loopback import CANARY, HERE, PUBLIC_KEY, WORK, Node, Request, Response, files_of, serve, wait_until

FILES = WORK / "files"
SECRET = f"{CANARY}-secret-8731-xyz"
LOGINS: list[str] = []


def receive(request: Request) -> Response:
    LOGINS.append(base64.b64decode(request.headers["authorization"].removeprefix("Basic ")).decode())
    return Response(200)


RECEIVER = serve(receive)
LIFECYCLE = {"action": "delete", "name": "old images", "enabled": False}
CONDITIONS = {"artifact_type": "image", "days_since_analyzed": 90, "even_if_exists_in_runtime_inventory": False}
OPEN_ID = {"issuer": "https://127.0.0.1:9", "client_id": "kedge", "console_url": "https://kedge.example.com"}


def put(node: Node, path: str, document: object, **query: str) -> None:
    node.send("PUT", path, "admin", json.dumps(document).encode(), "application/json", query)


def populate(node: Node) -> None:
    node.run("account", "add", "shop")
    node.run("user", "add", "alice", "-A", "shop", "--role", "read-only", env={"KEDGE_USER_PASSWORD": SECRET})
    node.run("integration", "add", "ci", "--account", "shop")
    node.run("group", "create", "platform")
    node.run("admission", "add", "prod")

    webhook = {"description": "siem", "url": RECEIVER, "username": "bot", "password": SECRET}
    node.post("/v2/notifications/endpoints/webhook/configurations", webhook, "admin")
    node.post("/v2/archives/rules", {"transition": "archive", "analysis_age_days": 90}, "admin")
    node.post("/v2/system/artifact-lifecycle-policies", LIFECYCLE | {"policy_conditions": CONDITIONS}, "admin")

    provider = {"open_id": OPEN_ID, "secret": SECRET, "groups": [{"group": "platform", "provider_group": "ops"}]}
    put(node, "/kedge/v1/identity-providers/login", provider | {"domains": ["example.com"]}, validate="false")
    put(node, "/kedge/v1/triage-settings", {"require_approval": True, "target_days": {"critical": 15}})


def other_value(value: Any) -> Any:
    if isinstance(value, bool):
        return not value
    if isinstance(value, int):
        return value + 1
    return ["other"] if isinstance(value, list) else {"critical": 99}


def is_drift(node: Node, setting: str) -> None:
    """Checks that the node has just changed, and that the files restore it."""
    assert "update" in node.run("config", "apply", FILES, "--prune", "--dry-run", status=2), setting

    node.run("config", "apply", FILES, "--prune", env={"SECRET__IDENTITY_PROVIDER_LOGIN_SECRET": SECRET})
    assert "No differences" in node.run("config", "apply", FILES, "--prune", "--dry-run"), setting


def every_setting_is_drift(node: Node) -> None:
    count = 0
    for path in ("triage-settings", "build-settings", "running-images/analysis", "audit/retention", "lifecycle/retention"):
        stored = node.get(f"/kedge/v1/{path}", "admin")
        for name in stored.keys() - {"configured"}:
            put(node, f"/kedge/v1/{path}", stored | {name: other_value(stored[name])})
            is_drift(node, name)
            count += 1

    for change in ({"preset": "bod-26-04"}, {"rules": [{"exposure": "internal", "cluster": "*"}]}):
        put(node, "/kedge/v1/exposure-settings", node.get("/kedge/v1/exposure-settings", "admin") | change)
        is_drift(node, str(change))
        count += 1

    options = node.get("/kedge/v1/admission/prod", "admin")["registration"]
    for name in ("fail_open", "exempt", "timeout_seconds", "mutating"):
        put(node, "/kedge/v1/admission/prod/registration", options | {name: other_value(options[name])})
        is_drift(node, name)
        count += 1

    [policy] = node.get("/v2/system/artifact-lifecycle-policies", "admin")["items"]
    changes = {
        "/kedge/v1/feeds/drivers/alpine": {"enabled": not node.get("/kedge/v1/feeds/drivers/alpine", "admin")["enabled"]},
        "/v2/notifications/endpoints/slack": {"enabled": False},
        f"/v2/system/artifact-lifecycle-policies/{policy['uuid']}": LIFECYCLE | {"enabled": True, "policy_conditions": CONDITIONS},
    }
    for path, document in changes.items():
        put(node, path, document)
        is_drift(node, path)

    put(node, "/kedge/v1/identity-providers/login", {"open_id": OPEN_ID, "domains": []}, validate="false")
    is_drift(node, "the identity provider")

    node.post("/v2/archives/rules", {"transition": "delete", "analysis_age_days": 1}, "admin")
    is_drift(node, "the archive rules")
    print(f"ok: a change of each of {count + len(changes) + 2} settings is drift, and apply restores it")


def rotation_succeeds_or_fails(node: Node) -> None:
    assert "no secret" in node.run("config", "apply", FILES, "--update-secrets", status=1)
    node.run("config", "apply", FILES, "--update-secrets", status=1, env={"SECRET_SHOP_USER_ALICE_PASSWORD": "x"})

    partial = {"SECRET_SHOP_USER_ALICE_PASSWORD": SECRET, "SECRET_ADMIN_ENDPOINT_SIEM_PASSWORD": ""}
    assert "is empty" in node.run("config", "apply", FILES, "--update-secrets", status=1, env=partial)

    node.run("config", "apply", FILES, "--update-secrets", env={"SECRET_ADMIN_ENDPOINT_SIEM_PASSWORD": "rotated"})
    node.run("notification", "test", "siem")
    wait_until("a message", lambda: LOGINS)
    assert LOGINS[-1] == "bot:rotated", LOGINS
    print("ok: rotation")


def copy_of_files() -> pathlib.Path:
    shutil.rmtree(WORK / "copy", ignore_errors=True)
    return shutil.copytree(FILES, WORK / "copy")


def prune_keeps_what_it_was_not_shown(node: Node) -> None:
    for part in ("accounts/shop/account.yaml", "accounts/admin/account.yaml", "accounts/admin"):
        assert "No differences" in node.run("config", "apply", FILES / part, "--prune", "--dry-run"), part

    # An earlier release exported none of these.
    directory = copy_of_files()
    shutil.rmtree(directory / "identity-providers")
    shutil.rmtree(directory / "lifecycle-policies")
    for path in directory.rglob("settings.yaml"):
        path.unlink()
    assert "No differences" in node.run("config", "apply", directory, "--prune", "--dry-run")

    # In a repository, any layout has neighbors. The files of another cluster are none.
    (directory / ".git").mkdir()
    (directory / "accounts").rename(directory / "tenants")
    shutil.move(directory / "tenants/shop/users", directory / "people")
    assert "No differences" in node.run("config", "apply", directory / "tenants/shop", "--prune", "--dry-run")

    shutil.copy(directory / "tenants/shop/account.yaml", directory / "people")
    assert "delete user 'alice'" in node.run("config", "apply", directory / "tenants/shop", "--prune", "--dry-run", status=2)

    shutil.rmtree(directory / "people")
    assert "also deletes the API key" in node.run("config", "apply", directory, "--prune", "--dry-run", status=2)
    print("ok: --prune")


def a_key_that_cannot_write_previews(node: Node) -> None:
    def login(scope: str) -> dict[str, str]:
        expires_at = time.strftime("%FT%TZ", time.gmtime(time.time() + 3600))
        key = node.post("/kedge/v1/api-keys", {"name": scope, "scope": scope, "expires_at": expires_at}, "admin")["value"]
        return {"KEDGE_USERNAME": "_api_key", "KEDGE_PASSWORD": key}

    assert "--scope read-all" in node.run("config", "apply", FILES, "--dry-run", status=4, env=login("read-only"))

    directory = copy_of_files()
    (directory / "new.yaml").write_text("kind: Role\nname: viewer\nspec: {permissions: [listImages]}\n")
    reader = login("read-all")
    assert "create role" in node.run("config", "apply", directory, "--prune", "--dry-run", status=2, env=reader)
    assert "limited to the role" in node.run("config", "apply", directory, status=4, env=reader)
    print("ok: a key with the scope read-all previews, and changes nothing")


def files_are_read_and_kept_as_written(node: Node) -> None:
    directory = copy_of_files()
    parameters = "[{name: filename, value: /bin/sh}, {name: mode, value: 0644}, {name: skip_missing, value: true}]"
    (directory / "mine.yaml").write_text(f"""# Ask the platform team first.
kind: User
account: shop
name: bob  # A contractor
spec:
  roles:
---
kind: Policy
account: shop
name: modes
spec:
  document:
    name: "Ticket #7"
    version: "2"
    mappings: []
    rule_sets:
    - id: set
      name: set
      version: "2"
      artifact_type: image
      rules:
      - {{id: mode, gate: files, trigger: attribute_match, action: STOP, params: {parameters}}}
""")
    node.run("config", "apply", directory)
    [rule] = node.get("/v2/policies/modes", detail="true")["policy"]["rule_sets"][0]["rules"]
    assert [it["value"] for it in rule["params"]] == ["/bin/sh", "0644", "true"], rule

    node.run("role", "grant", "bob", "read-only", "--account", "shop")
    assert "its comments are now at the top" in node.run("config", "export", directory)
    assert files_of(directory)["mine.yaml"].startswith("# Ask the platform team first.\n# A contractor\nkind:")
    print("ok: plain values, empty lists and comments")


def a_dry_run_finds_what_would_fail(node: Node) -> None:
    mistakes = {
        "between 1000 and": "kind: ClusterSettings\nname: settings\nspec: {audit_retention: {events: 5}}\n",
        "has a user of that name": "kind: User\naccount: shop\nname: carol\n---\nkind: User\naccount: admin\nname: carol\n",
    }
    for message, text in mistakes.items():
        (WORK / "mistake.yaml").write_text(text)
        assert message in node.run("config", "apply", WORK / "mistake.yaml", "--dry-run", status=1), message
    print("ok: a dry run finds a number out of range and a user in two accounts")


def a_reverted_change_cannot_be_approved(node: Node) -> None:
    def declare(trusted_for: str) -> None:
        spec = {"public_key": PUBLIC_KEY, "trusted_for": [trusted_for]}
        path.write_text(json.dumps({"kind": "Signer", "account": "admin", "name": "release", "spec": spec}))

    def pending_count() -> int:
        return len(node.get("/kedge/v1/waivers", "admin", status="pending")["waivers"])

    directory = copy_of_files()
    path = directory / "signer.yaml"

    declare("vex")
    node.run("config", "apply", directory, status=2)
    assert pending_count() == 1

    path.unlink()
    node.run("config", "apply", directory, "--prune")
    assert pending_count() == 0

    declare("sbom")
    node.run("config", "apply", directory)
    declare("vex")
    node.run("config", "apply", directory, status=2)

    declare("sbom")
    assert "withdraws" in node.run("config", "apply", directory)
    assert pending_count() == 0
    print("ok: a reverted change is withdrawn")


def prune_accounts_for_the_users_of_a_provider(node: Node) -> None:
    node.run("user", "add", "eve@example.com", "-A", "admin", "--sso", "login", "--role", "administrator")
    node.run("user", "add", "kim@example.com", "-A", "shop", "--sso", "login")
    assert "delete user 'eve@example.com'" in node.run("config", "apply", FILES, "--prune", "--dry-run", status=2)

    directory = copy_of_files()
    shutil.rmtree(directory / "identity-providers")
    assert "also deletes the user 'kim@" in node.run("config", "apply", directory, "--prune", "--dry-run", status=2)

    shutil.rmtree(directory / "accounts/shop")
    assert "with it the user 'kim@" in node.run("config", "apply", directory, "--prune", status=1)
    print("ok: --prune and single sign-on")


def saml_signatures_are_drift(node: Node) -> None:
    saml = {"metadata": (HERE / "saml.xml").read_text(), "console_url": "https://kedge.example.com"}
    put(node, "/kedge/v1/identity-providers/corp", {"saml": saml, "require_signed_response": True}, validate="false")
    node.run("config", "export", WORK / "saml")

    put(node, "/kedge/v1/identity-providers/corp", {"saml": saml, "require_signed_response": False}, validate="false")
    assert "require_signed_response" in node.run("config", "apply", WORK / "saml")
    assert node.get("/v2/rbac-manager/saml/idps/corp", "admin")["require_signed_response"]
    print("ok: SAML signatures")


def the_own_password_is_rotated_last(node: Node) -> None:
    node.run("config", "apply", FILES, "--update-secrets", env={"SECRET_ADMIN_USER_ADMIN_PASSWORD": SECRET})

    node.run("account", "list", status=4)
    node.environment["KEDGE_PASSWORD"] = SECRET
    node.run("account", "list")
    print("ok: the own password")


def a_redirect_and_a_new_account_are_drift(node: Node) -> None:
    node.run("account", "add", "unknown")
    assert "lack the account 'unknown'" in node.run("config", "apply", FILES, "--prune", "--dry-run", status=2)

    node.run("notification", "update", "siem", "--address", "http://127.0.0.1:9", "--secret-stdin", stdin=SECRET)
    assert "destination" in node.run("config", "apply", FILES, "--dry-run", status=2)
    print("ok: a redirected endpoint and a new account")


def main() -> None:
    node = Node("node")
    populate(node)
    node.run("config", "export", FILES)
    assert CANARY not in "".join(files_of(FILES).values())

    every_setting_is_drift(node)
    rotation_succeeds_or_fails(node)
    prune_keeps_what_it_was_not_shown(node)
    a_key_that_cannot_write_previews(node)
    a_dry_run_finds_what_would_fail(node)
    a_reverted_change_cannot_be_approved(node)
    files_are_read_and_kept_as_written(node)
    prune_accounts_for_the_users_of_a_provider(node)
    saml_signatures_are_drift(node)

    the_own_password_is_rotated_last(node)
    a_redirect_and_a_new_account_are_drift(node)


main()
