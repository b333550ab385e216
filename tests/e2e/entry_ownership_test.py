#!/usr/bin/env python3
"""Two teams' configuration entries at one gateway (docs/reference/ownership.md).

usage: entry_ownership_test.py BUILD

Needs root.
"""

import json
import sys
from pathlib import Path

from harness import expect, wait_until
from mesh import MeshHost, run_steps

APPLICATION = """
import http.server, socketserver, threading
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"port={self.server.server_address[1]} user={self.headers['x-user']}".encode())
for port in (9001, 9002):
    threading.Thread(target=socketserver.ThreadingTCPServer(("", port), Handler).serve_forever).start()
"""
SERVICES = """services:
- {name: edge, ingress: [{gateway: 127.0.0.1}]}
- {name: ant-web, port: 9001, protocol: http}
- {name: pay-api, port: 9002, protocol: http}
"""


def route(name, host, backend, **filters):
    return {"Kind": "http-route", "Name": name, "Parents": [{"Name": "edge"}], "Hostnames": [host],
            "Rules": [{"Services": [{"Name": backend}], "Filters": filters}]}


def split(**target):
    return {"Kind": "service-splitter", "Name": "ant-web", "Splits": [{"Weight": 100, **target}]}


def authorized(name, **target):
    extension = {"Name": "builtin/ext-authz", "Arguments": {"Config": {"HttpService": {"Target": target}}}}
    return {"Kind": "service-defaults", "Name": name, "Protocol": "http", "EnvoyExtensions": [extension]}


