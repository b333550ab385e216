#!/usr/bin/env python3
"""What changed and who did it, how things were at a time, and the way back."""

import datetime
import os
from concurrent.futures import ThreadPoolExecutor

from cases import MESHCTL, Case, Suite, ctl, delete, expect, get, post, put, run, soon, story, wait_until
from patterns import ABSENT, All, AnyOrder, Has, Keep, Not, Text

RULE = "connect/intentions/exact?source=web&destination=db"
HISTORY = "mesh/history"


def now():
    return datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def moment(kept):
    """A time behind all changes so far and before all that follow; the history counts in milliseconds."""
    def keep(agent):
        first = now()
        agent.kept[kept] = wait_until("the next millisecond", lambda: (later := now()) > first and later, pause=0.001)
        return wait_until("one more", lambda: now() > agent.kept[kept], pause=0.001)
    return Case(f"the time is kept as {kept}", keep)


def last(kind, **entry):
    return get(f"the last change of a {kind}", f"{HISTORY}?kind={kind}&limit=1", {"Entries": [{"Kind": kind, **entry}]})


def back(change, undo=True, status=200, **how):
    return post("", f"{HISTORY}/rollback?change=@{change}&reason=by mistake{'&undo' if undo else ''}", status=status, **how)


def defaults(protocol):
    return put("", "config", {"Kind": "service-defaults", "Name": "db", "Protocol": protocol})


CHANGES = [
    moment("empty"),
    story("an instance is in it", put("", "agent/service/register", {"Name": "db", "Port": 1, "Check": {"TTL": "1h"}}),
          soon(last("service", Name="db", Node="n1", Before=None, After={"Port": 1}, Index=Keep("instance"), By=Text("n1")))),
    story("an intention is", put("", RULE, {"Action": "allow"}), last("intention", Before=None, After={"Action": "allow"}, Index=Keep("allowed"))),
    moment("early"),
    story("with what it was before", put("", RULE, {"Action": "deny"}),
          last("intention", Before={"Action": "allow"}, After={"Action": "deny"}, Index=Keep("denied"), Time=Text("Z$"))),
    story("the status of a check is", put("", "agent/check/pass/service:db?note=a"),
          soon(last("check", Before={"Status": "critical"}, After={"Status": "passing"}))),
    story("its output alone is not", *[put("", "catalog/register", {"Node": "lab", "Address": "10.0.0.3", "Check": {"Name": "heat", "Output": output}})
                                       for output in ("40", "41")], last("check", Before=None, After={"Output": "40"})),
    story("an entry is", defaults("http"), last("service-defaults", Index=Keep("entry")), defaults("grpc"), last("service-defaults", Index=Keep("grpc"))),
    story("a grant is", put("", "mesh/grants?source=ops&destination=cache", {"For": "1h", "Why": "repair"}), last("grant", After=dict)),
    story("keys are not", put("", "kv/unseen", "1"), get("", HISTORY, lambda history: "unseen" not in str(history))),
    story("what came and went is", put("", "catalog/register", {"Node": "far", "Address": "10.0.0.2", "Service": {"Service": "brief"}}),
          put("", "catalog/deregister", {"Node": "far"}),
          get("", f"{HISTORY}?service=brief", {"Entries": [{"Node": "far", "Before": None}, {"Node": "far", "After": None}]})),
    get("", f"{HISTORY}?node=far", {"Entries": [{"Node": "far"}] * 4}),
    get("", f"{HISTORY}?service=web", {"Entries": [{"Index": "@allowed"}, {"Index": "@denied"}]}),
    get("", f"{HISTORY}?since=@early&kind=intention", {"Entries": [{"Index": "@denied"}]}),
    get("", f"{HISTORY}?since=1h&change=@denied", {"Entries": [{"Index": "@denied"}]}),
    get("", f"{HISTORY}?since=yesterday", Text("since"), 400),
]

