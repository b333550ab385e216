"""The incidents that are planted in the mesh of wide_mesh.py."""

import base64
import json
import time

from incidents import AGENT, LISTENER, Incident, splits
from harness import wait_until

UNAVAILABLE, INTERNAL = 14, 13  # gRPC statuses
KEY_SET = {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}
LOCAL_KEYS = {"Local": {"JWKS": base64.b64encode(json.dumps(KEY_SET).encode()).decode()}}
UNREACHABLE_KEYS = {"Remote": {"URI": "http://127.0.0.1:9/keys"}}


def zone_is_down(mesh):
    for letter in "cd":
        mesh.kill_agent(letter)


def zone_is_blocked(mesh):
    for letter in "cd":
        mesh.firewall(letter, "input", "ip saddr { 10.77.0.11, 10.77.0.12 } tcp dport 8303 drop")


def zone_returns_errors(mesh):
    for instance in ("search-c", "search-d"):
        mesh.misbehave(instance, status=500)


def retried_errors(mesh):
    mesh.route("search", NumRetries=3, RetryOn=["5xx"])
    mesh.misbehave("search", status=503, share=0.15)


def acl_tables_fill_up(mesh):
    rules = "# padding\n" * 6400 + 'key "a" { policy = "read" }'
    for number in range(102):
        policy = json.loads(mesh.server.http.put("/v1/acl/policy", {"Name": f"p{number}", "Rules": rules}))
        mesh.repairs.callback(mesh.server.http.call, "DELETE", f"/v1/acl/policy/{policy['ID']}")


def outage_before_traffic(mesh):
    mesh.misbehave("archive", status=500)
    mesh.misbehave("importer", rate=3)


def rolling_deploy(mesh):
    for letter in "cd":
        mesh.redefine("payments", letter, meta={"version": "3"})
        mesh.misbehave(f"payments-{letter}", status=500)
        time.sleep(5)


def flood(mesh):
    mesh.misbehave("indexer", rate=40)
    mesh.misbehave("search", delay=0.6)


def three_faults(mesh):
    mesh.misbehave("redis", down=True)
    mesh.misbehave("ledger", status=INTERNAL)
    mesh.deny("client", "search")


def outage_has_just_ended(mesh):
    mesh.misbehave("cache", down=True)
    time.sleep(50)  # longer than a restart
    mesh.repair()


def canary_is_rolled_back(mesh):
    tolerant = {"ServiceSubset": "v2", "Steps": [50, 100], "Interval": "10m", "MaxErrorIncrease": 100}
    mesh.configure("service-splitter", "catalog", Splits=splits(v1=100, v2=0), Canary=tolerant)
    mesh.misbehave("catalog-b", status=500)
    wait_until("the canary's errors are a problem", lambda: mesh.problems()["Problems"], 60, 1)
    mesh.server.ctl("canary", "abort", "catalog")


