#!/usr/bin/env python3
"""Graceful replacement under the shipped units: by command and by package upgrade. Run by scripts/nspawn."""

import json
import os

from harness import Failed, expect, wait_until
from long_streams import SERVICES, Streams
from nspawn_fleet import AGENT, STEER, run_part

SETTINGS = "/etc/meshd/conf.d/settings.yaml"
UPSTREAM_SOCKET = "/run/meshd/site.sock"


def main_pid(fleet, host):
    """The main process, on which systemd and the daemon must agree."""
    unit = host.unit(fleet.unit_of(host))
    pid = json.loads(host.run(["meshctl", "restart", "--status", "--json"])[1])["Main"]["PID"]
    state = (unit["ActiveState"], unit["NRestarts"], int(unit["MainPID"]))
    expect(state == ("active", "0", pid), f"process {pid} serves, but systemd reports {state}")
    return pid


def replacing(fleet, hosts, action):
    """Runs action(host) for each host under traffic. Each run must replace the main process."""
    def replace(host):
        before = main_pid(fleet, host)
        action(host)
        expect(main_pid(fleet, host) != before, f"the daemon of {host.name} was not replaced")
        fleet.wait_until_serving(host)
    return fleet.streams.survive([lambda host=host: replace(host) for host in hosts])


def restart(host, check=True):
    return host.run(["meshctl", "restart"], timeout=90, check=check)


def mesh(fleet):
    fleet.agents[0].write("/etc/meshd/conf.d/streams.yaml", SERVICES)
    upstream = f"{{name: site, bind: {UPSTREAM_SOCKET}, socket: {{mode: 0660}}}}"
    fleet.server.write("/etc/meshd/conf.d/app.yaml",
                       f"services: [{{name: app, port: 80, upstreams: [{upstream}]}}]\n")
    fleet.create_mesh()
    fleet.streams = Streams(fleet.server.host, fleet.agents[0].host)
    return "clients on the server's host call services on the agent's host"


def replacements(fleet):
    result = replacing(fleet, fleet.hosts * fleet.options.rounds, restart)
    for host in fleet.hosts:
        journal = host.journal(fleet.unit_of(host))
        expect("not our child" not in journal and "reception only permitted" not in journal, journal[-2000:])
    return f"{fleet.options.rounds} replacements of each daemon: {result}"


def rollback(fleet):
    def fail_late(host):
        host.write(SETTINGS, "http_socket: /none/api.sock\n")
        status, _, text = restart(host, check=False)
        expect(status == 1 and "/none/api.sock" in text, f"exit status {status}: {text}")
        os.remove(host.path(SETTINGS))
    return replacing(fleet, fleet.hosts, fail_late)


def package_upgrade(fleet):
    """On the agent, the first attempt fails because of a typo in the configuration."""
    def upgrade(host):
        if host is fleet.server:
            return host.install(fleet.packages(host, 2))
        host.write(SETTINGS, "servises: []\n")
        try:
            host.install(fleet.packages(host, 2))
        except Failed:
            text = host.run(["dpkg", "--configure", "--pending"], timeout=90, check=False)[2]
            expect("servises" in text, f"dpkg does not print the reason: {text}")
        else:
            raise Failed("the upgrade succeeded with an invalid configuration")
        os.remove(host.path(SETTINGS))
        host.run(["dpkg", "--configure", "--pending"], timeout=90)
    result = replacing(fleet, fleet.hosts, upgrade)
    owner = fleet.server.run(["stat", "-c", "%U %a", UPSTREAM_SOCKET])[1].strip()
    expect(owner == "meshd 660", f"{UPSTREAM_SOCKET} has owner and mode {owner}")
    return result


def helper_restart(fleet):
    host = fleet.server
    expect("Failed" not in host.journal(STEER), f"a start of the helper failed: {host.journal(STEER)}")
    host.run(["chmod", "0755", "/run/meshd"])  # as the agent's unit of release 0.1.0 leaves it
    host.run(["systemctl", "restart", STEER], timeout=90)
    owners = host.run(["stat", "-c", "%U", "/run/meshd", "/run/meshd/main.sock", UPSTREAM_SOCKET])[1].split()
    expect(owners == ["meshd"] * 3, f"the directory and its sockets belong to {owners}")
    return "restarting meshd-steer leaves the agent's sockets alone"


def plain_restart(fleet):
    for host in fleet.hosts:
        fleet.streams.open()
        restart(host)
        fleet.streams.open()
        fleet.streams.open(["tcp"])
        host.run(["systemctl", "restart", fleet.unit_of(host)])
        fleet.streams.expect_cut()
        fleet.streams.expect_cut()
        fleet.streams.expect_complete()
    return "gRPC streams of the main and the draining process get UNAVAILABLE; TCP continues"


def crash(fleet):
    host = fleet.agents[0]
    fleet.streams.open()
    restart(host)
    host.run(["systemctl", "kill", "--kill-who=main", "--signal=KILL", AGENT])
    fleet.streams.expect_cut()
    wait_until("systemd restarts the agent", lambda: host.unit(AGENT)["NRestarts"] == "1", 30, 0.2)
    expect("status=9/KILL" in host.journal(AGENT), "systemd did not see the main process exit")
    fleet.streams.wait_until_reachable()
    return "systemd restarts a successor that is killed while its predecessor drains"


run_part("regen", [None, None],
         [mesh, replacements, rollback, package_upgrade, helper_restart, plain_restart, crash])
