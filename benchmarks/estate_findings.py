"""The findings list of a loaded estate: grouped queries beside PostgreSQL, and a bulk decision.

usage: estate_findings.py URL ROUNDS [POSTGRES_SOCKET]
"""

import json
import sys
import time
from typing import Any

import estate_postgres as postgres
from estate_client import Client, percentiles, wait_until

TEAMS = 10
DECIDED_FINDINGS = 10_000
PAGE = 50
FINDINGS = "/kedge/v1/findings"
# One row for each finding, so that no query needs a join.
TABLE = f"""
set client_min_messages = warning;
drop table if exists finding;
create table finding as select a.vulnerability, a.exploited, has.package, has.image, has.image % {TEAMS} as team
from affected a join has on has.package = a.package;
create index on finding (vulnerability, image, exploited);
create index on finding (package, image, exploited);
create index on finding (image, exploited);
create index on finding (team, image, exploited);
vacuum analyze finding;
"""
GROUPED = (
    "select {key}, bool_or(exploited), count(*), count(distinct image), count(*) over (), sum(count(*)) over () "
    f"from finding group by 1 order by 2 desc, 3 desc, 1 limit {PAGE}"
)
QUERIES = [
    ("By vulnerability", "group=vulnerability", GROUPED.format(key="vulnerability")),
    ("By upgrade", "group=upgrade", GROUPED.format(key="package")),
    ("By asset", "group=asset", GROUPED.format(key="image")),
    ("By team", "group=team", GROUPED.format(key="team")),
    ("Ungrouped", "group=finding", None),
    ("By vulnerability, sorted by due date", "sort=due", None),
    ("By vulnerability, new this week, one team", "max_age_days=7&team=team-3", None),
    ("By vulnerability, text search", "text=2030-09", None),
]


def set_up(client: Client) -> int:
    """Assigns teams, waits until all findings are matched, and returns their number."""
    rules = [{"team": f"team-{number}", "repository": f"app/*{number}"} for number in range(TEAMS)]
    client.call("PUT", "/kedge/v1/team-rules", {"rules": rules})

    def is_complete() -> bool:
        coverage = client.get(f"{FINDINGS}?limit=0")["coverage"]
        return bool(coverage["checked"] == coverage["assets"])

    wait_until("all findings are matched", is_complete)
    # This filter waits for the base images, which are otherwise read during the measurement.
    wait_until("all labels are read", lambda: "labels" not in str(client.get(f"{FINDINGS}?limit=0&origin=own")))
    # The decisions of an earlier run on the same data leave policy evaluations behind.
    wait_until("all jobs have ended", client.is_idle)
    return int(client.get(f"{FINDINGS}?limit=0")["finding_count"])


def compare(client: Client, rounds: int, socket: str) -> None:
    print("| First page with counts | Rows | p50 | p99 | PostgreSQL: p50 | p99 | Ratio of p50, p99 |")
    print("|---|---|---|---|---|---|---|")
    for name, query, sql in QUERIES:
        path, times = f"{FINDINGS}?limit={PAGE}&{query}", []
        for _ in range(rounds):
            began = time.perf_counter()
            data = client.call("GET", path)
            times.append((time.perf_counter() - began) * 1000)
        own = percentiles(times)[1:]
        cells = [name, f"{json.loads(data)['row_count']:,}", *(f"{ms:.0f} ms" for ms in own)]
        if sql and socket:
            other = percentiles(postgres.times(socket, sql, [[]] * rounds))[1:]
            ratios = ", ".join(f"{theirs / ours:.1f}" for ours, theirs in zip(own, other, strict=True))
            cells += [*(f"{ms:.0f} ms" for ms in other), ratios]
        print("| " + " | ".join([*cells, *["–"] * (7 - len(cells))]) + " |", flush=True)


def decide(client: Client, total: int, scope: str) -> dict[str, Any]:
    """Accepts at least DECIDED_FINDINGS findings, prints the time until the counts show it, and returns the decision."""
    rows, count = [], 0
    for row in client.get(f"{FINDINGS}?limit=500&sort=findings")["rows"]:
        if count < DECIDED_FINDINGS:
            rows.append(row["key"])
            count += row["finding_count"]
    request = {"selection": {"filter": "", "rows": rows}, "action": "accept", "scope": scope, "reason": "benchmark"}
    began = time.perf_counter()
    decision: dict[str, Any] = json.loads(client.call("POST", "/kedge/v1/decisions", request))
    left = client.get(f"{FINDINGS}?limit={PAGE}")["finding_count"]
    seconds = time.perf_counter() - began
    if left != total - count:
        raise SystemExit(f"{left} findings are open after accepting {count} of {total}")
    print(f"| Accept {count:,} findings with scope `{scope}`, until the counts show it | {seconds:.2f} s |")
    return decision


def main(url: str, rounds: str, socket: str = "") -> None:
    client = Client(url)
    total = set_up(client)
    if socket:
        postgres.psql(socket, [TABLE])
        rows = int(postgres.psql(socket, ["\\pset tuples_only on\nselect count(*) from finding;\n"]))
        if rows != total:
            raise SystemExit(f"PostgreSQL has {rows} findings, and the node has {total}")
    print(f"\nOne node holds {client.total():,} images with {total:,} open findings, in {TEAMS} teams. kedge is queried")
    print(f"through the REST API, {rounds} times for each query. PostgreSQL holds one indexed row for each finding, and")
    print("is queried over a socket with prepared statements. Each ratio is PostgreSQL's time divided by kedge's.\n")
    compare(client, int(rounds), socket)
    print("\nAfter a decision, the node re-evaluates the covered images in the background. That is not included here.")
    print("\n| Measure | Result |\n|---|---|")
    for scope in ("asset", "repository", "account"):
        client.call("DELETE", f"/kedge/v1/decisions/{decide(client, total, scope)['id']}")


if __name__ == "__main__":
    main(*sys.argv[1:])
