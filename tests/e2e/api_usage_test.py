#!/usr/bin/env python3
"""API keys, rate limits and quotas at gateways.

usage: api_usage_test.py BUILD [cluster]

Needs root. By default one server runs the gateway and the application. With `cluster`, three agents run
gateways under concurrent load while three servers change their leader and go down.
"""

import collections
import concurrent.futures
import hashlib
import json
import signal
import sys
import threading
import time
from pathlib import Path

from harness import expect, wait_until
from manager import Adopted, become_subreaper
from mesh import MeshHost, Servers, run_steps

APPLICATION = """
import http.server, json, socketserver
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        headers = {name.lower(): value for name, value in self.headers.items()}
        self.wfile.write(json.dumps({**headers, "target": self.path}).encode())
    def log_message(self, *_):
        pass
socketserver.ThreadingTCPServer.request_queue_size = 128
socketserver.ThreadingTCPServer(("", 9001), Handler).serve_forever()
"""
# KEY CLIENTS REQUESTS PATH: concurrent clients with persistent connections. Prints the count of each outcome.
LOAD = """
import collections, concurrent.futures, http.client, json, sys
def client(_):
    connection = http.client.HTTPConnection("127.0.0.1", 8080, timeout=30)
    for _ in range(int(sys.argv[3])):
        connection.request("GET", sys.argv[4], headers={"X-API-Key": sys.argv[1]})
        response = connection.getresponse()
        response.read()
        outcomes.append(response.getheader("x-meshd-reason", str(response.status)))
outcomes = []
list(concurrent.futures.ThreadPoolExecutor(64).map(client, range(int(sys.argv[2]))))
print(json.dumps(collections.Counter(outcomes)))
"""
GATEWAY = "services: [{name: edge, ingress: [{gateway: 127.0.0.1}]}]"
WEB = "services: [{name: web, port: 9001, protocol: http}]"
ENTRIES = """
kind: api-gateway
name: edge
listeners: [{name: http, port: 8080, protocol: http}]
---
kind: http-route
name: shop
parents: [{name: edge}]
rules:
  - {matches: [{path: {match: prefix, value: /paid}}], filters: {api_key: partners}, services: [{name: web}]}
  - matches: [{path: {match: prefix, value: /hidden}}]
    filters: {api_key: {provider: partners, strip_key: true}}
    services: [{name: web}]
  - {matches: [{path: {match: prefix, value: /down}}], filters: {api_key: partners}, services: [{name: none}]}
  - {matches: [{path: {match: prefix, value: /open}}], services: [{name: web}]}
"""
DOCUMENT = """
openapi: 3.1.0
info: {title: Pets, version: "1"}
paths:
  /pets/{id}:
    get:
      operationId: getPet
      parameters: [{name: id, in: path, required: true, schema: {type: integer}}]
      responses: {"200": {description: A pet}}
"""
CONTRACT_ROUTE = """
kind: http-route
name: pets
parents: [{name: edge}]
rules:
  - matches: [{path: {match: prefix, value: /pets}}]
    filters: {api_key: partners, openapi: pets}
    services: [{name: web}]
"""
AUTHORIZER = """
kind: service-defaults
name: web
protocol: http
envoy_extensions:
  - {name: builtin/ext-authz, arguments: {config: {http_service: {target: {uri: "localhost:9002"}}}}}
"""
Response = collections.namedtuple("Response", "status headers body")


def get(host, path, *headers):
    options = [option for header in headers for option in ("-H", header)]
    out = host.curl(f"http://127.0.0.1:8080{path}", "-i", "-m", "20", *options, check=False)[1]
    head, _, body = out.partition("\n\n")
    lines = head.splitlines() or ["- 0"]
    fields = (line.split(": ", 1) for line in lines[1:])
    return Response(int(lines[0].split()[1]), {name.lower(): value for name, value in fields}, body)


def load(host, key, clients, requests, path="/paid"):
    out = host.host.run([sys.executable, "-c", LOAD, key, str(clients), str(requests), path], timeout=240)[1]
    return collections.Counter(json.loads(out))


