"""Uses the console of a fresh cluster as somebody who sees it for the first time.

usage: check.py REGISTRY NODE_URL PID OTHER_URL [PICTURES]      env: KEDGE_ADMIN_PASSWORD

REGISTRY is HOST:PORT and has the images team/app:1 and team/odd:1. PID is that of the first node, which is
killed at the end. Ends at the first thing that does not work.
"""

import json
import os
import signal
import sys
import tempfile
from pathlib import Path
from urllib.parse import unquote

from selenium.webdriver.common.keys import Keys

from fields import FORMULA, MARKUP, SHOWN, Api, closed_port, fill
from visitor import Visitor

VULNERABILITY = "CVE-2026-990001"
TABS = "packages policy layers files signatures workloads changes annotations stig relationships history raw".split()


def first_steps(visitor: Visitor, password: str, registry: str) -> str:
    """From the printed password to the first image. Answers the address of its page."""
    visitor.open("/")
    visitor.sees("Sign in to kedge")
    visitor.inspect("sign-in")
    visitor.fill("Username", "admin")
    visitor.fill("Password", password)
    visitor.press("Sign in")
    visitor.sees("Set up kedge", "with the initial password")
    visitor.inspect("setup")
    visitor.press("Go to Overview")
    visitor.sees("Needs attention", "Add your first asset")
    visitor.inspect("empty-overview")
    visitor.press("Set up kedge")
    visitor.fill("New password", f"{password}-own")
    visitor.press("Change password")
    visitor.until("the step that is done", lambda: "with the initial password" not in visitor.text())
    visitor.press("Private image? Add a registry")
    visitor.fill("Registry", registry)
    visitor.click("//label[contains(., 'Allow Self Signed')]")
    visitor.press("Add registry")
    visitor.sees("Added.", registry)
    visitor.fill("Image", f"{registry}/team/app:1")
    visitor.press("Add image")
    visitor.sees("Why this image is blocked", VULNERABILITY, "Copy as Markdown", "Findings by origin")
    visitor.inspect("image")
    visitor.click("//button[starts-with(normalize-space(), 'Fixes ')]")
    visitor.visible("//dialog//a[contains(@href, '/vulnerabilities/')]")
    visitor.inspect("image-step")
    visitor.click("//dialog//button[@aria-label='Close']")
    return visitor.browser.current_url.removeprefix(visitor.url)


def find(visitor: Visitor) -> None:
    """Shows the assets that have a vulnerability, with their verdicts."""
    visitor.search(VULNERABILITY.lower())
    visitor.sees("Affected assets", "team/app:1", "Blocked")
    visitor.inspect("vulnerability")


def filter_findings(visitor: Visitor) -> None:
    """Groups and filters the list of findings."""
    visitor.press("Findings")
    visitor.sees("open finding", VULNERABILITY, "kedgectl finding list")
    visitor.inspect("findings")
    visitor.press("Columns")
    for is_shown in (False, True):
        visitor.click("//label[normalize-space()='First seen']")
        assert visitor.browser.find_element("css selector", "td.cell-first_seen").is_displayed() == is_shown
    visitor.press("Columns")
    for group in ("Upgrade", "Asset", "None"):
        visitor.press(group)
        visitor.sees(f"--group {'finding' if group == 'None' else group.lower()}")
        visitor.inspect(f"findings-{group.lower()}")
    visitor.visible("//input[@name='text']").send_keys("no-such-package")
    visitor.sees("No findings match these filters.", "--text no-such-package")
    visitor.press("State: Open")
    visitor.press("Accepted")
    visitor.sees("--state accepted --text no-such-package")


def check_triage_dialog(visitor: Visitor) -> None:
    """An error appears in the open dialog, and Escape returns to the list with its selection."""
    browser, dialog = visitor.browser, "//dialog[@id='triage']"
    assert browser.current_url.endswith("/findings"), browser.current_url
    assert browser.switch_to.active_element.get_attribute("name") == "reason"
    visitor.fill("Reason", "draft")
    visitor.click(f"{dialog}//label[.//input[@name='expiry' and @value='date']]")
    visitor.click(f"{dialog}//button[@value='confirm']")
    visitor.visible(f"{dialog}//*[@role='alert'][contains(., 'Enter the expiry date')]")
    assert visitor.visible(f"{dialog}//textarea").get_attribute("value") == "draft"
    assert all("status of 400" in line for line in visitor.log())
    browser.switch_to.active_element.send_keys(Keys.ESCAPE)
    visitor.until("the dialog to close", lambda: "Triage 1 vulnerability" not in visitor.text())
    assert browser.switch_to.active_element.text == "Accept risk"
    visitor.press("Accept risk")


