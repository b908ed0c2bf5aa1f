"""Times the first pages of the findings list, and the equivalent queries on the same rows in PostgreSQL."""

import itertools
import time
from collections.abc import Iterable

import estate_postgres as postgres
from estate_advisories import SEVERITIES, Advisory
from estate_client import FINDINGS, Client
from estate_packages import TEAMS, Package

PAGE = 50
REQUESTS = {
    "First page by vulnerability": f"{FINDINGS}?limit={PAGE}&group=vulnerability",
    "First page by upgrade": f"{FINDINGS}?limit={PAGE}&group=upgrade",
    "First page by asset": f"{FINDINGS}?limit={PAGE}&group=asset",
    "First page by team": f"{FINDINGS}?limit={PAGE}&group=team",
    "First page by finding": f"{FINDINGS}?limit={PAGE}&group=finding",
    "First page sorted by due date": f"{FINDINGS}?limit={PAGE}&sort=due",
    "First page of one team's new findings": f"{FINDINGS}?limit={PAGE}&max_age_days=7&team=team-3",
    "First page of a text search": f"{FINDINGS}?limit={PAGE}&text=2025-160",
    "Weekly report": "/kedge/v1/weekly-report",
}

# One row for each open finding, and a covering index for each grouping, so that no query needs a join.
TABLE = "create table finding (vulnerability int, image int, team int, severity smallint, exploited bool, package text);\n"
INDEXES = """
create index on finding (vulnerability, image) include (severity, exploited);
create index on finding (image) include (severity, exploited);
create index on finding (team, image) include (severity, exploited);
vacuum analyze finding;
"""
# A subset of the columns that a node returns: the sort keys, the counts of the group, and the totals.
GROUPED = (
    "select {key}, bool_or(exploited), max(severity), count(*), {assets}, count(*) over (), sum(count(*)) over () "
    f"from finding group by 1 order by 2 desc, 3 desc, 4 desc, 1 limit {PAGE}"
)
QUERIES = {
    "First page by vulnerability": GROUPED.format(key="vulnerability", assets="count(distinct image)"),
    "First page by asset": GROUPED.format(key="image", assets="1"),
    "First page by team": GROUPED.format(key="team", assets="count(distinct image)"),
}


def time_node(client: Client, rounds: int) -> dict[str, list[float]]:
    """Returns the milliseconds of each round, by request name."""
    times: dict[str, list[float]] = {name: [] for name in REQUESTS}
    for name, path in REQUESTS.items():
        for _ in range(rounds):
            began = time.perf_counter()
            client.call("GET", path)
            times[name].append((time.perf_counter() - began) * 1000)
    return times


def time_postgres(
    database: postgres.Database, findings: Iterable[tuple[int, Advisory, Package]], rounds: int
) -> dict[str, list[float]]:
    rows = (
        (advisory.number, number, number % TEAMS, SEVERITIES.index(advisory.severity), advisory.is_exploited, package.name)
        for number, advisory, package in findings
    )
    database.run(itertools.chain([TABLE], postgres.copy("finding", rows), [INDEXES]))
    return {name: database.times_ms(query, [[]] * rounds) for name, query in QUERIES.items()}
