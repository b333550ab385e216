#!/usr/bin/env python3
"""The servers apply a write of an entry as a whole, whichever agent receives it."""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from cases import MESHCTL, Suite, ctl, delete, does, expect, get, post, put, run, story, wait_until, write
from loopback_site import Host
from patterns import AnyOrder, Has, Keep, Not, Text

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "torture"))
import registers  # noqa: E402
from clients import Client, History  # noqa: E402

JUDGE = os.path.join(sys.argv[1], "tests", "torture", "judge")
OPERATIONS = 1000
ENTRY = "config/service-intentions/db"
BATCH = "mesh/intentions?destination=db"


def entry(*sources, name="db"):
    return {"Kind": "service-intentions", "Name": name,
            "Sources": [{"Name": source, "Action": "allow"} for source in sources]}


def has(*sources):
    return get("", ENTRY, {"Sources": AnyOrder(*({"Name": one} for one in sources)),
                           "ModifyIndex": Keep("index")})


def one_change(count):
    """The last changes have one index, which is kept as @change."""
    def check(agent):
        changes = get("", f"mesh/history?kind=intention&limit={count + 1}")(agent)["Entries"]
        indexes = [change["Index"] for change in changes]
        expect(indexes.count(indexes[-1]) == count, indexes)
        agent.kept["change"] = indexes[-1]
    return check


def concurrent_clients_see_one_order(_):
    history = History(registers.of_every_kind("shared"))
    sockets = [suite.path(name, "run", "agent.sock") for name in ("s", "a")]
    clients = [Client(number, sockets[number % 2], history, number) for number in range(6)]
    try:
        wait_until("enough operations", lambda: len(history.lines) >= OPERATIONS, 60)
    finally:
        for client in clients:
            client.stop()
    history.save(suite.path("history"))
    status, verdict, _ = run([JUDGE, suite.path("history")], 60, False)
    expect(status == 0, f"{verdict}keys: {history.legend()}")
    expect(history.unanswered == 0, f"{history.unanswered} writes failed")
    return verdict.strip()


def together(commands):
    """Runs meshctl concurrently, on alternating hosts. Returns the exit statuses."""
    def status(numbered):
        address = (server, other)[numbered[0] % 2].socket.http.address
        return run([MESHCTL, *numbered[1].split(), "--address", address], 30, False)[0]
    with ThreadPoolExecutor(len(commands)) as pool:
        return list(pool.map(status, enumerate(commands)))


def racing_files_do_not_mix(agent):
    files = [write(suite.path(f"{side}.json"), json.dumps(entry(side, f"{side}-too"))) for side in "lr"]
    for _ in range(3):
        put("", "config", entry("start"))(agent)
        statuses = together([f"apply -f {path}" for path in files])
        found = sorted(source["Name"] for source in get("", ENTRY)(agent)["Sources"])
        expect(any(found == [side, f"{side}-too"] for side, status in zip("lr", statuses) if status == 0),
               f"{statuses}: {found}")


def racing_large_entries_do_not_mix(agent):
    """Replacing more than 1,024 rules takes several commands."""
    def by_api(sides):
        def status(numbered):
            http = (server, other)[numbered[0]].socket.http
            return http.call("PUT", "/v1/config", json.dumps(numbered[1]))[0]
        with ThreadPoolExecutor(2) as pool:
            statuses = list(pool.map(status, enumerate(sides)))
        expect(set(statuses) <= {200, 409}, f"only a conflict may fail a write: {statuses}")
        return [status == 200 for status in statuses]

    def by_files(sides):
        files = [write(suite.path(f"{number}.json"), json.dumps(side)) for number, side in enumerate(sides)]
        return [status == 0 for status in together([f"apply -f {path}" for path in files])]

    def sources(of):
        return sorted(source["Name"] for source in of["Sources"])

    sides = [entry(*(f"{side}-{number}" for number in range(20)), name="large") for side in "lr"]
    for race in (by_api, by_files):
        put("", "config", entry(*(f"old-{number}" for number in range(1030)), name="large"))(agent)
        succeeded = race(sides)
        found = sources(get("", "config/service-intentions/large")(agent))
        expect(any(ok and found == sources(side) for ok, side in zip(succeeded, sides)),
               f"{race.__name__}: {succeeded}: {len(found)} sources: {found[:50]}")


def deleted_objects_stay_deleted():
    return story("an update does not recreate a deleted token",
                 put("", "acl/token", {}, {"AccessorID": Keep("gone")}), delete("", "acl/token/@gone", True),
                 put("", "acl/token/@gone", {"Description": "back"}, status=404))


