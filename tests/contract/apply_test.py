#!/usr/bin/env python3
"""A team's use of meshctl (docs/teams.md), and commands that must not lose access or data by accident."""

import json
import os
import pty
import re
import shlex
import subprocess
from pathlib import Path

from cases import MESHCTL, Suite, ctl, does, get, put, soon, story, write
from deadlines import scaled
from harness import expect
from loopback_site import Host
from patterns import AnyOrder, Keep, Text

ROOT = Path(__file__).resolve().parents[2]
RULES, GATEWAY, SITE, JOB = re.findall(r"```\w+\n(.*?)```", (ROOT / "docs/teams.md").read_text(), re.S)
INVALID, DENIED, DRIFT = 2, 4, 7
RESOLVER = "{kind: service-resolver, name: ant-api, subsets: {v1: {only_passing: true}}}"
SPLITTER = "{kind: service-splitter, name: ant-api, splits: [{weight: 100, service_subset: v1}]}"
ROUTER = """kind: service-router
name: ant-api
routes:
  - match: {http: {path_prefix: /v1/}}
    destination: {request_headers: {set: {authorization: Bearer hush}}}
"""
OPENAPI = "{openapi: 3.0.3, info: {title: t, version: '1'}, paths: {/a: {get: {responses: {}}}}}"


def files(folder, **texts):
    for name, text in texts.items():
        write(suite.path(folder, name.replace("__", "/").replace("_", ".")), text)
    return suite.path(folder)


def callers(destination, *sources):
    return json.dumps({"kind": "service-intentions", "name": destination,
                       "sources": [{"name": name, "action": "allow"} for name in sources]})


def has_callers(destination, *sources):
    want = {"Sources": AnyOrder(*({"Name": name} for name in sources))} if sources else str
    return get("", f"config/service-intentions/{destination}", want, 200 if sources else 404)


def team(name, rules):
    """Returns a function like ctl() that uses a new token."""
    ctl("", f"acl policy set {name} {write(suite.path(name + '.hcl'), rules)}")(server.socket)
    secret = ctl("", f"acl token create --policy {name} --json")(server.socket)["SecretID"]
    path = write(suite.path(name + ".token"), secret, 0o600)
    return lambda title, words, *rest: ctl(title, f"{words} --secret-file {path}", *rest)


def job(stage, want, status=0):
    def check():
        env = {**os.environ, "PATH": f"{os.path.dirname(MESHCTL)}:{os.environ['PATH']}",
               "MESHD_HTTP_ADDR": server.tcp.http.address, "MESHD_TOKEN_FILE": suite.path("ant.token")}
        done = subprocess.run(["sh", "-c", JOB, "job", stage], cwd=suite.path(), env=env, text=True,
                              capture_output=True, timeout=scaled(30))
        expect(done.returncode == status and want in done.stdout, done)
        expect("cannot predict" not in done.stdout and "waits for" not in done.stderr, done)
    return does(f"the {stage} job prints {want!r}", check)


def on_terminal(words, reply, want, status=1):
    def check():
        ours, its = pty.openpty()
        os.write(ours, reply.encode() + b"\n")
        done = subprocess.run([MESHCTL, *shlex.split(words), "--address", server.socket.http.address],
                              stdin=its, stdout=its, stderr=its, timeout=scaled(30))
        os.write(its, b"\0")
        shown = b""
        while not shown.endswith(b"\0"):
            shown += os.read(ours, 65536)
        os.close(ours)
        os.close(its)
        expect(done.returncode == status and re.search(want, shown.decode(), re.S), shown)
    return does(f"on a terminal: {words}", check)


def guide():
    files("mesh", ant_yaml=SITE)
    return [ctl("", f"apply -f {files('edge', edge_yaml=GATEWAY)}"),
            job("review", "http-route/ant-site: new"), job("merge", "applied on 1 of 1"),
            job("nightly", "same"), ctl("", "intentions allow shop ant-web"),
            job("nightly", "shop -> ant-web: deleted\n  - Action: allow", DRIFT),
            job("merge", "shop -> ant-web: deleted"), has_callers("ant-web", "edge"),
            ant("", "routes show edge:8080", Text("ant.example.com"))]


