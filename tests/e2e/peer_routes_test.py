#!/usr/bin/env python3
"""Routes between two sites on one flat network: subsets, an ingress, wrong names and transparent capture.

    peer_routes_test.py BUILD-FOLDER

East is one server. West is a server and an agent with a partial catalog, on which the callers run.
"""

import atexit
import json
import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

from echo_clients import eventually, rejected
from harness import expect, run
from mesh import MeshHost, run_steps
from sites import peer

WEB_USER = 4001
API_PORT, LEDGER_PORT, PLAIN_PORT, INGRESS_PORT = 8080, 8090, 8091, 8443
LISTED, UNLISTED = "10.77.0.0/25", "10.77.0.200"
# python3 -c PAGES PORT=TEXT...
PAGES = """
import http.server, sys, threading
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(self.server.text)))
        self.end_headers()
        self.wfile.write(self.server.text)
class Server(http.server.ThreadingHTTPServer):
    def server_bind(self):  # without a reverse lookup
        self.socket.bind(self.server_address)
for port, text in (word.split("=") for word in sys.argv[1:]):
    server = Server(("", int(port)), Page)
    server.text = text.encode()
    threading.Thread(target=server.serve_forever).start()
"""
EAST = f"""services:
  - {{name: api, port: {API_PORT}, protocol: http}}
  - {{name: shop, id: shop-1, port: 8001, protocol: http, meta: {{version: "1"}}}}
  - {{name: shop, id: shop-2, port: 8002, protocol: http, meta: {{version: "2"}}}}
  - {{name: queue, id: queue-1, port: 8001, meta: {{version: "1"}}}}
  - {{name: queue, id: queue-2, port: 8002, meta: {{version: "2"}}}}
  - {{name: secret, port: 8003}}
"""
WEB = f'services: [{{name: web, port: 7000, process: {{user: "{WEB_USER}"}}}}]'


def contains(text, *parts):
    expect(all(part in text for part in parts), f"{parts} not in:\n{text}")


def apply(host, entries, *flags):
    path = Path(host.host.path("policy.json"))
    path.write_text(json.dumps(entries))
    return host.ctl("apply", "-f", str(path), *flags)


def resolver(name, **fields):
    return {"kind": "service-resolver", "name": name, **fields}


def versions(name, default):
    subsets = {f"v{number}": {"filter": f"Service.Meta.version == {number}"} for number in (1, 2, 3)}
    return resolver(name, default_subset=default, subsets=subsets)


def warnings(host):
    return "\n".join(f"{row['What']}; {row['Fix']}" for row in host.http.json("/v1/mesh/doctor")["Findings"]
                     if row["Check"] in ("peering", "exports", "gateways") and row["Level"] != "ok")