def triage(visitor: Visitor) -> None:
    """Accepts a selected row, then renews and revokes the decision."""
    visitor.press("Findings")
    visitor.click(f"//tr[contains(., '{VULNERABILITY}')]//input[@name='row']")
    visitor.press("Accept risk")
    visitor.sees("Triage 1 vulnerability", "team/app:1")
    visitor.inspect("triage")
    check_triage_dialog(visitor)
    visitor.fill("Reason", f"not reachable {MARKUP}")
    visitor.click("//button[@value='confirm']")
    visitor.sees("is in effect.")
    visitor.reaches("/console/findings?state=accepted", VULNERABILITY)
    visitor.press("More")
    visitor.press("Decisions")
    visitor.press("#1 Risk accepted")
    visitor.sees("Edit or renew", MARKUP)
    visitor.inspect("decision")
    visitor.click("//label[normalize-space()='90 days']")
    visitor.press("Save changes")
    visitor.sees("Edited by admin")
    visitor.press("Revoke")
    visitor.until("the confirmation", lambda: visitor.browser.switch_to.alert).accept()
    visitor.sees("Revoked by admin")
    visitor.reaches("/console/findings", VULNERABILITY)


def accept(visitor: Visitor, image: str) -> None:
    """From a vulnerability's page to a decision, after which the finding does not count."""
    visitor.search(VULNERABILITY)
    visitor.press("Why?")
    visitor.sees("Affected versions", "Source")
    visitor.inspect("why")
    visitor.open(f"{image}/vulnerabilities?q={VULNERABILITY}")
    visitor.inspect("image-vulnerabilities")
    visitor.press("Accept")
    visitor.sees("You selected 1 finding in 1 asset", "Severities")
    visitor.inspect("accept")
    visitor.fill("Reason", f"{FORMULA} only reachable from within {MARKUP}")
    for confirmation in visitor.browser.find_elements("name", "exploited"):
        confirmation.click()
    visitor.press("Accept 1 finding")
    visitor.sees("is in effect.", "1 is hidden")
    visitor.press("Findings")
    visitor.press("More")
    visitor.press("Waivers")
    visitor.sees(VULNERABILITY, "only reachable from within", MARKUP)
    visitor.inspect("waivers")
    visitor.press("Export")
    table = visitor.file("waivers.csv")
    assert "\"'=HYPERLINK(" in table and MARKUP in table, table


def add_document(visitor: Visitor) -> None:
    statement = {
        "vulnerability": {"name": VULNERABILITY},
        "products": [{"@id": "pkg:deb/debian/libkedge-demo1"}],
        "status": "not_affected",
        "justification": "vulnerable_code_not_in_execute_path",
    }
    document = {
        "@context": "https://openvex.dev/ns/v0.2.0",
        "@id": "https://example.org/vex/1",
        "author": f"team {MARKUP}",
        "timestamp": "2026-01-01T00:00:00Z",
        "version": 1,
        "statements": [statement],
    }
    visitor.press("Add VEX document")
    visitor.fill("Name", "team")
    visitor.fill("Document", "{ no json")
    visitor.press("Add document")
    visitor.until("the refusal", lambda: visitor.visible("//*[@role='alert']"))
    assert "400 (Bad Request)" in "".join(visitor.log())
    visitor.fill("Document", json.dumps(document))
    visitor.press("Add document")
    visitor.sees("Saved.", "team")


