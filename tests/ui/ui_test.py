#!/usr/bin/env python3
"""usage: ui_test.py BUILD GROUP_OR_STEP...

Uses the web UI in Chromium against a real mesh, and verifies the results through the API and meshctl.
"""

import contextlib
import gzip
import itertools
import json
import os
import re
import shlex
import signal
import sys

from browser import ActionChains, Browser, Keys
from gateways import gateway_pages
from harness import Daemon, Http, Steps, expect
from incident import INCIDENT_STEPS
from mesh import MeshHost, end, open_port
from operations import OPERATION_STEPS
from protection import (a_denial_marks_the_caller, an_incomplete_record_never_shows_no_effect,
                        protect_and_undo, suggestions_and_http_rules)
from shop import KEYS, running_shop
from sites import peer
from views import visit_dialogs, visit_views

MARKUP = "<img src=x onerror=alert(1)><b>bold</b>"
NGINX = """daemon off; pid {folder}/nginx.pid; events {{}}
http {{ access_log off; server {{ listen 8080; location /x/mesh/ {{
  proxy_pass http://127.0.0.1:8500/;
  proxy_set_header Host $http_host;
  proxy_http_version 1.1;
  proxy_buffering off;
}} }} }}
"""
HOLD_NEXT_WRITE = """
const send = fetch;
window.releaseWrite = null;
window.fetch = async (path, options) => {
  if (options.method) {
    window.fetch = send;
    await new Promise((resolve) => window.releaseWrite = resolve);
  }
  return send(path, options);
};
"""
WIRES_BEHIND_BOXES = """
const boxes = [...document.querySelectorAll('.vertex rect')].map((each) => each.getBoundingClientRect());
const isInside = ({x, y}) =>
  boxes.some((b) => x > b.left + 2 && x < b.right - 2 && y > b.top && y < b.bottom);
return [...document.querySelectorAll('.wire .hit')].filter((path) => Array.from({length: 50}, (_, i) =>
  path.getPointAtLength(path.getTotalLength() * i / 50).matrixTransform(path.getScreenCTM())).some(isInside)
).length;
"""


def static_files(shop, page):
    http = Http("127.0.0.1:8500")
    for path in ("/", "/ui"):
        expect(http.call("GET", path)[1].get("location") == "ui/", f"{path} does not redirect")
    for name in ("", "main.js", "main.css", "icon.svg", "licenses.txt"):
        _, headers, packed = http.call("GET", f"/ui/{name}", headers={"Accept-Encoding": "gzip"})
        expect(gzip.decompress(packed) == http.call("GET", f"/ui/{name}")[2], f"{name}: encodings differ")
        expect("default-src 'none'" in headers["content-security-policy"], f"{name} has no CSP")
        expect(http.call("GET", f"/ui/{name}", headers={"If-None-Match": headers["etag"]})[0] == 304, name)


def unused_files_take_no_heap(shop, page):
    """Searches the memory of an agent that has not served the UI."""
    packed = Http("127.0.0.1:8500").call("GET", "/ui/main.js", headers={"Accept-Encoding": "gzip"})[2]
    samples, found = (packed[100:200], gzip.decompress(packed)[100:200]), []
    process = f"/proc/{shop.hosts[2].daemon.process.pid}"
    with open(f"{process}/maps") as maps, open(f"{process}/mem", "rb", buffering=0) as memory:
        for span, mode, *_ in map(str.split, maps):
            start, stop = (int(address, 16) for address in span.split("-"))
            if mode[0] == "r" and stop - start < 2**28:  # larger mappings are a sanitizer's shadow memory
                with contextlib.suppress(OSError, OverflowError):  # kernel pages cannot be read
                    content = os.pread(memory.fileno(), stop - start, start)
                    found += [mode for sample in samples if sample in content]
    expect(found in (["r--p"], ["r-xp"]), f"expected one read-only copy of the script, found {found}")


def find_the_failing_instance(shop, page):
    page.open("overview", "payments on shop-c", "connection pool exhausted")
    page.click("payments", row="shop-c")
    page.see("2 of 3 instances healthy", "10.77.0.13:7005")
    link = page.find("a", "Dashboard ↗").get_attribute("href")
    expect(link == "http://grafana.test/d/payments", f"the dashboard link is {link}")


def reports_is_allowed(shop):
    return shop.api.json("/v1/connect/intentions/check", source="reports", destination="orders")["Allowed"]


