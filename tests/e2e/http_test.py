#!/usr/bin/env python3
"""HTTP between two hosts: each request to an instance of its own, permissions by method and path, answers that say why, either version
of HTTP, and WebSocket.

    http_test.py BUILD-FOLDER
"""

import base64
import hashlib
import json
import os
import signal
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, wait_until  # noqa: E402
from hosts import Load  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

# A token for the team blue that counts until 2100, and who has signed it.
TOKEN = ("eyJhbGciOiJFUzI1NiIsImtpZCI6InAyNTYiLCJ0eXAiOiJKV1QifQ.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiXSwic3ViIjoiYW5uIiwiZ"
         "XhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ.ZdUcyjaJ6AqqsrebqXyi-uCuWH8n6qmv94nrHkbhj4mI9KP3lo"
         "vuvVwGn8879nFusQUaLqon3F6LnzTxeF5sSQ")
KEYS = ('{"keys":[{"kty":"EC","kid":"p256","crv":"P-256","x":"8Xwpu1kPg1IwuMbDhFtHsRaZgJfoPCYa6h9B3NgO7XA","y":"nQf3d7ukPFy1J6nrrKjnBtj1i-T_d9skAnHYr'
        'cabiMM"}]}')

# A program that tells who it is and what it was asked; /keys is the key set; /socket speaks WebSocket, and gives each frame back.
PROGRAM = """
import base64, hashlib, http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        if self.headers.get("Upgrade", "") == "websocket":
            key = self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
            self.send_response(101)
            self.send_header("Upgrade", "websocket")
            self.send_header("Connection", "Upgrade")
            self.send_header("Sec-WebSocket-Accept", base64.b64encode(hashlib.sha1(key.encode()).digest()).decode())
            self.end_headers()
            self.close_connection = True
            while data := self.connection.recv(4096):
                self.connection.sendall(data)
            return
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.startswith("/only-") and self.path != "/only-" + sys.argv[2]:
            return self.send_error(503)
        text = f"{sys.argv[2]} {self.command} {self.path} {len(body)}\\n".encode()
        if self.path == "/keys": text = b'KEYS'
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)
    do_POST = do_GET
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
""".replace("KEYS", KEYS)

# Decides on requests to another service.
AUTHORIZER = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        good = self.headers["Authorization"] == "let me in"
        text = b"" if good else f"not {self.headers['x-meshd-caller']} at {self.path}".encode()
        self.send_response(200 if good else 401)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("127.0.0.1", 8002), Handler).serve_forever()
"""

# Asks on until in two seconds more requests have passed than an equal part of the limit lets through; never more than all of it.
ASK_ON = """
import http.client, time
client = http.client.HTTPConnection("api.mesh", 80, timeout=10)
begin, passed = time.monotonic(), []
while (now := time.monotonic()) < begin + 30:
    client.request("GET", "/shared")
    answer = client.getresponse()
    answer.read()
    if answer.status == 200: passed.append(now)
    if len(passed) > 2 * 40 + 40 * (time.monotonic() - begin): raise SystemExit(f"{len(passed)} passed in {now - begin} s")
    lately = sum(one > now - 2 for one in passed)
    if now > begin + 5 and lately > 60: raise SystemExit(print(lately / 2))
    time.sleep(0.004)