def change_policy(visitor: Visitor) -> None:
    """A rule is added one condition at a time, previewed and saved. The JSON has the same rule."""
    visitor.press("Policies")
    visitor.inspect("policies")
    visitor.press("Default policy")
    visitor.inspect("policy")
    visitor.press("Add rule")
    visitor.press("Add condition")
    visitor.click("//button[b='Fix']")
    visitor.sees("Block if a finding is high or above and has a fix", "Preview of unsaved changes", "unchanged")
    visitor.inspect("policy-preview")
    save = "//button[starts-with(normalize-space(), 'Save as version')]"
    visitor.click(save)
    visitor.sees("Saved.")
    visitor.press("JSON")
    field = visitor.visible("//textarea[@name='document']")
    document = json.loads(field.get_attribute("value") or "")
    assert {"name": "fix_available", "value": "true"} in document["rule_sets"][0]["rules"][-1]["params"], document
    document["description"] = f"changed in the console {MARKUP}"
    right = json.dumps(document, indent=2)
    document["rule_sets"][0]["rules"][0]["gate"] = "no such gate"
    wrong = json.dumps(document, indent=2)
    for text in (wrong, right):
        field = visitor.visible("//textarea[@name='document']")
        visitor.browser.execute_script("arguments[0].value = arguments[1]", field, text)
        visitor.click(save)
        if text is wrong:
            visitor.until("the line", lambda: visitor.visible("//button[starts-with(normalize-space(), 'Line ')]"))
            visitor.log()
            visitor.inspect("policy-json")
    visitor.sees("Saved.", "changed in the console")
    visitor.click("//nav[@aria-label='Policy']/*[starts-with(normalize-space(), 'Versions')]")
    visitor.sees("From version 2 to 3")
    visitor.inspect("policy-versions")
    visitor.press("Preview a rollback to 2")
    visitor.sees("Preview of unsaved changes")


def overwrite_policy(visitor: Visitor) -> None:
    """A draft outlives a change from another tab, and replaces that change only after a confirmation."""
    save = "//button[starts-with(normalize-space(), 'Save as version')]"
    first = visitor.browser.current_window_handle
    tabs = []
    for label in ("Copy rule 1", "Copy rule 2"):
        visitor.browser.switch_to.new_window("tab")
        tabs.append(visitor.browser.current_window_handle)
        visitor.open("/console/policies")
        visitor.press("Default policy")
        visitor.click(f"//button[@aria-label='{label}']")
        visitor.sees("Unsaved changes", "unchanged")
    visitor.click(save)
    visitor.sees("Saved.")
    visitor.browser.close()
    visitor.browser.switch_to.window(tabs[0])
    visitor.click(save)
    visitor.sees("Your draft was not saved", "before these changes", "Unsaved changes", "unchanged")
    assert visitor.browser.execute_script("return scrollY") == 0, "the message is scrolled out of view"
    visitor.log()
    visitor.inspect("policy-conflict")
    visitor.press("Overwrite with my draft")
    visitor.until("the confirmation", lambda: visitor.browser.switch_to.alert).accept()
    visitor.sees("Saved.")
    visitor.browser.close()
    visitor.browser.switch_to.window(first)


def kind_of(page: str) -> tuple[str, int]:
    """What kind of page it is: one application looks like another."""
    parts = page.split("?")[0].strip("/").split("/")
    return "/".join(parts[1:2] + parts[3:]), len(parts)


def is_page(link: str) -> bool:
    return link.startswith("/console/") and "/download/" not in link and "/export/" not in link


def menu_pages(visitor: Visitor) -> list[str]:
    """Returns every section, and the pages that its heading or the settings menu links to."""
    pages = visitor.links(".side > ul > li > a")
    for section in list(pages):
        visitor.open(section)
        pages += [link for link in visitor.links(".settings-menu a, .head a") if is_page(link) and "?" not in link]
    return list(dict.fromkeys(pages))


def look_everywhere(visitor: Visitor, registry: str, image: str, password: str, nowhere: str) -> None:
    """An image whose texts are markup and formulas, whatever else can be named so, and every page with all
    of them."""
    visitor.press("Assets")
    visitor.press("Add")
    visitor.click("//button[.//b='Add image']")
    visitor.fill("Image", f"{registry}/team/odd:1")
    visitor.click("//dialog//button[normalize-space()='Add image']")
    visitor.sees("Findings by origin")
    odd = visitor.browser.current_url.removeprefix(visitor.url)
    digests = [unquote(page.rsplit("/", 1)[-1]) for page in (odd, image)]
    fill(Api(visitor.url, password), digests[0], f"{registry}/team/odd:1", digests[1], nowhere)
    for tab in TABS:
        visitor.open(f"{odd}/{tab}")
        visitor.inspect(f"image-{tab}")
    visitor.press("Build history")
    visitor.sees("docker_history")
    visitor.inspect("image-raw-history")
    visitor.open(f"{odd}/packages?q=kedge-demo-web")
    visitor.click("//tr[contains(., 'HYPERLINK')]//a[normalize-space()='Why?']")
    visitor.sees("Required by", "required by odd-shop", "top-level package")
    visitor.inspect("image-package")
    asked = ["search?q=kedge", "vulnerabilities?exploited=yes", "packages?q=kedge-demo-web"]
    pages = [*menu_pages(visitor), *(f"/console/{page}" for page in asked)]
    kinds = {kind_of(page) for page in pages} | {kind_of(f"{odd}/{tab}") for tab in ("", "vulnerabilities/x")}
    for page in pages:
        visitor.open(page)
        name = page.removeprefix("/console/")
        visitor.inspect(name.split("?")[0].replace("/", "-")[:40] or "overview")
        assert name not in SHOWN or MARKUP in visitor.text(), f"{name} does not show what there is"
        # Grows while it is gone through: tabs, and one of each kind of thing that a table leads to.
        for found in visitor.links(".tabs a, #main tbody a"):
            if is_page(found) and kind_of(found) not in kinds:
                kinds.add(kind_of(found))
                pages.append(found)


