#!/usr/bin/env python3
"""How a mesh comes to a running site (docs/onboarding.md): plain callers are counted, an audit lets through and tells, intentions
take its place and the port is closed; a grant lets somebody past the rules for a time, also while no server is there.

    onboarding_test.py BUILD-FOLDER
"""

import calendar
import os
import signal
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, waiter  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402

WEB = 4001

wait_until = waiter(30)


DB = "services: [{{name: db, port: 5432, exposure: {}}}]\n"

# Asks once, at db.mesh unless told otherwise; with "hold" it then waits for the end of the connection, and says when that was.
CALL = """
import socket, sys, time
hold = sys.argv[1:] == ["hold"]
s = socket.create_connection((sys.argv[1] if sys.argv[1:] and not hold else "db.mesh", 5432), 5)
s.settimeout(60)
s.sendall(b"ping")
print(s.recv(16).decode(), flush=True)
if hold:
    try:
        s.recv(1)
    except ConnectionResetError:
        pass
    print(time.time(), flush=True)
"""


class Onboarding:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.stranger = f"node/{self.a.name}"

    # ---- helpers ----

    def call(self, host, user=None, *at):
        return host.host.run(["python3", "-c", CALL, *at], check=False, user=user)[1].strip()

    def plain(self):
        """What a program gets that dials the other host itself, past the mesh."""
        return self.call(self.a, None, self.b.host.address)

    def hold(self, name, host, user=None):
        def opened():
            held = host.host.start(["python3", "-c", CALL, "hold"], name, user=user)
            return held.process.stdout.readline() == b"ping\n" and held
        return wait_until(f"an open connection of {name}", opened)

    def logged(self, host, *parts):
        with open(host.daemon.log_path, errors="replace") as log:
            return [line.strip() for line in log if all(part in line for part in parts)]

    def audited(self, source):
        page = self.b.host.run(["curl", "-sS", "http://127.0.0.1:8500/metrics"])[1].split("\n")
        lines = [line for line in page if line.startswith("meshd_proxy_audited_total{") and f'source="{source}"' in line]
        expect(all('destination="db"' in line and 'reason="DENIED_BY_' in line for line in lines), lines)
        return sum(int(line.rsplit(" ", 1)[1]) for line in lines)

    # ---- steps ----

    def two_hosts(self):
        self.a.add_service_file("web", f'services: [{{name: web, port: 8080, process: {{user: "{WEB}"}}}}]\n')
        self.b.add_service_file("db", DB.format("count"))
        self.a.be_first()
        self.b.enter(self.a)
        self.b.host.start(["python3", "-c", ECHO, "0.0.0.0", "5432"], "db")
        wait_until("db in DNS", lambda: self.a.dig("db.mesh"))
        expect(self.call(self.a, WEB) == "", "the default lets web through")

    def permissive(self):
        """Plain callers get in as before, and are counted by their address."""
        command = [self.b.programs.steer, "status", "--bpf-dir", self.b.host.path("bpf", "meshd"), "--run-dir", self.b.host.path("run")]
        def counted():
            expect(self.plain() == "ping", "a plain caller is refused")
            status = self.b.host.run(command)[1]
            return self.a.host.address in status and status
        return wait_until("the plain caller is counted", counted)

    def audit(self):
        """Everybody gets through, and the called host tells who would not."""
        self.a.ctl("intentions", "audit", "*", "*")
        wait_until("web reaches db", lambda: self.call(self.a, WEB) == "ping")
        wait_until("so does a program that is no service", lambda: self.call(self.a) == "ping")
        expect(self.audited("web") > 0 and self.audited(self.stranger) > 0, "nothing is counted")
        rule = self.a.ctl_json("intentions", "list")[0]
        expect(rule["Action"] == "allow" and rule["Audit"] is True and "uid 0" in rule["UpdatedBy"], rule)
        line = self.logged(self.b, "connection would be denied", "source=web", "destination=db", f"rule={rule['ID']}")[-1]
        return "\n".join([line, self.a.ctl("intentions", "list"), self.a.ctl("explain", "web", "db", check=False),
                          self.a.ctl("intentions", "check", "web", "db", check=False)])

    def intentions(self):
        """Who has a rule is not told of any more."""
        self.a.ctl("intentions", "allow", "web", "db")
        def silent():
            before = self.audited("web")
            expect(self.call(self.a, WEB) == "ping", "web is refused")
            return self.audited("web") == before
        wait_until("web is not audited any more", silent)
        return self.a.ctl("explain", "web", "db", check=False)

    def enforce(self):
        held, stranger = self.hold("web", self.a, WEB), self.hold("stranger", self.a)
        rows = self.b.ctl_json("connections", "--to", "db")["Connections"]
        expect({row["Source"]: row.get("Audited", False) for row in rows} == {"web": False, self.stranger: True}, rows)
        shown = self.b.ctl("connections", "--to", "db")
        self.a.ctl("intentions", "delete", "*", "*")
        wait_until("what no rule allows ends", lambda: stranger.process.poll() is not None)
        wait_until("and is refused", lambda: self.call(self.a) == "")
        expect(held.process.poll() is None and self.call(self.a, WEB) == "ping", "web lost its connection")
        held.stop(signal.SIGTERM)
        self.b.add_service_file("db", DB.format("mesh"))
        self.b.reload()
        wait_until("plain callers are refused", lambda: self.plain() == "")
        return shown

    def grant(self):
        """Past the rules, for a time; its end ends the open connection."""
        self.a.ctl("intentions", "deny", self.stranger, "db")
        status, _, said = self.a.host.run([self.a.programs.meshctl, "intentions", "allow", self.stranger, "db", "--for", "6s", "--address",
                                           self.a.socket], check=False)
        expect(status != 0 and "--why" in said, said)
        said = self.a.ctl("intentions", "allow", self.stranger, "db", "--for", "6s", "--why", "incident 42")
        held = self.hold("granted", self.a)
        grant = self.a.ctl_json("intentions", "grants")[0]
        expect(grant["Why"] == "incident 42" and f"on {self.a.name}" in grant["By"], grant)
        said += self.a.ctl("intentions", "list") + self.a.ctl("intentions", "grants")
        expect("allow for " in said, said)
        late = self.end_of(held) - self.second_of(grant["Until"])
        expect(-0.5 < late < 2, f"it ended {late} s after its time")
        wait_until("the rule holds again", lambda: self.call(self.a) == "")
        line = self.logged(self.a, "policy changed", "change=grant", "incident 42")[0]
        return f"{said}{line}\nended {late:.3f} s after its time"

    def end_of(self, held):
        return float(held.process.stdout.readline())

    def second_of(self, text):
        whole, _, part = text.rstrip("Z").partition(".")
        return calendar.timegm(time.strptime(whole, "%Y-%m-%dT%H:%M:%S")) + float(f"0.{part or 0}")

    def revoke(self):
        self.a.ctl("intentions", "allow", self.stranger, "db", "--for", "1h", "--why", "too long")
        held = self.hold("revoked", self.a)
        self.a.ctl("intentions", "revoke", self.stranger, "db")
        wait_until("the open connection ends", lambda: held.process.poll() is not None)
        return self.a.ctl("intentions", "grants")

    def grant_without_servers(self):
        """The called host knows the time, and needs nobody for it."""
        here = f"node/{self.b.name}"
        expect(self.call(self.b) == "", f"{here} gets in by itself")
        self.a.ctl("intentions", "allow", here, "db", "--for", "8s", "--why", "the servers go")
        held = self.hold("alone", self.b)
        until = next(self.second_of(one["Until"]) for one in self.a.ctl_json("intentions", "grants") if one["SourceName"] == here)
        self.a.daemon.stop(signal.SIGKILL)
        late = self.end_of(held) - until
        expect(-0.5 < late < 2, f"it ended {late} s after its time")
        expect(self.call(self.b) == "", "it still gets in")
        return f"ended {late:.3f} s after its time, without a server"

    def steps(self):
        return [self.two_hosts, self.permissive, self.audit, self.intentions, self.enforce, self.grant, self.revoke, self.grant_without_servers]


run_steps("onboarding", 2, Onboarding)