raise SystemExit(f"only {len(passed)} passed in 30 s")
"""


class HttpMesh:
    def __init__(self, network, programs):
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.two_instances, self.request_by_request, self.permissions, self.tokens, self.api_keys, self.authorizer, self.proposed, self.routes, self.route_actions, self.shared_rate, self.made_again, self.who_calls_whom, self.live_requests, self.log_followed, self.mesh_tax, self.nobody_answers, self.websocket]

    def two_instances(self):
        self.a.add_service_file("api", "services: [{name: api, port: 8001, protocol: http}, {name: edge, ingress: [{bind: \"0.0.0.0:8088\", service: api}]}]\n")
        self.b.add_service_file("api", "services: [{name: api, port: 8001, protocol: http}, {name: authz, port: 8002, protocol: http}]\n")
        self.a.be_first()
        self.b.enter(self.a)
        self.programs = [host.host.start([sys.executable, "-c", PROGRAM, "8001", host.name], "api") for host in self.hosts]
        self.a.ctl("intentions", "allow", f"node/{self.a.name}", "api")
        self.url = "http://api.mesh/"
        wait_until("both instances answer", lambda: {self.ask("").split(" ")[0] for _ in range(4)} == {self.a.name, self.b.name}, 30)
        return "api runs on both"

    def ask(self, path, *options):
        return self.a.curl(self.url + path, *options, check=False)[1]

    def request_by_request(self):
        """One connection of the client, by either version of HTTP."""
        body = self.a.host.path("body")
        with open(body, "w") as out:
            out.write("x" * 1000)
        by_two = ["nghttp", f"--data={body}", *(f"{self.url}{n}" for n in range(1, 7))]  # Debian 12's curl fails at its second request

        def both_answer(ask):
            lines = ask().splitlines()
            expect(sorted(line.split(" ", 1)[1] for line in lines) == [f"POST /{n} 1000" for n in range(1, 7)], f"{lines}")
            return {line.split(" ")[0] for line in lines} == {self.a.name, self.b.name}
        for version, ask in (("HTTP/1.1", lambda: self.a.curl(self.url + "[1-6]", "--data-binary", "@" + body)[1]),
                             ("HTTP/2", lambda: self.a.host.run(by_two)[1])):
            wait_until(f"{version}: both instances answer", lambda ask=ask: both_answer(ask), 60)  # one that is clearly slower has a pause
        return "six requests on one connection went to both instances, by HTTP/1.1 and HTTP/2"

    def permissions(self):
        expect("no instance of aip" in self.a.ctl("routes", "show", "aip") and "no instance" not in self.a.ctl("routes", "show", "api"), "a misspelt service passes for one")
        self.a.ctl("intentions", "allow", f"node/{self.a.name}", "api", "--method", "GET", "--path", "/public/")
        wait_until("the rule holds on both hosts", lambda: all("DENIED" in self.ask("secret") for _ in range(4)), 10)
        expect("GET /public/a 0" in self.ask("public/a"), "what is allowed is refused")
        told = self.a.curl(self.url + "public/../secret", "--path-as-is", "--include", check=False)[1]
        expect(" 403 " in told.splitlines()[0] and "x-meshd-reason: DENIED_BY_DEFAULT" in told and "/secret" in told, told)
        expect("DENIED" in self.ask("public/a", "--data", "x"), "a POST is allowed")
        self.a.ctl("intentions", "allow", f"node/{self.a.name}", "api", "--path", "/other/", check=False)
        expect("/public/" in self.a.ctl("intentions", "show", f"node/{self.a.name}", "api"), "a second rule has taken the first one's place unasked")
        self.a.ctl("intentions", "allow", f"node/{self.a.name}", "api", "--replace")
        wait_until("everything is allowed again", lambda: all("secret" in self.ask("secret") and "DENIED" not in self.ask("secret") for _ in range(4)), 10)
        return "only GET below /public/ was allowed for a while: " + told.splitlines()[-1]

    def proposed(self):
        """The mesh writes the rules for what it has seen; they hold under a default that denies."""
        for n in range(1, 5):
            expect("GET /items/" in self.ask(f"items/{n}"), "it is refused")
        wait_until("the calls are on record", lambda: [row for row in self.a.ctl_json("flows", "--service", "api", "--since", "1d") if row.get("Path") == "/items/{}"], 10)
        told = self.a.ctl("flows") + self.a.ctl("graph") + self.a.ctl("graph", "--format", "dot")
        expect(f"node/{self.a.name}\n  -> api: " in told and f'"node/{self.a.name}" -> "api" [label=' in told and "REFUSED" in told, told)
        rules = self.a.host.path("rules.yaml")
        with open(rules, "w") as out:
            out.write(self.a.ctl("intentions", "suggest", "--service", "api"))
        told += open(rules).read() + self.a.ctl("intentions", "test", rules) + self.a.ctl("apply", "-f", rules)
        wait_until("what was never seen is refused", lambda: all("DENIED" in self.ask("never-seen") for _ in range(4)), 10)
        expect(all("GET /items/" in self.ask(f"items/{n}") for n in range(10, 14)), "what was seen is refused")
        with open(rules, "w") as out:
            out.write(f"services: [{{name: api, protocol: grpc, deny: [node/{self.a.name}]}}]")
        preview = self.a.ctl("apply", "-f", rules, "--diff")
        expect(f"> denied: node/{self.a.name} -> api, " in preview and "> called by " in preview, preview)
        self.a.ctl("intentions", "allow", f"node/{self.a.name}", "api", "--replace")
        wait_until("everything is allowed again", lambda: all("DENIED" not in self.ask("never-seen") for _ in range(4)), 10)
        return told
    def tokens(self):
        """Each host fetches the keys itself."""
        entries = self.a.host.path("provider.yaml")
        with open(entries, "w") as out:
            out.write("""
