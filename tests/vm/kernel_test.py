"""kernel_test.py BUILD PACKAGING KERNEL...: the shipped units on real kernels. Run it with scripts/vm."""

import json
import re
import signal
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from guest import Guest  # noqa: E402
from harness import Steps, expect, wait_until  # noqa: E402
from image import make_disk, make_initramfs  # noqa: E402
from mesh import Programs  # noqa: E402

DB, DB6, UNGUARDED = "10.77.0.1:5432", "[fd77::1]:5432", "10.77.0.1:8080"
REMOTE, REMOTE6 = "10.77.0.2", "[fd77::2]"
OUTSIDER = "nsenter -n/run/netns/outside"
SHOP = "/usr/bin/setpriv --reuid shop --regid shop --clear-groups"
INSTALL = "[Install]\nWantedBy=multi-user.target\n"

# None of these units is ordered after a unit of meshd.
FILES = {
    "etc/meshd/meshd.yaml": "bind: 10.77.0.1\n",
    "etc/meshd/conf.d/services.yaml": """services:
  - {name: db, port: 5432, exposure: mesh}
  - {name: legacy, port: 7001, process: {unit: legacy.service}}
  - {name: shop, port: 7002, process: {user: shop}}
  - {name: beam, port: 7003, udp_ports: [7003], all_listeners: true, process: {unit: beam.service},
     exposure: mesh}
""",
    "usr/bin/get": """#!/bin/sh
for address; do
  result=$(timeout 20 wget -q -O - "http://$address/" 2>&1)
  case $result in
    *refused* | *"not permitted"*) echo blocked ;;
    *reset* | *"error getting response"*) echo denied ;;
    *) echo "$result" ;;
  esac
done
""",
    "etc/systemd/system/db.service": f"""[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'httpd -p 5432 -h /srv; httpd -p 8080 -h /srv; \\
  {OUTSIDER} get {DB} {DB6} {UNGUARDED} >/run/outsider; {SHOP} get {REMOTE} {REMOTE6} >/run/shop'
{INSTALL}""",
    "etc/systemd/system/legacy.service": f"""[Unit]
StartLimitIntervalSec=0
After=db.service
[Service]
Type=oneshot
ExecStart=sh -c 'xargs get </etc/legacy >/run/legacy'
{INSTALL}""",
    "etc/systemd/system/beam.service": f"""[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'httpd -p 7777 -h /srv; {OUTSIDER} timeout 3 get 10.77.0.1:7777 >/run/beam; true'
""",
    "srv/cgi-bin/client": "#!/bin/sh\nprintf '\\r\\n%s\\n' \"$REMOTE_ADDR\" | tr -d '[]' | sed s/::ffff://\n",
    # udp PORT echoes datagrams. udp ADDRESS PORT [connect] prints the reply's text and source.
    "usr/bin/udp": """#!/usr/bin/perl
socket(S, 2, 2, 0);
if (@ARGV == 1) {
  bind(S, pack("S n x12", 2, $ARGV[0])) or die $!;
  exit if fork;
  close STDOUT; close STDERR;
  while (1) { $from = recv(S, $text, 9999, 0); send(S, $text, 0, $from) }
}
$to = pack("S n a4 x8", 2, $ARGV[1], scalar gethostbyname($ARGV[0]));
$ARGV[2] ? connect(S, $to) && send(S, "hello", 0) : send(S, "hello", 0, $to);
$SIG{ALRM} = sub { print "silence\\n"; exit };
alarm 20;
$from = recv(S, $text, 9999, 0);
print !$from ? "blocked" : $from eq $to ? $text : "misaddressed", "\\n";
""",
    # Sends one datagram to a mesh address from a socket that is bound to eth0.
    "usr/bin/misdirect": """#!/usr/bin/perl
socket(S, 2, 2, 0);
setsockopt(S, 1, 25, "eth0") or die $!;
$to = pack("S n C4 x8", 2, 7, 127, 128, 1, 1);
print send(S, "hello", 0, $to) ? "sent" : $! == 1 ? "blocked" : $!, "\\n";
""",
    # flow PORT replies with its client's address. flow NAME PORT COMMAND... prints the replies to one socket
    # of the user shop, before the commands and after each.
    "usr/bin/flow": """#!/usr/bin/perl
if (@ARGV == 1) {
  socket(S, 2, 2, 0);
  bind(S, pack("S n x12", 2, $ARGV[0])) or die $!;
  exit if fork;
  close STDOUT; close STDERR;
  while (1) { $from = recv(S, $text, 99, 0); send(S, join(".", unpack("x2 n C4", $from)), 0, $from) }
}
($name, $port, @commands) = @ARGV;
$> = getpwnam("shop"); socket(S, 2, 2, 0); $> = 0;
connect(S, pack("S n a4 x8", 2, $port, scalar gethostbyname($name))) or die $!;
vec($socket, fileno(S), 1) = 1;
for $command ("true", @commands) {
  system("$command >/dev/null") == 0 or die $command;
  recv(S, $text, 99, 0) while select($ready = $socket, undef, undef, 0);
  $text = "silence";
  for (1 .. 20) {
    send(S, "hello", 0);
    last if select($ready = $socket, undef, undef, 3) && recv(S, $text, 99, 0);
  }
  print "$text\\n";
}
""",
    "etc/systemd/system/sender.service": "[Unit]\nStartLimitIntervalSec=0\n[Service]\nType=oneshot\n"
                                         "ExecStart=/usr/bin/perl /etc/sender\n",
    "usr/bin/engine": Path(__file__).with_name("engine").read_text(),
    "etc/systemd/system/engine.socket": "[Socket]\nListenStream=/run/engine.sock\nAccept=yes\n",
    "etc/systemd/system/engine@.service": "[Service]\nExecStart=-/usr/bin/engine\nStandardInput=socket\n",
}