def open_operation(visitor: Visitor, name: str) -> None:
    visitor.click(f"//details[.//a[normalize-space()='{name}']]/summary")
    visitor.press(name)


def try_the_api(visitor: Visitor) -> None:
    """A question, and a change that is asked about first."""
    visitor.press("Settings")
    visitor.press("API browser")
    open_operation(visitor, "GET /kedge/v1/images")
    visitor.fill("text", "team/odd")
    visitor.press("Send")
    visitor.sees("200 OK", "team/odd:1", "?text=team%2Fodd")
    visitor.inspect("api-answer")
    open_operation(visitor, "POST /v2/applications")
    visitor.fill("Body", json.dumps({"name": "tried", "description": MARKUP}))
    visitor.press("Send")
    visitor.until("the question", lambda: visitor.browser.switch_to.alert).accept()
    visitor.sees("application_id", MARKUP)
    visitor.inspect("api-change")


def switch_account(visitor: Visitor) -> None:
    visitor.open("/console/access")
    visitor.press("Add account")
    visitor.fill("Name", "second")
    visitor.click("//dialog//button[normalize-space()='Add account']")
    visitor.sees("second")
    visitor.click("//tr[contains(., 'second')]//button[normalize-space()='Switch to account']")
    visitor.visible("//summary[@class='account'][contains(., 'second')]")
    visitor.open("/console/access")
    visitor.press("Add user")
    visitor.fill("Username", "carol")
    visitor.fill("Password", "x7#Kq9!vTz2m")
    visitor.inspect("add-user")
    visitor.click("//dialog//button[normalize-space()='Add user']")
    visitor.sees("read-only in second")
    visitor.click("//summary[@class='account']")
    visitor.press("Switch to admin")
    visitor.visible("//summary[@class='account'][contains(., 'admin')]")
    visitor.press("Assets")
    visitor.sees("team/app")


def main() -> None:
    registry, url, first, other = sys.argv[1:5]
    pictures = Path(sys.argv[5]) if len(sys.argv) > 5 else None
    if pictures:
        pictures.mkdir(parents=True, exist_ok=True)
    password = f"{os.environ['KEDGE_ADMIN_PASSWORD']}-own"
    with tempfile.TemporaryDirectory() as downloads, closed_port() as held:
        nowhere = f"127.0.0.1:{held.getsockname()[1]}"
        visitor = Visitor(url, pictures, Path(downloads))
        try:
            question = "which images have a CVE, and which of them may run"
            with visitor.path(f"from the first page of an empty node to {question}"):
                image = first_steps(visitor, os.environ["KEDGE_ADMIN_PASSWORD"], registry)
                find(visitor)
            with visitor.path(f"from the Overview page to {question}"):
                visitor.open("/")
                find(visitor)
            filter_findings(visitor)
            triage(visitor)
            accept(visitor, image)
            add_document(visitor)
            change_policy(visitor)
            overwrite_policy(visitor)
            look_everywhere(visitor, registry, image, password, nowhere)
            try_the_api(visitor)
            switch_account(visitor)
            os.kill(int(first), signal.SIGKILL)
            visitor.url = other
            visitor.reaches("/console/assets", "team/app")
            visitor.click("//summary[@class='user']")
            visitor.press("Sign out")
            visitor.sees("Sign in to kedge")
            print(f"browser: {visitor.looked_at} pages, nothing to object")
        finally:
            visitor.browser.quit()


if __name__ == "__main__":
    main()