def racing_short_forms_all_add(agent):
    put("", "config", entry("start"))(agent)
    files = [write(suite.path(f"{caller}.yaml"), f"services: [{{name: db, allow: [{caller}]}}]")
             for caller in "abcd"]
    expect(together([f"apply -f {path}" for path in files]) == [0] * 4, "a file was rejected")
    has("start", *"abcd")(agent)


def racing_grants_are_not_lost(agent):
    token = ctl("", "acl token create --json")(agent)["AccessorID"]
    ctl("", f"acl grant {token} key:read first")(agent)
    statuses = together([f"acl grant {token} key:read key-{number}" for number in range(4)])
    rules = ctl("", f"acl policy show granted-{token}")(agent)
    granted = [f"key-{number}" for number, status in enumerate(statuses) if status == 0]
    expect(granted and all(key in rules for key in granted), f"{statuses}: {rules}")


def compare_and_set():
    return [
        story("cas=0 only creates", put("", "config?cas=0", entry("billing", "intern"), True),
              put("", "config?cas=0", entry("web"), False), has("billing", "intern")),
        story("a cas notices a deleted source",
              delete("", "connect/intentions/exact?source=intern&destination=db"),
              put("", "config?cas=@index", entry("billing", "intern", "web"), False), has("billing"),
              put("", "config?cas=@index", entry("billing", "web"), True)),
        story("a conditional deletion", delete("", f"{ENTRY}?cas=@index", False), has("billing", "web"),
              delete("", f"{ENTRY}?cas=@index", True), get("", ENTRY, status=404)),
    ]


def batches():
    def allow(source, **more):
        return {"Intention": {"SourceName": source, "Action": "allow", **more}}

    rules = write(suite.path("team.hcl"), 'service "db" { policy = "write", intentions = "write" }')
    swap = {"Writes": [{**allow("b"), "CAS": 0}], "Deletions": [{"SourceName": "a"}]}
    return [
        ctl("", f"acl policy set team {rules}"),
        ctl("", "acl token create --policy team --json", {"SecretID": Keep("team")}),
        story("a batch is one change by its author", put("", "config", entry("a", "kept")),
              put("", BATCH, swap, True, token="@team"), has("b", "kept"), one_change(2),
              get("", "connect/intentions/exact?source=b&destination=db", {"UpdatedBy": Text("with token")}),
              does("the leader logs each rule",
                   lambda: server.daemon.await_log("change=delete source=a destination=db"))),
        story("it is undone as a whole", ctl("", "history undo @change --why test"), has("a", "kept"),
              one_change(2)),
        story("or not at all",
              put("", "connect/intentions/exact?source=a&destination=db", {"Action": "deny"}),
              post("", "mesh/history/rollback?change=@change&undo&reason=test", status=409),
              has("a", "kept")),
        put("another destination is denied", "mesh/intentions?destination=vault", swap, status=403,
            token="@team"),
        put("and so is its entry", "config", entry("a", name="vault"), status=403, token="@team"),
        *(put(f"invalid: {json.dumps(body)[:70]}", BATCH, body, status=400, token="@team") for body in (
            {"Writes": [allow("a", DestinationName="vault")]}, {"Writes": [allow("a"), allow("a")]},
            {"Writes": [allow("new"), allow("web*")]}, {"Writes": [{**allow("a"), "Cass": 1}]},
            {"Deletions": [{"SourceName": "a", "CAS": "1"}]}, {"Deletions": [{}]}, {"Writes": {}},
            {"Delete": []})),
        story("an invalid source writes no other", put("", "config", entry("new", "web*"), status=400),
              get("", ENTRY, {"Sources": Not(Has({"Name": "new"}))})),
    ]


def commands():
    editor = write(suite.path("editor"), "#!/bin/sh\nsed -i 's/name: x/name: z/' \"$1\"\n", 0o755)
    os.environ["VISUAL"] = editor
    path = write(suite.path("xy.json"), json.dumps(entry("x", "y")))
    return [
        story("apply replaces an entry in one change", ctl("", f"apply -f {path}"), has("x", "y"),
              one_change(4)),
        story("and so does config edit", ctl("", "config edit service-intentions db --yes"), has("y", "z"),
              one_change(2)),
        racing_files_do_not_mix, racing_short_forms_all_add, racing_grants_are_not_lost,
        deleted_objects_stay_deleted(), racing_large_entries_do_not_mix,
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    other = Host(suite, "a", 2, tokens={"operator": suite.kept["root"]}).join(server)
    suite.run(other.socket, compare_and_set())
    suite.run(server.socket, [*batches(), *commands()])
    # Last, because its writes exhaust the log's rate limit.
    suite.run(other.socket, [concurrent_clients_see_one_order])