class Teams:
    def __init__(self, network, programs):
        self.agent = MeshHost(network.hosts[0], programs)
        self.hosts = [self.agent]
        self.tokens = {}

    def steps(self):
        return [self.start, self.delegation, self.provider_headers, self.fixed_listeners,
                self.protected_backend, self.subsets, self.authorizers]

    def call(self, team, method, path, body=None, status=200):
        headers = {"X-Consul-Token": self.tokens[team]} if team else {}
        got, _, text = self.agent.http.call(method, path, body and json.dumps(body).encode(), headers)
        expect(got == status and text.strip() != b"false", f"{team}: {method} {path}: {got} {text}")
        return text

    def put(self, team, entry, status=200):
        self.call(team, "PUT", "/v1/config", entry, status)

    def delete(self, team, name, status=200):
        self.call(team, "DELETE", f"/v1/config/{name}", status=status)

    def apply(self, team, entry):
        file, secret = (Path(self.agent.host.path(name)) for name in ("entry.json", "secret"))
        file.write_text(json.dumps(entry))
        secret.write_text(self.tokens[team])
        return self.agent.ctl("apply", "-f", str(file), "--secret-file", str(secret))

    def await_response(self, host, text, header="Accept: */*", port=8080):
        url = f"http://127.0.0.1:{port}/"
        options = ["-H", f"Host: {host}", "-H", "X-User: client", "-H", header]
        wait_until(f"{host} responds with {text}",
                   lambda: text in self.agent.curl(url, *options, check=False)[1], 20)

    def expect_output(self, text, *command):
        out = self.agent.ctl(*command, "--json", check=False, timeout=90)
        expect(text in out, out)

    def start(self):
        self.agent.add_service_file("all", SERVICES)
        self.agent.host.start([sys.executable, "-c", APPLICATION], "web")
        self.agent.be_first("allow")
        self.agent.ctl("acl", "mode", "deny")
        for team in ("ant", "pay"):
            rules = f'service_prefix "{team}-" {{ policy = "write" }} service_prefix "" {{ policy = "read" }}'
            self.call(None, "PUT", "/v1/acl/policy", {"Name": team, "Rules": rules})
            token = self.call(None, "PUT", "/v1/acl/token", {"Policies": [{"Name": team}]})
            self.tokens[team] = json.loads(token)["SecretID"]
        listener = {"Name": "web", "Port": 8080, "Protocol": "http",
                    "Delegations": [{"Hostname": "ant.test", "ServicePrefix": "ant-"}]}
        self.put(None, {"Kind": "api-gateway", "Name": "edge",
                        "Listeners": [listener, {"Name": "raw", "Port": 8081, "Protocol": "tcp"}]})
        self.key = self.agent.ctl("config", "key", "partners", "acme").strip()
        self.put(None, route("paid", "pay.test", "pay-api", APIKey={"Provider": "partners"}))
        self.put(None, route("open", "open.test", "ant-web"))

    def delegation(self):
        self.apply("ant", route("shop", "ant.test", "ant-web"))
        self.await_response("ant.test", "port=9001")
        expect("same" in self.apply("ant", route("shop", "ant.test", "ant-web")), "the route is hidden")
        self.put("ant", route("shop", "ant.test", "ant-next"))
        self.put("ant", route("shop", "pay.test", "ant-web"), 403)
        self.put("ant", route("paid", "ant.test", "ant-web"), 403)
        self.delete("ant", "http-route/paid", 403)
        self.delete("ant", "http-route/shop")
        self.await_response("ant.test", "no route")

    def provider_headers(self):
        provider = self.agent.http.json("/v1/config/jwt-provider/partners")
        self.put(None, {**provider, "Forwarding": {"HeaderName": "x-user"}})
        self.await_response("pay.test", "port=9002 user=None", f"X-API-Key: {self.key}")
        self.await_response("open.test", "port=9001 user=client")

    def fixed_listeners(self):
        self.put("ant", {"Kind": "service-router", "Name": "ant-web",
                         "Routes": [{"Destination": {"Service": "pay-api"}}]})
        door = "{id: door, name: edge, ingress: [{bind: '127.0.0.1:8082', service: ant-web}]}"
        self.agent.add_service_file("door", f"services: [{door}]")
        self.agent.ctl("reload")
        self.await_response("any.test", "CALLER_NOT_ALLOWED", port=8082)
        for command in (["doctor", *self.agent.place], ["explain", "edge", "ant-web"]):
            self.expect_output("ant-web leads to pay-api without the APIKey partners", *command)
        self.agent.remove_service_file("door")
        self.agent.ctl("reload")
        wait_until("the catalog drops the ingress",
                   lambda: b'"door"' not in self.call(None, "GET", "/v1/catalog/service/edge"), 20)
        self.put(None, {"Kind": "tcp-route", "Name": "raw", "Parents": [{"Name": "edge"}],
                        "Services": [{"Name": "ant-web"}]})
        self.await_response("any.test", "CALLER_NOT_ALLOWED", port=8081)
        self.delete("ant", "service-router/ant-web")
        self.await_response("any.test", "port=9001", port=8081)
        self.delete(None, "tcp-route/raw")

    def protected_backend(self):
        self.put("ant", split(Service="pay-api"))
        self.await_response("open.test", "CALLER_NOT_ALLOWED")
        for command in (["doctor", *self.agent.place], ["explain", "edge", "edge:8080"]):
            self.expect_output("ant-web leads to pay-api without the APIKey partners", *command)
        self.delete(None, "http-route/paid")
        self.await_response("open.test", "port=9002")

    def subsets(self):
        resolver = {"Kind": "service-resolver", "Name": "pay-api", "Subsets": {"v1": {"OnlyPassing": True}}}
        self.put("pay", resolver)
        self.put("ant", split(Service="pay-api", ServiceSubset="v1"))
        self.delete(None, "service-resolver/pay-api", 409)
        self.delete("pay", "service-resolver/pay-api")
        self.await_response("open.test", "NO_HEALTHY_INSTANCE")
        self.expect_output("pay-api has no subsets", "doctor", *self.agent.place)
        self.call("ant", "GET", "/v1/discovery-chain/ant-web")
        self.apply("pay", resolver)
        self.await_response("open.test", "port=9002")
        self.apply("pay", {**resolver, "Subsets": {"v2": {"OnlyPassing": True}}})
        self.call("ant", "GET", "/v1/discovery-chain/ant-web")
        self.delete("ant", "service-splitter/ant-web")

    def authorizers(self):
        self.put("ant", authorized("ant-web", URI="127.0.0.1:9002"), 403)
        self.put("ant", authorized("ant-web", Service={"Name": "pay-api"}))
        self.put("pay", authorized("pay-api", URI="127.0.0.1:9002"))
        self.await_response("open.test", "port=9001")
        # ant-web now authorizes its own requests.
        self.put("pay", {"Kind": "service-resolver", "Name": "pay-api", "Redirect": {"Service": "ant-web"}})
        self.await_response("open.test", "unavailable: NO_AUTHORIZER")


run_steps("owners", 1, Teams)
