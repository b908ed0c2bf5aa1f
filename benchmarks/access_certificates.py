"""A part of access.sh: replaces a node's certificate under 50 requests a second, and counts those that fail.

usage: access_certificates.py NODE_URL FOLDER COUNT
FOLDER holds N.crt and N.key for N from 0 to COUNT; the node serves tls.crt and tls.key there, copies of the
first. Prints a table; ends with 1 when a request failed or a certificate was not served in time.
"""

import base64
import http.client
import os
import shutil
import ssl
import sys
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

# Half of the clients keep their connection.
CLIENTS = 10
REQUESTS_A_SECOND = 50
# The node looks at its files every five seconds.
PATIENCE_S = 30


@dataclass
class Client:
    """One client, and what it saw."""

    is_kept: bool
    sent: int = 0
    failures: list[str] = field(default_factory=list)
    certificate: bytes = b""

    def run(self, url: str, context: ssl.SSLContext, due: float, stop: threading.Event) -> None:
        login = base64.b64encode(f"admin:{os.environ['KEDGE_ADMIN_PASSWORD']}".encode()).decode()
        connection = http.client.HTTPSConnection(urlsplit(url).netloc, timeout=5, context=context)
        while not stop.wait(max(0.0, due - time.monotonic())):
            due += CLIENTS / REQUESTS_A_SECOND
            self.sent += 1
            try:
                connection.request("GET", "/v2/user", headers={"authorization": f"Basic {login}"})
                self.certificate = connection.sock.getpeercert(binary_form=True)
                answer = connection.getresponse()
                answer.read()
                if answer.status != 200:
                    self.failures.append(f"status {answer.status}")
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(repr(error))
                connection.close()
            if not self.is_kept:
                connection.close()
        connection.close()


def replace(folder: Path, number: int, clients: list[Client]) -> float:
    """Puts a certificate in place, and answers after how many seconds all new connections have it."""
    for end in ("key", "crt"):
        shutil.copy(folder / f"{number}.{end}", folder / "next")
        os.replace(folder / "next", folder / f"tls.{end}")
        if end == "key":
            # As by hand: for a while the key does not fit the certificate.
            time.sleep(2)
    began = time.monotonic()
    wanted = ssl.PEM_cert_to_DER_cert((folder / f"{number}.crt").read_text())
    while any(client.certificate != wanted for client in clients if not client.is_kept):
        if time.monotonic() - began > PATIENCE_S:
            sys.exit(f"certificate {number} is not served after {PATIENCE_S} s")
        time.sleep(0.05)
    return time.monotonic() - began


def main() -> None:
    url, folder, count = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
    trusted = "".join((folder / f"{number}.crt").read_text() for number in range(count + 1))
    context = ssl.create_default_context(cadata=trusted)
    clients = [Client(is_kept=index % 2 == 0) for index in range(CLIENTS)]
    stop, began = threading.Event(), time.monotonic()
    threads = [
        threading.Thread(target=client.run, args=(url, context, began + index / REQUESTS_A_SECOND, stop))
        for index, client in enumerate(clients)
    ]
    for thread in threads:
        thread.start()
    try:
        waits = [replace(folder, number, clients) for number in range(1, count + 1)]
        time.sleep(1)
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    rate = sum(client.sent for client in clients) / (time.monotonic() - began)
    print(f"The TLS certificate and its key were replaced {count} times under a load of {rate:.0f} requests per second. New")
    print(f"connections received the new certificate after at most {max(waits):.1f} s.\n")
    print("| Connections | Requests | Failed |\n|---|---|---|")
    for name, is_kept in (("New connection per request", False), ("Persistent", True)):
        some = [client for client in clients if client.is_kept == is_kept]
        print(f"| {name} | {sum(it.sent for it in some)} | {sum(len(it.failures) for it in some)} |")
    failures = {failure for client in clients for failure in client.failures}
    if failures:
        sys.exit("failed: " + "; ".join(sorted(failures)))


if __name__ == "__main__":
    main()
