#!/usr/bin/env python3
"""Ways past the rules that attacks have found, and what stays closed in the modes that allow (docs/reference/acl.md)."""

import contextlib
import time
import uuid

from cases import Case, Suite, ask, b64, ctl, get, on, post, put, soon, story
from issuer import Key
from loopback_site import Host
from patterns import Has, Keep, Text

DENIED = Text("^Permission denied")
NAS = {"Node": "nas", "SkipNodeUpdate": True}
OWN = {"Node": "s", "SkipNodeUpdate": True}
TEMPLATE = {"Type": "name_prefix_match"}
LENT = {"Name": "pub-", "Template": TEMPLATE, "Service": {"Service": "${name.full}"}}
TOKENS = {"web": 'service "web" { policy = "write" }', "nodes": 'node_prefix "m" { policy = "write" }', "queries": 'query_prefix "" { policy = "write" }',
          "keys": 'key_prefix "k/" { policy = "write" }\nkey "k/secret" { policy = "deny" }', "services": 'service_prefix "" { policy = "write" }'}


def refused(name, request, body=None, token="@web"):
    return ask(name, *request.split(), body, DENIED, 403, token=token)


def node(verb, **row):
    return {"Node": {"Verb": verb, "Node": row}}


def service(verb, host, **row):
    return {"Service": {"Verb": verb, "Node": host, "Service": row}}


def key(verb, name):
    return {"KV": {"Verb": verb, "Key": name, "Value": b64("x")}}


def beside_many(count, request, body, token, then):
    """then: is asked while they are under way."""
    def flood(agent):
        with contextlib.ExitStack() as waiting:
            for _ in range(count):
                waiting.callback(agent.send(*request.split(), body, token).close)
            return then(agent)
    return Case(request, flood)


THINGS = story(
    "there are tokens, hosts and keys",
    *[case for name, rules in TOKENS.items() for case in (put("", "acl/policy", {"Name": name, "Rules": rules}),
                                                          put("", "acl/token", {"Policies": [{"Name": name}]}, {"SecretID": Keep(name)}))],
    *[case for host, name in (("nas", "web"), ("m1", "db")) for case in (put("", "catalog/register", {"ID": str(uuid.uuid4()), "Node": host, "Address": "10.0.0.9", "Service": {"Service": name}}),
                                                                         get("", f"catalog/node/{host}?consistent", {"Node": {"ID": Keep(host)}}))],
    put("", "catalog/register", {**OWN, "Service": {"ID": "pay-1", "Service": "pay"}, "Check": {"CheckID": "paid", "ServiceID": "pay-1"}}),
    put("", "agent/service/register", {"Name": "web"}), soon(get("", "catalog/service/web", Has({"Node": "s"}))), put("", "txn", [key("set", "k/open"), key("set", "k/secret")]))
