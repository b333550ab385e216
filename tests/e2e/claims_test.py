#!/usr/bin/env python3
"""Two teams on one host: neither can take the other's listeners, ports or processes.

    claims_test.py BUILD-FOLDER
"""

import json
import os
import pwd
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import PYTHON, expect, wait_until  # noqa: E402
from manager import Adopted, become_subreaper  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

# Serves the number of each port. The path /to/PORT redirects to that port.
APPLICATIONS = """
import http.server, socketserver, threading
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(302 if self.path.startswith("/to/") else 200)
        self.send_header("Location", "http://127.0.0.1:" + self.path[4:])
        self.end_headers()
        self.wfile.write(str(self.server.server_address[1]).encode())
for at in (("", 9000), ("", 9001), ("", 9002), ("127.0.0.1", 25000)):
    threading.Thread(target=socketserver.ThreadingTCPServer(at, Handler).serve_forever).start()
"""
FILES = """services:
- {name: edge, ingress: [{gateway: 0.0.0.0}, {bind: "0.0.0.0:8081", service: pay-api}]}
- {name: pay-file, upstreams: [{name: pay-api, bind: "127.0.0.1:7001"}]}
"""
# Serves its name on each further argument, which is a port or the path of a Unix socket.
NAMED_APPLICATION = """
import http.server, socketserver, sys, threading
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + sys.argv[1].encode())
for at in sys.argv[2:]:
    server = (socketserver.TCPServer(("", int(at)), Handler) if at.isdigit()
              else socketserver.UnixStreamServer(at, Handler))
    threading.Thread(target=server.serve_forever).start()
"""


def upstream(bind, name="ant-app"):
    return {"Upstreams": [{"Name": name, "Bind": bind}]}


