"""Firewalls, MTU, DNS and steering."""

import shutil
from pathlib import Path

from faults.lab import PATIENCE, WEB, case, printed
from harness import expect


@case("firewall")
def mesh_port_dropped(lab):
    lab.firewall(lab.b, "tcp dport 8303 drop")
    lab.doctor(lab.a, "peers", r"TCP port 8303 \(service traffic\) does not respond")
    lab.open_firewall(lab.probe("cache", "network", "cannot connect to the agent.*HOST_TIMEOUT"))


@case("firewall")
def mesh_port_rejected(lab):
    lab.firewall(lab.b, "tcp dport 8303 reject with tcp reset")
    lab.a.curl("http://cache.mesh:6379/", check=False)
    lab.open_firewall(lab.doctor(lab.a, "traffic", "cache: .*HOST_UNREACHABLE.*cannot connect to the agent"))


@case("firewall")
def inbound_gossip_udp_blocked(lab):
    lab.firewall(lab.b, "udp dport 8301 drop")
    lab.doctor(lab.a, "peers", f"{lab.b.name}.*UDP port 8301")
    lab.open_firewall(lab.doctor(lab.b, "peers", "this host: inbound UDP to .*:8301"))


@case("firewall")
def gossip_tcp_blocked(lab):
    lab.firewall(lab.b, "tcp dport 8301 drop")
    lab.open_firewall(lab.doctor(lab.a, "peers", "TCP port 8301"))


@case("firewall")
def server_port_blocked(lab):
    lab.firewall(lab.a, "tcp dport 8300 reject with tcp reset")
    lab.open_firewall(lab.doctor(lab.b, "peers", r"TCP port 8300 \(server RPC\)"))


def drop_large_packets(lab, receiver):
    for host in (lab.a, lab.b):  # without segmentation offload, the firewall sees real packet sizes
        host.host.run(["ip", "link", "set", "eth0", "mtu", "1500", "gso_max_segs", "1"])
        lab.firewall(host, "meta length > 1400 drop" if host is receiver else "accept")


def lower_mtu(lab, host, fix):
    lab.run_fix(host, fix, "ip link")
    problems = lab.problems(lab.a, "explain", "--probe", lab.client, "cache")
    expect(not problems, f"the probe still fails: {problems}")


@case("network")
def mtu_black_hole(lab):
    drop_large_packets(lab, lab.b)
    lab.doctor(lab.a, "peers", "MTU black hole")
    lower_mtu(lab, lab.a, lab.probe("cache", "payload", f"to {lab.b.name} stalls.*MTU black hole"))


@case("network")
def mtu_black_hole_on_the_return_path(lab):
    drop_large_packets(lab, lab.a)
    lab.doctor(lab.a, "peers", "MTU black hole")
    lab.probe("cache", "payload", f"from {lab.b.name} stalls.*MTU black hole")
    lower_mtu(lab, lab.b, lab.doctor(lab.b, "peers", "MTU black hole"))


@case("steering")
def steering_helper_not_started(lab):
    host = lab.spare[0]
    host.join(lab.a.ctl("token", "join").strip())
    host.start_daemon("agent")
    lab.run_fix(host, lab.doctor(host, "steering", "meshd-steer"), "systemctl")


@case("steering")
def helper_may_not_load_bpf(lab):
    host = lab.spare[1]
    host.join(lab.a.ctl("token", "join").strip())
    host.steer = host.host.start(["setpriv", "--bounding-set=-bpf,-sys_admin", lab.programs.steer, "serve",
                                  *host.steer_place, "--user", "root"], "steer")
    host.start_daemon("agent")
    printed("systemd unit: it needs CAP_BPF", lab.doctor(host, "steering", "nftables.*not permitted"))
    lab.systemctl(host, "restart", "meshd-steer")


@case("steering")
def udp_cannot_be_carried(lab):
    """These hosts hide the control groups. senders_test.py covers a host that has them."""
    lab.b.host.run(["bash", "-c", "echo message >/dev/udp/127.128.1.1/514"])
    lab.run_fix(lab.b, lab.doctor(lab.b, "udp", "refused .datagrams: 1.: cgroup v2"), "systemctl")


@case("steering")
def conntrack_table_nearly_full(lab):
    """The real limit applies to the whole machine, so the daemon sees files in its place."""
    folder = Path(lab.b.host.path("netfilter"))
    folder.mkdir()
    (folder / "nf_conntrack_count").write_text("60000\n")
    (folder / "nf_conntrack_max").write_text("65536\n")
    lab.b.daemon.stop(lab.b.daemon.stop_signal, PATIENCE)
    lab.b.start_daemon("agent", ["unshare", "--mount", "sh", "-c",
                                 'mount --bind "$0" /proc/sys/net/netfilter && exec "$@"', str(folder)])
    fix = lab.doctor(lab.b, "conntrack", "60000 of 65536 entries")
    limit, = printed(r"'sysctl -w net.netfilter.nf_conntrack_max=(\d+)'", fix)
    (folder / "nf_conntrack_max").write_text(limit)


@case("steering")
def exposure_not_enforced(lab):
    lab.b.steer.stop(lab.b.steer.stop_signal)
    lab.define(lab.b, f"{WEB}, exposure: mesh")
    lab.run_fix(lab.b, lab.doctor(lab.b, "exposure", "meshd-steer is not running"), "systemctl")


@case("network")
def resolver_not_configured(lab):
    host = lab.b
    host.host.give_own_etc()
    if Path("/etc/machine-id").exists():  # without it, the host would look like a clone
        shutil.copy("/etc/machine-id", host.host.own_etc)
    Path(host.host.own_etc, "resolv.conf").write_text("nameserver 127.0.0.2\n")
    lab.restart(host)
    lab.run_fix(host, lab.doctor(host, "dns", "does not resolve through 127.0.0.2"), "meshctl dns enable")
