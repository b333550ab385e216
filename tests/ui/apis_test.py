#!/usr/bin/env python3
"""usage: apis_test.py BUILD [SCREENSHOT_FOLDER]

The UI's pages for APIs, consumers and gateway certificates, on one host with Pebble as the CA. Needs root.
"""

import json
import os
import signal
import sys
import time
from pathlib import Path

from browser import Browser
from gateways import certificate_entry
from harness import Http, Steps, expect, wait_until
from hosts import Network
from mesh import MeshHost, Programs
from pebble import HOST, Dns, Pebble, define_gateway, status_of

MARKUP = "<img src=x>"
OPERATIONS = 1200
TEST_SECONDS_MAX = 240
BROKEN_HOST = "old.shop.test"
LIMIT = {"name": "limit", "in": "query", "schema": {"type": "integer"}}
DOCUMENT = {
    "openapi": "3.0.3",
    "info": {"title": f"Pets {MARKUP}", "version": "2.1.0"},
    "servers": [{"url": "/v1"}],
    "paths": {
        **{f"/things/{n}": {"put": {}} for n in range(1, OPERATIONS)},
        "/pets": {"get": {"operationId": "listPets", "parameters": [LIMIT]}},
    },
}
ROUTES = """
kind: jwt-provider
name: corp
issuer: https://127.0.0.1:9
oidc: {client_id: shop, public_client: true}
---
kind: http-route
name: pets
parents: [{name: edge, section_name: internal}]
rules:
  - filters: {openapi: {name: pets, mode: audit}, api_key: partners}
    services: [web]
---
kind: http-route
name: site
parents: [edge]
hostnames: [api.shop.test]
rules:
  - matches: [{path: {match: prefix, value: /old/}}]
    filters: {request_redirect: {status_code: 301, prefix_rewrite: /new/}}
  - {matches: [{path: {match: prefix, value: /admin}}], filters: {login: corp}, services: [web]}
  - filters: {cors: {allow_origins: ["*"]}, compression: {}, max_request_bytes: 1048576}
    services: [web]
---
kind: service-router
name: web
routes:
  - {match: {http: {path_prefix: /docs}}, destination: {request_redirect: {host: docs.test}}}
  - {match: {http: {path_prefix: /v1/}}, destination: {openapi: pets, compression: {}}}
"""


