"""The planted incidents, and what the problem list must say about each."""

from typing import Callable, NamedTuple


class Incident(NamedTuple):
    name: str
    plant: Callable
    # For each of the first problems, in any order: patterns that its title and cause must all match.
    causes: list
    affected: str  # services that must not be shown as healthy
    commands: tuple = ()  # the beginnings of meshctl commands that must be printed, and are therefore run
    seconds: int = 30  # within which the cause should be named
    clears: int = 240  # seconds within which the list must be empty after the repair
    cut_off: str = ""  # the letter of a host that may lose its server, so that commands must run there
    afterwards: tuple = ()  # commands that must be printed once the earlier ones have removed the cause


def splits(**weights):
    return [{"Weight": weight, "ServiceSubset": subset} for subset, weight in weights.items()]


def bad_version(mesh):
    mesh.configure("service-splitter", "catalog", Splits=splits(v1=50, v2=50))
    mesh.misbehave("catalog-b", status=500)


def two_faults(mesh):
    mesh.misbehave("redis", down=True)
    mesh.misbehave("search", status=500)


def outage_and_unrelated_change(mesh):
    mesh.route("search", RequestTimeout="20s")
    mesh.misbehave("postgres", reset=True)


def denial_and_slow_service(mesh):
    mesh.deny("client", "search")
    mesh.misbehave("payments", delay=0.6)


def circuit_breaker(mesh):
    limits = {"Name": "search", "Limits": {"MaxConcurrentRequests": 1}}
    mesh.configure("service-defaults", "client", UpstreamConfig={"Overrides": [limits]})
    mesh.misbehave("search", delay=1)


def stalled_downloads(mesh):
    mesh.misbehave("postgres", padding=20000)
    mesh.firewall("c", "input", "tcp sport 8303 meta length > 1400 drop")


LISTENER = "listen|refus"
BLOCKED = "8303|reach"
AGENT = "down|failed|stopped|not respond|unreachable"
ABORT = {"Abort": {"HTTPStatus": 503, "Percentage": 60}}
ONE_A_SECOND = {"InstanceLevel": {"RequestsPerSecond": 1, "RequestsMaxBurst": 1}}

