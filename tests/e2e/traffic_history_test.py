#!/usr/bin/env python3
"""The traffic history and open problems through elections and restarts, on three servers and an agent.

    traffic_history_test.py BUILD-FOLDER servers|agent

`servers` fails, restarts, empties and adds servers. `agent` restarts the agent and cuts it off from them.
"""

import shutil
import sys
import time
from pathlib import Path

from echo_clients import eventually
from harness import Failed, expect, wait_until
from manager import Adopted, Manager, become_subreaper
from mesh import MeshHost, Servers, run_steps

PORTS = {"api": 8001, "broken": 8002, "late": 8003, "counted": 8004}

# Each service responds with the status in the request's path.
BACKEND = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(int(self.path[1:]))
        self.send_header("Content-Length", "0")
        self.end_headers()
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""

CALLER = """
import sys, time, urllib.request
for _ in range(5000):
    try:
        urllib.request.urlopen(sys.argv[1], timeout=2).close()
    except OSError:
        pass
    time.sleep(0.2)
"""


class History(Servers):
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.agent, self.servers, self.spares = self.hosts[0], self.hosts[1:4], self.hosts[4:]

    def add_server(self, host):
        host.join(self.servers[0].ctl("token", "join", "--server").strip())
        host.start_daemon("server")

    def start(self):
        self.servers[0].be_first("allow")
        for host in self.servers[1:]:
            self.add_server(host)
        for name, port in PORTS.items():
            self.agent.add_service_file(name, f"services: [{{name: {name}, port: {port}, protocol: http}}]")
            self.agent.host.start(["python3", "-c", BACKEND, str(port)], name)
        self.agent.enter(self.servers[0])
        self.voters(3)
        self.await_proxy()
        self.keep_calling("api", 200)

    def await_proxy(self):
        eventually("the proxy serves", lambda: self.agent.curl("http://api.mesh/200", check=False)[0] == 0)

    def keep_calling(self, service, status):
        self.agent.host.start(["python3", "-c", CALLER, f"http://{service}.mesh/{status}"], f"to-{service}")

    def history(self, **query):
        def read():
            try:
                return self.agent.http.json("/v1/mesh/traffic/history", **query)
            except Failed:
                return None
        return eventually("the leader serves the history", read)

    def problems(self, host=None):
        return (host or self.agent).http.json("/v1/mesh/problems")

    def await_problems(self, what, holds, host=None):
        def probe():
            found = self.problems(host)
            return holds(found) and found
        return wait_until(what, probe, 90, pause=0.2)


def problem_of(found, service):
    return next((problem for problem in found["Problems"] if problem.get("Service") == service), None)


def is_complete(found):
    return not found["Stale"] and not found["UnreportedNodes"]


