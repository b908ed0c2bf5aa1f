"""Serves a feed mirror and a registry on loopback, with the bandwidth and latency of the upstreams."""

import gzip
import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from email.utils import formatdate
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO
from pathlib import Path
from typing import BinaryIO
from urllib.parse import parse_qs, unquote, urlsplit

from first_scan_nvd import PAGE_RECORDS_MAX, NvdApi

BYTES_PER_SECOND = 12_500_000
NVD_BYTES_PER_SECOND = 100_000
LATENCY_SECONDS = 0.05
# TCP and TLS 1.3 take one round trip each.
SETUP_SECONDS = 2 * LATENCY_SECONDS
CHUNK_SECONDS = 0.02

NVD_HOSTS = ("nvd.nist.gov", "services.nvd.nist.gov")
NVD_API = "services.nvd.nist.gov/rest/json/cves/2.0"
COMPRESSED_SUFFIXES = (".bz2", ".gz", ".kdb", ".xz", ".zip", ".zst")
PRECOMPRESS_BYTES_MIN = 1_000_000

MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json"
REGISTRY_PATH = re.compile(r"v2/([\w-]+)/(manifests|blobs)/(latest|sha256:\w+)")

# GitHub redirects from the latest release to its tag, and from there to another host.
LATEST_RELEASE = "/releases/latest/download/"
TAGGED_RELEASE = "/releases/download/current/"
ASSET_HOST = "release-assets.githubusercontent.com"


def compute_etag(path: Path) -> str:
    return f'"{path.stat().st_size}-{path.stat().st_mtime_ns}"'


@cache
def compress(path: Path, _etag: str) -> bytes:
    return gzip.compress(path.read_bytes(), 4)


