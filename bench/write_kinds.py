"""The data of a large site and one write of each kind, for write_cost.py."""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from large_catalog import OPERATIONS_PER_TRANSACTION, LargeCatalog

# One large site. Ten times its configuration entries are just below the limit of 4,096.
SIZES = {"routers": 300, "service-defaults": 30, "resolvers": 20, "splitters": 20, "http-routes": 25,
         "intentions": 1000, "instances": 5000, "keys": 5000, "sessions": 100, "ACL policies": 100,
         "ACL tokens": 500, "prepared queries": 90}
EXPORTED_SERVICES = 20  # not scaled, because all exports are one entry
FILL_THREADS = 16

Request = tuple[str, str, Any]


def entry(kind: str, name: str, **fields: Any) -> Request:
    return "PUT", "/v1/config", {"Kind": kind, "Name": name, **fields}


class SiteData:
    """Methods that take `n` return a write that differs from the one for every other n."""

    def __init__(self, api: Any, factor: float) -> None:
        self.api = api
        self.sizes = {name: max(round(size * factor), 1) for name, size in SIZES.items()}
        self.catalog = LargeCatalog(api, self.sizes["instances"], self.sizes["routers"])
        self.created: dict[str, list[str]] = {}  # the IDs that each path has returned

    def send(self, request: Request) -> None:
        method, path, body = request
        status, _, response = self.api.call(method, path, body, timeout=60)
        if status != 200:
            raise RuntimeError(f"{method} {path} returned {status}: {response[:300]!r}")
        if response.startswith(b"{"):
            fields = json.loads(response)
            self.created.setdefault(path, []).append(fields.get("AccessorID", fields.get("ID")))

    def fill(self) -> None:
        self.catalog.fill()
        self.send(entry("proxy-defaults", "global", Config={"protocol": "http"}))
        listener = {"Name": "web", "Port": 8443, "Protocol": "http"}
        self.send(entry("api-gateway", "edge", Listeners=[listener]))
        with ThreadPoolExecutor(FILL_THREADS) as pool:
            list(pool.map(self.send, self.initial_writes()))
        self.send(self.exports(0))

    def initial_writes(self) -> Iterator[Request]:
        for name, write in (("routers", self.router), ("service-defaults", self.defaults),
                            ("resolvers", self.resolver), ("splitters", self.splitter),
                            ("http-routes", self.http_route), ("intentions", self.intention),
                            ("sessions", self.session), ("ACL policies", self.policy),
                            ("ACL tokens", self.token), ("prepared queries", self.query)):
            yield from map(write, range(self.sizes[name]))
        for first in range(0, self.sizes["keys"], OPERATIONS_PER_TRANSACTION):
            yield "PUT", "/v1/txn", [{"KV": {"Verb": "set", "Key": f"settings/{n}", "Value": "dmFsdWU="}}
                                     for n in range(first, first + OPERATIONS_PER_TRANSACTION)]

    def service(self, n: int, among: str = "routers") -> str:
        return self.catalog.service(n % self.sizes[among])

    def router(self, n: int) -> Request:
        route = {"Match": {"HTTP": {"PathPrefix": f"/v{n}/"}},
                 "Destination": {"Service": self.service(n + 1)}}
        return entry("service-router", self.service(n), Routes=[route])

    def defaults(self, n: int) -> Request:
        limits = {"InstanceLevel": {"RequestsPerSecond": n + 1}}
        return entry("service-defaults", self.service(n, "service-defaults"), RateLimits=limits)

    def resolver(self, n: int) -> Request:
        return entry("service-resolver", self.service(n, "resolvers"), RequestTimeout=f"{n + 1}ms",
                     Subsets={"v1": {"Filter": "v1 in Service.Tags"}})

    def splitter(self, n: int) -> Request:
        weight = n % 97 + 1
        splits = [{"Weight": weight}, {"Weight": 100 - weight, "Service": f"spare-{n}"}]
        return entry("service-splitter", self.service(n, "splitters"), Splits=splits)

    def http_route(self, n: int) -> Request:
        rule = {"Matches": [{"Path": {"Match": "prefix", "Value": f"/v{n}/"}}],
                "Services": [{"Name": self.service(n, "http-routes")}]}
        return entry("http-route", f"route-{n % self.sizes['http-routes']}", Rules=[rule],
                     Parents=[{"Kind": "api-gateway", "Name": "edge"}])

    def ingress_gateway(self, n: int) -> Request:
        listener = {"Port": 1024 + n % 60_000, "Protocol": "http", "Services": [{"Name": self.service(0)}]}
        return entry("ingress-gateway", "ingress", Listeners=[listener])

    def sameness_group(self, n: int) -> Request:
        return entry("sameness-group", "partners", Members=[{"Peer": "west"}, {"Peer": f"site-{n}"}])

    def exports(self, n: int) -> Request:
        return entry("exported-services", "default", Services=[
            {"Name": self.service(number), "Consumers": [{"Peer": "west"}]}
            for number in range(EXPORTED_SERVICES + n % 2)])

    def intention_path(self, n: int) -> str:
        return f"/v1/connect/intentions/exact?source=client-{n}&destination={self.service(n)}"

    def intention(self, n: int) -> Request:
        return "PUT", self.intention_path(n), {"Action": "allow"}

    def registration(self, n: int) -> Request:
        service = {"ID": f"added-{n}", "Service": self.service(n), "Port": 1024 + n % 60_000}
        return "PUT", "/v1/catalog/register", {"Node": self.catalog.node(n % 500), "Address": "10.0.0.1",
                                               "SkipNodeUpdate": True, "Service": service}

    def deregistration(self, n: int) -> Request:
        return "PUT", "/v1/catalog/deregister", {"Node": self.catalog.node(n % 500),
                                                 "ServiceID": f"added-{n}"}

    def new_service(self, n: int) -> Request:
        node = {"Node": f"new-{n}", "Address": f"10.99.{n >> 8 & 255}.{n & 255}"}
        return "PUT", "/v1/catalog/register", {**node, "Service": {"Service": f"new-{n}", "Port": 8080}}

    def check(self, n: int) -> Request:
        """Changes services that have subsets at both sizes, because subsets double an agent's work."""
        instance, service = divmod(n, SIZES["resolvers"])
        per_service = self.catalog.instances // self.catalog.services
        number = service + self.catalog.services * (instance % per_service)
        self.catalog.failing ^= {number}
        return "PUT", "/v1/txn", [self.catalog.check(number)]

    def session(self, n: int) -> Request:
        return "PUT", "/v1/session/create", {"Node": self.catalog.node(n % 500), "NodeChecks": []}

    def policy(self, n: int) -> Request:
        return "PUT", "/v1/acl/policy", {"Name": f"policy-{n}", "Rules": f'key "{n}" {{ policy = "read" }}'}

    def token(self, n: int) -> Request:
        return "PUT", "/v1/acl/token", {"ServiceIdentities": [{"ServiceName": self.service(n)}]}

    def query(self, n: int) -> Request:
        return "POST", "/v1/query", {"Name": f"query-{n}", "Service": {"Service": self.service(n)}}

    def deletion(self, created_at: str, method: str = "DELETE", path: str = "") -> Request:
        return method, f"{path or created_at}/{self.created[created_at].pop()}", None


