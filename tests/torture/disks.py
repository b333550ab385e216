"""Strikes at the disks of real servers: full, failing to sync, torn, lying.

Each strike takes the torture run and a generator, checks what must hold meanwhile, and returns what it did. What must hold
afterwards (every acknowledged write, equal states) is torture.py's business, as after any strike.
"""

import glob
import json
import os
import re
import signal
import subprocess
import threading
import time
from http.client import HTTPException

from harness import expect, run, wait_until
from writers import SocketHttp, value_of

DATA_MIB = 256                 # of a server's data folder, when it is to be filled
BIG_VALUE = b"x" * 200_000     # uses up what the log has set aside
REFUSED_SECONDS_MAX = 30.0     # from the filling of all disks until writes are refused
BACK_SECONDS_MAX = 1.0         # from the first free byte to the first acknowledged write
LEFT_SECONDS_MAX = 1.0         # from the first failing sync to the end of the process
REPAIRED_SECONDS_MAX = 30.0
SLOW_SYNC_MILLISECONDS = 150   # a leader is relieved above 100
SLOW_WRITES = 21
RELIEVED_SECONDS_MAX = 75.0    # what was fast before counts for a minute
FIT_SECONDS_MAX = 80.0
FLIPS = 4                      # in a round, one after the other
SECTOR_BYTES = 512
RESTART_SECONDS = 1.0          # RestartSec of the unit


def metric(cluster, server, name):
    answer = cluster.call(server, "GET", "/metrics")
    found = re.search(rf"^{name} (\S+)$", answer[1].decode(), re.M) if answer else None
    return float(found.group(1)) if found else None


# --- full ---

def limit_data_folders(cluster):
    """A small file system of its own under each server's data folder; before the cluster is made."""
    for server in cluster.servers:
        run(["mount", "-t", "tmpfs", "-o", f"size={DATA_MIB}m,mode=0700", "meshd-torture", server.host.path("data")])


def free_data_folders(cluster):
    for server in cluster.servers:
        run(["umount", "-l", server.host.path("data")], check=False)


def fill(server):
    with open(server.host.path("data", "filler"), "wb", buffering=0) as out:
        for size in (1 << 20, 1 << 12):
            try:
                while True:
                    out.write(b"f" * size)
            except OSError:
                pass


def make_room(servers):
    for server in servers:
        os.remove(server.host.path("data", "filler"))


def put_big(http):
    try:
        status, body = http.call("PUT", "/v1/kv/torture-big", BIG_VALUE)
    except (OSError, HTTPException) as broken:
        return False, str(broken)
    return status == 200 and body.strip() == b"true", body.decode(errors="replace").strip()


def full(torture, rng):
    cluster = torture.cluster
    every = rng.random() < 0.3
    victims = cluster.servers if every else [cluster.leader() if rng.random() < 0.7 else rng.choice(cluster.servers)]
    pids = [victim.daemon.pid for victim in victims]
    for victim in victims:
        fill(victim)
    http = SocketHttp(cluster.socket(cluster.agent))
    try:
        told = all_full(cluster, http, victims, torture.timed) if every else one_full(cluster, http, victims[0])
    finally:
        http.close()
    for victim, pid in zip(victims, pids):
        expect(victim.daemon.process.poll() is None and victim.daemon.pid == pid, f"{victim.name} did not stay up")
    return f"{', '.join(v.name for v in victims)} without space: {told}"


def one_full(cluster, http, victim):
    def noticed():
        put_big(http)
        return metric(cluster, victim, "meshd_raft_disk_full") == 1.0
    wait_until(f"{victim.name} notices that its disk is full", noticed, REFUSED_SECONDS_MAX, pause=0.01)
    wait_until("another server leads", lambda: cluster.leader() is not victim, 5)
    expect(cluster.stale(victim, "torture/counter") is not None, f"{victim.name} serves no reads")
    wait_until("a write goes on elsewhere", lambda: put_big(http)[0], 5)
    make_room([victim])
    began = time.monotonic()
    wait_until(f"{victim.name} has space again", lambda: metric(cluster, victim, "meshd_raft_disk_full") == 0.0, 5, pause=0.01)
    return f"writes went on elsewhere, its reads, too; fit again {time.monotonic() - began:.2f} s after there was space"


