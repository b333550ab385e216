"""Host trouble. It lasts until an action ends its kind, heals its host or settles everything."""

import contextlib
import os
import resource
import signal
import struct
import time

import green
import recovery
import traffic
from disks import fill
from harness import run
from operations import usable_node
from plans import Draw, action
from world import DATA_SIZE, Unavailable

DAY = 86400
CLOCK_OFFSETS = (45, 1800, 2 * DAY, 2 * DAY, 10 * DAY, 400 * DAY, -45, -1800, -2 * DAY, -400 * DAY)
PORTS = {"servers": 8300, "gossip": 8301, "mesh": 8303, "gateways": 8304}


@action("trouble/kill", 2, host=Draw.host)
def crash(world, host):
    """SIGKILL, after which the service manager starts the daemon again."""
    node = world.node(host)
    node.end_daemon()
    node.await_api()


@action("trouble/kill", host=Draw.host)
def kill(world, host):
    node = world.node(host)
    node.troubles["down"] = lambda: None
    node.end_daemon()
    node.manager.drop()


@action("trouble/pause", 2, host=Draw.host)
def pause(world, host):
    node = usable_node(world, host)
    node.send_signal(signal.SIGSTOP)
    node.troubles["paused"] = lambda: node.send_signal(signal.SIGCONT)


@action("trouble/partition", 3, host=Draw.host, cut=("all", "inbound", *["servers"] * 3, *PORTS))
def partition(world, host, cut):
    """Drops all of a host's packets, those that it receives, or those of one port. Replaces the last cut."""
    node = world.node(host)
    matches = [f"th {end} {PORTS[cut]}" for end in ("sport", "dport")] if cut in PORTS else [""]
    hooks = {"input": "iifname"} if cut == "inbound" else {"input": "iifname", "output": "oifname"}
    empty = "add table inet cut; delete table inet cut"
    script = [empty, "add table inet cut"]
    for hook, device in hooks.items():
        script.append(f"add chain inet cut {hook} {{ type filter hook {hook} priority 0; }}")
        script += [f"add rule inet cut {hook} {device} eth0 meta l4proto {{ tcp, udp }} {match} drop"
                   for match in matches]
    node.host.run(["nft", "; ".join(script)])
    node.troubles["partition"] = lambda: node.host.run(["nft", empty])


@action("trouble/partition", site=Draw.site)
def cut_wan(world, site):
    network = world.sites[site].network
    network.in_bridge("link", "set", "wan", "down")
    world.sites[site].servers[0].troubles["wan"] = lambda: network.in_bridge("link", "set", "wan", "up")


@action("trouble/clock", 3, host=Draw.host, offset=CLOCK_OFFSETS)
def wrong_clock(world, host, offset):
    node = world.node(host)

    def step(seconds):
        with node.clock_file.open("r+b") as file:
            file.write(struct.pack("q", seconds))
    step(offset)
    node.troubles["clock"] = lambda: step(0)
    world.had_wrong_clock = True
    if node.verb == "server" and offset > 7 * DAY:
        node.site.outlived_leaves = True
        node.site.discard_copies_if_root_expires()


@action("trouble/disk", 3, host=Draw.host)
def fill_disk(world, host):
    """Shrinks the file system first, so that filling it takes little memory."""
    node = world.node(host)
    data = node.host.path("data")

    def free():
        run(["mount", "-o", f"remount,size={DATA_SIZE}", data])
        with contextlib.suppress(FileNotFoundError):  # a host that joins again empties its disk
            os.remove(node.host.path("data", "filler"))
    if "disk" not in node.troubles:
        usage = os.statvfs(data)
        used = (usage.f_blocks - usage.f_bfree) * usage.f_frsize
        run(["mount", "-o", f"remount,size={used + (48 << 20)}", data])
    fill(node)
    node.troubles["disk"] = free


@action("trouble/descriptors", 3, host=Draw.host, spare=(-10, 0, 0, 1, 3, 10))
def limit_descriptors(world, host, spare):
    """Leaves the running daemon this many more descriptors than it has open."""
    node = world.node(host)
    if not node.pids():
        raise Unavailable(f"{node.name} is not running")
    normal, hard = resource.getrlimit(resource.RLIMIT_NOFILE)

    def limit(soft_limit):
        for pid in node.pids():
            with contextlib.suppress(ProcessLookupError, FileNotFoundError):
                resource.prlimit(pid, resource.RLIMIT_NOFILE, (soft_limit(pid), hard))
    limit(lambda pid: max(3, len(os.listdir(f"/proc/{pid}/fd")) + spare))
    node.troubles["descriptors"] = lambda: limit(lambda pid: normal)


def ending(name, family, weight, *troubles):
    """Registers an action that ends one kind of trouble everywhere, so that kinds come and go separately."""
    def end(world):
        for node in world.nodes:
            if ended := [node.troubles.pop(trouble) for trouble in troubles if trouble in node.troubles]:
                for function in ended:
                    function()
                node.await_api(5)
    end.__name__ = name
    action(f"trouble/{family}", weight)(end)


ending("start_daemons", "kill", 1.5, "down")
ending("resume", "pause", 2, "paused")
ending("reconnect", "partition", 2, "partition", "wan")
ending("correct_clocks", "clock", 1, "clock")
ending("free_disks", "disk", 0.7, "disk")
ending("restore_descriptors", "descriptors", 1.5, "descriptors")


@action("always", 1.5, seconds=(1, 1, 2, 3, 6, 12))
def wait(world, seconds):
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(left, 1.5))
        world.supervise()
        traffic.probe(world, 0.5)


@action("always", 0.4, host=Draw.host)
def heal(world, host):
    node = world.node(host)
    node.heal()
    node.await_api()
    world.finish_procedures()


@action("always", 1.5)
def trust_reports(world):
    """Whatever the trouble, either the reports show it or everything works."""
    for _ in range(green.EXPIRING_SECONDS // green.SAMPLE_SECONDS + 1):  # for the traces of past trouble
        if any(node.troubles for node in world.nodes) or green.is_clean(world):
            break
        time.sleep(green.SAMPLE_SECONDS)
    return "working" if green.verify(world) else "reported"


@action("always", 0.4)
def settle(world):
    """Ends all trouble and checks the recovery. Every run also ends with this."""
    recovery.await_recovery(world, world.patience)