class PeerRoutes:
    def __init__(self, network, programs):
        self.hosts = self.east, self.west, self.app = [MeshHost(host, programs) for host in network.hosts]
        # A host's own /sys hides the machine's control groups.
        groups = tempfile.mkdtemp(prefix="peer-routes-groups-")
        atexit.register(os.rmdir, groups)
        run(["mount", "-t", "cgroup2", "cgroup2", groups])
        atexit.register(run, ["umount", groups])
        self.cgroup_flag = ["--cgroup-dir", groups]

    def steps(self):
        return [self.start, self.default_subset, self.moving_peers, self.ingress, self.unexported_failover,
                self.misspelled_export, self.capture_on_request, self.capture_stays_in_bounds,
                self.capture_settings]

    def get(self, address):
        """The status and the page, as web in west gets them."""
        page = self.app.curl(f"http://{address}/", "-w", "\n%{http_code}", check=False, user=WEB_USER)[1]
        body, _, status = page.rpartition("\n")
        return int(status), body

    def await_page(self, address, page):
        eventually(f"{address} returns {page}", lambda: self.get(address) == (200, page))

    def expect_only(self, address, page):
        """One curl makes 20 requests, each on a new connection."""
        self.await_page(address, page)
        pages = self.app.curl(f"http://{address}/[1-20]", "-H", "Connection: close", "-w", "\n",
                              user=WEB_USER)[1]
        expect(Counter(pages.split()) == {page: 20}, f"{address} returned {Counter(pages.split())}")

    def captured(self):
        lines = Path(self.app.host.path("run", "registered")).read_text().splitlines()
        return dict(line.split() for line in lines if line[0].isdigit())

    def start(self):
        self.east.add_service_file("services", EAST)
        self.west.add_service_file("ledger", f"services: [{{name: ledger, port: {LEDGER_PORT}}}]")
        self.app.add_service_file("web", WEB)
        self.east.host.start([sys.executable, "-c", PAGES, f"{API_PORT}=api", "8001=v1", "8002=v2"], "pages")
        self.west.host.run(["ip", "addr", "add", f"{UNLISTED}/24", "dev", "eth0"])
        self.west.host.start([sys.executable, "-c", PAGES, f"{LEDGER_PORT}=ledger", f"{PLAIN_PORT}=plain"],
                             "pages")
        self.east.be_first()
        self.west.be_first("allow")
        self.west.use_subscriptions()
        self.app.join(self.west.ctl("token", "join").strip())
        self.app.start_steer(*self.cgroup_flag)
        self.app.start_daemon("agent")
        peer(self.east, self.west, [])
        apply(self.east, [versions("shop", "v1"), versions("queue", "v1")])
        self.east.ctl("peer", "export", "west", "api", "shop", "queue")
        for service in ("api", "shop", "queue"):
            self.east.ctl("intentions", "allow", "peer/west/web", service)
        self.await_page("api.east.mesh", "api")

    def default_subset(self):
        apply(self.west, [
            resolver("store", redirect={"service": "shop", "peer": "east"}),
            resolver("outlet", failover={"*": {"targets": [{"service": "shop", "peer": "east"}]}}),
            resolver("preview", redirect={"service": "shop", "service_subset": "v2", "peer": "east"})])
        for address in ("shop.east.mesh", "store.mesh", "outlet.mesh", "queue.east.mesh:8001"):
            self.expect_only(address, "v1")
        self.expect_only("preview.mesh", "v2")
        self.expect_only("shop-2.shop.virtual.east.mesh:8002", "v2")
        for host, words in ((self.app, ("web", "peer/east/shop")), (self.app, ("web", "store", "--probe")),
                            (self.east, ("peer/west/web", "shop"))):
            explanation = host.ctl("explain", *words)
            expect("shop-1" in explanation and "shop-2" not in explanation, explanation)

    def moving_peers(self):
        splitter = {"kind": "service-splitter", "name": "shop", "splits": [
            {"weight": 0, "service_subset": "v1"}, {"weight": 100, "service_subset": "v2"}]}
        contains(apply(self.east, [splitter], "--diff"),
                 "does not affect peer west, whose calls go to the default subset v1")
        apply(self.east, [splitter])
        self.expect_only("shop.east.mesh", "v1")
        contains(apply(self.east, [versions("shop", "v2")], "--diff"),
                 "calls from peer west go to the default subset v2")
        apply(self.east, [versions("shop", "v2")])
        for address in ("shop.east.mesh", "store.mesh", "outlet.mesh"):
            self.expect_only(address, "v2")

        apply(self.east, [versions("shop", "v3")])
        eventually("an empty default subset gets no calls", lambda: self.get("shop.east.mesh")[0] == 503)
        contains(self.app.ctl("explain", "web", "peer/east/shop", check=False), "v3.shop", "default_subset")
        apply(self.east, [versions("shop", "v2")])

    def ingress(self):
        def define(service):
            ingress = {"bind": f"0.0.0.0:{INGRESS_PORT}", "service": service}
            edge = {"name": "edge", "ingress": [ingress]}
            self.app.add_service_file("edge", json.dumps({"services": [edge]}))
            self.app.reload()

        def from_outside(*options):
            url = f"http://{self.app.host.address}:{INGRESS_PORT}/"
            return self.east.curl(url, *options, check=False)[1]

        define("api.east")
        eventually("doctor gives the right name", lambda: ": peer/east/api" in warnings(self.app))
        define("peer/east/api")
        eventually("east's intentions apply", lambda: "DENIED" in from_outside())
        self.east.ctl("intentions", "allow", "peer/west/edge", "api")
        eventually("the ingress reaches east", lambda: from_outside() == "api")
        eventually("doctor is content", lambda: not warnings(self.app))

        self.east.ctl("peer", "unexport", "west", "api")
        eventually("explain gives the proxy's reason", lambda: "is not imported (NO_HEALTHY_INSTANCE)" in
                   self.app.ctl("explain", "edge", "peer/east/api", check=False))
        for version in ("--http1.1", "--http2-prior-knowledge"):
            contains(from_outside("-i", version), " 503", "x-meshd-reason: NO_HEALTHY_INSTANCE")
        self.east.ctl("peer", "export", "west", "api")
        eventually("the ingress reaches east again", lambda: from_outside() == "api")

        path = Path(self.west.host.path("gateway.yaml"))
        path.write_text("{kind: ingress-gateway, name: door, listeners: "
                        "[{port: 80, protocol: http, services: [{name: peer/east/api}]}]}")
        contains(rejected(self.west, "apply", "-f", str(path)), "redirect: {service: api, peer: east}")

    def unexported_failover(self):
        def failover(service, **target):
            targets = [{"service": service, "peer": "east", **target}]
            return [resolver("vault", failover={"*": {"targets": targets}})]

        contains(apply(self.app, failover("secret"), "--diff"),
                 "warning: routes to peer/east/secret, but east does not export secret")
        contains(apply(self.app, failover("api"), "--diff"), "peer/east/api, which that peer exports")
        for entries, warning in ((failover("secret"), "east does not export 'secret'"),
                                 (failover("shpo"), "did you mean 'shop'?"),
                                 (failover("shop", service_subset="v9"), "exports no subset 'v9' of shop")):
            apply(self.west, entries)
            for host in (self.west, self.app):
                eventually(f"{host.name} warns: {warning}", lambda: warning in warnings(host))
        apply(self.west, failover("shop", service_subset="v1"))
        eventually("the warning ends", lambda: not warnings(self.west) and not warnings(self.app))

    def misspelled_export(self):
        services = [{"name": name, "consumers": [{"peer": "west"}]} for name in ("api", "secert")]
        exports = {"kind": "exported-services", "name": "default", "services": services}
        preview = apply(self.east, [exports], "--diff")
        expect("warning: exports secert" in preview and "exports api" not in preview, preview)
        command = [self.east.programs.meshctl, "peer", "export", "west", "secert"]
        contains(self.east.host.run([*command, "--address", self.east.socket])[2],
                 "warning: 'secert' is not registered")
        self.east.ctl("intentions", "allow", "peer/west/web", "secert")
        self.east.http.json("/v1/connect/intentions", consistent="")  # doctor's catalog catches up
        contains(warnings(self.east), "'secert' is exported, but not registered (did you mean 'secret'?)",
                 "meshctl peer unexport west secert")
        self.east.ctl("peer", "unexport", "west", "secert")
        eventually("the warning ends", lambda: not warnings(self.east))

    def capture_on_request(self):
        address = f"api.service.east.mesh:{API_PORT}"
        self.app.host.run([self.app.programs.meshctl, "capture", "on", f"user:{WEB_USER}",
                           *self.app.steer_place, *self.cgroup_flag])
        self.east.ctl("intentions", "deny", "peer/west/web", "api")
        eventually("the denial applies", lambda: self.get("api.east.mesh")[0] == 403)
        eventually("local addresses are captured",
                   lambda: f"{self.west.host.address}:{LEDGER_PORT}" in self.captured())
        self.expect_only(address, "api")

        contains(self.west.ctl("peer", "update", "east", "--capture-network", LISTED), LISTED)
        eventually("the denial applies to the address", lambda: self.get(address)[0] == 403)
        self.east.ctl("intentions", "allow", "peer/west/web", "api")
        self.await_page(address, "api")
        self.expect_only(f"{self.east.host.address}:8002", "v1")  # the default subset of queue

    def capture_stays_in_bounds(self):
        """East registers addresses that are not its own. It would deny every call that reached it."""
        claims = {f"{self.west.host.address}:{LEDGER_PORT}": "ledger",
                  f"{self.west.host.address}:{PLAIN_PORT}": "plain", f"{UNLISTED}:{PLAIN_PORT}": "plain"}
        last = "10.77.0.100:9000"
        for address in (*claims, last):
            ip, port = address.split(":")
            self.east.http.put("/v1/agent/service/register",
                               {"ID": address, "Name": "aaa", "Address": ip, "Port": int(port)})
        eventually("east lists them", lambda: len(self.east.http.json("/v1/catalog/service/aaa")) == 4)
        self.east.ctl("peer", "export", "west", "aaa")
        eventually("a service that this host never called is captured", lambda: last in self.captured())
        for address, page in claims.items():
            self.expect_only(address, page)

        self.west.http.put("/v1/agent/service/register",
                           {"Name": "printer", "Address": "10.77.0.100", "Port": 1})
        eventually("a local instance takes the IP address back", lambda: last not in self.captured())

    def capture_settings(self):
        api = f"{self.east.host.address}:{API_PORT}"
        for words, message in ((("update", "east", "--capture-network", "east"), "not a network"),
                               (("update", "east", "--capture-network", "0.0.0.0/0"), "any address"),
                               (("token", "north", "--capture-network", "10.0.0.0/8"), "overlaps"),
                               (("token", "north", "--capture-network", "10.77.0.11"), "overlaps")):
            contains(rejected(self.west, "peer", *words), message)
        contains(self.west.ctl("history", "--kind", "peering"), "CaptureNetworks")
        contains(self.west.ctl("peer", "update", "east", "--max-rows", "5000"), LISTED)
        expect(LISTED not in self.west.ctl("peer", "update", "east", "--capture-network", ""), "not cleared")
        eventually("clearing the networks ends the capture", lambda: api not in self.captured())
        self.west.ctl("peer", "update", "east", "--capture-network", self.east.host.address)
        eventually("one address is captured", lambda: api in self.captured())
        self.west.ctl("peer", "delete", "east", "--yes")
        eventually("deleting the peer ends the capture", lambda: api not in self.captured())
        self.await_page(api, "api")


if __name__ == "__main__":
    run_steps("routes", 3, PeerRoutes, independent=True)
