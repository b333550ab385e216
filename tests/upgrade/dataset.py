"""Fills a mesh with every kind of data that release 0.1 stores, reads it back, and compares two readings.

The modules dataset_0_N.py add the data of later releases.
"""

import base64
import json
import re
from pathlib import Path

from echo_clients import eventually
from harness import expect, run

RELEASES_HEADER = Path(__file__).resolve().parents[2] / "model" / "releases.h"
CURRENT_LEVEL = max(map(int, re.findall(r"\bF\(k\w+,[\s\\]+(\d+),", RELEASES_HEADER.read_text())))
POLICY = Path(__file__).with_name("policy.yaml")
INACTIVE_RULES = Path(__file__).with_name("policy-0.1.yaml")
CONFIG_KINDS = ("proxy-defaults", "service-defaults", "service-resolver", "service-splitter",
                "service-router", "service-intentions", "jwt-provider", "ingress-gateway", "api-gateway",
                "http-route", "tcp-route")
# What `snapshot restore` brings back.
RESTORED_PATHS = (
    "/v1/kv/data/?recurse", "/v1/connect/intentions", "/v1/query", "/v1/catalog/node/external",
    "/v1/health/node/external", "/v1/acl/policy/name/reader",
    *(f"/v1/acl/{kind}" for kind in ("tokens", "policies", "roles", "auth-methods", "binding-rules")),
    *(f"/v1/config/{kind}" for kind in CONFIG_KINDS))
ALL_PATHS = (*RESTORED_PATHS, "/v1/session/list", "/v1/mesh/grants", "/v1/mesh/acl", "/v1/connect/ca/roots",
             "/v1/operator/autopilot/configuration", "/v1/mesh/history?kind=intention",
             "/v1/catalog/services", "/v1/catalog/service/registered")
# Fields that describe the running cluster rather than its stored data.
VOLATILE_FIELDS = {"/v1/peerings": ("State", "Error", "StaleSince", "Reachable", "RoundTripMillis",
                                    "StreamStatus", "PeerServerAddresses", "ModifyIndex"),
                   "/v1/catalog/service/remote?peer=west": ("ModifyIndex",)}


def release_of(programs):
    return re.search(r"\d+\.\d+\.\d+", run([programs.meshctl, "version"])[1])[0]


def put(host, path, body=None):
    return json.loads(host.http.put(path, body) or "null")


def fill(server, agent):
    """Returns the secrets that must still work after an upgrade."""
    put(agent, "/v1/agent/service/register", {"Name": "registered", "Port": 9000, "Tags": ["v1"],
                                              "Meta": {"team": "shop"}, "Check": {"TTL": "24h"}})
    put(server, "/v1/catalog/register", {
        "Node": "external", "Address": "10.77.0.200", "NodeMeta": {"rack": "7"},
        "Service": {"Service": "mainframe", "Port": 23, "Tags": ["a", "b"]},
        "Check": {"CheckID": "up", "Name": "up", "Status": "warning", "ServiceID": "mainframe"}})
    fill_kv(server)
    server.ctl("apply", "-f", str(POLICY))
    server.ctl("config", "key", "partners", "acme")
    query = {"Name": "nearest", "Service": {"Service": "mainframe", "Tags": ["a"]}}
    expect(server.http.call("POST", "/v1/query", query)[0] == 200, "cannot create a prepared query")
    autopilot = "/v1/operator/autopilot/configuration"
    put(server, autopilot, {**server.http.json(autopilot), "MaxTrailingLogs": 777})
    server.ctl("keyring", "rotate", "--timeout", "60s", timeout=90)
    server.ctl("ca", "rotate")
    eventually("the agent's service is in the catalog",
               lambda: server.http.json("/v1/catalog/service/registered"))
    return {"acl_token": fill_acl(server), "join_token": server.ctl("token", "join", "--uses", "9").strip()}