class Test:
    def __init__(self, network, programs):
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        self.ip = self.a.host.address
        self.tokens = {}

    def steps(self):
        return [self.start, self.listeners, self.ports, self.processes, self.checks, self.other_hosts,
                self.nomad_jobs, self.legitimate_uses, self.declared_ranges, self.all_listeners,
                self.socket_paths, self.stored_socket_bind, self.late_link, self.late_socket_link,
                self.stored_conflicts]

    def put(self, wanted, path, body, team="ant", host=None):
        status, _, text = (host or self.a).http.call("PUT", path, body, {"X-Consul-Token": self.tokens[team]})
        expect(status == wanted, f"{body}: {status} {text}")

    def register(self, wanted, name="ant-x", host=None, **fields):
        self.put(wanted, "/v1/agent/service/register", {"Name": name, **fields}, name[:3], host)

    def get(self, port):
        return self.a.curl(f"http://127.0.0.1:{port}", check=False)[1]

    def await_port(self, listener, application):
        wait_until(f"{listener} leads to {application}", lambda: self.get(listener) == str(application), 30)

    def serve(self, name, *places, user=None):
        self.a.host.start([PYTHON, "-Ic", NAMED_APPLICATION, name, *map(str, places)], name, user)

    def configure(self, name, **fields):
        self.a.add_service_file(name, json.dumps({"services": [{"name": name, **fields}]}))
        self.a.reload()

    def statuses(self, service):
        return [check["Status"] for check in self.a.http.json(f"/v1/health/checks/{service}")]

    def errors(self, service):
        findings = json.loads(self.a.ctl("doctor", "--json", check=False))["Findings"]
        return " ".join(one["What"] for one in findings if (one["Where"], one["Level"]) == (service, "error"))

    def start(self):
        self.a.host.start(["python3", "-c", APPLICATIONS], "applications")
        self.a.add_service_file("files", FILES)
        self.a.be_first("allow")
        self.a.use_subscriptions()
        for team in ("ant", "pay"):
            rules = "\n".join(
                f'{kind}_prefix "{team}-" {{ policy = "write" }}' for kind in ("service", "node"))
            self.a.http.put("/v1/acl/policy", {"Name": team, "Rules": rules})
            token = self.a.http.put("/v1/acl/token", {"Policies": [{"Name": team}]})
            self.tokens[team] = json.loads(token)["SecretID"]
        self.a.ctl("acl", "mode", "deny")
        listener = {"Port": 8080, "Protocol": "tcp", "Services": [{"Name": "pay-api"}]}
        self.a.http.put("/v1/config", {"Kind": "ingress-gateway", "Name": "edge", "Listeners": [listener]})
        self.b.enter(self.a)
        self.register(200, "ant-app", Port=9001)
        self.register(200, "pay-api", Port=9000, DirectPort=21500, Process={"User": "daemon"})
        self.register(200, "pay-web", **upstream("127.0.0.1:7000", "pay-api"))
        self.register(200, "pay-job", **upstream(self.a.host.path("run", "pay.sock"), "pay-api"))

    def listeners(self):
        os.symlink(self.a.host.path("run"), self.a.host.path("link"))
        for bind in (
            "127.0.0.1:8080",
            "[::]:8080",
            "127.0.0.1:8081",
            "127.0.0.1:7000",
            "0.0.0.0:7000",
            "[::1]:7000",
            "[::ffff:127.0.0.1]:7001",
            "0.0.0.0:21500",
            "0.0.0.0:8301",
            "127.0.0.1:8500",
            self.a.host.path(
                "link",
                "pay.sock")):
            self.register(409, **upstream(bind))
        for port in (21500, 8080, 8303):
            self.register(409, Port=9100, DirectPort=port)
        self.register(403, **upstream("127.0.0.1:9000"))
        for port in (8080, 8081, 7000):
            self.await_port(port, 9000)

    def ports(self):
        for address in (
            "",
            "LocalHost.",
            "127.0.0.2",
            "127.1",
            "::1",
            "0.0.0.0",
            self.ip,
            self.a.name,
                f"{self.a.name}.node.dc1.mesh"):
            self.register(403, Address=address, Port=9000)
        for port in (7000, 8080, 8081, 8500):
            self.register(403, Port=port)
        self.register(403, Ports=[{"Port": 9100}, {"Name": "second", "Port": 9000}])
        self.register(403, Port=9100, TaggedAddresses={"wan": {"Address": self.ip, "Port": 9000}})
        self.register(403, Port=9100, Connect={"SidecarService": {"Proxy": {"LocalServicePort": 9000}}})

    def processes(self):
        for user in ("daemon", str(pwd.getpwnam("daemon").pw_uid)):
            self.register(403, Process={"User": user})
        self.register(200, Process={"User": "nobody"})

    def checks(self):
        for check in ({"HTTP": "http://user:password@localhost:9000/"},
                      {"TCP": f"{self.a.name}:9000"}, {"GRPC": ":9000/health"}):
            self.register(403, Check={**check, "Interval": "1s"})
            self.put(403,
                     "/v1/agent/check/register",
                     {**check,
                      "Interval": "1s",
                      "Name": "probe",
                      "ServiceID": "ant-app"})
        self.register(200, Check={"HTTP": "http://localhost:9001/to/9000", "Interval": "200ms"})
        wait_until("a denied redirect", lambda: "belongs to" in self.a.http.json(
            "/v1/agent/checks")["service:ant-x"]["Output"], 30)

    def other_hosts(self):
        wait_until("the second node", lambda: len(self.b.http.json("/v1/catalog/nodes")) == 2, 30)
        service = {"ID": "ant-y", "Service": "ant-y", "Port": 9000}
        path = "/v1/catalog/register"
        self.put(403, path, {"Node": self.a.name, "SkipNodeUpdate": True, "Service": service}, host=self.b)
        self.put(403, path, {"Node": "ant-node", "Address": self.ip, "Service": service})
        self.put(200, path, {"Node": "ant-node", "Address": "10.77.0.200", "Service": service})
        self.put(403, path, {"Node": "ant-node", "Address": self.ip})
        self.put(403, "/v1/txn", [{"Service": {"Verb": "set", "Node": self.a.name, "Service": service}}])
        self.register(403, host=self.b, Address=self.ip, Port=9000)
        self.register(200, host=self.b, Port=9000)
        self.register(200, "pay-logs", UDPPorts=[{"Port": 5140}])
        wait_until("the UDP port", lambda: self.b.dig("pay-logs.service.mesh"), 30)
        self.register(403, host=self.b, Address=self.ip, UDPPorts=[{"Port": 5140}])

    def nomad_jobs(self):
        job = "_nomad-task-00000000-0000-4000-8000-000000000001-group-g-ant-job-http"
        self.register(200, "ant-caller", **upstream("127.0.0.1:7100", "ant-job"))
        for address in ("", "127.0.0.1"):
            self.register(200, "ant-job", ID=job, Address=address, Port=9002)
            self.await_port(7100, 9002)
            self.register(200, "ant-job", ID=job, Address=address, Port=25000)
            self.await_port(7100, "")
        expect("receive no calls" in self.a.ctl("doctor", "--json", check=False), "doctor is silent")

    def legitimate_uses(self):
        self.register(200, "pay-alias", Port=9000)
        self.register(200, "ant-same", **upstream("127.0.0.1:7000", "pay-api"))
        self.register(409, "ant-same", **upstream("127.0.0.1:7000"))
        for name in ("pay-db", "ant-db"):
            self.register(200, name, Address="10.77.0.201", Port=5432)
        self.register(200, "pay-old", Port=9200, **upstream("127.0.0.1:7200", "pay-api"))
        self.put(200, "/v1/agent/service/deregister/pay-old", None, "pay")
        self.register(200, "ant-new", Port=9200, **upstream("127.0.0.1:7200"))
        self.await_port(7200, 9001)

    def declared_ranges(self):
        self.configure("pay-ftp", port=6100, port_ranges=["6110-6120"], process={"user": "bin"})
        self.register(403, Port=6111)
        self.register(403, **upstream("127.0.0.1:6111"))
        self.register(403, Check={"HTTP": "http://localhost:6111/", "Interval": "1s"})
        wait_until("the reported range",
                   lambda: "6110-6120" in str(self.a.http.json("/v1/catalog/service/pay-ftp")), 30)
        self.put(403, "/v1/catalog/register",
                 {"Node": "ant-other", "Address": self.ip, "Service": {"Service": "ant-z", "Port": 6111}})

    def all_listeners(self):
        checks = [{"CheckID": "http", "HTTP": "http://localhost:6201/", "Interval": "200ms"},
                  {"CheckID": "tcp", "TCP": "127.0.0.1:6201", "Interval": "200ms"}]
        self.register(200, "ant-early", Port=6201, **upstream("127.0.0.1:7301", "ant-early"))
        self.configure("pay-rmi", port=6200, all_listeners=True, process={"user": "sys"})
        self.register(200, "ant-probe", Checks=checks)
        self.register(200, "ant-own", Port=6202, **upstream("127.0.0.1:7302", "ant-own"),
                      Check={"HTTP": "http://localhost:6202/", "Interval": "200ms"})
        self.serve("own", 6202)
        self.await_port(7302, "own")
        self.serve("rmi", 6200, 6201, 6203, user="sys")
        self.await_port(6201, "rmi")
        expect(self.get(7301) != "rmi", "ant reaches pay's listener")
        wait_until("pay keeps its port",
                   lambda: self.a.curl("http://pay-rmi.mesh:6201", check=False)[1] == "rmi", 30)
        for check in ("http", "tcp"):
            wait_until(f"a denied {check} check",
                       lambda: "belongs to" in self.a.http.json("/v1/agent/checks")[check]["Output"], 30)
        wait_until("doctor's error", lambda: "belongs to pay-rmi" in self.errors("ant-early"), 30)
        wait_until("a critical check", lambda: self.statuses("ant-early") == ["critical"], 30)
        advice = self.a.ctl("explain", "ant-app", "ant-early", check=False)
        expect("its port belongs to another service" in advice and "does not resolve" not in advice, advice)
        self.register(200, "ant-moved", Port=6203)
        wait_until("a critical check", lambda: self.statuses("ant-moved") == ["critical"], 30)
        self.register(200, "ant-moved", Port=6204)
        wait_until("the end of the conflict", lambda: self.statuses("ant-moved") == [], 30)
        self.register(200, "pay-metrics", Port=6203, **upstream("127.0.0.1:7303", "pay-metrics"))
        self.await_port(7303, "rmi")

    def socket_paths(self):
        self.configure("pay-puma", socket_path=self.a.host.path("puma", "s"))
        os.symlink("puma", self.a.host.path("alias"))
        for path in ("puma/s", "alias/s", "puma"):
            self.register(409, **upstream(self.a.host.path(path)))

    def stored_socket_bind(self):
        path = self.a.host.path("php.sock")
        self.register(200, "ant-bind", **upstream(path))
        wait_until("ant's socket", lambda: os.path.exists(path), 30)
        self.configure("pay-php", socket_path=path, upstreams=[{"name": "pay-php", "bind": "127.0.0.1:7304"}])
        wait_until("the path is free", lambda: not os.path.exists(path), 30)
        self.serve("php", path)
        self.await_port(7304, "php")
        expect("socket of service pay-php" in self.errors("ant-bind"), "doctor does not blame ant")
        expect(not self.errors("pay-php"), "doctor blames pay")

    def late_link(self):
        """The agent retries both binds together, so the second shows that it has tried the first."""
        os.mkdir(self.a.host.path("stopped"))
        self.configure("pay-stopped", socket_path=self.a.host.path("stopped", "s"))
        binds = [self.a.host.path("late", name) for name in ("s", "t")]
        self.register(200, "ant-late", Upstreams=[{"Name": "ant-app", "Bind": bind} for bind in binds])
        os.symlink("stopped", self.a.host.path("late"))
        wait_until("the second bind", lambda: os.path.exists(binds[1]), 30)
        expect(not os.path.exists(binds[0]), "ant has taken pay's path")

    def late_socket_link(self):
        """Debian's PHP-FPM links its well-known path to the real socket only after it has started."""
        real, link = self.a.host.path("fpm8.sock"), self.a.host.path("fpm.sock")
        self.serve("fpm", real)
        wait_until("pay's socket", lambda: os.path.exists(real), 30)
        os.chown(real, 4001, -1)
        self.configure("pay-fpm", socket_path=link, upstreams=[{"name": "pay-fpm", "bind": "127.0.0.1:7305"}])
        self.register(200, "ant-fpm", **upstream(real))
        os.symlink(real, link)
        self.await_port(7305, "fpm")

    def stored_conflicts(self):
        self.a.add_service_file("later", """services:
- {name: ant-file, upstreams: [{name: ant-app, bind: "127.0.0.1:7001"}]}
- {name: pay-later, port: 9200, upstreams: [{name: pay-api, bind: "0.0.0.0:7200"}]}
""")
        self.a.reload()
        self.await_port(7200, 9000)
        self.register(200, "ant-new", Port=9200, **upstream("127.0.0.1:7200"))
        old = self.a.daemon.process
        self.a.daemon.process = Adopted(self.a.ctl_json("restart")["Main"]["PID"], old.stdout)
        for port in (7001, 7200, 8080):
            self.await_port(port, 9000)
        expect(self.get(7301) != "rmi", "ant reaches pay's listener after a restart")
        self.await_port(7303, "rmi")
        self.await_port(7304, "php")
        findings = json.loads(self.a.ctl("doctor", "--json", check=False))["Findings"]
        found = {(one["Where"], one["Level"])
                 for one in findings if "another listener" in one["What"] or "shares port" in one["What"]}
        expect(found == {("ant-file", "error"), ("ant-new", "error"),
               ("ant-same", "warning"), ("pay-later", "warning")}, found)


become_subreaper()
run_steps("claims", 2, Test, independent=True)