def preview_and_allow(shop, page):
    explained = json.loads(
        shop.agent.ctl("explain", "reports", "orders", "GET", "/orders", "--json", check=False))
    page.see("This call is denied", *(each["What"] for each in explained["Findings"]))
    page.click("Allow…")
    page.see("Newly allowed reports → orders, GET /orders")
    expect(not reports_is_allowed(shop), "the preview changed the policy")
    page.click("Save")
    page.see("in effect on 3 of 3 nodes")
    shop.server.ctl("intentions", "check", "reports", "orders")


def allow_the_denied_call(shop, page):
    page.open("overview")
    page.click("Explain", row="reports → orders")
    preview_and_allow(shop, page)
    page.click("Done")
    page.see("allowed by intention")


def undo_the_route_change(shop, page):
    page.open("overview")
    page.click("Undo…", row="(deploy-pipeline)")
    page.fill("Reason", "too much traffic on v2")
    page.click("Undo change")
    page.gone("dialog")
    page.see("too much traffic on v2")
    weights = [split["Weight"] for split in shop.api.json("/v1/config/service-splitter/catalog")["Splits"]]
    expect(weights == [90, 10], f"the weights are {weights}")


def register_probe(shop, **fields):
    shop.api.put("/v1/agent/service/register", {
        "Name": "probe", "Check": {"CheckID": "probe", "TTL": "1h", "Status": "passing"}, **fields})


def live_updates_show_markup_as_text(shop, page):
    def see_markup():
        page.see(MARKUP)
        expect(not page.count("main img, main b"), "markup became elements")
    page.open("services")
    register_probe(shop, Tags=[MARKUP])
    see_markup()
    page.open("overview", "Failing checks")
    shop.api.put("/v1/agent/check/update/probe", {"Status": "critical", "Output": MARKUP})
    see_markup()
    shop.api.put("/v1/kv/markup", MARKUP)
    page.open("kv?key=markup", "Modify index")
    see_markup()
    page.open("traffic?tab=tap&destination=cart&path=/markup", "Streaming")
    page.wait("tapping a path with markup", lambda: shop.agent.curl(
        "http://127.0.0.1:9001/markup/<b>x</b>", user=57000) and "/markup/%3Cb%3Ex" in page.text())
    shop.api.put("/v1/agent/service/deregister/probe")


def direct_ports_and_library_mode(shop, page):
    agent, allocation = shop.agent, "0b1c2d3e-0000-4000-8000-000000000001"
    agent.add_service_file("ledger", json.dumps({"services": [{
        "name": "ledger", "port": 7100, "direct_port": 21500, "library_mode": True,
        "process": {"user": "daemon"}}]}))
    agent.ctl("reload")
    job = f"_nomad-task-{allocation}-group-app-job-80"
    shop.api.put("/v1/agent/service/register",
                 {"ID": job, "Name": "job", "Check": {"TTL": "1h", "Status": "passing"}})
    page.open("services/job", "Allocation")
    page.click("2 checks")
    page.see(f"Nomad allocation {allocation}")
    page.click("Close")
    page.open("services/ledger", "21500 Passing")
    shown = agent.ctl("services", "show", "ledger")
    expect("DIRECT" in shown and "21500" in shown, shown)
    expect("sidecar-proxy" not in agent.ctl("services", "list"), "meshctl lists the sidecar as a service")
    page.click("Library mode")
    page.see("library mode is not enabled on this host")
    for view, text in (("nodes/shop-b", "21500 Passing"), ("services", "ledger")):
        page.open(view, text)
        expect(not page.count(".table a[href*=sidecar-proxy]"), f"{view} lists the sidecar as a service")
    page.open("services/ledger-sidecar-proxy", "This is the sidecar of ledger")
    shop.api.put(f"/v1/agent/service/deregister/{job}")
    agent.remove_service_file("ledger")
    agent.ctl("reload")


def every_view_and_its_command(shop, page):
    commands = {page.run("return document.querySelector('.page-head code').textContent")
                for _ in visit_views(page)}
    for command in commands:
        if not re.search("SOURCE|FROM", command):
            words = shlex.split(command)[1:]
            words += ["--for", "1s"] if words[0] == "tap" else ["--timeout", "25s"]
            status, out, errors = shop.server.host.run(
                [shop.server.programs.meshctl, *words, "--address", shop.server.socket], check=False)
            expect(status == 0 or (out and not errors), f"{command}: {errors}")