CATALOG = [
    *[put(f"no service has a check {name}", "agent/service/register", {"Name": "web", "Check": {"CheckID": name, "TTL": "1h"}}, Text("built-in check"), 400)
      for name in ("serfHealth", "SERFHEALTH", "_node_maintenance")],
    put("nor by the catalog", "catalog/register", {**NAS, "Check": {"CheckID": "serfHealth", "ServiceID": "web"}}, Text("reserved for a node check"), 400, token="@web"),
    refused("no write of a node is free", "PUT catalog/register", NAS, ""),
    refused("nor that of its datacenter", "PUT txn", [node("set", ID="@nas", Node="nas", Address="10.0.0.9", Datacenter="evil")], ""),
    put("which is short", "txn", [node("set", ID="@nas", Node="nas", Address="10.0.0.9", Datacenter="x" * 100000)], Text("datacenter"), 400),
    put("a delete shows no node", "txn", [node("delete", ID="@nas", Node="mine")], {"Results": []}, token="@nodes"),
    put("a new name shows no instance", "txn", [node("set", ID="@m1", Node="m2", Address="10.0.0.9"), service("get", "m2", ID="db")], Text("renames"), 400, token="@nodes"),
    refused("the agent replaces no instance of another service", "PUT agent/service/register", {"ID": "pay-1", "Name": "web"}),
    refused("nor its check", "PUT agent/check/register", {"Name": "paid", "ServiceID": "web", "TTL": "1h"}),
    refused("an alias tells nothing that is hidden", "PUT agent/check/register", {"Name": "spy", "ServiceID": "web", "AliasNode": "m1", "AliasService": "db"}),
    refused("a service sends no agent to an address", "PUT catalog/register",
            {**NAS, "Check": {"CheckID": "probe", "ServiceID": "web", "Definition": {"HTTP": "http://127.0.0.1:1/", "Interval": "1s"}}}),
    put("nobody takes the name of a member", "txn", [node("delete", Node="s"), node("set", ID="11111111-2222-3333-4444-555555555555", Node="s", Address="10.6.6.6")],
        {"Errors": [{"What": Text("belongs to node")}]}, 409),
    story("results have a limit", put("", "catalog/register", {**NAS, "Check": {"CheckID": "fat", "Notes": "x" * 100000}}),
          put("", "txn", [{"Check": {"Verb": "get", "Check": {"Node": "nas", "CheckID": "fat"}}}] * 128, {"Errors": Has({"What": Text("results are over")})}, 409)),
    get("no large expression works on much text", "health/node/nas?filter=Notes matches `(x*){200}b`", Text("too expensive"), 400, token=""),
    story("a tree is got without what is hidden", put("", "txn", [key("get-tree", "")], {"Results": [{"KV": {"Key": "k/open"}}]}, token="@keys"),
          refused("", "PUT txn", [key("get-tree", "k/"), key("set", "k/open")], "@keys")),
    refused("the defaults of all are no service's", "PUT config", {"Kind": "proxy-defaults", "Name": "global"}, "@services"),
    story("the agent mends a check that was taken away", put("", "agent/check/register", {"Name": "own", "TTL": "1h"}), soon(get("", "health/node/s", Has({"CheckID": "own"}))),
          put("", "catalog/deregister", {"Node": "s", "CheckID": "own"}), soon(get("", "health/node/s?consistent", Has({"CheckID": "own"})))),
    story("who waits for a leaf keeps no other from its own", get("", "agent/connect/ca/leaf/web", {"ModifyIndex": Keep("leaf")}),
          beside_many(300, "GET agent/connect/ca/leaf/web?index=@leaf&wait=1m", None, "@web", get("", "agent/connect/ca/leaf/pay", {"Service": "pay"}))),
]
QUERIES = [
    story("a template's token does not serve other names", post("", "query", {**LENT, "Token": "@root"}, {"ID": Keep("lent")}),
          put("", "query/@lent", {**LENT, "Name": "", "Token": "<hidden>"}, Text("the secret again"), 400, token="@queries")),
    story("no expression works on a long name", post("", "query", {"Name": "r", "Template": {**TEMPLATE, "Regexp": "(a*)" * 255 + "$"}, "Service": {"Service": "x"}}),
          get("", "query/raaa/execute?consistent"), get("", f"query/r{'a' * 8000}/execute", status=404)),
]
CLOSED = ("GET acl/tokens", "PUT acl/token", "PUT acl/policy", "PUT mesh/acl", "GET snapshot", "GET operator/keyring", "POST mesh/join-tokens", "POST mesh/ca",
          "GET agent/connect/ca/leaf/web", "GET agent/monitor", "GET mesh/tap", "PUT agent/token/default", "DELETE mesh/members/s", "PUT acl/bootstrap")


def false_logins(signer):
    good = signer.sign({"exp": int(time.time()) + 3600})
    false = {"AuthMethod": "ci", "BearerToken": good[:good.rindex(".")] + ".AAAA"}
    return story("false logins keep no true one out", put("", "acl/auth-method", {"Name": "ci", "Type": "jwt", "Config": {"JWTValidationPubKeys": [signer.pem]}}),
                 put("", "acl/binding-rule", {"AuthMethod": "ci", "BindType": "service", "BindName": "web"}), post("", "acl/login", false, DENIED, 403, token=""),
                 beside_many(200, "POST acl/login", false, "", post("", "acl/login", {**false, "BearerToken": good}, {"AuthMethod": "ci"}, token="")))


def in_mode(server, mode):
    return story(f"{mode} opens nothing that needs a rule", on(server.socket, ctl("", f"acl mode {mode}")), soon(put("", "kv/free", "x", token="")),
                 *[refused("", request, None if request.startswith("GET") else {}, "") for request in CLOSED], get("", "acl/tokens", status=403, token="nobody's"),
                 refused("", "GET kv/k/secret", token="@keys"))


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    suite.run(server.holding("@root"), [THINGS, *CATALOG, *QUERIES, false_logins(Key(suite, "ci")), in_mode(server, "migrating"), in_mode(server, "allow")])
