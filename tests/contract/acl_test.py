#!/usr/bin/env python3
"""Tokens, policies and roles; the modes; who is trusted; meshctl acl. A server and an agent, as docs/reference/acl.md has them."""

import glob
import os
import re
import shlex

from cases import Case, Suite, blocks, ctl, delete, dig, expect, get, logged, post, put, run, soon, story, write
from loopback_site import Host
from patterns import ABSENT, UUID, All, AnyOrder, Has, Keep, Not, Text, nothing

UNKNOWN = "5ec2e700-1111-2222-3333-444444444444"
CHOSEN = "5ec2e700-aaaa-bbbb-cccc-dddddddddddd"
SHOP = 'key_prefix "shop/" { policy = "write" }'
DENIED = Text("^Permission denied")


def token(kept, **fields):
    """Its secret is kept as @KEPT, its accessor as @KEPT_id."""
    return put(f"token {kept} is made", "acl/token", fields, {"SecretID": All(UUID, Keep(kept)), "AccessorID": Keep(kept + "_id")})


def policy(name, rules):
    return put(f"policy {name} is made", "acl/policy", {"Name": name, "Rules": rules}, {"ID": Keep(name + "_policy"), "Name": name})


def may_write(key, who, status=200):
    return put(f"writing {key} is {status}", f"kv/{key}", "x", True if status == 200 else str, status, token=who)