TIMES = [
    get("at first there was nothing", f"{HISTORY}/state?at=@empty&service=db", {"Entries": []}),
    get("", f"{HISTORY}/state?at=@early&service=db", {"Entries": AnyOrder(
        {"Kind": "service"}, {"Kind": "check", "After": {"Status": "critical"}}, {"Kind": "intention", "After": {"Action": "allow"}})}),
    get("", f"{HISTORY}/state?at=0s&kind=intention", {"Entries": [{"After": {"Action": "deny"}}]}),
    get("a time before the oldest change is refused", f"{HISTORY}/state?at=2001-01-01T00:00:00Z", Text("reaches back"), 404),
    get("a diff has each thing once", f"{HISTORY}/diff?from=@empty&kind=intention", {"Entries": [{"Before": None, "After": {"Action": "deny"}}]}),
    get("", f"{HISTORY}/diff?from=@empty&to=@early&kind=intention", {"Entries": [{"After": {"Action": "allow"}}]}),
    get("and not what came and went", f"{HISTORY}/diff?from=@empty&node=far", {"Entries": []}),
    get("", f"{HISTORY}/diff?from=@early&to=@empty", status=400),
    ctl("", "history --service web", Text(r"@allowed .*created: allow", r"@denied .*allow -> deny")),
    ctl("", "history show @denied", Text('Action: "allow" -> "deny"')),
    ctl("", "history show 999999", status=3),
    ctl("", "history at @early", All(Text("intention.*allow"), Not(Text("service-defaults")))),
    ctl("", "history diff @early --kind intention", Text("allow.* -> .*deny")),
]


def unknown_kind_gets_a_warning(agent):
    def stderr(*words, status=0):
        code, _, err = run([MESHCTL, "history", *words], 30, False, {**os.environ, "MESHD_HTTP_ADDR": agent.http.address})
        expect(code == status, f"exit status {code}, not {status}: {err}")
        return err
    for words in ([], ["at", "0s"], ["diff", "0s"]):
        agent.require(Text("warning: .*did you mean 'intention'"), stderr(*words, "--kind", "intentoin"))
    agent.require(Text("warning: .*choose from .*service-router"), stderr("--kind", "zzz"))
    agent.require(Text("did you mean 'role'"), stderr("undo", "1", "--why", "x", "--kind", "roel", status=3))
    for kind in {"Service", "role", *(entry["Kind"] for entry in agent.http.json(f"/v1/{HISTORY}")["Entries"])}:
        agent.require("", stderr("--kind", kind))


WAY_BACK = [
    unknown_kind_gets_a_warning,
    story("undo brings back what was before", back("denied"), get("", RULE, {"Action": "allow"}), last("intention", By=Text("by mistake", "@denied"))),
    story("undoing the making deletes", back("allowed"), get("", RULE, status=404), last("intention", After=None, Index=Keep("deleted"))),
    story("undoing that makes it again", back("deleted"), get("", RULE, {"Action": "allow"})),
    story("rollback what was after", back("denied", undo=False), get("", RULE, {"Action": "deny"})),
    story("meshctl undoes", ctl("", "history undo @grpc --why broken"), get("", "config/service-defaults/db", {"Protocol": "http"})),
    story("meshctl rolls back", ctl("", "history rollback @grpc --why mended"), get("", "config/service-defaults/db", {"Protocol": "grpc"})),
    story("an entry that was deleted comes back", put("", "config", {"Kind": "service-router", "Name": "db", "Routes": [{"Match": {"HTTP": {"PathPrefix": "/a"}}}]}),
          delete("", "config/service-router/db"), last("service-router", After=None, Index=Keep("router")), back("router"),
          get("", "config/service-router/db", {"Routes": [{"Match": {"HTTP": {"PathPrefix": "/a"}}}]})),
    Case("an instance is not brought back", back("instance", status=400)),
    post("a reason is needed", f"{HISTORY}/rollback?change=@denied", status=400),
    post("a change has to be there", f"{HISTORY}/rollback?change=999999&reason=x", status=404),
]