def peers(shop, page):
    shop.network.add_host(len(shop.network.hosts))
    west = MeshHost(shop.network.hosts[-1], shop.server.programs)
    west.be_first()
    west.http.put("/v1/agent/service/register",
                  {"Name": "ledger", "Port": 1, "Protocol": "http", "Tags": [MARKUP]})
    peer(shop.server, west, [])
    west.ctl("peer", "export", "east", "ledger")
    page.open("peers", "Active", "partner")
    page.click("west")
    page.click("peer/west/ledger")
    page.see("Instances of ledger", west.name, MARKUP)

    def call_is_drawn():
        shop.agent.curl("http://ledger.west.mesh/", check=False)
        return "in another cluster" in page.text()
    page.open("graph?service=peer/west/ledger")
    page.wait("the graph has the remote service", call_is_drawn)
    end([west])
    page.open("overview", "Failing peers: west")
    page.open("peers/west", "Failing", "Down")
    shop.server.ctl("peer", "delete", "west", "--yes")
    page.see("Peer not found")


def every_view_behind_nginx(shop, page):
    host = shop.agent.host
    with open(host.path("nginx.conf"), "w") as out:
        out.write(NGINX.format(folder=host.folder))
    host.start(["nginx", "-e", "stderr", "-c", host.path("nginx.conf")], "nginx")
    page.wait("nginx listens", lambda: open_port(host, 8080))
    direct, page.base = page.base, "http://proxy.test:8080/x/mesh/ui/"
    page.driver.get("http://proxy.test:8080/x/mesh/")
    page.click("Sign in")
    page.see("not encrypted")
    expect(not page.count("dialog input"), "a token can be pasted over plain HTTP")
    page.driver.get(shop.sign_in_link().replace(direct, page.base))
    page.find("button", "Sign out")
    visited = [*visit_views(page), *visit_dialogs(page)]
    page.base = direct
    return f"{len(visited)} views and dialogs"


def graph_stays_still(shop, page):
    def read(selector, what):
        return page.run(f"return [...document.querySelectorAll('{selector}')].map((each) => each.{what})")
    page.open("graph", "req/s")
    page.wait("drawing all edges", lambda: page.count(".edge") == len(shop.calls))
    page.click("cart: 2 of 2 healthy")
    page.click("Zoom in")
    places, figures = read(".vertex, .viewport", "getAttribute('transform')"), read(".edge", "innerHTML")
    page.wait("new figures", lambda: read(".edge", "innerHTML") != figures)
    expect(read(".vertex, .viewport", "getAttribute('transform')") == places, "the graph moved")
    expect(page.count(".vertex[aria-pressed=true]") == 1, "the selection was lost")
    page.click("Fit")


def graph_traces_and_groups(shop, page):
    def names(selector):
        script = "return [...document.querySelectorAll(arguments[0])].map((each) => each.textContent)"
        return set(page.run(script, f"{selector} .name"))
    page.open("graph", "2 of 3 healthy")
    page.wait("drawing all edges", lambda: page.count(".edge") == len(shop.calls))
    ActionChains(page.driver).move_to_element(page.find("[role=button]", "search: 1 of 1 healthy")).perform()
    page.wait("highlighting the neighbors", lambda: names(".vertex.neighbor") == {"storefront", "catalog"})
    expect(names(".vertex.on-path") == {"postgres"}, f"also on the path: {names('.vertex.on-path')}")
    page.click("Full screen")
    page.wait("filling the screen", lambda: page.count(".graph-area:fullscreen"))
    page.click("Exit full screen")
    page.gone(":fullscreen")
    page.open("graph?group=*")
    page.wait("grouping by tag", lambda: names(".vertex") == {"shop", "storage"})
    page.click("tag/storage: 2 services")
    page.see("cart → redis")
    page.click("Expand group")
    page.wait("expanding the group", lambda: names(".vertex") == {"shop", "postgres", "redis"})


def a_large_graph_is_traceable(shop, page):
    names = [f"extra-{number}" for number in range(20)]
    for name in names:
        shop.api.put("/v1/agent/service/register", {"Name": name, "Port": 1, "Protocol": "http"})
    page.open("graph")

    def all_are_drawn():
        for name in (name for name in names if f"{name} " not in page.text()):
            shop.agent.curl(f"http://{name}.mesh:1/", check=False)
        return page.count(".dense .vertex") > len(names) + len(shop.services)
    page.wait("drawing all services", all_are_drawn)
    expect(not page.run(WIRES_BEHIND_BOXES), "an edge runs behind a service")
    page.run("document.querySelector('.failing-calls button').click()")  # any: the list changes meanwhile
    page.wait("selecting a failing pair", lambda: page.count(".edge[aria-pressed=true]"))
    for name in names:
        shop.api.put(f"/v1/agent/service/deregister/{name}")