def sources():
    two, one, none = (files(f"callers{count}", a_json=callers("ant-db", *"ab"[:count]))
                      for count in (2, 1, 0))
    short = files("short", a_yaml="services: [{name: ant-db, allow: [c]}]")
    blank = files("blank", a_yaml="kind: service-intentions\nname: ant-db")
    mixed = files("mixed", a_json=callers("ant-db", "a"), b_json=callers("pay-db"),
                  c_yaml="{kind: http-route, name: r, parents: [edge], rules: [{services: [ant-db]}]}")
    denials = Text("service-intentions/pay-db: Permission denied", "http-route/r: Permission denied")
    return [
        story("an entry replaces the sources", ant("", f"apply -f {two}"),
              ant("", f"apply -f {one} --diff", Text("b -> ant-db: deleted")),
              has_callers("ant-db", "a", "b"),
              ant("", f"apply -f {one}", Text("b -> ant-db: deleted")), has_callers("ant-db", "a")),
        story("the short form merges", ant("", f"apply -f {short}"), has_callers("ant-db", "a", "c")),
        ant("missing sources delete nothing", f"apply -f {blank}", Text("sources"), INVALID),
        story("the last caller can be removed", ant("", f"apply -f {none}"), has_callers("ant-db")),
        story("permissions are checked first", ant("", f"apply -f {mixed} --diff", denials, DENIED),
              ant("", f"apply -f {mixed}", denials, DENIED), has_callers("ant-db")),
        story("a read-only token can only preview", reader("", f"apply -f {two} --diff", Text("new")),
              reader("", f"apply -f {two}", str, DENIED), reader("", "rollout", str, DENIED)),
    ]


def read_only_drift():
    def drift(user, name, text, want, status=0):
        return user(f"drift: {name}", f"apply -f {files(name, a_yaml=text)} --diff --exit-code",
                    Text(want), status)

    same, guess = "same\n  not compared: masked credentials", ROUTER.replace("hush", "guess")
    rule = ("{kind: service-intentions, name: ant-key, sources: [{name: a, permissions: "
            "[{action: allow, http: {header: [{name: x-token, exact: hush}]}}]}]}")
    return [
        drift(reader, "right-secret", ROUTER, same), drift(reader, "wrong-secret", guess, same),
        drift(ant, "readable-secret", guess, "changed", DRIFT),
        drift(reader, "other-field", ROUTER.replace("/v1/", "/v2/"), "/v2/", DRIFT),
        drift(reader, "missing-entry", RESOLVER.replace("ant-api", "ant-new"), "ant-new: new", DRIFT),
        drift(reader, "hidden-route", SITE, "cannot compare http-route/ant-site", DENIED),
        drift(ant, "new-route", SITE.replace("ant-site", "ant-next"), "ant-next: new", DRIFT),
        drift(reader, "all-hidden", RESOLVER.replace("ant-", "pay-"), "cannot compare", DENIED),
        ant("", f"apply -f {files('rule', a_yaml=rule)}"), drift(reader, "masked-rule", rule, same),
        ant("", "config delete service-intentions ant-key"),
    ]


def export_and_prune():
    api = files("api", a_yaml=SPLITTER, deep__b_YML=RESOLVER, c_yaml=ROUTER, d_json=callers("ant-api", "a"),
                e_yaml="# retired", README_md="not YAML: [", _git__x_yaml="[")
    others = files("others", a_json=callers("pay-db", "ant-api"), spec__doc_yaml=OPENAPI,
                   b_hcl='Kind = "proxy-defaults"\nName = "global"\nConfig { protocol = "http" }',
                   c_yaml="{kind: openapi, name: pay-spec, file: spec/doc.yaml}")
    rest = files("rest", a_json=callers("ant-web", "edge"))
    typo = files("typo", a_yaml=SITE.replace("[ant-web]", "[ant-apii]"))

    def round_trip(user, words):
        out = user("", f"config export {words}")(server.socket)
        path = write(suite.path("export"), out if isinstance(out, str) else json.dumps(out))
        user("", f"apply -f {path} --prune ant- --diff --exit-code", Text("a -> ant-api"))(server.socket)

    return [
        ant("", f"apply -f {api}"), ctl("", f"apply -f {others}"),
        ant("", "routes show ant-api", Text("v1.ant-api")), ant("", "routes show pay-db", str, DENIED),
        put("", "agent/service/register", {"Name": "ant-api", "Port": 9}),
        ant("a misspelled backend is reported", f"apply -f {typo} --diff --exit-code",
            Text("route target: no service named 'ant-apii'"), DRIFT),
        ant("", "routes test GET /v1/ --to ant-api", Text("v1.ant-api")),
        soon(get("a team sees only the route's findings",
                 "mesh/explain/route?source=a&destination=ant-api&method=GET&path=/v1/",
                 {"Findings": [{"Check": "routes"}]}, token=Path(suite.path("ant.token")).read_text())),
        *(does(f"config export {words} reapplies", round_trip, user, words)
          for user, words in ((ant, "ant-"), (ctl, ""), (ctl, "--json"))),
        *read_only_drift(),
        reader("a mask is not exported", "config export ant-", Text("service-router/ant-api"), DENIED),
        *(ctl("", f"apply -f {rest} --prune {prefix}", str, INVALID)
          for prefix in ("''", "'*'", "--diff", "pay-")),
        *(ctl("", f"apply -f {folder} --prune ant-", str, INVALID)
          for folder in (files("empty", a_txt=""), files("comments", a_yaml="# none"),
                         files("truncated", a_yaml="", b_yaml=RESOLVER), files("needy", a_yaml=SPLITTER))),
        on_terminal(f"apply -f {rest} --prune ant-", "n", "service-resolver/ant-api.*Delete"),
        ctl("mesh-wide entries are not pruned",
            f"apply -f {files('g', a_json=callers('geo'))} --prune g --diff --exit-code"),
        ant("pruning follows the dependencies", f"apply -f {rest} --prune ANT-",
            Text("(?s)a -> ant-api: deleted.*ant-site: deleted.*splitter.*resolver")),
        ctl("", "config export ant- --json", [{"Name": "ant-web"}]), has_callers("pay-db", "ant-api"),
    ]


