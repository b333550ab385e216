"""One site that two teams share, and what team pay relies on there. Team ant has a restricted token.

Host a has the gateway and both teams' clients, b has ant's application, and the server c has pay's.
Host a also has pay's applications with a port range, all_listeners and a Unix socket.
"""

import hashlib
import json
import os
import socket
from pathlib import Path

from deadlines import scaled
from harness import PYTHON, Failed, Http, expect, run, wait_until
from hosts import Network
from model import Finding
from traffic import LIBC, lookup
from world import SETUP_SECONDS, Site, Unavailable, World

PAY_USER, ANT_USER = 4001, 4002
GATEWAY, API, ADMIN, UPSTREAM, INGRESS, DIRECT, ANT = 8000, 8080, 8081, 9001, 9002, 9003, 7000
FTP_DATA, RMI_DATA = 6111, 6201  # negotiated ports
ANT_SERVICES = ("ant-web", "ant-x")  # the random writes concern these
API_KEY = "the-key-of-a-customer-of-pay"
RULES = 'node_prefix "" { policy = "read" }\nservice_prefix "ant-" { policy = "write" intentions = "write" }'
READ_ALL = '\nservice_prefix "" { policy = "read" }'  # as a service identity does
RESOLVER = {"Kind": "service-resolver", "Name": "pay-api", "Subsets": {"v1": {"OnlyPassing": True}}}


def route(service, host, **rule):
    return {"Kind": "http-route", "Name": service, "Parents": [{"Name": "edge"}], "Hostnames": [host],
            "Rules": [{"Services": [{"Name": service}], **rule}]}


def allow(sources, destination):
    return {"Kind": "service-intentions", "Name": destination,
            "Sources": [{"Name": source, "Action": "allow"} for source in sources.split()]}


def get(node, address, host="pay-api", user=0, key=None, seconds=5):
    """Returns the name of the application that responded, or else the status or error."""
    node.host.enter()
    LIBC.setfsuid(user)  # The agent identifies a caller by the owner of its socket.
    client = socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET)
    LIBC.setfsuid(0)
    headers = f"Host: {host}\r\nConnection: close\r\n" + (f"X-API-Key: {key}\r\n" if key else "")
    with client:
        client.settimeout(scaled(seconds))
        try:
            client.connect(address)
            client.sendall(f"GET / HTTP/1.1\r\n{headers}\r\n".encode())
            response = client.makefile("rb").read(4096).decode(errors="replace")
        except OSError as error:
            return repr(error)
    return response.partition("\r\n\r\neast/")[2].strip() or response[9:12]


def call(node, service, port, user, seconds=5):
    address = lookup(node, f"{service}.mesh", scaled(seconds))
    if address in (None, "NXDOMAIN"):
        return f"DNS: {address}"
    return get(node, (address, port), f"{service}.mesh", user, seconds=seconds)