def changed(kind, kept, path, body):
    return story("", put("", path, body), last(kind, Index=Keep(kept)))


def keeps_later_changes(kind, path, read_path, versions):
    """Writes three versions of an object. The second can be undone only after the third."""
    writes = [changed(kind, kept, path, body) for kept, body in zip(("first", "second", "third"), versions)]
    return story(f"undo does not discard a later change to a {kind}", *writes,
                 ctl("", "history undo @second --why mistake", Text("was changed again: change @third at .* by "), status=1),
                 back("first", status=409, want=Text("change @third .* change @second ")), get("", read_path, versions[2]),
                 back("third"), back("second"), get("", read_path, versions[0]),
                 ctl("", "history undo @second --why again", Text("nothing to change")))


def entry_versions(kind, name, *fields):
    return keeps_later_changes(kind, "config", f"config/{kind}/{name}", [{"Kind": kind, "Name": name, **one} for one in fields])


def routes(*prefixes):
    return {"Routes": [{"Match": {"HTTP": {"PathPrefix": prefix}}} for prefix in prefixes]}


def sources(**actions):
    return {"Kind": "service-intentions", "Name": "vault", "Sources": [{"Name": name, "Action": action} for name, action in actions.items()]}


def undo_races_with_a_write(agent):
    """Whichever of the two comes first, the write must survive."""
    path = "connect/intentions/exact?source=web&destination=race"
    with ThreadPoolExecutor(2) as pool:
        for _ in range(20):
            put("", path, {"Action": "allow", "Description": "old"})(agent)
            changed("intention", "raced", path, {"Action": "allow", "Description": "new"})(agent)
            undo = pool.submit(agent.http.call, "POST", f"/v1/{HISTORY}/rollback?change={agent.kept['raced']}&undo&reason=race")
            get("", "status/leader")(agent)
            put("", path, {"Action": "deny"})(agent)
            expect(undo.result()[0] in (200, 409), undo.result())
            get("", path + "&consistent", {"Action": "deny"})(agent)


SHOP = "connect/intentions/exact?source=web&destination=shop"
LATER_CHANGES = [
    keeps_later_changes("intention", SHOP, SHOP, [{"Action": "allow", "Description": "a"}, {"Action": "allow", "Description": "b"}, {"Action": "deny"}]),
    entry_versions("service-defaults", "shop", {"Protocol": "http"}, {"Protocol": "http2"}, {"Protocol": "http2", "Meta": {"team": "a"}}),
    entry_versions("service-router", "shop", routes("/a"), routes("/a", "/b"), routes("/a", "/b", "/c")),
    story("a deny that was lifted and repeated stays", changed("intention", "first", SHOP, {"Action": "deny"}), put("", SHOP, {"Action": "allow"}),
          put("", SHOP, {"Action": "deny"}), back("first", status=409), get("", SHOP, {"Action": "deny"})),
    story("undoing a deletion does not replace a newer rule", put("", SHOP, {"Action": "allow"}), delete("", SHOP), last("intention", Index=Keep("first")),
          put("", SHOP, {"Action": "deny"}), back("first", status=409), get("", SHOP, {"Action": "deny"})),
    story("the sources of an entry are independent", put("", "config", sources(a="allow", b="allow")),
          changed("intention", "first", "config", sources(a="deny", b="allow")), put("", "config", sources(a="deny", b="deny")), back("first"),
          get("", "config/service-intentions/vault", {"Sources": AnyOrder({"Name": "a", "Action": "allow"}, {"Name": "b", "Action": "deny"})})),
    undo_races_with_a_write,
    story("a restore is undone one object at a time", ctl("", "snapshot save @folder/state"), put("", "config", sources(a="deny", b="allow")),
          put("", SHOP, {"Action": "allow"}), ctl("", "snapshot restore @folder/state"), last("intention", Index=Keep("first")),
          back("first", status=409, want=Text("modified 3 objects")), ctl("", "history undo @first --kind intention --name 'a -> vault' --why lost"),
          get("", "config/service-intentions/vault", {"Sources": AnyOrder({"Name": "a", "Action": "deny"}, {"Name": "b", "Action": "deny"})})),
]

