"""A registry on loopback that builds the images of estate_images.py on request. A tag is a build number."""

import asyncio
import gc
import re
import socket
from typing import ClassVar, NamedTuple, cast

from estate_images import KIND, image

ROUTE = re.compile(r"/v2/team-\d+/app-(\d+)/(manifests|blobs)/([^/]+)")


class Content(NamedTuple):
    body: bytes
    media_type: str = "application/json"
    digest: str | None = None


class Connection(asyncio.Protocol):
    """Implements the part of HTTP that a node uses: sequential requests without a body."""

    count: ClassVar[int] = 0
    # The builds that were requested by tag, by image number. A request by digest searches only these.
    builds: ClassVar[dict[int, set[int]]] = {}

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.transport, self.buffer = cast(asyncio.Transport, transport), b""

    def data_received(self, data: bytes) -> None:
        # A node tries TLS first.
        if not self.buffer and not data.startswith((b"GET ", b"HEAD ")):
            self.transport.close()
            return

        *requests, self.buffer = (self.buffer + data).split(b"\r\n\r\n")
        for request in requests:
            method, path, _ = request.split(b"\r\n", 1)[0].decode().split(" ")
            self.respond(method, path)

    def respond(self, method: str, path: str) -> None:
        content = self.find(path.split("?")[0])
        status = "200 OK" if content else "404 Not Found"
        body, media_type, digest = content or Content(b"{}")

        head = f"HTTP/1.1 {status}\r\ncontent-type: {media_type}\r\ncontent-length: {len(body)}\r\n"
        if digest:
            head += f"docker-content-digest: {digest}\r\n"
        self.transport.write(head.encode() + b"\r\n" + (b"" if method == "HEAD" else body))

    def find(self, path: str) -> Content | None:
        if path.rstrip("/") == "/v2":
            return Content(b"{}")
        route = ROUTE.fullmatch(path)
        if not route or int(route[1]) >= self.count:
            return None

        number, kind, reference = int(route[1]), route[2], route[3]
        if kind == "manifests" and reference.isdigit():
            self.builds.setdefault(number, set()).add(int(reference))

        for build in self.builds.get(number, {1}):
            manifest, digest, blobs = image(number, build)
            if kind == "manifests" and reference in (str(build), digest):
                return Content(manifest, KIND + "manifest.v1+json", digest)
            if kind == "blobs" and reference in blobs:
                return Content(blobs[reference], "application/octet-stream", reference)
        return None


async def serve(port: int, count: int) -> None:
    """Prints `ready`, and serves `count` repositories until the process is stopped."""
    Connection.count = count
    # Reference counting frees nearly everything, so the cycle collector would only cost CPU time.
    gc.freeze()
    gc.set_threshold(100_000)

    server = await asyncio.get_running_loop().create_server(Connection, "127.0.0.1", port, backlog=256)
    print("ready", flush=True)
    await server.serve_forever()
