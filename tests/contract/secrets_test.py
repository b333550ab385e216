#!/usr/bin/env python3
"""Readable token secrets (docs/reference/acl.md), through an agent that is not a server.

    secrets_test.py BUILD-FOLDER [--slow]

--slow adds a list that needs several requests to the leader, and recovery from a backup.
"""

import json
import pathlib
import sys
import tarfile
import time

from cases import (MESHCTL, Case, Suite, blocks, ctl, delete, does, expect, get, logged, on, post, put, run,
                   soon, story, write)
from consul_snapshot import QUERY, TOKEN, snapshot
from issuer import Key
from loopback_site import Host
from patterns import ABSENT, UUID, All, Has, Keep, Not, Text
from processes import run_process
from two_clusters import TwoClusters

HIDDEN = "<hidden>"
IMPORTED_ID = "00000000-0000-0000-0000-000000000101"
IMPORTED_QUERY = "00000000-0000-0000-0000-000000000102"
# Secrets that the test chooses. The quote must be escaped in JSON.
CHOSEN = {"lent": 'lent-7d3f9c1e"', "imported": "1b0f7a52-7b0e-4c36-9d11-0c8f3a6e2b47"}
NAMES = ("old", "shop", "clone", "login", "imported", "lent")


def kept_as(name):
    return {"SecretID": All(UUID, Keep(name)), "AccessorID": Keep(name + "_id")}


def create(name, **fields):
    return put(f"create {name}", "acl/token", fields, kept_as(name))


def shows(name, secret=None, hint=None, **how):
    headers = {"x-mesh-hint": Text(hint) if hint else ABSENT, "x-mesh-secrets": ABSENT if hint else "1"}
    return get(f"{name}: {hint or 'readable'}", f"acl/token/@{name}_id", {"SecretID": secret or f"@{name}"},
               headers=headers, **how)


def query(token, service="web"):
    return {"Name": "lent", "Token": token, "Service": {"Service": service}}


def audited(name, want):
    def lines(agent):
        text = pathlib.Path(agent.kept["audit"]).read_text()
        agent.require(want, [json.loads(line) for line in text.splitlines(True) if line.endswith("\n")])
    return soon(Case(name, lines))


def lacks_secrets(name, contents):
    """`contents` returns the bytes of each file by its name."""
    def search(agent):
        files = contents()
        expect(any(files.values()), "nothing was searched")
        for secret in NAMES:
            text = agent.kept[secret].rstrip('"').encode()
            found = [path for path, data in files.items() if text in data]
            expect(not found, f"the secret {secret} is in {found}")
        return f"{len(files)} files"
    return Case(name, search)


def files_below(folder):
    files = {}
    for path in pathlib.Path(folder).rglob("*"):
        try:
            if path.is_file():
                files[str(path)] = path.read_bytes()
        except FileNotFoundError:  # a daemon replaced it
            pass
    return files


def bundle_files(path):
    with tarfile.open(path) as bundle:
        return {member.name: bundle.extractfile(member).read() for member in bundle if member.isfile()}


def hashed(host):
    return [
        get("secrets are hashed by default", "mesh/acl/secrets", {"Secrets": "hashed"}),
        put("", "acl/policy",
            {"Name": "reader", "Rules": 'acl = "read"\nquery_prefix "" { policy = "write" }'}),
        create("reader", Policies=[{"Name": "reader"}]), create("old"),
        shows("old", HIDDEN, "meshctl acl secrets readable"),
        on(host.socket,
           ctl("", "acl token show @old_id --show-secret", Text("meshctl acl secrets readable"), 1)),
        *[story(f"the placeholder is denied in mode {mode}", put("", "mesh/acl", {"Mode": mode}),
                get("", "catalog/nodes", All(Text("acl secrets readable"), Not(Text("ACL not found"))), 403,
                    token=HIDDEN)) for mode in ("allow", "migrating", "deny")],
        post("", "query", query("@old"), {"ID": Keep("query")}),
        story("writing the placeholder back keeps a query's token",
              put("", "query/@query", query(HIDDEN), token="@reader"),
              get("", "query/@query", [{"Token": HIDDEN}], headers={"x-mesh-hint": Text("hashes")})),
        story("only acl:write can also change what the query selects",
              put("", "query/@query", query(HIDDEN, "db"), Text("secret again"), 400, token="@reader"),
              put("", "query/@query", query(HIDDEN, "db")),
              get("", "query/@query", [{"Token": HIDDEN, "Service": {"Service": "db"}}])),
    ]


