#!/usr/bin/env python3
"""usage: sso_test.py BUILD [SCREENSHOT_FOLDER]

Signs in to the web UI with Chromium and a real OpenID Connect provider, in a namespace with no route out.
"""

import json
import os
import sys

from browser import Browser, Keys
from harness import Steps, expect
from hosts import Network
from mesh import MeshHost, Programs
from oidc_provider import Provider, client

CALLBACK = "http://127.0.0.1:8500/ui/oidc/callback"


def configure(api, provider):
    api.put(
        "/v1/acl/auth-method",
        {
            "Name": "corp",
            "Type": "oidc",
            "DisplayName": "Corp <ID>",
            "Config": {
                "OIDCDiscoveryURL": provider.url,
                "OIDCClientID": "mesh",
                "OIDCClientSecret": "secret",
                "OIDCScopes": ["email", "groups"],
                "AllowedRedirectURIs": [CALLBACK],
                "ListClaimMappings": {"groups": "groups"},
            },
        },
    )
    api.put(
        "/v1/acl/binding-rule",
        {
            "AuthMethod": "corp",
            "Selector": "admins in list.groups",
            "BindType": "policy",
            "BindName": "global-management",
        },
    )
    api.put("/v1/kv/release", b"2.14.0")


def screenshot(page, name):
    if sys.argv[2:]:
        page.driver.save_screenshot(os.path.join(sys.argv[2], f"{name}.png"))


def sign_in(page, user):
    page.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
    page.click("Sign in")
    page.see("Sign in with Corp <ID>")
    screenshot(page, "dialog")
    page.find("button", "Sign in with Corp <ID>").click()
    page.fill("User", user + Keys.ENTER)


def a_user_without_a_role_is_told_why(api, page):
    page.open("kv")
    sign_in(page, "eve")
    page.see("Single sign-on failed", "eve@example.com: no binding rule")
    screenshot(page, "denied")


def a_user_returns_to_the_same_view(api, page):
    sign_in(page, "alice")
    page.find("button", "Sign out")
    page.see("release")
    screenshot(page, "signed-in")
    expect(
        page.run("return document.querySelector('.identity').textContent") == "alice@example.com",
        "the header does not name the user",
    )
    expect(page.driver.current_url == page.base + "#/dc1/kv", f"the address is {page.driver.current_url}")


def signing_out_revokes_the_token(api, page):
    expect(len(api.json("/v1/acl/tokens", authmethod="corp")) == 1, "the login has no token")
    page.find("button", "Sign out").click()
    page.find("button", "Sign in")
    expect(not api.json("/v1/acl/tokens", authmethod="corp"), "the token remains")


def a_callback_from_another_browser_is_rejected(api, page, provider):
    status, _, body = api.call(
        "POST", "/v1/acl/oidc/auth-url", {"AuthMethod": "corp", "RedirectURI": CALLBACK}
    )
    expect(status == 200, body)
    page.driver.get(provider.log_in(json.loads(body)["AuthURL"], "alice"))
    page.see("this tab did not start it")


def main():
    steps = Steps()
    with Network("sso", 1) as network:
        server = MeshHost(network.hosts[0], Programs(sys.argv[1]))
        server.be_first()
        server.host.run(["ip", "route", "del", "default"])
        server.host.enter()
        provider = Provider(
            os.path.dirname(server.host.path("provider")), [client("mesh", "secret", [CALLBACK])]
        )
        server.host.programs.append(provider)
        configure(server.http, provider)
        with Browser() as page:
            for step in (
                a_user_without_a_role_is_told_why,
                a_user_returns_to_the_same_view,
                signing_out_revokes_the_token,
            ):
                steps.step(step.__name__.replace("_", " "), lambda: step(server.http, page))
            steps.step(
                "a callback from another browser is rejected",
                lambda: a_callback_from_another_browser_is_rejected(server.http, page, provider),
            )
            steps.step("the console has no errors", lambda: page.check_console(403, 404))
    steps.finish()


if __name__ == "__main__":
    main()
