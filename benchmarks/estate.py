#!/usr/bin/env python3
"""An estate of many images for estate.sh: a registry that makes them, feeds about them, questions.

usage: estate.py registry PORT COUNT        serves images app/000000:1 … on loopback until it is ended
       estate.py feeds DIR [epss|one|all]   writes a feed mirror: with other EPSS scores, or also with the fix of one
                                            advisory or of all advisories moved
       estate.py prepare URL PORT           synchronises the feeds and adds the registry
       estate.py load URL PORT COUNT SECONDS [FIRST]
                                            adds images from FIRST to COUNT in batches, until the time is over;
                                            when all of a batch are judged it prints a line: its first number,
                                            its end, seconds, and processor seconds of node, registry and loader
       estate.py rates URL FILE             rows of a Markdown table, from a file of such lines
       estate.py check URL                  waits until no job is left, then compares what the index says of
                                            some packages with what is in the images
       estate.py whole URL BEGAN            prints the seconds from BEGAN (since 1970) until the index is whole
       estate.py rebuild URL BEGAN          the same, with the latency of requests meanwhile, in Markdown
       estate.py policy URL                 seconds until a policy change has reached all verdicts, in Markdown
       estate.py change URL DIR [CHANGE]    writes the feeds anew; prints the seconds until all verdicts are new,
                                            and how many are
       estate.py postgres SOCKET_DIR COUNT  writes the same rows into PostgreSQL
       estate.py ask URL ROUNDS [SOCKET_DIR]
                                            asks every question, PostgreSQL too; prints a Markdown table
       estate.py console URL ROUNDS         time and bytes of the console's pages, in Markdown
       estate.py preview URL                seconds of a preview of one changed rule, in Markdown
       estate.py builds PORT DIR            what builds of one application add to a new node in DIR, in Markdown
       estate.py care DATA_DIR DIR          backup of a stopped node's folder, restore, joining and restarts, in
                                            Markdown; the copies are in DIR
env:   KEDGE_ADMIN_PASSWORD                 of the node at URL
       NODE_PID, REGISTRY_PID, BATCH=1000   for load: two processes, and the images of a batch
       KEDGE, KEDGECTL                      the programs, for preview, builds and care
needs: python3; psql for PostgreSQL

What is in the images is in estate_images.py, what PostgreSQL has in estate_postgres.py.
Console, preview and builds are in estate_parts.py, care is in estate_care.py.
"""

import asyncio
import concurrent.futures
import gzip
import json
import os
import pathlib
import sys
import time
import urllib.parse

import estate_care
import estate_maintenance
import estate_parts
import estate_postgres as postgres
from estate_client import Client, percentiles, wait_until
from estate_images import EXPLOITED, NAMES, packages, registry, version

# Requests that add images at a time, so that they share the syncs of the log.
ADDERS = 8


def feeds(folder, changed):
    """One advisory for every tenth package; one of them is exploited."""
    place = folder / "osv-vulnerabilities.storage.googleapis.com/PyPI"
    place.mkdir(parents=True, exist_ok=True)
    for part in range(0, NAMES, 10):
        is_changed = changed == "all" or (changed == "one" and part == 500)
        events = [{"introduced": "0"}, {"fixed": "2.4.0" if is_changed else "1.2.0"}]
        name = {"ecosystem": "PyPI", "name": f"part-{part:04}"}
        record = {"schema_version": "1.6.0", "id": f"PYSEC-2030-{part}", "aliases": [f"CVE-2030-{part:04}"]}
        record |= {"modified": "2030-01-02T00:00:00Z", "published": "2030-01-01T00:00:00Z"}
        record |= {"summary": "made for a benchmark", "details": "made for a benchmark"}
        record["affected"] = [{"package": name, "ranges": [{"type": "ECOSYSTEM", "events": events}]}]
        vector = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"
        record["severity"] = [{"type": "CVSS_V3", "score": vector}]
        (place / f"PYSEC-2030-{part}.json").write_text(json.dumps(record))
    entry = {"cveID": f"CVE-2030-{EXPLOITED:04}", "vendorProject": "part", "product": "part", "cwes": []}
    entry |= {"vulnerabilityName": "x", "shortDescription": "x", "requiredAction": "update", "notes": ""}
    entry |= {"dateAdded": "2030-01-01", "dueDate": "2030-02-01", "knownRansomwareCampaignUse": "Known"}
    catalogue = {"title": "x", "catalogVersion": "1", "dateReleased": "2030-01-01T00:00:00Z"}
    catalogue |= {"count": 1, "vulnerabilities": [entry]}
    path = folder / "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(catalogue))
    write_scores(folder, 0.02 if changed else 0)


