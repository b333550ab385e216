#!/usr/bin/env python3
"""Runs the shell blocks of docs/from-consul.md as printed: they lose no restriction and close the mesh."""

import json
import os
import pathlib
import re

from cases import MESHCTL, Case, Suite, delete, expect, get, on, put, run, write
from loopback_site import Host

GUIDE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "from-consul.md"
EXPORT, IMPORT, IMPORT_LEGACY, CLOSE = re.findall(r"```sh\n(.*?)```", GUIDE.read_text(), re.S)

JWT = {"Providers": [{"Name": "sso", "VerifyClaims": [{"Path": ["team"], "Value": "a\\b c"}]}]}
ENTRIES = [
    {"Kind": "service-defaults", "Name": "api", "Protocol": "http"},
    {"Kind": "jwt-provider", "Name": "sso", "JSONWebKeySet": {"Local": {"Filename": "/nonexistent/jwks"}}},
    {"Kind": "service-intentions", "Name": "api", "JWT": JWT,
     "Sources": [{"Name": "web", "Action": "allow"}, {"Name": "*", "Action": "deny"}]},
    {"Kind": "service-intentions", "Name": "db", "Sources": [{"Name": "api", "Action": "allow"}]},
]
PEER_ENTRY = {"Kind": "service-intentions", "Name": "db", "Hash": 7, "Sources": [
    {"Name": "*", "Action": "allow"}, {"Name": "shop", "Peer": "partner", "Action": "allow"}]}
PEER_RULES = [{"SourceName": "*", "DestinationName": "db", "Action": "allow"},
              {"SourceName": "shop", "SourcePeer": "partner", "DestinationName": "db", "Action": "allow"}]
KEEPS_JWT = get("the JWT requirement survives", "connect/intentions/exact?source=web&destination=api",
                {"JWT": JWT})


def shell(name, script, api, folder=".", rejects=None):
    def execute(agent):
        environment = {"PATH": os.path.dirname(MESHCTL) + ":" + os.environ["PATH"],
                       "MESHD_HTTP_ADDR": agent.http.address, "CONSUL_HTTP_ADDR": api.http.address,
                       "CONSUL_HTTP_TOKEN": agent.kept["root"]}
        command = ["env", "-C", os.path.join(agent.kept["folder"], folder), "sh", "-ec", script]
        status, out, err = run(command, 60, False, {**os.environ, **environment})
        expect(status != 0 and rejects in out + err if rejects else status == 0, f"{status}: {out}{err}")
    return Case(name, execute)


def connects(source, allowed):
    return get("", f"connect/intentions/check?source={source}&destination=db", {"Allowed": allowed})


with Suite() as suite:
    old, new = suite.dev(), Host(suite, "new", 1).be_first("allow")
    write(suite.path("peered", "entries.json"), json.dumps([PEER_ENTRY]))
    write(suite.path("peered", "intentions.json"), json.dumps(PEER_RULES))
    suite.run(old, [*[put("", "config", entry) for entry in ENTRIES], shell("export", EXPORT, old)])
    suite.run(new.socket, [
        shell("a peered entry is rejected", IMPORT, new.tcp, "peered", "Peer"),
        shell("a peered intention is rejected", IMPORT_LEGACY, new.tcp, "peered", "SourcePeer"),
        get("neither wrote its wildcard", "connect/intentions", []),
        shell("import", IMPORT, new.tcp), KEEPS_JWT,
        delete("", "config/service-intentions/api"),
        shell("import from before Consul 1.9", IMPORT_LEGACY, new.tcp), KEEPS_JWT,
        connects("node/new", True),
        shell("close the mesh", CLOSE, new.tcp), shell("closing is repeatable", CLOSE, new.tcp),
        connects("api", True), connects("web", False), connects("node/new", False),
        on(new.tcp, put("anonymous writes are denied", "kv/test", status=403)),
    ])
