#!/usr/bin/env python3
"""An operator's commands and endpoints for people and groups. Connections are tested in tests/e2e."""

import datetime
import http.server
import json
import os

from cases import MESHCTL, Case, Suite, ctl, delete, get, put, run, soon, story, write
from harness import expect
from issuer import Issuer
from loopback_site import Host
from patterns import ABSENT, AnyOrder, Has, Keep, Not, Text
from targets import serve

INVALID, NOT_FOUND, DENIED = 2, 3, 4
ALICE, GROUP = "person/alice+db@example.com", "group//eng/Data Team"
NO_HOST = "no host forwards"


def prints(words, out, err=""):
    """A successful command, with a pattern for each of its two streams."""
    def command(agent):
        env = {**os.environ, "MESHD_HTTP_ADDR": agent.http.address}
        _, printed, warned = run([MESHCTL, *words], 30, True, env)
        agent.require({"out": out, "err": err}, {"out": printed, "err": warned})
    return Case("meshctl " + " ".join(words), command)


def provider(name, url):
    return put(f"single sign-on with {name}", "acl/auth-method", {"Name": name, "Type": "oidc", "Config": {
        "OIDCDiscoveryURL": url, "OIDCClientID": "mesh", "OIDCClientSecret": "secret",
        "ListClaimMappings": {"groups": "groups"},
        "AllowedRedirectURIs": ["http://localhost:8550/oidc/callback"]}}, token="@root")


def lasts(hours):
    def check(token):
        start, end = (datetime.datetime.fromisoformat(token[key][:19])
                      for key in ("CreateTime", "ExpirationTime"))
        return end - start == datetime.timedelta(hours=hours)
    return check


def token_with(name, rules):
    ctl("", f"acl policy set {name} {write(suite.path(name + '.hcl'), rules)}")(server.socket)
    secret = ctl("", f"acl token create --policy {name} --json")(server.socket)["SecretID"]
    return secret, write(suite.path(name + ".token"), secret, 0o600)


def tokens():
    return [
        ctl("", "people", Text("^No people or groups", "Forwarding hosts: none")),
        ctl("a person's token expires by default", "acl token create --person Dave --json", lasts(8)),
        ctl("", "acl token create --person person/dave --life 1h --json", lasts(1)),
        ctl("", "acl token create --person erin", Text("^person    person/erin\nexpires   20", "secret  ")),
        put("", "mesh/person-token?name=dave", None, {"SecretID": Keep("dave"), "AccessorID": Keep("dave_id"),
                                                      "Description": "token of person/dave"}),
        get("the token has no permissions", "acl/token/self", {"Policies": ABSENT}, token="@dave"),
        get("", "mesh/people?name=dave", {"Hosts": [], "Principals": [
            {"Name": "person/dave", "Issuer": "", "Logins": Has({"AccessorID": "@dave_id"})}]}),
        get("a name is not a prefix", "mesh/people?name=dav", {"Principals": []}),
        *[ctl("", f"acl token create --person {name}", Text(fault), INVALID) for name, fault in (
            ("''", "--person"), ("'*'", "not a valid name"), ("'a b'", "not a valid name"),
            ("group/dba", "person/"))],
        story("logout deletes that person's tokens only",
              ctl("", "people logout dave", "deleted 3 tokens of person/dave\n"),
              get("", "acl/token/self", str, 403, token="@dave"),
              ctl("", "people logout person/dave --json", {"Name": "person/dave", "Deleted": []}),
              ctl("", "people list", Text(r"person/dave +operator +dave +0\n", r"person/erin .* 1 +20"))),
        ctl("", "people logout nobody", Text("does not know person/nobody"), NOT_FOUND),
        ctl("", "people logout group/dba", Text("is a group"), INVALID),
    ]