def write_scores(folder: pathlib.Path, shift: float) -> None:
    """Writes an EPSS file of the real size, in which every value is moved by `shift`."""
    header = "#model_version:v1,score_date:2030-01-01T00:00:00Z\ncve,epss,percentile\n"
    values = (f"{number % 97 / 100 + shift:.5f}" for number in range(300_000))
    rows = "".join(f"CVE-2030-{number:04},{value},{value}\n" for number, value in enumerate(values))
    path = folder / "epss.empiricalsecurity.com/epss_scores-current.csv.gz"
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(gzip.compress((header + rows).encode(), 1, mtime=0))


def processor_s(process: str) -> float:
    """What a process and the children that it ended have used: other work on the machine is not in it."""
    stat = pathlib.Path(f"/proc/{process}/stat").read_text().rsplit(") ", 1)[1].split()
    return sum(map(int, stat[11:15])) / os.sysconf("SC_CLK_TCK")


def load(url: str, port: int, count: int, seconds: float, first: int) -> None:
    """Batches keep the queue short, and tell rates without the node's metrics, for which it reads every image."""
    processes = [os.environ.get("NODE_PID", "self"), os.environ.get("REGISTRY_PID", "self"), "self"]
    size, clients = int(os.environ.get("BATCH", 1000)), [Client(url) for _ in range(ADDERS)]

    def clocks() -> list[float]:
        return [time.monotonic(), *map(processor_s, processes)]

    def add(client: Client, numbers: range) -> None:
        for number in numbers:
            client.add(port, number)

    deadline = time.monotonic() + seconds
    with concurrent.futures.ThreadPoolExecutor(ADDERS) as pool:
        while first < count and time.monotonic() < deadline:
            end, since, before = min(first + size, count), clients[0].newest_job(), clocks()
            list(pool.map(add, clients, [range(first + own, end, ADDERS) for own in range(ADDERS)]))
            wait_until("the batch is judged", lambda: clients[0].is_idle(since))
            print(first, end, *(f"{now - then:.2f}" for now, then in zip(clocks(), before)), flush=True)
            first = end


def rates(url: str, file: pathlib.Path) -> None:
    batches = [[float(word) for word in line.split()] for line in file.read_text().splitlines()]
    tenth = max(round(len(batches) / 10), 1)
    spans = [[sum(column) for column in zip(*span)] for span in (batches, batches[:tenth], batches[-tenth:])]
    counts = [span[1] - span[0] for span in spans]
    each_s = ", ".join(f"{count / span[2]:.1f}" for count, span in zip(counts, spans))
    costs = ", ".join(f"{span[3] * 1000 / count:.0f} ms" for count, span in zip(counts, spans))
    helpers = ", ".join(f"{used * 1000 / counts[0]:.1f} ms" for used in spans[0][4:])
    failed = Client(url).get("/kedge/v1/images?limit=1&analysis_status=analysis_failed")["total"]
    print(f"| images analysed and judged a second: all, first {counts[1]:,.0f}, last {counts[2]:,.0f} | {each_s} |")
    print(f"| processor time of the node for an image: the same | {costs} |")
    print(f"| processor time of registry and loader for an image, on the same cores | {helpers} |")
    print(f"| analyses that failed | {failed} |")


