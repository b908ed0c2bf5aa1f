#!/usr/bin/env python3
"""A mock Docker daemon with one image: ImageInspect and ImageGet of the Docker Engine API.

usage: docker_daemon.py SOCKET NAME ARCHIVE   prints one line when it listens
"""

import sys
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import UnixStreamServer

SOCKET, NAME, ARCHIVE = sys.argv[1:]
BODIES: dict[str, bytes] = {f"/images/{NAME}/json": b"{}", f"/images/{NAME}/get": Path(ARCHIVE).read_bytes()}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = BODIES.get(self.path, b'{"message": "No such image"}')
        self.send_response_only(200 if self.path in BODIES else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        # A client that only needs the status closes the connection early.
        with suppress(BrokenPipeError):
            self.wfile.write(body)


with UnixStreamServer(SOCKET, Handler) as server:
    print("listening", flush=True)
    server.serve_forever()
