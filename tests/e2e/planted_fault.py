"""The inner test of harness_test.py. Its own steps never notice the fault.

    planted_fault.py BUILD LIBRARY PROGRAM FAULT [successor|replaced|no-runner]

FAULT is none, abort, declared-abort, outside-kill, or one that planted_fault.c implements.
"""

import os
import resource
import signal
import sys
import tempfile

from harness import DevDaemon, run, wait_until
from mesh import MeshHost, Programs, run_steps
from processes import SANITIZER_STATUS
from unit_privileges import as_unit

BUILD, LIBRARY, PROGRAM, FAULT, *VARIANT = sys.argv[1:]
ENVIRONMENT = {"PATH": os.environ["PATH"], "LD_PRELOAD": LIBRARY, "MESH_FAULT_PROGRAM": PROGRAM,
               "MESH_FAULT": FAULT, "ASAN_OPTIONS": "verify_asan_link_order=0"}
SIGNALS = {"abort": signal.SIGABRT, "declared-abort": signal.SIGABRT, "outside-kill": signal.SIGKILL}


class PlantedFault:
    def __init__(self, network, programs):
        self.server, self.agent = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.programs = programs
        self.victim = None

    def steps(self):
        start = {"meshd": self.start_agent, "meshd-server": self.start_server,
                 "meshd-steer": self.start_steer, "meshd-netns": self.start_netns,
                 "meshctl": self.run_meshctl}[PROGRAM]
        return [start, self.last_step]

    def start_server(self):
        self.server.environment = ENVIRONMENT
        self.server.be_first()
        self.victim = self.server.daemon

    def start_agent(self):
        self.start_server()
        self.agent.environment = ENVIRONMENT
        self.agent.enter(self.server)
        self.victim = self.agent.daemon

    def start_helper(self, *command):
        command = [*as_unit(PROGRAM), *command, "--user", "root"]
        self.victim = self.agent.host.start(command, "helper", env=ENVIRONMENT)
        run_dir = self.agent.host.path("run")
        wait_until("its socket", lambda: any(name.endswith(".sock") for name in os.listdir(run_dir)), 30)

    def start_steer(self):
        self.start_helper(self.programs.steer, "serve", *self.agent.steer_place)
        self.victim.read_ready_line()

    def start_netns(self):
        state_dir = self.agent.host.path("netns")
        self.start_helper(self.programs.netns, "serve", *self.agent.place, "--state-dir", state_dir)

    def run_meshctl(self):
        run([self.programs.meshctl, "--help"], check=False, env=ENVIRONMENT)

    def last_step(self):
        if FAULT == "declared-abort":
            self.victim.allow_exit(-signal.SIGABRT)
        if VARIANT == ["successor"]:
            successor = self.server.ctl_json("restart")["Main"]["PID"]
            self.victim.process.wait(30)
            os.kill(successor, SIGNALS[FAULT])
        elif VARIANT == ["replaced"]:
            self.victim.allow_exit(SANITIZER_STATUS)  # only the log may reveal the fault
            successor = self.server.ctl_json("restart")["Main"]["PID"]
            self.victim.process.wait(30)
            os.kill(successor, signal.SIGKILL)
        elif FAULT in SIGNALS:
            os.kill(self.victim.pid, SIGNALS[FAULT])
            self.victim.process.wait(30)
        elif PROGRAM == "meshd-steer":
            self.victim.process.send_signal(signal.SIGSTOP)  # the teardown must resume it
            os.waitpid(self.victim.pid, os.WUNTRACED)


resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
if VARIANT == ["no-runner"]:
    with tempfile.TemporaryDirectory() as folder:
        DevDaemon(Programs(BUILD).meshd, f"{folder}/log", env=ENVIRONMENT)
else:
    run_steps("planted", 2, PlantedFault)