class Apis:
    def __init__(self, edge, token, page):
        self.edge, self.token, self.page = edge, token, page

    def write(self, name, text):
        path = Path(self.edge.host.path(name))
        path.write_text(text)
        return str(path)

    def rows(self, table):
        script = "return [...document.querySelectorAll(arguments[0])].map((row) => row.innerText)"
        found = self.page.run(script, f".table[aria-label='{table}'] tr[aria-rowindex]")
        return [" ".join(row.split()) for row in found]

    def review(self, name):
        self.page.gone(".loading")
        expect(not self.page.count("main img"), "text became markup")
        for theme in ("light", "dark") if sys.argv[2:] else ():
            self.page.set_theme(theme)
            self.page.driver.save_screenshot(os.path.join(sys.argv[2], f"{name}-{theme}.png"))

    def check_accessibility(self):
        violations = self.page.violations()
        expect(not violations, "\n".join(violations))

    def empty_pages_name_their_commands(self):
        self.page.open("apis", "Permission denied", "mesh:read")
        self.page.sign_in(self.token)
        self.page.see("No APIs", "meshctl api import")
        self.review("empty")
        self.page.open("apis?tab=consumers", "No consumers", "meshctl config key")

    def publish(self):
        edge = self.edge
        issuer = Pebble(edge.host, Dns(edge.host)).issuer()
        https = {"port": 443, "protocol": "http"}
        inline = {"certificates": [{"kind": "inline-certificate", "name": "site"}]}
        listeners = [
            {**https, "name": "https", "hostname": HOST, "tls": {"acme": issuer}},
            {**https, "name": "old", "hostname": BROKEN_HOST, "tls": {"acme": "https://127.0.0.1:9/dir"}},
            {**https, "name": "shop", "hostname": "shop.test", "tls": inline},
            {"name": "http", "port": 80, "protocol": "http"},
            {"name": "internal", "port": 8080, "protocol": "http", "hostname": "pets.test"},
        ]
        edge.http.put("/v1/config", certificate_entry(edge.host))
        edge.http.put("/v1/config", {"kind": "api-gateway", "name": "edge", "listeners": listeners})
        edge.ctl("api", "import", self.write("pets.json", json.dumps(DOCUMENT)), "--name", "pets")
        key = edge.ctl("config", "key", "partners", "acme", "--daily", "4", "--monthly", "1000000").strip()
        edge.ctl("config", "key", "partners", "idle", "--rate", "10")
        edge.ctl("config", "key", "staff", "unused", "--daily", "9")
        edge.ctl("apply", "-f", self.write("routes.yaml", ROUTES))
        wait_until("a certificate", lambda: status_of(edge)["State"] == "valid", 90, 0.2)

        def get(path, **headers):
            return Http("127.0.0.1:8080").call("GET", path, headers={"Host": "pets.test", **headers})[0]

        wait_until("the route", lambda: get("/v1/pets") == 401, 30, 0.1)
        test = ["routes", "test", "GET", "/v1/pets", "--to", "edge:8080", "-H", "host:pets.test"]
        wait_until("the contract", lambda: "listPets" in edge.ctl(*test, "-H", f"x-api-key:{key}"), 30, 0.2)
        paths = ["/v1/pets", "/v1/pets", "/v1/pets?limit=x", "/v1/cats", "/v1/pets"]
        statuses = [get(path, **{"X-API-Key": key}) for path in paths]
        expect(statuses == [200, 200, 200, 200, 429], str(statuses))
        expect(Http("127.0.0.1:80").call("GET", "/", headers={"Host": HOST})[0] == 308, "no redirect")

    def the_list_shows_traffic_and_violations(self):
        self.page.open("apis", f"pets Pets {MARKUP} 2.1.0 Partly audit 1,200 5 20% 0% 2")
        self.review("list")
        self.check_accessibility()

    def operations_can_be_searched(self):
        page = self.page
        page.click("pets")
        page.see("GET /pets listPets 4 25% 0% 1", "(no matching operation)", "acme partners 4 of 4")
        expect("unused" not in page.text(), "the page lists another API's consumer")
        expect(len(self.rows("Operations")) < 100, "every operation is rendered")
        self.review("api")
        page.fill("Filter operations", "put /1199")
        page.see("1 matching")
        expect(self.rows("Operations") == ["PUT /things/1199" + " –" * 7], str(self.rows("Operations")))
        self.review("api-filtered")
        self.check_accessibility()
        page.resize(390, 1600)
        self.review("api-phone")
        width = page.run("return document.documentElement.scrollWidth")
        page.resize(1280, 800)
        expect(width <= 390, f"the page is {width} pixels wide on a phone")

    def consumers_show_their_quotas(self):
        self.page.open("apis?tab=consumers", "acme partners 4 of 4 4 of 1,000,000 0 None 5 1")
        self.page.see("idle partners 0 (no quota) 0 (no quota) 0 10/s – –", "unused staff Not enforced")
        self.review("consumers")
        self.check_accessibility()

    def hidden_consumers_are_not_reported_as_absent(self):
        page = self.page

        def switch_to(token):
            page.run("window.signedIn = true")
            page.click("Sign out")
            page.wait("reloading", lambda: not page.run("return window.signedIn"))
            page.sign_in(token)

        body = {"Policies": [{"Name": "builtin/discovery"}]}
        switch_to(json.loads(self.edge.http.call("PUT", "/v1/acl/token", body)[2])["SecretID"])
        for view in ("apis/pets", "apis?tab=consumers"):
            page.open(view, "Consumers are hidden", "mesh:write or acl:read")
            expect("No consumers" not in page.text(), page.text())
        self.review("consumers-hidden")
        switch_to(self.token)
        page.see("acme partners")
        page.check_console(403)

    def certificates_show_expiry_and_errors(self):
        page = self.page
        page.open("overview", "Gateway: order failed")
        self.review("overview")
        page.open("cluster?tab=certificates", f"Valid {HOST} edge Pebble Intermediate", "in 90 days")
        page.see(f"Order failed {BROKEN_HOST}", f"meshctl https renew {BROKEN_HOST}", "Manual in 20 days")
        self.review("certificates")
        self.check_accessibility()

    def routes_show_filters_and_redirects(self):
        page = self.page
        page.open("services/edge?tab=routing", f"https 0.0.0.0:443 HTTP {HOST} Terminated")
        page.see(f"Valid {HOST} ACME", "Valid site inline-certificate shop shop.test")
        page.see("/old/* Redirect (301) to /new/*", "CORSgzip≤ 1 MiB")
        page.see("API keyContract (audit)", "web Login")
        self.review("gateway")
        rows = self.rows("Gateway routes")
        expect([row.split()[0] for row in rows] == ["https"] * 3 + ["http", "internal"], str(rows))
        expect("Redirect (308) to HTTPS" in rows[3], rows[3])
        page.open("services/edge", "Traffic per backend", "req/s")
        self.review("gateway-summary")
        page.open("graph", "edge", "web")
        self.review("graph")
        page.open("services/web?tab=routing", "Redirect to docs.test", "Contractgzip")
        self.review("router")
        page.click("Edit routes")
        page.see("The draft matches what is stored")
        page.click("Close")

    def a_contract_is_never_shown_as_base64(self):
        page = self.page
        data = self.edge.http.json("/v1/config/openapi/pets")["Contract"]["Data"]
        for name, view in (
            ("config", "config?kind=openapi&name=pets"),
            ("history", "history?kind=openapi"),
            ("state", "history?tab=state&at=0s&kind=openapi"),
        ):
            page.open(view, "pets openapi")
            page.run("document.querySelector('.disclosure').click()")
            page.see("2.1.0")
            self.review(name)
            expect(data[:16] not in page.text(), f"{view} shows the contract's data")

    def an_outage_hides_the_figures(self):
        page = self.page
        page.open("apis/pets?q=/pets", "listPets 4", "4 of 4", f"Valid {HOST}")
        page.check_console()
        self.edge.daemon.stop(signal.SIGTERM, 40)
        page.see("Usage is unavailable", "listPets – – – –", "– of 4", f"Last seen valid {HOST}")
        self.review("outage")
        expect(not page.count("main .good"), "the page still shows green")


