"""Times searches for images and packages, and the equivalent queries on the same rows in PostgreSQL."""

import contextlib
import json
import time
import urllib.parse
from collections.abc import Iterator
from typing import NamedTuple

import estate_postgres as postgres
from estate_advisories import Advisories
from estate_client import Client, percentiles
from estate_packages import SLIM_SOURCES, Package, debian_source, go_module, npm_module, packages, repository

BY_PACKAGE = "/v2/query/images/by-package?limit=100&name={}"
BY_VULNERABILITY = "/kedge/v1/query/images/by-vulnerability?limit=100&"

TABLES = """
create extension pg_trgm;
create table image (id int, tag text, digest text);
create table package (id int, name text, version text, release int);
create table license (name text, package int);
create table affected (vulnerability text, exploited bool, package int);
create table installed (package int, image int);
"""
INDEXES = """
alter table image add primary key (id);
alter table package add primary key (id);
alter table installed add primary key (package, image);
create index on image (tag);
create index on image using gin (tag gin_trgm_ops);
create index on package (name, release);
create index on license (name, package);
create index on affected (vulnerability);
create index on affected (package) where exploited;
vacuum analyze;
"""
IMAGES = """select i.id, i.tag, i.digest, p.name, p.version from {} join installed on installed.package = p.id
join image i on i.id = installed.image where {} order by i.id limit 100"""
OF_PACKAGE = IMAGES.format("package p", "p.name = $1")
OF_AFFECTED = IMAGES.format("affected a join package p on a.package = p.id", "{}")
COUNTS = "select p.name, p.version, (select count(*) from installed where package = p.id) from "


class Search(NamedTuple):
    name: str
    # Has a placeholder for the argument, as `sql` has `$1`.
    path: str
    sql: str
    # Used in turns. Empty if the search has no argument.
    arguments: list[str]


def searches(tags: list[str], advisories: Advisories) -> list[Search]:
    modules = [npm_module(index) for index in range(900)]
    return [
        Search("Image by tag", "/v2/images?full_tag={}", "select * from image where tag = $1", tags),
        Search("Newest images", "/kedge/v1/images?limit=100", "select * from image order by id desc limit 100", []),
        Search("Images by text search", "/kedge/v1/images?limit=100&text={}",
               "select * from image where tag like '%' || $1 || '%' limit 100", [f"{n:03}" for n in range(1000)]),
        Search("Images with a Go module", BY_PACKAGE, OF_PACKAGE, [go_module(index) for index in range(200)]),
        Search("Images with an npm module", BY_PACKAGE, OF_PACKAGE, modules),
        Search("Images with a package that every image contains", BY_PACKAGE, OF_PACKAGE,
               [debian_source(index) for index in range(SLIM_SOURCES)]),
        Search("Images with a package in a version range", BY_PACKAGE + "&version=%3C1.5.0",
               IMAGES.format("package p", "p.name = $1 and p.release < 5"), modules),
        Search("Images with a vulnerability", BY_VULNERABILITY + "vulnerability_id={}",
               OF_AFFECTED.format("a.vulnerability = $1"), advisories.module_ids(90)),
        Search("All known exploited vulnerabilities", BY_VULNERABILITY + "known_exploited=true",
               OF_AFFECTED.format("a.exploited"), []),
        Search("Packages by name, with counts", "/kedge/v1/packages?package={}", COUNTS + "package p where p.name = $1", modules),
        Search("Packages by license, with counts", "/kedge/v1/packages?license={}",
               COUNTS + "license l join package p on p.id = l.package where l.name = $1 order by p.name, p.release limit 100",
               ["GPL-2.0-only", "MIT"]),
        Search("Images by license", "/kedge/v1/images?limit=100&license={}",
               "select * from image i where exists (select from installed join license l on l.package = installed.package"
               " where installed.image = i.id and l.name = $1) order by id desc limit 100", ["GPL-3.0-or-later", "Apache-2.0"]),
        Search("Total counts", "/kedge/v1/summary",
               "select a.exploited, count(*) from affected a join installed on installed.package = a.package group by 1", []),
    ]


def load_script(registry: str, image_count: int, advisories: Advisories) -> Iterator[str]:
    numbers = range(image_count)
    ids: dict[Package, int] = {}

    yield TABLES
    yield from postgres.copy("image", ((n, f"{registry}/{repository(n)}:1", f"sha256:{n:064x}") for n in numbers))
    yield from postgres.copy("installed", ((ids.setdefault(it, len(ids)), n) for n in numbers for it in packages(n)))

    yield from postgres.copy("package", ((id, it.name, it.version, it.release) for it, id in ids.items()))
    licenses = ((name, id) for it, id in ids.items() if it.license for name in it.license.split(" OR "))
    yield from postgres.copy("license", licenses)
    affected = (
        (advisory.id, advisory.is_exploited, id)
        for package, id in ids.items()
        for advisory in advisories.by_source[package.source]
        if advisory.affects(package)
    )
    yield from postgres.copy("affected", affected)
    yield INDEXES


def time_search(client: Client, database: postgres.Database | None, search: Search, rounds: int) -> list[str]:
    """Returns the cells of one table row."""
    arguments = [[search.arguments[turn % len(search.arguments)]] if search.arguments else [] for turn in range(rounds)]
    times, row_count = [], 0
    for values in arguments:
        path = search.path.format(*(urllib.parse.quote(value, safe="") for value in values))
        began = time.perf_counter()
        body = client.call("GET", path)
        times.append((time.perf_counter() - began) * 1000)

        lists = map(json.loads(body).get, ("images", "packages", "items"))
        row_count = max([row_count, *(len(rows) for rows in lists if isinstance(rows, list))])

    own = percentiles(times)
    cells = [search.name, *(f"{ms:.1f} ms" for ms in own), str(row_count)]
    if database:
        other = percentiles(database.times_ms(search.sql, arguments))
        cells += [*(f"{ms:.1f} ms" for ms in other), f"{other[1] / own[1]:.1f}, {other[2] / own[2]:.1f}"]
    return cells


def compare(url: str, rounds: int, has_postgres: bool) -> None:
    """Prints a Markdown table."""
    client, advisories = Client(url), Advisories()
    image_count = client.total()
    tags = [image["image_detail"][0]["full_tag"] for image in client.get("/kedge/v1/images?limit=1000")["images"]]

    headings = ["Query", "First", "p50", "p99", "Rows"]
    if has_postgres:
        headings += ["PostgreSQL: first", "p50", "p99", "Ratio of p50, p99"]

    with postgres.server() if has_postgres else contextlib.nullcontext() as database:
        if database:
            database.run(load_script(tags[0].split("/")[0], image_count, advisories))
            print(f"{database.describe()}.\n")

        print(f"| {' | '.join(headings)} |\n{'|---' * len(headings)}|")
        for search in searches(tags, advisories):
            print(f"| {' | '.join(time_search(client, database, search, rounds))} |", flush=True)
