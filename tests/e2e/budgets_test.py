#!/usr/bin/env python3
"""One team can neither stall the daemons with regular expressions nor use up a shared limit.

    budgets_test.py BUILD-FOLDER
"""

import json
import os
import sys
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Http, expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

ECHO = """
from http.server import BaseHTTPRequestHandler, HTTPServer
class Echo(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.headers.get("x-route", "none").encode() + b" "
        body += self.rfile.read(int(self.headers["content-length"]))
        self.send_response(200)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)
HTTPServer(("127.0.0.1", 8080), Echo).serve_forever()
"""
SLOW = "a{0,1000}" * 8


def costly(number):
    return f"/r{number}/[\\w.-]{{1,1000}}"


def router(name, expressions):
    routes = [{"Match": {"HTTP": {"PathRegex": text}},
               "Destination": {"RequestHeaders": {"Set": {"x-route": str(i)}}}}
              for i, text in enumerate(expressions)]
    return {"Kind": "service-router", "Name": name, "Routes": routes}


def resolver(name, expressions):
    subsets = {f"s{i}": {"Filter": f"Service.ID not matches `{text}`"} for i, text in enumerate(expressions)}
    return {"Kind": "service-resolver", "Name": name, "Subsets": subsets, "DefaultSubset": "s0"}


def splitter(name, count):
    return {"Kind": "service-splitter", "Name": name,
            "Splits": [{"Weight": 100 / count, "Service": f"{name}{i}"} for i in range(count)]}


class Test:
    def __init__(self, network, programs):
        self.a = MeshHost(network.hosts[0], programs)
        self.hosts = [self.a]
        self.upstream = self.a.host.path("run", "web.sock")
        self.tokens = {}

    def steps(self):
        return [self.two_teams, self.costly_expressions_are_rejected,
                self.requests_wait_for_their_expressions, self.grants_have_a_reserve,
                self.shares_have_a_reserve, self.a_flood_leaves_the_history, self.bytes_have_a_reserve]

    def call(self, team, path, body=None, method="PUT"):
        headers = {"X-Consul-Token": self.tokens[team]} if team else {}
        status, _, text = self.a.http.call(method, path, body, headers)
        return status, text.decode()

    def expect_status(self, status, words, *request):
        result = self.call(*request)
        expect(result[0] == status and words in result[1], f"{str(request)[:120]}: {result}")

    def write(self, team, entry):
        self.expect_status(200, "true", team, "/v1/config", entry)

    def flood(self, path, bodies):
        """Returns how many of these concurrent writes succeed."""
        with ThreadPoolExecutor(16) as pool:
            results = list(pool.map(lambda body: self.call("ant", path, body), bodies))
        for status, text in results:
            expect(status == 200 or (status == 429 and "reserved" in text), f"{status} {text}")
        return sum(status == 200 for status, _ in results)

    def two_teams(self):
        upstream = f"{{name: ant-web, bind: {self.upstream}}}"
        self.a.add_service_file("all", "services: [{name: ant-web, port: 8080, protocol: http}, "
                                f"{{name: client, port: 81, upstreams: [{upstream}]}}]\n")
        self.a.host.start(["python3", "-c", ECHO], "web")
        self.a.be_first("allow")
        for team in ("ant", "pay"):
            rules = f'service_prefix "{team}-" {{ policy = "write" intentions = "write" }}'
            rules += f' query_prefix "{team}-" {{ policy = "write" }}'
            self.a.http.put("/v1/acl/policy", {"Name": team, "Rules": rules})
            token = self.a.http.put("/v1/acl/token", {"Policies": [{"Name": team}]})
            self.tokens[team] = json.loads(token)["SecretID"]
        self.a.ctl("acl", "mode", "deny")

    def costly_expressions_are_rejected(self):
        slow = [f"/{i}{SLOW}" for i in range(8)]
        limits = {"InstanceLevel": {"Routes": [{"PathRegex": text, "RequestsPerSecond": 1} for text in slow]}}
        permissions = [{"Action": "allow", "HTTP": {"PathRegex": text}} for text in slow]
        rules = [{"Matches": [{"Path": {"Match": "regex", "Value": text}}], "Services": [{"Name": "ant-x"}]}
                 for text in slow]
        for entry in (router("ant-x", map(costly, range(256))), resolver("ant-x", slow),
                      {"Kind": "service-defaults", "Name": "ant-x", "RateLimits": limits},
                      {"Kind": "service-intentions", "Name": "ant-x",
                       "Sources": [{"Name": "a", "Permissions": permissions}]},
                      {"Kind": "http-route", "Name": "ant-x", "Parents": [{"Name": "edge"}], "Rules": rules}):
            self.expect_status(400, "compile cost", None, "/v1/config", entry)
        query = {"Name": "ant-", "Template": {"Type": "name_prefix_match", "Regexp": SLOW},
                 "Service": {"Service": "ant-x"}}
        self.expect_status(400, "compile cost", "ant", "/v1/query", query, "POST")
        path = "/v1/catalog/nodes?filter=" + urllib.parse.quote(f"Node matches `{SLOW}`")
        self.expect_status(400, "compile cost", "ant", path, None, "GET")
        for invalid in ("(", costly(0) + "("):
            self.expect_status(400, "not a valid regular", "ant", "/v1/config", router("ant-x", [invalid]))

    def requests_wait_for_their_expressions(self):
        self.write("ant", router("ant-web", map(costly, range(40))))
        self.write("ant", resolver("ant-web", map(costly, range(40, 60))))

        def post():
            return Http("unix:" + self.upstream).call("POST", "/r39/x", b"body")
        wait_until("the route applies", lambda: post()[2] == b"39 body", 30, tolerate=OSError)
        self.a.daemon.stop()
        self.a.start_daemon("server")
        first = wait_until("the listener opens", post, 30, tolerate=OSError)
        expect(first[2] == b"39 body", first)

    def grants_have_a_reserve(self):
        path, grant = "/v1/mesh/grants?source=a&destination=", {"For": "1h", "Why": "test"}
        accepted = self.flood(path + "ant-x", [grant] * 256)
        expect(accepted == 224, accepted)
        self.expect_status(200, "ID", "pay", path + "pay-x", grant)
        self.expect_status(200, "ID", None, path + "ant-x", grant)

    def shares_have_a_reserve(self):
        self.write("ant", splitter("ant-s", 50))
        routes = [{"Match": {"HTTP": {"PathExact": f"/{i}"}}, "Destination": {"Service": "ant-s"}}
                  for i in range(160)]
        accepted = self.flood("/v1/config", [{"Kind": "service-router", "Name": f"ant-r{i}", "Routes": routes}
                                             for i in range(2)])
        expect(accepted == 1, accepted)
        self.write("pay", splitter("pay-s", 50))

    @staticmethod
    def large(name, version):
        return {"Kind": "service-router", "Name": name,
                "Routes": [{"Match": {"HTTP": {"PathExact": f"/{version}" + "x" * 4000}}}] * 60}

    def a_flood_leaves_the_history(self):
        for version in range(20):
            self.write("ant", self.large("ant-large", version))
        for name in ("pay", "pay-s", "ant-s"):
            expect(self.a.http.json("/v1/mesh/history", name=name)["Entries"], f"{name} has no history")

    def bytes_have_a_reserve(self):
        accepted = self.flood("/v1/config", [self.large(f"ant-large{i}", 0) for i in range(32)])
        expect(accepted == 29, accepted)
        self.write("pay", self.large("pay-large", 0))
        self.write("ant", self.large("ant-large", 99))


if __name__ == "__main__":
    run_steps("budgets", 1, Test)
