"""Strikes at servers: SIGKILL, a pause, a cable taken out, a way that carries nothing, a server that is replaced. Each takes a generator and returns what it did."""

import os
import shutil
import signal
import time

from harness import wait_until


def kill(cluster, victims, rng):
    down = rng.uniform(0, 2)
    for victim in victims:
        victim.kill()
    time.sleep(down)
    for victim in victims:
        cluster.restart(victim)
    for victim in victims:
        wait_until(f"{victim.name} serves its socket", victim.answers, 15)
    return f"{', '.join(v.name for v in victims)} killed for {down:.1f} s"


def pause(victim, rng):
    length = rng.uniform(0.5, 3)
    victim.daemon.process.send_signal(signal.SIGSTOP)
    time.sleep(length)
    victim.daemon.process.send_signal(signal.SIGCONT)
    return f"{victim.name} paused for {length:.1f} s"


def unplug(cluster, victim, rng):
    length = rng.uniform(0.5, 3)
    cluster.network.partition(victim.host, cut=True)
    time.sleep(length)
    cluster.network.partition(victim.host, cut=False)
    return f"{victim.name} without its cable for {length:.1f} s"


def sever(cluster, victim, rng):
    """What a cable cannot do: packets are dropped in one direction only, or between two servers that both reach the third."""
    length = rng.uniform(0.5, 3)
    others = [server for server in cluster.servers if server is not victim]
    cut_off = rng.choice([others, [rng.choice(others)]])
    addresses = ", ".join(server.host.address for server in cut_off)
    ways = rng.choice([["from"], ["to"], ["from", "to"]])
    chains = {"from": f"chain in {{ type filter hook input priority 0; ip saddr {{ {addresses} }} drop; }};",
              "to": f"chain out {{ type filter hook output priority 0; ip daddr {{ {addresses} }} drop; }};"}
    victim.host.run(["nft", f"table ip severed {{ {' '.join(chains[way] for way in ways)} }}"])
    time.sleep(length)
    victim.host.run(["nft", "delete table ip severed"])
    return f"{victim.name} without packets {' and '.join(ways)} {', '.join(server.name for server in cut_off)} for {length:.1f} s"


def partition(cluster, victim, rng):
    return rng.choice([unplug, sever, sever])(cluster, victim, rng)


def replacement(torture, rng):
    """A server is lost with its disk, taken out of the cluster, and joins anew: it learns the state, then votes."""
    cluster = torture.cluster
    victim = cluster.leader() if rng.random() < 0.5 else rng.choice(cluster.servers)
    other = rng.choice([server for server in cluster.servers if server is not victim])
    victim.kill()
    data = victim.host.path("data")
    for path in (os.path.join(data, name) for name in os.listdir(data)):
        (shutil.rmtree if os.path.isdir(path) else os.remove)(path)
    wait_until("another server leads", lambda: cluster.leader() is not victim and cluster.status(other).get("Leader"), 10)
    other.ctl("cluster", "remove", victim.name)
    began = time.monotonic()
    victim.join(other.ctl("token", "join", "--server").strip())
    cluster.start(victim)
    wait_until("all vote again", lambda: len(cluster.status(other).get("Voters") or []) == len(cluster.servers), 60, pause=0.1)
    return f"{victim.name} lost its disk, was removed, and voted {time.monotonic() - began:.1f} s after it joined anew"


def kills(torture, rng):
    cluster = torture.cluster
    lot = rng.random()
    anyone = rng.choice(cluster.servers)
    if lot < 0.35:
        return kill(cluster, [anyone], rng)
    if lot < 0.65:
        return "leader " + kill(cluster, [cluster.leader()], rng)
    if lot < 0.75:
        return kill(cluster, rng.sample(cluster.servers, 2), rng)
    if lot < 0.85:
        return kill(cluster, cluster.servers, rng)
    if lot < 0.93:
        return pause(cluster.leader() if rng.random() < 0.5 else anyone, rng)
    return partition(cluster, cluster.leader() if rng.random() < 0.5 else anyone, rng)