kind: jwt-provider
name: okta
issuer: https://issuer.test
json_web_key_set: {remote: {uri: "http://127.0.0.1:8001/keys"}}
""")
        self.a.ctl("apply", "-f", entries)
        allow = ("intentions", "allow", f"node/{self.a.name}", "api", "--replace")
        bearer = ("-H", "Authorization: Bearer " + TOKEN)
        self.a.ctl(*allow, "--jwt", "okta", "--claim", "realm.team=blue")
        wait_until("a token is needed on both hosts", lambda: all("TOKEN_REQUIRED" in self.ask("x") for _ in range(4)), 10)
        wait_until("with one it is answered by both", lambda: {self.ask("x", *bearer) for _ in range(4)} == {f"{host.name} GET /x 0\n" for host in self.hosts}, 20)
        told = self.ask("x", "-H", "Authorization: Bearer " + TOKEN[:-4] + "AAAA", "--include")
        expect(" 401 " in told.splitlines()[0] and 'error="invalid_token"' in told, told)
        self.a.ctl(*allow, "--jwt", "okta", "--claim", "realm.team=red")
        wait_until("the claim counts", lambda: all("CLAIMS_NOT_ALLOWED" in self.ask("x", *bearer) for _ in range(4)), 10)
        self.a.ctl(*allow)
        wait_until("no token is needed any more", lambda: all(" GET /x" in self.ask("x") for _ in range(4)), 10)
        self.a.ctl("config", "delete", "jwt-provider", "okta")
        return "for a while only requests with a token got through: " + told.splitlines()[-1]

    def api_keys(self):
        """Clients from outside need one, which the program does not see."""
        key = self.a.ctl("config", "key", "partners", "acme").strip()
        expect(len(key) > 40 and key not in self.a.ctl("config", "show", "jwt-provider", "partners"), "the key is stored")
        self.a.ctl("intentions", "allow", "edge", "api", "--jwt", "partners")

        def from_outside(path, *options):
            return self.a.curl(f"http://{self.a.host.address}:8088/{path}", *options, check=False)[1]
        wait_until("a key is needed on both hosts", lambda: all("TOKEN_REQUIRED" in from_outside("x") for _ in range(4)), 10)
        both = {f"{host.name} GET /x 0\n" for host in self.hosts}
        for path, *options in (("x", "-H", f"X-API-Key: {key}"), (f"x?api_key={key}",)):
            wait_until("with the key both answer", lambda path=path, options=options: {from_outside(path, *options) for _ in range(4)} == both, 20)
        newer = self.a.ctl("config", "key", "partners", "acme", "--replace").strip()
        wait_until("the old key is refused", lambda: all("TOKEN_REQUIRED" in from_outside("x", "-H", f"X-API-Key: {key}") for _ in range(4)), 10)
        expect(" GET /x" in from_outside("x", "-H", f"X-API-Key: {newer}"), "the new key is refused")
        return from_outside("x").strip()

    def authorizer(self):
        """One host has the program that decides; both ask it."""
        program = self.b.host.start([sys.executable, "-c", AUTHORIZER], "authz")
        self.a.ctl("intentions", "allow", "api", "authz")
        entries = self.a.host.path("authorizer.yaml")
        with open(entries, "w") as out:
            out.write("""
