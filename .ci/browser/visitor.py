"""Somebody with a browser, who reads labels and buttons and knows nothing of the markup."""

import os
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from selenium.common.exceptions import StaleElementReferenceException, TimeoutException
from selenium.webdriver import Chrome, ChromeOptions, ChromeService
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.wait import WebDriverWait

AXE_SCRIPT = Path(os.environ["AXE_SCRIPT"]).read_text()
PATIENCE_S = 60
FLAGS = [
    "--headless=new",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--window-size=1440,900",
]
WIDTHS = (1440, 390)
# What is wider than the page and cannot be scrolled to, and markup that came from a text.
BROKEN = """
  const wide = document.documentElement.scrollWidth - document.documentElement.clientWidth;
  const strange = document.querySelector("img, iframe, script:not([src]), [onerror], [onclick], [style]");
  return [wide > 1 ? `${wide} pixels too wide` : "", strange ? strange.outerHTML.slice(0, 200) : ""].filter(Boolean);
"""
# Describing the elements that pass would take most of the time.
VIOLATIONS = """
  const [options, done] = arguments;
  axe.run({...options, resultTypes: ["violations"]}).then(
    ({violations}) => done(violations.map(({id, nodes}) => `${id}: ${nodes[0].html.slice(0, 200)}`)),
    (error) => done([String(error)]),
  );
"""
# The dark theme changes only colors.
AXE_OPTIONS: dict[str, dict[str, list[str]]] = {"light": {}, "dark": {"runOnly": ["color-contrast"]}}


class Visitor:
    """One browser, and what it saw."""

    def __init__(self, url: str, pictures: Path | None, downloads: Path) -> None:
        options = ChromeOptions()
        for flag in FLAGS:
            options.add_argument(flag)
        if os.geteuid() == 0:
            # Chromium does not start as root with its own sandbox.
            options.add_argument("--no-sandbox")
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        # Named, so that nothing looks for them elsewhere.
        options.binary_location = shutil.which("chromium") or ""
        self.browser = Chrome(options=options, service=ChromeService(shutil.which("chromedriver")))
        self.browser.set_script_timeout(PATIENCE_S)
        behavior = {"behavior": "allow", "downloadPath": str(downloads)}
        self.browser.execute_cdp_cmd("Browser.setDownloadBehavior", behavior)
        self.url = url
        self.pictures = pictures
        self.downloads = downloads
        self.looked_at = 0
        self.clicks = 0
        self.fields = 0
        self.inspecting_s = 0.0

    @contextmanager
    def path(self, name: str) -> Iterator[None]:
        """Prints what a way through the pages takes. The seconds are those of pages and browser, without the
        inspections; a person also reads and types."""
        clicks, fields, began = self.clicks, self.fields, time.monotonic() - self.inspecting_s
        yield
        seconds = time.monotonic() - self.inspecting_s - began
        print(f"browser: {name}: clicks {self.clicks - clicks}, fields {self.fields - fields}, {seconds:.1f} s")

    def open(self, path: str) -> None:
        self.browser.get(self.url + path)

    def until(self, what: str, met: Callable[[], Any]) -> Any:
        """Waits for a condition and gives what it gives."""
        waiting = WebDriverWait(self.browser, PATIENCE_S, poll_frequency=0.1, ignored_exceptions=[Exception])
        try:
            return waiting.until(lambda _: met())
        except TimeoutException:
            raise AssertionError(f"never came: {what}\n{self.text()}") from None

    def reaches(self, path: str, text: str) -> None:
        """Opens a page again and again until it has a text: the server may have to find itself first."""

        def find() -> bool:
            self.open(path)
            return text in self.text()

        self.until(f"{text} on {path}", find)

    def links(self, selector: str) -> list[str]:
        """Where these links lead, without the host."""
        found = self.browser.find_elements(By.CSS_SELECTOR, selector)
        return [(link.get_attribute("href") or "").removeprefix(self.url) for link in found]

    def text(self) -> str:
        # In one call: an element found first may be gone when the page is replaced under it.
        return str(self.browser.execute_script("return document.body?.innerText ?? ''"))

    def sees(self, *texts: str) -> None:
        for text in texts:
            self.until(text, lambda text=text: text in self.text())  # type: ignore[misc]

    def visible(self, path: str) -> WebElement:
        def find() -> WebElement | None:
            found = self.browser.find_elements(By.XPATH, path)
            return next((element for element in found if element.is_displayed()), None)

        element: WebElement = self.until(path, find)
        return element

    def click(self, path: str) -> None:
        """Finds the element again if its page is replaced before the click."""

        def click_visible(_: Chrome) -> bool:
            element = self.visible(path)
            # The driver does not scroll to an element that only the top bar covers.
            self.browser.execute_script("arguments[0].scrollIntoView({block: 'nearest'})", element)
            element.click()
            return True

        waiting = WebDriverWait(self.browser, PATIENCE_S, 0.1, [StaleElementReferenceException])
        waiting.until(click_visible, f"the page kept changing under {path}")
        self.clicks += 1

    def search(self, text: str) -> None:
        """Clicks into the field that every page has, types, and sends it."""
        path = "//input[@data-focus='/']"
        self.click(path)
        self.visible(path).send_keys(text + Keys.ENTER)
        self.fields += 1

    def press(self, label: str) -> None:
        """Presses the button or follows the link with this text."""
        self.click(f"//*[self::button or self::a or self::summary][normalize-space()='{label}']")

    def fill(self, label: str, text: str) -> None:
        field = self.visible(f"//label[starts-with(normalize-space(), '{label}')]//*[self::input or self::textarea]")
        field.clear()
        field.send_keys(text)
        self.fields += 1

    def file(self, name: str) -> str:
        """A file that was downloaded."""
        path = self.downloads / name
        self.until(f"the file {name}", path.exists)
        return path.read_text()

    def inspect(self, name: str) -> None:
        """Nothing that a screen reader would miss, in both themes; nothing cut off, on a phone neither; and
        no word in the browser's log."""
        began = time.monotonic()
        self.browser.execute_script(AXE_SCRIPT)
        for theme, options in AXE_OPTIONS.items():
            media = {"features": [{"name": "prefers-color-scheme", "value": theme}]}
            self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", media)
            found = self.browser.execute_async_script(VIOLATIONS, options)
            assert not found, f"{name}, {theme}: {found}"
            for width in WIDTHS:
                self.look(width, f"{name}-{theme}")
        said = self.log()
        assert not said, f"{name}: {said}"
        self.looked_at += 1
        self.inspecting_s += time.monotonic() - began

    def look(self, width: int, name: str) -> None:
        size = {"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": False}
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
        broken = self.browser.execute_script(BROKEN)
        if self.pictures:
            self.browser.save_screenshot(str(self.pictures / f"{name}-{width}.png"))
        self.browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
        assert not broken, f"{name}, {width} pixels: {broken}"

    def log(self) -> list[str]:
        """What the browser had to say since it was asked last."""
        entries = self.browser.get_log("browser")  # type: ignore[no-untyped-call]
        return [entry["message"] for entry in entries]
