#!/usr/bin/env python3
"""Keys, sessions and locks, as leader elections and stores of configuration use them."""

from cases import Suite, b64, blocks, delete, get, put, soon, story
from patterns import UUID, All, Has, Keep, Text, nothing

NO_SESSION = "00000000-1111-2222-3333-444444444444"
QUERY_META = {"x-consul-index": Text(r"^[1-9]\d*$"), "x-consul-knownleader": "true", "x-consul-lastcontact": Text(r"^\d+$")}


def session(kept, **fields):
    return put(f"session {kept} is made", "session/create", fields, {"ID": All(UUID, Keep(kept))})


KEYS = [
    get("a missing key is 404 without a body, with an index", "kv/app/color", "", 404, headers=QUERY_META),
    put("", "kv/app/color?flags=18446744073709551615", "blue", True),
    get("", "kv/app/color", [{"Key": "app/color", "Value": b64("blue"), "Flags": 2**64 - 1, "LockIndex": 0, "Session": nothing,
                              "CreateIndex": Keep("made"), "ModifyIndex": "@made"}], headers=QUERY_META),
    get("", "kv/app/color?raw", "blue"),
    story("an empty value is null", put("", "kv/app/empty"), get("", "kv/app/empty", [{"Value": None}])),
    story("any bytes are kept", put("", "kv/app/deep/b ü%3F", b"\x00\xff"), get("", "kv/app/deep/b ü%3F", [{"Key": "app/deep/b ü?", "Value": "AP8="}])),
    get("", "kv/app/?keys", ["app/color", "app/deep/b ü?", "app/empty"]),
    get("", "kv/app/?keys&separator=/", ["app/color", "app/deep/", "app/empty"]),
    get("Consul's misspelling works too", "kv/app/?keys&seperator=/", ["app/color", "app/deep/", "app/empty"]),
    get("", "kv/?keys&separator=/", ["app/"]),
    get("", "kv/ap?recurse", [{"Key": "app/color"}, dict, {"Key": "app/empty"}]),
    get("", "kv/none?recurse", "", 404, headers=QUERY_META),
    get("", "kv/none?keys", status=404),
    put("cas 0 does not replace", "kv/app/color?cas=0", "red", False),
    put("cas 0 makes", "kv/app/new?cas=0", "1", True),
    delete("and deletes nothing", "kv/app/new?cas=0", False),
    delete("cas 0 on a missing key succeeds", "kv/app/none?cas=0", True),
    get("a tree is never raw", "kv/app/new?recurse&raw", [{"Key": "app/new"}]),
    put("cas with the index wins", "kv/app/color?cas=@made", "red", True),
    put("cas with an old index loses", "kv/app/color?cas=@made", "green", False),
    get("a write sets the flags anew", "kv/app/color", [{"Value": b64("red"), "Flags": 0, "CreateIndex": "@made", "ModifyIndex": Keep("changed")}]),
    delete("delete with an old index loses", "kv/app/color?cas=@made", False),
    story("delete with the index wins", delete("", "kv/app/color?cas=@changed", True), get("", "kv/app/color", status=404)),
    delete("a missing key is deleted without complaint", "kv/none", True),
    put("a write needs a key", "kv/", "x", status=400),
    put("flags are a number", "kv/a?flags=x", "x", status=400),
    put("512 KiB are taken", "kv/large", b"x" * (512 * 1024), True),
    put("one byte more is too large", "kv/large", b"x" * (512 * 1024 + 1), Text("too large"), 413),
    blocks("a key that is not there yet is waited for", "kv/late", [put("", "kv/later", "1"), put("", "kv/late", "2")], [{"Value": b64("2")}]),
    blocks("a key wakes for itself alone", "kv/late?stale", [put("", "kv/later", "3"), put("", "kv/late", "4")], [{"Value": b64("4")}]),
    blocks("a tree wakes when a key of it goes", "kv/app/?keys", [put("", "kv/other", "1"), delete("", "kv/app/new")], [str, str]),
    blocks("a tree that goes wakes", "kv/app/?recurse", [delete("", "kv/app/?recurse", True)], "", 404),
]