class Gateways:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.agent = self.hosts[-1]
        self.gateways = [self.agent]
        self.keys = {}
        until_midnight = -time.time() % 86400  # quotas start again then
        if until_midnight < self.seconds_max:
            time.sleep(until_midnight)

    def apply(self, text):
        path = Path(self.agent.host.path("entries.yaml"))
        path.write_text(text)
        self.agent.ctl("apply", "-f", str(path))

    def add_consumer(self, name, *limits):
        self.keys[name] = self.agent.ctl("config", "key", "partners", name, *limits).strip()

        def is_known(host):
            """A gateway that lacks the provider also responds 503."""
            response = self.call(name, "/down", host)
            return response.status == 503 and response.headers["x-meshd-reason"] != "POLICY_UNAVAILABLE"
        for host in self.gateways:
            wait_until("the key is known", lambda: is_known(host), 30, 0.05)

    def call(self, name, path="/paid", host=None):
        return get(host or self.agent, path, f"X-API-Key: {self.keys[name]}")

    def usage(self, name):
        status, _, body = self.agent.http.call("GET", "/v1/mesh/api-usage")
        rows = json.loads(body)["Consumers"] if status == 200 else []
        return next((row for row in rows if row["Name"] == name), {})

    def await_count(self, name, count):
        wait_until(f"{count} requests of {name}", lambda: self.usage(name).get("Today") == count, 30, 0.1)

    def quota_findings(self, host):
        findings = json.loads(host.ctl("doctor", *host.place, "--json", check=False, timeout=90))["Findings"]
        return [(one["Level"], one["What"]) for one in findings if one["Check"] == "quotas"]


