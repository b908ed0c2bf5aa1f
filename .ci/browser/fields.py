"""Markup and formulas in everything that a user, an agent or a pipeline can name, for the pages to show."""

import base64
import json
import socket
import urllib.error
import urllib.request
from datetime import UTC, datetime
from typing import Any

# What an image, a feed or a user may hope to smuggle in.
MARKUP = "<img src=x onerror=alert(1)>"
FORMULA = '=HYPERLINK("http://example.org/","x")'
LONG = "a" * 120

ODD = f"{MARKUP}{FORMULA}"
# Pages that list what is named here.
SHOWN = ["applications", "corrections", "reports", "workloads", "access/roles", "registries", "notifications"]
Body = dict[str, Any] | bytes


class Api:
    """The API of a node, as its administrator."""

    def __init__(self, url: str, password: str) -> None:
        self.url = url
        login = base64.b64encode(f"admin:{password}".encode()).decode()
        self.headers = {"authorization": f"Basic {login}", "content-type": "application/json"}

    def get(self, path: str) -> str:
        with urllib.request.urlopen(urllib.request.Request(self.url + path, None, self.headers), timeout=60) as answer:
            return str(answer.read().decode())

    def send(self, path: str, body: Body, kind: str = "application/json", method: str = "POST") -> Any:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, self.headers | {"content-type": kind}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                text = answer.read()
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{path}: {error.code} {error.read().decode()}") from None
        return json.loads(text) if text else None


def parts(fields: dict[str, str]) -> tuple[bytes, str]:
    """A form with files."""
    edge = "the-edge-of-a-part"
    lines = [f'--{edge}\r\nContent-Disposition: form-data; name="{name}"; filename="{name}"\r\n\r\n{text}\r\n' for name, text in fields.items()]
    return f"{''.join(lines)}--{edge}--\r\n".encode(), f"multipart/form-data; boundary={edge}"


def closed_port() -> socket.socket:
    """A port on loopback that refuses connections, and that nobody else gets while this is open."""
    held = socket.socket()
    held.bind(("127.0.0.1", 0))
    return held


def fill(api: Api, image: str, tag: str, other: str, nowhere: str) -> None:
    """Every one of these is stored: what the node refuses is no danger to a page, and not in this list. The node
    calls the registries that it knows by itself, so every address is `nowhere`, a HOST:PORT of our own."""
    application = api.send("/v2/applications", {"name": MARKUP, "description": f"{ODD} {LONG}"})
    version = {"version_name": MARKUP}
    api.send(f"/v2/applications/{application['application_id']}/versions", version)

    correction = {
        "type": "package",
        "description": ODD,
        "match": {"type": "java", "field_matches": [{"field_name": "package", "field_value": MARKUP}]},
        "replace": [{"field_name": "package", "field_value": FORMULA}],
    }
    api.send("/v2/corrections", correction)

    result = json.dumps({"profiles": [{"controls": [{"results": [{"status": "failed"}]}]}]})
    body, kind = parts({"stig_profile": f"{ODD}{LONG}", "file": result})
    api.send(f"/v2/images/{image}/stig", body, kind)

    sides = [{"artifact_id": digest, "artifact_type": "image"} for digest in (image, other)]
    comment = f"{ODD}{LONG}"
    relationship = {"source": sides[0], "target": sides[1], "relationship_type": "contains", "comment": comment}
    api.send("/v2/artifact-relationships", relationship)

    annotation = {
        "vulnerability_id": "CVE-2026-990002",
        "status": "affected",
        "action_statement": f"{ODD}{LONG}",
    }
    api.send(f"/v2/images/{image}/vuln-annotations", {"annotation": annotation})

    now = datetime.now(UTC).isoformat()
    container = {"id": "c", "name": MARKUP, "pod_uid": "p", "image_tag": tag, "image_digest": image}
    namespace = {"name": MARKUP, "uid": "n", "labels": {MARKUP: FORMULA}}
    inventory = {
        "cluster_name": ODD,
        "timestamp": now,
        "namespaces": [namespace],
        "pods": [{"name": FORMULA, "uid": "p", "namespace_uid": "n"}],
        "containers": [container],
    }
    api.send("/v2/kubernetes-inventory", inventory)

    api.send("/v2/system/user-groups", {"name": "odd group", "description": f"{ODD} {LONG}"})
    report = {"name": MARKUP, "template": "vulnerabilities", "filters": {"text": MARKUP}}
    api.send("/kedge/v1/reports", report)
    endpoint = {
        "kind": "webhook",
        "configuration": {"description": ODD, "url": f"http://{nowhere}/hook"},
        "selectors": [{"type": "user.policy.*"}],
        "pace": {"every": "event"},
        "enabled": False,
    }
    api.send("/kedge/v1/notifications/endpoints", endpoint)
    registry = {"registry": nowhere, "registry_name": MARKUP, "registry_user": ODD, "registry_pass": "x"}
    api.send("/v2/registries?validate=false", registry)