SPLITTER = "config/service-splitter/shop"
CANARY = "mesh/canaries/shop"
PLAIN = {"Kind": "service-splitter", "Name": "shop", "Splits": [{"Weight": 100, "ServiceSubset": "v1"}, {"Weight": 0, "ServiceSubset": "v2"}]}


def new_version(version):
    return [put("", "config", {**PLAIN, "Canary": {"ServiceSubset": "v2", "Interval": "1h", "Version": version}}),
            soon(get("", CANARY, {"State": "running"}))]


def undone_new_version():
    return [*new_version("mistake"), get("", f"{HISTORY}?kind=service-splitter&undoable&limit=1", {"Entries": [{"Index": Keep("first")}]}), back("first")]


CANARIES = [
    story("HTTP permissions are not shown as a denial", put("", SHOP, {"Action": "allow"}),
          changed("intention", "first", SHOP, {"Permissions": [{"Action": "allow", "HTTP": {"PathPrefix": "/a"}}]}),
          ctl("", "history show @first", Text('Action: "allow" -> HTTP rules')),
          ctl("", "history --kind intention --limit 1", Text("allow -> HTTP rules"))),
    story("a canary starts", put("", "config", {"Kind": "service-resolver", "Name": "shop", "Subsets": {"v1": {}, "v2": {}}}),
          put("", "config", PLAIN), ctl("", "canary status shop", Text("has no canary"), status=3),
          put("", "config", {**PLAIN, "Canary": {"ServiceSubset": "v2", "Interval": "1h"}}),
          soon(last("service-splitter", Summary="canary v2 started at 5%", Undoable=False, Index=Keep("step"))),
          ctl("", "canary status shop", Text("running, 5% of requests, step 1 of 4", "Waiting for the step to end", "baseline +95%"))),
    story("manual actions have an author", ctl("", "canary pause shop", Text("paused")),
          last("service-splitter", Summary="canary v2 was paused at 5%", By=Text("n1")),
          post("", f"{CANARY}?action=promote&cas=@step", status=409), post("", f"{CANARY}?action=stop", status=400),
          ctl("", "canary resume shop", Text("running")), ctl("", "canary promote shop", Text("25% of requests")),
          ctl("", "history --service shop --limit 1", Text("canary v2 was promoted to 25%"))),
    story("undo reverts the write that started a canary, not its steps", back("step", status=400, want=Text("canary step")),
          get("", f"{HISTORY}?kind=service-splitter&undoable&limit=1", {"Entries": [{"Index": Keep("first")}]}), back("first"),
          get("", SPLITTER, {"Canary": ABSENT, "CanaryStatus": ABSENT}), back("first", want={"Index": 0})),
    story("an aborted canary gets no requests", back("first", undo=False), soon(get("", CANARY, {"State": "running"})),
          ctl("", "canary abort shop", Text("rolled-back, 0%")), get("", SPLITTER, {"CanaryStatus": {"State": "rolled-back", "Weight": 0}})),
    story("undo does not restart a canary that was rolled back", *undone_new_version(), get("", CANARY, {"State": "rolled-back", "Weight": 0})),
    *[story(f"undo restores a canary after {action}", *new_version(action), ctl("", f"canary {action} shop", Text(state)), *undone_new_version(),
            get("", CANARY, {"State": state, "Weight": weight})) for action, state, weight in (("pause", "paused", 5), ("promote --full", "done", 100))],
]


def route(kind, name, **fields):
    return put("", "config", {"Kind": kind, "Name": name, "Parents": [{"Name": "door"}], **fields})


