"""Follows docs/onboarding.md on a MediaWiki fleet under load, from freshly joined hosts to closed ports."""

import contextlib
import json
import os
import re
import shlex
import signal
from pathlib import Path

import mesh
from control_groups import Slice
from deadlines import curl_timeout, scaled
from family import ROOT, SECONDS_MAX, Family, becomes, has, same
from harness import expect, run, wait_until
from hosts import NETNS_ETC, Network
from mediawiki.fleet import JOB_RUNNER, Fleet, wait_listening
from mediawiki.machine import Machine
from mediawiki.visitor import Visitor

GUIDE = Path(ROOT, "docs", "onboarding.md")
COMMANDS_MAX = 12
MEMBERS = ("server", "db", "jobs", "app1", "app2", "front")
PORTS = (("app1", 80), ("app2", 80), ("db", 3306), ("db", 11211))
SERVICES = ("wiki", "db", "cache")
PROTECT = "meshctl protect wiki db cache"


def guide_commands():
    """The commands in the guide's code blocks, in order, without prompts and comments."""
    lines = re.findall(r"^\s*(?:\$ |[\w-]+# )?((?:meshctl|systemctl) .*)", GUIDE.read_text(), re.MULTILINE)
    return [" ".join(line.partition(" #")[0].split()) for line in lines]