def setting(server):
    readable = {"Secrets": "readable"}
    return [
        put("the setting needs acl:write", "mesh/acl/secrets", readable, Text("acl:write"), 403,
            token="@reader"),
        *[put(f"{body} is invalid", "mesh/acl/secrets", body, Text("Secrets"), 400)
          for body in ({}, {"Secrets": "yes"})],
        put("", "mesh/acl/secrets", readable, True),
        on(server.socket, ctl("", "acl secrets", "readable\n")),
        audited("the change is audited",
                Has({"method": "PUT", "path": "/v1/mesh/acl/secrets", "status": 200})),
        get("and in the history", "mesh/history?kind=acl-secrets",
            {"Entries": [{"After": readable, "By": Text("with token"), "Undoable": False,
                          "Index": Keep("change")}]}),
        post("it cannot be undone", "mesh/history/rollback?change=@change&undo&reason=x", None,
             Text("cannot be rolled back"), 400),
        get("doctor reports it", "mesh/doctor",
            {"Findings": Has({"Check": "acl", "What": Text("^readable with")})}),
    ]


def creation(suite, server):
    key = Key(suite, "issuer")
    jwt = key.sign({"aud": "mesh", "exp": int(time.time()) + 3600})
    method = {"Name": "ci", "Type": "jwt",
              "Config": {"BoundAudiences": ["mesh"], "JWTValidationPubKeys": [key.pem]}}
    return [
        shows("old", HIDDEN, "was set before"),
        story("a new token", create("shop"), shows("shop")),
        story("a clone", put("", "acl/token/@shop_id/clone", {}, kept_as("clone")),
              shows("clone")),
        story("a login", put("", "acl/auth-method", method),
              put("", "acl/binding-rule", {"AuthMethod": "ci", "BindType": "service", "BindName": "web"}),
              post("", "acl/login", {"AuthMethod": "ci", "BearerToken": jwt}, kept_as("login"), token=""),
              shows("login")),
        story("an import", on(server.socket, ctl("", "migrate import @folder/consul.snap")),
              shows("imported"),
              get("", f"query/{IMPORTED_QUERY}", [{"Token": "@imported"}])),
        story("a prepared query", put("", "query/@query", query("@lent")),
              get("", "query/@query", [{"Token": "@lent"}]),
              get("", "query", Has({"Token": "@lent"})),
              get("", "query/lent/explain", {"Query": {"Token": "@lent"}})),
        story("an old token, once its secret is written", put("", "acl/token/@old_id", {"SecretID": "@old"}),
              shows("old")),
    ]


def reads(host, server):
    return [
        get("the list has secrets", "acl/tokens?pretty",
            Has({"SecretID": "@shop"}, {"SecretID": "@clone"}, {"SecretID": "anonymous"},
                {"AccessorID": "@reader_id", "SecretID": HIDDEN}), headers={"cache-control": "no-store"}),
        *[put(f"an update with {body} returns it", "acl/token/@shop_id", body, {"SecretID": "@shop"})
          for body in ({"Description": "a"}, {"SecretID": HIDDEN}, {"SecretID": "@shop"})],
        blocks("so does a blocking query", "acl/token/@shop_id",
               [put("", "acl/token/@shop_id", {"Description": "b"})],
               {"Description": "b", "SecretID": "@shop"}),
        story("a cached body has no secret", get("", "acl/token/@shop_id?stale", {"SecretID": "@shop"}),
              get("", "acl/token/@shop_id?stale", {"SecretID": HIDDEN}, token="@reader")),
        shows("shop", HIDDEN, "acl:write", token="@reader"),
        get("", "query/@query", [{"Token": HIDDEN}], token="@reader"),
        story("a query's secret survives the placeholder",
              put("", "query/@query", query(HIDDEN), token="@reader"),
              get("", "query/@query", [{"Token": "@lent"}])),
        on(host.socket, story("root on an agent gets no secret", shows("shop", HIDDEN, "acl:write"))),
        story("nor does a UI session", post("", "mesh/ui/codes", None, {"Code": Keep("code")}),
              post("", "mesh/ui/session", {"Code": "@code"}, {"Token": Keep("session")}, token=""),
              shows("shop", HIDDEN, "UI session", token="@session")),
        get("redact omits secrets", "acl/token/@reader_id?redact", {"SecretID": HIDDEN},
            headers={"x-mesh-hint": ABSENT}),
        *[on(server.socket, ctl("", words, Not(Text("@shop"))))
          for words in ("acl token show @shop_id", "acl token update @shop_id")],
        on(server.socket, ctl("", "acl token list --json", Not(Has({"SecretID": "@shop"})))),
        on(server.socket, ctl("", "acl token show @shop_id --show-secret", Text("secret: @shop"))),
        audited("reads of secrets are audited",
                Has({"method": "GET", "path": "/v1/acl/tokens", "status": 200, "by": Text("^token ")})),
        audited("other reads are not", Not(Has({"method": "GET", "path": "/v1/acl/token/@reader_id"}))),
        audited("a hint about hashed secrets is not a denial", Not(Has({"why": Text("hashes")}))),
        on(server.socket,
           soon(logged("the leader logs them too", Text("token secrets read.*token/@shop_id.*on e2")))),
        story("a CA rotation changes nothing", on(server.socket, ctl("", "ca rotate")), shows("shop")),
    ]