class OneGateway(Gateways):
    seconds_max = 90

    def steps(self):
        return [self.start, self.keys_and_headers, self.quota, self.rate_limit, self.restart,
                self.with_intentions, self.operations, self.invalid_requests_use_the_rate,
                self.invalid_queries, self.keys_are_not_recorded, self.a_grant_bypasses_the_checks,
                self.permissions]

    def start(self):
        self.agent.add_service_file("edge", GATEWAY)
        self.agent.add_service_file("web", WEB)
        self.agent.add_service_file("log", "log: {requests: 1}")
        self.agent.host.start([sys.executable, "-c", APPLICATION], "web")
        self.agent.be_first("allow")
        self.apply(ENTRIES)
        wait_until("the open route", lambda: get(self.agent, "/open").status == 200, 30, 0.05)
        response = get(self.agent, "/paid")
        expect(response.headers["x-meshd-reason"] == "POLICY_UNAVAILABLE", response)
        self.add_consumer("free")

    def keys_and_headers(self):
        for headers in ([], ["X-API-Key: wrong"], ["X-Meshd-Consumer: free"]):
            response = get(self.agent, "/paid", *headers)
            expect(response.status == 401 and "Key realm=" in response.headers["www-authenticate"], response)
        expect("X-API-Key header" in get(self.agent, "/paid").body, "the error does not name the header")
        forged = ["X-Meshd-Consumer: admin", "x_meshd_consumer: admin"]
        expect("admin" not in get(self.agent, "/open", *forged).body, "a forged consumer on the open route")
        body = get(self.agent, "/paid", f"X-API-Key: {self.keys['free']}", *forged).body
        expect("admin" not in body and json.loads(body)["x-meshd-consumer"] == "free", body)
        expect(self.keys["free"] not in self.call("free", "/hidden").body, "the key was forwarded")
        body = get(self.agent, f"/hidden?a=1&api_key={self.keys['free']}").body
        expect(json.loads(body)["target"] == "/hidden?a=1", body)
        self.await_count("free", 3)
        text = self.agent.ctl("explain", "edge", "edge:8080", "GET", "/paid", check=False)
        expect("API key of partners" in text and "401" in text, text)

    def quota(self):
        self.add_consumer("acme", "--daily", "60", "--monthly", "1000")
        headers = self.call("acme").headers
        expect((headers["ratelimit-limit"], headers["ratelimit-remaining"]) == ("60", "59"), headers)
        outcomes = load(self.agent, self.keys["acme"], 20, 4)
        expect(outcomes == {"200": 59, "QUOTA_EXCEEDED": 21}, outcomes)
        response = self.call("acme")
        expect(response.status == 429 and 0 < int(response.headers["retry-after"]) <= 86400, response)
        self.await_count("acme", 60)
        expect(self.usage("acme")["Remaining"] == 0, self.usage("acme"))
        expect("60/day, 1000/month" in self.agent.ctl("api", "usage"), "no limits in the table")

    def rate_limit(self):
        self.add_consumer("fast", "--rate", "1", "--burst", "3")
        began = time.monotonic()
        outcomes = load(self.agent, self.keys["fast"], 1, 40)
        expect(set(outcomes) == {"200", "RATE_LIMITED"}, outcomes)
        expect(outcomes["200"] <= 4 + time.monotonic() - began, outcomes)
        self.await_count("fast", outcomes["200"])
        wait_until("the rejections are counted",
                   lambda: self.usage("fast")["Traffic"]["RateLimited"] == outcomes["RATE_LIMITED"], 30, 0.1)

    def restart(self):
        expect(self.call("free").status == 200, "no response")
        expect(self.agent.daemon.stop(signal.SIGTERM, 40) == 0, "the daemon failed")
        self.agent.start_daemon("server")
        self.await_count("free", 4)
        wait_until("the gateway", lambda: get(self.agent, "/open").status == 200, 30, 0.05)
        expect(self.call("acme").status == 429, "the restart renewed the quota")
        self.agent.ctl("api", "limit", "partners", "acme", "--daily", "61")
        wait_until("the raised quota", lambda: self.call("acme").status == 200, 30, 0.05)
        expect(self.call("acme").status == 429, "more than the raised quota")

    def with_intentions(self):
        self.agent.ctl("intentions", "allow", "edge", "web", "--jwt", "partners")
        wait_until("the intention", lambda: get(self.agent, "/open").status == 401, 30, 0.05)
        seen = json.loads(self.call("free").body)
        expect(seen["x-meshd-consumer"] == "free" and "x-api-key" not in seen, seen)
        warnings = self.agent.http.json("/v1/mesh/api-usage")["Warnings"]
        expect(len(warnings) == 1 and "http-route/shop" in warnings[0], warnings)
        expect(("warning", warnings[0]) in self.quota_findings(self.agent), "doctor does not warn")

    def operations(self):
        path = Path(self.agent.host.path("pets.yaml"))
        path.write_text(DOCUMENT)
        self.agent.ctl("api", "import", str(path), "--name", "pets")
        self.apply(CONTRACT_ROUTE)
        wait_until("the contract", lambda: self.call("free", "/pets/1").status == 200, 30, 0.05)
        statuses = [self.call("free", target).status for target in ("/pets/2", "/pets/cat", "/pets/1/x")]
        expect(statuses == [200, 400, 404], statuses)

        def counted():
            rows = self.agent.http.json("/v1/mesh/api-usage", api="pets")["Operations"]
            return {row["Operation"]: [row["Traffic"][name] for name in ("Status2xx", "Status4xx", "Invalid")]
                    for row in rows} == {"getPet": [2, 1, 1], "": [0, 1, 1]}
        wait_until("traffic by operation", counted, 30, 0.1)
        self.await_count("free", 7)  # invalid requests use no quota
        page = self.agent.http.call("GET", "/metrics")[2].decode()
        expect('meshd_api_invalid_requests_total{api="pets",operation="getPet"} 1' in page, "no violation")
        expect('consumer="acme",result="quota_exceeded"} 2' in page, "no rejections in the metrics")
        self.agent.daemon.await_log("api=pets operation=getPet consumer=free")
        expect("getPet" in self.agent.ctl("api", "usage", "pets"), "no operation in the table")

    def invalid_requests_use_the_rate(self):
        began = time.monotonic()
        outcomes = load(self.agent, self.keys["fast"], 1, 40, "/pets/cat")
        expect(set(outcomes) == {"INVALID_REQUEST", "RATE_LIMITED"}, outcomes)
        expect(outcomes["INVALID_REQUEST"] <= 4 + time.monotonic() - began, outcomes)

    def invalid_queries(self):
        for query, status in (("since=2h", 400), ("api=none", 404), ("provider=none", 404)):
            expect(self.agent.http.call("GET", f"/v1/mesh/api-usage?{query}")[0] == status, query)

    def keys_are_not_recorded(self):
        key = self.keys["free"]
        statuses = [get(self.agent, f"/paid/query?api_key={key}").status,
                    get(self.agent, f"/paid/mistyped?api_key={key}x").status,
                    get(self.agent, f"/pets/invalid?api_key={key}").status,
                    get(self.agent, "/paid/wrong", f"X-API-Key: {key}x").status,
                    self.call("free", "/paid/header").status]
        expect(statuses == [200, 401, 400, 401, 200], statuses)
        for path in ("/paid/query", "/paid/mistyped", "/pets/invalid", "/paid/wrong", "/paid/header"):
            self.agent.daemon.await_log(f"path={path}")
        wait_until("the record of callers", lambda: "/paid/header" in self.agent.ctl("flows", "--json"), 90)
        places = {path: json.dumps(self.agent.http.json(path)).encode() for path in
                  ("/v1/mesh/flows", "/v1/mesh/history", "/v1/config/jwt-provider/partners")}
        places["the metrics"] = self.agent.http.call("GET", "/metrics")[2]
        places["the log"] = self.agent.daemon.log_text().encode()
        snapshot = Path(self.agent.host.path("mesh.snapshot"))
        self.agent.ctl("snapshot", "save", str(snapshot))
        places["a snapshot"] = snapshot.read_bytes()
        expect(hashlib.sha256(key.encode()).hexdigest().encode() in places["a snapshot"], "no hash is stored")
        leaks = [(name, place) for name, secret in self.keys.items() for place, content in places.items()
                 if secret.encode() in content]
        expect(not leaks, f"keys were recorded: {leaks}")

    def a_grant_bypasses_the_checks(self):
        """The intention requires a key, and the authorizer is down. The route's own key is still required."""
        def await_outcome(wanted, *headers):
            def outcome():
                response = get(self.agent, "/open", *headers)
                return response.headers.get("x-meshd-reason", response.status)
            wait_until(f"the outcome {wanted}", lambda: outcome() == wanted, 30, 0.05)
        key = f"X-API-Key: {self.keys['free']}"
        self.apply(AUTHORIZER)
        await_outcome("NO_AUTHORIZER", key)
        await_outcome("TOKEN_REQUIRED")
        self.agent.ctl("intentions", "allow", "edge", "web", "--for", "1h", "--why", "test")
        await_outcome(200)
        expect(get(self.agent, "/paid").status == 401, "the grant bypasses the gateway's key")
        self.agent.ctl("intentions", "revoke", "edge", "web")
        await_outcome("NO_AUTHORIZER", key)
        self.agent.ctl("config", "delete", "service-defaults", "web")

    def permissions(self):
        def put(path, body):
            return json.loads(self.agent.http.call("PUT", f"/v1/acl/{path}", body)[2])

        def read(token, query=""):
            return self.agent.http.call("GET", f"/v1/mesh/api-usage{query}", None, {"X-Consul-Token": token})
        self.agent.ctl("acl", "mode", "deny")
        put("policy", {"Name": "limits", "Rules": 'mesh = "write"'})
        for policy in ("limits", "builtin/global-read-only", "builtin/discovery"):
            token = put("token", {"Policies": [{"Name": policy}]})["SecretID"]
            wait_until("the token", lambda: read(token)[0] == 200, 30, 0.05)
            usage = json.loads(read(token)[2])
            hidden = policy == "builtin/discovery"
            expect(usage["Operations"] and ("acme" in json.dumps(usage)) != hidden, usage)
            expect(any("hidden" in warning for warning in usage["Warnings"]) == hidden, usage)
            expect(read(token, "?provider=partners")[0] == (403 if hidden else 200), policy)


