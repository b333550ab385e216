#!/usr/bin/env python3
"""Drains from other hosts, `meshctl status`, and commands on a host that does not run the service.

    drain_test.py BUILD-FOLDER
"""

import json
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from deadlines import scaled
from deployments_test import WEB_USER, Shop
from echo_clients import OpenConnection, eventually
from harness import PYTHON, expect, wait_until
from manager import Adopted, become_subreaper
from mesh import ECHO, run_steps

ROUTER = "{kind: service-router, name: orders, routes: [{destination: {timeout: 1s, retries: 2}}]}"
# Python's server returns 404 for a missing file, and 501 for a POST.
FAILING_CALLS = """while sleep 0.1; do
  curl -s -o /dev/null http://files.mesh:8081/missing; curl -s -o /dev/null -XPOST http://files.mesh:8081/
done"""


def ctl(host, *words, status=0):
    """Returns standard output and standard error."""
    command = [host.programs.meshctl, *words, "--address", host.socket]
    got, out, error = host.host.run(command, timeout=60, check=False)
    expect(got == status, f"meshctl {' '.join(words)} exited with {got}, not {status}: {out}{error}")
    return out + error


def shows(text, *parts):
    expect(all(part in text for part in parts), f"{parts} are not all in: {text}")


class Drains(Shop):
    def steps(self):
        return [self.start, self.choosing_an_instance, self.last_healthy_instance, self.concurrent_drains,
                self.last_of_a_subset, self.permissions_and_history, self.open_connections,
                self.broken_version, self.restart_while_drained, self.calls_of_a_replaced_agent,
                self.remote_logs, self.tap_from_anywhere,
                self.unknown_names_and_hints, self.failing_calls, self.unreachable_host, self.no_servers]

    def token(self, name, rules):
        self.a.http.put("/v1/acl/policy", {"Name": name, "Rules": rules})
        token = self.a.ctl_json("acl", "token", "create", "--policy", name)
        file = self.folder / f"{name}.token"
        file.touch(0o600)
        file.write_text(token["SecretID"])
        self.a.ctl("rollout", "--wait")
        return ("--secret-file", str(file)), token["AccessorID"]

    def restore(self):
        for host in (self.b, self.c):
            ctl(self.a, "undrain", "--node", host.name)
            ctl(self.a, "undrain", "orders", "--node", host.name)
        expect(self.healthy() == [self.b.name, self.c.name], self.healthy())

    def install(self, version):
        with self.shell() as shell:
            expect(shell.execute(f"./install host-b {version}")[0] == 0, "the installation failed")

    def status(self):
        return json.loads(self.a.ctl("status", "--json", check=False))

    def choosing_an_instance(self):
        shows(ctl(self.a, "drain", "orders", status=2), "orders --node host-b", "orders --node host-c")
        shows(ctl(self.a, "drain", "ordres", status=3), "did you mean 'orders'")
        shows(ctl(self.a, "drain", "host-b", status=3), "use --node host-b")
        shows(ctl(self.a, "drain", "orders", "--host", "host-b", "--dry-run"), "nothing was changed")
        expect(not self.b.http.json("/v1/mesh/drain?service=orders")["Drained"], "the preview drained it")
        ctl(self.a, "undrain", "orders", "--node", "host-b", "--yes")
        ctl(self.a, "drain", "orders", "--node", "host-x", status=3)
        for words in ([], ["", "--node", "host-b"], ["orders", "--node", ""]):
            ctl(self.a, "drain", *words, status=2)
        shows(ctl(self.a, "maint", "--enable", "--service", "orders", status=3), "--node host-b")
        expect(len(self.healthy()) == 2, "a rejected command drained an instance")
        shows(ctl(self.b, "drain", "--service", "orders", "--no-wait"), "orders on host-b")
        shows(ctl(self.a, "maint", "--node", "host-b"), "service", "orders")
        ctl(self.a, "maint", "--disable", "--service", "orders", "--node", "host-b")
        expect(len(self.healthy()) == 2, "maint --disable --node had no effect")

    def last_healthy_instance(self):
        ctl(self.a, "drain", "--node", "host-b")
        eventually("planned maintenance is healthy", lambda: self.status()["Status"] == "healthy")
        shows(ctl(self.a, "status"), "1/2, 1 drained", "host-b  drained", "leader",
              self.a.ctl_json("members")[0]["Tags"]["meshd_version"])
        shows(ctl(self.a, "explain", "web", "orders"), "host-b: is drained", "meshctl undrain --node host-b")
        shows(ctl(self.a, "undrain", "orders", "--node", "host-b", status=1), "its host is drained")
        for target in (["orders"], []):
            shows(ctl(self.a, "drain", *target, "--node", "host-c", status=1), "remain for orders", "--yes")
        expect(self.a.http.call("POST", "/v1/mesh/drain?node=host-c")[0] == 409, "the API does not check")
        expect(self.call(), "the last instance was drained")
        ctl(self.a, "drain", "orders", "--node", "host-c", "--yes", "--no-wait")
        shows(ctl(self.a, "status", status=1), "dc1: critical")
        self.a.ctl("rollout", "--wait")
        explanation = ctl(self.a, "explain", "web", "orders", status=1)
        shows(explanation, "meshctl undrain orders --node host-c")
        expect("--state critical" not in explanation, explanation)
        self.restore()

    def concurrent_drains(self):
        def drain(host):
            return host.http.call("POST", "/v1/mesh/drain?service=orders")[0]
        for _ in range(3):
            with ThreadPoolExecutor() as pool:
                statuses = list(pool.map(drain, (self.b, self.c)))
            expect(409 in statuses, statuses)
            eventually("an instance remains", self.healthy)
            self.restore()

    def last_of_a_subset(self):
        self.a.http.put("/v1/config", {"Kind": "service-resolver", "Name": "orders",
                                       "Subsets": {"blue": {"Filter": 'Node.Node == "host-b"'}}})
        self.a.ctl("rollout", "--wait")
        shows(ctl(self.a, "drain", "orders", "--node", "host-b", status=1), "remain for blue.orders")
        ctl(self.a, "config", "delete", "service-resolver", "orders")
        self.a.ctl("rollout", "--wait")

    def permissions_and_history(self):
        owner, accessor = self.token("owner", 'service "orders" { policy = "write" }')
        other, _ = self.token("other", 'service "web" { policy = "write" }')
        drain = ("drain", "orders", "--node", "host-b", "--no-wait")
        ctl(self.c, *drain, status=4)  # root, but not on a server
        ctl(self.c, *drain, *other, status=4)
        ctl(self.c, "drain", "--node", "host-b", *owner, status=4)
        expect(len(self.healthy()) == 2, "a denied drain had an effect")
        ctl(self.c, *drain, "--why", "a test", *owner)
        ctl(self.c, "undrain", "orders", "--node", "host-b", *other, status=4)
        ctl(self.c, "undrain", "orders", "--node", "host-b", *owner)
        entries = self.a.ctl_json("history", "--service", "orders", "--kind", "check")["Entries"]
        mine = [entry for entry in entries if f"token {accessor} from host-c" in entry["By"]]
        expect(len(mine) == 2 and "a test" in json.dumps(mine), entries[-2:])
        shows(ctl(self.c, "status", *owner, status=9), "ACLs hide")
        eventually("the guide's check works for a team", lambda: self.c.host.run(
            [self.c.programs.meshctl, "problems", "orders", *owner, "--address", self.c.socket],
            check=False)[0] == 0)
        return mine[0]["By"]

    def open_connections(self):
        self.b.host.start(["python3", "-c", ECHO, "127.0.0.1", "5432"], "db")
        self.b.http.put("/v1/agent/service/register", {"ID": "db-1", "Name": "db", "Port": 5432})
        self.a.ctl("intentions", "allow", "web", "db")
        self.a.ctl("rollout", "--wait")
        eventually("db has an address", lambda: self.a.dig("db.mesh"))
        connection = OpenConnection(self.a, "db", 5432, WEB_USER)
        drain = ("drain", "db-1", "--yes")
        shows(ctl(self.a, *drain, "--timeout", "1s", status=6), "db-1 on host-b", "connections: 1",
              "web on host-a (1 open)", "agent:read")
        expect(connection.works(), "the drain cut a connection")
        connection.process.terminate()
        connection.process.communicate()
        shows(ctl(self.a, *drain), "is drained")
        self.b.http.put("/v1/agent/service/deregister/db-1")

    def broken_version(self):
        ctl(self.a, "drain", "orders", "--node", "host-b", "--no-wait")
        self.install("broken")
        shows(ctl(self.a, "undrain", "orders", "--node", "host-b", "--timeout", "1s", status=6), "still fail")
        expect(self.healthy() == [self.c.name], "the broken version gets calls")
        expect(self.status()["Status"] in ("warning", "critical"), self.status())
        self.install("v1")
        self.restore()

    def restart_while_drained(self):
        ctl(self.a, "drain", "orders", "--node", "host-b", "--no-wait")
        self.b.kill()
        self.b.start_daemon("agent")
        path = "/v1/mesh/drain?service=orders&node=host-b"
        eventually("host-b is back", lambda: self.a.http.call("GET", path)[0] == 200)
        expect(self.a.http.json(path)["Drained"] and self.healthy() == [self.c.name], "the drain was lost")
        self.restore()

    def calls_of_a_replaced_agent(self):
        path = "/v1/mesh/drain?service=orders"
        ctl(self.a, "drain", "orders", "--node", "host-c")
        call = self.a.host.start(["curl", "-sS", "-XPOST", "http://orders.mesh/600"], "slow", user=WEB_USER)
        eventually("the call arrives", lambda: self.b.http.json(path)["Requests"] == 1)
        ctl(self.a, "undrain", "orders", "--node", "host-c")
        old = self.b.daemon.process
        self.b.daemon.process = Adopted(self.b.ctl_json("restart")["Main"]["PID"], old.stdout)
        shows(ctl(self.b, "drain", "orders", "--timeout", "3s", status=6), "requests: 1", "web on host-a")
        self.install("v1")  # ends the call
        call.process.wait(scaled(30))
        ctl(self.b, "drain", "orders")
        old.wait(scaled(30))
        self.restore()

    def remote_logs(self):
        def provoke():
            return self.b.http.call("PUT", "/v1/agent/maintenance?enable=true", None,
                                    {"X-Consul-Token": "anonymous"})[0] == 403
        with ThreadPoolExecutor() as pool:
            logs = pool.submit(ctl, self.a, "logs", "--node", "host-b", "--timeout", "3s", status=6)
            eventually("the stream ends", lambda: provoke() and logs.done())
        shows(logs.result(), "request refused", "host-b", "the time limit of 3s ended the stream")
        ctl(self.c, "logs", "--node", "host-b", status=4)

    def tap(self, host, *words):
        with ThreadPoolExecutor() as pool:
            tap = pool.submit(host.ctl, "tap", "--json", "--limit", "20", *words)
            calls = iter(range(10**6))
            eventually("the tap finishes", lambda: self.call(next(calls)) and tap.done())
        return [json.loads(line) for line in tap.result().splitlines()]

    def tap_from_anywhere(self):
        events = self.tap(self.a, "--service", "orders")
        expect({event["Node"] for event in events} >= {"host-b", "host-c"}, events)
        paths = [event["Path"] for event in events[-8:]]
        expect(len(set(paths)) == len(paths), f"requests appear twice: {events}")
        nodes = {event["Node"] for event in self.tap(self.b, "--to", "orders")}
        expect(nodes == {"host-b"}, f"root on an agent, without a token, tapped {nodes}")

    def unknown_names_and_hints(self):
        shows(ctl(self.a, "problems", "--service", "ordres", status=3), "did you mean 'orders'")
        shows(ctl(self.a, "flows", "--service", "ordres"), "did you mean 'orders'")
        ctl(self.a, "problems", "--service", "web")
        shows(ctl(self.a, "history", "--service", "ordres"), "did you mean 'orders'")
        shows(ctl(self.a, "history", "host-b"), "use --node host-b")
        for command in (["services", "show"], ["health"]):
            shows(ctl(self.a, *command, "ordres", status=3), "did you mean 'orders'")
        checks = self.a.ctl_json("health", "orders")
        expect({check["ServiceName"] for check in checks} == {"", "orders"}, checks)
        ctl(self.a, "traffic", "--by", "node")
        shows(ctl(self.a, "services", "show", "orders"), "Address to dial: orders.mesh:8080")
        self.a.ctl("intentions", "allow", "reports", "orders", "--path", "/reports")
        check = ("intentions", "check", "reports", "orders")
        shows(ctl(self.a, *check, status=4), "depends on the request")
        decision = json.loads(ctl(self.a, *check, "--json", status=4))
        expect(decision["Allowed"] is False and decision["DependsOnRequest"], decision)
        self.a.ctl("intentions", "deny", "reports", "orders", "--path", "/reports", "--replace")
        shows(ctl(self.a, *check, status=4), "denied")
        file = Path(self.a.host.path("router.yaml"))
        file.write_text(ROUTER)
        shows(ctl(self.a, "apply", "-f", str(file), "--dry-run", status=2), "request_timeout", "num_retries")

    def failing_calls(self):
        self.b.host.start([PYTHON, "-m", "http.server", "-b", "127.0.0.1", "8081"], "files")
        self.b.http.put("/v1/agent/service/register", {"Name": "files", "Port": 8081})
        self.a.http.put("/v1/config", {"Kind": "service-defaults", "Name": "files", "Protocol": "http"})
        self.a.ctl("intentions", "allow", "web", "files")
        self.a.ctl("rollout", "--wait")
        load = self.a.host.start(["sh", "-c", FAILING_CALLS], "calls", user=WEB_USER)
        wait_until("a problem", lambda: self.a.http.json("/v1/mesh/problems?service=files")["Problems"], 90)
        findings = self.a.ctl_json("explain", "web", "files")["Findings"]
        expect([one["Level"] for one in findings if one["Check"] == "problems"] == ["warning"], findings)
        shows(ctl(self.a, "services", "list"), "see 'meshctl problems'")
        shows(ctl(self.a, "traffic", "files", "--by", "instance"), "4XX")
        groups = self.a.ctl_json("traffic", "files", "--by", "node")["Groups"]
        expect(groups[0]["Name"] == "host-b" and groups[0]["ClientErrors"] > 0, groups)
        load.process.terminate()
        self.b.http.put("/v1/agent/service/deregister/files")

    def unreachable_host(self):
        self.c.daemon.stop(signal.SIGTERM, 40)
        shows(ctl(self.a, "drain", "orders", "--node", "host-c", status=5), "cannot reach node host-c")
        eventually("the status shows it", lambda: self.status()["Status"] in ("warning", "critical"))

    def no_servers(self):
        self.a.daemon.stop(signal.SIGTERM, 40)
        eventually("host-b disconnects", lambda: not self.b.http.json("/v1/mesh/changes")["Connected"])
        shows(ctl(self.b, "status", status=1), "dc1: critical")
        shows(ctl(self.b, "drain", "orders", "--yes", "--timeout", "1s", status=6), "not received")


if __name__ == "__main__":
    become_subreaper()
    run_steps("host", 3, Drains, independent=True)
