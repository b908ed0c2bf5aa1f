"""Simulates the lookups by ID, by date and by `hasKev` of NVD's API for first_scan.py, using a mirror's yearly files."""

import gzip
import json
import re
import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

FILES = "nvd.nist.gov/feeds/json/cve/2.0"
KEV = "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json"
IDS_MAX = 100
PAGE_RECORDS_MAX = 2000
REQUESTS_MAX = 5
WINDOW_SECONDS = 30
# The file of recent changes covers eight days, and a daily copy is half a day old on average.
LATEST_SHARE = 16
CVE_ID = re.compile(r"CVE-\d{4}-\d{4,}")
RECORD_START = re.compile(r'\{\s*"cve"\s*:')


def read_records(path: Path) -> Iterator[tuple[str, str]]:
    """Yields the ID and the JSON text of each record."""
    text = gzip.decompress(path.read_bytes()).decode()
    decoder, end = json.JSONDecoder(), 0

    while start := RECORD_START.search(text, end):
        record, end = decoder.raw_decode(text, start.start())
        yield record["cve"]["id"], text[start.start() : end]


class NvdApi:
    """Stores its index beside the mirror, so that later runs can reuse the index."""

    def __init__(self, mirror: Path) -> None:
        self.files = mirror / FILES
        self.kev = mirror / KEV
        self.index = mirror.with_name(f"{mirror.name}.nvd.sqlite")
        self.lock = threading.Lock()
        self.request_times: list[float] = []
        self.latest_records: list[dict[str, dict[str, object]]] = []

    def update_index(self) -> None:
        with closing(sqlite3.connect(self.index)) as index, index:
            index.execute("PRAGMA page_size = 32768")
            index.execute("CREATE TABLE IF NOT EXISTS records (id TEXT PRIMARY KEY, body TEXT)")
            index.execute("CREATE TABLE IF NOT EXISTS files (name TEXT PRIMARY KEY, modified_ns INTEGER)")
            indexed = dict(index.execute("SELECT name, modified_ns FROM files"))

            # The file of recent changes sorts after the yearly files and replaces their records.
            for path in sorted(self.files.glob("*.json.gz")):
                modified_ns = path.stat().st_mtime_ns
                if indexed.get(path.name) != modified_ns:
                    index.executemany("REPLACE INTO records VALUES (?, ?)", read_records(path))
                    index.execute("REPLACE INTO files VALUES (?, ?)", (path.name, modified_ns))

        for path in self.files.glob("*-modified.json.gz"):
            self.latest_records = [json.loads(body) for _, body in list(read_records(path))[::LATEST_SHARE]]

    def list_latest(self) -> bytes:
        """Returns half a day's changes, whatever the requested dates."""
        now = time.strftime("%Y-%m-%dT%H:%M:%S.000", time.gmtime())
        return self.encode_page([{"cve": {**it["cve"], "lastModified": now}} for it in self.latest_records])

    def admit_request(self) -> bool:
        """Returns false if the request exceeds the rate limit for clients without an API key."""
        with self.lock:
            now = time.monotonic()
            self.request_times = [it for it in self.request_times if now - it < WINDOW_SECONDS]
            if len(self.request_times) >= REQUESTS_MAX:
                return False

            self.request_times.append(now)
            return True

    def look_up(self, ids: list[str]) -> bytes | None:
        """Omits unknown IDs. Returns `None` if an ID is malformed or the list is too long."""
        if len(ids) > IDS_MAX or not all(CVE_ID.fullmatch(it) for it in ids):
            return None

        return self.encode_page(self.read(ids))

    def list_exploited(self, start_index: int, count: int) -> bytes:
        ids = [entry["cveID"] for entry in json.loads(self.kev.read_bytes())["vulnerabilities"]]
        records = self.read(ids)
        return self.encode_page(records[start_index : start_index + count], start_index, len(records))

    def read(self, ids: list[str]) -> list[object]:
        with closing(sqlite3.connect(self.index)) as index:
            query = f"SELECT body FROM records WHERE id IN ({','.join('?' * len(ids))})"
            return [json.loads(body) for (body,) in index.execute(query, ids)]

    @staticmethod
    def encode_page(records: list[object], start_index: int = 0, total: int | None = None) -> bytes:
        page = {
            "resultsPerPage": len(records),
            "startIndex": start_index,
            "totalResults": len(records) if total is None else total,
            "format": "NVD_CVE",
            "version": "2.0",
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%S.000", time.gmtime()),
            "vulnerabilities": records,
        }
        return json.dumps(page, separators=(",", ":")).encode()