OBJECTS = [
    get("", "acl/token/self", {"SecretID": "@root", "AccessorID": Keep("root_id"), "Policies": [{"Name": "global-management"}]}, headers={"x-consul-default-acl-policy": "deny"}),
    put("there is no second bootstrap", "acl/bootstrap", None, Text("ACL bootstrap no longer allowed"), 403, token=""),
    get("", "acl/policies", AnyOrder(*[{"Name": name} for name in ("global-management", "builtin/global-read-only", "builtin/discovery")])),
    policy("shop", SHOP),
    get("", "acl/policy/@shop_policy", {"Name": "shop", "Rules": SHOP, "Hash": str, "CreateIndex": int}),
    get("", "acl/policy/name/shop", {"ID": "@shop_policy"}),
    get("", "acl/policy/name/builtin/discovery", {"Rules": Text("service_prefix")}),
    put("a name is taken once", "acl/policy", {"Name": "shop"}, Text("shop"), 409),
    *[put(f"the rules {rules!r} are refused with their place", "acl/policy", {"Name": "bad", "Rules": rules}, Text(place), 400)
      for rules, place in (('\nkey "a" { policy = "wrote" }', r"\b2\D+\d+"), ('kye "a" { policy = "read" }', r"\b1\D+1\b"), ('key "a" {', r"\b1\D+\d+"))],
    delete("a policy that is built in stays", "acl/policy/00000000-0000-0000-0000-000000000001", Text("built"), 400),
    token("shop", Description="the shop", Policies=[{"Name": "shop"}]),
    get("", "acl/token/@shop_id", {"SecretID": "<hidden>", "Description": "the shop", "Policies": [{"ID": "@shop_policy", "Name": "shop"}]}),
    get("", "acl/token/@shop_id?expanded=true", {"ExpandedPolicies": [{"Rules": SHOP}]}),
    get("", "acl/tokens?policy=@shop_policy", [{"AccessorID": "@shop_id", "SecretID": Not("@shop")}]),
    get("a token reads itself", "acl/token/self", {"AccessorID": "@shop_id", "SecretID": "@shop"}, token="@shop"),
    put("a token is sent as X-Consul-Token", "kv/shop/a", "1", True, token="@shop"),
    put("or as Bearer", "kv/shop/a", "1", True, token="", send={"Authorization": "Bearer @shop"}),
    put("whose name has no case", "kv/shop/a", "1", True, token="", send={"Authorization": "bearer @shop"}),
    put("or in the query", "kv/shop/a?token=@shop", "1", True, token=""),
    put("basic authentication is passed over", "kv/shop/a", "1", True, token="@shop", send={"Authorization": "Basic YTpi"}),
    may_write("shop/a", "@shop_id", 403),
    put("a refusal says who lacks what", "kv/bank", "1", Text("^Permission denied", "@shop_id", "'key:write' on \"bank\""), 403, token="@shop"),
    story("a secret may be chosen, once", token("chosen", SecretID=CHOSEN), get("", "acl/token/self", token=CHOSEN),
          put("", "acl/token", {"SecretID": CHOSEN}, Not(Text(CHOSEN)), 409)),
    put("an accessor cannot become a secret", "acl/token", {"SecretID": "@shop_id"}, Text("in use"), 409),
    put("a secret cannot become an accessor", "acl/token", {"AccessorID": CHOSEN}, Not(Text(CHOSEN)), 409),
    *[put(f"a reserved {field} is rejected", "acl/token", {field: "00000000-0000-0000-0000-000000000009"},
          Text("reserved"), 400) for field in ("AccessorID", "SecretID")],
    put("a token needs policies that are there", "acl/token", {"Policies": [{"Name": "none"}]}, Text("none"), 400),
    story("a clone has the rights and another secret",
          put("", "acl/token/@shop_id/clone", {"Description": "twin"}, {"Description": "twin", "SecretID": All(Not("@shop"), Keep("twin"))}),
          may_write("shop/a", "@twin")),
    story("a token that is written back as it was read keeps its secret", get("", "acl/token/@shop_id", Keep("read")),
          put("", "acl/token/@shop_id", "@read", {"AccessorID": "@shop_id"}), may_write("shop/a", "@shop")),
    put("a role is made", "acl/role", {"Name": "seller", "Policies": [{"ID": "@shop_policy"}], "ServiceIdentities": [{"ServiceName": "till"}]},
        {"ID": Keep("role"), "Policies": [{"Name": "shop"}]}),
    get("", "acl/role/name/seller", {"ID": "@role"}),
    story("a role gives its rights", token("seller", Roles=[{"Name": "seller"}]), may_write("shop/a", "@seller"),
          put("", "agent/service/register", {"Name": "till"}, token="@seller"), get("", "acl/tokens?role=@role", [{"AccessorID": "@seller_id"}])),
    story("and takes them along", delete("", "acl/role/@role", True), may_write("shop/a", "@seller", 403),
          get("", "acl/token/@seller_id", {"Roles": nothing})),
    story("a policy that changes holds at once", put("", "acl/policy/@shop_policy", {"Name": "shop", "Rules": 'key "b" { policy = "write" }'}),
          may_write("shop/a", "@shop", 403), may_write("b", "@shop"), put("", "acl/policy/@shop_policy", {"Name": "shop", "Rules": SHOP})),
    story("a policy of another datacenter gives nothing", put("", "acl/policy", {"Name": "afar", "Rules": SHOP, "Datacenters": ["dc2"]}),
          token("afar", Policies=[{"Name": "afar"}]), may_write("shop/a", "@afar", 403)),
    get("", "acl/templated-policies", {"builtin/service": {"TemplateName": "builtin/service", "Template": str}, "builtin/node": dict, "builtin/dns": dict}),
    post("", "acl/templated-policy/preview/builtin/service", {"Name": "api"}, {"Rules": Text('service "api"')}),
    story("a service stays when its token goes", delete("", "acl/token/@seller_id", True), get("", "acl/token/self", Text("ACL not found"), 403, token="@seller"),
          put("", "agent/service/register", {"Name": "web", "Port": 80}), soon(get("", "catalog/services", {"till": [], "web": []}))),
    delete("the anonymous token stays", "acl/token/00000000-0000-0000-0000-000000000002", Text("anonymous|built"), 400),
    put("a token lives for a minute at least", "acl/token", {"ExpirationTTL": "59s"}, status=400),
    story("a token may expire", token("brief", ExpirationTTL="1h", Policies=[{"Name": "shop"}]),
          get("", "acl/token/@brief_id", {"ExpirationTime": Text(r"^\d{4}-.*Z$")}), may_write("shop/a", "@brief")),
]

READER = 'key_prefix "" { policy = "read" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } session_prefix "" { policy = "read" }'
WAITING = [
    policy("reader", READER),
    *[story(f"a query that waits for {path} ends with its token", token("waits", Policies=[{"Name": "reader"}]),
            blocks("", path, [delete("", "acl/token/@waits_id")], Text("ACL not found"), 403, token="@waits"))
      for path in ("health/service/web", "catalog/services?stale", "event/list")],
    *[story(f"one for {path} is refused at the next change", token("waits", Policies=[{"Name": "reader"}]),
            blocks("", path, [delete("", "acl/token/@waits_id"), change], Text("ACL not found"), 403, token="@waits"))
      for path, change in (("kv/shop/a", put("", "kv/shop/a", "new")), ("session/list", put("", "session/create", {})))],
    story("a query that waits tells nothing that its token has lost meanwhile", token("waits", Policies=[{"Name": "reader"}]),
          blocks("", "kv/shop/a", [put("", "acl/token/@waits_id", {}), put("", "kv/shop/a", "secret")], DENIED, 403, token="@waits")),
]


