#!/usr/bin/env python3
"""What operators do to a cluster: save and restore its state, say who leads, replace a server, go on after a lost quorum.

    operator_test.py BUILD-FOLDER [--agents N] [--flips N]

Three servers, a host that becomes one, and agents (one by default) whose names and catalog are asked all along. --flips: copies of
a saved state with one bit changed, each of which must be refused.
"""

import argparse
import base64
import glob
import json
import os
import random
import re
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from deadlines import dig_timeout  # noqa: E402
from harness import Failed, Http, expect, wait_until  # noqa: E402
from mesh import MeshHost, Servers, run_steps  # noqa: E402

AUTOPILOT = "/v1/operator/autopilot/configuration"


class Writers:
    """Writes keys through an agent until stopped; counts what was acknowledged."""

    def __init__(self, http):
        self.http = http
        self.done = 0
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def write(self):
        while not self.ended.is_set():
            self.done += self.http.call("PUT", f"/v1/kv/load/{self.done % 50}", b"x" * 100)[0] == 200

    def stop(self):
        self.ended.set()
        self.thread.join(20)
        return self.done


class Operator(Servers):
    def __init__(self, network, programs, flips):
        self.flips = flips
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.servers = self.hosts[:3]
        self.spare = self.hosts[3]
        self.agents = self.hosts[4:]
        self.agent = self.agents[0]
        self.file = network.hosts[4].path("state")

    # --- what is asked

    def admin(self, *words, check=True):
        """meshctl with the management token, on a host that is no server: (exit status, stdout, stderr)."""
        command = [self.agent.programs.meshctl, *words, *self.secret, "--address", self.agent.socket]
        return self.agent.host.run(command, timeout=120, check=check)

    def put(self, key, value, at=None):
        status, _, body = (at or self.agent).http.call("PUT", f"/v1/kv/{key}", value)
        expect(status == 200, f"PUT {key}: {status} {body.decode()}")

    def get(self, key, at=None):
        status, _, body = (at or self.agent).http.call("GET", f"/v1/kv/{key}")
        return base64.b64decode(json.loads(body)[0]["Value"]).decode() if status == 200 else status

    def web(self, at=None):
        """Where the agent's own resolver finds the service."""
        _, out, _ = (at or self.agent).host.run(
            ["dig", "@127.0.0.1", "-p", "8600", "+tries=1", dig_timeout(2), "+short", "web.service.mesh"], check=False)
        return out.strip()

    def all_find_web(self):
        return all(self.web(agent) == self.agent.host.address for agent in self.agents)

    # --- steps

    def three_servers_and_an_agent(self):
        first = self.servers[0]
        self.token = first.init(default="allow")["ManagementToken"]
        self.secret = ["--secret-file", self.agent.host.path("secret")]
        with open(self.secret[1], "w") as out:
            out.write(self.token)
        first.start_daemon("server")
        self.server_token = first.ctl("token", "join", "--server", "--uses", "3").strip()
        for host in self.servers[1:]:
            host.join(self.server_token)
            host.start_daemon("server")
        self.agent.add_service_file("web", "services:\n  - {name: web, port: 8080}\n")
        for agent in self.agents:
            agent.join(first.ctl("token", "join").strip())
            agent.start_daemon("agent")
        self.voters(3)
        wait_until("web in DNS", self.all_find_web, 10)
        return "they vote; the agent's service is in DNS"

    def save_while_writes_go_on(self):
        status, _, err = self.agent.host.run([self.agent.programs.meshctl, "snapshot", "save", self.file, "--address", self.agent.socket], check=False)
        expect(status == 4 and "acl:write" in err and not os.path.exists(self.file), f"without a token: {status} {err}")
        self.put("color", "blue")
        writers = Writers(Http(self.agent.socket))
        wait_until("some writes", lambda: writers.done > 20, 20)
        said = json.loads(self.admin("snapshot", "save", self.file, "--json")[1])
        before = writers.done
        wait_until("further writes", lambda: writers.done > before, 20)
        done = writers.stop()
        expect(os.stat(self.file).st_mode & 0o777 == 0o600, "others may read the file")
        _, out, _ = self.agent.host.run([self.agent.programs.meshctl, "snapshot", "inspect", self.file, "--json"])
        expect(json.loads(out) == said, f"inspect says {out}, save said {said}")
        rows = {table["Table"]: table["Rows"] for table in said["Tables"]}
        expect(rows["servers"] == 3 and rows["instances"] == 1 and rows["kv"] > 1, f"rows: {rows}")
        self.saved = {table["Table"]: table["Hash"] for table in said["Tables"]}
        return f"{said['Bytes']} bytes at index {said['Index']}, {done} writes meanwhile, none refused"

    def no_key_in_clear(self):
        with open(self.file, "rb") as saved:
            content = saved.read()
        for name in ("ca.key", "gossip.key"):
            with open(self.servers[0].host.path("data", name)) as key:
                text = key.read().split()[1]
            raw = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
            expect(raw not in content and text.encode() not in content, f"{name} is in the file")
        expect(b"PRIVATE KEY" not in content, "a private key is in the file")
        return "neither the authority's key, nor ca.key, nor the gossip key"

    def damaged_files_are_refused(self):
        with open(self.file, "rb") as saved:
            content = saved.read()
        told = []
        for name, bad in [("flipped", content[:500] + bytes([content[500] ^ 4]) + content[501:]), ("cut", content[:-3])]:
            path = self.agent.host.path(name)
            with open(path, "wb") as out:
                out.write(bad)
            status, _, err = self.admin("snapshot", "restore", path, check=False)
            expect(status == 1 and " byte " in err and path in err, f"{name}: {status} {err}")
            status, _, body = self.agent.http.call("PUT", "/v1/snapshot", bad, {"X-Consul-Token": self.token})
            expect(status == 400 and b" byte " in body, f"{name} by HTTP: {status} {body}")
            told.append(err.strip())
        for bit in random.Random(1).sample(range(8 * len(content)), self.flips):
            bad = bytearray(content)
            bad[bit // 8] ^= 1 << bit % 8
            status, _, body = self.agent.http.call("PUT", "/v1/snapshot", bytes(bad), {"X-Consul-Token": self.token})
            expect(status == 400, f"bit {bit} of {len(content)} bytes flipped: {status} {body}")
        expect(self.get("color") == "blue", "something changed")
        return f"{self.flips} with a flipped bit; {told[1]}"

    def restore(self):
        self.put("color", "red")
        self.put("new", "x")
        _, headers, _ = self.agent.http.call("GET", "/v1/kv/color")
        woke = []
        waiter = threading.Thread(target=lambda: woke.append(
            self.agent.http.call("GET", f"/v1/kv/color?index={headers['x-consul-index']}&wait=30s", timeout=40)))
        waiter.start()
        self.admin("snapshot", "restore", self.file)
        waiter.join(40)
        expect(woke and int(woke[0][1]["x-consul-index"]) > int(headers["x-consul-index"]), f"the blocking read: {woke}")
        for at in self.hosts[:3] + [self.agent]:
            expect(self.get("color", at) == "blue" and self.get("new", at) == 404, f"at {at.name}: {self.get('color', at)}, {self.get('new', at)}")
        after = json.loads(self.admin("snapshot", "save", self.file + ".after", "--json")[1])
        hashes = {table["Table"]: table["Hash"] for table in after["Tables"]}
        for table in ("kv", "intentions", "names", "management-tokens", "join-tokens"):
            expect(hashes.get(table) == self.saved.get(table), f"{table} is another one: {hashes} {self.saved}")
        expect(after["Generation"] == 2 and after["Index"] > int(headers["x-consul-index"]), f"generation and index: {after}")
        wait_until("the agent follows", lambda: self.web() == self.agent.host.address, 10)
        self.voters(3)
        return f"all servers have the saved state again, generation {after['Generation']}, blocked readers woke, the three still vote"

    def leadership_by_wish(self):
        before = self.leader()
        target = next(host for host in self.servers if host is not before)
        said = json.loads(self.admin("cluster", "transfer", target.name, "--json")[1])
        expect(said == {"Before": before.name, "Leader": target.name}, f"{said}")
        status, _, body = self.agent.http.call("POST", "/v1/operator/raft/transfer-leader", None, {"X-Consul-Token": self.token})
        expect(status == 200 and json.loads(body)["Success"], f"{status} {body}")
        wait_until("another one leads", lambda: self.leader() is not target, 10)
        status, _, err = self.admin("cluster", "transfer", "nobody", check=False)
        expect(status == 3 and self.servers[0].name in err, f"{status} {err}")
        return f"{before.name} handed over to {target.name}; an unknown server: {err.strip()}"

    def set_autopilot(self, **values):
        status, _, body = self.agent.http.call("PUT", AUTOPILOT, json.dumps(values).encode(), {"X-Consul-Token": self.token})
        expect((status, body) == (200, b"true"), f"{status} {body}")

    def autopilot_of_the_cluster(self):
        self.set_autopilot(ServerStabilizationTime="1h")
        self.admin("cluster", "transfer")
        expect(self.agent.http.json(AUTOPILOT)["ServerStabilizationTime"] == "1h0m0s", "the next leader goes by its own file")
        return "what was set holds for the next leader"

    def replace_a_server(self):
        old = self.servers[0]
        words = ("cluster", "replace", old.name, self.spare.name)
        status, _, err = self.admin(*words, check=False)
        expect(status == 3 and "token join --server" in err, f"before the new one has joined: {status} {err}")
        status, _, err = old.host.run([old.programs.meshctl, *words, "--address", old.socket], check=False)
        expect(status == 1 and f"on another server, for example {self.spare.name}" in err, f"on the one that goes: {status} {err}")
        self.spare.join(self.server_token)
        self.spare.start_daemon("server")
        wait_until("it learns", lambda: self.roles().get(self.spare.name) == "learner", 30)
        time.sleep(2)  # four times what the servers' files ask for
        expect(self.roles()[self.spare.name] == "learner", "it votes before the autopilot lets it")
        self.set_autopilot()
        out = self.admin(*words)[1]
        roles = self.voters(3)
        expect(old.name not in roles and self.spare.name in roles, f"{roles}")
        expect(self.admin(*words)[1] == out, "repeated it says something else")
        status, _, err = self.admin("cluster", "replace", "mistyped", self.spare.name, check=False)
        expect(status == 3 and "mistyped is not a current" in err, f"a server that never was: {status} {err}")
        old.daemon.allow_exit(4)
        wait_until("the old one ends by itself", lambda: old.daemon.process.poll() is not None, 30)
        expect(old.daemon.process.returncode == 4, f"it ended with {old.daemon.process.returncode}")
        self.servers = self.servers[1:] + [self.spare]
        wait_until("all are well", lambda: self.agent.http.call("GET", "/v1/operator/autopilot/health")[0] == 200, 20)
        expect(self.agent.http.json("/v1/operator/autopilot/health")["FailureTolerance"] == 1, "one of three may fail")
        return out.strip()

    def quorum_lost_for_good(self):
        self.put("last", "before the loss")
        self.survivor = next(host for host in self.servers if host is not self.leader())
        wait_until("the survivor has it", lambda: self.survivor.http.call("GET", "/v1/kv/last?stale")[0] == 200, 10)
        refused = self.survivor.host.run([self.survivor.programs.meshctl, "cluster", "recover", "--yes", "--no-start", "--address",
                                          self.survivor.socket, *self.survivor.place], check=False)
        expect(refused[0] == 1 and "has a leader" in refused[2], f"with a leader: {refused}")
        self.lost = [host for host in self.servers if host is not self.survivor]
        for host in self.lost:
            host.daemon.stop(signal.SIGKILL)
        wait_until("no leader", lambda: self.survivor.http.json("/v1/status/leader") == "", 10)
        expect(self.all_find_web(), "names without a quorum")
        return f"{self.survivor.name} is left; names are still answered"

    def recover(self):
        self.survivor.daemon.stop(seconds=40)
        command = [self.survivor.programs.meshctl, "cluster", "recover", "--no-start", "--address", self.survivor.socket, *self.survivor.place]
        status, _, err = self.survivor.host.run(["sh", "-c", 'echo n | "$@"', "sh", *command], check=False)
        expect(status == 1 and "nothing was changed" in err and all(host.name in err for host in self.lost), f"answered no: {status} {err}")
        _, out, _ = self.survivor.host.run([*command, "--yes", "--json"])
        done = json.loads(out)
        expect(sorted(server["Name"] for server in done["Lost"]) == sorted(host.name for host in self.lost), out)
        with open(done["Trail"]) as trail:
            expect(json.load(trail)["Generation"] == done["Generation"] > 2, "the trail")
        self.survivor.start_daemon("server")
        self.voters(1, self.survivor)
        expect(self.get("last", self.survivor) == "before the loss", "what the survivor had is gone")
        news = {"Node": "outside", "Address": "192.0.2.1", "Service": {"Service": "news"}}
        expect(self.survivor.http.call("PUT", "/v1/catalog/register", news)[0] == 200, "a registration after the recovery")
        for agent in self.agents:
            wait_until(f"writes through {agent.name}", lambda at=agent: at.http.call("PUT", "/v1/kv/again", b"1")[0] == 200, 30)
            wait_until(f"{agent.name}'s catalog follows", lambda at=agent: "news" in at.http.json("/v1/catalog/services", stale=""), 20)
        expect(self.all_find_web(), "names after the recovery")
        return f"{done['Server']} leads alone; {len(self.agents)} agents followed by themselves"

    def the_lost_are_refused(self):
        host = self.lost[0]
        try:
            host.start_daemon("server")
        except Failed:
            pass  # it may end before it serves
        host.daemon.allow_exit(4)
        wait_until("it ends by itself", lambda: host.daemon.process.poll() is not None, 40)
        log = host.daemon.log_text()
        expect(host.daemon.process.returncode == 4 and "goes on without it" in log, f"{host.daemon.process.returncode}: {log[-1500:]}")
        expect(list(self.roles(self.survivor)) == [self.survivor.name], "it is a server again")
        host.host.run([host.programs.meshd, "leave", *host.place])
        host.join(self.survivor.ctl("token", "join", "--server").strip())
        host.start_daemon("server")
        self.voters(2)
        return next(line for line in log.splitlines() if "goes on without it" in line)[-220:]

    def states_are_kept(self):
        def last():
            page = self.survivor.http.call("GET", "/metrics")[2].decode()
            return re.search(r"^meshd_snapshot_last_success_seconds [1-9]", page, re.M)
        wait_until("a saved state on the server's disk", last, 60, pause=0.2)
        path = sorted(glob.glob(self.survivor.host.path("data", "snapshots", "mesh-*.snapshot")))[-1]
        _, out, _ = self.survivor.host.run([self.survivor.programs.meshctl, "snapshot", "inspect", path])
        findings = json.loads(self.survivor.host.run([self.survivor.programs.meshctl, "doctor", "--json", "--address", self.survivor.socket],
                                                     check=False)[1])["Findings"]
        expect([f for f in findings if f["Check"] == "snapshots" and f["Level"] == "ok"], f"doctor: {findings}")
        return f"{os.path.basename(path)}: {out.split(chr(10))[0]}"

    def steps(self):
        return [self.three_servers_and_an_agent, self.save_while_writes_go_on, self.no_key_in_clear, self.damaged_files_are_refused,
                self.restore, self.leadership_by_wish, self.autopilot_of_the_cluster, self.replace_a_server, self.quorum_lost_for_good,
                self.recover, self.the_lost_are_refused, self.states_are_kept]


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("build")
parser.add_argument("--agents", type=int, default=1, choices=range(1, 23), metavar="1..22")
parser.add_argument("--flips", type=int, default=20)
options = parser.parse_args()
run_steps("operator", 4 + options.agents, lambda network, programs: Operator(network, programs, options.flips))