INCIDENTS = [
    Incident("a TCP service without a check stops", lambda mesh: mesh.misbehave("redis", down=True),
             [["redis", LISTENER]], "redis catalog web"),
    Incident("a TCP service with a check stops", lambda mesh: mesh.misbehave("postgres", down=True),
             [["postgres", f"check|{LISTENER}"]], "postgres orders web"),
    Incident("a TCP service resets connections", lambda mesh: mesh.misbehave("postgres", reset=True),
             [["postgres", "reset"]], "postgres orders web"),
    Incident("an HTTP service without a check stops", lambda mesh: mesh.misbehave("search", down=True),
             [["search", LISTENER, "^(?!.*only)"]], "search"),
    Incident("a probe finds TLS on an HTTP port", lambda mesh: mesh.misbehave("search", tls=True),
             [["search", "probe from host-a", "expects TLS"]], "search", seconds=50),
    Incident("a probe finds that downloads from the mesh port stall", stalled_downloads,
             [["postgres", "probe from host-c", "transfer from host-d stalls"]], "postgres", seconds=70),
    Incident("every instance returns 500", lambda mesh: mesh.misbehave("payments", status=500),
             [["payments", "500"]], "payments orders web"),
    Incident("a third of the calls return 500", lambda mesh: mesh.misbehave("search", status=500, share=0.33),
             [["search", "500"]], "search"),
    Incident("every instance returns 401", lambda mesh: mesh.misbehave("payments", status=401),
             [["payments", "401"]], "payments orders web"),
    Incident("one instance returns 404", lambda mesh: mesh.misbehave("catalog-b", status=404),
             [["catalog-b", "404"]], "catalog"),
    Incident("the only instance is in a crash loop", lambda mesh: mesh.misbehave("web", cycle=(18, 7)),
             [["web", "crash loop"]], "web client", seconds=90),
    Incident("one instance returns 500", lambda mesh: mesh.misbehave("catalog-b", status=500),
             [["catalog-b"]], "catalog"),
    Incident("one instance returns 500 on one path",
             lambda mesh: mesh.misbehave("orders-c", status=500, path="/refunds"),
             [["orders-c"]], "orders"),
    Incident("one instance stops, and retries hide it",
             lambda mesh: mesh.misbehave("search-b", down=True),
             [["search-b"]], "search"),
    Incident("one path fails", lambda mesh: mesh.misbehave("orders", status=503, path="/refunds"),
             [["orders", "/refunds"]], "orders web"),
    Incident("the first tier fails on its own",
             lambda mesh: mesh.misbehave("web", status=500, path="/products"),
             [["web", "/products"]], "web"),
    Incident("a check fails while calls succeed", lambda mesh: mesh.misbehave("payments-c", unhealthy=True),
             [["payments", "check"]], "payments"),
    Incident("every check of a service fails", lambda mesh: mesh.misbehave("orders", unhealthy=True),
             [["orders", "check"]], "orders web"),
    Incident("a split sends calls to a bad version",
             bad_version, [["catalog", "v2|catalog-b"]], "catalog web"),
    Incident("a split names an empty subset",
             lambda mesh: mesh.configure("service-splitter", "catalog", Splits=splits(v1=50, v3=50)),
             [["catalog", "splitter"]], "catalog web", ("routes show catalog",)),
    Incident("a route names a missing service",
             lambda mesh: mesh.route("orders", {"PathPrefix": "/refunds"}, Service="refunds"),
             [["service-router", "orders"]], "web"),
    Incident("a route injects faults", lambda mesh: mesh.route("payments", Fault=ABORT),
             [["payments", "service-router|inject"]], "payments orders web"),
    Incident("a route's timeout is too low", lambda mesh: mesh.route("orders", RequestTimeout="2ms"),
             [["orders", "service-router"]], "orders web"),
    Incident("a resolver redirects a TCP service to nothing",
             lambda mesh: mesh.configure("service-resolver", "postgres", Redirect={"Service": "pgbouncer"}),
             [["service-resolver", "postgres"]], "orders web"),
    Incident("an intention denies an HTTP call", lambda mesh: mesh.deny("orders", "payments"),
             [["orders", "payments", "intention"]], "orders web", afterwards=("rollout",)),
    Incident("the intention of a TCP call is deleted",
             lambda mesh: mesh.deny("catalog", "redis", delete=True),
             [["catalog", "redis", "intention"]], "catalog web"),
    Incident("a rate limit is too low",
             lambda mesh: mesh.configure("service-defaults", "orders", Protocol="http",
                                         RateLimits=ONE_A_SECOND),
             [["orders", "rate limit"]], "orders web", ("config show service-defaults orders",)),
    Incident("a circuit breaker opens", circuit_breaker, [["search", "circuit breaker|slow"]], "search"),
    Incident("a dependency is slow", lambda mesh: mesh.misbehave("payments", delay=0.6),
             [["payments", "slow"]], "payments orders"),
    Incident("a dependency hangs", lambda mesh: mesh.misbehave("payments", delay=20),
             [["payments", "slow|respon|time"]], "payments orders web"),
    Incident("one instance is slow", lambda mesh: mesh.misbehave("catalog-b", delay=0.5),
             [["catalog-b", "slow"]], "catalog"),
    Incident("a host rejects the mesh port",
             lambda mesh: mesh.firewall("b", "input", "tcp dport 8303 reject with tcp reset"),
             [["host-b", BLOCKED]], "redis catalog"),
    Incident("a host drops the mesh port", lambda mesh: mesh.firewall("d", "input", "tcp dport 8303 drop"),
             [["port of host host-d"]], "postgres orders", ("doctor --node host-d",)),
    Incident("a caller's host blocks the mesh port",
             lambda mesh: mesh.firewall("a", "output", "tcp dport 8303 reject with tcp reset"),
             [["host-a cannot reach"]], "orders web"),
    Incident("an agent is killed",
             lambda mesh: mesh.kill_agent("d"), [["host-d", AGENT]], "postgres orders web"),
    Incident("an agent hangs", lambda mesh: mesh.pause_agent("b"), [["host-b", AGENT]], "redis catalog"),
    Incident("a host loses its network",
             lambda mesh: mesh.unplug("d"), [["host-d", AGENT]], "postgres orders"),
    Incident("a service is deregistered", lambda mesh: mesh.redefine("redis", "b"),
             [["redis", "regist"]], "catalog web"),
    Incident("a service is registered with a wrong address",
             lambda mesh: mesh.redefine("redis", "b", address="127.0.0.9"),
             [["redis", f"regist|{LISTENER}"]], "redis catalog web"),
    Incident("the only instance is in maintenance", lambda mesh: mesh.maintain("postgres", "d"),
             [["postgres", "maintenance"]], "postgres orders web"),
    Incident("two unrelated faults",
             two_faults, [["redis", LISTENER], ["search", "500"]], "redis catalog search"),
    Incident("an outage follows an unrelated change", outage_and_unrelated_change,
             [["postgres", "reset", "^(?!.*router)"]], "postgres orders web"),
    Incident("a denial and a slow service", denial_and_slow_service,
             [["search", "intention"], ["payments", "slow"]], "payments"),
]
