"""Performs the five main tasks of the console in a browser.

usage: tasks.py NODE_URL [PICTURES]      env: KEDGE_ADMIN_PASSWORD

The node runs `kedge demo`.
"""

import email
import os
import queue
import re
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import Envelope

from fields import Api, closed_port
from visitor import PATIENCE_S, Visitor

VULNERABILITY = "CVE-2020-1938"
# The teams that the vulnerability affects, with their images.
AFFECTED = {"payments": "payments/api", "shop": "shop/search"}
TRIAGE_CLICKS_MAX = 15
Messages = queue.Queue[tuple[str, str]]


@contextmanager
def receiver() -> Iterator[tuple[str, Messages]]:
    """Yields a server's URL, and the path and body of each request."""
    messages: Messages = queue.Queue()

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            messages.put((self.path[1:], self.rfile.read(int(self.headers["content-length"])).decode()))
            self.send_response(204)
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", messages
        server.shutdown()


@contextmanager
def team_webhooks(api: Api) -> Iterator[Messages]:
    """Gives each affected team a webhook. Yields the team and body of each message."""
    with receiver() as (url, messages):
        for team in AFFECTED:
            configuration = {"description": f"{team}-hook", "url": f"{url}/{team}"}
            endpoint = {"kind": "webhook", "configuration": configuration, "selectors": [], "pace": {"every": "event"}}
            api.send("/kedge/v1/notifications/endpoints", endpoint)
            api.send(f"/kedge/v1/teams/{team}", {"endpoints": [f"{team}-hook"]}, method="PUT")
        yield messages


def respond_to_a_vulnerability(visitor: Visitor, messages: Messages) -> None:
    """One search shows the affected assets with their workloads and teams, and one click notifies the teams."""
    visitor.search(VULNERABILITY)
    for team, image in AFFECTED.items():
        row = visitor.visible(f"//tr[contains(., '{image}')][.//*[contains(@class, 'cell-team')][contains(., '{team}')]]")
        assert f"prod-eu/{team}" in (row.get_attribute("textContent") or ""), row.text
    visitor.inspect("task-vulnerability")
    visitor.press("Notify 2 teams")
    visitor.sees("Messages to 2 teams")
    waiting = dict(AFFECTED)
    while waiting:
        team, body = messages.get(timeout=PATIENCE_S)
        assert all(image not in body for other, image in AFFECTED.items() if other != team), body
        if VULNERABILITY in body and AFFECTED[team] in body:
            waiting.pop(team, None)


def fix_a_blocked_image(visitor: Visitor) -> None:
    """The image's page lists the upgrades after which the policy no longer blocks."""
    visitor.press("Assets")
    visitor.inspect("task-assets")
    visitor.click("//tr[contains(., 'Blocked')]//a[contains(., 'payments/api')]")
    visitor.sees("Why this image is blocked", "After 3 changes", "<artifactId>tomcat-embed-core</artifactId>")
    verdicts = [tag.text for tag in visitor.browser.find_elements("css selector", ".outcome .tag")]
    assert verdicts[0] == "Blocked" and verdicts[1] in ("Warning", "Passed"), verdicts
    visitor.inspect("task-fix-plan")


def find_the_best_upgrade(visitor: Visitor) -> None:
    """The Overview page and the list of upgrades both rank the exploited package in two images first."""
    visitor.press("Overview")
    visitor.inspect("task-overview")
    for link in ("All upgrades", ""):
        first = visitor.visible("//section[contains(., 'pgrade')]//tbody/tr[1]").text
        assert "tomcat-embed-core" in first and "9.0.30" in first and "9.0.81" in first, first
        if link:
            visitor.press(link)
            visitor.sees("--group upgrade")
    visitor.inspect("task-upgrades")


class Mailbox:
    """Keeps the mail that the SMTP server receives."""

    def __init__(self) -> None:
        self.received: queue.Queue[Envelope] = queue.Queue()

    async def handle_DATA(self, server: object, session: object, envelope: Envelope) -> str:
        self.received.put(envelope)
        return "250 OK"


@contextmanager
def email_endpoint(api: Api) -> Iterator[Mailbox]:
    with closed_port() as free:
        port = free.getsockname()[1]
    mailbox = Mailbox()
    server = Controller(mailbox, hostname="127.0.0.1", port=port, server_hostname="localhost", ready_timeout=PATIENCE_S)
    server.start()
    try:
        settings = {"host": "127.0.0.1", "port": port, "use_tls": False, "from": "kedge@example.com", "to": "ops@example.com"}
        api.send("/kedge/v1/notifications/endpoints", {"kind": "smtp", "selectors": [], "configuration": settings})
        yield mailbox
    finally:
        server.stop()