def names():
    return [
        ctl("", "people add alice --subject 1", Text("no auth method of type oidc"), INVALID),
        provider("corp", corp.url),
        ctl("", f"people add {ALICE} --subject 00u1", f"{ALICE} is the subject 00u1 of {corp.url}\n"),
        ctl("", "people add group/dba --subject 6f1c --json", {"Issuer": corp.url, "Subject": "6f1c"}),
        ctl("", "people add bob", Text("--subject is required"), INVALID),
        ctl("an issuer that no login has", f"people add bob --subject 2 --issuer {corp.url}/",
            Text("must be one of"), INVALID),
        ctl("a subject has one name", "people add bob --subject 00u1", Text("already stands for"), 1),
        ctl("an operator's token cannot take a provider's name", f"acl token create --person {ALICE}",
            Text("already stands for"), 1),
        put("a request cannot claim groups or logins", "mesh/people/person/bob",
            {"Subject": "2", "Groups": ["6f1c"]}),
        get("", "mesh/people?name=bob", {"Principals": [{"Groups": ABSENT, "Logins": ABSENT}]}),
        ctl("", "people remove bob", "removed person/bob\n"),
        ctl("", "people remove bob", Text("does not know"), NOT_FOUND),
        get("the history has an operator's changes, but not those of tokens", "mesh/history?kind=person",
            {"Entries": AnyOrder({"Name": ALICE}, {"Name": "person/bob", "Before": None},
                                 {"Name": "person/bob", "After": None})}),
        ctl("", "history --kind group", Text("group/dba")),
    ]


def rules():
    return [
        put("", "catalog/register", {"Node": "n", "Address": "10.0.0.1", "Service": {"Service": "db"}}),
        prints(["intentions", "allow", ALICE, "db"], Text(f"is the subject 00u1 of {corp.url}\n$"),
               Text(f"^warning: {NO_HOST}[^\n]*\n$")),
        prints(["intentions", "deny", "person/dave", "db"], Text("tokens that an operator issues")),
        ctl("", "people enable s", Text("^s may forward", "not checked", "ports.forward")),
        ctl("", "people enable typo", Text("typo"), NOT_FOUND),
        ctl("", "people list --json", {"Hosts": ["s"]}),
        get("", "mesh/history?kind=forwarding-host", {"Entries": [{"Node": "s", "Before": None}]}),
        soon(get("the host has no port", "mesh/doctor",
                 {"Findings": Has({"Where": "ports.forward", "Level": "error"})})),
        get("", "mesh/explain?source=person/dave&destination=db",
            {"Findings": Has({"What": Text("not checked for meshd-steer")})}),
        prints(["intentions", "audit", GROUP, "db", "--json"], "true\n", Not(Text("no service|no effect"))),
        prints(["intentions", "allow", GROUP, "db", "--for", "1h", "--why", "test"],
               Text("is the group /eng/Data Team of"), Not(Text(NO_HOST))),
        ctl("", "intentions grants", Text(GROUP)),
        ctl("", f"intentions revoke '{GROUP}' db"),
        ctl("", "intentions allow person/alcie db", Text("does not know person/alcie"), INVALID),
        ctl("", "intentions allow db person/dave", Text("destination"), INVALID),
        ctl("", f"intentions check {ALICE} db", Text("allowed")),
        ctl("the default is allow", "intentions check person/erin db",
            Text("do not apply to people"), DENIED),
        ctl("", "intentions allow 'person/*' db"),
        soon(ctl("", "intentions check person/erin db", Text("allowed"))),
        ctl("", "intentions check person/dave db", Text("denied"), DENIED),
        get("", f"connect/intentions/exact?source={GROUP}&destination=db", {"SourceName": GROUP}),
        get("", "connect/intentions/match?by=source&name=person/dave",
            {"person/dave": [{"SourceName": "person/dave"}, {"SourceName": "person/*"}]}),
        ctl("", "people remove dave", Text("still name person/dave"), 1),
        ctl("", "__complete intentions allow person/d", Text("^person/dave")),
        ctl("", "__complete people enable ''", Text("(?m)^s")),
    ]


def entry(name, *sources):
    text = json.dumps({"kind": "service-intentions", "name": "db",
                       "sources": [{"name": source, "action": "allow"} for source in sources]})
    return write(suite.path(name), text)


