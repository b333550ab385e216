"""One server of three is lost, the leader or another one, in each way in turn: how long do writes at an agent wait?"""

import signal
import time

from deadlines import TIME_SCALE
from harness import expect, wait_until

GONE_SECONDS = 5.0 * TIME_SCALE  # longer than any wait that is a failover's
GAP_SECONDS_MAX = 4.0 * TIME_SCALE  # without any acknowledged write; a loaded machine included


def end(cluster, victim, how):
    how(victim.daemon.process)
    victim.daemon.process.wait()
    time.sleep(GONE_SECONDS)
    cluster.restart(victim)
    wait_until(f"{victim.name} serves its socket", victim.answers, 15)


def pause(_, victim):
    victim.daemon.process.send_signal(signal.SIGSTOP)
    time.sleep(GONE_SECONDS)
    victim.daemon.process.send_signal(signal.SIGCONT)


def unplug(cluster, victim):
    cluster.network.partition(victim.host, cut=True)
    time.sleep(GONE_SECONDS)
    cluster.network.partition(victim.host, cut=False)


WAYS = {
    "killed": lambda cluster, victim: end(cluster, victim, lambda process: process.kill()),
    "stopped": lambda cluster, victim: end(cluster, victim, lambda process: process.terminate()),
    "paused": pause,
    "without its cable": unplug,
}


class Waits:
    """By what was done: the longest time without an acknowledged write, of each strike; and how long each write took."""

    def __init__(self):
        self.gaps = {}
        self.strikes = {}  # (book, when it began): what still waits when a strike ends is counted, too

    def add(self, what, gap, book, began):
        self.gaps.setdefault(what, []).append(gap)
        self.strikes.setdefault(what, []).append((book, began))

    def table(self):
        lines = [f"{'':<28} strikes  gap: half  longest  writes: half    99 %  longest"]
        for what, gaps in sorted(self.gaps.items()):
            writes = [took for book, began in self.strikes[what] for took in book.durations(began, began + GONE_SECONDS)]
            figures = [share(gaps, 0.5), max(gaps), share(writes, 0.5), share(writes, 0.99), max(writes)]
            lines.append(f"{what:<28} {len(gaps):7} {figures[0]:9.2f} s {figures[1]:6.2f} s {figures[2]:10.3f} s {figures[3]:5.2f} s {figures[4]:6.2f} s")
        return "\n".join(lines)


def share(values, part):
    return sorted(values)[min(int(len(values) * part), len(values) - 1)]


def failovers(torture, rng):
    cluster, book = torture.cluster, torture.books[-1]
    leader = cluster.leader()
    number = len(torture.books) - 1
    how = list(WAYS)[number // 2 % len(WAYS)]
    victim = leader if number % 2 == 0 else rng.choice([server for server in cluster.servers if server is not leader])
    began = time.monotonic()
    WAYS[how](cluster, victim)
    gap = book.longest_wait(began, time.monotonic())
    what = f"{'leader' if victim is leader else 'follower'} {how}"
    torture.waits.add(what, gap, book, began)
    expect(gap < GAP_SECONDS_MAX, f"{what} ({victim.name}): no write was acknowledged for {gap:.1f} s")
    return f"{what} ({victim.name}): {gap:.2f} s without a write"
