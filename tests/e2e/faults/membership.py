"""Joins, removals, and hosts or servers that are down."""

import shutil
from pathlib import Path

from faults.lab import PATIENCE, case, printed
from harness import expect, wait_until


def join_as_advised(lab, host, fix, token=None):
    expect("systemctl" not in fix, f"starting the unit would not help: {fix}")
    lab.run_fix(host, fix, "meshctl join", token=token or lab.a.ctl("token", "join"))
    lab.systemctl(host, "start", "meshd")  # under systemd, `join` does this


@case("membership")
def never_joined(lab):
    host = lab.spare[0]
    join_as_advised(lab, host, lab.doctor(host, "agent", "has not joined a mesh"))


@case("membership")
def join_failed(lab):
    host = lab.spare[1]
    token = Path(host.host.path("token"))
    token.write_text(lab.a.ctl("token", "join"))
    lab.firewall(lab.a, f"ip saddr {host.host.address} drop")
    status, _, _ = lab.meshctl(host, "join", "--token-file", str(token), "--timeout", "1s", "--no-start",
                               *host.place)
    expect(status != 0, "the join passed the firewall")
    lab.firewall(lab.a, "accept")
    join_as_advised(lab, host, lab.doctor(host, "agent", "the last join did not complete"))


@case("membership")
def host_removed(lab):
    lab.a.ctl("cluster", "remove", lab.b.name)
    lab.b.daemon.allow_exit(4)
    lab.b.daemon.process.wait(PATIENCE)
    fix = lab.doctor(lab.b, "agent", "was removed from the mesh")
    lab.run_fix(lab.b, fix, "meshctl leave")
    join_as_advised(lab, lab.b, fix)


@case("hosts")
def join_token_forbids_the_service(lab):
    host = lab.spare[0]
    host.join(lab.a.ctl("token", "join", "--services", "api-*").strip())
    lab.define(host, "name: batch", reload=False)
    lab.systemctl(host, "start", "meshd")
    fix = lab.doctor(host, "services", r"batch: not registered: this host may register only api-\*")
    lab.run_fix(lab.a, fix, "meshctl cluster allowed-services")
    wait_until("batch in the catalog", lambda: lab.a.http.json("/v1/catalog/service/batch"), PATIENCE, 0.2)


@case("hosts")
def agent_crashed(lab):
    lab.b.kill()
    lab.probe("web", "network", "cannot connect to the agent")
    lab.run_fix(lab.b, lab.doctor(lab.a, "peers", f"{lab.b.name}.*marked as failed"), "systemctl")


@case("hosts")
def only_server_down(lab):
    lab.a.kill()
    lab.run_fix(lab.a, lab.doctor(lab.b, "servers", "no server is reachable"), "systemctl")


@case("hosts")
def clone_of_a_joined_host(lab):
    clone = lab.spare[1]
    shutil.copytree(lab.b.host.path("data"), clone.host.path("data"), dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("*.tmp"))
    fenced = clone.host.start([lab.programs.meshd, "agent", *clone.place], "clone")
    fenced.allow_exit(4)
    fenced.process.wait(PATIENCE)
    lab.run_fix(clone, lab.doctor(clone, "clone", f"fenced.*{lab.b.host.address}"), "meshctl identity reset")
    join_as_advised(lab, clone, lab.doctor(clone, "agent", "has not joined"))


@case("membership")
def address_changed_with_a_fixed_bind(lab):
    host = lab.spare[0]
    old, new = host.host.address, "10.77.0.63"
    host.host.run(["sh", "-c", f"ip addr del {old}/24 dev eth0 && ip addr add {new}/24 dev eth0"])
    key, = printed(r"update (\w+) in meshd.yaml.*restart", lab.doctor(host, "address", f"{old}: .*no longer"))
    config = Path(host.config)
    config.write_text(config.read_text().replace(f"{key}: {old}", f"{key}: {new}"))
    lab.restart(host)


def three_servers(lab):
    for host in lab.spare:
        if host.daemon is None:
            host.join(lab.a.ctl("token", "join", "--server").strip())
            lab.systemctl(host, "start", "meshd-server")
    wait_until("three voters", lambda: len(lab.a.ctl_json("cluster", "status")["Voters"]) == 3, PATIENCE, 0.2)
    return lab.spare


@case("servers")
def one_of_three_servers_down(lab):
    host = three_servers(lab)[0]
    host.kill()
    lab.run_fix(host, lab.doctor(lab.b, "servers", f"{host.name}.*down.*tolerance is 0"), "systemctl")


@case("servers")
def quorum_lost(lab):
    for host in three_servers(lab):
        host.kill()
    fix = lab.doctor(lab.a, "servers", "there is no leader")
    for host in lab.spare:
        lab.run_fix(host, fix, "systemctl")


@case("servers")
def server_destroyed(lab):
    host = three_servers(lab)[1]
    host.kill()
    lab.run_fix(lab.a, lab.doctor(lab.a, "servers", f"{host.name}.*down"), "meshctl cluster remove")
