"""Receivers of notifications on loopback, each as strict as the documentation of its service: what they refuse
here is refused there. Mail and signatures are checked by programs of others.

usage: receivers.py CERTIFICATE KEY FOLDER
       prints where each listens as JSON, then writes what they got into FOLDER, one file for each message
"""

import asyncio
import email
import email.policy
import http.server
import itertools
import json
import pathlib
import re
import socketserver
import ssl
import sys
import threading

from aiosmtpd.smtp import SMTP, AuthResult

CERTIFICATE, KEY, FOLDER = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])
NUMBERS = itertools.count(1)
LOGIN = ("kedge", "päss wörd")
LOOP = asyncio.new_event_loop()


def keep(name, what):
    """Whole or not at all: others wait for the file."""
    path = FOLDER / f"{name}-{next(NUMBERS)}.json"
    path.with_suffix(".new").write_text(json.dumps(what, indent=1, ensure_ascii=False))
    path.with_suffix(".new").rename(path)


def want(holds, what):
    if not holds:
        raise ValueError(what)


def slack(headers, body):
    """https://docs.slack.dev/reference/block-kit/blocks"""
    want(isinstance(body["text"], str) and body["text"], "no_text")
    want(1 <= len(body["blocks"]) <= 50, "invalid_blocks")
    for block in body["blocks"]:
        text = block["text"]["text"]
        kind, most = {"header": ("plain_text", 150), "section": ("mrkdwn", 3_000)}[block["type"]]
        want(block["text"]["type"] == kind and 1 <= len(text) <= most, "invalid_blocks")
        want(kind == "plain_text" or not re.search(r"<!(?!date)|<@", text), "somebody is called")
    return 200, "ok"


def teams(headers, body):
    """https://learn.microsoft.com/microsoftteams/platform/webhooks-and-connectors/how-to/connectors-using"""
    want(body["type"] == "message" and int(headers["content-length"]) <= 28_000, "message")
    (attachment,) = body["attachments"]
    want(attachment["contentType"] == "application/vnd.microsoft.card.adaptive", "contentType")
    card = attachment["content"]
    want(card["type"] == "AdaptiveCard" and card["version"] in ("1.2", "1.3", "1.4", "1.5"), "card")
    known = {"TextBlock": "text", "RichTextBlock": "inlines"}
    want(all(one[known[one["type"]]] for one in card["body"]), "body")
    return 202, ""


def jira(headers, body):
    """https://developer.atlassian.com/cloud/jira/platform/rest/v2/api-group-issues"""
    want(headers["authorization"].startswith("Basic "), "login")
    fields = body["fields"]
    want(fields["project"] == {"key": "SEC"} and fields["issuetype"] == {"name": "Bug"}, "project")
    want(1 <= len(fields["summary"]) <= 255 and "\n" not in fields["summary"], "summary")
    want(len(fields["description"]) <= 32_767, "description")
    want(all(label and " " not in label for label in fields["labels"]), "labels")
    return 201, {"id": "1", "key": "SEC-1", "self": "http://127.0.0.1/rest/api/2/issue/1"}


def github(headers, body):
    """https://docs.github.com/rest/issues/issues#create-an-issue"""
    want(headers["user-agent"] and headers["accept"] == "application/vnd.github+json", "headers")
    want(headers["authorization"] == "Bearer token", "login")
    want(1 <= len(body["title"]) <= 256 and len(body["body"]) <= 65_536, "title")
    return 201, {"number": 1}


def pagerduty(headers, body):
    """https://developer.pagerduty.com/docs/send-alert-event"""
    payload = body["payload"]
    want(len(body["routing_key"]) == 32 and body["event_action"] == "trigger", "routing_key")
    want(len(body["dedup_key"]) <= 255 and 1 <= len(payload["summary"]) <= 1_024, "summary")
    want(payload["source"] and payload["severity"] in ("critical", "warning", "error", "info"), "severity")
    return 202, {"status": "success", "message": "Event processed", "dedup_key": body["dedup_key"]}


def opsgenie(headers, body):
    """https://docs.opsgenie.com/docs/alert-api#create-alert"""
    want(headers["authorization"] == "GenieKey token", "login")
    want(1 <= len(body["message"]) <= 130 and len(body["alias"]) <= 512, "message")
    want(len(body["description"]) <= 15_000 and body["priority"] in ("P1", "P2", "P3", "P4", "P5"), "priority")
    want(all(isinstance(value, str) for value in body["details"].values()), "details")
    return 202, {"result": "Request will be processed", "took": 0.1, "requestId": "1"}


def webhook(headers, body):
    """The signature is checked by who knows the secret; see check.py."""
    want(headers["webhook-id"] and headers["webhook-timestamp"] and headers["webhook-signature"], "signature")
    return 204, ""


