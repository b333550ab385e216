"""What happens to a whole machine: reboots, disks that are reverted to an image, and new addresses."""

import collections
import contextlib
import shutil
import signal
import time
from pathlib import Path

import traffic
from deadlines import scaled
from harness import Failed, run, wait_until
from model import Outcome
from plans import Draw, action
from world import STORE, Unavailable

BOOT_SECONDS = 2.5  # for which the client keeps calling the store while one of its hosts boots
CATCH_UP_SECONDS = 8
Image = collections.namedtuple("Image", "path registrations positions ledger")


@contextlib.contextmanager
def powered_off(nodes, number=signal.SIGKILL):
    """Stops the hosts, and boots them after the block. A host of the store comes back as its replica."""
    site = nodes[0].site
    for node in nodes:
        node.power_off(number)
    if site.primary in nodes:
        site.promote(site.replica)
    yield
    for node in nodes:
        node.boot()
    calls = [call for call in traffic.calls_of(site) if call.name == STORE]
    deadline = time.monotonic() + BOOT_SECONDS
    while site.replica in nodes and time.monotonic() < deadline:
        site.world.supervise()
        traffic.probe(site.world, 0.5, calls)
        time.sleep(0.1)
    for node in nodes:
        node.await_api()


@action("trouble/kill", 1.5, host=Draw.host, how=("crash", "clean"))
def reboot(world, host, how):
    with powered_off([world.node(host)], signal.SIGTERM if how == "clean" else signal.SIGKILL):
        pass


# ---- images of the data directory ----

def is_stopped(pid):
    with contextlib.suppress(OSError):
        threads = Path(f"/proc/{pid}/task").glob("*/stat")
        return all(path.read_text().rpartition(") ")[2][0] in "TZ" for path in threads)
    return not Path(f"/proc/{pid}").exists()


@contextlib.contextmanager
def frozen(nodes):
    def all_stopped():
        for node in nodes:
            node.send_signal(signal.SIGSTOP)  # again, because a daemon may have just started its successor
        return all(is_stopped(pid) for node in nodes for pid in node.pids())
    wait_until("the daemons stop", all_stopped, 10)
    try:
        yield
    finally:
        for node in nodes:
            if "paused" not in node.troubles:
                node.send_signal(signal.SIGCONT)


def take_image(node):
    """As a VM snapshot does, this copies the files of one moment."""
    path = node.host.path("image")
    shutil.rmtree(path, ignore_errors=True)
    with frozen([node]):
        run(["cp", "--archive", "--sparse=always", node.host.path("data"), path], 60)
    positions = {timeline: timeline.oldest for timeline in node.timelines}
    node.image = Image(path, node.registrations.saved(), positions, node.site.ledger.saved())


def recover(server):
    """Agents do not follow the only server back in time, until the operator runs this as documented."""
    if server.troubles:
        return False
    server.end_daemon(signal.SIGTERM)
    outcome, _ = server.command("cluster", "recover", "--yes", "--no-start", *server.place)
    server.await_api()
    return outcome is Outcome.ACKNOWLEDGED


def restore_image(node):
    image, site = node.image, node.site
    node.empty("data")
    if "disk" in node.troubles:
        node.troubles.pop("disk")()
    run(["cp", "--archive", "--sparse=never", f"{image.path}/.", node.host.path("data")], 60)
    node.registrations = image.registrations.saved()
    for timeline, position in image.positions.items():
        timeline.oldest = position
    if site.servers == [node]:
        site.rewind(image.ledger)
        site.was_reverted = True
        site.world.unfinished[f"the recovery of {node.name}"] = lambda: recover(node)


def others_have_everything(node):
    """Whether the other servers have a leader, and each has applied all that was committed."""
    others = [server for server in node.site.servers if server is not node]
    if not all(server.usable for server in others):
        return False

    def caught_up():
        others[0].read("/v1/kv/absent?consistent", absent=[], timeout=2)
        states = [server.read("/v1/mesh/cluster?stale", timeout=2) for server in others]
        return min(state["AppliedIndex"] for state in states) >= max(state["CommitIndex"] for state in states)
    with contextlib.suppress(Failed):
        return wait_until("the other servers", caught_up, scaled(CATCH_UP_SECONDS), 0.2, Unavailable)
    return False


def some_machine(draw):
    """Often a server, whichever host the seed concentrates on."""
    return draw.host(("leader", "follower", "follower")) if draw.rng.random() < 0.4 else draw.host()


@action("trouble/revert", 1.5, host=some_machine)
def save_disk(world, host):
    """Replaces the image that every host has from the setup."""
    node = world.node(host)
    if "disk" in node.troubles or not all(member.joined for member in node.site.nodes):
        raise Unavailable(f"{node.name} has a full disk, or a host is being replaced")
    take_image(node)


@action("trouble/revert", 3, host=some_machine)
def revert_disk(world, host):
    """Boots a host from its image. One of several servers only reboots if that could lose a write."""
    node = world.node(host)
    if not node.image:
        raise Unavailable(f"{node.name} has no image")
    with powered_off([node]):
        if node.verb == "agent" or node.site.servers == [node] or others_have_everything(node):
            restore_image(node)
            return Outcome.ACKNOWLEDGED
        world.last_error = "the other servers may lack a write"
        return Outcome.REJECTED


# ---- addresses ----

def move(nodes, how):
    with powered_off(nodes) if how == "reboot" else contextlib.nullcontext():
        for node in nodes:
            node.site.renumber(node)


@action("trouble/address", 2, host=Draw.host, how=("running", "reboot"))
def renumber(world, host, how):
    move([world.node(host)], how)


@action("trouble/address", site=Draw.site, how=("running", "reboot"))
def renumber_servers(world, site, how):
    move(world.sites[site].servers, how)
