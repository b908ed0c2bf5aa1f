#!/usr/bin/env python3
"""The commands that estate.sh and estate-kill.sh run. estate_day.py is the scale benchmark.

usage: estate.py registry PORT COUNT        serves the images team-0/app-000000:1 … on loopback until it is stopped
       estate.py feeds DIR                  writes a feed mirror
       estate.py prepare URL PORT           syncs the feeds, and adds the registry and the team rules
       estate.py load URL PORT COUNT SECONDS [FIRST]
                                            adds the images from FIRST to COUNT in batches, for at most SECONDS. For
                                            each batch it prints the first number, the end, the seconds, and the CPU
                                            seconds of the node, the registry and the loader
       estate.py rates URL FILE             prints Markdown rows from a file of such lines
       estate.py check URL                  waits until no job is left, then compares the index with the images
       estate.py whole URL BEGAN            prints the seconds from BEGAN (Unix time) until the index is complete
       estate.py rebuild URL BEGAN          the same, with the latency of requests meanwhile, in Markdown
       estate.py policy URL                 seconds until a policy change has reached all verdicts, in Markdown
       estate.py decisions URL              seconds until the counts show a bulk decision, in Markdown
       estate.py ask URL ROUNDS [postgres]  times of searches, optionally also in PostgreSQL, in Markdown
       estate.py console URL ROUNDS         time and bytes of the console's pages, in Markdown
       estate.py preview URL                seconds of a preview of one changed rule, in Markdown
       estate.py builds PORT DIR            disk growth per build of one application on a new node in DIR, in Markdown
       estate.py care DATA_DIR DIR          backup of a stopped node's directory, restore, joins and restarts, in
                                            Markdown; the copies are in DIR
env:   KEDGE_ADMIN_PASSWORD                 of the node at URL
       NODE_PID, REGISTRY_PID, BATCH=1000   for load: two processes, and the images of a batch
       KEDGE, KEDGECTL                      the binaries, for preview, builds and care
needs: python3; PostgreSQL for the comparison

estate_packages.py and estate_advisories.py define the content of the images and feeds.
"""

import asyncio
import os
import pathlib
import sys
import time

import estate_care
import estate_feeds
import estate_maintenance
import estate_parts
import estate_registry
import estate_search
import estate_triage
from estate_advisories import Advisories
from estate_client import Client, add_images, cpu_seconds, wait_until
from estate_packages import NPM_MODULES, npm_module, packages

BY_PACKAGE = "/v2/query/images/by-package?name="


def load(url: str, port: int, count: int, seconds: float, first: int) -> None:
    """Batches keep the queue short, and give rates without the node's metrics, for which it reads every image."""
    processes = [os.environ.get("NODE_PID", "self"), os.environ.get("REGISTRY_PID", "self"), "self"]
    size = int(os.environ.get("BATCH", 1000))

    def clocks() -> list[float]:
        return [time.monotonic(), *map(cpu_seconds, processes)]

    deadline = time.monotonic() + seconds
    while first < count and time.monotonic() < deadline:
        end, before = min(first + size, count), clocks()
        add_images(url, port, range(first, end))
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
    print(f"| Images analyzed and evaluated per second: overall, first {counts[1]:,.0f}, last {counts[2]:,.0f} | {each_s} |")
    print(f"| Node CPU time per image, for the same three ranges | {costs} |")
    print(f"| CPU time per image of the registry and the loader, on the same cores | {helpers} |")
    print(f"| Failed analyses | {failed} |")


def check(url):
    client = Client(url)
    while not client.is_idle():
        time.sleep(0.2)
    number = lambda image: int(image["image_detail"][0]["repo"].rsplit("-", 1)[1])
    own, after = {}, ""
    while after is not None:
        page = client.get(f"/kedge/v1/images?limit=1000&analysis_status=analyzed{after}")
        own |= {image["image_digest"]: number(image) for image in page["images"]}
        after = f"&after={page['next']}" if page.get("next") else None
    names = [npm_module(index) for index in range(0, NPM_MODULES, 50)]
    installed = {name: {} for name in names}
    for digest, n in own.items():
        for package in packages(n):
            if package.name in installed:
                installed[package.name].setdefault(digest, set()).add(package.version)
    for name in names:
        found, page = {}, "1"
        while page:
            answer = client.get(f"{BY_PACKAGE}{name}&limit=1000&page={page}")
            for image in answer["images"]:
                found[image["image"]["image_digest"]] = {package["version"] for package in image["packages"]}
            page = answer["next_page"]
        if found != (truth := installed[name]):
            sys.exit(f"{name} is in {len(truth)} images, the index says {len(found)}: {answer['kedge_looked_at']}")
    print(f"{len(own)} images and compared {len(names)} packages")


def main(arguments):
    match arguments:
        case ["registry", port, count]:
            asyncio.run(estate_registry.serve(int(port), int(count)))
        case ["feeds", folder]:
            estate_feeds.write(pathlib.Path(folder), Advisories())
        case ["load", url, port, count, seconds, *first]:
            load(url, int(port), int(count), float(seconds), int("".join(first) or 0))
        case ["check", url]:
            check(url)
        case ["prepare", url, port]:
            Client(url).prepare(int(port))
            estate_triage.set_team_rules(Client(url))
        case ["rates", url, file]:
            rates(url, pathlib.Path(file))
        case ["whole", url, began]:
            wait_until("the index is whole", Client(url).is_whole)
            print(f"{time.time() - float(began):.1f}")
        case ["rebuild", url, began]:
            estate_maintenance.rebuild(url, float(began))
        case ["policy", url]:
            estate_maintenance.policy(url)
        case ["decisions", url]:
            estate_maintenance.decisions(url)
        case ["console", url, rounds]:
            estate_parts.console(url, int(rounds))
        case ["preview", url]:
            estate_parts.preview(url)
        case ["builds", port, folder]:
            estate_parts.builds(int(port), pathlib.Path(folder))
        case ["care", data, folder]:
            estate_care.care(pathlib.Path(data), pathlib.Path(folder))
        case ["ask", url, rounds, *baseline]:
            estate_search.compare(url, int(rounds), baseline == ["postgres"])
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
