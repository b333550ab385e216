"""A three-host mesh that runs a small shop, with a failing instance, a denied call and a changed route."""

import contextlib
import json
import os
import re
import signal
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e"))
from harness import PYTHON, expect, wait_until  # noqa: E402
from hosts import Network  # noqa: E402
from mesh import MeshHost, Programs  # noqa: E402
from shared_folders import with_shared_folders  # noqa: E402

# name: hosts, protocol, latency in ms, error share
SERVICES = {"storefront": ("ab", "http", 30, 0), "checkout": ("bc", "http", 45, 0),
            "catalog": ("abc", "http", 8, 0), "cart": ("bc", "http", 4, 0), "search": ("c", "http", 22, 0),
            "payments": ("abc", "http", 80, 0.12), "orders": ("ac", "http", 12, 0),
            "reports": ("b", "http", 5, 0), "postgres": ("c", "tcp", 1, 0), "redis": ("b", "tcp", 1, 0)}
CALLS = [("storefront", "catalog", "GET", "/products/42", 6), ("storefront", "cart", "GET", "/cart", 3),
         ("storefront", "search", "GET", "/search", 2), ("storefront", "checkout", "POST", "/checkout", 1),
         ("checkout", "payments", "POST", "/charges", 3), ("checkout", "orders", "POST", "/orders", 1),
         ("checkout", "cart", "DELETE", "/cart", 1), ("search", "catalog", "GET", "/products", 1),
         ("orders", "postgres", "GET", "/", 2), ("catalog", "postgres", "GET", "/", 2),
         ("cart", "redis", "GET", "/", 2), ("reports", "orders", "GET", "/orders", 2)]
DENIED = ("reports", "orders")
FAILING = ("payments", "c")
UI_SETTINGS = 'ui: {hosts: ["proxy.test:8080"], dashboard_url: "http://grafana.test/d/{{Service.Name}}"}\n'
KEYS = {"config/checkout/limits.json": b'{\n  "max_items": 50,\n  "currency": "EUR"\n}\n',
        "config/checkout/timeout": b"5s", "config/search/synonyms": b"sofa,couch\n",
        "features/new-cart": b"true", "release": b"2.14.0", "assets/logo": bytes(range(256))}


class Shop:
    services, calls = SERVICES, CALLS
    check_interval = "2s"

    def __init__(self, network, programs):
        self.network = network
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.agent = self.hosts[:2]
        self.api = self.server.http
        self.token = ""

    def start(self):
        for host, letter in zip(self.hosts, "abc"):
            self.start_applications(host, letter)
        with open(self.agent.config, "a") as config:
            config.write(UI_SETTINGS)
        self.token = self.server.be_first()["ManagementToken"]
        for source, destination, *_ in self.calls:
            if (source, destination) != DENIED:
                self.set_intention(source, destination, "allow")
        for host in self.hosts[1:]:
            host.enter(self.server)
        for key, value in KEYS.items():
            self.api.put(f"/v1/kv/{key}", value)
        instances = sum(len(hosts) for hosts, *_ in self.services.values())
        wait_until("all instances but one are healthy", lambda: instances - 1 == sum(
            bool(check["ServiceID"]) for check in self.api.json("/v1/health/state/passing")), 60, 0.2)
        self.api.put("/v1/config", {"Kind": "service-resolver", "Name": "catalog", "Subsets": {
            f"v{n}": {"Filter": f"Service.Meta.version == {n}"} for n in (1, 2)}})
        self.split(10, self.token)
        self.split(50, self.create_token("deploy-pipeline", 'service_prefix "" { policy = "write" }'))

    def start_applications(self, host, letter):
        services, plans = [], []
        for port, (name, (hosts, protocol, latency, errors)) in enumerate(self.services.items(), 7000):
            if letter not in hosts:
                continue
            calls = [(bind, call) for bind, call in enumerate(self.calls, 9000) if call[0] == name]
            version = "2" if (name, letter) == ("catalog", "c") else "1"
            services.append({
                "name": name, "port": port, "protocol": protocol, "meta": {"version": version},
                "tags": [f"v{version}", "storage" if protocol == "tcp" else "shop"],
                "checks": [{"http": f"http://127.0.0.1:{port}/health", "interval": self.check_interval,
                            "timeout": "10s", "status": "warning"}],
                "upstreams": [{"name": call[1], "bind": f"127.0.0.1:{bind}"} for bind, call in calls]})
            plans.append({"uid": 50000 + port, "server": [port, latency, errors, (name, letter) != FAILING],
                          "calls": [[bind, *call[2:]] for bind, call in calls if letter == hosts[-1]]})
        host.add_service_file("shop", json.dumps({"services": services}))
        command = [*with_shared_folders(), PYTHON, os.path.join(HERE, "shop_app.py"), json.dumps(plans)]
        host.host.start(command, "shop")

    def set_intention(self, source, destination, action, **fields):
        self.api.put(f"/v1/connect/intentions/exact?source={source}&destination={destination}",
                     {"Action": action, **fields})

    def create_token(self, name, rules):
        self.api.put("/v1/acl/policy", {"Name": name, "Rules": rules})
        token = self.api.put("/v1/acl/token", {"Description": name, "Policies": [{"Name": name}]})
        return json.loads(token)["SecretID"]

    def split(self, percent, token):
        entry = {"Kind": "service-splitter", "Name": "catalog", "Splits": [
            {"Weight": 100 - percent, "ServiceSubset": "v1"}, {"Weight": percent, "ServiceSubset": "v2"}]}
        status, _, body = self.api.call("PUT", "/v1/config", entry, {"X-Consul-Token": token})
        expect(status == 200, f"writing the splitter returned {status}: {body}")

    def sign_in_link(self):
        secret = self.agent.host.path("secret")
        with open(secret, "w") as out:
            out.write(self.token)
        return re.search(r"http\S+", self.agent.ctl("ui", "--secret-file", secret))[0]


@contextlib.contextmanager
def running_shop(build, kind=Shop):
    """Starts the mesh and moves this thread to the agent's host, which has no route out."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Network("shop", 3) as network:
        shop = kind(network, Programs(build))
        shop.start()
        shop.agent.host.run(["ip", "route", "del", "default"])
        shop.agent.host.enter()
        yield shop