WIDE_INCIDENTS = [
    Incident("a gRPC method fails",
             lambda mesh: mesh.misbehave("ledger", status=INTERNAL, path="/bank.Ledger/Post"),
             [["ledger", "bank.Ledger/Post", "13"]], "ledger teller", ("traffic ledger --by path",)),
    Incident("a gRPC instance fails", lambda mesh: mesh.misbehave("ledger-d", status=UNAVAILABLE),
             [["ledger-d"]], "ledger", ("traffic ledger --by instance",)),
    Incident("the link to a peer is cut",
             lambda mesh: mesh.firewall("e", "input", "tcp dport 8304 drop; tcp sport 8304 drop"),
             [["peer east", "link|reach"]], "shipping", ("peer show east",)),
    Incident("a probe finds that a peer's gateway cannot reach its instance",
             lambda mesh: mesh.firewall("e", "input", "tcp dport 8303 reject with tcp reset"),
             [["peer east", "probe from host-b", "gateway cannot reach"]], "shipping", seconds=50),
    Incident("a peer withdraws an export",
             lambda mesh: mesh.change_peer("peer unexport west rates", "peer export west rates"),
             [["rates", "export"]], "shipping", ("peer show east",)),
    Incident("a peer's service returns 500", lambda mesh: mesh.misbehave("rates", status=500),
             [["rates", "500"]], "shipping", ("traffic peer/east/rates",)),
    Incident("a peer's service stops", lambda mesh: mesh.misbehave("rates", down=True),
             [["rates", "check"]], "shipping",
             ("explain --probe shipping peer/east/rates", "services show peer/east/rates")),
    Incident("a peer denies a caller",
             lambda mesh: mesh.change_peer("intentions deny peer/west/shipping rates",
                                           "intentions allow peer/west/shipping rates"),
             [["shipping", "rates", "intention"]], "shipping"),
    Incident("a zone is down", zone_is_down, [["zone south", AGENT]], "orders payments web", ("members",)),
    Incident("a server is killed", lambda mesh: mesh.kill_agent("c"), [["host-c", AGENT]], "",
             ("cluster status",)),
    Incident("a zone is blocked", zone_is_blocked, [["zone south", "reach"]], "orders web ledger"),
    Incident("the instances in a zone return 500", zone_returns_errors, [["search", "zone south"]], "search",
             ("traffic search --by zone",)),
    Incident("a gateway's backend fails", lambda mesh: mesh.misbehave("shop", status=502, path="/cart"),
             [["shop", "502"]], "shop edge", ("tap --hosts shop", "history --service shop")),
    Incident("an intention denies a gateway", lambda mesh: mesh.deny("edge", "shop"),
             [["edge", "shop", "intention"]], "edge", ("intentions allow", "history show", "history undo")),
    Incident("a gateway names a missing service", lambda mesh: mesh.change_gateway("shpo"),
             [["shpo"]], "edge"),
    Incident("a gateway's port is in use", lambda mesh: mesh.move_gateway_to_a_used_port(),
             [["edge", "in use by python"]], "edge", ("doctor --node",)),
    Incident("a load balancer omits the PROXY header", lambda mesh: mesh.expect_proxy_header(),
             [["edge", ":8000", "sends no PROXY"]], "edge", ("doctor --node",), seconds=60, clears=100),
    Incident("a load balancer sends an unexpected PROXY header", lambda mesh: mesh.send_proxy_header(),
             [["edge", ":8002", "uses the PROXY"]], "edge", ("doctor --node",), seconds=60, clears=50),
    Incident("a gateway's CA is down", lambda mesh: mesh.order_certificate_from_absent_ca(),
             [["certificate", "shop.example.com", "refused"]], "portal", ("https list",)),
    Incident("a TCP service never responds", lambda mesh: mesh.misbehave("redis", mute=True),
             [["redis", "respond"]], "redis catalog web"),
    Incident("heavy packet loss slows a host",
             lambda mesh: mesh.firewall("d", "input", "iifname eth0 numgen random mod 5 < 3 drop"),
             [["host-d"]], "", seconds=60, cut_off="d"),
    Incident("responses break off after the headers", lambda mesh: mesh.misbehave("payments", truncate=True),
             [["payments", "begins its responses"]], "payments orders web"),
    Incident("5% of the calls fail", lambda mesh: mesh.misbehave("ledger", status=INTERNAL, share=0.05),
             [["ledger", "13"]], "ledger", seconds=60),
    Incident("a caller floods a service", flood, [["indexer raised its calls to search"]], "search client"),
    Incident("a quiet service fails", lambda mesh: mesh.misbehave("reports", status=500),
             [["reports", "500"]], "reports cron"),
    Incident("retries hide errors on every instance", retried_errors, [["search", "retr"]], "search",
             seconds=60),
    Incident("a service is already failing when its traffic starts", outage_before_traffic,
             [["archive", "500"]], "archive importer"),
    Incident("a caller's JWT is signed with a retired key",
             lambda mesh: mesh.require_token("orders", "payments", JSONWebKeySet=LOCAL_KEYS),
             [["orders", "payments", "JWT"]], "orders web", ("intentions list",)),
    Incident("the JWT keys cannot be fetched",
             lambda mesh: mesh.require_token("orders", "payments", JSONWebKeySet=UNREACHABLE_KEYS),
             [["payments", "tokens check", "refused"]], "orders web", seconds=45),
    Incident("a bad version is rolled out", rolling_deploy, [["payments", "500", "changed"]],
             "payments orders web"),
    Incident("the check of a service without callers fails",
             lambda mesh: mesh.misbehave("archive", unhealthy=True),
             [["archive", "check"]], "archive", ("services show archive", "health --state critical")),
    Incident("a check warns", lambda mesh: mesh.misbehave("archive", overloaded=True),
             [["archive", "warning"]], "archive", ("health --state warning",)),
    # This follows the other incidents of archive: a failure soon after it would be part of the loop.
    Incident("an instance is in a crash loop", lambda mesh: mesh.misbehave("archive", cycle=(5, 7)),
             [["archive", "crash loop"]], "archive", seconds=45),
    Incident("a service with pooled connections stops", lambda mesh: mesh.misbehave("cache", down=True),
             [["cache", f"check|{LISTENER}"]], "cache basket", clears=50),
    Incident("an outage has just ended", outage_has_just_ended, [["cache", "has since passed"]], "",
             clears=50),
    Incident("a service with pooled connections is frozen", lambda mesh: mesh.misbehave("cache", mute=True),
             [["cache", "receives none"]], "cache basket", clears=50),
    Incident("one host of a caller is blocked",
             lambda mesh: mesh.firewall("a", "input", "ip saddr 10.77.0.13 tcp dport 8303 drop"),
             [["host-c", "reach"]], "auditor", ("explain --probe auditor syslog --node host-c",)),
    Incident("a canary is rolled back", canary_is_rolled_back, [["canary of catalog", "rolled back"]], "",
             ("history show",), clears=50),
    Incident("three unrelated faults", three_faults,
             [["redis", LISTENER], ["ledger", "13"], ["search", "intention"]], "redis catalog ledger client"),
    Incident("the ACL tables are filling up", acl_tables_fill_up, [["ACL", "capacity"]], "",
             ("acl token list",), clears=50),
]