# The header has seven parts, the rest is key=value; https://docs.nxlog.co/integrate/cef-logging.html
CEF = re.compile(r"CEF:0\|(?:(?:[^|\\\n]|\\.)*\|){5}(?:10|[0-9])\|(?:[A-Za-z0-9]+=(?:[^=\\\n]|\\.)* ?)+")


def cef(headers, body):
    want(body and all(CEF.fullmatch(line) for line in body.splitlines()), "line")
    return 200, ""


PATHS = {
    "/slack": slack, "/teams": teams, "/rest/api/2/issue": jira, "/repos/corp/app/issues": github,
    "/v2/enqueue": pagerduty, "/v2/alerts": opsgenie, "/webhook": webhook, "/cef": cef,
}


class Http(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        raw = self.rfile.read(int(self.headers["content-length"])).decode()
        receiver = PATHS[self.path]
        try:
            body = raw if receiver is cef else json.loads(raw)
            status, answer = receiver(self.headers, body)
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            status, answer = 400, {"error": f"{type(error).__name__}: {error}"}
        answer = answer if isinstance(answer, str) else json.dumps(answer)
        self.send_response(status)
        self.send_header("content-length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())
        headers = {name.lower(): value for name, value in self.headers.items()}
        keep(receiver.__name__, {"status": status, "answer": answer, "headers": headers, "body": raw})

    def log_message(self, *_):
        pass


# RFC 5424, 6: priority, version, time, host, program, process, type, data, text.
SYSLOG = re.compile(r"<(\d{1,3})>1 \d{4}-\d\d-\d\dT\S+ \S+ kedge \S+ \S{1,32} - (.+)")


class Syslog(socketserver.BaseRequestHandler):
    """Frames of a length (RFC 6587, 3.4.1)."""

    def handle(self):
        data = b""
        while part := self.request.recv(65_536):
            data += part
        messages = []
        while data:
            length, data = data.split(b" ", 1)
            messages.append(data[: int(length)].decode())
            data = data[int(length) :]
        is_right = all((found := SYSLOG.fullmatch(text)) and CEF.fullmatch(found[2]) for text in messages)
        keep("syslog", {"status": 200 if messages and is_right else 400, "body": messages})


class SyslogOverTls(Syslog):
    def setup(self):
        self.request = tls().wrap_socket(self.request, server_side=True)


def tls():
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(CERTIFICATE, KEY)
    return context


class Mail:
    """Answers for receivers and mails as their names say."""

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("gone"):
            return "550 5.1.1 user unknown"
        if address.startswith("later"):
            return "451 4.7.1 greylisted, try again later"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.original_content, policy=email.policy.default)
        parts = {part.get_content_type(): part.get_content() for part in message.walk() if not part.is_multipart()}
        parts = {kind: it.decode("latin-1") if isinstance(it, bytes) else it for kind, it in parts.items()}
        lines = envelope.original_content.split(b"\r\n")
        keep("mail", {
            "from": envelope.mail_from, "to": envelope.rcpt_tos, "encrypted": server.transport.get_extra_info("ssl_object") is not None,
            "login": session.authenticated, "headers": message.items(), "parts": parts,
            "defects": [str(defect) for defect in message.defects],
            "longest": max(map(len, lines)), "is_ascii": envelope.original_content.isascii(),
        })
        is_spam = envelope.rcpt_tos == ["spam@shop.example"]
        return "554 5.7.1 this mail looks like spam" if is_spam else "250 2.0.0 queued as 4f"


def login(server, session, envelope, mechanism, data):
    given = (data.login.decode(), data.password.decode())
    return AuthResult(success=given == LOGIN, handled=given == LOGIN)


def mail(port, over=None, **more):
    make = lambda: SMTP(Mail(), hostname="mail.example", loop=LOOP, authenticator=login, **more)
    server = LOOP.run_until_complete(LOOP.create_server(make, "127.0.0.1", port, ssl=over))
    return server.sockets[0].getsockname()[1]


def serve(server):
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def main():
    places = {
        "http": serve(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Http)),
        "tcp": serve(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Syslog)),
        "tls": serve(socketserver.ThreadingTCPServer(("127.0.0.1", 0), SyslogOverTls)),
        "starttls": mail(0, tls_context=tls(), require_starttls=True, auth_required=True),
        "open": mail(0),
    }
    try:
        places["submissions"] = mail(465, tls(), auth_required=True, auth_require_tls=False)
    except OSError:
        # Only who may listen there can try it.
        places["submissions"] = None
    print(json.dumps(places), flush=True)
    LOOP.run_forever()


main()
