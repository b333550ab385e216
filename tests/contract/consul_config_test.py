#!/usr/bin/env python3
"""A folder of Consul's configuration, read as it is and after `meshctl config import`: both give the same agent."""

import os

from cases import MESHCTL, MESHD, Case, Suite, dig, expect, get, logged, put, run, soon, story, write
from loopback_site import Host
from patterns import All, Has, Names, Not, Text

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "data", "consul.d")
NO_SECRETS = Not(Text("5ec2e700|qDOPBEr"))
WITHOUT_EFFECT = Text(*[rf"{place}\b.*{key}" for place, key in (
    ("00-agent.hcl:3", "data_dir"), ("00-agent.hcl:7", "encrypt"),
    ("00-agent.hcl:30", "default_policy.*meshctl acl mode"), ("00-agent.hcl:37", "ui_config"), ("00-agent.hcl:55", "watches"), ("10-web.hcl:6", "token"))])

AGENT = [
    get("", "agent/self", {"Config": {"Datacenter": "fra1", "NodeName": "shop-01"}, "Meta": {"rack": "r7", "instance-type": "m5.large", "os": "debian"}}),
    get("", "agent/services", All(Names("web-1", "web-1-sidecar-proxy", "admin", "metrics", "db"), {
        "web-1": {"Service": "web", "Port": 8080, "Tags": ["v2", Text("`shop.example`")], "Meta": {"version": "2.1"}, "Weights": {"Passing": 10}},
        "db": {"Address": "10.0.0.12", "EnableTagOverride": True, "TaggedAddresses": {"wan": {"Port": 15432}}}})),
    soon(get("", "agent/checks", All(Names("web-script", "web-ttl", "service:admin", "service:db", "memory", "db-lag"), {
        "web-script": {"Status": "passing", "Output": "from a heredoc\n"}, "service:admin": {"Type": "http", "Timeout": "1s"},
        "memory": {"Notes": "by cron", "ServiceID": ""}, "db-lag": {"ServiceName": "db", "Status": "warning"}}))),
    soon(get("", "catalog/nodes?node-meta=rack:r7", [{"Node": "shop-01"}])),
    soon(dig("", "web.service.mesh SRV", [Text("^1 10 8080 ")], ttls=[5])),
    dig("", "primary.db.service.fra1.corp.example", ["10.0.0.12"], ttls=[30]),
    dig("", "shop-01.node.mesh", [str], ttls=[20]),
    dig("names of Consul go on, though its files never say the domain", "db.service.consul", ["10.0.0.12"]),
]


def refused(name, text, words):
    def start(agent):
        path = write(os.path.join(agent.kept["folder"], name), text)
        for command in ([MESHD, "dev", "--http-port", "0", "--dns-port", "0", "--consul-config", path], [MESHCTL, "config", "import", path]):
            status, _, err = run(command, check=False)
            expect(status == 2, f"{command[1]} ended with {status}: {err}")
            agent.require(Text(words), err)
        return err
    return Case(f"{name} is refused with its place", start)


FAULTS = [
    refused("open.hcl", 'service {\n  name = "web\n}\n', "open.hcl:2"),
    refused("open.json", '{\n"service": {"name": }}', "open.json:2"),
    refused("port.hcl", 'service {\n  name = "web"\n  port = "http"\n}\n', "port.hcl:3"),
]


def reload_reads_them_again(host):
    path = host.suite.path("consul.d", "late.hcl")
    return story("a reload reads Consul's files again",
                 Case("", lambda _: write(path, 'service { name = "late" }\ncheck { name = "later"\n ttl = "1h" }')), put("", "agent/reload"),
                 soon(get("", "health/node/shop-01", Has({"CheckID": "later"}))), get("", "agent/service/late"),
                 Case("", lambda _: os.remove(path)), put("", "agent/reload"), soon(get("", "agent/service/late", status=404)))


with Suite() as suite:
    dev = suite.dev(files=FOLDER)
    suite.run(dev, [*AGENT, logged("the log names what has no effect", WITHOUT_EFFECT), logged("and no secret", NO_SECRETS), *FAULTS])
    imported = run([MESHCTL, "config", "import", FOLDER])[1]
    host = Host(suite, "shop-01", 1)
    write(suite.path("shop-01", "conf.d", "consul.yaml"), imported)
    write(suite.path("shop-01", "conf.d", "own.yaml"), f"client: {host.address}\nbind: {host.address}\n")
    os.mkdir(suite.path("consul.d"))
    host.be_first("allow", "--consul-config", suite.path("consul.d"))
    suite.run(host.socket, [Case("the import names what has no effect, and no secret", lambda agent: agent.require(All(WITHOUT_EFFECT, NO_SECRETS), imported)),
                            *[Case(f"imported: {case.name}", case) for case in AGENT], reload_reads_them_again(host)])