def without_token(mode):
    """The table "Without a token"."""
    writes = 403 if mode == "deny" else 200
    rows = [*[get("", path, want, token="") for path, want in (
                ("catalog/nodes", Has({"Node": "s"})), ("health/service/web", [dict]), ("connect/intentions", list),
                ("config/service-defaults", list), ("mesh/history", {"Entries": Has({"Name": "web"})}))],
            dig("", "web.service.mesh", [str]),
            get("", "kv/shop/a", status=writes, token=""),
            *[put("", path, body, status=writes, token="") for path, body in (
                (f"kv/in/{mode}", "x"), ("session/create", {}), ("agent/service/register", {"Name": "open"}), ("event/fire/open", ""),
                ("catalog/register", {"Node": mode, "Address": "10.0.0.9"}), ("connect/intentions/exact?source=a&destination=b", {"Action": "deny"}),
                ("config", {"Kind": "service-defaults", "Name": "open"}))],
            *[get("", path, DENIED, 403, token="") for path in ("acl/tokens", "snapshot", "operator/keyring", "agent/monitor", "mesh/tap")],
            *[put("", path, {}, DENIED, 403, token="") for path in ("acl/token", "agent/token/default", "agent/force-leave/s")],
            post("", "mesh/join-tokens", {}, DENIED, 403, token=""),
            put("", "mesh/acl", {"Mode": "allow"}, DENIED, 403, token=""),
            put("an unknown secret", "kv/open", "x", Text("^ACL not found") if mode == "deny" else True, writes, token=UNKNOWN)]
    return [put(f"the mode becomes {mode}", "mesh/acl", {"Mode": mode}), *[Case(f"{mode}: {row.name}", row) for row in rows]]


MODES = [
    *without_token("allow"),
    get("an unknown secret opens nothing that needs a rule", "acl/tokens", status=403, token=UNKNOWN),
    *without_token("migrating"), *without_token("deny"),
    soon(logged("the log tells what migrating let pass", All(Text("request would be refused.*in/migrating"), Not(Text("in/allow"))))),
    soon(logged("and what was refused", Text("request refused.*in/deny"))),
]


def as_refusal_says(case):
    """Runs the command that a refusal names."""
    return Case("the command of a refusal is run", lambda host: ctl("", re.search(r"meshctl (acl grant .*)", case(host))[1])(host))


def commands(folder):
    return [
        ctl("", "acl mode", Text("deny")),
        ctl("a policy is set", f"acl policy set mail {shlex.quote(write(folder + '/mail.hcl', SHOP.replace('shop', 'mail')))}"),
        ctl("and set again", "acl policy set mail @folder/mail.hcl --description post"),
        ctl("a faulty one is refused", f"acl policy set bad {shlex.quote(write(folder + '/bad.hcl', 'key {'))}", Text(r"1\D+\d+"), 2),
        ctl("", "acl policy show mail", Text('key_prefix "mail/"')),
        ctl("", "acl policy list", Text("mail.*post")),
        ctl("", "acl role set postman --policy mail --service smtp"),
        ctl("", "acl role list", Text("postman")),
        ctl("", "acl token create --role postman --policy shop --life 8h --description post --json",
            {"SecretID": Keep("mail"), "AccessorID": Keep("mail_id"), "ExpirationTime": str}),
        may_write("mail/a", "@mail"),
        ctl("", "acl token list", All(Text("@mail_id"), Not(Text("@mail")))),
        ctl("", "acl token show @mail_id", All(Text('key_prefix "mail/"'), Not(Text("@mail")))),
        *[story(f"the command of a refusal grants {key}", as_refusal_says(may_write(key, "@mail", 403)), may_write(key, "@mail"), may_write("mail/a", "@mail"))
          for key in ("bank/a", "it's \"$odd\" \\ {x}", "-dash")],
        story("a token gets other rights", ctl("", "acl token update @mail_id --policy shop"), may_write("mail/a", "@mail", 403), may_write("shop/a", "@mail")),
        story("who sends a token is its holder, also root", Case("", lambda host: write(folder + "/secret", host.kept["mail"] + "\n", 0o600)),
              ctl("", "kv put shop/b 1 --secret-file @folder/secret"), ctl("", "acl token list --secret-file @folder/secret", Text("acl:read"), 4)),
        story("a token is deleted", ctl("", "acl token delete @mail_id"), may_write("shop/a", "@mail", 403)),
        story("a role and a policy are deleted", ctl("", "acl role delete postman"), ctl("", "acl policy delete mail"), ctl("", "acl policy show mail", status=3)),
    ]


