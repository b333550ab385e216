"""Adds the data that release 0.2 introduced, at command level 3, to that of dataset.py."""

import sys
from pathlib import Path

import dataset
from echo_clients import connects, eventually
from harness import expect
from mesh import ECHO
from sites import peer

sys.path.append(str(Path(__file__).resolve().parent.parent / "contract"))
import consul_snapshot  # noqa: E402

POLICY = Path(__file__).with_name("policy-0.2.yaml")
CONFIG_KINDS = ("mesh", "terminating-gateway", "inline-certificate", "exported-services", "sameness-group")
RESTORED_PATHS = (*dataset.RESTORED_PATHS, *(f"/v1/config/{kind}" for kind in CONFIG_KINDS),
                  "/v1/kv/from-consul/?recurse", "/v1/catalog/node/located", "/v1/coordinate/node/located")
ALL_PATHS = (*dict.fromkeys((*dataset.ALL_PATHS, *RESTORED_PATHS)), "/v1/mesh/intentions/default",
             "/v1/mesh/certificates?revoked&service=leaked", "/v1/mesh/migration",
             "/v1/operator/replication", "/v1/peerings", "/v1/catalog/service/remote?peer=west")
GATEWAY = "services: [{name: secure, ingress: [{gateway: 127.0.0.1}]}]"
REMOTE_PORT = 9100


def fill(server, agent, west):
    """`west` has not started yet, and becomes a peered cluster. Returns the secrets that must still work."""
    import_from_consul(server)  # only a mesh without keys accepts this
    secrets = dataset.fill(server, agent)
    fill_peerings(server, west)
    secrets["peering_token"] = server.ctl("peer", "token", "south", "--life", "720h").strip()
    secrets["ephemeral_token"] = server.ctl("token", "join", "--ephemeral").strip()
    secrets["certificate"] = add_inline_certificate(server)
    server.ctl("apply", "-f", str(POLICY))
    agent.add_service_file("gateway", GATEWAY)
    agent.ctl("reload")
    for action in ("allow", "deny"):
        server.ctl("intentions", "default", action, "--yes")
    server.ctl("intentions", "allow", "node/*", "granted", "--for", "24h", "--why", "test")
    server.ctl("intentions", "allow", "peer/west/node/*", "registered")
    revoke_a_certificate(server, agent)
    fill_catalog(server)
    server.ctl("cluster", "replication", "subscriptions")
    eventually("the import", lambda: server.http.json("/v1/catalog/service/remote?peer=west"))
    eventually("the gateway", lambda: serves_certificate(agent, secrets))
    return secrets


def import_from_consul(server):
    rules = {"Kind": "service-intentions", "Name": "moved", "Sources": [{"Name": "shop", "Action": "allow"}]}
    records = [consul_snapshot.key("from-consul/key", "value", 8_000_000), consul_snapshot.entry(rules)]
    file = Path(server.host.path("consul.snap"))
    file.write_bytes(consul_snapshot.snapshot(records))
    server.ctl("migrate", "import", str(file))
    server.ctl("migrate", "cutover", "--offline", "--yes")


def start_remote_service(west):
    west.host.start(["python3", "-c", ECHO, "127.0.0.1", str(REMOTE_PORT)], "remote")


def fill_peerings(server, west):
    west.be_first()
    start_remote_service(west)
    west.http.put("/v1/agent/service/register", {"Name": "remote", "Port": REMOTE_PORT, "Tags": ["far"]})
    peer(server, west, [])
    west.ctl("peer", "export", "east", "remote")
    west.ctl("intentions", "allow", "peer/east/node/*", "remote")


def add_inline_certificate(server):
    certificate, key = (Path(server.host.path(name)) for name in ("shop.crt", "shop.key"))
    server.host.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                     "-nodes", "-days", "3650", "-subj", "/CN=shop.test",
                     "-out", str(certificate), "-keyout", str(key)])
    server.http.put("/v1/config", {"Kind": "inline-certificate", "Name": "shop",
                                   "Certificate": certificate.read_text(), "PrivateKey": key.read_text()})
    return certificate.read_text()


def revoke_a_certificate(server, agent):
    agent.http.put("/v1/agent/service/register", {"Name": "leaked", "Port": 9001})
    rows = eventually("a certificate", lambda: server.http.json("/v1/mesh/certificates?service=leaked")
                      ["Certificates"])
    agent.http.put("/v1/agent/service/deregister/leaked")
    server.ctl("certificates", "revoke", rows[0]["SerialNumber"], "--reason", "test")
    eventually("the deregistration", lambda: not server.http.json("/v1/catalog/service/leaked"))


def fill_catalog(server):
    server.http.put("/v1/catalog/register", {
        "Node": "located", "ID": "00000000-0000-0000-0000-000000000107", "Address": "10.77.0.201",
        "Service": {"Service": "envoy", "Port": 21000, "Kind": "connect-proxy",
                    "Proxy": {"DestinationServiceName": "shop", "Config": {"a": 1}}}})
    server.http.put("/v1/coordinate/update", {"Node": "located", "Coord": {"Vec": [0.001] * 8}})
    failover = {"Targets": [{"Peer": "west"}]}
    query = {"Name": "anywhere", "Service": {"Service": "remote", "Failover": failover}}
    expect(server.http.call("POST", "/v1/query", query)[0] == 200, "cannot create a prepared query")


def serves_certificate(agent, secrets):
    command = "openssl s_client -servername shop.test -connect 127.0.0.1:9443 </dev/null"
    return secrets["certificate"] in agent.host.run(["sh", "-c", command], check=False)[1]


def expect_in_effect(server, agent, secrets):
    """Stored data that reads back unchanged could still have lost its effect."""
    check = "/v1/connect/intentions/check?source=node/any&destination="
    for service in ("open", "granted"):
        expect(server.http.json(check + service)["Allowed"], f"node/* no longer reaches {service}")
    eventually("the gateway serves the inline certificate", lambda: serves_certificate(agent, secrets))
    for name in ("remote.west", "standby"):
        eventually(f"a connection to {name}", lambda: connects(agent, name, REMOTE_PORT))