class Onboarding(Family):
    def steps(self):
        return [self.without_the_mesh, self.join, self.adopt, self.old_connections_block_protection,
                self.protect, self.direct_connections_are_refused, self.unlisted_callers_are_denied,
                self.rolling_deployment, self.backend_stops_without_a_drain, self.job_runner_restarts,
                self.new_page, self.undo, self.only_the_probes_block_a_new_protection, self.nothing_failed]

    def begin(self):
        self.cleanup = contextlib.ExitStack()
        self.machines, self.typed, self.unread = {}, [], guide_commands()
        # Names derive from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        os.mkdir(self.path("groups"))
        run(["mount", "-t", "cgroup2", "cgroup2", self.path("groups")], SECONDS_MAX)
        self.cleanup.callback(run, ["umount", "--lazy", self.path("groups")], SECONDS_MAX)
        parent = self.cleanup.enter_context(Slice(self.path("groups"), f"wiki{os.urandom(4).hex()}"))
        network = self.cleanup.enter_context(Network("wiki", len(MEMBERS) + 1))
        programs = mesh.Programs(self.build).installed(self.path("bin"))
        *hosts, self.outsider = network.hosts
        self.machines = {name: Machine(name, host, parent, programs) for name, host in zip(MEMBERS, hosts)}
        self.server = self.machines["server"]
        for machine in self.machines.values():
            machine.boot({name: other.address for name, other in self.machines.items()})
        return f"MediaWiki {self.package_version('mediawiki')}"

    def end(self):
        with self.cleanup:
            if hasattr(self, "visitor"):
                self.visitor.stop()
            return mesh.end(list(self.machines.values()))

    def check(self):
        expect(not self.visitor.failures, f"requests failed: {self.visitor.failures[:3]}")
        self.fleet.check()

    def wait_for(self, what, counter, more=1):
        """Waits until the counter has grown, and fails at the first failed request or job."""
        wanted = counter() + more
        wait_until(what, lambda: self.check() or counter() >= wanted, SECONDS_MAX, pause=0.2)

    def keeps_working(self):
        self.wait_for("edits", lambda: self.visitor.edits, 2)
        self.wait_for("a page view", lambda: self.visitor.views)
        return self.progress()

    def runs_jobs(self):
        """An idle runner looks at its queues only every 15 s."""
        self.wait_for("a job", self.fleet.jobs_done)
        return self.keeps_working()

    def progress(self):
        return f"{self.visitor.edits} edits, {self.visitor.views} views and {self.fleet.jobs_done()} jobs"

    def follow(self, command, *names, status=0):
        """Runs the guide's next occurrence of the command on these hosts. Returns the last output."""
        expect(command in self.unread, f"{GUIDE.name} lacks `{command}` after {self.typed[-1:]}")
        del self.unread[:self.unread.index(command) + 1]
        for name in names:
            self.typed.append(command)
            confirmation = " --yes" if command.startswith("meshctl ") else ""
            output = self.execute(self.machines[name], command + confirmation, status)
        self.keeps_working()
        return output

    def execute(self, machine, command, status=0):
        words = shlex.split(command)
        if words[:2] == ["systemctl", "restart"]:
            machine.stop(words[2])
            machine.start(words[2])
            return ""
        came, out, err = machine.run(*words, check=False)
        if os.environ.get("MEDIAWIKI_TRANSCRIPT"):
            print(f"{machine.name}# {command}\n{out}{err}", flush=True)
        expect(came == status, f"`{command}` on {machine.name} exited with {came}, not {status}:\n{out}{err}")
        return out + err

    def without_the_mesh(self):
        self.fleet = Fleet(self.machines)
        self.fleet.start()
        self.visitor = Visitor(self.outsider, self.fleet.front.address)
        return self.runs_jobs()

    def join(self):
        for machine in self.machines.values():
            if machine is self.server:
                machine.run("meshctl", "cluster", "init", "--no-start", "--default", "deny")
            else:
                token = machine.write("/run/token", self.server.run("meshctl", "token", "join")[1])
                machine.run("meshctl", "join", "--no-start", "--token-file", token)
            machine.start_meshd("server" if machine is self.server else "agent")
            self.running.append(machine.daemon)
            machine.check_units()
        same(self.direct_connections(), {"accepted"})
        return self.keeps_working()

    def adopt(self):
        self.follow("meshctl adopt mariadb --name db --pinned --apply", "db")
        self.follow("meshctl adopt memcached --name cache --pinned --apply", "db")
        self.follow("meshctl protect --observe db cache", "server")
        self.follow(f"meshctl adopt {JOB_RUNNER} --name jobs --capture --apply", "jobs")
        self.follow("meshctl adopt apache2 --name wiki --interchangeable --capture --apply", "app1", "app2")
        self.follow("meshctl protect --observe wiki", "server")
        self.follow("meshctl adopt nginx --name front --capture --apply", "front")

    def intentions(self):
        rows = self.server.http.json("/v1/connect/intentions")
        return {(row["SourceName"], row["DestinationName"]): row["Action"] for row in rows}

    def old_connections_block_protection(self):
        before = self.intentions()
        output = self.follow(PROTECT, "server", status=1)
        advice = [line for line in output.splitlines() if JOB_RUNNER in line and "restart" in line]
        expect(advice, f"the job runner's restart is not named:\n{output}")
        same(self.intentions(), before)
        return " ".join(advice[0].split())

    def protect(self):
        self.follow(f"systemctl restart {JOB_RUNNER}", "jobs")
        self.follow(PROTECT, "server")
        allowed = [("front", "wiki"), ("wiki", "db"), ("wiki", "cache"), ("jobs", "db"), ("jobs", "cache")]
        denied = [("*", service) for service in SERVICES]
        same(self.intentions(), {**dict.fromkeys(allowed, "allow"), **dict.fromkeys(denied, "deny")})
        count = sum(command.startswith("meshctl ") for command in self.typed)
        expect(count <= COMMANDS_MAX, f"it took {count} commands, more than {COMMANDS_MAX}")
        return f"{count} meshctl commands on all hosts"

    def direct_connections(self):
        """From a host outside the mesh, and from a shell on a member. An observation would record both."""
        outcomes = set()
        for name, port in PORTS:
            address = self.machines[name].address
            dial = ["timeout", f"{scaled(5):g}", "bash", "-c", f"exec 3<>/dev/tcp/{address}/{port}"]
            for status, _, err in (self.outsider.run(dial, check=False),
                                   self.fleet.front.run(*dial, check=False)):
                refused = "refused" if "Connection refused" in err else f"{name}:{port}: {status} {err}"
                outcomes.add(refused if status else "accepted")
        return outcomes

    def direct_connections_are_refused(self):
        same(self.direct_connections(), {"refused"})
        return self.runs_jobs()

    def responses_to_a_shell(self):
        """For a process outside the units: the wiki's status, and whether MariaDB and memcached respond."""
        app = self.fleet.apps[0]
        status = app.run("curl", curl_timeout(10), "-so/dev/null", "-w%{http_code}", "http://wiki.mesh/")[1]
        script = 'exec 3<>/dev/tcp/$0 && printf "$1" >&3 && head -c 64 <&3 | tr -cd "[:print:]"'
        database = app.run("bash", "-c", script, "db.mesh/3306", "", check=False)[1]
        cache = app.run("bash", "-c", script, "cache.mesh/11211", r"version\r\nquit\r\n", check=False)[1]
        return status, "MariaDB" in database, "VERSION" in cache

    def unlisted_callers_are_denied(self):
        """The same calls succeed while they have intentions."""
        denied = ("403", False, False)
        same(self.responses_to_a_shell(), denied)
        for verb, wanted in (("allow", ("200", True, True)), ("delete", denied)):
            for service in SERVICES:
                self.server.run("meshctl", "intentions", verb, "node/app1", service)
            becomes(f"the responses after `intentions {verb}`", self.responses_to_a_shell, wanted)
        return self.keeps_working()

    def rolling_deployment(self):
        for app in self.fleet.apps:
            has(self.execute(self.server, f"meshctl drain wiki --node {app.name}"), "is drained")
            served = self.fleet.requests_served(app)
            self.keeps_working()
            same(self.fleet.requests_served(app), served)
            app.stop("apache2")
            self.keeps_working()
            app.start("apache2")
            self.execute(self.server, f"meshctl undrain wiki --node {app.name}")
            self.wait_for(f"a request to {app.name}", lambda: self.fleet.requests_served(app))
        return self.keeps_working()

    def backend_stops_without_a_drain(self):
        """Without the mesh, nginx would fail over. A request in progress would fail there too."""
        app = self.fleet.apps[0]
        with self.visitor.between_requests:
            app.stop("apache2", signal.SIGWINCH)
        self.keeps_working()
        app.start("apache2")
        wait_listening(app, 80)
        self.wait_for(f"a request to {app.name}", lambda: self.fleet.requests_served(app))
        return self.keeps_working()

    def job_runner_restarts(self):
        self.execute(self.fleet.jobs, f"systemctl restart {JOB_RUNNER}")
        return self.runs_jobs()

    def new_page(self):
        """No earlier request had these paths."""
        curl = ["curl", "-sS", "--fail", curl_timeout(SECONDS_MAX)]
        for path in ("index.php/Special:AllPages", "rest.php/v1/page/Page_1"):
            url = f"http://{self.fleet.front.address}/mediawiki/{path}"
            has(self.outsider.run([*curl, url], 2 * SECONDS_MAX)[1], "Page 1")
        return self.keeps_working()

    def undo(self):
        needed = {pair: action for pair, action in self.intentions().items() if action == "allow"}
        has(self.follow("meshctl protect --undo wiki db cache", "server"), "the rules for front remain")
        same(self.direct_connections(), {"accepted"})
        same(self.intentions(), needed)
        self.execute(self.fleet.jobs, f"systemctl restart {JOB_RUNNER}")
        return self.keeps_working()

    def only_the_probes_block_a_new_protection(self):
        """This test's probes are recorded callers. Those by which `protect` verified the ports are not."""
        self.server.run(*PROTECT.split(), "--observe", "--yes")
        plans = json.loads(self.server.run(*PROTECT.split(), "--dry-run", "--json", check=False)[1])
        for plan in plans["Services"]:
            tasks = {caller.get("Source", caller["Name"]): caller["Need"] for caller in plan["Callers"]
                     if caller["Need"] not in ("nothing", "rule")}
            same(tasks, {self.outsider.address: "exception", "node/front": "adopt", "node/app1": "adopt"})
        same(tuple(plan["Service"] for plan in plans["Services"]), SERVICES)

    def nothing_failed(self):
        self.visitor.stop()
        becomes("jobs that wait", self.fleet.jobs_waiting, 0)
        self.check()
        return self.progress()