# In the order in which they run. A deletion removes what the kind before it created.
KINDS: dict[str, Callable[[SiteData, int], Request]] = {
    "Router": SiteData.router,
    "Intention": SiteData.intention,
    "Intention deletion": lambda site, n: ("DELETE", site.intention_path(n), None),
    "Registration": SiteData.registration,
    "Deregistration": SiteData.deregistration,
    "New node and service": SiteData.new_service,
    "Node removal": lambda site, n: ("PUT", "/v1/catalog/deregister", {"Node": f"new-{n}"}),
    "Check status": SiteData.check,
    "Service defaults": SiteData.defaults,
    "Resolver": SiteData.resolver,
    "Splitter": SiteData.splitter,
    "HTTP route": SiteData.http_route,
    "Ingress gateway": SiteData.ingress_gateway,
    "Sameness group": SiteData.sameness_group,
    "Export": SiteData.exports,
    "Key": lambda site, n: ("PUT", f"/v1/kv/settings/{n % site.sizes['keys']}", str(n).encode()),
    "Session": SiteData.session,
    "Session end": lambda site, n: site.deletion("/v1/session/create", "PUT", "/v1/session/destroy"),
    "ACL policy": SiteData.policy,
    "ACL policy deletion": lambda site, n: site.deletion("/v1/acl/policy"),
    "ACL token": SiteData.token,
    "ACL token deletion": lambda site, n: site.deletion("/v1/acl/token"),
    "Prepared query": SiteData.query,
    "Prepared query deletion": lambda site, n: site.deletion("/v1/query"),
}