def leaks(suite, pair, host):
    server = pair.east_server

    def history():
        return {path: json.dumps(get("", path)(pair.east)).encode()
                for path in ("mesh/history?limit=10000", "mesh/history/state")}
    return [
        pair.peer(Mode="sibling"),
        on(pair.west, soon(get("a sibling sees the placeholder", "query?dc=east",
                               Has({"Name": "lent", "Token": HIDDEN})))),
        on(pair.west,
           get("and cannot read tokens", "acl/token/@shop_id?dc=east", Text("never forwarded"), 400)),
        on(pair.west,
           put("or change the setting", "mesh/acl/secrets?dc=east", {"Secrets": "hashed"}, status=400)),
        lacks_secrets("the history has no secret", history),
        on(server.socket, ctl("", f"debug --output @folder/bundle.tar.gz --log-file {server.daemon.log_path} "
                                  + " ".join(server.place))),
        lacks_secrets("nor has a debug bundle", lambda: bundle_files(suite.path("bundle.tar.gz"))),
        on(server.socket, ctl("", "snapshot save @folder/e1/readable.snap")),
        *[lacks_secrets(f"nor the files of {each.name}", lambda each=each: {
            "log": each.daemon.log_text().encode(), **files_below(suite.path(each.name))})
          for each in (server, host, pair.west_server)],
    ]


def erase_unconfirmed(server):
    done = run_process([MESHCTL, "acl", "secrets", "hashed", "--address", server.socket.http.address],
                       input="n\n", capture_output=True, text=True, timeout=30)
    expect(done.returncode != 0 and "nothing was changed" in done.stderr, done.stderr)


def erasure(server):
    restore = on(server.socket, ctl("", "snapshot restore @folder/e1/readable.snap"))
    return [
        story("a snapshot brings back a deleted token's secret", delete("", "acl/token/@shop_id"), restore,
              soon(shows("shop"))),
        story("erasing needs confirmation", does("", erase_unconfirmed, server), shows("shop")),
        blocks("hashed wakes a blocking query", "acl/token/@shop_id",
               [on(server.socket, ctl("", "acl secrets hashed --yes", "hashed\n"))], {"SecretID": HIDDEN}),
        get("the token still works", "acl/token/self", {"AccessorID": "@shop_id"}, token="@shop"),
        story("a restore does not undo the erasure", restore,
              soon(get("", "mesh/acl/secrets", {"Secrets": "hashed"})),
              put("", "mesh/acl/secrets", {"Secrets": "readable"}), shows("shop", HIDDEN, "was set before"),
              get("", "query/@query", [{"Token": HIDDEN}])),
    ]


def long_list(agent):
    created = [put("", "acl/token", {})(agent) for _ in range(600)]
    listed = {token["AccessorID"]: token["SecretID"] for token in get("", "acl/tokens")(agent)}
    expect(all(listed[token["AccessorID"]] == token["SecretID"] for token in created), "a secret differs")


def recovery(suite, host, server):
    backup = [suite.path("backup"), "--passphrase-file",
              write(suite.path("passphrase"), "correct horse battery", 0o600)]
    successor = Host(suite, "e3", 3)
    return [
        put("", "acl/token/@shop_id", {"SecretID": "@shop"}),
        does("a backup", run, [MESHCTL, "backup", "save", *backup, *server.place], 60),
        does("the agent is lost", host.kill), does("the server is lost", server.kill),
        does("a restore", run,
             [MESHCTL, "backup", "restore", *backup, "--yes", "--no-start", *successor.place], 60),
        Case("the secret is readable again", lambda _: shows("shop")(successor.start("server").socket)),
        lacks_secrets("neither the backup nor its data has a plaintext secret", lambda: {
            "backup": pathlib.Path(backup[0]).read_bytes(), **files_below(suite.path("e3"))}),
    ]


with Suite() as suite:
    suite.kept.update(CHOSEN, imported_id=IMPORTED_ID, audit=suite.path("e2", "audit.log"))
    pathlib.Path(suite.path("consul.snap")).write_bytes(snapshot([
        (TOKEN, {"AccessorID": IMPORTED_ID, "SecretID": CHOSEN["imported"]}),
        (QUERY, {"ID": IMPORTED_QUERY, "Token": CHOSEN["imported"], "Service": {"Service": "db"}})]))
    pair = TwoClusters(suite)
    server = pair.east_server
    host = Host(suite, "e2", 3, log={"level": "debug", "audit_to": suite.kept["audit"]}).join(server)
    plan = "migrate plan @folder/consul.snap"
    suite.run(host.holding("@east"), [
        *hashed(host), on(server.socket, ctl("", plan, Text("acl secrets readable"))),
        *setting(server), on(server.socket, ctl("", plan, Not(Text("acl secrets readable")))),
        *creation(suite, server), *reads(host, server), *leaks(suite, pair, host), *erasure(server),
        *([long_list, *recovery(suite, host, server)] if "--slow" in sys.argv else [])])
    suite.run(suite.dev(), [
        put("", "mesh/acl/secrets", {"Secrets": "readable"}),
        put("", "acl/bootstrap", None, kept_as("first")),
        shows("first", token="@first")])
