"""The events, the hosts on which they happen, and what the manual allows each to lose."""

import json
import re
import signal
import time
from dataclasses import dataclass
from typing import Callable

from combinations.kinds import CALLERS
from combinations.lab import eventually
from deadlines import scaled
from harness import expect
from manager import Adopted

SILENCE_SECONDS = 4  # some calls wait only 5 s for the destination's agent, which is dialed once a second
REQUEST_GRACE_SECONDS = 1  # of a plain restart
STALL_SECONDS = 0.9
TEAM_RULES = 'service_prefix "ant-" { policy = "write", intentions = "write" }'


def nothing(_call, _strike):
    return False


def anything(_call, _strike):
    return True


def impatient_calls(call, strike):
    """docs/reference/udp.md, "Flows", and docs/enforcement.md, "Failover in the caller"."""
    was_long = strike.node.role == "back" and strike.ended - strike.began > SILENCE_SECONDS
    return was_long and (call.kind.is_udp or call.kind.is_pinned)


def idle_http_of_people(call, strike):
    """docs/upgrades.md, below the table. The request was sent on a connection that the restart closed."""
    was_open = strike.node.role == call.caller.host and call.opened < strike.ended
    return call.caller.is_remote and call.kind.has_requests and was_open and not call.arrivals


def long_requests(call, strike):
    """docs/upgrades.md, the table."""
    is_long = call.habit == "slow" or call.ended - call.sent >= REQUEST_GRACE_SECONDS
    was_cut = call.kind.has_requests and is_long and call.sent < strike.ended
    return was_cut or impatient_calls(call, strike) or idle_http_of_people(call, strike)


def open_connections(call, strike):
    """docs/reference/restarts.md, "Crashes", and docs/enforcement.md, "Failover in the caller"."""
    is_refused = call.kind.is_pinned and strike.node.role == "back"
    return call.held_since(strike.node) <= strike.killed or is_refused or impatient_calls(call, strike)


def negotiated_ports(call, _strike):
    """docs/reference/port-ranges.md: by name, the agent cannot tell a caller's sessions apart."""
    return bool(call.kind.range) and call.kind.dials == "name" and call.habit == "short"


def reload(_lab, strike):
    strike.node.define(meta={"reloaded": str(strike.began)})
    strike.node.ctl("reload")


def restart(_lab, strike):
    node, old = strike.node, strike.node.daemon.process
    node.baseline = None
    node.daemon.process = Adopted(json.loads(node.ctl("restart", "--json"))["Main"]["PID"], old.stdout)
    expect(old.wait(30) == 0, "the replaced process failed")


def restart_with_slow_helper(lab, strike):
    """The new process serves before it has the helper's sockets and tables."""
    helper = strike.node.steer.process
    helper.send_signal(signal.SIGSTOP)
    try:
        restart(lab, strike)
    finally:
        helper.send_signal(signal.SIGCONT)


def plain_restart(_lab, strike):
    strike.node.manager.replace()
    strike.node.wait()


def helper_restart(_lab, strike):
    strike.node.steer.stop(signal.SIGTERM, 20)
    strike.node.start_steer()


def stall(_lab, strike):
    """Each is long enough for the other agents to distrust their pooled connections."""
    for _ in range(4):
        strike.node.daemon.process.send_signal(signal.SIGSTOP)
        time.sleep(STALL_SECONDS)
        strike.node.daemon.process.send_signal(signal.SIGCONT)
        time.sleep(STALL_SECONDS / 2)


def crash(lab, strike):
    def crashes():
        return float(re.search(r"^meshd_crashes_total (\S+)$", strike.node.metrics(), re.MULTILINE)[1])

    def while_down():
        time.sleep(scaled(0.1))  # the other agents read the resets
        strike.killed = time.monotonic()
        lab.judge.await_attempts(1)
    before = crashes()
    strike.node.manager.crash(while_down)
    strike.node.wait()
    expect(crashes() == before + 1, "the crash was not counted")


def reboot(lab, strike):
    strike.node.power_off()
    strike.node.power_on()
    lab.await_health(lab.back, True)


def drain(lab, strike):
    lab.undrain(lab.server)
    lab.drain(strike.node)
    lab.judge.await_attempts(3)
    lab.undrain(strike.node)
    lab.drain(lab.server)