def change(url: str, folder: pathlib.Path, changed: str) -> None:
    client = Client(url)
    feeds(folder, changed)
    before, since, began = client.judged(), client.newest_job(), time.monotonic()
    client.sync_feeds()
    wait_until("the refresh has ended", lambda: client.is_idle(since))
    client.wait_for_verdicts()
    print(f"{time.monotonic() - began:.1f} s, {client.judged() - before}")


def check(url):
    client = Client(url)
    while not client.is_idle():
        time.sleep(0.2)
    number = lambda image: int(image["image_detail"][0]["repo"].rsplit("/", 1)[1])
    own, after = {}, ""
    while after is not None:
        page = client.get(f"/kedge/v1/images?limit=1000&analysis_status=analyzed{after}")
        own |= {image["image_digest"]: number(image) for image in page["images"]}
        after = f"&after={page['next']}" if page.get("next") else None
    has = {digest: {f"part-{part:04}": version(code) for part, code in packages(n)} for digest, n in own.items()}
    names = [f"part-{part:04}" for part in range(0, NAMES, 50)]
    for name in names:
        found, page = {}, "1"
        while page:
            answer = client.get(f"{BY_PACKAGE}{name}&limit=1000&page={page}")
            for image in answer["images"]:
                found[image["image"]["image_digest"]] = image["packages"][0]["version"]
            page = answer["next_page"]
        if found != (truth := {digest: own[name] for digest, own in has.items() if name in own}):
            sys.exit(f"{name} is in {len(truth)} images, the index says {len(found)}: {answer['kedge_looked_at']}")
    print(f"{len(own)} images, {len(names)} packages compared")


BY_PACKAGE = "/v2/query/images/by-package?name="
BY_VULNERABILITY = "/kedge/v1/query/images/by-vulnerability?limit=100&"
OF_PACKAGE = postgres.IMAGES.format("package p", "p.name = $1")
OF_AFFECTED = postgres.IMAGES.format(postgres.AFFECTED, "{}")
COUNTS = "select p.name, p.version, (select count(*) from has where package = p.id) from "


def questions(tags):
    """What is asked: in words, of the node, of PostgreSQL, and with what; the last is made of the round."""
    tag = lambda n: tags[n * 7919 % len(tags)]
    return [
        ("an image by its tag", lambda v: f"/v2/images?full_tag={urllib.parse.quote(v, safe='')}",
         "select * from image where tag = $1", tag),
        ("newest images", lambda v: "/kedge/v1/images?limit=100",
         "select * from image order by id desc limit 100", None),
        ("images by text", lambda v: f"/kedge/v1/images?limit=100&text={v}",
         "select * from image where tag like '%' || $1 || '%' limit 100", lambda n: f"{n % 1000:03}"),
        ("images with a rare package", lambda v: f"{BY_PACKAGE}{v}&limit=100", OF_PACKAGE, lambda n: f"part-{4000 + n % 900}"),
        ("images with a common package", lambda v: f"{BY_PACKAGE}{v}&limit=100", OF_PACKAGE, lambda n: f"part-{n % 50:04}"),
        ("images with a package of every image", lambda v: f"{BY_PACKAGE}{v}&limit=100", OF_PACKAGE, lambda n: f"base-{n % 100}"),
        ("images with a range of versions", lambda v: f"{BY_PACKAGE}{v}&limit=100&version=%3C1.2.0",
         postgres.IMAGES.format("package p", "p.name = $1 and p.code < 7"), lambda n: f"part-{n % 900:04}"),
        ("images with a vulnerability", lambda v: f"{BY_VULNERABILITY}vulnerability_id={v}",
         OF_AFFECTED.format("a.vulnerability = $1"), lambda n: f"CVE-2030-{n % 90 * 10:04}"),
        ("all that is known to be exploited", lambda v: f"{BY_VULNERABILITY}known_exploited=true",
         OF_AFFECTED.format("a.exploited"), None),
        ("packages by name, with counts", lambda v: f"/kedge/v1/packages?package={v}",
         COUNTS + "package p where p.name = $1", lambda n: f"part-{n % 900:04}"),
        ("packages under a licence, with counts", lambda v: f"/kedge/v1/packages?license={v}",
         COUNTS + "licence l join package p on p.id = l.package where l.name = $1 order by p.name, p.code limit 100",
         lambda n: ("GPL-2.0-only", "MIT")[n % 2]),
        ("images under a licence", lambda v: f"/kedge/v1/images?limit=100&license={v}",
         "select * from image i where exists (select from has join licence l on l.package = has.package"
         " where has.image = i.id and l.name = $1) order by id desc limit 100",
         lambda n: ("GPL-3.0-or-later", "Apache-2.0")[n % 2]),
        ("counts of everything", lambda v: "/kedge/v1/summary",
         "select a.exploited, count(*) from affected a join has on has.package = a.package group by 1", None),
    ]


