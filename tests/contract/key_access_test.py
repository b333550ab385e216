#!/usr/bin/env python3
"""Keys of up to 8 KiB, and listings of which a token can read nothing or only a part."""

import time

from cases import Case, Suite, b64, blocks, ctl, delete, expect, get, on, put, soon, story, write
from loopback_site import Host
from patterns import ABSENT, Keep, Text

FOLDER = "deep/" + "é" * 4090 + "/"  # three times as long in a URL
LONGEST = FOLDER + "secret"
STATE_RULES = 'key "tf/prod" { policy = "write" } key_prefix "tf/prod/" { policy = "write" }'
FILTERED = "x-consul-results-filtered-by-acls"


def token(name, rules):
    return story(f"the token {name}", put("", "acl/policy", {"Name": name, "Rules": rules}),
                 put("", "acl/token", {"Policies": [{"Name": name}]},
                     {"SecretID": Keep(name), "AccessorID": Keep("accessor")}))


def kv(verb, key):
    return {"KV": {"Verb": verb, "Key": key, "Value": b64("t")}}


def save(name, kept):
    return Case(f"save {name}",
                lambda agent: write(f"{agent.kept['folder']}/{name}", agent.kept[kept], 0o600))


def hidden(permission):
    """The same headers, whatever is stored."""
    return {"x-mesh-hint": Text(f"^Permission denied.*'{permission}'"), "x-consul-index": "1",
            FILTERED: ABSENT}


def long_keys(root):
    return [
        put("the longest key", f"kv/{LONGEST}?flags=7&cas=0", "a", True),
        get("it can be read", f"kv/{LONGEST}", [{"Key": LONGEST, "Value": b64("a")}]),
        get("and listed", f"kv/{FOLDER}?keys&separator=/", [LONGEST]),
        blocks("and watched", f"kv/{LONGEST}?raw", [put("", "txn", [kv("set", LONGEST)])], "t"),
        put("one byte more", f"kv/{LONGEST}x", "a", Text("8193 bytes, at most 8192"), 400),
        put("also in a transaction", "txn", [kv("set", LONGEST + "x")], Text("8192 bytes"), 400),
        story("a lock and its delay", put("", "session/create", {"LockDelay": "1ms"}, {"ID": Keep("first")}),
              put("", f"kv/{LONGEST}?acquire=@first", "a", True), put("", "session/destroy/@first"),
              put("", "session/create", {}, {"ID": Keep("second")}),
              soon(put("", f"kv/{LONGEST}?acquire=@second", "a", True)),
              put("", f"kv/{LONGEST}?release=@second", "a", True)),
        on(root, ctl("meshctl lock", f"lock {FOLDER[:-1]} -- echo locked", "locked\n")),
        on(root, story("export and import", ctl("", "kv export deep/", Keep("export")),
                       save("keys", "export"), ctl("", f"kv delete {LONGEST}"),
                       ctl("", "kv import @folder/keys"), ctl("", f"kv get {LONGEST}", "a\n"))),
        story("a snapshot", on(root, ctl("", "snapshot save @folder/state")),
              delete("", f"kv/{FOLDER}?recurse"),
              on(root, ctl("", "snapshot restore @folder/state")), get("", f"kv/{LONGEST}?raw", "a")),
        token("deep", f'key "{LONGEST}" {{ policy = "read" }}'),
        get("a rule names it", f"kv/{LONGEST}?raw", "a", token="@deep"),
        put("a denial abbreviates it", f"kv/{LONGEST}", "b", Text(r"^.{1,500} key:write KEY$"), 403,
            token="@deep"),
    ]


def waits_despite(path, *writes):
    def watch(agent):
        started = time.monotonic()
        waiting = agent.send("GET", f"{path}&index=1&wait=1s", token="@state")
        story("", *writes)(agent)
        agent.judge(waiting, "", 404, hidden("key:read"))
        expect(time.monotonic() - started > 0.9, "the query did not block")
    return Case("hidden changes wake no blocking query", watch)


def listings(root):
    results = {"Results": [{"KV": {"Key": "tf/prod/a"}}]}
    return [
        *[put("", f"kv/{key}", "x") for key in ("tf/prod/a", "tf/test/a", "bank/a")],
        token("state", STATE_RULES),
        *[get(f"{prefix[:20]}?{form} is hidden", f"kv/{prefix}?{form}", "", 404, headers=hidden("key:read"),
              token="@state")
          for prefix in ("bank/", "none/", "tf/prod-env:", FOLDER)
          for form in ("recurse", "keys&separator=/")],
        *[get("a single key is denied, as in Consul", f"kv/{key}", Text("^Permission denied"), 403,
              token="@state") for key in ("bank/a", "bank/none")],
        get("the root always has a list", "kv/?keys", [], headers=hidden("key:read"), token=""),
        get("an unknown token is still an error", "kv/bank/?keys", Text("ACL not found"), 403, token="other"),
        *[get("", f"kv/{query}", want, headers={FILTERED: "true", "x-mesh-hint": ABSENT}, token="@state")
          for query, want in (("tf/?recurse", [{"Key": "tf/prod/a"}]), ("?keys&separator=/", ["tf/"]),
                              ("tf/?keys&separator=/", ["tf/prod/"]))],
        waits_despite("kv/bank/?recurse", put("", "kv/bank/b", "x")),
        *[get("", f"session/{path}", [], headers=hidden("session:read"), token="@state")
          for path in ("list", "node/a", "info/@second")],
        *[put(f"a transaction omits {verb} {key}", "txn", [kv(verb, key), kv("get", "tf/prod/a")], results,
              headers={"x-mesh-hint": Text("key:read"), FILTERED: ABSENT}, token="@state")
          for verb in ("get", "get-or-empty", "get-tree") for key in ("bank/a", "none")],
        put("errors keep their position", "txn", [kv("get", "bank/a"), kv("get", "tf/prod/none")],
            {"Errors": [{"OpIndex": 1}]}, 409, token="@state"),
        put("a comparison is denied", "txn", [kv("check-not-exists", "bank/a")], status=403, token="@state"),
        put("a hint cannot add headers", "txn", [{"Node": {"Verb": "get", "Node": {"Node": "a\r\nx-a: b"}}}],
            headers={"x-a": ABSENT}, token="@state"),
        save("secret", "state"),
        *[on(root, ctl("", f"{words} --secret-file @folder/secret", Text("Permission denied.*acl grant"), 4))
          for words in ("kv list bank/", "kv export bank/", "watch keyprefix=bank/", "sessions list")],
        on(root, ctl("", "kv list tf/prod/none --secret-file @folder/secret", Text("there is no key"), 3)),
        blocks("a query that loses its permission becomes empty", "kv/tf/prod/?keys",
               [put("", "acl/token/@accessor", {}), put("", "kv/tf/prod/b", "x")], "", 404, token="@state"),
        token("bank", 'key_prefix "bank/" { policy = "read" } key "bank/safe/code" { policy = "deny" }'),
        put("", "kv/bank/safe/code", "x"),
        get("a folder of hidden keys is hidden", "kv/bank/?keys&separator=/", ["bank/a", "bank/b"],
            token="@bank"),
        get("an empty result does not mention them", "kv/bank/safe/?keys", "", 404,
            headers={FILTERED: ABSENT}, token="@bank"),
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    client = Host(suite, "a", 2).join(server).holding("@root")
    suite.run(client, [get("an empty store", "kv/?keys", []),
                       *long_keys(server.socket), *listings(server.socket)])