ROOT_OF_AN_AGENT = [
    put("root registers on its own host", "agent/service/register", {"Name": "local"}),
    put("but is anonymous to the cluster", "kv/shop/a", "x", DENIED, 403),
    put("and makes no token", "acl/token", {}, DENIED, 403),
    get("it reads what the agent holds, which is no secret", "acl/tokens", All(Has({"AccessorID": "@root_id"}), Not(Has({"SecretID": "@root"})))),
    get("but no keys", "kv/shop/a", DENIED, 403),
    get("nor the saved state", "snapshot", DENIED, 403),
    story("unless it has tokens.operator", put("", "agent/token/operator", {"Token": "@shop"}), put("", "kv/shop/a", "x", True)),
]

HIDDEN = [
    story("without its policy the anonymous token finds nothing", put("", "acl/token/00000000-0000-0000-0000-000000000002", {}),
          get("", "catalog/services", {}, token="", headers={"x-consul-results-filtered-by-acls": ABSENT})),
    *[dig("", name, [], "NXDOMAIN") for name in ("web.service.mesh", "s.node.mesh")],
    dig("mesh addresses are found all the same", "web.mesh", [Text(r"^127\.")]),
    story("DNS has a token of its own", token("dns", TemplatedPolicies=[{"TemplateName": "builtin/dns"}]), put("", "agent/token/dns", {"Token": "@dns"}),
          dig("", "web.service.mesh", [str]), get("", "catalog/services", {}, token="")),
    story("the default token stands for callers without one", put("", "agent/token/default", {"Token": "@shop"}), may_write("shop/a", ""),
          may_write("shop/a", "@dns", 403)),
]

DEV = [
    get("meshd dev allows everything at first", "acl/tokens", [{"SecretID": "anonymous"}]),
    put("", "acl/bootstrap", {"BootstrapSecret": CHOSEN}, {"SecretID": CHOSEN, "Policies": [{"Name": "global-management"}]}),
    get("then that needs a token", "acl/tokens", DENIED, 403),
    put("the rest does not", "agent/service/register", {"Name": "web"}),
    put("bootstrap is done once", "acl/bootstrap", status=403),
]


def no_secret_is_in_a_log_or_on_a_disk(agent):
    secrets = [UNKNOWN, CHOSEN, *(agent.kept[name] for name in ("root", "shop", "twin", "seller", "waits", "mail", "dns"))]
    folder = agent.kept["folder"]
    paths = [path for pattern in ("*.log", "*/data/**") for path in glob.glob(f"{folder}/{pattern}", recursive=True) if os.path.isfile(path)]
    expect(len(paths) > 4, f"there are only {paths}")
    status, found, _ = run(["grep", "-lF", *(f"-e{secret}" for secret in secrets), *paths], check=False)
    expect(status == 1, f"a secret is in {found}")
    return get("", "mesh/history?limit=4096", lambda history: not any(secret in str(history) for secret in secrets), token="@root")(agent) and len(paths)


with Suite() as suite:
    server = Host(suite, "s", 1, log={"level": "debug"}).be_first("deny")
    agent = Host(suite, "a", 2, log={"level": "debug"}).join(server)
    suite.run(agent.holding("@root"), [*OBJECTS, *WAITING, *MODES])
    suite.run(server.socket, commands(suite.folder))
    suite.run(agent.socket, ROOT_OF_AN_AGENT)
    suite.run(agent.holding("@root"), [*HIDDEN, no_secret_is_in_a_log_or_on_a_disk])
    suite.run(suite.dev(), DEV)