def all_full(cluster, http, victims, timed):
    text = ""

    def refused():
        nonlocal text
        done, text = put_big(http)
        return not done and "space" in text
    wait_until("writes are refused", refused, REFUSED_SECONDS_MAX, pause=0.01)
    began = time.monotonic()
    put_big(http)
    took = time.monotonic() - began
    expect(took < 1, f"a write was refused after {took:.1f} s only")
    status, _ = http.call("GET", "/v1/kv/torture/counter?consistent")
    expect(status in (200, 404), f"a consistent read on full disks gave {status}")
    make_room(victims)
    began = time.monotonic()
    wait_until("writes are back", lambda: put_big(http)[0], 10, pause=0.01)
    back = time.monotonic() - began
    expect(not timed or back < BACK_SECONDS_MAX, f"writes were back {back:.2f} s after there was space")
    return f"refused in {took * 1000:.0f} ms ({text[:60]}), reads went on; writes back after {back:.2f} s"


# --- a sync that fails ---

def build_shim(folder):
    """The library, for server_environment."""
    library = os.path.join(folder, "bad_sync.so")
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "bad_sync.c")
    subprocess.run(["gcc", "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"], check=True)
    return library


def switch_of(server):
    return server.host.path("bad-sync")


def server_environment(server, library):
    sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"  # its runtime is no longer the first library
    return {**os.environ, "LD_PRELOAD": library, "MESH_BAD_SYNC": switch_of(server), "ASAN_OPTIONS": sanitizer.lstrip(":")}


def bad_sync(torture, rng):
    cluster = torture.cluster
    leads = rng.random() < 0.7
    victim = cluster.leader() if leads else rng.choice(cluster.servers)
    log_before = len(victim.daemon.log_text())
    with open(switch_of(victim), "w"):
        began = time.monotonic()
    victim.daemon.allow_exit(1)
    wait_until(f"{victim.name} ends", lambda: victim.daemon.process.poll() is not None, 10, pause=0.01)
    left = time.monotonic() - began
    os.remove(switch_of(victim))
    said = victim.daemon.log_text()[log_before:]
    expect(victim.daemon.process.returncode == 1, f"{victim.name} ended with {victim.daemon.process.returncode}")
    expect(not torture.timed or left < LEFT_SECONDS_MAX, f"{victim.name} left only after {left:.2f} s")
    expect("cannot sync" in said and "Input/output error" in said, f"{victim.name} does not say why it ended: {said[-500:]}")
    time.sleep(RESTART_SECONDS)
    cluster.restart(victim)
    wait_until(f"{victim.name} serves its socket", victim.answers, 15)
    return f"{'leader ' if leads else ''}{victim.name} could not sync and had left after {left:.2f} s"


# --- a slow disk ---

class SlowDisk:
    """While it is open, the server's disk ends one sync every SLOW_SYNC_MILLISECONDS."""

    def __init__(self, server):
        self.path = switch_of(server)
        os.mkfifo(self.path)
        self.pipe = os.open(self.path, os.O_RDWR)
        self.ended = threading.Event()
        self.ticks = threading.Thread(target=self.tick)
        self.ticks.start()

    def tick(self):
        while not self.ended.wait(SLOW_SYNC_MILLISECONDS / 1000):
            os.write(self.pipe, b".")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.remove(self.path)
        self.ended.set()
        self.ticks.join()
        os.close(self.pipe)  # whoever waits goes on


def leads(cluster, server):
    return any(row["Name"] == server.name and row["Role"] == "leader" for row in cluster.own_status(server).get("Servers") or [])


def slow(torture, _rng):
    """Whoever leads with a slow disk is relieved, and is fit again a minute after the disk is."""
    cluster = torture.cluster
    victim = wait_until("a leader", lambda: next((server for server in cluster.servers if leads(cluster, server)), None), 10)
    with SlowDisk(victim):
        began = time.monotonic()
        wait_until(f"{victim.name} calls its disk slow", lambda: metric(cluster, victim, "meshd_raft_disk_slow") == 1.0, RELIEVED_SECONDS_MAX)
        wait_until("another server leads", lambda: any(leads(cluster, server) for server in cluster.servers if server is not victim), 10)
        relieved = time.monotonic() - began
        median = median_write(cluster)
        expect(median * 1000 < SLOW_SYNC_MILLISECONDS / 2, f"writes still wait for {victim.name}: {median * 1000:.0f} ms")
    wait_until(f"{victim.name} is fit again", lambda: metric(cluster, victim, "meshd_raft_disk_slow") == 0.0, FIT_SECONDS_MAX, pause=1)
    return f"{victim.name} took {SLOW_SYNC_MILLISECONDS} ms for each sync: relieved after {relieved:.1f} s; then a write took {median * 1000:.0f} ms"