class ServerFaults(History):
    def steps(self):
        return [self.start, self.open_a_problem, self.election, self.restart_of_all_servers,
                self.emptied_server, self.new_server, self.missing_data_is_never_zero]

    def recorded(self):
        """The period before the first fault."""
        return self.history(by="status", **{"from": self.period[0], "to": self.period[1]})

    def expect_survival(self):
        found = self.await_problems("the list is complete", is_complete)
        problem = problem_of(found, "broken")
        expect(problem, f"the problem is gone: {found}")
        for key in ("ID", "Since"):
            expect(problem[key] == self.problem[key], f"{key} was {self.problem[key]}: {problem}")
        expect(self.recorded() == self.before, f"{self.recorded()} instead of {self.before}")
        return f"{len(self.before['Series'])} steps, and the problem since {problem['Since']}"

    def open_a_problem(self):
        self.keep_calling("broken", 500)
        found = self.await_problems("a problem opens", lambda found: problem_of(found, "broken"))
        self.problem = problem_of(found, "broken")
        history = self.history()
        self.period = history["From"], history["To"]
        self.first_call = next(point["Time"] for point in history["Series"] if point["Calls"])
        self.before = self.recorded()
        expect({"200", "500"} <= {group["Name"] for group in self.before["Groups"]}, self.before)
        for host in self.servers:
            self.await_copy(host)

    def await_copy(self, host):
        def files(server):
            return {path.name for path in Path(server.host.path("data", "traffic")).glob("*")}
        wanted = files(self.leader())
        eventually(f"{host.name} has the leader's steps", lambda: wanted <= files(host))

    def election(self):
        old = self.leader()
        old.kill()
        self.await_new_step()
        outcome = self.expect_survival()
        old.start_daemon("server")
        self.voters(3)
        return outcome

    def await_new_step(self):
        last = self.history()["To"]
        eventually("the leader closes a step", lambda: self.history()["To"] > last)

    def restart_of_all_servers(self):
        for host in self.servers:
            host.daemon.stop(seconds=40)
        self.keep_calling("late", 500)
        time.sleep(12)  # so that no leader closes one of the steps
        for host in self.servers:
            host.start_daemon("server")
        found = self.await_problems("the list is complete", is_complete)
        outcome = self.expect_survival()
        expect(self.history()["Gaps"][-1]["From"] >= self.period[1], "the restart left no gap")
        expect(problem_of(found, "late"), f"a complete list lacks the outage that began meanwhile: {found}")
        return outcome

    def expect_catch_up(self, host):
        self.await_copy(host)
        # The host pulls the history over its own connection, possibly before the leader has reconnected.
        leader = self.leader()
        leader.http.put("/v1/kv/catch-up", host.name)
        eventually(f"{host.name} acknowledges a new entry", lambda: any(
            row["Name"] == host.name and row["Lag"] == 0 for row in self.cluster(leader)["Servers"]))
        leader.ctl("cluster", "transfer", host.name)
        eventually(f"{host.name} leads", lambda: self.leader() is host)
        self.await_new_step()
        return self.expect_survival()

    def emptied_server(self):
        leader = self.leader()
        host = next(host for host in self.servers if host is not leader)
        host.daemon.stop(seconds=40)
        shutil.rmtree(host.host.path("data", "traffic"))
        host.start_daemon("server")
        self.voters(3)
        return self.expect_catch_up(host)

    def new_server(self):
        self.add_server(self.spares[0])
        eventually("it votes", lambda: self.roles().get(self.spares[0].name) == "voter")
        return self.expect_catch_up(self.spares[0])

    def missing_data_is_never_zero(self):
        history = self.history(destination="api")
        rates = [point["Calls"] for point in history["Series"] if point["Time"] > self.first_call]
        expect(min(rates) > 0, f"a step shows no calls: {history}")
        return f"{len(rates)} steps and {len(history['Gaps'])} gaps"


class AgentFaults(History):
    def __init__(self, network, programs):
        super().__init__(network, programs)
        become_subreaper()
        self.manager = Manager(self.agent)

    def steps(self):
        return [self.start, self.warm_up, self.hot_restart, self.graceful_replacement, self.stop,
                self.blocked_rpc_port]

    def warm_up(self):
        """Within 20 s of an election, a restart turns its step into a gap."""
        wait_until("three recorded steps", lambda: len(self.history()["Series"]) >= 3, 90, pause=1)

    def count(self):
        history = self.history(destination="counted")
        return round(history["Total"]["Calls"] * history["StepSeconds"] * len(history["Series"]))

    def expect_calls_survive(self, restart):
        self.await_problems("the list is complete", is_complete)
        expected = self.count() + 7
        for _ in range(7):
            self.agent.curl("http://counted.mesh/200")
        restart()
        self.await_proxy()
        wait_until("the calls before the restart are counted", lambda: self.count() >= expected, 30, 0.2)
        expect(self.count() == expected, f"{self.count()} calls instead of {expected}")

    def hot_restart(self):
        self.expect_calls_survive(self.manager.replace)

    def graceful_replacement(self):
        def replace():
            old = self.agent.daemon.process
            self.agent.daemon.process = Adopted(self.agent.ctl_json("restart")["Main"]["PID"], old.stdout)
            old.wait(30)
        self.expect_calls_survive(replace)

    def stop(self):
        def stop_and_start():
            self.agent.daemon.stop(seconds=40)
            self.agent.start_daemon("agent")
        self.expect_calls_survive(stop_and_start)

    def blocked_rpc_port(self):
        server = self.servers[0]
        self.await_problems("the list is complete", is_complete)
        self.agent.host.run(["nft", "table inet cut { chain out { type filter hook output priority 0; "
                                    "tcp dport 8300 drop; }; }"])
        try:
            self.await_problems("the agent is listed",
                                lambda found: found["UnreportedNodes"] == [self.agent.name], server)
            expect(server.members()[self.agent.name] == 1, f"the agent is not alive: {server.members()}")
            expect(not server.http.json("/v1/mesh/summary")["TrafficKnown"], "the traffic counts as known")
            expect(self.agent.name in server.ctl("problems", check=False), "meshctl does not name the agent")
        finally:
            self.agent.host.run(["nft", "delete table inet cut"])
        self.await_problems("the agent reports again", is_complete, server)


if __name__ == "__main__":
    count, test = {"servers": (5, ServerFaults), "agent": (4, AgentFaults)}[sys.argv[2]]
    run_steps("history", count, test, independent=True)