kind: service-defaults
name: api
envoy_extensions:
  - {name: builtin/ext-authz, arguments: {config: {http_service: {target: {service: {name: authz}}, path_prefix: /check}}}}
""")
        self.a.ctl("intentions", "audit", "observed", "api")
        warning = "the audit rule observed -> api admits requests even if"
        with open(entries) as text:
            preview = self.a.http.call("POST", "/v1/mesh/preview", {"Text": text.read()})[2].decode()
        expect("admits requests even if" in preview, preview)
        applied = self.a.host.run([self.a.programs.meshctl, "apply", "-f", entries, "--address", self.a.socket])[2]
        expect(warning in applied, applied)
        self.a.ctl("intentions", "delete", "observed", "api")
        told = f"not node/{self.a.name} at /check/x"
        wait_until("both ask, and are told no", lambda: all(self.ask("x") == told for _ in range(4)), 20)
        allowed = ("-H", "Authorization: let me in")
        wait_until("who is let in is answered by both", lambda: {self.ask("x", *allowed) for _ in range(4)} == {f"{host.name} GET /x 0\n" for host in self.hosts}, 20)
        expect("authz also authorizes each request" in self.a.ctl("explain", f"node/{self.a.name}", "api", check=False), "explain does not say so")
        program.stop(signal.SIGTERM)
        wait_until("nobody gets in without it", lambda: all("NO_AUTHORIZER" in self.ask("x", *allowed) for _ in range(4)), 10)
        self.a.ctl("config", "delete", "service-defaults", "api")
        wait_until("nobody is asked any more", lambda: all(" GET /x" in self.ask("x") for _ in range(4)), 10)
        return told

    def routes(self):
        """Path, subset and share decide who answers; the entries are written by a file, in whatever order it has them."""
        entries = self.a.host.path("routes.yaml")
        with open(entries, "w") as out:
            out.write(f"""
- kind: service-router
  name: api
  routes:
    - match: {{http: {{path_prefix: /second/}}}}
      destination: {{service_subset: second, prefix_rewrite: /}}
- {{kind: service-splitter, name: api, splits: [{{weight: 100, service_subset: first}}]}}
- kind: service-resolver
  name: api
  subsets: {{first: {{filter: Node.Node == {self.a.name}}}, second: {{filter: Node.Node == {self.b.name}}}}}
""")
        self.a.ctl("apply", "-f", entries)
        wait_until("the route holds", lambda: self.ask("second/x") == f"{self.b.name} GET /x 0\n", 10)
        answers = [self.ask("x") for _ in range(10)]
        expect(all(answer.startswith(self.a.name) for answer in answers), f"{answers}")
        told = self.a.ctl("explain", f"node/{self.a.name}", "api", "GET", "/second/x")
        expect("to second.api; /second/ becomes /" in told and "GET /x" in told, told)
        expect(self.a.ctl("config", "delete", "service-resolver", "api", check=False) == "", "a resolver whose subsets are in use is gone")
        for kind in ("service-router", "service-splitter", "service-resolver"):
            self.a.ctl("config", "delete", kind, "api")
        wait_until("both answer again", lambda: {self.ask("x").split(" ")[0] for _ in range(4)} == {self.a.name, self.b.name}, 60)
        return "a path led to the second host's subset, everything else to the first one's"

    def route_actions(self):
        """What a route does by itself, and what an instance takes: each answer says who refuses, and why."""
        entries = self.a.host.path("actions.yaml")
        with open(entries, "w") as out:
            out.write("""
- kind: service-defaults
  name: api
  rate_limits: {instance_level: {routes: [{path_prefix: /search, requests_per_second: 1}]}}
