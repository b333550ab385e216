#!/usr/bin/env python3
"""Tokens that were set through the API move from Consul to meshd, and persist there."""

import json
import os
import stat
import tarfile

from cases import MESHCTL, MESHD, Case, Suite, ctl, dig, does, expect, put, run, soon, story, write
from loopback_site import Host
from manager import Adopted, become_subreaper
from patterns import All, Keep, Not, Text

ANONYMOUS = "acl/token/00000000-0000-0000-0000-000000000002"
POLICIES = {"app": 'key_prefix "app/" { policy = "write" }', "wide": 'key_prefix "" { policy = "write" }',
            "lookup": 'node_prefix "" { policy = "read" }'}


def close_the_mesh(server):
    for name, rules in POLICIES.items():
        story("", put("", "acl/policy", {"Name": name, "Rules": rules}),
              put("", "acl/token", {"Policies": [{"Name": name}]}, {"SecretID": Keep(name)}))(server.socket)
    put("", ANONYMOUS, {})(server.socket)


def consul_agent(suite):
    """Returns its configuration folder and its data directory."""
    data = suite.path("consul")
    write(f"{data}/node-id", "")
    tokens = {"default": suite.kept["app"], "dns": suite.kept["lookup"], "agent": "unused"}
    write(f"{data}/acl-tokens.json", json.dumps(tokens), 0o600)
    write(suite.path("consul.d", "agent.json"), json.dumps({
        "data_dir": data, "watches": [{"type": "nodes", "args": ["/bin/true"]}],
        "acl": {"enabled": True, "enable_token_persistence": True,
                "tokens": {"default": suite.kept["wide"]}}}))
    return suite.path("consul.d"), data


def at(host, where, case):
    """Looks the connection up late, because a restart replaces it."""
    return Case(case.name, lambda _: case(getattr(host, where)))


def may_write(host, *prefixes):
    return at(host, "tcp", story(f"a request without a token may write {prefixes}", *[
        soon(put("", f"kv/{prefix}/key", "1", status=200 if prefix in prefixes else 403))
        for prefix in ("app", "other")]))


def resolves(host, works=True):
    case = dig("", "s.node.mesh", [str]) if works else dig("", "s.node.mesh", [], "NXDOMAIN")
    return at(host, "tcp", soon(case))


def restart(host, *flags):
    return does("restart", lambda: (host.stop(), host.start("agent", *flags)))


def hot_restart(host):
    def replace(_):
        old = host.daemon.process
        pid = ctl("", "restart --json")(host.socket)["Main"]["PID"]
        host.daemon.process = Adopted(pid, old.stdout)
        expect(old.wait(30) == 0, "the replaced process failed")
    return Case("hot restart", replace)


def bundle_lacks_tokens(suite, host):
    def search(_):
        path = suite.path("bundle.tar.gz")
        place = " ".join(host.place)
        ctl("", f"debug --output {path} --log-file {host.daemon.log_path} {place}")(host.socket)
        with tarfile.open(path) as bundle:
            files = {member.name: bundle.extractfile(member).read() for member in bundle if member.isfile()}
        expect(any(b"token_persistence" in data for data in files.values()), "the configuration is missing")
        found = [(name, token) for name, data in files.items() for token in POLICIES
                 if suite.kept[token].strip('"').encode() in data]
        expect(not found, f"secrets in the bundle: {found}")
    return Case("a debug bundle has no saved token", search)


def set_default(host, secret):
    return at(host, "socket", put("", "agent/token/default", {"Token": secret}))


def imports(host, data, out, err):
    def command(agent):
        result = run([MESHCTL, "services", "import", data, "--address", host.socket.http.address])
        return agent.require([0, out, err], list(result))
    return Case("services import", command)