def ask(url, rounds, socket):
    client = Client(url)
    total = client.get("/kedge/v1/images?limit=1")["total"]
    page = client.get("/kedge/v1/images?limit=1000")["images"]
    tags = [image["image_detail"][0]["full_tag"] for image in page]
    print(f"| question ({total:,} images) | first | p50 | p99 | rows |", end="")
    print(" PostgreSQL: first | p50 | p99 | ratio of p50, p99 |" if socket else "")
    print("|---|---|---|---|---|" + ("---|---|---|---|" if socket else ""))
    for name, path, sql, value in questions(tags):
        values = [value(number) if value else None for number in range(rounds)]
        times, rows = [], 0
        for given in values:
            began = time.perf_counter()
            data = client.call("GET", path(given))
            times.append((time.perf_counter() - began) * 1000)
            answer = json.loads(data)
            found = (answer.get(name, []) for name in ("images", "packages", "items"))
            rows = max(rows, *(len(list) for list in found if not isinstance(list, dict)))
        own = percentiles(times)
        line = "| " + " | ".join([name, *(f"{ms:.1f} ms" for ms in own), str(rows)])
        if socket:
            if name == "an image by its tag":
                values = [f"127.0.0.1/app/{tag.rsplit('/', 1)[1]}" for tag in values]
            asked = [[given] if value else [] for given in values]
            other = percentiles(postgres.times(socket, sql, asked))
            ratios = [f"{theirs / ours:.1f}" for ours, theirs in zip(own[1:], other[1:])]
            line += " | " + " | ".join([*(f"{ms:.1f} ms" for ms in other), ", ".join(ratios)])
        print(line + " |", flush=True)


def main(arguments):
    match arguments:
        case ["registry", port, count]:
            asyncio.run(registry(int(port), int(count)))
        case ["feeds", folder, *changed]:
            feeds(pathlib.Path(folder), "".join(changed))
        case ["load", url, port, count, seconds, *first]:
            load(url, int(port), int(count), float(seconds), int("".join(first) or 0))
        case ["check", url]:
            check(url)
        case ["prepare", url, port]:
            Client(url).prepare(int(port))
        case ["rates", url, file]:
            rates(url, pathlib.Path(file))
        case ["whole", url, began]:
            wait_until("the index is whole", Client(url).is_whole)
            print(f"{time.time() - float(began):.1f}")
        case ["rebuild", url, began]:
            estate_maintenance.rebuild(url, float(began))
        case ["policy", url]:
            estate_maintenance.policy(url)
        case ["change", url, folder, *changed]:
            change(url, pathlib.Path(folder), "".join(changed))
        case ["console", url, rounds]:
            estate_parts.console(url, int(rounds))
        case ["preview", url]:
            estate_parts.preview(url)
        case ["builds", port, folder]:
            estate_parts.builds(int(port), pathlib.Path(folder))
        case ["care", data, folder]:
            estate_care.care(pathlib.Path(data), pathlib.Path(folder))
        case ["postgres", socket, count]:
            postgres.psql(socket, postgres.rows(int(count)))
        case ["ask", url, rounds, *socket]:
            ask(url, int(rounds), "".join(socket))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
