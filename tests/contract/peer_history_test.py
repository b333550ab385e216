#!/usr/bin/env python3
"""The change history of peerings, links and imports, undo of exports, and the peers in a backup."""

from cases import MESHCTL, Case, Suite, ctl, does, get, on, put, run, soon, story, write
from loopback_site import Host
from patterns import AnyOrder, All, Has, Keep, Not, Text
from two_clusters import CONVERGENCE_SECONDS, TwoClusters

HISTORY = "mesh/history"


def last(kind, **entry):
    return soon(get(f"the last change of a {kind}", f"{HISTORY}?kind={kind}&limit=1",
                    {"Entries": [{"Kind": kind, **entry}]}), CONVERGENCE_SECONDS)


def register(status):
    return put("", "catalog/register", {
        "Node": "n1", "Address": "192.0.2.1",
        "Service": {"Service": "api", "Port": 80, "Connect": {"Native": True}},
        "Check": {"CheckID": "api", "Name": "api", "Status": status, "ServiceID": "api"}})


def edit(kept, words):
    return story("", ctl("", f"peer {words}"), last("exported-services", Index=Keep(kept)))


def exported(*names):
    return get("", "config/exported-services/default",
               {"Services": AnyOrder(*[{"Name": name, "Consumers": [{"Peer": "east"}]} for name in names])})


def undo(change, *conflicts):
    if not conflicts:
        return ctl("", f"history undo @{change} --why mistake")
    return ctl("", f"history undo @{change} --why mistake",
               Text(*[f"change @{later} at " for later in conflicts]), status=1)


EXPORTS = [
    story("undoing an unexport does not export what was withdrawn later",
          edit("both", "export east shop secret"), edit("shop", "unexport east shop"),
          edit("secret", "unexport east secret"), undo("shop"), exported("shop")),
    ctl("an unexport names its service", "history show @shop", Text("shop to east: exported -> none")),
    get("the API compares exports by name too", f"{HISTORY}?change=@shop",
        {"Entries": [{"Lines": ["- Services[shop].Consumers[Peer=east]: exported"]}]}),
    ctl("a service's history has its exports", "history --service secret",
        Text("secret to east: exported -> none")),
    ctl("a repeated undo changes nothing", "history undo @shop --why again", Text("nothing to change")),
    story("undoing an export keeps later exports", edit("cart", "export east cart"),
          edit("later", "export east blog"), undo("cart"), exported("shop", "blog")),
    story("a later change to the same export is a conflict", edit("first", "unexport east blog"),
          edit("second", "export east blog"), edit("third", "unexport east blog"), undo("first", "third"),
          exported("shop")),
    story("a wildcard does not return over a later unexport", edit("first", "export east *"),
          edit("second", "unexport east *"), edit("third", "unexport east shop"),
          edit("later", "export east api"), undo("second", "third"), exported("api")),
]


def imports(pair):
    def reader(name, rules):
        return story("", put("", "acl/policy", {"Name": name, "Rules": rules}),
                     put("", "acl/token", {"Policies": [{"Name": name}]}, {"SecretID": Keep(name)}))
    return [
        story("a new imported instance is recorded", on(pair.west, register("passing")),
              last("imported-service", Name="peer/west/api", Node="peer/west/n1", Before=None)),
        story("so is its failure", on(pair.west, register("critical")),
              last("imported-service", Before={"Status": "passing"}, After={"Status": "critical"})),
        story("and its recovery", on(pair.west, register("passing")),
              last("imported-service", Before={"Status": "critical"}, After={"Status": "passing"})),
        on(pair.east_server.socket, ctl("", "history --service peer/west/api",
                                        Text("passing -> critical", "critical -> passing"))),
        story("a rule for the local api does not show the peer's",
              reader("local", 'operator = "read" peering = "deny" service "api" { policy = "read" }'),
              get("", HISTORY, lambda history: "peer/west" not in str(history), token="@local"),
              get("", f"{HISTORY}?kind=peering", {"Entries": []}, token="@local")),
    ]


def links(pair):
    west = pair.west_server
    return [
        last("peer-link", Name="west", After={"Status": "up"}),
        get("a new link was never down", f"{HISTORY}?kind=peer-link",
            lambda history: "'down'" not in str(history)),
        story("a link failure is recorded", does("", west.kill),
              soon(get("", f"{HISTORY}?kind=peer-link", {"Entries": Has({"Before": {"Status": "up"}})}),
                   CONVERGENCE_SECONDS),
              last("peer-link", After={"Status": "failing", "Error": str})),
        story("so is its recovery", does("", west.start, "server"),
              last("peer-link", After={"Status": "up"})),
    ]


def backups(suite, east):
    """Returns a case that takes a backup of east, and the cases that use it."""
    passphrase = write(suite.path("passphrase"), "correct horse battery", 0o600)
    arguments = [suite.path("backup"), "--passphrase-file", passphrase]
    peer = Text("west: sibling, ESTABLISHED, cluster [0-9a-f-]{36}")

    def backup(verb, want, *flags):
        words = [MESHCTL, "backup", verb, *arguments, *flags]
        return Case(f"backup {verb} lists the peers", lambda agent: agent.require(want, run(words, 60)[1]))
    successor = Host(suite, "e3", 3)
    return backup("save", peer, *east.place), [
        backup("inspect", peer), does("the server is lost", east.kill),
        backup("restore", All(peer, Text("peer delete")), "--yes", "--no-start", *successor.place),
        Case("cluster recover lists the peers", lambda agent: agent.require(
            peer, run([MESHCTL, "cluster", "recover", "--yes", "--no-start", *successor.place], 60)[1])),
    ]


def peerings(pair, save_backup):
    return [
        get("a new peering is recorded with its author", f"{HISTORY}?kind=peering", {"Entries": [
            {"Name": "west", "Before": None, "After": {"Mode": "partner", "State": "ESTABLISHED"},
             "By": Text("on e1, with token"), "Undoable": False, "Time": Keep("created")}]}),
        story("so is a change of mode", ctl("", "peer update west --mode sibling"),
              last("peering", Before={"Mode": "partner"}, After={"Mode": "sibling"}, By=Text(r"^uid \d+"))),
        story("and of a setting", put("", "peering/west", {"MaxImportedRows": 500}),
              last("peering", Lines=["+ MaxImportedRows: 500"])),
        get("", f"{HISTORY}/state?at=@created&kind=peering", {"Entries": [{"After": {"Mode": "partner"}}]}),
        save_backup,
        story("and the deletion", ctl("", "peer delete west --yes"),
              last("peering", After=None, By=Text(r"^uid \d+"))),
        ctl("", "history --kind peering", All(Text("created: partner", "partner -> sibling", "deleted"),
                                              Not(Text("the servers")))),
        Case("the other site records its token and what its peer did", lambda _: soon(get(
            "", f"{HISTORY}?kind=peering", {"Entries": [
                {"After": {"State": "PENDING", "TokenExpiresAt": str}},
                {"After": {"State": "ESTABLISHED"}, "By": "peer east"},
                {"After": {"State": "TERMINATED"}, "By": "peer east"}]}))(pair.west)),
    ]


with Suite() as suite:
    pair = TwoClusters(suite)
    save, uses = backups(suite, pair.east_server)
    suite.run(pair.west_server.socket, [pair.peer(), *EXPORTS])
    suite.run(pair.east, [*imports(pair), *links(pair)])
    suite.run(pair.east_server.socket, [*peerings(pair, save), *uses])
