"""Starts nodes and loopback HTTP servers, and runs kedgectl."""

import atexit
import base64
import http.server
import json
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

HERE = pathlib.Path(__file__).parent
WORK = pathlib.Path(tempfile.mkdtemp())
atexit.register(shutil.rmtree, WORK)

# Every secret starts with this word, so that one search finds a leak.
CANARY = "Canary"
PASSWORD = f"{CANARY}-admin-7310-xq"

PUBLIC_KEY = """-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE23VOATtEeH1YhPQJWgjAXhPf+l6T
E2Dw73woRpQ8WESfVvP+fjTWzZZM1/9pUGDKMeqsL5J+z+ieRXGEM8stTA==
-----END PUBLIC KEY-----
"""


@dataclass
class Request:
    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: bytes = b""


@dataclass
class Response:
    status: int
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, document: object, status: int = 200) -> "Response":
        return cls(status, json.dumps(document).encode(), {"content-type": "application/json"})

    @classmethod
    def error(cls, status: int, message: str) -> "Response":
        return cls.of({"detail": {"error_codes": []}, "httpcode": status, "message": message}, status)


def serve(respond: Callable[[Request], Response]) -> str:
    """Starts a server and returns its URL."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            url = urllib.parse.urlsplit(self.path)
            query = dict(urllib.parse.parse_qsl(url.query))
            headers = {name.lower(): value for name, value in self.headers.items()}
            body = self.rfile.read(int(headers.get("content-length", 0)))
            response = respond(Request(self.command, url.path, query, headers, body))

            try:
                self.send_response(response.status)
                for name, value in (response.headers | {"content-length": str(len(response.body))}).items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(response.body)
            except ConnectionError:
                pass  # A test killed the client.

        do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

        def log_message(self, format: str, *args: Any) -> None:
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def wait_until(name: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, f"timed out: {name}"
        time.sleep(0.1)


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def files_of(directory: pathlib.Path) -> dict[str, str]:
    paths = (path for path in directory.rglob("*") if path.is_file())
    return {str(path.relative_to(directory)): path.read_text() for path in paths}


class Node:
    def __init__(self, name: str, settings: str = "") -> None:
        address = free_address()
        self.url = f"http://{address}"
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(WORK),
            "KEDGE_FEEDS_MIRROR": os.environ["KEDGE_FEEDS_MIRROR"],
            "KEDGE_URL": self.url,
            "KEDGE_USERNAME": "admin",
            "KEDGE_PASSWORD": PASSWORD,
            "ANCHORE_PASSWORD": PASSWORD,
        }

        config = WORK / f"{name}.toml"
        config.write_text(f'[work]\nallowed_networks = ["127.0.0.0/8"]\n{settings}')

        command = [os.environ["KEDGE"], "up", "--data-dir", str(WORK / name)]
        command += ["--listen", address, "--peer-listen", free_address(), "--config", str(config)]
        environment = {"KEDGE_ADMIN_PASSWORD": PASSWORD, "KEDGE_FEEDS_MIRROR": os.environ["KEDGE_FEEDS_MIRROR"]}
        with open(WORK / f"{name}.log", "wb") as log:
            process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        atexit.register(process.wait)
        atexit.register(process.kill)

        self.run("system", "wait", "--feeds")

    def start(self, *arguments: object, env: dict[str, str] | None = None) -> "subprocess.Popen[str]":
        command = [os.environ["KEDGECTL"], *map(str, arguments)]
        pipe = subprocess.PIPE
        environment = self.environment | (env or {})
        return subprocess.Popen(command, env=environment, text=True, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT)

    def run(self, *arguments: object, status: int = 0, stdin: str = "", env: dict[str, str] | None = None) -> str:
        """Runs kedgectl, and returns its standard output and standard error."""
        process = self.start(*arguments, env=env)
        output, _ = process.communicate(stdin)
        assert process.returncode == status, f"{arguments} exited with {process.returncode}:\n{output}"
        return output

    def forward(self, request: Request) -> Response:
        headers = {name: value for name, value in request.headers.items() if name not in ("host", "accept-encoding")}
        url = f"{self.url}{request.path}?{urllib.parse.urlencode(request.query)}"
        outgoing = urllib.request.Request(url, request.body or None, headers, method=request.method)

        try:
            response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(outgoing)
        except urllib.error.HTTPError as error:
            response = error
        return Response(response.status, response.read(), {"content-type": response.headers.get("content-type", "")})

    def send(self, method: str, path: str, account: str, body: bytes, media_type: str, query: dict[str, str]) -> Any:
        login = base64.b64encode(f"admin:{PASSWORD}".encode()).decode()
        headers = {"authorization": f"Basic {login}", "x-anchore-account": account, "content-type": media_type}

        response = self.forward(Request(method, path, query, headers, body))
        assert response.status < 300, (method, path, response)
        return json.loads(response.body or "null")

    def get(self, path: str, account: str = "shop", **query: str) -> Any:
        return self.send("GET", path, account, b"", "application/json", query)

    def post(self, path: str, document: object, account: str = "shop") -> Any:
        return self.send("POST", path, account, json.dumps(document).encode(), "application/json", {})

    def import_image(self, sbom: bytes, digest: str, tag: str) -> None:
        request = {"tags": [tag], "digest": digest, "annotations": {"build": digest[-8:]}}
        boundary = b"--a-boundary-4f2a9c1"

        body = b""
        for name, content in [(b"request", json.dumps(request).encode()), (b"sbom", sbom)]:
            body += b'%s\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n' % (boundary, name, content)

        media_type = f"multipart/form-data; boundary={boundary[2:].decode()}"
        self.send("POST", "/kedge/v1/imports/images", "shop", body + boundary + b"--\r\n", media_type, {})
