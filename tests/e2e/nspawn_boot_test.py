"""Boot order: Debian's nginx, with its stock unit, proxies to a mesh name. A part of scripts/nspawn."""

import contextlib
import os
import signal
import sys

from harness import expect, wait_until
from nspawn_fleet import AGENT, SERVER, STEER, run_part

SITE = """
server { listen 80; location / { proxy_pass http://app.mesh:8000; } }
server { listen 81; return 200 private; }
"""

# Sends a single request as soon as nginx has started.
FIRST_REQUEST = """[Unit]
After=nginx.service
[Service]
Type=oneshot
ExecStart=curl -sS -m 20 -o /run/first-response http://127.0.0.1/
[Install]
WantedBy=multi-user.target
"""

# Prints each port that accepts a connection.
OUTSIDER = """
import socket, sys, time
for _ in range(200_000):
    for port in (80, 81):
        with socket.socket() as client:
            client.settimeout(0.05)
            if client.connect_ex((sys.argv[1], port)) == 0:
                print(port, file=sys.stderr, flush=True)
    time.sleep(0.01)
"""


@contextlib.contextmanager
def drop_in(host, unit, text):
    path = f"/etc/systemd/system/{unit}.d/test.conf"
    host.write(path, text)
    yield
    os.remove(host.path(path))


def reboot_and_check(front, while_down=lambda: None):
    front.power_cycle(while_down)
    expect(front.unit("nginx")["ActiveState"] == "active", f"nginx: {front.journal('nginx', '-n', '9')}")
    response = front.run(["cat", "/run/first-response"])[1]
    expect(response == "app", f"the first response was {response!r}")
    expect("ordering cycle" not in front.run(["journalctl", "-b"])[1], "systemd found an ordering cycle")


def boot_delay(front):
    """Seconds from the agent's first start to the point where dependent units may start."""
    def first_logged(unit):
        return float(front.journal(unit, "-b", "-q", "-o", "short-unix").split()[0])
    return first_logged("nss-lookup.target") - first_logged(AGENT)


def setup(fleet):
    front, back = fleet.agents
    for unit in ("postgresql", "postgresql@", "cron"):
        os.symlink("/dev/null", front.path(f"/etc/systemd/system/{unit}.service"))
    back.write("/srv/index.html", "app")
    back.host.start([sys.executable, "-m", "http.server", "--directory", back.path("/srv"), "8000"], "app")
    back.write("/etc/meshd/conf.d/app.yaml", "services: [{name: app, port: 8000}]\n")
    front.write("/etc/meshd/conf.d/private.yaml", "services: [{name: private, port: 81, exposure: mesh}]\n")
    fleet.create_mesh()
    fleet.server.run(["meshctl", "acl", "mode", "deny"])
    front.run(["meshctl", "dns", "enable", "--yes"])
    wait_until("app", lambda: front.run(["curl", "-s", "app.mesh:8000"], check=False)[1] == "app", 30, 0.2)
    front.write("/etc/nginx/sites-available/default", SITE)
    front.write("/etc/systemd/system/first-request.service", FIRST_REQUEST)
    front.run(["systemctl", "enable", "first-request"])
    fleet.outsider = back.host.start([sys.executable, "-c", OUTSIDER, front.host.address], "outsider")
    return "nginx proxies to app.mesh on another host"


def boots(fleet):
    delays = []
    for _ in range(fleet.options.rounds):
        reboot_and_check(fleet.agents[0])
        delays.append(boot_delay(fleet.agents[0]))
    return f"nginx served its first request on all {len(delays)}; the agent took at most {max(delays):.1f} s"


def boots_without_servers(fleet):
    fleet.server.run(["systemctl", "stop", SERVER], timeout=90)
    return boots(fleet)


def reload_without_servers(fleet):
    front = fleet.agents[0]
    front.write("/etc/meshd/conf.d/typo.yaml", "servces: []\n")
    expect(front.run(["systemctl", "reload", AGENT], check=False)[0] != 0, "a failed reload exits with 0")
    wait_until("the error in the status", lambda: "typo.yaml:1:1" in front.unit(AGENT)["StatusText"], 10, 0.1)
    os.remove(front.path("/etc/meshd/conf.d/typo.yaml"))
    front.run(["systemctl", "restart", STEER], timeout=90)
    front.run(["systemctl", "reload", AGENT])
    return "in ACL mode deny, systemctl reload fails for a typo and succeeds without it"


def slow_steering(fleet):
    front = fleet.agents[0]
    # Type=exec lets the agent start before the helper listens.
    late = "[Service]\nType=exec\nExecStart=\nExecStart=sh -c 'sleep 2; exec meshd-steer serve'\n"
    with drop_in(front, STEER, late):
        reboot_and_check(front)
    return f"nginx waited {boot_delay(front):.1f} s"


def late_network(fleet):
    front = fleet.agents[0]
    dhcp = "[Service]\nExecStartPre=+systemd-run sh -c 'sleep 3; ip route add default dev eth0'\n"
    with drop_in(front, AGENT, dhcp):
        reboot_and_check(front, lambda: front.host.run(["ip", "route", "del", "default"]))
    return f"nginx waited {boot_delay(front):.1f} s for the default route"


def broken_agent(fleet):
    """The boot finishes. nginx has no mesh name here, so it starts and opens the protected port."""
    front = fleet.agents[0]
    front.write("/etc/nginx/sites-available/default", SITE.replace("app.mesh", "127.0.0.1"))
    faults = {"hangs": "ExecStart=\nExecStart=sh -c 'trap \"\" TERM; exec sleep 600'",
              "crashes": "ExecStart=\nExecStart=false",
              "is misconfigured": "Environment=MESHD_HTTP_PORT=none",
              "has no catalog": "ExecStartPre=rm -f /var/lib/meshd/cache/catalog"}
    results = []
    for name, lines in faults.items():
        with drop_in(front, AGENT, f"[Service]\n{lines}\n"):
            front.power_cycle()
            expect(front.run(["curl", "-sS", "127.0.0.1:81"])[1] == "private", f"agent {name}: no nginx")
            results.append(f"{name}: {boot_delay(front):.1f} s")
            if name == "hangs":
                front.run(["systemctl", "stop", "--no-block", AGENT])
                front.run(["systemctl", "kill", "--signal=KILL", AGENT], check=False)
    expect("the catalog" in front.journal(AGENT, "-b", "-g", "startup is incomplete"), "no warning")
    return "; ".join(results)


def exposure(fleet):
    expect(fleet.outsider.stop(signal.SIGTERM) == -signal.SIGTERM, "the outsider exited early")
    ports = fleet.outsider.log_text().split()
    expect("80" in ports, "the outsider never reached the open port")
    expect("81" not in ports, f"the outsider reached the protected port {ports.count('81')} times")
    return f"during all boots an outsider reached the open port {len(ports)} times, the protected port never"


run_part("boot", [None, "legacy", None],
         [setup, boots, boots_without_servers, reload_without_servers, slow_steering, late_network,
          broken_agent, exposure])