- kind: service-router
  name: api
  routes:
    - {match: {http: {path_prefix: /old/}}, destination: {request_redirect: {status_code: 301, prefix_rewrite: /new/}}}
    - {match: {http: {path_exact: /robots.txt}}, destination: {direct_response: {status: 200, body: nobody}}}
    - {match: {http: {path_prefix: /chaos}}, destination: {fault: {abort: {http_status: 500}}}}
""")
        self.a.ctl("apply", "-f", entries)
        wait_until("the routes hold", lambda: self.ask("robots.txt") == "nobody", 10)
        told = self.ask("old/a?b=c", "--include")
        expect(" 301 " in told.splitlines()[0] and "location: /new/a?b=c" in told.lower(), told)
        expect(self.ask("chaos").startswith("FAULT_INJECTED: route 3 of api"), self.ask("chaos"))
        expect("FAULT_INJECTED" in self.a.ctl("explain", f"node/{self.a.name}", "api", "GET", "/chaos", check=False), "explain says nothing of the fault")
        wait_until("too many searches are refused", lambda: any("RATE_LIMITED" in self.ask("search") for _ in range(10)), 10, pause=0.01)
        for kind in ("service-router", "service-defaults"):
            self.a.ctl("config", "delete", kind, "api")
        wait_until("everything is answered again", lambda: all(" GET /" in self.ask(path) for path in ("search", "search", "search", "search", "chaos")), 20)
        return "a route redirected, answered and failed; an instance refused what was too much"

    def shared_rate(self):
        """A limit of both instances together, while one of them gets all requests: its part grows from 20 a second to nearly all."""
        entries = self.a.host.path("shared.yaml")
        with open(entries, "w") as out:
            out.write(f"""