class Upstream(ThreadingHTTPServer):
    """Shares one bandwidth limit between all connections."""

    request_queue_size = 256

    def __init__(self, port: int, mirror: Path, nvd_gzip: bool) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.roots = [mirror]
        self.images: Path | None = None
        self.is_limited = True
        self.nvd = NvdApi(mirror)
        self.nvd_gzip = nvd_gzip
        self.nvd_bytes_per_second = NVD_BYTES_PER_SECOND

        self.lock = threading.Lock()
        self.free_at = 0.0
        self.started_at = time.monotonic()
        self.sent_bytes = 0
        self.requests: list[str] = []

    def prepare(self) -> None:
        """Indexes and compresses in advance, because a real server does not use the client's cores."""
        self.nvd.update_index()

        for path in self.roots[0].rglob("*"):
            is_plain = path.is_file() and path.suffix not in COMPRESSED_SUFFIXES
            if is_plain and path.stat().st_size >= PRECOMPRESS_BYTES_MIN:
                compress(path, compute_etag(path))

    @contextmanager
    def unlimited(self) -> Iterator[None]:
        """Suspends the latency, the bandwidth limits and NVD's rate limit."""
        self.is_limited = False
        try:
            yield
        finally:
            self.is_limited = True

    def start_measurement(self) -> None:
        self.started_at = time.monotonic()
        self.sent_bytes = 0
        self.requests.clear()
        self.nvd.request_times.clear()

    def reserve_bandwidth(self, size: int, ready_at: float) -> float:
        """Returns the time at which `size` more bytes have crossed the shared link."""
        with self.lock:
            self.sent_bytes += size
            self.free_at = max(self.free_at, ready_at) + size / BYTES_PER_SECOND
            return self.free_at

    def find_file(self, name: str) -> Path | None:
        names = (name, unquote(name).lstrip("/"))
        paths = (root / it / end for root in self.roots for it in names for end in ("", "index.html"))
        return next((it for it in paths if ".." not in it.parts and it.is_file()), None)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Upstream

    def handle(self) -> None:
        self.connected_hosts: set[str] = set()
        with suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        name = url.path.lstrip("/")
        self.host = name.partition("/")[0]
        self.accepts_gzip = "gzip" in self.headers.get("Accept-Encoding", "")

        # A client reuses its connection to a mirror, but needs a new connection for each real host.
        if self.server.is_limited:
            time.sleep(LATENCY_SECONDS + (0 if self.host in self.connected_hosts else SETUP_SECONDS))
        self.connected_hosts.add(self.host)

        if name.rstrip("/") == NVD_API:
            self.serve_nvd(parse_qs(url.query, keep_blank_values=True))
        elif self.host == "v2" and self.server.images:
            self.serve_registry(name, self.server.images)
        elif self.host == "github.com" and LATEST_RELEASE in name:
            self.respond(302, {"Location": f"{self.server.url}/{name.replace(LATEST_RELEASE, TAGGED_RELEASE)}"})
        elif self.host == "github.com" and TAGGED_RELEASE in name:
            self.redirect_to_asset(name.replace(TAGGED_RELEASE, LATEST_RELEASE))
        elif path := self.server.find_file(name.removeprefix(f"{ASSET_HOST}/")):
            self.serve_file(path)
        else:
            self.respond(404, {})

    def do_HEAD(self) -> None:
        self.do_GET()

    def redirect_to_asset(self, name: str) -> None:
        if self.server.find_file(name):
            self.respond(302, {"Location": f"{self.server.url}/{ASSET_HOST}/{name}"})
        else:
            self.respond(404, {})

    def serve_registry(self, name: str, images: Path) -> None:
        match = REGISTRY_PATH.fullmatch(name)
        if not match:
            return self.respond(200 if name == "v2/" else 404, {})

        image, kind, reference = match.groups()
        try:
            digest = (images / "tags" / image).read_text() if reference == "latest" else reference
            blob = images / "blobs" / digest
            size = blob.stat().st_size
        except FileNotFoundError:
            return self.respond(404, {})

        media_type = MANIFEST_TYPE if kind == "manifests" else "application/octet-stream"
        with blob.open("rb") as file:
            self.stream(200, {"Content-Type": media_type, "Docker-Content-Digest": digest}, file, size)

    def serve_nvd(self, query: dict[str, list[str]]) -> None:
        if self.server.is_limited and not self.server.nvd.admit_request():
            # NVD's CDN sends this response, including the delay of zero.
            return self.respond(429, {"Retry-After": "0"}, b"error code: 1015\n")

        nvd = self.server.nvd
        page: bytes | None
        if "hasKev" in query:
            count = query.get("resultsPerPage", [str(PAGE_RECORDS_MAX)])[0]
            page = nvd.list_exploited(int(query.get("startIndex", ["0"])[0]), int(count))
        elif "lastModStartDate" in query:
            page = nvd.list_latest()
        else:
            page = nvd.look_up(query.get("cveIds", [""])[0].split(","))

        if page is None:
            self.respond(404, {})
        elif self.accepts_gzip and self.server.nvd_gzip:
            self.respond(200, {"Content-Encoding": "gzip"}, gzip.compress(page, 4))
        else:
            self.respond(200, {}, page)

    def serve_file(self, path: Path) -> None:
        etag = compute_etag(path)
        headers = {"ETag": etag, "Last-Modified": formatdate(path.stat().st_mtime, usegmt=True)}

        if self.headers.get("If-None-Match") == etag:
            self.respond(304, headers)
        elif "Range" in self.headers and self.headers.get("If-Range", etag) == etag:
            self.serve_range(path, headers)
        elif self.accepts_gzip and path.suffix not in COMPRESSED_SUFFIXES:
            self.respond(200, {**headers, "Content-Encoding": "gzip"}, compress(path, etag))
        else:
            with path.open("rb") as file:
                self.stream(200, headers, file, path.stat().st_size)

    def serve_range(self, path: Path, headers: dict[str, str]) -> None:
        size = path.stat().st_size
        start, end = self.headers["Range"].removeprefix("bytes=").split("-")
        first = int(start) if start else max(0, size - int(end))
        last = min(int(end), size - 1) if start and end else size - 1
        if first > last:
            return self.respond(416, {"Content-Range": f"bytes */{size}"})

        with path.open("rb") as file:
            file.seek(first)
            self.stream(206, {**headers, "Content-Range": f"bytes {first}-{last}/{size}"}, file, last - first + 1)

    def respond(self, status: int, headers: dict[str, str], body: bytes = b"") -> None:
        self.stream(status, headers, BytesIO(body), len(body))

    def stream(self, status: int, headers: dict[str, str], body: BinaryIO, size: int) -> None:
        seconds = time.monotonic() - self.server.started_at
        self.server.requests.append(f"{seconds:.2f} {status} {size} {self.command} {self.path}\n")

        self.send_response(status)
        for name, value in {"Content-Length": str(size), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command == "HEAD":
            return
        if not self.server.is_limited:
            self.wfile.write(body.read(size))
            return

        rate = self.server.nvd_bytes_per_second if self.host in NVD_HOSTS else BYTES_PER_SECOND
        chunk_bytes = int(rate * CHUNK_SECONDS)
        due = time.monotonic()
        for offset in range(0, size, chunk_bytes):
            chunk = body.read(min(chunk_bytes, size - offset))

            # Continue from the previous deadline, so that a late wakeup does not reduce the rate.
            ready_at = max(due, time.monotonic() - CHUNK_SECONDS)
            due = max(ready_at + len(chunk) / rate, self.server.reserve_bandwidth(len(chunk), ready_at))
            time.sleep(max(0.0, due - time.monotonic()))
            self.wfile.write(chunk)

    def log_message(self, format: str, *args: object) -> None:
        """Disables the default log on standard error."""
