"""Measures an index rebuild, a policy change and bulk decisions. Each prints Markdown."""

import json
import time

from estate_client import FINDINGS, WAIT_MAX_S, Client, percentiles, wait_until

PAUSE_S = 0.05
DECIDED_FINDINGS = 10_000
REQUESTS = {
    "Image list": "/kedge/v1/images?limit=100",
    "Package search": "/v2/query/images/by-package?name=part-0500&limit=100",
    "Findings list": "/kedge/v1/findings?limit=50",
}


def rebuild(url: str, began: float) -> None:
    """Sends requests to a node that started without its index at `began`, until the index is complete."""
    client = Client(url)
    times: dict[str, list[float]] = {name: [] for name in REQUESTS}
    while not client.is_whole():
        if time.time() - began > WAIT_MAX_S:
            raise SystemExit(f"the index is not complete after {WAIT_MAX_S} s")
        for name, path in REQUESTS.items():
            sent = time.monotonic()
            client.call("GET", path)
            times[name].append((time.monotonic() - sent) * 1000)
            time.sleep(PAUSE_S)
    print(f"A node that starts without its index rebuilds it in {time.time() - began:.1f} s. Meanwhile, one client sent these requests:")
    print("\n| Request | Count | p50 | p99 |\n|---|---|---|---|")
    for name, own in times.items():
        if own:
            _, p50, p99 = percentiles(own)
            print(f"| {name} | {len(own):,} | {p50:.0f} ms | {p99:.0f} ms |")


def decide(client: Client, scope: str) -> None:
    """Accepts at least DECIDED_FINDINGS findings, prints the time until the counts show it, and revokes the decision."""
    page = client.get(f"{FINDINGS}?limit=500&sort=findings")
    rows, count = [], 0
    for row in page["rows"]:
        if count < DECIDED_FINDINGS:
            rows.append(row["key"])
            count += row["finding_count"]

    request = {"selection": {"filter": "", "rows": rows}, "action": "accept", "scope": scope, "reason": "benchmark"}
    began = time.perf_counter()
    decision = json.loads(client.call("POST", "/kedge/v1/decisions", request))
    left = client.get(f"{FINDINGS}?limit=50")["finding_count"]
    seconds = time.perf_counter() - began

    if left != page["finding_count"] - count:
        raise SystemExit(f"{left} findings are open after accepting {count} of {page['finding_count']}")
    print(f"| Accept {count:,} findings with scope `{scope}`, until the counts show it | {seconds:.2f} s |")
    client.call("DELETE", f"/kedge/v1/decisions/{decision['id']}")


def decisions(url: str) -> None:
    """The times do not include the re-evaluation of the covered images, which runs in the background."""
    client = Client(url)
    wait_until("all findings are listed", lambda: client.get(f"{FINDINGS}?limit=0")["coverage"]["pending"] == 0)
    wait_until("all jobs have ended", client.is_idle)

    for scope in ("asset", "repository", "account"):
        decide(client, scope)


def policy(url: str) -> None:
    """Changes only the description, which renews every verdict and does not affect other measurements."""
    client = Client(url)
    record = next(it for it in client.get("/v2/policies?detail=true") if it["active"])
    record["policy"]["description"] = f"Changed at {time.time()}"
    before, count = client.evaluation_count(), client.total()
    client.call("PUT", f"/v2/policies/{record['policy_id']}", record)
    wait_until("the re-evaluation has started", lambda: client.evaluation_count() > before)
    began = time.monotonic()
    wait_until("all verdicts are renewed", lambda: client.evaluation_count() >= before + count)
    print(f"| Policy changed: time from the first renewed verdict to the last | {time.monotonic() - began:.1f} s |")
