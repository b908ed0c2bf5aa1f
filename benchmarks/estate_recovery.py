"""Injects faults into a node, and compares its findings with a full computation."""

import concurrent.futures
import os
import pathlib
import shutil
import time
from typing import Any

from estate_client import FINDINGS, WAIT_MAX_S, Client, Node

DAMAGE_BYTES = 64
# Dates are left out: a node estimates them until it has recorded them.
COMPARED_FIELDS = "vulnerability finding_count findings states asset_count running_asset_count package_count teams".split()

Rows = dict[str, dict[str, Any]]


def kill_during_update(node: Node) -> None:
    """Starts a sync of the changed mirror, and sends SIGKILL as soon as the new generation is active."""
    client = Client(node.url)
    previous = client.get(f"{FINDINGS}?limit=0")["generation"]

    def is_updating() -> bool:
        page = client.get(f"{FINDINGS}?limit=0")
        return bool(page["coverage"].get("updating") or page["generation"] != previous)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sync = pool.submit(Client(node.url, WAIT_MAX_S).once, "POST", "/v2/system/feeds")
        while not sync.done() and not is_updating():
            time.sleep(0.01)
        node.kill()

    # The status is 0 if the kill interrupted the request.
    status, body = sync.result()
    if status not in (0, 200):
        raise SystemExit(f"the feed sync failed with status {status}: {body[:300]!r}")


def damage_cache(node: Node, larger_than_kb: int) -> list[pathlib.Path]:
    """Inverts bytes in the middle of each large cache file of a stopped node, and returns these files."""
    files = (path for path in (node.data / "cache").rglob("*") if path.is_file())
    damaged = [path for path in files if path.stat().st_size > larger_than_kb * 1000]

    for path in damaged:
        with path.open("r+b") as file:
            middle = path.stat().st_size // 2
            original = os.pread(file.fileno(), DAMAGE_BYTES, middle)
            os.pwrite(file.fileno(), bytes(byte ^ 0xFF for byte in original), middle)
    return damaged


def delete_cache(node: Node) -> None:
    shutil.rmtree(node.data / "cache")


def rows_by_vulnerability(client: Client, state: str) -> Rows:
    rows: Rows = {}
    offset = 0
    while offset is not None:
        page = client.get(f"{FINDINGS}?group=vulnerability&state={state}&sort=name&limit=500&offset={offset}")
        rows |= {row["vulnerability"]["id"]: {field: row.get(field) for field in COMPARED_FIELDS} for row in page["rows"]}
        offset = page.get("next_offset")
    return rows


def snapshot(client: Client) -> Rows:
    """Returns all rows by vulnerability, both for open findings and for findings in any state."""
    states = ("open", "all")
    return {f"{name} ({state})": row for state in states for name, row in rows_by_vulnerability(client, state).items()}


def differences(recovered: Rows, computed: Rows) -> list[str]:
    keys = sorted(key for key in recovered.keys() | computed.keys() if recovered.get(key) != computed.get(key))
    return [f"{key} is {recovered.get(key)}, but a full computation gives {computed.get(key)}" for key in keys]
