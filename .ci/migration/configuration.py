"""Tests `kedgectl config export` and `kedgectl config apply` with two nodes."""

import json
import pathlib
import re
import shlex
import shutil

from loopback import CANARY, HERE, PUBLIC_KEY, WORK, Node, Request, Response, files_of, serve

COMMANDS = """
account add shop --email ops@example.com
account add old
user add olga --account old --role read-only
account disable old
role add releaser --allow listImages,getImage,createImage
user add alice --account shop --role read-write
user add Bob.B --account shop --role releaser
user add viewer --account admin --role read-only
role grant alice read-only --account admin --expires 30d
group create platform
group add platform alice
group grant platform read-only --account shop
integration add ci --account shop
-A shop registry add 127.0.0.1:9 --username bot --password-stdin --validate=false
-A shop policy add {work}/large.json --activate
notification add webhook 'no: 1' --address {receiver}/{secret} --every event
notification add smtp mail --host localhost --port 9 --from a@example.com --to b@example.com --username m --secret-stdin
notification update mail --disable
team rule add --label team
team rule add --team payments --repository 'shop/pay*' --position 1
team set payments --notify 'no: 1' --min-severity critical
team grant payments alice read-write
signer add release --key {work}/cosign.pub --trusted-for sbom,vex
admission add prod --pin
"""

SECRET = f"{CANARY}-secret-8731-xyz"
RECEIVER = serve(lambda _: Response(200))
EXPORTED = WORK / "exported"


def populate(node: Node) -> None:
    # Anchore publishes a policy with one rule for each exploited vulnerability.
    rules = [
        {
            "id": f"rule-{number}",
            "gate": "vulnerabilities",
            "trigger": "denylist",
            "action": "STOP",
            "description": ["no", "1.10", "a: b # c", "two\n lines\n", "größer \ufffd"][number % 5],
            "params": [{"name": "vulnerability_ids", "value": f"CVE-2021-{10000 + number}"}],
        }
        for number in range(1500)
    ]
    policy = json.loads(node.run("policy", "init", "-q")) | {"id": "large"}
    policy["rule_sets"][0]["rules"] = rules
    (WORK / "large.json").write_text(json.dumps(policy))
    (WORK / "cosign.pub").write_text(PUBLIC_KEY)

    for line in COMMANDS.format(work=WORK, receiver=RECEIVER, secret=SECRET).strip().splitlines():
        node.run("-y", *shlex.split(line), stdin=SECRET, env={"KEDGE_USER_PASSWORD": SECRET})


def secrets() -> dict[str, str]:
    names = re.findall(r"env: (\w+)", "".join(files_of(EXPORTED).values()))
    return {name: f"{RECEIVER}/{SECRET}" if "_URL" in name else SECRET for name in names}


def export(node: Node) -> dict[str, str]:
    directory = WORK / "current"
    shutil.rmtree(directory, ignore_errors=True)
    node.run("config", "export", directory)
    return files_of(directory)


def edited(changes: dict[str, str | None]) -> pathlib.Path:
    """Returns a copy of the export with files replaced, or deleted for None."""
    directory = WORK / "edited"
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(EXPORTED, directory)

    for name, text in changes.items():
        if text is not None:
            (directory / name).write_text(text)
        elif (directory / name).is_dir():
            shutil.rmtree(directory / name)
        else:
            (directory / name).unlink()
    return directory