class ThreeGateways(Gateways, Servers):
    seconds_max = 300
    QUOTA, ALLOWANCE, WAIT_SECONDS = 900, 10, 5

    def steps(self):
        return [self.start, self.overshoot, self.leader_change, self.shared_rate, self.outage, self.crash,
                self.replacement]

    def start(self):
        self.servers, self.gateways = self.hosts[:3], self.hosts[3:]
        self.servers[0].be_first("allow")
        token = self.servers[0].ctl("token", "join", "--server", "--uses", "2").strip()
        for host in self.servers[1:]:
            host.join(token)
            host.start_daemon("server")
        self.gateways[0].add_service_file("web", WEB)
        self.gateways[0].host.start([sys.executable, "-c", APPLICATION], "web")
        for host in self.gateways:
            host.add_service_file("edge", GATEWAY)
            host.enter(self.servers[0])
        self.voters(3)
        self.apply(ENTRIES)
        for host in self.gateways:
            wait_until("the open route", lambda: get(host, "/open").status == 200, 60, 0.1)

    def load_all(self, name, requests, meanwhile=lambda: None):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = [pool.submit(load, host, self.keys[name], 8, requests) for host in self.gateways]
            meanwhile()
            return sum((result.result() for result in results), collections.Counter())

    def check_bound(self, name, served, allowances=3):
        expect(self.QUOTA <= served <= self.QUOTA + allowances * self.ALLOWANCE, f"{name} got {served}")
        return f"{served} requests for a quota of {self.QUOTA}"

    def overshoot(self):
        self.add_consumer("steady", "--daily", str(self.QUOTA))
        outcomes = self.load_all("steady", 50)
        expect(set(outcomes) == {"200", "QUOTA_EXCEEDED"}, outcomes)
        self.await_count("steady", outcomes["200"])
        return self.check_bound("steady", outcomes["200"])

    def leader_change(self):
        self.add_consumer("election", "--monthly", str(self.QUOTA))
        leader, killed_at = self.leader(), []

        def kill_leader():
            wait_until("some traffic", lambda: self.usage("election").get("Today", 0) > 50, 60, 0.02)
            killed_at.append(time.monotonic())
            leader.kill()
        outcomes = self.load_all("election", 50, kill_leader)
        # Requests wait for the new leader, but an election can outlast their limit.
        if time.monotonic() - killed_at[0] >= self.WAIT_SECONDS:
            del outcomes["POLICY_UNAVAILABLE"]
        expect(set(outcomes) <= {"200", "QUOTA_EXCEEDED"}, outcomes)
        self.await_count("election", outcomes["200"])
        leader.start_daemon("server")
        self.voters(3)
        outcomes += self.load_all("election", max(self.QUOTA - outcomes["200"], 0) // (3 * 8) + 3)
        expect(set(outcomes) == {"200", "QUOTA_EXCEEDED"}, outcomes)
        self.await_count("election", outcomes["200"])
        return self.check_bound("election", outcomes["200"])

    def shared_rate(self):
        self.add_consumer("fast", "--rate", "20")
        began = time.monotonic()
        outcomes = self.load_all("fast", 100)
        took = time.monotonic() - began
        expect(set(outcomes) == {"200", "RATE_LIMITED"} and outcomes["200"] <= 20 * took + 30, outcomes)
        return f"{outcomes['200']} requests in {took:.1f} s at 20 per second"

    def outage(self):
        self.add_consumer("outage", "--daily", "100000", "--allowance", str(self.ALLOWANCE))
        self.add_consumer("free")
        self.await_count("outage", 0)
        for host in self.servers:
            host.kill()
        outcomes = self.load_all("outage", 3)
        expect(set(outcomes) == {"200", "POLICY_UNAVAILABLE"}, outcomes)
        expect(3 * self.ALLOWANCE - 3 <= outcomes["200"] <= 3 * self.ALLOWANCE + 3, outcomes)
        expect(self.load_all("free", 3) == {"200": 72}, "a consumer without a quota was disturbed")
        expect(self.call("steady").status == 429, "a used quota was forgotten")
        findings = self.quota_findings(self.agent)
        expect([level for level, _ in findings] == ["error"], findings)
        for host in self.servers:
            host.start_daemon("server")
        self.await_count("outage", outcomes["200"])
        self.await_count("free", 72)
        expect(self.call("outage").status == 200, "no recovery")
        wait_until("doctor is content", lambda: self.quota_findings(self.agent)[0][0] == "ok", 60, 0.5)

    def crash(self):
        self.add_consumer("crash", "--daily", str(self.QUOTA))
        served = load(self.agent, self.keys["crash"], 1, 104)["200"]
        self.agent.kill()
        self.agent.start_daemon("agent")
        wait_until("the gateway", lambda: get(self.agent, "/open").status == 200, 60, 0.1)
        expect(self.call("steady").status == 429, "the restart renewed a quota")
        expect(served - self.ALLOWANCE <= self.usage("crash")["Today"] <= served, self.usage("crash"))
        return self.check_bound("crash", served + self.load_all("crash", 50)["200"], 4)

    def replacement(self):
        """Every request that the old or the new process serves is counted once."""
        self.add_consumer("upgrade", "--daily", "100000")
        replaced = threading.Event()

        def keep_calling():
            outcomes = collections.Counter()
            while not replaced.is_set():
                outcomes += load(self.agent, self.keys["upgrade"], 4, 100)
            return outcomes
        with concurrent.futures.ThreadPoolExecutor() as pool:
            calling = pool.submit(keep_calling)
            try:
                wait_until("some traffic", lambda: self.usage("upgrade").get("Today"), 60, 0.02)
                self.agent.ctl("restart", timeout=180)
            finally:
                replaced.set()
        pid = self.agent.ctl_json("restart", "--status")["Main"]["PID"]
        successor = Adopted(pid, self.agent.daemon.process.stdout)
        try:
            served = calling.result()["200"]
            expect(calling.result() == {"200": served}, calling.result())
            self.await_count("upgrade", served)
        finally:
            successor.stop()
        return f"{served} requests"


become_subreaper()
if sys.argv[2:] == ["cluster"]:
    run_steps("quotas", 6, ThreeGateways)
else:
    run_steps("usage", 1, OneGateway)
