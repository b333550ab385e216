#!/usr/bin/env python3
"""Applications that register themselves as Spring does, and the settings that a file gives them.

    self_registration_test.py BUILD-FOLDER
"""

import json
import os
import signal
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, waiter  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

eventually = waiter(30)

# python3 -c APPLICATION PORT...: responds with the port.
APPLICATION = """
import http.server, socketserver, sys, threading
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(self.server.server_address[1]).encode())
for port in sys.argv[1:]:
    threading.Thread(target=socketserver.ThreadingTCPServer(("", int(port)), Handler).serve_forever).start()
"""
SETTINGS = """service_settings:
- {name: orders, process: {user: daemon}, protocol: http, exposure: mesh}
- {name: fixed, port: 8085, exposure: mesh}
"""
REGISTER = "/v1/agent/service/register"


class Test:
    def __init__(self, network, programs):
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.start, self.before_the_registration, self.settings_apply, self.cannot_be_weakened,
                self.reload_and_restart, self.deregistration, self.management_port, self.default_protocol,
                self.the_id_of_a_file]

    def register(self, name, port, host=None, **fields):
        body = {"ID": name, "Name": name, "Address": (host or self.b).host.address, "Port": port,
                "Check": {"TTL": "10m", "Status": "passing"}, **fields}
        status, headers, text = (host or self.b).http.call("PUT", REGISTER, body)
        expect(status == 200, f"{body}: {status} {text}")
        return headers

    def is_open(self, port):
        return self.a.curl(f"http://{self.b.host.address}:{port}/", check=False)[1] == str(port)

    def calls_db(self, user):
        return self.b.curl("http://db.mesh:5432/", check=False, user=user)[1] == "5432"

    def reaches(self, service, port):
        return self.a.curl(f"http://{service}.mesh/", check=False)[1] == str(port)

    def findings(self):
        return json.loads(self.b.ctl("doctor", "--json", check=False))["Findings"]

    def expect_orders(self):
        eventually("orders has its identity", lambda: self.calls_db("daemon"))
        eventually("port 80 leads to orders", lambda: self.reaches("orders", 8080))
        eventually("its port is closed", lambda: not self.is_open(8080))
        expect(not self.calls_db("nobody"), "another user calls as orders")
        expect("service:orders-1" in self.b.http.json("/v1/agent/checks"), "its check is gone")

    def start(self):
        self.a.host.start(["python3", "-c", APPLICATION, "5432"], "db")
        self.b.host.start(["python3", "-c", APPLICATION, "8080"], "orders", user="daemon")
        self.b.host.start(["python3", "-c", APPLICATION, "8081", "8082"], "stock", user="bin")
        self.b.host.start(["python3", "-c", APPLICATION, "2222", "8085"], "others")
        self.b.add_service_file("settings", SETTINGS)
        self.a.be_first()
        self.b.enter(self.a)
        self.register("db", 5432, self.a)
        for service in ("orders", "stock"):
            self.a.ctl("intentions", "allow", service, "db")
            self.a.ctl("intentions", "allow", "db", service)
            self.a.ctl("intentions", "allow", f"node/{self.a.name}", service)
        eventually("the applications listen", lambda: all(map(self.is_open, (8080, 8082, 2222))))

    def before_the_registration(self):
        eventually("orders has its identity", lambda: self.calls_db("daemon"))
        eventually("the listed port is closed", lambda: not self.is_open(8085))
        expect(not self.b.http.json("/v1/agent/services"), "the settings created an instance")
        expect(not self.a.http.json("/v1/catalog/service/orders"), "the catalog has an instance")
        eventually("doctor reports no fault", lambda: not any(
            finding["Level"] == "error" for finding in self.findings()))

    def settings_apply(self):
        self.register("orders", 8080, ID="orders-1")
        self.expect_orders()

    def cannot_be_weakened(self):
        self.register("orders", 2222, ID="orders-2", Check={"TTL": "10m"})
        read = self.b.http.json("/v1/agent/service/orders-1")
        self.b.http.put(REGISTER, {**read, "Process": {"User": "nobody"}, "ExposureExcept": ["0.0.0.0/0"]})
        expect(self.b.http.json("/v1/agent/service/orders-1") == read, "the registration changed a setting")
        self.expect_orders()
        eventually("doctor reports the open port",
                   lambda: "its file does not list this port" in self.b.ctl("doctor", check=False))
        expect(self.is_open(2222), "a registration closed another application's port")
        self.b.http.put("/v1/agent/service/deregister/orders-2")

    def reload_and_restart(self):
        self.b.remove_service_file("settings")
        self.b.reload()
        expect("Process" not in self.b.http.json("/v1/agent/service/orders-1"), "the process rule remains")
        eventually("the ports open", lambda: self.is_open(8080) and self.is_open(8085))
        self.b.add_service_file("settings", SETTINGS)
        self.b.reload()
        self.expect_orders()
        self.b.daemon.stop(signal.SIGTERM, 40)
        self.b.start_daemon("agent")
        expect(not self.is_open(8080), "the restart opened the port")
        self.expect_orders()

    def deregistration(self):
        self.b.http.put("/v1/agent/service/deregister/orders-1")
        eventually("the catalog has no instance", lambda: not self.a.http.json("/v1/catalog/service/orders"))
        expect(self.calls_db("daemon"), "a stopping application lost its identity")
        expect(not self.is_open(8080), "the deregistration opened the port")

    def management_port(self):
        self.register("stock-management", 8082, Tags=["management"])
        self.register("stock", 8081)
        eventually("stock has its identity", lambda: self.calls_db("bin"))

    def default_protocol(self):
        for kind, name, fields in (("service-defaults", "stock", {"Protocol": "http"}),
                                   ("proxy-defaults", "global", {"Config": {"protocol": "http"}})):
            eventually("port 80 has no route", lambda: not self.reaches("stock", 8081))
            self.a.http.put("/v1/config", {"Kind": kind, "Name": name, **fields})
            eventually(f"port 80 follows {kind}", lambda: self.reaches("stock", 8081))
            self.a.ctl("config", "delete", kind, name)

    def the_id_of_a_file(self):
        self.b.remove_service_file("settings")
        self.b.add_service_file("orders", "services: [{name: orders, id: orders-1, port: 8080, "
                                          "process: {user: daemon}, protocol: http, exposure: mesh}]")
        self.b.reload()
        warning = self.register("orders", 8080, ID="orders-1").get("x-mesh-warning", "")
        expect("service_settings" in warning, f"the warning is {warning!r}")
        expect(self.b.http.json("/v1/agent/service/orders-1")["Process"] == {"User": "daemon"}, "no rule")
        self.expect_orders()
        self.b.reload()
        self.expect_orders()


if __name__ == "__main__":
    run_steps("selfreg", 2, Test)
