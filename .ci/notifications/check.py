"""Adds an endpoint of every kind with kedgectl, sends each a test, and reads what came.

usage: check.py PLACES FOLDER   what receivers.py printed and writes
env:   KEDGECTL, and what it needs to log in
"""

import json
import os
import pathlib
import subprocess
import sys
import time

from standardwebhooks import Webhook

PLACES, FOLDER = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])
PASSWORD = "päss wörd"


def kedgectl(*arguments, secret="", status=0):
    # So that nobody is asked.
    environment = os.environ | ({"KEDGE_NOTIFICATION_SECRET": secret} if secret else {})
    command = [os.environ["KEDGECTL"], "notification", *arguments, "-o", "json"]
    run = subprocess.run(command, env=environment, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert run.returncode == status, (arguments, run.returncode, run.stdout, run.stderr)
    return json.loads(run.stdout) if run.stdout else {}


def got(kind):
    """What the receiver wrote last."""
    until = time.monotonic() + 20
    while not (found := sorted(FOLDER.glob(f"{kind}-*.json"), key=lambda path: path.stat().st_mtime_ns)):
        assert time.monotonic() < until, f"{kind} got nothing"
        time.sleep(0.05)
    message = json.loads(found[-1].read_text())
    for path in found:
        path.unlink()
    return message


def taken(name):
    answer = kedgectl("test", name)
    assert answer["status"] == "success", answer
    return answer["response"]


def refused(name):
    answer = kedgectl("test", name, status=1)
    assert answer["status"] != "success", answer
    return answer["response"]


def services(places):
    base = f"http://127.0.0.1:{places['http']}"
    for kind, name, secret, settings in [
        ("slack", "slack", f"{base}/slack", []),
        ("teams", "teams", f"{base}/teams", []),
        ("jira", "jira", "token", ["--address", base, "--project", "SEC", "--issue-type", "Bug",
                                   "--username", "ann@shop.example", "--label", "kedge"]),
        ("github", "github", "token", ["--address", base, "--project", "corp/app"]),
        ("webhook", "pagerduty", "r" * 32, ["--preset", "pagerduty", "--address", f"{base}/v2/enqueue"]),
        ("webhook", "opsgenie", "token", ["--preset", "opsgenie", "--address", f"{base}/v2/alerts"]),
        ("webhook", "cef", "", ["--preset", "cef", "--address", f"{base}/cef"]),
        ("webhook", "syslog", "", ["--preset", "syslog", "--address", f"tls://localhost:{places['tls']}"]),
        ("webhook", "tcp", "", ["--preset", "syslog", "--address", f"tcp://127.0.0.1:{places['tcp']}"]),
        ("webhook", "webhook", "", ["--address", f"{base}/webhook"]),
    ]:
        added = kedgectl("add", kind, name, *settings, secret=secret)
        taken(name)
        message = got("syslog" if name == "tcp" else name)
        assert message["status"] < 300, message
        if name == "webhook":
            Webhook(added["signing_secret"]).verify(message["body"], message["headers"])
        print(f"ok: {name}")


def mail(places):
    people = "Zoë Größe <zoe@shop.example>, \"Doe, Jane\" <jane@shop.example>"
    settings = ["--host", "localhost", "--from", "kedge größer <kedge@shop.example>", "--to", people]
    login = ["--username", "kedge"]
    port = str(places["starttls"])
    kedgectl("add", "smtp", "mail", *settings, *login, "--port", port, secret=PASSWORD)
    template = "größer \N{FIRE} {{ title }} " + "long " * 20 + "\nBcc: eve@evil.example"
    kedgectl("update", "mail", "--title-template", template)
    taken("mail")
    message = got("mail")
    headers = dict(message["headers"])
    assert message["encrypted"] and message["login"] and not message["defects"], message
    assert message["to"] == ["zoe@shop.example", "jane@shop.example"], message
    assert headers["From"] == "kedge größer <kedge@shop.example>", headers
    assert headers["Subject"].startswith("größer \N{FIRE} test notification") and "Bcc" not in headers, headers
    assert message["is_ascii"] and message["longest"] <= 80, message
    assert set(message["parts"]) == {"text/plain", "text/html"}, message
    print("ok: mail with STARTTLS and login")

    kedgectl("update", "mail", "--to", "gone@shop.example, zoe@shop.example")
    assert "gone@shop.example was rejected: 550" in taken("mail")
    assert got("mail")["to"] == ["zoe@shop.example"]
    for receiver, answer in [("gone", "550"), ("later", "451"), ("spam", "554")]:
        kedgectl("update", "mail", "--to", f"{receiver}@shop.example")
        assert answer in refused("mail"), receiver
    kedgectl("add", "smtp", "wrong login", *settings, *login, "--port", port, secret="wrong")
    assert "authentication failed: 535" in refused("wrong login")
    kedgectl("add", "smtp", "no encryption", *settings, "--port", str(places["open"]))
    assert "STARTTLS" in refused("no encryption")
    kedgectl("update", "no encryption", "--no-tls")
    taken("no encryption")
    other = ["--host", "127.0.0.1", *settings[2:]]
    kedgectl("add", "smtp", "other name", *other, *login, "--port", port, secret=PASSWORD)
    assert "certificate" in refused("other name")
    print("ok: mail that is refused says why")

    if places["submissions"]:
        kedgectl("add", "smtp", "submissions", *settings, *login, "--port", "465", secret=PASSWORD)
        taken("submissions")
        assert got("mail")["encrypted"]
        print("ok: mail with TLS from the start")
    else:
        print("not tried: mail with TLS from the start, because port 465 is not ours")


def weekly_report():
    def weekly(*arguments):
        command = [os.environ["KEDGECTL"], "report", "weekly", *arguments]
        return subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)

    for path in FOLDER.glob("mail-*.json"):
        path.unlink()
    saved = weekly("schedule", "Every Monday at 08:00", "--to", "lead@shop.example", "--endpoint", "mail")
    assert saved.returncode == 0, saved
    assert (sent := weekly("send")).returncode == 0, sent
    message = got("mail")
    assert message["to"] == ["lead@shop.example"] and not message["defects"], message
    assert set(message["parts"]) == {"text/plain", "text/html", "application/pdf"}, message
    pdf = message["parts"]["application/pdf"]
    assert pdf.startswith("%PDF-") and pdf.endswith("%%EOF\n"), pdf
    weekly("schedule", "never", "--to", "gone@shop.example")
    assert (sent := weekly("send")).returncode != 0 and "550" in sent.stderr, sent
    print("ok: the weekly report has its PDF, and a failed delivery is reported")


def main():
    until = time.monotonic() + 20
    while not (text := PLACES.read_text()).endswith("\n"):
        assert time.monotonic() < until, "the receivers did not come up"
        time.sleep(0.1)
    places = json.loads(text)
    services(places)
    mail(places)
    weekly_report()


main()