def allow_from_an_edge_and_undo(shop, page):
    page.open("graph")
    page.click("reports → orders: denied")
    preview_and_allow(shop, page)
    page.click("Undo…")
    page.fill("Reason", "a mistake")
    page.click("Undo change")
    page.wait("denying the call again", lambda: not reports_is_allowed(shop))


def long_lists_scroll_and_sort(shop, page):
    for first in range(0, 1000, 100):
        shop.api.put("/v1/txn", [{"KV": {"Verb": "set", "Key": f"many/key-{n:03}"}}
                                 for n in range(first, first + 100)])
    page.open("kv?prefix=many/", "key-000")
    expect(page.count("tr") < 60, "rows outside the view are rendered")
    page.click("Name")
    page.click("Name")
    page.driver.refresh()
    page.see("key-999 key-998")
    page.run("document.querySelector('.table').scrollTop = 1e6")
    page.see("key-001 key-000")
    page.fill("Search key names", "key-50")
    page.see("key-509", "key-500")
    page.resize(390, 800)
    page.open("kv?prefix=many/", "key-049")
    page.click("Show 50 more")
    page.see("key-099")
    page.resize(1280, 800)


def routes_and_canary(shop, page):
    page.open("services/catalog?tab=routing")
    shop.api.put("/v1/config", {"Kind": "service-router", "Name": "catalog", "Routes": [
        {"Match": {"HTTP": {"PathPrefix": "/beta/"}},
         "Destination": {"ServiceSubset": "v2", "RequestHeaders": {"Set": {"x-beta": "Yes"}}}}],
        "Meta": {"OwnerTeam": "Shop"}})
    shop.api.put("/v1/config", {
        "Kind": "service-splitter", "Name": "catalog", "Canary": {"ServiceSubset": "v2", "Interval": "1h"},
        "Splits": [{"Weight": 100, "ServiceSubset": "v1"}, {"Weight": 0, "ServiceSubset": "v2"}]})
    page.see("/beta/* → catalog v2", "95% catalog v1", "Receives 5% of requests", "Baseline")
    page.click("Pause…")
    save(page, "Confirm")
    page.see("Paused", "Waiting for an operator")
    page.click("Edit routes")
    page.fill("Path 1", "/preview/")
    page.click("Continue in YAML")
    text = page.find("textarea", "YAML").get_property("value")
    expect("path_prefix: /preview/" in text and "OwnerTeam: Shop" in text, f"the form's YAML is {text}")
    page.click("Save")
    page.click("Done")
    page.see("/preview/* → catalog v2")
    page.click("Edit split")
    page.fill("Steps (%)", "30, 100")
    page.click("Save")
    path = "/v1/config/service-splitter/catalog"
    page.wait("the restart", lambda: shop.api.json(path).get("CanaryStatus", {}).get("Weight") == 30)
    expect(shop.api.json(path)["Canary"]["Interval"].startswith("1h"), "the form lost a field")
    page.click("Undo…")
    page.fill("Reason", "too fast")
    save(page, "Undo change")
    page.see("Receives 5% of requests")
    page.click("Promote…")
    save(page, "Confirm")
    page.see("Receives 25% of requests")
    page.click("Abort…")
    save(page, "Roll back")
    page.see("Rolled back", "Receives 0% of requests")


def ten_windows(shop, page):
    register_probe(shop)
    first = page.driver.current_window_handle
    for _ in range(10):
        page.driver.switch_to.new_window("window")
        page.open("services?q=probe", "1 of 1 instance")
    # Otherwise this test would pass as soon as a blocking query timed out and freed a connection.
    # One window watches changes, and one may watch problems.
    locks = page.driver.execute_async_script("navigator.locks.query().then(arguments[0])")
    expect(len(locks["held"]) <= 2 and not locks["pending"], f"several windows block: {locks}")
    shop.api.put("/v1/agent/check/fail/probe")
    for window in set(page.driver.window_handles) - {first}:
        page.driver.switch_to.window(window)
        page.see("0 of 1 instance")
        page.driver.close()
    page.driver.switch_to.window(first)