SESSIONS = [
    put("a session needs no body", "session/create", None, {"ID": Keep("plain")}),
    get("its defaults", "session/info/@plain", [{"ID": "@plain", "Node": "n1", "LockDelay": 15 * 10**9, "Behavior": "release", "TTL": "",
                                                "NodeChecks": ["serfHealth"]}], headers=QUERY_META),
    session("one", Name="one", TTL="86400s", LockDelay="1ms"),
    put("", "session/renew/@one", None, [{"ID": "@one", "Name": "one", "TTL": "86400s"}]),
    get("", "session/node/n1", Has({"ID": "@one"}, {"ID": "@plain"})),
    get("", "session/node/none", []),
    get("", f"session/info/{NO_SESSION}", []),
    put("", f"session/renew/{NO_SESSION}", status=404),
    *[put(f"a session with {fields} is refused", "session/create", fields, Text(word), status)
      for fields, word, status in (({"TTL": "9s"}, "Invalid Session TTL", 500), ({"TTL": "86401s"}, "Invalid Session TTL", 500), ({"Behavior": "keep"}, "Behavior", 400))],
    put("an unknown session is an invalid session", f"kv/lock?acquire={NO_SESSION}", "x", Text("invalid session"), 500),
    put("a lock is taken", "kv/lock?acquire=@one", "a", True),
    put("its holder takes it again", "kv/lock?acquire=@one", "b", True),
    put("another one does not", "kv/lock?acquire=@plain", "c", False),
    put("nor does it release it", "kv/lock?release=@plain", "c", False),
    get("the key shows its holder", "kv/lock", [{"Session": "@one", "LockIndex": 1, "Value": b64("b")}]),
    story("a plain write leaves the lock", put("", "kv/lock", "d"), get("", "kv/lock", [{"Session": "@one", "Value": b64("d")}])),
    blocks("a release wakes", "kv/lock", [put("", "kv/lock?release=@one", "e", True)], [{"Session": nothing, "LockIndex": 1}]),
    story("after a release there is no delay", put("", "kv/lock?acquire=@plain", "f", True), get("", "kv/lock", [{"LockIndex": 2}])),
    blocks("the end of a session releases", "kv/lock", [put("", "session/destroy/@plain", None, True)], [{"Session": nothing, "Value": b64("f")}]),
    put("then the lock-delay holds", "kv/lock?acquire=@one", "g", False),
    story("a short lock-delay passes", put("", "kv/quick?acquire=@one", "", True), put("", "session/destroy/@one"), session("two"),
          soon(put("", "kv/quick?acquire=@two", "", True))),
    story("behaviour delete deletes", session("gone", Behavior="delete"), put("", "kv/mine?acquire=@gone", "", True),
          put("", "session/destroy/@gone"), get("", "kv/mine", status=404)),
    blocks("a new session wakes the list", "session/list", [session("new", Name="new")], Has({"Name": "new"})),
    put("a check is registered", "agent/service/register", {"Name": "db", "Check": {"CheckID": "up", "TTL": "10m", "Status": "passing"}}),
    *[story(f"a session dies with its {next(iter(fields))}", put("", "agent/check/pass/up"), soon(session("bound", **fields)),
            blocks("", "session/info/@bound", [put("", ending)], []))
      for fields, ending in (({"Checks": ["serfHealth", "up"]}, "agent/check/fail/up"), ({"NodeChecks": ["up"]}, "agent/check/fail/up"),
                             ({"ServiceChecks": [{"ID": "up"}]}, "agent/check/deregister/up"))],
]

with Suite() as suite:
    suite.run(suite.dev(), [*KEYS, *SESSIONS])
