"""Assigns CVE records to products, and selects the releases that must and must not be reported."""

import hashlib
import json
import re
import tomllib
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from census_sources import Span, numbers, read_source

Json = dict[str, Any]

SEED = "census-1"
# The earlier affected release is at most this many releases before the last one. Vendors rarely check older releases.
EARLIER_DISTANCE = 2
RELEASE = re.compile(r"[\d.]+([a-z]|\+\d+|\.v\d{8})?|8u\d+-b\d+")
OTHER_SYSTEM = re.compile(
    r"\b([Oo]n|for|in|of|is|a|the|only affect\w+) (Windows|Android|iOS|Mac|macOS|Mac ?OS|Chrome ?OS|Lacros)\b(?! <)"
)


@dataclass
class Product:
    """An entry of census_products.toml, which describes the fields."""

    name: str
    title: str
    sources: list[str]
    cpes: list[str] = field(default_factory=list)
    purl: str = ""
    releases: str = ""
    ignored: str = ""
    line_parts: int = 2
    disputed: list[str] = field(default_factory=list)

    def line(self, version: str) -> tuple[int, ...]:
        return numbers(version)[: self.line_parts]


@dataclass
class Case:
    """One record about one product. A case with an `omission` is counted, but not measured."""

    product: Product
    record: Json
    source: str = ""
    affected: set[str] = field(default_factory=set)
    fixed: set[str] = field(default_factory=set)
    omission: str = ""

    @property
    def cve(self) -> str:
        return str(self.record["id"])

    @property
    def is_named(self) -> bool:
        return any(re.fullmatch(self.product.title, title, re.IGNORECASE) for title in product_titles(self.record))

    @property
    def part(self) -> str:
        digest = hashlib.sha256(f"{SEED}:{self.cve}".encode()).hexdigest()
        return "aside" if int(digest, 16) % 3 == 0 else "tuning"


def description(record: Json) -> str:
    return " ".join(record["descriptions"][0]["value"].split())


def vendor_items(record: Json) -> list[Json]:
    return [item for item in record.get("affected", []) if item["source"] == record["sourceIdentifier"]]


def vendor_entries(record: Json) -> list[Json]:
    return [entry for item in vendor_items(record) for entry in item["affectedData"]]


def names_vendor(record: Json) -> bool:
    """Records of MITRE and of distributions name the upstream product only in the description."""
    return any(entry.get("vendor", "n/a") not in ("n/a", "Red Hat", "Fedora") for entry in vendor_entries(record))


def product_titles(record: Json) -> set[str]:
    return {entry.get("product") or entry.get("packageName") or "" for entry in vendor_entries(record)}


def read_releases(product: Product, data: Path, spans: list[Span]) -> dict[str, str]:
    """Returns the final releases in ascending order, with their dates if known."""
    if product.releases:
        versions = json.loads((data / f"release-data/releases/{product.releases}.json").read_text())["versions"]
        dates = {name: release["date"] for name, release in versions.items()}
    else:
        dates = {span.fixed or span.last: "" for span in spans}

    names = [name for name in dates if RELEASE.fullmatch(name) and not re.fullmatch(product.ignored, name)]
    return {name: dates[name] for name in sorted(names, key=numbers)}


def select_fixed(product: Product, span: Span, releases: dict[str, str]) -> list[str]:
    if span.fixed:
        return [name for name in releases if numbers(name) == numbers(span.fixed)][-1:]

    line = [name for name in releases if product.line(name) == product.line(span.last)]
    return [name for name in line if numbers(name) > numbers(span.last)][:1]


def select_affected(product: Product, span: Span, spans: list[Span], releases: dict[str, str]) -> list[str]:
    """Returns the last affected release and, if the start of the span is known, an earlier release of its line."""
    end = span.fixed or span.last
    candidates = [name for name in releases if numbers(span.first) <= numbers(name) <= numbers(end)]
    candidates = [name for name in candidates if numbers(name) != numbers(span.fixed)]

    # Another span describes the versions up to its own end. Later releases of its line have its fix.
    for other_end in (other.fixed or other.last for other in spans):
        if numbers(other_end) < numbers(end) and numbers(span.first) <= numbers(other_end):
            candidates = [name for name in candidates if product.line(name) > product.line(other_end)]

    # An older line can receive the fix at the same time or later, without the source saying so.
    fix_dates = [releases[name] for other in spans for name in select_fixed(product, other, releases)]
    first_fix_date = min(fix_dates, default="")
    line = [name for name in candidates if product.line(name) == product.line(end)]
    if not line and span.fixed:
        older = [name for name in candidates if not releases[name] or releases[name] < first_fix_date]
        line = [name for name in older if product.line(name) == product.line(older[-1])]

    earlier = line[-1 - EARLIER_DISTANCE :][:1] if span.first else []
    return earlier + line[-1:]


def build_case(product: Product, record: Json, sources: dict[str, list[Span]], releases: dict[str, str]) -> Case:
    text = description(record)
    if OTHER_SYSTEM.search(text) and "Linux" not in text:
        return Case(product, record, omission="about another operating system")
    if record["id"] in product.disputed:
        return Case(product, record, omission="with a disputed expectation")

    for source, spans in sources.items():
        affected = {name for span in spans for name in select_affected(product, span, spans, releases)}
        fixed = {name for span in spans for name in select_fixed(product, span, releases)}
        if affected:
            return Case(product, record, source.partition(":")[0], affected, fixed)
    return Case(product, record, omission="without an expectation")


def product_cases(product: Product, data: Path, records: dict[str, Json], named: set[str]) -> list[Case]:
    """`named` has the records whose product field names the product."""
    descriptions = {cve: description(records[cve]) for cve in sorted(named)}
    sources = {source: read_source(source, data, descriptions) for source in product.sources}
    all_spans = [span for source in sources.values() for spans in source.values() for span in spans]
    releases = read_releases(product, data, all_spans)

    title = re.compile(rf"\b({product.title})(?![\w-])", re.IGNORECASE)
    listed = {cve for source in sources.values() for cve in source if cve in records and not names_vendor(records[cve])}
    described = {cve for cve in listed if title.search(description(records[cve]))}

    return [
        build_case(product, records[cve], {name: source.get(cve, []) for name, source in sources.items()}, releases)
        for cve in sorted(named | described)
    ]


def read_cases(data: Path) -> list[Case]:
    with (data / "records.jsonl").open() as lines:
        records = {record["id"]: record for record in map(json.loads, lines)}

    by_title = defaultdict(set)
    for cve, record in records.items():
        for title in product_titles(record):
            by_title[title].add(cve)

    cases = []
    for name, fields in tomllib.loads(Path(__file__).with_name("census_products.toml").read_text()).items():
        product = Product(name, **fields)
        titles = filter(re.compile(product.title, re.IGNORECASE).fullmatch, by_title)
        cases += product_cases(product, data, records, {cve for title in titles for cve in by_title[title]})
    return cases