def denial(lab, strike):
    denied = [caller for caller in CALLERS.values() if caller.is_allowed and caller.host == strike.node.role]
    for caller in denied:
        lab.server.ctl("intentions", "deny", caller.name, "*")
    lab.await_rollout()
    bar = lab.judge.bar("a service that denies it", lambda call, _: call.caller in denied)
    lab.judge.await_attempts(4)
    bar.lift()
    for caller in denied:
        lab.server.ctl("intentions", "allow", caller.name, "*")
    lab.await_rollout()


def ca_rotation(lab, _strike):
    lab.server.ctl("ca", "rotate")
    # An agent requests a certificate at most once a minute.
    eventually("every host uses the new root", lambda: not lab.server.ctl_json("ca", "status")["Behind"],
               seconds=90, pause=1)


def address_change(lab, strike):
    node = strike.node
    strike.moves_address = node is lab.back
    network, _, last = node.host.address.rpartition(".")
    node.renumber(f"{network}.{int(last) + 50}")
    node.baseline = None
    eventually("the new address", lambda: lab.server.sees(node.name, node.host.address), pause=0.2)
    node.wait()
    lab.await_health(lab.back, True)
    lab.announce_address()


def registrations_at(kind, back):
    """Yields a host's role, and a registration there that names a port or path of the kind."""
    for port in (kind.port, *kind.range[:1]):
        ports = {"UDPPorts": [{"Port": port}]} if kind.is_udp else {"Port": port}
        yield "back", ports
        yield "front", {"Address": back.host.address, **ports}
        yield "back", {"Upstreams": [{"Name": "ant-own", "Bind": f"127.0.0.1:{port}"}]}
    if kind.listens == "socket":
        yield "back", {"Upstreams": [{"Name": "ant-own", "Bind": kind.socket_path(back.sockets)}]}


def second_team(lab, _strike):
    """Its registrations may be accepted or rejected. The invariants must hold either way."""
    def register(role, body):
        path = "/v1/agent/service/register"
        status, _, text = lab.nodes[role].http.call("PUT", path, body, {"X-Consul-Token": token})
        expect(status in (200, 403, 409), f"{body}: {status} {text}")
        return status == 200
    lab.server.http.put("/v1/acl/policy", {"Name": "ant", "Rules": TEAM_RULES})
    token = lab.server.ctl_json("acl", "token", "create", "--policy", "ant")["SecretID"]
    lab.await_rollout()
    for role in ("front", "back"):
        expect(register(role, {"Name": "ant-own", "Port": 6999}), "the team cannot register its own service")
    for kind in lab.kinds:
        name = f"ant-{kind.name}"
        for number, (role, fields) in enumerate(registrations_at(kind, lab.back)):
            register(role, {"ID": f"{name}-{number}", "Name": name, **fields})
        source = {"Name": CALLERS["ant-client"].name, "Action": "allow"}
        lab.server.http.put("/v1/config", {"Kind": "service-intentions", "Name": name, "Sources": [source]})
    lab.await_rollout()
    lab.judge.await_attempts(4)


@dataclass(frozen=True)
class Event:
    name: str
    action: Callable  # of the lab and the strike
    hosts: tuple
    may_lose: Callable  # of a call that passes through that host, and the strike


# The order saves time: certificates are a minute old at the rotation, and a restart would renew them.
# A reboot makes the applications forget their clients, so it comes last.
EVENTS = (
    Event("reload", reload, ("back", "front"), nothing),
    Event("helper-restart", helper_restart, ("back", "front"), nothing),
    Event("stall", stall, ("back",), nothing),
    Event("drain", drain, ("back",), negotiated_ports),
    Event("denial", denial, ("front",), anything),
    Event("ca-rotation", ca_rotation, ("server",), nothing),
    Event("restart", restart, ("back", "front", "server"), idle_http_of_people),
    Event("slow-helper", restart_with_slow_helper, ("back", "front"), idle_http_of_people),
    Event("plain-restart", plain_restart, ("back", "front"), long_requests),
    Event("crash", crash, ("back", "front", "server"), open_connections),
    Event("second-team", second_team, ("back",), nothing),
    Event("address-change", address_change, ("front", "back"), anything),
    Event("reboot", reboot, ("front", "back"), anything),
)