def files():
    def export_is_unchanged(agent):
        path = write(suite.path("export.yaml"), ctl("", "config show service-intentions db")(agent))
        ctl("", f"apply -f {path} --diff --exit-code", Text(GROUP))(agent)

    def undo_deletion(agent):
        ctl("", f"intentions delete '{GROUP}' db")(agent)
        change = ctl("", "history --kind intention --limit 1 --json")(agent)["Entries"][0]["Index"]
        ctl("", f"history undo {change} --why test", Text("is the group /eng/Data Team of"))(agent)

    os.environ["VISUAL"] = write(suite.path("editor"), "#!/bin/sh\nsed -i s/dave/erin/ \"$1\"\n", 0o755)
    typo = entry("typo.json", "web", "person/alcie")
    return [
        export_is_unchanged, undo_deletion,
        ctl("", "config edit service-intentions db --yes", Text("saved")),
        ctl("", f"apply -f {typo} --diff", Text("does not know person/alcie"), INVALID),
        ctl("", f"apply -f {entry('good.json', 'person/dave', GROUP, 'group/new')}",
            Text("person/dave uses tokens", "group/new is the group new of")),
        get("", "config/service-intentions/db?consistent",
            {"Sources": AnyOrder({"Name": "person/dave"}, {"Name": GROUP}, {"Name": "group/new"})}),
    ]


def permissions():
    owner, owner_file = token_with("owner", 'service "db" { policy = "read" intentions = "write" }\n'
                                            'service_prefix "" { policy = "deny" }\n')
    prefix, _ = token_with("prefix", 'service_prefix "p" { policy = "read" }\n'
                                     'service_prefix "" { policy = "deny" }\n')
    reader, _ = token_with("reader", 'acl = "read"\n')
    viewer, _ = token_with("viewer", 'agent_prefix "" { policy = "read" }\n'
                                     'service_prefix "" { policy = "read" intentions = "read" }\n')
    return [
        get("", "mesh/people", str, 403, token=owner), get("", "mesh/people", dict, token=reader),
        *[put("", f"mesh/{path}", {"Subject": "9"}, str, 403, token=reader)
          for path in ("people/x", "person-token?name=x", "forwarding-hosts/s")],
        *[delete("", f"mesh/{path}", str, 403, token=reader)
          for path in ("people/erin", "forwarding-hosts/s")],
        prints(["intentions", "allow", ALICE, "db", "--secret-file", owner_file], f"{ALICE} -> db: allow\n",
               Text("cannot show whom the rule names.*acl:read")),
        get("explain would reveal the groups", "mesh/explain?source=person/dave&destination=db",
            Text("cannot see people's names"), 403, token=viewer),
        get("", "mesh/explain?source=person/*&destination=db", dict, token=viewer),
        get("the service prefix p reveals no person's rules", "connect/intentions", [], token=prefix),
        get("", "connect/intentions/match?by=source&name=person/dave", str, 403, token=prefix),
    ]


class OlderAgent(http.server.BaseHTTPRequestHandler):
    """Like a released agent, it knows none of the routes for people."""
    paths = []

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.paths.append(self.path)
        self.send_error(404)

    do_PUT = do_DELETE = do_GET

    def log_message(self, *_):
        pass


def older_agent_is_named(agent):
    address = serve(OlderAgent)
    for words in ("people list", "people enable s", "acl token create --person dave",
                  "intentions allow person/dave db"):
        ctl("", f"{words} --address {address}", Text("older release"), 1)(agent)
    expect(all(path.startswith("/v1/mesh/") for path in OlderAgent.paths), OlderAgent.paths)


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    corp, other = Issuer([]), Issuer([])
    suite.run(server.socket, [*tokens(), *names(), *rules(), *files()])
    suite.run(server.socket, [
        *permissions(), provider("other", other.url),
        ctl("two issuers", "people add bob --subject 2", Text("must be one of"), INVALID),
        ctl("", f"people add bob --subject 2 --issuer {other.url}", Text(other.url)),
        ctl("", "people disable s", Text("may not forward")), ctl("", "people list --json", {"Hosts": []}),
        story("the history has what a restore does to people",
              ctl("", f"snapshot save {suite.path('people.snapshot')}"),
              ctl("", "people remove bob"), ctl("", f"people add carol --subject 3 --issuer {other.url}"),
              ctl("", f"snapshot restore {suite.path('people.snapshot')} --yes"),
              soon(get("", "mesh/history?kind=person&name=person/carol",
                       {"Entries": Has({"Name": "person/carol", "After": None})}))),
        older_agent_is_named])
