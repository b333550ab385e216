#!/usr/bin/env python3
"""After `meshctl dns enable`, a host follows the name servers of Debian's NetworkManager.

    network_manager_test.py BUILD-FOLDER [SUITE]
"""

import os
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import as_user, expect, run, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

HERE = Path(__file__).resolve().parent
SUITE = sys.argv[2] if len(sys.argv) > 2 else "bookworm"
# Each name server has another address for shop.example.
SHOP = {"10.77.0.21": "192.0.2.1", "10.77.0.22": "192.0.2.2", "10.77.0.23": "192.0.2.3"}
FIRST, SECOND, THIRD = SHOP
MARK = "# Names of the mesh, by 'meshctl dns enable'; 'meshctl dns disable' takes this out.\n"

# The host has no systemd, and must not reach the machine's.
PRIVATE_RUN = 'mount --bind "$0" /run && mount --bind /run/systemctl /usr/bin/systemctl && exec "$@"'
SYSTEMCTL = '#!/bin/sh\n[ "$2" != NetworkManager ] || kill -HUP "$(cat /run/network-manager.pid)"\n'
# With a read-only /sys, NetworkManager does not wait for udev.
FROM_TREE = ('mount -t tmpfs none /var/lib && mount -o remount,bind,ro /sys && mount --bind "$0" /usr && '
             'exec "$@"')
BUS = """<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen>
<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>
</busconfig>"""
SETTINGS = """[main]
plugins=keyfile
auth-polkit=false
hostname-mode=none
no-auto-default=*
[keyfile]
unmanaged-devices=except:interface-name:site0
"""