def changed_for(service, *names):
    return get("", f"{HISTORY}?service={service}", {"Entries": [{"Name": name} for name in names]})


ROUTES = [
    story("a service's history has the routes that send or sent traffic to it",
          route("http-route", "site", Rules=[{"Services": [{"Name": "old"}]}]),
          route("http-route", "site", Rules=[{"Services": [{"Name": "new"}]}]),
          route("tcp-route", "raw", Services=[{"Name": "new"}]), delete("", "config/http-route/site"),
          put("", "config", {"Kind": "ingress-gateway", "Name": "gate", "Listeners": [{"Port": 8080, "Services": [{"Name": "old"}]}]}),
          changed_for("old", "site", "site", "gate"), changed_for("new", "site", "raw", "site"),
          changed_for("door", "site", "site", "raw", "site"), changed_for("other")),
]

READS = 'operator = "read" service_prefix "" { policy = "read" } acl = "read"'
RIGHTS = [
    put("the mesh gets a token", "acl/bootstrap", None, {"SecretID": Keep("root"), "AccessorID": Keep("root_id")}),
    put("a policy is made", "acl/policy", {"Name": "reads", "Rules": READS}, {"ID": Keep("policy")}, token="@root"),
    put("a role is made", "acl/role", {"Name": "reader", "Policies": [{"Name": "reads"}]}, {"ID": Keep("role")}, token="@root"),
    put("a token is made", "acl/token", {"Roles": [{"Name": "reader"}]}, {"SecretID": Keep("reader"), "ModifyIndex": Keep("token")}, token="@root"),
    get("who asked is in it", f"{HISTORY}?kind=policy", {"Entries": [{"Name": "reads", "By": Text("@root_id")}]}, token="@root"),
    get("without acl:read none of this is", HISTORY, {"Entries": All(Has({"Kind": "intention"}), *[Not(Has({"Kind": kind})) for kind in ("policy", "role", "token")])}),
    story("undo does not delete a policy that is in use", get("", f"{HISTORY}?kind=policy", {"Entries": [{"Index": Keep("first")}]}, token="@root"),
          back("first", status=409, want=Text("role reader now uses policy reads"), token="@root")),
    story("undo does not discard a later change to a policy", put("", "acl/policy", {"Name": "keys", "Rules": 'key "a" { policy = "write" }'}, {"ID": Keep("keys")}, token="@root"),
          put("", "acl/policy/@keys", {"Name": "keys", "Rules": 'key "b" { policy = "write" }'}, {"ModifyIndex": Keep("first")}, token="@root"),
          put("", "acl/policy/@keys", {"Name": "keys", "Rules": 'key "b" { policy = "read" }'}, token="@root"), back("first", status=409, token="@root"),
          get("", "acl/policy/@keys", {"Rules": Text("read")}, token="@root")),
    *[story(f"a {kind} that was deleted comes back, also for who had it", delete("", f"acl/{kind}/@{kind}", token="@root"),
            get("", "acl/roles", status=403, token="@reader"),
            get("", f"{HISTORY}?kind={kind}&limit=1", {"Entries": [{"Index": Keep("gone")}]}, token="@root"), back("gone", token="@root"),
            get("", "acl/roles", token="@reader")) for kind in ("policy", "role")],
    story("controlling a canary needs write access to its splitter", get("", CANARY, token="@reader"),
          post("", f"{CANARY}?action=abort", status=403, token="@reader"), post("", f"{CANARY}?action=abort", token="@root")),
    Case("a token is not brought back", back("token", status=400, token="@root")),
    *[Case(f"going back to {change} needs the right to write", back(change, status=403, token="@reader")) for change in ("gone", "denied", "grpc")],
]

with Suite() as suite:
    suite.run(suite.dev(), [*CHANGES, *TIMES, *WAY_BACK, *LATER_CHANGES, *CANARIES, *ROUTES, *RIGHTS])
