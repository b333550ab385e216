"""Headless Chromium, driven by visible text and labels."""

import os
import shutil
import sys

from selenium import webdriver
from selenium.common.exceptions import ElementClickInterceptedException, StaleElementReferenceException
from selenium.webdriver import ActionChains, Keys
from selenium.webdriver.chrome.service import Service

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))
from harness import NODE_MODULES, Failed, expect, wait_until  # noqa: E402

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
         "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
SCOPE = "const scope = document.querySelector('dialog') ?? document.querySelector('main') ?? document.body;"
FIND = SCOPE + """
const [selector, name, row] = arguments;
const find = (root) => [...root.querySelectorAll(selector)].find((each) =>
  (each.ariaLabel ?? (each.labels?.[0] ?? each.querySelector('title') ?? each).textContent).trim() === name
  && each.ariaDisabled !== 'true' && (!row || each.closest('tr, li')?.textContent.includes(row)));
return find(scope) ?? (scope.open ? null : find(document));
"""
# A live update can disable, move or replace an element between finding and activating it. A click that lands
# elsewhere is canceled.
WATCH_CLICK = """
const element = arguments[0];
window.clickIgnored = false;
window.watchClick = (event) => {
  const missed = !element.contains(event.target);
  if (missed) event.preventDefault(), event.stopPropagation();
  window.clickIgnored = missed || element.ariaDisabled === 'true';
};
window.addEventListener('click', window.watchClick, {capture: true, once: true});
"""
END_WATCH = "window.removeEventListener('click', window.watchClick, true); return window.clickIgnored"
AXE = """
axe.run({runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa'], preload: false,
         resultTypes: ['violations']}).then(({violations}) => arguments[0](
  violations.map(({id, nodes}) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`)));
"""


class Browser:
    def __init__(self, base="http://127.0.0.1:8500/ui/"):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else []):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        options.ignore_local_proxy_environment_variables()
        driver = shutil.which("chromedriver")  # without a path, Selenium downloads one and sends statistics
        expect(driver, "chromedriver is missing; see [browser] in scripts/packages")
        self.driver = webdriver.Chrome(service=Service(driver), options=options)
        self.driver.set_script_timeout(120)
        self.run = self.driver.execute_script
        self.base = base
        self.keyboard_only = False
        self.resize(1280, 800)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.quit()

    def resize(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def set_theme(self, theme):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {
            "features": [{"name": "prefers-color-scheme", "value": theme}]})

    def open(self, view, *texts):
        self.driver.get(f"{self.base}#/dc1/{view}")
        self.see(*texts)

    def text(self):
        """The text of the open dialog, or else of the screen."""
        return " ".join(self.run(SCOPE + "return scope.innerText").split())

    def wait(self, what, probe):
        try:
            return wait_until(what, probe, 45, 0.1)
        except Failed as failure:
            raise Failed(f"{failure}; {self.driver.current_url} shows: {self.text()[:1500]}") from None

    def see(self, *texts):
        for text in texts:
            self.wait(f"showing {text!r}", lambda: text in self.text())

    def count(self, selector):
        return self.run("return document.querySelectorAll(arguments[0]).length", selector)

    def gone(self, selector):
        self.wait(f"removal of {selector}", lambda: not self.count(selector))

    def find(self, selector, name, row=None):
        return self.wait(f"enabling {name!r}", lambda: self.run(FIND, selector, name, row))

    def press(self, *keys):
        ActionChains(self.driver).send_keys(*keys).perform()

    def tab_to(self, element):
        for _ in range(150):
            if self.run("return document.activeElement === arguments[0]", element):
                return
            self.press(Keys.TAB)
        raise Failed(f"the Tab key does not reach {element.get_attribute('outerHTML')}")

    def click(self, name, row=None):
        """Activates a button or link. `row` is text in the same table row or list item."""
        def activate():
            element = self.find("a, button, [role=button]", name, row)
            try:
                self.run(WATCH_CLICK, element)
                if self.keyboard_only:
                    self.tab_to(element)
                    self.press(Keys.ENTER)
                else:
                    element.click()
            finally:
                ignored = self.run(END_WATCH)
            return not ignored
        wait_until(f"activating {name!r}", activate, 45,
                   tolerate=(StaleElementReferenceException, ElementClickInterceptedException))

    def fill(self, label, text):
        element = self.find("input, textarea", label)
        if self.keyboard_only:
            self.tab_to(element)
        element.send_keys(Keys.CONTROL, "a", Keys.NULL, text)

    def sign_in(self, token):
        self.click("Sign in")
        self.fill("Or paste an ACL token", token + Keys.ENTER)
        self.find("button", "Sign out")

    def check_console(self, *statuses):
        """Chromium logs every HTTP error status, so a test names those that it provokes."""
        errors = [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] == "SEVERE"
                  and not any(f"status of {status}" in entry["message"] for status in statuses)]
        expect(not errors, f"console errors: {errors[:5]}")

    def violations(self):
        """WCAG A and AA violations, in both themes."""
        if not self.run("return 'axe' in window"):
            with open(os.path.join(NODE_MODULES, "axe-core", "axe.min.js"), encoding="utf-8") as source:
                self.run(source.read())
        found = []
        for theme in ("dark", "light"):
            self.set_theme(theme)
            where = f"{self.driver.current_url} ({theme})"
            found += [f"{where}: {each}" for each in self.driver.execute_async_script(AXE)]
        return found