def add_inactive_rules(server):
    """Only release 0.1 can store rules that never match."""
    server.ctl("apply", "-f", str(INACTIVE_RULES))
    server.ctl("intentions", "allow", "node/*", "vault", "--for", "24h", "--why", "ignored by release 0.1")


def fill_kv(server):
    for key, value in (("binary", bytes(range(256))), ("empty", b""), ("caf%C3%A9", "crème".encode()),
                       ("flags?flags=18446744073709551615", b"x"), ("deleted", b"x")):
        put(server, f"/v1/kv/data/{key}", value)
    server.ctl("kv", "delete", "data/deleted")
    value = base64.b64encode(b"in a transaction").decode()
    put(server, "/v1/txn", [{"KV": {"Verb": "set", "Key": f"data/txn/{i}", "Value": value}} for i in (1, 2)])
    session = put(server, "/v1/session/create", {"Name": "holder", "Node": "external", "NodeChecks": []})
    expect(put(server, f"/v1/kv/data/lock?acquire={session['ID']}", b"held"), "cannot acquire the lock")


def fill_acl(server):
    put(server, "/v1/acl/policy", {"Name": "reader", "Rules": 'key_prefix "data/" { policy = "read" }'})
    put(server, "/v1/acl/role", {"Name": "readers", "Policies": [{"Name": "reader"}]})
    key = run(["sh", "-c", "openssl ecparam -name prime256v1 -genkey | openssl pkey -pubout"])[1]
    put(server, "/v1/acl/auth-method",
        {"Name": "ci", "Type": "jwt", "Config": {"JWTValidationPubKeys": [key]}})
    put(server, "/v1/acl/binding-rule", {"AuthMethod": "ci", "BindType": "role", "BindName": "readers"})
    return put(server, "/v1/acl/token", {"Description": "reader", "Roles": [{"Name": "readers"}]})["SecretID"]


def read(server, paths):
    server.http.json("/v1/catalog/nodes?consistent")  # waits until this host has every write
    data = {path: server.http.json(path) for path in paths}
    expect(all(data.values()), f"no data at {[path for path in data if not data[path]]}")
    for path in VOLATILE_FIELDS.keys() & data.keys():
        data[path] = [{key: row[key] for key in row.keys() - VOLATILE_FIELDS[path]} for row in data[path]]
    if "/v1/connect/ca/configuration" in data:  # this index is not stored, and a restart raises it
        del data["/v1/connect/ca/configuration"]["ModifyIndex"]
    if "/v1/connect/intentions" in data:  # the order of releases 0.1 and 0.2
        data["/v1/connect/intentions"].sort(key=lambda rule: rule["ID"])
    data["gossip keys"] = sorted(server.http.json("/v1/operator/keyring")[0]["Keys"])
    return data


def differences(old, new, where=""):
    """Yields what `new` has lost or changed. A later release may add fields to an object."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            yield from differences(value, new.get(key, "<missing>"), f"{where} {key}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, pair in enumerate(zip(old, new)):
            yield from differences(*pair, f"{where}[{index}]")
    elif where.endswith(" TaggedAddresses") and (old, new) == ({}, None):
        return  # as in Consul, for Java clients; see the changelog
    elif old != new:
        yield f"{where}: {old!r} became {new!r}"


def expect_unchanged(server, expected, secrets, paths):
    actual = read(server, paths)
    found = list(differences({path: expected[path] for path in actual}, actual))
    expect(not found, f"data on {server.name} changed:\n" + "\n".join(found[:10]))
    token = {"X-Consul-Token": secrets["acl_token"]}
    statuses = [server.http.call(method, "/v1/kv/data/binary", headers=token)[0] for method in ("GET", "PUT")]
    expect(statuses == [200, 403], f"the read-only token got {statuses}")
    expect(not allows_every_host(server), "the stored rule or grant for node/* became active")
    return f"{len(actual)} API responses are unchanged"


def allows_every_host(host):
    path = "/v1/connect/intentions/check?source=node/any&destination=vault&consistent"
    return host.http.json(path)["Allowed"]