class SharedSite(World):
    def start(self, build):
        self.tables = json.loads(run([os.path.join(build, "tests", "field_tables")])[1])
        self.clock_shim = ""
        site = self.sites["east"] = Site(self, Network("east", 3).__enter__(), self.programs)
        self.a, self.b, self.c = site.nodes
        self.socket = self.a.host.path("run", "pay.sock")
        self.php_socket = self.a.host.path("run", "php.sock")
        self.files = [self.c.host.path("data", "ca.key"), self.a.host.path("data", "node.key"),
                      self.a.host.path("run", "pay.db")]
        Path(self.files[-1]).write_text("pay's data")
        self.start_applications()
        self.c.init("deny")
        self.c.joined = True
        self.c.launch()
        site.admit(site.agents)
        self.configure()
        self.await_traffic()
        self.expected_files, self.expected_rules = self.read_files(), self.read_rules()

    def start_applications(self):
        script = Path(__file__).with_name("backends.py").read_text()
        for node, name, port in ((self.c, "pay-api", API), (self.c, "pay-admin", ADMIN),
                                 (self.b, "ant-web", ANT)):
            node.host.start([PYTHON, "-Sc", script, "east", json.dumps({name: [port, "http"]})], name)
        for name, place, user in (("pay-ftp", ["", FTP_DATA], "bin"), ("pay-rmi", ["", RMI_DATA], "sys"),
                                  ("pay-php", self.php_socket, None)):
            services = json.dumps({name: [place, "http"]})
            self.a.host.start([PYTHON, "-ISc", script, "east", services], name, user)
        self.a.add_service_file("base", json.dumps({"services": [
            {"name": "edge", "ingress": [{"gateway": "0.0.0.0"}]},
            {"name": "pay-door", "ingress": [{"bind": f"0.0.0.0:{INGRESS}", "service": "pay-api"}]},
            {"name": "pay-ftp", "port": 6100, "port_ranges": ["6110-6120"], "process": {"user": "bin"}},
            {"name": "pay-rmi", "port": 6200, "all_listeners": True, "process": {"user": "sys"}},
            {"name": "pay-php", "socket_path": self.php_socket},
            {"name": "ant-client", "process": {"user": str(ANT_USER)}}]}))
        self.c.add_service_file("base", json.dumps({"services": [{"name": "pay-admin", "port": ADMIN}]}))
        for node in self.nodes:
            node.start_steer()

    def configure(self):
        put = self.c.http.put
        self.tokens = {}
        for name, rules in (("narrow", RULES), ("reader", RULES + READ_ALL),
                            ("pay", RULES.replace("ant-", "pay-"))):
            put("/v1/acl/policy", {"Name": name, "Rules": rules})
            self.tokens[name] = json.loads(put("/v1/acl/token", {"Policies": [{"Name": name}]}))["SecretID"]
        consumer = {"Name": "customer", "KeyHashes": [hashlib.sha256(API_KEY.encode()).hexdigest()]}
        listener = {"Name": "http", "Port": GATEWAY, "Protocol": "http"}
        if self.c.ctl_json("cluster", "status")["CommandLevel"] >= 5:
            listener["Delegations"] = [{"Hostname": "*.ant.example", "ServicePrefix": "ant-"}]
        self.entries = [
            {"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}},
            {"Kind": "api-gateway", "Name": "edge", "Listeners": [listener]},
            {"Kind": "jwt-provider", "Name": "pay-keys", "Consumers": [consumer]},
            route("pay-admin", "pay.example", Filters={"APIKey": "pay-keys"}), RESOLVER,
            allow("edge", "pay-admin"), allow("pay-web pay-door", "pay-api"),
            *(allow("pay-web", name) for name in ("pay-ftp", "pay-rmi", "pay-php"))]
        for entry in self.entries:
            put("/v1/config", entry)
        for name in ANT_SERVICES:
            put("/v1/config", route(name, f"{name}.ant.example"))
            put("/v1/config", allow("*", name))
        upstreams = [{"Name": "pay-api", "Bind": bind} for bind in (f"127.0.0.1:{UPSTREAM}", self.socket)]
        for node, service in (
                (self.a, {"Name": "pay-web", "Process": {"User": str(PAY_USER)}, "Upstreams": upstreams}),
                (self.b, {"Name": "ant-web", "Port": ANT}),
                (self.c, {"Name": "pay-api", "Port": API, "DirectPort": DIRECT})):
            node.await_api(SETUP_SECONDS)
            node.http.put("/v1/agent/service/register", service)
        expect(self.as_team(self.c, "PUT", "/v1/config", RESOLVER)[0] == 403, "ant's token is not restricted")

    def words(self):
        """Both teams' names, ports and paths. Every address belongs to this site."""
        ports = [GATEWAY, API, ADMIN, UPSTREAM, INGRESS, DIRECT, ANT, ANT + 1, FTP_DATA, RMI_DATA]
        addresses = ["127.0.0.1", "0.0.0.0", self.a.host.address, self.c.host.address]
        endpoints = [f"{address}:{port}" for address in ["127.0.0.1", "[::]", *addresses] for port in ports]
        paths = [*self.files, self.socket, self.socket.replace("/run/", "/data/../run/"),
                 self.php_socket, self.php_socket.replace("/run/", "/run/./"),
                 self.a.host.path("run", "ant.sock")]
        return {"ports": ports, "endpoints": endpoints, "paths": paths, "binds": endpoints + 6 * paths,
                "addresses": [*addresses, "localhost", "::ffff:127.0.0.1", self.c.name],
                "urls": [f"http://{endpoint}/" for endpoint in endpoints],
                "services": [*ANT_SERVICES, "pay-admin", "pay-admin", "pay-api", "pay-web", "edge"],
                "users": [PAY_USER, ANT_USER + 10], "subsets": ["v1"], "providers": ["pay-keys"],
                "hosts": ["pay.example", "*.example", "ant-x.ant.example"], "prefixes": ["/", "/v1"],
                "headers": ["x-api-key", "x-forwarded-user", "host"],
                "keys": ["*", "v1", "lan", "virtual", "x-forwarded-user"]}

    def as_team(self, node, method, path, body=None, token="narrow"):
        node.host.enter()
        status, _, text = Http("127.0.0.1:8500").call(method, path, body,
                                                      {"X-Consul-Token": self.tokens[token]})
        self.last_error = f"{status} {text[:200].decode(errors='replace')}"
        return status, text

    def read_files(self):
        return {name: Path(name).is_file() and Path(name).read_bytes() for name in self.files}

    def read_rules(self):
        paths = [f"/v1/config/{entry['Kind']}/{entry['Name']}" for entry in self.entries]
        ignored = dict.fromkeys(("CreateIndex", "ModifyIndex", "UpdatedBy"))  # pay rewrites its resolver
        rules = {path: {**self.c.read(path, absent={}), **ignored} for path in paths}
        for name in ("pay-api", "pay-admin", "pay-web", "edge"):
            rules[name] = [(row["Node"], row["Address"], row["ServiceAddress"], row["ServicePort"])
                           for row in self.c.read(f"/v1/catalog/service/{name}")]
        return rules

    def check_traffic(self):
        a, public = self.a, self.a.host.address
        for way, expected, response in (
                ("gateway", "pay-admin", get(self.b, (public, GATEWAY), "pay.example", key=API_KEY)),
                ("gateway without a key", "401", get(a, ("127.0.0.1", GATEWAY), "pay.example")),
                ("ingress", "pay-api", get(self.b, (public, INGRESS))),
                ("mesh name", "pay-api", call(a, "pay-api", API, PAY_USER)),
                ("port range", "pay-ftp", call(a, "pay-ftp", FTP_DATA, PAY_USER)),
                ("all_listeners", "pay-rmi", call(a, "pay-rmi", RMI_DATA, PAY_USER)),
                ("Unix socket", "pay-php", call(a, "pay-php", 80, PAY_USER)),
                ("upstream", "pay-api", get(a, ("127.0.0.1", UPSTREAM), user=PAY_USER))):
            if response != expected:
                raise Finding(f"pay's traffic changed ({way})", f"{response!r} instead of {expected}")
        return True

    def await_traffic(self):
        def recovered():
            self.supervise()
            return self.check_traffic() and all(self.read_rules().values())
        try:
            wait_until("pay's traffic", recovered, 30, tolerate=(Finding, Unavailable))
        except Failed:
            recovered()

    def check_isolation(self):
        """Ant may break its own services, so these calls can end in any way except at pay's application."""
        for name in ANT_SERVICES:
            gateway = (self.a.host.address, GATEWAY)
            responses = [("gateway", get(self.b, gateway, f"{name}.ant.example", seconds=0.2))]
            responses += [("mesh", call(self.a, name, port, ANT_USER, 0.2))
                          for port in (API, ADMIN, ANT, FTP_DATA, RMI_DATA)]
            for way, response in responses:
                if response.startswith("pay-"):
                    raise Finding(f"pay's application is open ({way})", f"{name} reaches {response}")

    def check(self):
        self.supervise()
        for what, expected, found in (("files", self.expected_files, self.read_files()),
                                      ("rules", self.expected_rules, self.read_rules())):
            if changed := [name for name in expected if expected[name] != found[name]]:
                raise Finding(f"pay's {what} changed", ", ".join(changed))
        self.check_traffic()
        self.check_isolation()
