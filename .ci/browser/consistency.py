"""Checks that every linked number equals its list, and that every printed command agrees with its page.

usage: consistency.py NODE_URL KEDGECTL      env: KEDGE_ADMIN_PASSWORD

The node runs `kedge demo`. Starts at the Overview page, and follows one link of each kind.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import time
import urllib.error
from collections import Counter
from functools import cache
from html.parser import HTMLParser
from urllib.parse import parse_qsl, urljoin, urlsplit

from fields import Api, closed_port

LISTS = ("/console/findings", "/console/assets", "/console/workloads")
LIST_COMMANDS = (["finding", "list"], ["asset", "list"], ["workload", "list"])
# These commands only read, so they run against the node. The others must get as far as connecting.
READING = {"list", "get", "status", "search", "fix", "vuln", "content", "explain", "history", "members", "weekly"}
EXIT_UNREACHABLE = 6
# These commands would contact other hosts than the node, so only their arguments are parsed.
NEVER_RUN = ("agent", "scan", "db", "login", "migrate")
NOT_PAGES = ("/download/", "/export/", "/console/assets/", "/console/api?", "/stream")
# Not a part of a version, a name or an ID.
NUMBER = re.compile(r"(?<![\w.:#@/-])\d{1,3}(?:,\d{3})*(?![\w.:%-])")
ROW_UNIT = re.compile(r"\d .*(asset|image|workload|vulnerabilit|CVE|upgrade|package|running|exposed)")
# The rows of a table differ only in their data, so a few of them stand for all.
LINKS_OF_A_KIND = 2


class Page(HTMLParser):
    """The links, commands and text of a page."""

    def __init__(self, path: str, html: str) -> None:
        super().__init__()
        self.path = path
        self.links: list[tuple[str, str]] = []
        self.commands: list[str] = []
        self.text = ""
        self.open_link: tuple[str, int] | None = None
        self.feed(html)
        self.text = " ".join(self.text.split())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        values = {name: value or "" for name, value in attrs}
        self.text += " "
        # A chip shows a filter's value, not a count.
        if tag == "a" and "href" in values and "chip" not in values.get("class", ""):
            self.open_link = urljoin(self.path, values["href"]).split("#")[0], len(self.text)
        script = values.get("data-copy", "").replace("\\\n", "")
        self.commands += re.findall(r"^(?:\w+=\S+ )*(kedgectl .*?)(?: [|>] .*)?$", script, re.MULTILINE)

    def handle_data(self, data: str) -> None:
        self.text += data

    def handle_endtag(self, tag: str) -> None:
        if tag == "a" and self.open_link:
            target, start = self.open_link
            self.links.append((target, " ".join(self.text[start:].split())))
            self.open_link = None

    def count(self, pattern: str) -> int | None:
        found = re.search(pattern, self.text)
        return int(found[1].replace(",", "")) if found else None

    def row_count(self) -> int:
        return self.count(r"\d–[\d,]+ of ([\d,]+) ") or 0

    def finding_count(self) -> int | None:
        return self.count(r"Group by .*? ([\d,]+) (?:\w+ )?findings?\.")


def kind_of(path: str) -> tuple[object, ...]:
    """Returns what pages that differ only in their data have in common."""
    url = urlsplit(path)
    parts = ["ID" if re.search(r"\d", part) else part for part in url.path.split("/")]
    return *parts, *sorted((name, value if name == "group" else "") for name, value in parse_qsl(url.query))


class Site:
    """The console and the CLI of one node."""

    def __init__(self, url: str, kedgectl: str, nowhere: str) -> None:
        self.api = Api(url, os.environ["KEDGE_ADMIN_PASSWORD"])
        self.kedgectl = kedgectl
        self.nowhere = nowhere
        self.page = cache(self.load)
        self.numbers: set[tuple[str, str]] = set()
        self.link_counts: Counter[object] = Counter()
        self.commands: set[str] = set()
        self.faults: list[str] = []

    def load(self, path: str) -> Page:
        try:
            return Page(path, self.api.get(path))
        except urllib.error.HTTPError as error:
            self.faults.append(f"{path}: status {error.code}")
            return Page(path, "")

    def wait_until_evaluated(self) -> None:
        deadline = time.monotonic() + 60
        while json.loads(self.api.get("/kedge/v1/assets?limit=0"))["verdicts"]["incomplete"]:
            assert time.monotonic() < deadline, "some samples have no verdict"
        while any(job["state"] in ("ready", "leased") for job in json.loads(self.api.get("/kedge/v1/jobs?limit=1000"))["jobs"]):
            assert time.monotonic() < deadline, "some jobs have not finished"

    def check_number(self, page: Page, target: str, label: str) -> None:
        numbers = NUMBER.findall(label)
        if urlsplit(target).path not in LISTS or not numbers or (target, label) in self.numbers:
            return
        kind = kind_of(page.path), kind_of(target), NUMBER.sub("", label)
        self.link_counts[kind] += 1
        if self.link_counts[kind] > LINKS_OF_A_KIND:
            return
        self.numbers.add((target, label))
        listed = self.page(target)
        # The list of findings shows two totals: its findings, and the rows that group them.
        is_of_rows = listed.finding_count() is None or ROW_UNIT.search(label)
        expected = listed.row_count() if is_of_rows else listed.finding_count()
        if int(numbers[-1].replace(",", "")) != expected:
            self.faults.append(f"{page.path}: '{label}' links to {target}, which has {expected}")

    def run(self, arguments: list[str], url: str) -> subprocess.CompletedProcess[str]:
        login = {"KEDGE_URL": url, "KEDGE_USERNAME": "admin", "KEDGE_PASSWORD": os.environ["KEDGE_ADMIN_PASSWORD"]}
        command = [self.kedgectl, *arguments]
        return subprocess.run(command, env=os.environ | login, input="", capture_output=True, text=True, timeout=60)

    def check_command(self, page: Page, command: str) -> None:
        if command in self.commands:
            return
        self.commands.add(command)
        arguments = shlex.split(command)[1:]
        is_list = arguments[:2] in LIST_COMMANDS and urlsplit(page.path).path in LISTS
        if arguments[0] in NEVER_RUN:
            arguments.append("--help")
        is_reading = "--help" in arguments or not READING.isdisjoint(arguments[1:3])
        url = self.api.url if is_reading else self.nowhere
        result = self.run(arguments + (["-o", "json"] if is_list else []), url)
        if result.returncode != (0 if is_reading else EXIT_UNREACHABLE):
            self.faults.append(f"{page.path}: `{command}` exits with {result.returncode}: {result.stderr}")
        elif is_list and (count := len(json.loads(result.stdout)["rows"])) != page.row_count():
            self.faults.append(f"{page.path} has {page.row_count()} rows, and `{command}` has {count}")

    def crawl(self) -> int:
        paths = ["/console/"]
        kinds = {kind_of(paths[0])}
        for path in paths:
            page = self.page(path)
            for command in page.commands:
                self.check_command(page, command)
            # Filters can be combined without end, so the links of a filtered list are not followed.
            if any(name != "group" for name, _ in parse_qsl(urlsplit(path).query)):
                continue
            for target, label in page.links:
                if not target.startswith("/console/") or any(part in target for part in NOT_PAGES):
                    continue
                self.check_number(page, target, label)
                # One page is enough for the command of each filter.
                url = urlsplit(target)
                own = {kind_of(f"{url.path}?{part}") for part in url.query.split("&")}
                if not own <= kinds:
                    kinds |= own
                    paths.append(target)
        return len(paths)


def main() -> None:
    with closed_port() as held:
        site = Site(sys.argv[1], sys.argv[2], f"http://127.0.0.1:{held.getsockname()[1]}")
        site.wait_until_evaluated()
        page_count = site.crawl()
    assert not site.faults, "\n".join(site.faults)
    assert len(site.numbers) > 100 and len(site.commands) > 50, "the crawl found too few numbers or commands"
    print(f"browser: {len(site.numbers)} linked numbers and {len(site.commands)} commands agree with {page_count} pages")


if __name__ == "__main__":
    main()
