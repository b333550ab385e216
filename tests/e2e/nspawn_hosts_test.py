"""Joins, clones and address changes with the packaged units. A part of scripts/nspawn."""

import json

from harness import expect, run, wait_until
from nspawn_fleet import AGENT, run_part

JOIN = ["meshctl", "join", "--json", "--token-file", "-"]


def address_of(fleet, host):
    nodes = json.loads(fleet.server.run(["meshctl", "nodes", "--json"])[1])
    return {node["Node"]: node["Address"] for node in nodes}.get(host.name)


def repeated_join(fleet):
    host = fleet.agents[0]
    fleet.create_server()
    fleet.prepare(host)
    token = fleet.join_token()

    def join_changes():
        return json.loads(host.run(JOIN, stdin=token, timeout=120)[1])["Changed"]
    expect(join_changes(), "the first join reports no change")
    host.run(["meshctl", "dns", "enable", "--yes"])
    expect(not join_changes(), "the second join reports a change")
    host.run(["systemctl", "stop", AGENT])
    expect(join_changes(), "starting the unit is not reported as a change")
    return "usable immediately; only starting the unit counts as a change"


def address_change(fleet):
    host = fleet.agents[0]
    pid = host.unit(AGENT)["MainPID"]
    host.host.run(["sh", "-ec", "ip -4 addr flush dev eth0; ip addr add 10.77.0.62/24 dev eth0; "
                   "ip route replace default dev eth0"])
    wait_until("the new address", lambda: address_of(fleet, host) == "10.77.0.62", 60, 0.5)
    last_ping = host.unit(AGENT)["WatchdogTimestampMonotonic"]
    wait_until("a watchdog ping", lambda: host.unit(AGENT)["WatchdogTimestampMonotonic"] != last_ping, 40, 1)
    unit = host.unit(AGENT)
    expect((unit["MainPID"], unit["ActiveState"]) == (pid, "active"), host.journal(AGENT, "-n", "20"))
    return "same process, and it still notifies systemd"


def clone(fleet):
    original, copy = fleet.agents
    fleet.prepare(copy)
    run(["cp", "-a", original.path("/var/lib/meshd"), copy.path("/var/lib")])
    token = fleet.join_token()
    status, _, error = copy.run(JOIN, stdin=token, check=False, timeout=120)
    expect(status != 0 and f"clone of node {original.name}" in error, f"exit status {status}: {error}")
    expect(copy.unit(AGENT)["NRestarts"] == "0", "systemd restarts the clone")
    copy.run(["meshctl", "identity", "reset", "--yes"])
    copy.run(JOIN, stdin=token, timeout=120)
    addresses = [address_of(fleet, host) for host in fleet.agents]
    expect(addresses == ["10.77.0.62", copy.host.address], addresses)
    return "fenced; after a reset it joins as a separate node"


run_part("hosts", [None, None, None], [repeated_join, address_change, clone])