def many_taps(shop, page):
    first, windows = page.driver.current_window_handle, []
    for _ in range(7):
        page.driver.switch_to.new_window("window")
        windows.append(page.driver.current_window_handle)
        sign_in_with_a_link(shop, page)
        page.open("traffic?tab=tap&destination=cart", "GET /cart")

    def see_streaming(*numbers):
        for number, window in enumerate(windows):
            page.driver.switch_to.window(window)
            page.see("Streaming" if number in numbers else "can run 3 taps at a time")
    see_streaming(4, 5, 6)
    page.driver.switch_to.window(windows[0])
    page.click("Resume")
    see_streaming(0, 5, 6)
    for window in windows:
        page.driver.switch_to.window(window)
        page.driver.close()
    page.driver.switch_to.window(first)


def value_of(shop, key):
    return shop.api.call("GET", f"/v1/kv/{key}?raw")[2]


def save(page, button="Save"):
    page.click(button)
    page.gone("dialog")


def key_conflict(shop, page):
    page.open("kv?key=release", "2.14.0")
    page.click("Edit")
    page.fill("Value", "mine")
    shop.api.put("/v1/kv/release", b"theirs")
    page.click("Save")
    page.see("Conflict", "- theirs", "+ mine")
    expect(value_of(shop, "release") == b"theirs", "the other edit was overwritten")
    save(page, "Save anyway")
    expect(value_of(shop, "release") == b"mine", "the edit was not saved")
    page.check_console(409)


def values_flags_and_locks_survive(shop, page):
    session = json.loads(shop.api.put("/v1/session/create", {"Name": "indexer"}))["ID"]
    for number, value in enumerate((KEYS["assets/logo"], b"a\r\nb\n", "\ufeffé😀\n".encode(), b"")):
        key = f"exact/{number}"
        shop.api.put(f"/v1/kv/{key}?flags={2**64 - 3}&acquire={session}", value)
        page.open(f"kv?key={key}", key, "indexer on shop-a")
        page.click("Edit")
        save(page)
        stored = shop.api.json(f"/v1/kv/{key}")[0]
        expect(value_of(shop, key) == value, f"{value} changed")
        expect((stored["Flags"], stored["Session"]) == (2**64 - 3, session), stored)


def create_search_and_delete_a_key(shop, page):
    key = "odd/a b?#%+é"
    page.open("kv")
    page.click("New key")
    page.fill("Key", key)
    page.fill("Value", "created")
    save(page)
    page.open("kv", "Select a key")
    page.fill("Search key names", "b?#")
    page.click(key)
    page.see("created")
    expect(shop.api.json("/v1/kv/odd/?keys") == [key], "the key has another name")
    page.click("Delete…")
    save(page, "Delete")
    expect(shop.api.call("GET", "/v1/kv/odd/?keys")[0] == 404, "the key still exists")
    page.check_console(404)


def entry_errors_and_conflict(shop, page):
    page.open("config?kind=service-splitter&name=catalog", "service_subset: v1")
    page.click("Edit")
    page.fill("YAML", "kind: service-splitter\nname: catalog\nsplits: [{weight: heavy}]")
    page.see("Line 3")
    page.fill("YAML", "kind: service-splitter\nname: catalog\nsplits: [{weight: 100, service_subset: v1}]")
    page.find("button", "Save")
    shop.split(33, shop.token)
    page.click("Save")
    page.see("Conflict", "67", "100")
    path = "/v1/config/service-splitter/catalog"
    expect(len(shop.api.json(path)["Splits"]) == 2, "the other edit was overwritten")
    page.click("Save anyway")
    page.click("Done")
    expect(len(shop.api.json(path)["Splits"]) == 1, "the edit was not saved")
    page.wait("showing the new entry", lambda: "100" in page.run(
        "return document.querySelector('.source').textContent"))
    page.click("Delete…")
    save(page, "Delete")
    expect(shop.api.call("GET", path)[0] == 404, "the entry still exists")
    page.check_console(404)


def intention_conflict(shop, page):
    path = "/v1/connect/intentions/exact?source=cart&destination=redis"
    page.open("intentions")
    page.click("Edit", row="redis")
    page.click("Audit")
    page.fill("Description", "my note")
    page.see("my note", "its calls still succeed")
    page.find("button", "Save")
    shop.set_intention("cart", "redis", "allow", Description="their note")
    page.click("Save")
    page.see("Conflict", "their note")
    expect(not shop.api.json(path).get("Audit"), "the other edit was overwritten")
    page.click("Save anyway")
    page.click("Done")
    expect(shop.api.json(path).get("Audit"), "the edit was not saved")
    page.click("Delete…", row="redis")
    page.see("Denied cart → redis")
    page.click("Delete")
    page.click("Done")
    expect(shop.api.call("GET", path)[0] == 404, "the intention still exists")