def schedule_the_weekly_report(visitor: Visitor) -> None:
    """A manager gets one page by email each week."""
    with email_endpoint(Api(visitor.url, os.environ["KEDGE_ADMIN_PASSWORD"])) as mailbox:
        visitor.press("Overview")
        visitor.press("Weekly report")
        visitor.inspect("task-weekly")
        visitor.press("Schedule email")
        visitor.fill("Schedule", "Every Friday at 16:30")
        visitor.fill("Recipients", "leads@example.com")
        visitor.press("Save")
        visitor.sees("Sent every Friday at 16:30 UTC to leads@example.com")
        visitor.press("Send now")
        envelope = mailbox.received.get(timeout=PATIENCE_S)
        visitor.sees("The report was sent to 1 recipient.")
    assert envelope.rcpt_tos == ["leads@example.com"], envelope.rcpt_tos
    parts = email.message_from_bytes(envelope.original_content or b"").walk()
    (pdf,) = (part.get_payload(decode=True) for part in parts if part.get_content_type() == "application/pdf")
    assert isinstance(pdf, bytes) and re.search(rb"/Count 1\b", pdf), "the attachment must have one page"


def triage_new_findings(visitor: Visitor) -> None:
    """Assigns the severe findings and accepts the others."""
    clicks = visitor.clicks
    visitor.press("Findings")
    for view, action in (("Critical and high", "Assign"), ("New this week", "Accept risk")):
        visitor.click(f"//nav[@aria-label='Views']/a[starts-with(normalize-space(), '{view}')]")
        visitor.visible(f"//a[@aria-current='page'][starts-with(normalize-space(), '{view}')]")
        if action == "Accept risk":
            visitor.press("Hide assigned")
            visitor.sees("--assignee none")
        visitor.click("//input[@name='all']")
        visitor.press(action)
        visitor.visible("//dialog//textarea[@name='reason']").send_keys("Reviewed in the weekly triage")
        if action == "Accept risk":
            visitor.click("//dialog//input[@name='exploited']")
        visitor.click("//dialog//button[@value='confirm']")
        visitor.sees("is in effect.")
    assert visitor.clicks - clicks <= TRIAGE_CLICKS_MAX, visitor.clicks - clicks
    visitor.reaches("/console/findings?max_age_days=7&assignee=none", "No findings match these filters.")
    assert re.search(r"\b15 are hidden", visitor.text()), visitor.text()


def preview_keeps_secrets(visitor: Visitor) -> None:
    """The key typed before a preview or a validation error is the key that kedge sends."""
    with receiver() as (url, messages):
        visitor.open("/console/notifications?add=pagerduty")
        visitor.fill("Name", "pager")
        for key, button, confirmation in (("first-key", "add", "Endpoint added"), ("second-key", "edit", "Saved.")):
            visitor.fill("Routing key", key)
            visitor.fill("Address", "no URL")
            visitor.click(f"//button[@value='{button}']")
            visitor.sees("invalid URL")
            visitor.fill("Address", url)
            visitor.press("Preview")
            visitor.sees("dedup_key")
            visitor.click(f"//button[@value='{button}']")
            visitor.sees(confirmation)
            visitor.open("/console/notifications")
            visitor.click("//tr[contains(., 'PagerDuty')]//button[@value='test']")
            visitor.sees("The test message was delivered.")
            while "test notification" not in (body := messages.get(timeout=PATIENCE_S)[1]):
                pass
            assert key in body, body
            visitor.click("//tr[contains(., 'PagerDuty')]//a[.='Edit']")


def main() -> None:
    url, password = sys.argv[1], os.environ["KEDGE_ADMIN_PASSWORD"]
    pictures = Path(sys.argv[2]) if len(sys.argv) > 2 else None
    if pictures:
        pictures.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as downloads, team_webhooks(Api(url, password)) as messages:
        visitor = Visitor(url, pictures, Path(downloads))
        try:
            visitor.open("/")
            visitor.fill("Username", "admin")
            visitor.fill("Password", password)
            visitor.press("Sign in")
            visitor.sees("Sample data.", "Needs attention")
            with visitor.path("respond to a vulnerability"):
                respond_to_a_vulnerability(visitor, messages)
            for task in (fix_a_blocked_image, find_the_best_upgrade, schedule_the_weekly_report, triage_new_findings):
                with visitor.path(task.__name__.replace("_", " ")):
                    task(visitor)
            preview_keeps_secrets(visitor)
        finally:
            visitor.browser.quit()


if __name__ == "__main__":
    main()
