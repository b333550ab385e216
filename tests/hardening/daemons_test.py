#!/usr/bin/env python3
"""Every daemon reports its crash: daemons_test.py BUILD

If BUILD has packaged programs (tests/release/unpack), the release's symbol files must resolve each report.
"""
import re
import resource
import signal
import sys
from pathlib import Path

from reports import build_id, source_lines

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/e2e"))
from harness import expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from unit_privileges import as_unit  # noqa: E402

PACKAGED = Path(sys.argv[1], "usr")


def crash(daemon, program):
    daemon.allow_exit(-signal.SIGABRT)
    expect(daemon.stop(signal.SIGABRT, 30) == -signal.SIGABRT, daemon.log_text())
    report, identity = daemon.log_text().partition("Cause: SIGABRT\n")[2], build_id(program)
    expect(f"Build ID: {identity}\n" in report and f"{Path(program).name}(" in report, daemon.log_text())
    if not PACKAGED.exists():
        return identity
    symbol_file = PACKAGED / f"lib/debug/.build-id/{identity[:2]}/{identity[2:]}.debug"
    lines = source_lines(report, program, symbol_file)
    found = re.findall(r"\b(daemon/[\w/]*main\.cc):(\d+)", "\n".join(lines))
    expect(found, f"no frame of main() in {lines}")
    path, number = found[-1]
    # The compiler may attribute a call to a later line of its statement.
    source = "\n".join((ROOT / path).read_text().splitlines()[:int(number)])
    text = re.split(r"[;{}]\n", source)[-1]
    expect(re.search(r"\b(run\w*|serve)\(", text), f"{path}:{number} is the wrong line: {text}")
    return f"{path}:{number}"


class Crashes:
    def __init__(self, network, programs):
        self.server, self.agent = [MeshHost(host, programs) for host in network.hosts]
        self.programs = programs
        self.hosts = []  # none is left to stop

    def steps(self):
        return [self.mesh, self.meshd_netns, self.meshd_steer, self.meshd, self.meshd_server]

    def mesh(self):
        self.server.be_first()
        self.agent.enter(self.server)

    def meshd_netns(self):
        host = self.agent.host
        helper = host.start([*as_unit("meshd-netns"), self.programs.netns, "serve", *self.agent.place,
                             "--state-dir", host.path("netns"), "--user", "root"], "netns")
        wait_until("its socket", lambda: f"pid={helper.pid}," in host.run(["ss", "-Hxlp"])[1], 30)
        return crash(helper, self.programs.netns)

    def meshd_steer(self):
        self.agent.steer.read_ready_line()
        return crash(self.agent.steer, self.programs.steer)

    def meshd(self):
        return crash(self.agent.daemon, self.programs.meshd)

    def meshd_server(self):
        return crash(self.server.daemon, self.programs.server)


resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
run_steps("reports", 2, Crashes)