def bad_input_changes_nothing(node: Node) -> None:
    before = export(node)
    user = "kind: User\naccount: shop\nname: eve\nspec:\n"

    for text, expected in [
        (user + "  role: []\n", r"bad\.yaml:5.*role"),
        (user + "  roles:\n  - {account: shop, role: writer}\n", r"bad\.yaml:\d.*writer"),
        (user + "  roles:\n  - {team: '', role: read-write}\n", r"bad\.yaml:6.*team.*empty"),
        (user + "name: again\n", r"bad\.yaml:5: duplicate(?!.*Options)"),
        (user + "  administrator: [\n", r"bad\.yaml:\d"),
        ("kind: Usr\nname: eve\n", r"bad\.yaml:1.*Usr"),
        ("kind: Account\nname: shop\n", r"bad\.yaml:2.*account\.yaml also has"),
        ("kind: Account\nname: a/b\n", r"bad\.yaml:2.*name"),
        ("kind: Account\nname: new\nspec:\n  email: ops\n", r"bad\.yaml:4.*email"),
        ("kind: User\naccount: nowhere\nname: eve\n", r"bad\.yaml:\d.*nowhere"),
        (f"kind: User\naccount: shop\nname: eve\nsecrets:\n  password: {SECRET}\n", r"bad\.yaml:5.*password"),
    ]:
        output = node.run("config", "apply", edited({"bad.yaml": text}), status=1, env=secrets())
        assert re.search(expected, output) and CANARY not in output, (text, output)

    incomplete = secrets()
    del incomplete["SECRET_SHOP_USER_ALICE_PASSWORD"]
    output = node.run("config", "apply", EXPORTED, status=1, env=incomplete)
    assert "SECRET_SHOP_USER_ALICE_PASSWORD" in output, output

    weak = secrets() | {"SECRET_SHOP_USER_ALICE_PASSWORD": "x"}
    assert "alice.yaml" in node.run("config", "apply", EXPORTED, status=1, env=weak)

    assert "create user" in node.run("config", "apply", EXPORTED, "--dry-run", status=2)
    assert export(node) == before
    print("ok: bad files, a missing secret and a dry run change nothing")


def second_run_completes_the_first(node: Node) -> None:
    def fail_on_groups(request: Request) -> Response:
        if request.method == "POST" and request.path.endswith("user-groups"):
            return Response.error(500, "the disk failed")
        return node.forward(request)

    output = node.run("--url", serve(fail_on_groups), "config", "apply", EXPORTED, status=1, env=secrets())
    assert "the disk failed" in output and "applied" in output, output

    output = node.run("config", "apply", EXPORTED, env=secrets())
    assert "create group" in output and "create account" not in output and CANARY not in output, output

    assert export(node) == files_of(EXPORTED)
    assert "No differences" in node.run("config", "apply", EXPORTED)
    node.run("image", "list", env={"KEDGE_USERNAME": "alice", "KEDGE_PASSWORD": SECRET})
    print("ok: an export applied to an empty node gives the same files")


def drift_is_reported_and_corrected(node: Node) -> None:
    node.run("role", "grant", "viewer", "read-write", "--account", "shop")

    assert "read-write" in node.run("config", "apply", EXPORTED, "--dry-run", status=2)
    node.run("config", "apply", EXPORTED)
    assert export(node) == files_of(EXPORTED)
    print("ok: drift")


def prune_keeps_what_the_files_use(node: Node) -> None:
    for name in ("roles/releaser.yaml", "accounts/admin/teams/payments.yaml"):
        assert "--prune would delete" in node.run("config", "apply", edited({name: None}), "--prune", status=1)

    draft = edited({"draft.yaml": "kind: Account\nname: draft\n"}) / "draft.yaml"
    assert "draft.yaml" in node.run("config", "export", draft.parent) and draft.exists()
    assert "draft.yaml" in node.run("config", "export", draft.parent, "--prune") and not draft.exists()
    print("ok: nothing that the files need is deleted")


def only_prune_deletes(node: Node) -> None:
    node.import_image((HERE / "syft.json").read_bytes(), f"sha256:{1:064x}", "registry.example.com/shop/web:1")
    removed = ["accounts/admin/users/viewer.yaml", "accounts/admin/signers/release.yaml"]
    kept = ["accounts/admin/users/admin.yaml", "accounts/old"]
    directory = edited(dict.fromkeys(removed + kept))

    assert "--prune" in node.run("config", "apply", directory)
    assert export(node) == files_of(EXPORTED)

    node.run("config", "apply", directory, "--prune")
    assert files_of(EXPORTED).keys() - export(node).keys() == set(removed)
    assert len(node.get("/v2/images")["items"]) == 1
    print("ok: only --prune deletes, and it keeps accounts, images and admin")


def main() -> None:
    source = Node("source")
    populate(source)
    source.run("config", "export", EXPORTED)
    assert CANARY not in "".join(files_of(EXPORTED).values())

    viewer = {"KEDGE_USERNAME": "viewer", "KEDGE_PASSWORD": SECRET}
    assert "administrator" in source.run("config", "export", WORK / "partial", status=4, env=viewer)

    target = Node("target")
    bad_input_changes_nothing(target)
    second_run_completes_the_first(target)
    drift_is_reported_and_corrected(target)
    prune_keeps_what_the_files_use(target)
    only_prune_deletes(target)


main()