def clear_a_description(shop, page):
    shop.set_intention("checkout", "cart", "allow", Description="obsolete note", Meta={"team": "shop"})
    page.open("intentions")
    page.click("Edit", row="obsolete note")
    page.fill("Description", Keys.DELETE)
    page.click("Save")
    page.click("Done")
    rule = shop.api.json("/v1/connect/intentions/exact", source="checkout", destination="cart")
    expect(not rule.get("Description") and rule["Meta"] == {"team": "shop"}, rule)


def simultaneous_acl_edits_and_undo(shop, page):
    path = "/v1/acl/policy/" + json.loads(shop.api.put("/v1/acl/policy", {"Name": "shared"}))["ID"]

    def lose_race(button, name, *texts):
        """Renames the policy between the page's last read and its write."""
        page.run(HOLD_NEXT_WRITE)
        page.click(button)
        page.wait("starting the write", lambda: page.run("return !!window.releaseWrite"))
        shop.api.put(path, {"Name": name})
        page.run("releaseWrite()")
        page.see(*texts)
        expect(shop.api.json(path)["Name"] == name, f"{button} overwrote the other edit")
    page.open("access?tab=policy")
    page.click("shared")
    page.fill("Name", "mine")
    lose_race("Save", "theirs", "Conflict", "- theirs", "+ mine")
    save(page, "Save anyway")
    page.click("Delete…", row="mine")
    lose_race("Delete", "in-use", "Someone else changed this policy")
    page.open("history?kind=policy")
    page.click("Undo…", row="in-use")
    page.fill("Reason", "wrong name")
    lose_race("Undo change", "renamed", "was changed again", "undo those first")
    page.check_console(409)
    rename = shop.api.json(path)["ModifyIndex"]
    shop.api.call("POST", f"/v1/mesh/history/rollback?change={rename}&undo&reason=test")
    save(page, "Undo change")
    expect(shop.api.json(path)["Name"] == "mine", "the change was not undone")
    page.open("access?tab=policy")
    page.click("Delete…", row="mine")
    save(page, "Delete")
    expect(shop.api.call("GET", path)[0] == 404, "the policy still exists")


def grants_and_the_default_action(shop, page):
    page.open("intentions?tab=grants")
    page.click("New grant")
    for label, text in (("Source", "reports"), ("Destination", "orders"), ("Reason", "export")):
        page.fill(label, text)
    save(page, "Grant access")
    expect(reports_is_allowed(shop), "the grant has no effect")
    page.click("Revoke…")
    save(page, "Revoke")
    expect(not reports_is_allowed(shop), "the grant still applies")
    for button in ("Rules", "Change…", "Save", "Done"):
        page.click(button)
    expect(reports_is_allowed(shop), "the default action did not change")


def narrow_token(shop, page):
    page.open("access?tab=policy")
    page.click("New policy")
    page.fill("Name", "search-team")
    page.fill("Rules", 'node_prefix "" { policy = "read" }')
    save(page)
    page.click("search-team")
    page.fill("Rules", 'service "search" { policy = "write" }\n'
                       'key_prefix "config/search/" { policy = "write" }')
    save(page)
    page.click("Tokens")
    page.click("New token")
    page.find("input", "search-team").send_keys(" ")
    page.click("Save")
    page.see("Copy the secret")
    token = re.search(r"[0-9a-f-]{36}", page.text())[0]
    page.click("Done")
    sign_out(page)
    page.sign_in(token)
    for view, text in (("overview", "requires operator:read"), ("graph", "(hidden)"),
                       ("services", "Unknown search Requires node:read"),
                       ("traffic", "(hidden) → search"), ("services/search", "req/s"),
                       ("kv", "config/search/")):
        page.open(view, text)
        page.gone(".loading")
        expect(not re.search("payments|checkout|storefront|catalog", page.text()), f"{view}: {page.text()}")
    for name in ("config/search/", "synonyms", "Edit"):
        page.click(name)
    page.fill("Value", "rug,carpet")
    save(page)
    expect(value_of(shop, "config/search/synonyms") == b"rug,carpet", "the edit was not saved")
    page.open("intentions")
    see_disabled(page, "intention:write")
    shop.api.call("DELETE", "/v1/acl/token/" + json.loads(Http("127.0.0.1:8500").call(
        "GET", "/v1/acl/token/self", headers={"X-Consul-Token": token})[2])["AccessorID"])
    page.open("services", "token was deleted")
    page.sign_in(shop.token)
    page.check_console(403)