- {{kind: service-defaults, name: api, rate_limits: {{cluster_level: {{routes: [{{path_prefix: /shared, requests_per_second: 40}}]}}}}}}
- {{kind: service-resolver, name: api, default_subset: one, subsets: {{one: {{filter: Node.Node == {self.b.name}}}}}}}
""")
        self.a.ctl("apply", "-f", entries)
        wait_until("one instance has all requests", lambda: all(self.ask("x").startswith(self.b.name) for _ in range(4)), 10)
        status, out, err = self.a.host.run([sys.executable, "-c", ASK_ON])
        expect(status == 0, out + err)
        for kind in ("service-defaults", "service-resolver"):
            self.a.ctl("config", "delete", kind, "api")
        wait_until("both answer again", lambda: {self.ask("x").split(" ")[0] for _ in range(4)} == {self.a.name, self.b.name}, 10)
        return f"of 40 requests a second for both, the one that gets them all lets {out.strip()} through"

    def made_again(self):
        """One of the two instances fails with each of these requests."""
        wait_until("such a request fails", lambda: any("503" in self.ask("only-" + host.name) for host in (self.a, self.a, self.b)), 20)  # whoever answers
        for host in self.hosts:
            host.add_service_file("api", "services: [{name: api, port: 8001, protocol: http, http: {retries: 1}}]\n")
            host.reload()
        wait_until("retries hold", lambda: "retried up to 1 times" in self.a.ctl("explain", f"node/{self.a.name}", "api", check=False), 10)
        answers = [self.ask("only-" + host.name) for host in self.hosts for _ in range(5)]  # each may need a retry: a budget begins with 10
        expect(all(" GET /only-" in answer for answer in answers), f"{answers}")
        return "with http: {retries: 1} none of 10 requests failed that one of the two instances answers with 503"

    def who_calls_whom(self):
        load = Load(self.a.host, "load-top", ("http", self.url, "--rate", "100"))
        rows = wait_until("requests are seen", lambda: [row for row in self.a.ctl_json("top", "--for", "1s") if row["Destination"] == "api" and row["Requests"] > 50], 10)
        connection = self.a.http.connection(10)
        connection.request("GET", "/v1/mesh/traffic?for=1s")
        sampled = json.load(connection.getresponse())
        connection.close()
        expect(any(row["Destination"] == "api" and row["Requests"] > 0 for row in sampled), f"{sampled}")
        load.stop()
        row = rows[0]
        expect(row["Source"] == f"node/{self.a.name}" and row["Failed"] == 0 and 0 < row["Median"] <= row["P99"], f"{row}")
        return self.a.ctl("top", "--for", "100ms").splitlines()[0]

    def live_requests(self):
        tap = self.a.host.start([self.a.programs.meshctl, "tap", "--to", "api", "--path", "/tapped", "--limit", "3", "--headers", "--json", "--address", self.a.socket], "tap")
        wait_until("three requests are seen", lambda: self.ask("tapped?a=b", "--header", "Authorization: Bearer secret") and tap.process.poll() is not None, 20)
        told = tap.process.stdout.read().decode()
        seen = [json.loads(line) for line in told.splitlines()]
        expect(len(seen) == 3 and {(one["Source"], one["Method"], one["Path"], one["Status"], one["Reason"]) for one in seen} == {(f"node/{self.a.name}", "GET", "/tapped", 200, "CONNECTED")}, f"{seen}")
        expect("secret" not in told and "uthorization: ***" in told, told)
        return f"{seen[0]['Endpoint']} took {seen[0]['Took']}"

    def log_followed(self):
        """By an operator, from outside."""
        connection = self.a.http.connection(10)
        connection.request("GET", "/v1/agent/monitor?loglevel=info")
        lines = connection.getresponse()  # its head comes before any line
        self.a.ctl("intentions", "deny", "follower", "api")
        expect(any(b"policy changed" in line for line in lines), "the log has ended without the change")
        connection.close()
        self.a.ctl("intentions", "delete", "follower", "api")
        return "the leader's log told of a new intention"

    def mesh_tax(self):
        """Of requests to both hosts, so there is a network between."""
        rows = {row["Direction"]: row for row in self.a.ctl_json("tax", "--service", "api")["Pairs"] if row["Source"] == f"node/{self.a.name}"}
        row = rows["outbound"]
        expect(row["Requests"] > 50 and row["MeshMedian"] > 0 and row["ApplicationMedian"] > 0 and row["NetworkP99"] > 0 and row["CpuPerThousand"] > 0, f"{rows}")
        return self.a.ctl("tax").splitlines()[1]

    def nobody_answers(self):
        """One instance less is not noticed; without any the answer says why."""
        self.programs[1].stop()
        answers = [self.ask(str(n), "--data", "x") for n in range(10)]
        expect(all(answer.startswith(self.a.name) for answer in answers), f"{answers}")
        self.programs[0].stop()
        told = self.ask("")
        expect(told.startswith(("CONNECT_REFUSED", "NO_HEALTHY_INSTANCE")), told)
        self.programs = [host.host.start([sys.executable, "-c", PROGRAM, "8001", host.name], "api-again") for host in self.hosts]
        wait_until("it answers again", lambda: self.ask("").split(" ")[0] in (self.a.name, self.b.name), 20)
        return f"ten requests and none failed with one instance less; without any: {told.strip()}"

    def websocket(self):
        key = base64.b64encode(b"0123456789abcdef").decode()
        accept = base64.b64encode(hashlib.sha1((key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode()).digest()).decode()
        talk = f"""
import socket
for _ in range(4):
    s = socket.create_connection(("api.mesh", 80), 10)
    s.sendall(b"GET /socket HTTP/1.1\\r\\nHost: api.mesh\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\nSec-WebSocket-Version: 13\\r\\nSec-WebSocket-Key: {key}\\r\\n\\r\\n")
    head = b""
    while b"\\r\\n\\r\\n" not in head: head += s.recv(4096)
    assert head.startswith(b"HTTP/1.1 101 ") and b"{accept}" in head, head
    for size in (1, 100000):
        s.sendall(b"x" * size)
        left = size
        while left: left -= len(s.recv(65536))
    s.close()
print("ok")
"""
        out = self.a.host.run([sys.executable, "-c", talk])[1]
        expect(out == "ok\n", out)
        return "four WebSockets carried 400 kB there and back"


run_steps("http", 2, HttpMesh)