def validation():
    def validate(path, want, status=0):
        return ctl("", f"validate {path} --address unix:{suite.path('absent')}", Text(want), status)

    services = write(suite.path("services.yaml"), "services: [{name: web, port: 80}]")
    loop = "{kind: service-resolver, name: %s, redirect: {service: %s}}"
    return [
        validate(ROOT / "examples/canary/split.yaml", "valid for 'meshctl apply'"),
        validate(suite.path("short/a.yaml"), "1 intention"), validate(services, "is valid; 1 service"),
        validate(suite.path("needy"), "warning: depends on an entry"),
        validate(files("subset", a_yaml=SPLITTER.replace("v1", "v2"), b_yaml=RESOLVER), "v2", INVALID),
        validate(files("loop", a_yaml=loop % ("a", "b"), b_yaml=loop % ("b", "a")), "circle", INVALID),
        validate(files("twice", a_yaml=RESOLVER, b_yaml=RESOLVER), "b.yaml.*also defined.*a.yaml", INVALID),
        validate(files("masked", a_yaml=ROUTER.replace("Bearer hush", "<hidden>")), "<hidden>", INVALID),
        ctl("", f"apply -f {services}", Text("meshctl services register"), INVALID),
    ]


def slips():
    kept = {"Description": "new", "Policies": [{"Name": "ant"}], "ServiceIdentities": [{"ServiceName": "x"}]}
    snapshot = suite.path("snapshot")
    return [
        ctl("", "acl token create --policy ant --service x --life 1h --json", {"AccessorID": Keep("id")}),
        ctl("", "acl token update @id --description new --json", {**kept, "ExpirationTime": str}),
        ctl("", "acl token update @id --description other --policy reader", Text("has: reader\n")),
        ctl("", "acl token update anonymous", Text("no permissions")),
        ctl("", "acl role set r --policy ant --service x"),
        ctl("", "acl role set r --description new --json", kept),
        put("", "connect/intentions/exact?source=a&destination=b",
            {"Action": "allow", "Description": "why", "Meta": {"k": "v"}}),
        ctl("", "intentions deny a b"),
        ctl("", "intentions show a b --json", {"Action": "deny", "Description": "why", "Meta": {"k": "v"}}),
        ctl("", f"snapshot save {snapshot}"), *(ctl("", f"kv put {key} 1") for key in "abcd"),
        on_terminal("kv delete '' --recurse", "", r"every key in the store \(4 in all"),
        on_terminal(f"snapshot restore {snapshot}", "n", "later writes"),
        on_terminal("cluster remove s", "n", "ant-api.*still running"),
        on_terminal("acl role set r --policy ant", "n", "loses: service x"),
        on_terminal("acl policy delete ant", "n", "Delete the policy ant"),
        on_terminal("config delete service-intentions b", "n", "every intention"),
        on_terminal("kv delete a --recurse", "y", "prefix 'a'", 0),
        on_terminal("kv delete b --recurse --yes", "n", "", 0),
        ctl("a script is not prompted", "kv delete c --recurse"), ctl("", "kv list", "d\n"),
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    ant, reader = team("ant", RULES), team("reader", RULES.replace("write", "read"))
    suite.run(server.socket, [*guide(), *sources(), *export_and_prune(), *validation(), *slips()])