def long_and_hidden_keys(shop, page):
    key = "deep/" + "é" * 4000
    shop.api.put("/v1/txn", [{"KV": {"Verb": "set", "Key": key, "Value": "Zm91bmQ="}}])
    rules = 'key_prefix "" { policy = "read" } key_prefix "privé/" { policy = "deny" }'
    shop.api.put("/v1/acl/policy", {"Name": "most-keys", "Rules": rules})
    token = json.loads(shop.api.put("/v1/acl/token", {"Policies": [{"Name": "most-keys"}]}))["SecretID"]
    page.open("kv")
    sign_out(page)
    page.sign_in(token)
    page.open(f"kv?prefix=deep/&key={key}", "found")
    expect(page.run("return document.documentElement.scrollWidth <= innerWidth"), "the key widens the page")
    page.open("kv?prefix=privé/", "lacks permission 'key:read' on \"privé/\"")
    page.open("kv", "deep/")  # the next token would get 404 for that folder, after the console is checked
    sign_out(page)
    page.sign_in(shop.token)
    page.check_console(403, 404)


def sign_out(page):
    page.run("window.signedIn = true")
    page.click("Sign out")
    page.wait("reloading", lambda: not page.run("return window.signedIn"))


def see_disabled(page, reason):
    page.wait("disabling a button", lambda: page.count("[aria-disabled=true]"))
    page.run("document.querySelector('[aria-disabled=true]').focus()")
    page.wait(f"showing {reason!r}", lambda: reason in page.run(
        "return document.activeElement.parentNode.innerText"))
    page.press(Keys.ENTER)
    expect(not page.count("dialog"), "a disabled button works")


def submit_while_the_server_stalls(shop, page):
    page.open("kv")
    page.click("New key")
    page.fill("Key", "after-the-stall")
    shop.server.daemon.process.send_signal(signal.SIGSTOP)
    try:
        page.wait("disabling the button", lambda: page.count("dialog [aria-disabled=true]"))
        page.press(Keys.ENTER)
        page.see("cannot reach a cluster leader")
    finally:
        shop.server.daemon.process.send_signal(signal.SIGCONT)
    save(page)
    expect(shop.api.json("/v1/kv/after-the-stall"), "the key was not saved")
    page.check_console(404, 500)


def servers_down(shop, page):
    page.open("services", "payments")
    shop.server.kill()
    page.see("cannot reach a cluster leader")
    page.driver.refresh()
    page.see("Showing cached data from", "s ago", "2 of 3 instances")
    page.open("services/payments", "connection pool exhausted")
    page.open("overview", "At least", "unhealthy", "No server is reachable")
    expect(not page.count(".tile .status.good"), "cached data is shown as healthy")
    page.open("intentions", "storefront")
    see_disabled(page, "cannot reach a cluster leader")
    shop.server.start_daemon("server")
    page.find("button", "New intention")
    page.check_console(500)


def a_denied_person_gets_a_grant(shop, page):
    person = "person/dave@example.com"
    shop.server.ctl("acl", "token", "create", "--person", person)
    page.open(f"explain?source={person}&destination=orders", "This call is denied", "no host forwards")
    page.click("Allow…")
    page.fill("Reason", "repair")
    expect(not page.count("dialog .notice.warn"), "the person is taken for an unknown service")
    save(page, "Grant access")
    page.see(f"for {person}")
    page.open("intentions?tab=grants", person)
    expect(page.count("td .icon-person") == 1 and not page.count("a[href*=dave]"), "the person has a link")


def empty_graph_names_only_causes_that_apply(shop, page):
    page.wait("reports from all hosts", lambda: not shop.api.json("/v1/mesh/problems")["UnreportedNodes"])
    page.open("graph?service=idle", "No traffic in this period")
    page.wait("omitting the setting", lambda: not re.search(r"remote_diagnostics|0\.1\.0", page.text()))


def drafts_and_typing_mistakes(shop, page):
    key = "config/checkout/limits.json"
    page.open(f"kv?key={key}")
    page.click("Edit")
    page.fill("Value", '{"max_items": }')
    page.see("not valid JSON")
    page.press(Keys.ESCAPE)
    page.click("Keep editing")
    page.gone("[role=alertdialog]")
    expect(page.find("textarea", "Value").get_property("value") == '{"max_items": }', "the draft was lost")
    page.driver.back()
    page.click("Discard")
    page.gone("dialog")
    expect(value_of(shop, key) == KEYS[key], "the discarded draft was saved")
    page.open("intentions")
    page.click("New intention")
    page.fill("Source", "reprots")
    page.see("No service named “reprots”")
    page.click("Use reports")
    page.gone("dialog .notice.warn")
    page.click("Cancel")
    page.click("Discard")
    page.gone("dialog")


