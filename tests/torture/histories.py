"""A strike that writes down what concurrent clients see, and has it judged: is there one order that explains all answers?"""

import os
import subprocess

from clients import Client, History
from harness import expect
import registers
import strikes

CLIENTS_PER_HOST = 3


def histories(torture, rng):
    """Clients at every host's agent, servers among them, while a server is killed, one is paused and one is cut off."""
    cluster = torture.cluster
    history = History(registers.of_every_kind(f"round-{len(torture.books)}"))
    clients = [Client(number, cluster.socket(cluster.hosts[number % len(cluster.hosts)]), history, rng.random())
               for number in range(CLIENTS_PER_HOST * len(cluster.hosts))]
    done = []
    try:
        acts = [lambda victim: strikes.kill(cluster, [victim], rng), lambda victim: strikes.pause(victim, rng),
                lambda victim: strikes.partition(cluster, victim, rng)]
        rng.shuffle(acts)
        for act in acts:
            done.append(act(cluster.leader() if rng.random() < 0.6 else rng.choice(cluster.servers)))
    finally:
        ended = [client.stop() for client in clients]
    expect(all(ended), "a client hangs: its request was neither answered nor given up")
    verdict = judged(torture, history)
    return f"{'; '.join(done)}; {verdict}, {history.unanswered} without an answer"


def judged(torture, history):
    """Fails unless the history is linearizable, and unless the same history with one stale read is not."""
    path = torture.cluster.network.hosts[0].path(f"history-{len(torture.books):04d}.log")  # kept with the logs of a failure
    history.save(path)
    status, verdict = judge(torture, path)
    expect(status == 0, f"what clients saw has no order: {verdict}\n      history: {os.path.basename(path)}\n      keys: {history.legend()}")
    stale = history.stale_read()
    expect(stale, "no key was written twice: nothing was tried")
    planted = f"{path}.planted"
    history.save(planted, [stale])
    status, _ = judge(torture, planted)
    expect(status == 1, f"a planted stale read was not found: {stale}")
    os.remove(planted)
    os.remove(path)
    return verdict.splitlines()[-1]


def judge(torture, path):
    ended = subprocess.run([torture.judge, path], capture_output=True, text=True, timeout=120, check=False)
    return ended.returncode, ended.stdout.strip() or ended.stderr.strip()
