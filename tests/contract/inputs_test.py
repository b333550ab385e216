#!/usr/bin/env python3
"""Files and requests of the kinds that Consul's users bring have their intended effect on a cluster."""

import http.server
import json
import os
import socket

from cases import MESHCTL, Agent, Case, Suite, ctl, dig, does, get, logged, on, put, run, soon, story, write
from loopback_site import PORTS, Host, own_address
from patterns import Has, Names, Text
from targets import serve

SECRET = "11111111-2222-4333-8444-555555555555"


class Application(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("X-ReplyID", "1")
        self.end_headers()
        self.wfile.write(f"port {self.server.server_address[1]}\n{self.headers}".encode())

    def log_message(self, *_):
        pass


def prints(name, command, pattern):
    def check(agent):
        _, out, err = run(command, 30, False, {**os.environ, "MESHD_HTTP_ADDR": agent.http.address})
        agent.require(pattern, out + err)
    return Case(name, check)


def conf_d(host, name, text):
    return write(host.suite.path(host.name, "conf.d", name), text)


def drop_ins(host):
    def services(*names):
        return story("", put("", "agent/reload"), get("", "agent/services", Names(*names)))

    conf_d(host, "a.yml", "services: [&one {name: a, port: '1'}, {<<: *one, id: a2}]")
    conf_d(host, "b.json", '{"services": [{"name": "b"}]}')
    conf_d(host, "c.hcl", 'service { name = "c" }')
    skipped = Text("a.yml", "b.json", "c.hcl", "conf_dir_all_formats")
    return [story("a new host loads every format", services("a", "a2", "b", "c")),
            story("an upgraded host does not",
                  does("", os.remove, host.suite.path(host.name, "data", "all-formats")), services()),
            prints("validate names the skipped files", [MESHCTL, "validate", *host.place[1:]], skipped),
            prints("doctor names them", [MESHCTL, "doctor"], skipped),
            soon(logged("the log names them", skipped)),
            story("the setting loads them", does("", conf_d, host, "z.yaml", "conf_dir_all_formats: yes"),
                  services("a", "a2", "b", "c"))]


def commands(suite):
    def apply(name, text, pattern):
        return prints(f"apply {name}", [MESHCTL, "apply", "-f", write(suite.path(name), text)], pattern)

    both = write(suite.path("d.yaml"), "zone: z\nservices: [{name: d}]\n"
                                       "checks: [{name: replica, service_id: d, ttl: 1m}]")
    entry = {"Kind": "service-defaults", "Name": "e", "Protocol": "http", "MeshGateway": {"Mode": "local"}}
    dotted = write(suite.path("dotted.yaml"), "tls.min_version: '1.3'")
    return [
        prints("a dotted key gets a hint", [MESHCTL, "validate", dotted], Text("nest the key under tls")),
        prints("register reports agent settings", [MESHCTL, "services", "register", both],
               Text("d.yaml:1:1: zone has no effect")),
        get("and registers top-level checks", "agent/checks", {"replica": {"ServiceID": "d"}}),
        put("", "agent/service/register", {"Name": "typo", "HealthCheck": {"TTL": "1m"}}),
        soon(logged("the log names an unknown field", Text("HealthCheck"))),
        prints("so does doctor", [MESHCTL, "doctor"], Text("HealthCheck")),
        apply("e.json", json.dumps(entry), Text(r"e.json:1:\d+: MeshGateway has no effect")),
        soon(get("", "config/service-defaults/e", {"Protocol": "http"})),
        put("the API accepts that entry too", "config", entry),
        put("but not a route that it would lose", "config", {**entry, "ExternalSNI": "e.example.com"},
            Text("ExternalSNI"), 400),
        apply("global.hcl", 'Kind = "proxy-defaults"\nName = "global"\nConfig { envoy_stats_tags = ["a"] }',
              Text("envoy_stats_tags has no effect")),
        apply("subsets.hcl", 'kind = "service-resolver"\nname = "e"\nsubsets "v1" { only_passing = true }\n'
              'subsets "v2" { only_passing = true }', Text("service-resolver")),
        soon(get("", "config/service-resolver/e", {"Subsets": Names("v1", "v2")})),
        apply("routes.hcl", 'Kind = "service-router"\nName = "e"\n'
              'Routes { Destination { ServiceSubset = "v2" } }', Text("service-router")),
        soon(get("", "config/service-router/e", {"Routes": [{"Destination": {"ServiceSubset": "v2"}}]}))]


def traffic(server, client):
    first, second = (int(serve(Application).split(":")[1]) for _ in range(2))
    aside = serve(Application, address=own_address(3)).split(":")

    def call(name, port, *patterns):
        curl = ["curl", "-si", "-m5", "--noproxy", "*", "-HSOAPAction: order", f"{client.address}:{port}"]
        return soon(prints(name, curl, Text(*patterns)))

    def register(name, proxy, address=server.address):
        return put("", "agent/service/register", {
            "Name": name, "Address": address, "Port": first, "Protocol": "http",
            "Connect": {"SidecarService": {"Proxy": proxy}}})

    upstreams = [{"Name": name, "Bind": f"{client.address}:{port}"}
                 for name, port in (("db", 21910), ("moved", 21911), ("aside", 21913))]
    caller = {"Name": "web", "Upstreams": upstreams, "Process": {"User": str(os.getuid())}}
    return [register("db", {}), register("moved", {"LocalServicePort": second}),
            register("aside", {"LocalServiceAddress": aside[0], "LocalServicePort": int(aside[1])}),
            on(client.socket, put("", "agent/service/register", caller)),
            call("a sidecar's application is on loopback", 21910, f"port {first}"),
            call("or at local_service_address", 21913, f"port {aside[1]}"),
            call("header names keep their case", 21910, "SOAPAction: order", "Host: ", "X-ReplyID: 1",
                 r"(?s)\A(?!.*x-meshd)"),
            does("stop", server.stop), does("start", server.start, "server"),
            call("local_service_port applies, also after a restart", 21911, f"port {second}"),
            story("an upgraded host ignores sidecar targets", does("", server.stop),
                  does("", os.remove, server.suite.path(server.name, "data", "consul-rules")),
                  does("", server.start, "server"),
                  does("", lambda: soon(logged("", Text("ignored the sidecar's")))(server.socket))),
            call("so a restored service does not expose loopback", 21910, r"HTTP/1.1 50\d"),
            register("moved", {"LocalServicePort": second}, "127.0.0.1"),
            call("and a new one is reached at its registered port", 21911, f"port {first}")]


def diagnostics(host):
    listener = socket.create_server((host.address, 21912))
    service = {"Name": "bound", "Address": host.address, "Port": 21912, "Connect": {"SidecarService": {}}}
    missing = r"no application listens on \S+:21912"
    doctor = [MESHCTL, "doctor", "--json"]
    return [put("", "agent/service/register", service),
            soon(prints("doctor accepts a sidecar's application on its registered address", doctor,
                        Text(f"listens on {host.address}:21912", rf"(?s)\A(?!.*{missing})"))),
            does("the application exits", listener.close),
            soon(prints("doctor reports it", doctor, Text(missing))),
            put("", "agent/service/deregister/bound"),
            story("doctor warns of an exposure at a container's address",
                  does("", conf_d, host, "boxed.yaml",
                       "services: [{name: boxed, address: 192.0.2.7, port: 21914, exposure: mesh}]"),
                  put("", "agent/reload"), prints("", doctor, Text("mesh does not cover 192.0.2.7")),
                  does("", conf_d, host, "boxed.yaml", "services: []"), put("", "agent/reload")),
            prints("an empty top --all names the setting", [MESHCTL, "top", "--all"],
                   Text("http_config.remote_diagnostics"))]


def reloads(host):
    def load(tags, more=""):
        text = f'service {{ name = "t", tags = {json.dumps(tags)}, enable_tag_override = true }}\n{more}'
        return story("", does("", conf_d, host, "t.hcl", text), put("", "agent/reload"))

    def has_tag(tag):
        return soon(get("", "catalog/service/t", [{"ServiceTags": [tag]}]))

    override = {"Node": host.name, "Address": host.address, "SkipNodeUpdate": True,
                "Service": {"Service": "t", "Tags": ["primary"], "EnableTagOverride": True}}
    return [story("a reload keeps overridden tags", load(["a"]), has_tag("a"),
                  put("", "catalog/register", override), has_tag("primary"),
                  load(["a"], 'service { name = "u" }'),
                  soon(get("", "catalog/service/u", Has({"ServiceID": "u"}))), has_tag("primary")),
            story("unless the definition changes", load(["b"]), has_tag("b")),
            story("a reload withdraws the default token",
                  put("", "acl/token", {"SecretID": SECRET, "Policies": [{"Name": "global-management"}]}),
                  ctl("", "acl mode deny"), load([], f'acl {{ tokens {{ default = "{SECRET}" }} }}'),
                  on(host.tcp, soon(put("", "kv/a", "1"))), load([]),
                  on(host.tcp, soon(put("", "kv/a", "1", status=403))))]


def many_instances(host):
    services = [{"name": "many", "id": f"m{n}", "address": f"127.0.1.{n}", "port": 1} for n in range(1, 221)]
    conf_d(host, "many.yaml", json.dumps({"services": services}))
    return [put("the API is on the second client address too", "kv/second", "1"),
            on(host.socket, put("", "agent/reload")),
            soon(dig("on loopback the client's UDP size applies",
                     "+ignore +bufsize=16384 many.service.mesh SRV", lambda records: len(records) == 220))]


with Suite() as suite:
    extra = own_address(3)
    server = Host(suite, "a", 1, client=[own_address(1), extra]).be_first("allow")
    suite.run(server.socket, drop_ins(server) + commands(suite) + diagnostics(server))
    client = Host(suite, "b", 2).join(server)
    suite.run(server.socket, traffic(server, client))
    suite.run(Agent(server.daemon, f"{extra}:{PORTS['http']}", f"{extra}:{PORTS['dns']}", suite.kept),
              many_instances(server))
    suite.run(server.socket, reloads(server))