def tabs_share_the_session(shop, page):
    first = page.driver.current_window_handle
    page.driver.switch_to.new_window("window")
    page.open("services")
    page.find("button", "Sign out")
    expect(not page.driver.get_cookies() and not page.run("return localStorage.length"), "the token persists")
    sign_out(page)
    page.driver.close()
    page.driver.switch_to.window(first)
    page.find("button", "Sign in")
    page.open("traffic?since=1h")  # a remembered period must not overwrite the link's code
    page.find("button", "1 hour")
    sign_in_with_a_link(shop, page)
    page.check_console(403)


def phone_layout(shop, page):
    page.resize(390, 800)
    try:
        page.open("overview")
        page.click("Menu")
        page.click("Access control")
        page.see("global-management")
        page.gone(".sidebar.open")
        expect(page.count(".table.stacked"), "the rows are not stacked")
        page.open("config?kind=service-splitter&name=catalog", "service_subset")
        expect(page.run("return document.querySelector('.source').getBoundingClientRect().top < innerHeight"),
               "the selected entry is below the list")
        page.open("graph")
        page.click("reports → orders")
        page.see("Tap requests")
        expect(not page.count(".vertex"), "the graph is not a list")
        too_wide = [view for view in visit_views(page)
                    if page.run("return document.documentElement.scrollWidth > innerWidth")]
        expect(not too_wide, f"these views scroll sideways: {too_wide}")
    finally:
        page.resize(1280, 800)


def accessibility(shop, page):
    views = itertools.chain(visit_views(page), visit_dialogs(page))
    found = [each for _ in views for each in page.violations()]
    expect(not found, "\n".join(found))


def switch_to_the_keyboard(shop, page):
    page.keyboard_only = True
    ActionChains(page.driver).key_down(Keys.CONTROL).send_keys("k").key_up(Keys.CONTROL).perform()
    page.press("paym")
    page.see("payments service")
    page.press(Keys.ENTER)
    page.see("2 of 3 instances healthy")


def sign_in_with_a_link(shop, page):
    page.driver.get(shop.sign_in_link())
    page.find("button", "Sign out")
    expect("code" not in page.driver.current_url, "the code stays in the address bar")
    expect(not page.driver.get_cookies() and not page.run("return localStorage.length"), "the token persists")


GROUPS = {
    "journeys": [static_files, find_the_failing_instance, undo_the_route_change, key_conflict,
                 live_updates_show_markup_as_text, drafts_and_typing_mistakes, allow_the_denied_call,
                 a_denied_person_gets_a_grant],
    "views": [every_view_and_its_command, every_view_behind_nginx, graph_stays_still, graph_traces_and_groups,
              allow_from_an_edge_and_undo, long_lists_scroll_and_sort, routes_and_canary, ten_windows,
              many_taps, peers, unused_files_take_no_heap, empty_graph_names_only_causes_that_apply,
              gateway_pages, direct_ports_and_library_mode, a_large_graph_is_traceable,
              submit_while_the_server_stalls, servers_down],
    "editing": [switch_to_the_keyboard, values_flags_and_locks_survive, create_search_and_delete_a_key,
                entry_errors_and_conflict, allow_from_an_edge_and_undo, intention_conflict,
                clear_a_description, simultaneous_acl_edits_and_undo, suggestions_and_http_rules,
                grants_and_the_default_action, narrow_token, long_and_hidden_keys],
    "incident": [*INCIDENT_STEPS, phone_layout, tabs_share_the_session, *OPERATION_STEPS],
    "protection": [protect_and_undo, a_denial_marks_the_caller, an_incomplete_record_never_shows_no_effect],
    "accessibility": [accessibility],
}


def main():
    by_name = {step.__name__: [step] for group in GROUPS.values() for step in group} | GROUPS
    chosen = [step for name in sys.argv[2:] for step in by_name[name]]
    steps = Steps(Daemon.complaints)
    with running_shop(sys.argv[1]) as shop:
        with Browser() as page:
            def run(step):
                outcome = step(shop, page)
                page.check_console()
                return outcome
            for step in [sign_in_with_a_link, *chosen]:
                steps.daemons = [host.daemon for host in shop.hosts]
                steps.step(step.__name__.replace("_", " "), lambda: run(step))
        steps.step("stop the mesh", lambda: end(shop.hosts))
    steps.finish()


if __name__ == "__main__":
    main()
