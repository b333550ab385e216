#!/usr/bin/env python3
"""Three servers and an agent: join by server token, the leader killed, a majority gone, servers that leave.

    cluster_test.py BUILD-FOLDER [flood]

The part 'flood' requires that no election happens, so it must not share the machine with other tests.
"""

import base64
import glob
import json
import os
import shutil
import signal
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from deadlines import dig_timeout  # noqa: E402
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, Servers, run_steps  # noqa: E402

GAP_SECONDS_MAX = 10.0  # a machine that is busy with something else; the figure is told


class ThreeServers(Servers):
    def __init__(self, network, programs):
        *self.hosts, self.guest = [MeshHost(host, programs) for host in network.hosts]
        self.servers = self.hosts[:3]
        self.agent = self.hosts[3]

    # --- what people and programs ask

    def put(self, key, value, at=None):
        status, _, body = (at or self.agent).http.call("PUT", f"/v1/kv/{key}", value)
        return status, body.decode().strip()

    def get(self, key, at=None, query=""):
        status, _, body = (at or self.agent).http.call("GET", f"/v1/kv/{key}{query}")
        return status, base64.b64decode(json.loads(body)[0]["Value"]).decode() if status == 200 else body

    # --- steps

    def init(self):
        first = self.servers[0]
        first.init(default="allow")
        first.start_daemon("server")
        self.voters(1, first)
        return f"{first.name} is a cluster of one"

    def join(self):
        token = self.servers[0].ctl("token", "join", "--server", "--uses", "2").strip()
        for host in self.servers[1:]:
            joined = host.join(token)
            expect(joined["Kind"] == "server", f"joined {joined}")
            for name in ("server.json", "ca.key"):
                mode = os.stat(host.host.path("data", name)).st_mode & 0o777
                expect(name != "ca.key" or mode == 0o600, f"{name} has mode {mode:o}")
            host.start_daemon("server")
        roles = self.voters(3, self.servers[0])
        status, _, peers = self.servers[1].http.call("GET", "/v1/status/peers")
        expect(status == 200 and len(json.loads(peers)) == 3, f"peers: {status} {peers}")
        status, _, body = self.servers[2].http.call("GET", "/v1/operator/raft/configuration")
        listed = json.loads(body)["Servers"]
        expect(len(listed) == 3 and all(each["Voter"] for each in listed), f"raft configuration: {status} {body}")
        return "two hosts joined with one server token: " + ", ".join(f"{name} {role}" for name, role in sorted(roles.items()))

    def refused_join(self):
        """A server cannot join again as an agent. Repeating the same kind of join succeeds (join_test.py)."""
        token = self.servers[0].ctl("token", "join").strip()
        path = self.servers[1].host.path("again")
        with open(path, "w") as out:
            out.write(token)
        status, _, err = self.servers[1].host.run(
            [self.servers[1].programs.meshctl, "join", "--no-start", "--token-file", path, *self.servers[1].place], check=False)
        expect(status != 0 and err.count("\n") == 1 and "meshctl leave" in err, f"{status}: {err}")
        return err.strip()

    def agent_joins(self):
        self.agent.join(self.servers[0].ctl("token", "join").strip())
        self.agent.add_service_file("web", "services:\n  - {name: web, port: 8080}\n")
        self.agent.start_daemon("agent")
        wait_until("the agent knows three servers", lambda: len(self.node_record(self.agent)["servers"]) == 3)
        wait_until("web in DNS", lambda: self.srv(self.servers[2]), 10)
        for at in self.hosts:
            expect(self.put("k", f"by {at.name}", at)[0] == 200, f"a write at {at.name}")
            expect(self.get("k")[1] == f"by {at.name}", "another value")
        return "the agent keeps three addresses on disk; a write through each host is read through the agent"

    @staticmethod
    def node_record(host):
        with open(host.host.path("data", "node.json")) as text:
            return json.load(text)

    @staticmethod
    def srv(host):
        _, out, _ = host.host.run(["dig", "@127.0.0.1", "-p", "8600", "+tries=1", dig_timeout(2), "+short", "web.service.mesh", "SRV"],
                                  check=False)
        return out.strip()

    def tokens_are_guessed(self):
        """A real token with other secrets, from 80 addresses: agents notice nothing, and who has a right token gets in."""
        leader = self.leader()
        guest = self.guest.host
        sources = [f"10.77.0.{number}" for number in range(101, 181)]
        for source in sources:
            guest.run(["ip", "addr", "add", f"{source}/24", "dev", "eth0"])
        with open(guest.path("guessed"), "w") as out:
            out.write(self.servers[0].ctl("token", "join").strip())
        right = self.servers[0].ctl("token", "join").strip()
        flood = guest.start([os.path.join(sys.argv[1], "tests", "join_flood"), guest.path("guessed"), "60", "100", *sources], "flood")
        wait_until("guesses are refused", self.guesses_refused, 30, pause=0.1)
        began = time.monotonic()
        self.guest.join(right)
        joined = time.monotonic() - began
        writes = [self.timed_put() for _ in range(50)]
        flood.stop(signal.SIGKILL)
        expect(self.leader() is leader, "the flood made another leader")
        return f"joined in {joined:.1f} s; of 50 writes through the agent the slowest took {1000 * max(writes):.0f} ms; {leader.name} leads on"

    def guesses_refused(self):
        return any(b'{call="join",result="wrong_secret"}' in host.http.call("GET", "/metrics")[2] for host in self.servers)

    def timed_put(self):
        began = time.monotonic()
        expect(self.put("calm", "x")[0] == 200, "a write through the agent")
        return time.monotonic() - began

    def leader_dies(self):
        leader = self.leader()
        self.put("last", "acknowledged before")
        leader.daemon.stop(signal.SIGKILL)
        began = time.monotonic()
        wait_until("writes resume", lambda: self.put("gap", "after")[0] == 200, GAP_SECONDS_MAX, pause=0.01)
        gap = time.monotonic() - began
        expect(self.get("last")[1] == "acknowledged before", "an acknowledged write is lost")
        successor = self.leader()
        expect(successor is not leader, "the dead one leads")
        self.killed = leader
        return f"{leader.name} killed: {successor.name} leads, the next write took {gap * 1000:.0f} ms"

    def killed_returns(self):
        self.killed.start_daemon("server")
        self.voters(3)
        wait_until("the killed one has everything", lambda: self.get("gap", self.killed, "?stale")[1] == "after", 10)
        wait_until("nobody lags", lambda: all(s["Lag"] == 0 for s in self.cluster()["Servers"]), 10)
        return f"{self.killed.name} is back, votes, and has what was written without it"

    def majority_gone(self):
        keep = self.servers[2]
        for host in self.servers[:2]:
            host.daemon.stop(seconds=40)
        status, body = self.put("nobody", "x", keep)
        expect(status == 500 and "leader" in body, f"a write without a majority: {status} {body}")
        expect(self.get("gap", keep, "?stale")[1] == "after", "a stale read")
        expect(self.srv(keep) and self.srv(self.agent), "DNS without a majority")
        return f"one of three left: a write is refused ({status}: {body}), stale reads and DNS answer"

    def majority_back(self):
        for host in self.servers[:2]:
            host.start_daemon("server")
        wait_until("writes again", lambda: self.put("back", "again")[0] == 200, 20)
        self.voters(3)
        for at in self.hosts:
            wait_until(f"{at.name} agrees", lambda at=at: self.get("back", at)[1] == "again", 10)
        return "the others are back: writes work and all agree"

    def damaged_start(self):
        """A server whose files are damaged ends its start with one line; nothing is removed. Then the files come back. Its
        tables alone it replaces by itself."""
        host = next(host for host in self.servers if host is not self.leader())
        host.daemon.stop(seconds=40)
        data, kept = host.host.path("data"), host.host.path("kept")
        shutil.copytree(data, kept)
        told = []
        for name, damage in [("raft/synced", os.remove), ("server.json", lambda path: os.truncate(path, 7)),
                             ("node.json", lambda path: os.truncate(path, 7)), ("raft/*", lambda path: os.truncate(path, 9))]:
            for path in glob.glob(os.path.join(data, name)):
                damage(path)
            status, _, err = host.host.run([host.programs.meshd, "server", *host.place], check=False, user=host.user)
            lines = [line for line in err.split("\n") if line.startswith("meshd: ")]
            expect(status == 1 and len(lines) == 1 and "cluster remove" in lines[0] and data in lines[0], f"{name}: {status}: {err}")
            told.append(lines[0])
            shutil.rmtree(data)
            shutil.copytree(kept, data)
            host.give_to_user("data")
        for name, damage in [("tables/CURRENT", os.remove), ("tables/MANIFEST-*", lambda path: os.truncate(path, 5))]:
            for path in glob.glob(os.path.join(data, name)):
                damage(path)
            host.start_daemon("server")
            self.voters(3, host)
            wait_until("the state is back", lambda: self.get("back", host, "?stale")[1] == "again", 20)
            host.daemon.stop(seconds=40)
        host.start_daemon("server")
        self.voters(3, host)
        return told[0]

    def dead_one_removed(self):
        leader = self.leader()
        dead = next(host for host in self.servers if host is not leader)
        dead.daemon.stop(signal.SIGKILL)
        leader.ctl("cluster", "remove", dead.name)
        self.voters(2, leader)
        wait_until("the agent forgets it", lambda: len(self.node_record(self.agent)["servers"]) == 2)
        self.servers.remove(dead)
        return f"{dead.name}, dead, was removed; two vote"

    def leader_leaves(self):
        leader = self.leader()
        other = next(host for host in self.servers if host is not leader)
        status, _, body = leader.http.call("PUT", "/v1/agent/leave")
        expect(status == 200, f"leave gave {status}: {body.decode()}")
        self.voters(1, other)
        leader.daemon.allow_exit(4)
        leader.daemon.stop(seconds=40)
        leader.host.run([leader.programs.meshd, "leave", *leader.place])
        left = os.listdir(leader.host.path("data"))
        expect(left == [], f"left in the data directory: {left}")
        expect(self.put("alone", "x", other)[0] == 200, "a write at the last server")
        status, _, body = other.http.call("PUT", "/v1/agent/leave")
        body = body.decode()
        expect(status != 200 and "only server" in body, f"the last server left: {status} {body}")
        return f"{leader.name} led and left without a trace; {other.name} may not leave: {body.strip()}"

    def steps(self):
        if sys.argv[2:] == ["flood"]:
            return [self.init, self.join, self.agent_joins, self.tokens_are_guessed]
        return [self.init, self.join, self.refused_join, self.agent_joins, self.leader_dies, self.killed_returns,
                self.majority_gone, self.majority_back, self.damaged_start, self.dead_one_removed, self.leader_leaves]


run_steps("cluster", 5, ThreeServers)