def converted(suite, server, folder):
    host = Host(suite, "converted", 2)
    _, yaml, warnings = run([MESHCTL, "config", "import", folder])
    write(suite.path(host.name, "conf.d", "consul.yaml"), yaml)
    host.join(server)
    saved = suite.path(host.name, "data", "tokens.json")

    def the_file_is_private(_):
        expect(stat.S_IMODE(os.stat(saved).st_mode) == 0o600, "tokens.json is not private")

    def a_corrupt_file_stops_the_agent(agent):
        host.stop()
        write(saved, '{"Default": "hush', 0o600)
        status, _, err = run([MESHD, "agent", *host.place], 30, check=False)
        expect(status != 0, "the agent started")
        return agent.require(All(Text("tokens.json is corrupt.*line 1"), Not(Text("hush"))), err)

    def a_reset_deletes_the_file(_):
        run([MESHD, "reset", *host.place])
        expect(not os.path.exists(saved), "tokens.json remains")

    return [
        Case("config import reports dropped behavior on standard error",
             lambda agent: agent.require(Text("warning: .*watches has no effect"), warnings)),
        Case("and prints no saved token",
             lambda agent: agent.require(Not(Text("@app|@lookup")), yaml + warnings)),
        story("joining imports the saved tokens", may_write(host, "app"), resolves(host)),
        the_file_is_private,
        story("a saved token overrides a reloaded one",
              does("", write, suite.path(host.name, "conf.d", "later.yaml"), 'tokens: {default: ""}'),
              at(host, "socket", put("", "agent/reload")), may_write(host, "app")),
        story("a new token survives a restart", set_default(host, "@wide"), restart(host),
              may_write(host, "app", "other"), resolves(host)),
        bundle_lacks_tokens(suite, host),
        story("and a hot restart", set_default(host, "@app"), hot_restart(host), may_write(host, "app"),
              set_default(host, "@wide"), hot_restart(host),
              may_write(host, "app", "other"), resolves(host)),
        story("a cleared token is not imported again", set_default(host, ""), may_write(host), restart(host),
              may_write(host), resolves(host)),
        at(host, "socket", put("", "agent/token/dns", {"Token": "x" * 4097}, Text("exceeds"), 400)),
        a_corrupt_file_stops_the_agent, a_reset_deletes_the_file]


def direct(suite, server, folder, data):
    host = Host(suite, "direct", 3).join(server)
    flags = ("--consul-config", folder)
    files = [suite.path(host.name, "data", name) for name in ("tokens.json", "token-import")]
    return [
        story("without persistence, services import copies no token",
              imports(host, data, Not(Text("tokens")), Text("not imported: .*token_persistence")),
              may_write(host), resolves(host, False)),
        story("and a token lasts until the agent exits", set_default(host, "@app"), may_write(host, "app"),
              restart(host), may_write(host)),
        story("--consul-config imports the saved tokens", restart(host, *flags), may_write(host, "app"),
              resolves(host)),
        story("except on an upgraded host", *[does("", os.remove, path) for path in files],
              restart(host, *flags), may_write(host, "app", "other"), resolves(host, False)),
        story("where services import does", imports(host, data, Text("tokens: imported"), ""),
              may_write(host, "app"), resolves(host))]


def dropped_registrations(suite, server):
    data = suite.path("registered")
    write(f"{data}/node-id", "")
    records = {"native": {"ID": "native", "Service": "native", "Connect": {"Native": True}, "Future": 1},
               "orphan": {"ID": "db-sidecar-proxy", "Service": "db-sidecar-proxy", "Kind": "connect-proxy",
                          "Proxy": {"DestinationServiceID": "db"}}}
    for name, service in records.items():
        write(f"{data}/services/{name}", json.dumps({"Service": service}))
    return story("services import reports dropped behavior on standard error",
                 imports(server, data, Text("service native: imported"),
                         Text("no effect: Future", "Connect.Native is recorded",
                              "db-sidecar-proxy is skipped")))


become_subreaper()
with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    close_the_mesh(server)
    folder, data = consul_agent(suite)
    suite.run(server.socket, [*converted(suite, server, folder), *direct(suite, server, folder, data),
                              dropped_registrations(suite, server)])
