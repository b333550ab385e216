"""`meshctl nomad setup` with the packaged units, and a stand-in for Nomad. A part of scripts/nspawn."""

import json
import os
import uuid

from harness import expect, wait_until
from nspawn_fleet import run_part

NETNS = "meshd-netns.service"
# Its command line is `nomad agent`: the shell runs the file /srv/agent.
NOMAD_UNIT = """[Service]
WorkingDirectory=/srv
ExecStart=@/bin/sh nomad agent
[Install]
WantedBy=multi-user.target
"""


def setup(host, *flags):
    return json.loads(host.run(["meshctl", "nomad", "setup", "--json", *flags], check=False, timeout=90)[1])


def first_setup(fleet):
    host = fleet.server
    fleet.create_server()
    host.write("/etc/nomad.d/nomad.hcl", "client {\n  enabled = true\n}\n")
    host.write("/etc/systemd/system/nomad.service", NOMAD_UNIT)
    host.write("/srv/agent", "while sleep 3600; do :; done\n")
    for plugin in ("bridge", "firewall", "host-local", "loopback", "portmap"):
        host.write(f"/opt/cni/bin/{plugin}", "")
        os.chmod(host.path(f"/opt/cni/bin/{plugin}"), 0o755)
    host.run(["systemctl", "enable", "--now", "nomad"])
    report = setup(host, "--yes")
    expect(len(report["Changed"]) == 5 and report["RestartRequired"] == ["meshd", "nomad"], report)
    host.run(["meshctl", "restart"], timeout=90)
    host.run(["systemctl", "restart", "nomad"])
    wait_until("the host is ready", lambda: setup(host, "--check")["Ready"], 30, 0.5)
    return "ready after the two restarts"


def repeated_setup(fleet):
    host = fleet.server
    pid = host.unit(NETNS)["MainPID"]
    report = setup(host)
    expect(report["Ready"] and not report["Changed"] and not report["RestartRequired"], report)
    host.run(["systemctl", "disable", NETNS])
    expect(not setup(host, "--check")["Ready"], "a disabled unit passes the check")
    expect(setup(host, "--yes")["Ready"] and host.unit(NETNS)["MainPID"] == pid, host.journal(NETNS))
    return "enables the helper again, and restarts nothing"


def reboot(fleet):
    host = fleet.server
    host.power_cycle()
    fleet.wait_until_serving(host)
    wait_until("the host is ready", lambda: setup(host, "--check")["Ready"], 30, 0.5)
    started = [int(host.unit(unit)["ExecMainStartTimestampMonotonic"])
               for unit in (NETNS, fleet.unit_of(host), "nomad.service")]
    expect(started == sorted(started), started)
    return "the helper starts first, then the agent, then Nomad"


def allocation(fleet):
    """As with Nomad, /run/netns is created after the helper has entered its sandbox."""
    host, allocation_id = fleet.server, str(uuid.uuid4())
    service_id = f"_nomad-task-{allocation_id}-group-app-web-http"
    host.run(["ip", "netns", "add", allocation_id])
    host.run(["ip", "-n", allocation_id, "link", "set", "lo", "up"])
    sidecar = {"Port": 21000, "Proxy": {"Config": {"bind_address": "0.0.0.0", "bind_port": 21000}}}
    service = {"ID": service_id, "Name": "web", "Port": 8080, "Connect": {"SidecarService": sidecar}}
    host.run(["curl", "-sSf", "--unix-socket", "/run/meshd/agent.sock", "-X", "PUT",
              "-d", json.dumps(service), "http://localhost/v1/agent/service/register"])
    host.run(["env", f"NOMAD_ALLOC_ID={allocation_id}", "NOMAD_GROUP_NAME=app",
              "/usr/local/lib/meshd-nomad/bin/consul", "connect", "envoy",
              "-proxy-id", f"{service_id}-sidecar-proxy", "-bootstrap"], timeout=60)
    listening = host.run(["nsenter", f"--net=/run/netns/{allocation_id}", "ss", "-Hltn"])[1]
    expect(":21000 " in listening, host.journal(NETNS))
    return "the sandboxed helper attaches it"


def undo(fleet):
    host = fleet.server
    expect(len(setup(host, "--undo", "--yes")["Changed"]) == 5, "not every file was removed")
    drop_ins = host.run(["systemctl", "show", "--property=DropInPaths", "nomad.service"])[1]
    expect(drop_ins.strip() == "DropInPaths=", f"systemd still has a drop-in: {drop_ins}")
    return "systemd no longer has the drop-in"


run_part("nomad", [None], [first_setup, repeated_setup, reboot, allocation, undo])