class ManagedHost:
    def __init__(self, network, programs):
        self.a, self.b = self.hosts = [MeshHost(host, programs, "nobody") for host in network.hosts]
        self.usr = run([str(HERE / "unpack_network_manager"), SUITE], timeout=900)[1].strip() + "/usr"
        host = self.b.host
        host.give_own_etc()
        self.etc, self.run = Path(host.own_etc), Path(host.path("own-run"))
        self.resolv_conf = self.etc / "resolv.conf"
        for folder in (self.run / "dbus", self.etc / "NetworkManager/conf.d"):
            folder.mkdir(parents=True)
        (self.run / "systemctl").write_text(SYSTEMCTL)
        (self.run / "systemctl").chmod(0o755)
        (self.etc / "bus.conf").write_text(BUS)
        (self.etc / "machine-id").write_text("0123456789abcdef" * 2 + "\n")
        (self.etc / "NetworkManager/NetworkManager.conf").write_text(SETTINGS)
        inside = host.inside(["sh", "-c", PRIVATE_RUN, str(self.run)])
        host.inside = lambda command, user=None: [*inside, *as_user(user), *command]

    def from_tree(self, *command):
        return ["unshare", "--uts", "sh", "-c", FROM_TREE, self.usr, *command]

    def nmcli(self, *words, check=True):
        return self.b.host.run(self.from_tree("nmcli", *words), check=check)[0] == 0

    def find(self, name):
        return self.b.host.run(["getent", "ahostsv4", name], check=False)[1].split(" ")[0]

    def move_to(self, server, search="site.example"):
        self.nmcli("connection", "modify", "site", "ipv4.dns", server, "ipv4.dns-search", search)
        self.nmcli("device", "reapply", "site0")
        wait_until(f"the host queries {server}", lambda: self.find("shop.example") == SHOP[server])

    def expect_mesh_names(self):
        expect(self.find(f"{self.b.name}.node.mesh") == self.b.host.address, self.resolv_conf.read_text())

    def start(self):
        for server, address in SHOP.items():
            self.a.host.run(["ip", "address", "add", server, "dev", "lo"])
            command = ["python3", str(HERE / "site_dns.py"), server, "shop.example", address]
            self.a.host.start(command, f"dns-{server}").read_ready_line()
        host = self.b.host
        host.run(["ip", "link", "add", "site0", "type", "veth", "peer", "name", "site1"])
        host.run(["ip", "link", "set", "site1", "up"])
        host.start(self.from_tree("dbus-daemon", "--nofork", "--config-file=/etc/bus.conf"), "dbus")
        wait_until("the bus", (self.run / "dbus/system_bus_socket").exists)
        dispatcher = "/" + str(next(Path(self.usr).rglob("nm-dispatcher")).relative_to(Path(self.usr).parent))
        host.start(self.from_tree(dispatcher, "--persist"), "dispatcher")
        manager = host.start(self.from_tree("/usr/sbin/NetworkManager", "--debug"), "network-manager")
        (self.run / "network-manager.pid").write_text(str(manager.process.pid))
        wait_until("NetworkManager", lambda: self.nmcli("device", "show", "site0", check=False), 60)
        self.nmcli("connection", "add", "con-name", "site", "type", "ethernet", "ifname", "site0",
                   "ipv4.method", "manual", "ipv4.addresses", "10.78.0.1/24", "ipv4.dns", FIRST,
                   "ipv6.method", "disabled")
        wait_until("the connection", lambda: self.nmcli("connection", "up", "site", check=False), 60)
        wait_until("NetworkManager's server", lambda: self.find("shop.example") == SHOP[FIRST])
        self.b.be_first("allow")
        wait_until("the agent's DNS", lambda: self.b.dig(f"{self.b.name}.node.mesh", server="127.128.0.53"))

    def enabled_by_a_release(self):
        """What 0.3.0 wrote. Only the agent can follow."""
        (self.etc / "NetworkManager/conf.d/meshd.conf").write_text(MARK + "[main]\ndns=none\n")
        self.nmcli("general", "reload")
        shutil.copy(self.resolv_conf, self.etc / "resolv.conf.before-meshd")
        lines = MARK + "nameserver 127.128.0.53\nnameserver"
        self.resolv_conf.write_text(self.resolv_conf.read_text().replace("nameserver", lines, 1))
        self.move_to(SECOND)
        self.expect_mesh_names()
        expect("again" in self.b.ctl_json("dns", "status")["Fix"], "'dns status' misses the frozen file")

    def enabled_again(self):
        self.b.ctl("dns", "enable", "--yes")
        expect(SECOND in self.resolv_conf.read_text(), self.resolv_conf.read_text())
        expect("nothing to do" in self.b.ctl("dns", "enable", "--yes"), "a second run changes something")
        expect(not self.b.ctl_json("dns", "status")["Fix"], "'dns status' still has a fix")

    def follows(self):
        self.move_to(THIRD, "example")
        wait_until("the new search domain", lambda: self.find("shop") == SHOP[THIRD])
        self.expect_mesh_names()

    def follows_without_the_agent(self):
        self.b.daemon.stop()
        self.move_to(FIRST)
        self.b.start_daemon("server")
        wait_until("mesh names", lambda: self.find(f"{self.b.name}.node.mesh"))

    def stops_following(self):
        """The script checks at each event that the file is still NetworkManager's."""
        def expect_no_change():
            self.b.host.run(self.from_tree("/etc/NetworkManager/dispatcher.d/00-meshd", "site0", "up"))
            expect(self.resolv_conf.read_text() == edited, self.resolv_conf.read_text())

        original = self.resolv_conf.read_text()
        edited = original.replace(FIRST, THIRD)
        settings = self.etc / "NetworkManager/conf.d"
        (settings / "10-site.conf").write_text("[main]\ndns=none\n")
        self.resolv_conf.write_text(edited)
        expect_no_change()
        (settings / "10-site.conf").unlink()
        (settings / "meshd.conf").rename(settings / "removed")  # as by an earlier release's `dns disable`
        expect_no_change()
        (settings / "removed").rename(settings / "meshd.conf")
        self.resolv_conf.write_text(original)

    def disabled(self):
        self.b.ctl("dns", "disable", "--yes")
        expect(not list(self.etc.rglob("*meshd*")), f"left behind: {list(self.etc.rglob('*meshd*'))}")
        self.move_to(SECOND)
        expect("127.128.0.53" not in self.resolv_conf.read_text(), self.resolv_conf.read_text())

    def own_file_is_retained(self):
        """An administrator has taken the file from NetworkManager."""
        (self.etc / "NetworkManager/conf.d/10-site.conf").write_text("[main]\ndns=none\n")
        self.nmcli("general", "reload")
        self.resolv_conf.write_text(f"# Generated by NetworkManager\nnameserver {THIRD}\n")
        self.b.ctl("dns", "enable", "--yes")
        expect(not (self.etc / "NetworkManager/dispatcher.d/00-meshd").exists(), "the script was installed")
        wait_until("the file's server",
                   lambda: self.b.dig("shop.example", server="127.128.0.53") == [SHOP[THIRD]])

    def steps(self):
        return [self.start, self.enabled_by_a_release, self.enabled_again, self.follows,
                self.follows_without_the_agent, self.stops_following, self.disabled,
                self.own_file_is_retained]


run_steps("nm", 2, ManagedHost)
