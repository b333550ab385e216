"""Steps of ui_test.py that take a service to default deny: protection, suggestions and denied callers."""

import json

from browser import Keys
from harness import PYTHON, expect, wait_until
from incident import expand_problems, find_action

PORT = 7100
REPORTS_UID = 57007
WILDCARD = "/v1/connect/intentions/exact?source=*&destination=billing"


def start_billing(shop, host):
    """Unlike the shop's applications, this one listens on all addresses."""
    host.host.start([PYTHON, "-m", "http.server", "--directory", host.conf_dir, str(PORT)], "billing")
    host.add_service_file("billing", json.dumps({"services": [{"name": "billing", "port": PORT}]}))
    host.ctl("reload")

    def plans_an_audit():
        status, _, body = shop.api.call("GET", "/v1/mesh/protect?service=billing")
        return status == 200 and b"audit * " in body
    wait_until("the host reports that billing listens", plans_an_audit, 60, 0.2)


def protect_and_undo(shop, page):
    host, monitor = shop.hosts[2], shop.server

    def connects_directly(client):
        return client.curl(f"http://{host.host.address}:{PORT}/", check=False)[0] == 0

    def reports_calls():
        return shop.agent.curl(f"http://billing.mesh:{PORT}/", user=REPORTS_UID, check=False)[0] == 0

    def apply_and_finish(button, text):
        page.click(button)
        page.see(text)
        page.click("Done")
    start_billing(shop, host)
    page.open("services?q=billing", "Open")
    page.open("services/billing?tab=protection", "Direct connections are not observed yet")
    page.click("Observe…")
    page.see("Planned changes")
    expect(shop.api.call("GET", WILDCARD)[0] == 404, "the plan changed the policy")
    apply_and_finish("Apply", "The observation has begun")
    page.wait("listing both callers", lambda: connects_directly(monitor) and reports_calls() and all(
        text in page.text() for text in ("Needs a rule", "direct connection")))
    page.open("intentions?tab=audits", "Audited reports → billing")

    page.open("services/billing?tab=protection")
    page.click("Enforce…")
    page.see("This step cannot be applied yet", monitor.name)
    page.fill("Networks that may still connect directly", monitor.host.address)
    page.see("allow reports → billing")
    apply_and_finish("Apply", "Verified: each test connection from another host was refused")
    expect(not connects_directly(shop.agent), "the port is open")
    expect(connects_directly(monitor) and reports_calls(), "a caller was cut off")
    page.open("services?q=billing", "Protected")
    page.open("intentions?tab=audits", "No audited calls")

    page.open("intentions?q=billing")
    page.click("Edit", row="closes the ports")
    page.fill("Description", "edited")
    page.see(f"also closes the ports, except to {monitor.host.address}")
    for button in ("Save", "Done"):
        page.click(button)
    expect(shop.api.json(WILDCARD)["Protection"]["Stage"] == "protected", "the edit ended the protection")
    page.click("Delete…", row="closes the ports")
    page.see("This intention protects billing")
    page.click("Cancel")

    page.open("services/billing?tab=protection")
    page.click("Undo…")
    page.click("Apply")
    page.see("billing is open", "would deny reports")
    expect(connects_directly(shop.agent) and reports_calls(), "the undo cut off a caller")
    page.find("input", "Continue anyway, even if callers are cut off").click()
    apply_and_finish("Continue", "The protection is undone")
    expect(shop.api.call("GET", WILDCARD)[0] == 404, "the intention remains")
    page.open("services")  # the service's own page would get a 404 from its next request
    host.remove_service_file("billing")
    host.ctl("reload")


def a_denial_marks_the_caller(shop, page):
    wait_until("a problem that offers the allow", lambda: find_action(shop, "reports", "allow"), 90)
    page.open("graph?service=reports")
    for label in ("reports: calls denied", "orders: 2 of 2 healthy"):
        page.find("[role=button]", label)
    expand_problems(page, "reports")
    page.click("Allow reports → orders…")
    page.see("Newly allowed reports → orders", "The record covers")
    page.click("Cancel")


def an_incomplete_record_never_shows_no_effect(shop, page):
    host = shop.hosts[2]
    host.kill()
    wait_until("a gap", lambda: host.name in str(
        shop.api.json("/v1/mesh/flows?service=postgres")["Coverage"]["Gaps"]), 60, 0.2)
    page.open("intentions?q=postgres")
    page.click("Edit", row="catalog")
    page.fill("Description", "affects no recorded call")
    page.see("The record is incomplete", "Unknown: not all callers could be tested")
    page.click("Deny")
    page.see("The record is incomplete", "At least 1 of")
    page.click("Save")
    page.click("Done")
    shop.set_intention("catalog", "postgres", "allow")
    host.start_daemon("agent")


def suggestions_and_http_rules(shop, page):
    page.open("intentions?tab=suggestions&service=payments", "checkout payments All calls")
    page.click("Methods and paths")
    page.see("POST /charges")
    for button in ("Review and apply…", "Save", "Done", "Rules"):
        page.click(button)
    page.click("Edit", row="POST /charges")
    page.fill("Description", "card payments")
    page.click("Save")
    page.click("Done")
    rule = shop.api.json("/v1/connect/intentions/exact", source="checkout", destination="payments")
    expect(rule["Description"] == "card payments" and rule["Permissions"], rule)
    page.open("history?service=payments", "allow → HTTP rules")
    page.open("explain?source=checkout&destination=payments&method=GET&path=/refunds")
    for button in ("Allow…", "Save", "Done"):
        page.click(button)
    page.open("intentions", "allow GET /refunds*; allow POST /charges")
    page.click("Edit", row="card payments")
    page.click("Edit method, path and JWT rules as YAML")
    page.click("Edit")
    page.see("No changes yet")
    page.press(Keys.ESCAPE)
    page.gone("dialog")