def same(output, expected):
    expect(output.split() == expected.split(), f"expected {expected!r}, got {output!r}")
    return expected


class Test:
    def __init__(self, guest):
        self.guest, self.run = guest, guest.run

    def steps(self):
        return [self.steering, self.caller_identity, self.host_facts, self.exposure, self.direct_callers,
                self.capture, self.exited_senders, self.datagrams, self.bound_sockets,
                self.port_ranges, self.egress,
                self.other_namespaces, self.client_addresses, self.lasting_flows,
                self.declared_namespace, self.container_rules,
                self.crash, self.daemons_stopped,
                self.reboot, self.reboot_without_bpf, self.policy_without_bpf, self.steering_without_bpf,
                self.removal]

    def legacy(self, addresses):
        """Each call starts the unit again, in a new control group."""
        return self.run(f"echo '{addresses}' >/etc/legacy; systemctl start legacy && cat /run/legacy")

    def wait_for_mesh(self):
        wait_until("a response from db.mesh", lambda: self.run(f"{SHOP} get db.mesh:5432") == "hello", 180, 2)

    def mode(self):
        return json.loads(self.run("meshd-steer status --json"))["Mode"]

    def first_boot(self):
        self.guest.boot()
        self.run("meshctl cluster init --no-start --default deny && systemctl start meshd-server db")
        allow = "meshctl intentions allow shop db && echo done"
        wait_until("a leader", lambda: self.run(allow, check=False).endswith("done"), 180, 2)
        self.release = self.run("uname -r")
        return self.release

    def steering(self):
        self.wait_for_mesh()
        status = self.run("cat /proc/$(systemctl show -P MainPID meshd-steer)/status")
        net_admin, net_raw, bpf = 1 << 12, 1 << 13, 1 << 39
        expect(f"CapEff:\t{net_admin | net_raw | bpf:016x}" in status and "Seccomp:\t2" in status, status)
        return same(self.mode(), "sk_lookup")

    def caller_identity(self):
        same(self.legacy("db.mesh:5432"), "denied")
        self.run("meshctl intentions allow legacy db")
        # The agent needs a moment to see a new control group, so the unit makes several attempts.
        wait_until("the unit is allowed", lambda: "hello" in self.legacy("db.mesh:5432 " * 3), 90, 2)
        return same(self.run(f"{SHOP} get db.mesh:5432; get db.mesh:5432"), "hello denied")

    def host_facts(self):
        self.run("meshctl acl grant anonymous agent:write guest")
        host = json.loads(self.run("wget -q -O - http://127.0.0.1:8500/v1/agent/host"))
        expect(host["Memory"]["total"] > 0 and len(host["CPU"]) == 1, (host["Memory"], host["CPU"]))
        return f"{host['Memory']['total'] >> 20} MiB, 1 processor"

    def exposure(self):
        same(self.run(f"get {DB}"), "hello")
        return same(self.run(f"{OUTSIDER} get {DB} {DB6} {UNGUARDED}"), "blocked blocked hello")

    def direct_callers(self):
        """The unit and its connection are gone before the agent looks."""
        file = "/etc/meshd/conf.d/remote.yaml"
        service = {"name": "remote", "address": REMOTE, "port": 80, "exposure": "count"}
        self.run(f"echo '{json.dumps({'services': [service]})}' >{file} && meshctl reload")

        def recorded():
            same(self.legacy(REMOTE), "hello")
            return "legacy.service" in self.run("meshctl flows --direct --service remote")
        wait_until("the unit is recorded", recorded, 240, 5)
        self.run(f"rm {file} && meshctl reload")
        return "legacy.service"

    def capture(self):
        """Edits the file, so that the helper loads the programs. meshctl would load them as full root."""
        self.run("printf 'user:1002\\nuser:shop\\n' >/etc/meshd/capture")
        stranger = f"{SHOP.replace('shop', '1002')} get {DB}"
        wait_until("intentions apply to a captured user", lambda: self.run(stranger) == "denied", 60, 2)
        return same(self.run(f"{SHOP} get {DB}"), "hello")

    def exited_senders(self):
        """Each sender's socket and control group are gone before the agent continues."""
        file = "/etc/meshd/conf.d/sender.yaml"
        services = [{"name": "sender", "process": {"unit": "sender.service"}}, {"name": "sink", "port": 514}]
        self.run("setsid nc -ll -p 514 -e sh -c 'cat >>/run/sink' >/dev/null 2>&1 & true")
        self.run(f"echo '{json.dumps({'services': services})}' >{file} && meshctl reload")
        self.run("meshctl intentions allow sender sink")
        lookup = "nslookup -type=a sink.mesh | grep -o '127\\.1[0-9.]*$' | tail -n 1"
        wait_until("the sink's address", lambda: self.run(lookup, check=False), 90, 2)
        script = 'socket(S, 2, 1, 0); connect(S, pack("S n C4 x8", 2, 514, %s)); syswrite(S, "message\\n")'
        self.run(f"echo '{script % self.run(lookup).replace('.', ', ')}' >/etc/sender")
        pid = self.run("systemctl show -P MainPID meshd-server")
        self.run(f"kill -STOP {pid}; for n in 1 2 3; do systemctl start sender; done; kill -CONT {pid}")
        wait_until("all messages", lambda: self.run("cat /run/sink", check=False).split() == ["message"] * 3,
                   90, 2)
        self.run(f"rm {file} && meshctl reload")
        return "3 of 3"

    def datagrams(self):
        """The user shop is captured."""
        file = "/etc/meshd/conf.d/echo.yaml"
        self.run(f"udp 7; echo 'services: [{{name: echo, udp_ports: [7]}}]' >{file} && meshctl reload")
        self.run("meshctl intentions allow shop echo")
        wait_until("a reply", lambda: self.run(f"{SHOP} udp echo.mesh 7") == "hello", 120, 2)
        stranger = f"{SHOP.replace('shop', '1002')} udp 10.77.0.1 7"
        wait_until("intentions apply to a captured user", lambda: self.run(stranger) == "silence", 120, 2)
        calls = ("echo.mesh 7 connect", "10.77.0.1 7", "10.77.0.1 7 connect")
        output = self.run("; ".join(f"{SHOP} udp {call}" for call in calls))
        self.run(f"rm {file} && meshctl reload")
        return same(output, "hello hello hello")

    def bound_sockets(self):
        same(self.run("misdirect"), "blocked")
        warning = "selects a network interface"
        wait_until("doctor warns", lambda: warning in self.run("meshctl doctor", check=False), 120, 5)
        return "blocked and reported"

    def port_ranges(self):
        """The unit's first connection from outside comes before the agent has seen the listener."""
        self.run("meshctl intentions allow shop beam; systemctl daemon-reload; systemctl start beam")
        expect("hello" not in self.run("cat /run/beam"), "the new listener was open")
        self.run("ls /sys/fs/bpf/meshd/v1/link_guard_listener /sys/fs/bpf/meshd/v1/link_track_udp")
        call = f"{SHOP} get beam.mesh:7777 10.77.0.1:7777 {UNGUARDED}"
        wait_until("the mesh reaches it", lambda: self.run(call).split() == ["hello"] * 3, 90, 2)
        return same(self.run(f"{SHOP.replace('shop', '1002')} get 10.77.0.1:7777"), "denied")

    def egress(self):
        same(self.run(f"{SHOP} get {REMOTE} {REMOTE6}"), "hello hello")
        self.run("echo 'egress mesh user:shop' >>/etc/meshd/capture")
        wait_until("the policy applies", lambda: self.run(f"{SHOP} get {REMOTE}") == "blocked", 60, 2)
        return same(self.run(f"{SHOP} get {REMOTE6} db.mesh:5432; get {REMOTE}"), "blocked hello hello")

    def other_namespaces(self):
        self.run("meshctl egress mesh legacy --except ::/0")
        return same(self.run(f"{OUTSIDER} {SHOP} get {UNGUARDED}"), "hello")

    def client_addresses(self):
        """An outsider reaches an IPv4 and a dual-stack listener, both closed, through an ingress."""
        file, page = "/etc/meshd/conf.d/seen.yaml", "cgi-bin/client?"
        services = [{"name": name, "port": port, "exposure": "mesh", "preserve_client_ip": True}
                    for name, port in (("four", 84), ("both", 86))]
        listeners = {"0.0.0.0:8094": "four", "0.0.0.0:8096": "both", "[::]:8096": "both"}
        services.append({"name": "edge", "ingress": [{"bind": bind, "service": name}
                                                     for bind, name in listeners.items()]})
        self.run("httpd -p 0.0.0.0:84 -h /srv && httpd -p 86 -h /srv")
        self.run(f"echo '{json.dumps({'services': services})}' >{file} && meshctl reload")
        self.run("meshctl intentions allow edge four && meshctl intentions allow edge both")
        targets = " ".join(f"'{at}/{page}'" for at in ("10.77.0.1:8094", "10.77.0.1:8096", "[fd77::1]:8096"))
        expected = f"{REMOTE} {REMOTE} {REMOTE6.strip('[]')}"
        wait_until("a response", lambda: self.run(f"{OUTSIDER} get 10.77.0.1:8094 10.77.0.1:8096").split()
                   == ["hello"] * 2, 90, 2)
        for command in ("true", "systemctl restart meshd-steer"):
            self.run(command)
            same(self.run(f"{OUTSIDER} get {targets}"), expected)
        self.run(f"rm {file} && meshctl reload")
        return expected

    def lasting_flows(self):
        """A UDP flow keeps its port and its client's address, whether or not its socket is handed over."""
        file = "/etc/meshd/conf.d/flow.yaml"
        services = "services: [{name: flow, udp_ports: [17], preserve_client_ip: true}]"
        self.run(f"flow 17; echo '{services}' >{file} && meshctl reload")
        self.run("meshctl intentions allow shop flow")
        wait_until("a reply", lambda: self.run(f"{SHOP} udp flow.mesh 17").endswith(".10.77.0.1"), 120, 2)
        seen = self.run("flow flow.mesh 17 'meshctl restart' 'systemctl restart meshd-server' "
                        "'systemctl stop meshd-server && systemctl start meshd-server'")
        self.run(f"rm {file} && meshctl reload")
        expect(seen.endswith(".10.77.0.1"), seen)
        return same(seen, f"{seen.split()[0]} " * 4)

    def declared_namespace(self):
        """The namespace is created after the unit has started, so its mount must propagate."""
        box, file = "nsenter -n/run/netns/box", "/etc/meshd/conf.d/box.yaml"
        self.run(f"echo 'services: [{{name: box, port: 81, netns: /run/netns/box}}]' >{file}")
        self.run("systemctl start meshd-netns && meshctl reload && /usr/bin/ip netns add box")
        self.run(f"{box} /usr/bin/ip link set lo up && {box} httpd -p 127.0.0.1:81 -h /srv")
        wait_until("it is denied", lambda: self.run(f"{box} {SHOP} get db.mesh:5432") == "denied", 90, 2)
        self.run("meshctl intentions allow box db && meshctl intentions allow shop box")
        both = f"{box} get db.mesh:5432; {SHOP} get box.mesh:81"
        for command in ("true", "systemctl restart meshd-netns", "systemctl restart meshd-server"):
            self.run(command)
            wait_until("it calls and is called", lambda: self.run(both).split() == ["hello"] * 2, 90, 2)
        same(self.run(f"{box} udp 7; {box} udp 127.128.1.1 7 connect"), "blocked")
        status = self.run("cat /proc/$(systemctl show -P MainPID meshd-netns)/status")
        bind_service, net_admin, sys_admin = 1 << 10, 1 << 12, 1 << 21
        expect(f"CapEff:\t{bind_service | net_admin | sys_admin:016x}" in status, status)
        expect("Seccomp:\t2" in status, status)
        self.run(f"rm {file} && meshctl reload")
        wait_until("it is detached", lambda: self.run(f"{box} get 127.128.0.1") == "blocked", 60, 2)
        self.run("systemctl stop meshd-netns")
        return "denied, allowed, called on its loopback, detached"

    def container_rules(self):
        """Pods get most of the same nftables rules."""
        sealed, file = "nsenter -n/run/netns/sealed", "/etc/meshd/conf.d/engine.yaml"
        for words in ("netns add sealed", "link add sealed up type veth peer name eth0 netns sealed",
                      "address add 10.88.0.1/24 dev sealed"):
            self.run(f"/usr/bin/ip {words}")
        for words in ("link set lo up", "link set eth0 up", "address add 10.88.0.2/24 dev eth0",
                      "route add default via 10.88.0.1"):
            self.run(f"{sealed} /usr/bin/ip {words}")
        self.run(f"{sealed} httpd -p 80 -h /srv && {sealed} httpd -p 81 -h /srv")
        self.run(f"echo 'container_engines: [/run/engine.sock]' >{file}")
        self.run("systemctl start engine.socket meshd-netns && meshctl reload")
        wait_until("its call is captured", lambda: self.run(f"{sealed} get {DB}") == "denied", 90, 2)
        self.run("meshctl intentions allow sealed db && meshctl intentions allow shop sealed")
        both = f"{sealed} get {DB}; {SHOP} get sealed.mesh"
        for command in ("true", "systemctl restart meshd-netns"):
            self.run(command)
            wait_until("it calls and is called", lambda: self.run(both).split() == ["hello"] * 2, 90, 2)
        self.run(f"systemctl stop meshd-netns engine.socket && rm {file} && meshctl reload")
        return same(self.run("get 10.88.0.2 10.88.0.2:81"), "blocked hello")

    def crash(self):
        """The call is made while no daemon runs, so it must wait in a socket that systemd holds."""
        self.wait_for_mesh()
        pid = self.run("systemctl show -P MainPID meshd-server")
        self.run(f"kill -ABRT {pid}; while kill -0 {pid} 2>/dev/null; do sleep 1; done")
        same(self.run(f"RES_OPTIONS='timeout:30 attempts:1' {SHOP} get db.mesh:5432"), "hello")
        return self.run("grep -m1 -A1 Backtrace: /run/meshd/crashes | tail -n 1")

    def daemons_stopped(self):
        self.run("systemctl stop meshd-server meshd-steer && nft flush ruleset")
        self.exposure()
        return same(self.legacy(f"{REMOTE} {REMOTE6}"), "blocked hello")

    def first_connections(self):
        same(self.run("cat /run/outsider"), "blocked blocked hello")
        return same(self.run("cat /run/shop"), "blocked blocked")

    def reboot(self):
        """The agent is not enabled, so it does not start."""
        self.run(f"echo '{REMOTE} {REMOTE6}' >/etc/legacy")
        self.run("systemctl enable --no-reload db legacy meshd-steer && sync")
        self.guest.boot()
        self.first_connections()
        return same(self.run(f"cat /run/legacy; {SHOP} get {DB}"), "blocked hello blocked")

    def reboot_without_bpf(self):
        """The helper is not enabled either: its saved rules pull it in."""
        self.run("systemctl disable --no-reload meshd-steer; sync")
        self.guest.boot("without_bpf=1")
        return self.first_connections()

    def policy_without_bpf(self):
        if not self.release.startswith("5.10."):
            return same(self.run("cat /run/legacy"), "blocked hello")
        # This kernel's nftables cannot match control groups.
        self.run("systemctl is-failed legacy && test ! -e /run/legacy")
        return self.run("grep -o 'not starting legacy.service[^:]*' /run/units.log")

    def steering_without_bpf(self):
        self.run("systemctl start meshd-server")
        self.wait_for_mesh()
        self.exposure()
        status = self.run("meshd-steer status")
        expect(re.search(rf"{REMOTE} to port 5432: [1-9]", status), status)
        same(self.run("udp 7; udp 127.128.1.1 7 connect; misdirect"), "blocked blocked")
        return same(self.mode(), "nftables")

    def removal(self):
        self.run("systemctl stop meshd-steer && meshd-steer remove")
        same(self.run("nft list tables; find /var/lib -path '*/meshd-steer/*'"), "")
        return same(self.run(f"{OUTSIDER} get {DB}"), "hello")


def run_kernel(steps, kernel, guest):
    test = Test(guest)
    for step in (test.first_boot, *test.steps()):
        if steps.step(f"{kernel.name} {step.__name__.replace('_', ' ')}", step):
            continue
        if guest.qemu:
            print(guest.run("tail -n 8 /run/units.log", check=False), flush=True)
        if not guest.qemu or step == test.first_boot:
            return


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    steps = Steps()
    for kernel in map(Path, sys.argv[3:]):
        with tempfile.TemporaryDirectory(dir=kernel.parent) as folder:
            disk = make_disk(Programs(sys.argv[1]), Path(sys.argv[2]), FILES, Path(folder))
            guest = Guest(kernel, make_initramfs(kernel, Path(folder)), disk)
            try:
                run_kernel(steps, kernel, guest)
            finally:
                guest.power_off()
    steps.finish()


if __name__ == "__main__":
    main()