def median_write(cluster):
    http = SocketHttp(cluster.socket(cluster.agent))
    times = []
    for number in range(SLOW_WRITES):
        began = time.monotonic()
        status, body = http.call("PUT", "/v1/kv/torture-slow", str(number).encode())
        expect(status == 200, f"a write with a slow follower: {status} {body}")
        times.append(time.monotonic() - began)
    http.close()
    return sorted(times)[len(times) // 2]


# --- a torn write ---

def tear(server, rng):
    """Leaves behind the log what a power cut leaves of a write: a later sector of it, without the first. False: the segment is full."""
    with open(max(glob.glob(server.host.path("data", "raft", "segment-*.log"))), "r+b") as segment:
        content = segment.read()
        at = (len(content.rstrip(b"\0")) // SECTOR_BYTES + rng.randrange(1, 8)) * SECTOR_BYTES
        if at + SECTOR_BYTES > len(content):
            return False
        segment.seek(at)
        segment.write(rng.randbytes(SECTOR_BYTES))
    return True


def torn(torture, rng):
    """The power goes, of one server or of all, while they write: each cuts what is torn, says so, and takes nothing for damage."""
    cluster = torture.cluster
    victims = rng.choice([cluster.servers, [cluster.leader()], [rng.choice(cluster.servers)]])
    for victim in victims:
        victim.kill()
    with_tear = [victim for victim in victims if tear(victim, rng)]
    for victim in victims:
        cluster.start(victim)
    for victim in with_tear:
        wait_until(f"{victim.name} tells of a torn write", lambda of=victim: "truncated a torn write" in of.daemon.log_text())
        expect(not re.search("damaged|corrupt", victim.daemon.complaints()), f"{victim.name} takes a torn write for damage: {victim.daemon.complaints()}")
    return f"{', '.join(v.name for v in victims)} killed; {len(with_tear)} found a torn write and cut it off"


# --- flipped bits ---

def flip(server, rng):
    """One bit, in a byte that says something if some draws find one: much of a log file is zeros kept for later."""
    files = []
    for folder in ("raft", "tables"):
        path = server.host.path("data", folder)
        files += [os.path.join(path, name) for name in os.listdir(path) if os.path.getsize(os.path.join(path, name)) > 0]
    path = rng.choice(sorted(files))
    with open(path, "r+b") as file:
        size = os.path.getsize(path)
        for _ in range(200):
            at = rng.randrange(size)
            file.seek(at)
            byte = file.read(1)[0]
            if byte:
                break
        file.seek(at)
        file.write(bytes([byte ^ 1 << rng.randrange(8)]))
    return f"{os.path.basename(os.path.dirname(path))}/{os.path.basename(path)} byte {at}"


def flips(torture, rng):
    return "; ".join(one_flip(torture, rng) for _ in range(FLIPS))


def one_flip(torture, rng):
    """A server that is down gets a bit flipped and comes back; it is started again as systemd would, and by nobody else."""
    cluster = torture.cluster
    victim = rng.choice(cluster.servers)
    if rng.random() < 0.5:
        victim.daemon.process.kill()
    else:
        victim.daemon.process.send_signal(signal.SIGTERM)
    victim.daemon.process.wait(60)
    where = flip(victim, rng)
    wanted = cluster.status(cluster.agent).get("CommitIndex", 0)
    began = time.monotonic()
    cluster.restart(victim)
    said = [victim.daemon]
    old = rng.choice(torture.books)

    def caught_up():
        if victim.daemon.process.poll() is not None:
            victim.daemon.allow_exit(1)
            time.sleep(RESTART_SECONDS)
            cluster.restart(victim)
            said.append(victim.daemon)
            return False
        check_answers(cluster, victim, [torture.books[-1], old])
        mine = cluster.own_status(victim)
        return mine.get("AppliedIndex", -1) >= wanted and not trouble_of(mine, victim) and not trouble_of(cluster.status(cluster.agent), victim)
    wait_until(f"{victim.name} is repaired after a flip in {where}", caught_up, REPAIRED_SECONDS_MAX, pause=0.05)
    took = time.monotonic() - began
    words = [line for daemon in said for line in daemon.log_text().splitlines() if re.match(r"<[0-4]>.*(damaged|torn|orrupt)", line)]
    kind = "detected" if words else "harmless"
    torture.count(kind)
    torture.longest = max(torture.longest, took)
    return f"{victim.name}, {where}: {kind}, {len(said)} starts, back after {took:.1f} s"


def trouble_of(status, server):
    rows = [row for row in status.get("Servers") or [] if row["Name"] == server.name]
    return not rows or rows[0]["Trouble"] or rows[0]["Role"] not in ("voter", "leader")


def check_answers(cluster, server, books):
    """Whatever this server shows of these books was written; it may refuse, and it may lack what is new."""
    for book in books:
        entries = cluster.stale(server, f"{book.prefix}?recurse")
        for entry in entries or []:
            expect(book.tried.get(entry["Key"]) == value_of(entry), f"{server.name} holds a wrong {entry['Key']}: {json.dumps(entry)[:200]}")