def main():
    until_midnight = -time.time() % 86400  # daily quotas start again then
    if until_midnight < TEST_SECONDS_MAX:
        time.sleep(until_midnight)
    steps = Steps()
    with Network("apis", 1) as network:
        edge = MeshHost(network.hosts[0], Programs(sys.argv[1]))
        define_gateway(edge, with_backend=True)
        token = edge.be_first()["ManagementToken"]
        edge.ctl("acl", "token", "update", "anonymous")  # removes its permissions
        edge.ctl("intentions", "allow", "edge", "web")
        edge.host.run(["ip", "route", "del", "default"])
        edge.host.enter()
        with Browser() as page:
            test = Apis(edge, token, page)
            for step in (
                test.empty_pages_name_their_commands,
                test.publish,
                test.the_list_shows_traffic_and_violations,
                test.operations_can_be_searched,
                test.consumers_show_their_quotas,
                test.hidden_consumers_are_not_reported_as_absent,
                test.certificates_show_expiry_and_errors,
                test.routes_show_filters_and_redirects,
                test.a_contract_is_never_shown_as_base64,
                test.an_outage_hides_the_figures,
            ):
                if not steps.step(step.__name__.replace("_", " "), step):
                    break
    steps.finish()


if __name__ == "__main__":
    main()
