"""Further faults and harmless events, from the postmortems."""

import contextlib
import signal

from faults import MIB, job
from graphs import call

INT_MAX = 2**31 - 1


def fill_disk(role):
    """A log on the role's disk grows whenever there is room."""
    def act(copy):
        with open(f"{copy.one(role).folder}/runaway.log", "ab", buffering=0) as log:
            while True:
                with contextlib.suppress(OSError):
                    for _ in range(200):
                        log.write(bytes(MIB))
                if not copy.sleep(1):
                    break
    return act


def grow_cache(role):
    def act(copy):
        for key in range(600):
            with contextlib.suppress(OSError):
                copy.one(role).execute(f"SETRANGE history:{key} {12 * MIB} x")
            if not copy.sleep(1):
                break
    return act


def take_connections(role, disconnect):
    """The applications lose their connections, and other clients take all that the database allows."""
    def act(copy):
        database = copy.one(role)
        held = [database.connect()]
        while True:
            with contextlib.suppress(OSError):
                for _ in range(100):
                    held.append(database.connect())
            held[0].call(disconnect)
            with contextlib.suppress(OSError):
                for _ in range(100):
                    held.append(database.connect())
            if not copy.sleep(2):
                break
    return act


def pauses(role, stopped, running):
    def act(copy):
        group = copy.one(role).group
        while True:
            group.signal(signal.SIGSTOP)
            copy.sleep(stopped)
            group.signal(signal.SIGCONT)
            if not copy.sleep(running):
                break
    return act


def crash_loop(role, uptime):
    """Each new process dies after `uptime` seconds, and its supervisor restarts it."""
    def act(copy):
        group = copy.one(role).group
        while copy.sleep(0.5):
            if group.pids() and copy.sleep(uptime):
                group.signal(signal.SIGKILL)
    return act


def limit_tasks(role, spare):
    """The limit drops to the number of the instance's threads, plus `spare`."""
    def act(copy):
        group = copy.one(role).group
        group.set("pids.max", max(1, group.tasks() + spare))
    return act


def firewall(*letters):
    """The situation's own host drops TCP from those hosts."""
    def act(copy):
        sources = ", ".join(copy.machines[letter].host.address for letter in letters)
        rule = f"ip saddr {{ {sources} }} meta l4proto tcp drop"
        chain = f"chain planted {{ type filter hook input priority 0; {rule}; }}"
        copy.machines[copy.situation.own_host].host.run(["nft", f"table inet planted {{ {chain}; }}"])
    return act


def cut_link(copy):
    copy.machines[copy.situation.own_host].link.block()


def power_off(copy):
    cut_link(copy)
    machine = copy.machines[copy.situation.own_host]
    for instance in copy.all():
        if instance.machine is machine:
            instance.stop()
    machine.kill()


def wrong_port(role):
    return lambda copy: copy.one(role).register(port=next(copy.mesh.ports))


def remove(role):
    """Deregisters and stops one instance. If there is another, it is drained first."""
    def act(copy):
        instance = copy.one(role)
        if len(copy.instances[role]) > 1:
            copy.mesh.server.ctl("drain", instance.service, "--node", instance.machine.name, timeout=90)
        instance.deregister()
        instance.stop()
    return act


def scale_out(role, letter):
    def act(copy):
        instance = copy.add(role, letter)
        instance.prepare()
        instance.start()
        instance.await_ready()
        instance.register()
    return act


def deny(source, destination):
    return lambda copy: copy.mesh.set_intention(copy.service(source), copy.service(destination), "deny")


def flood(role, callee, path, loops):
    def act(copy):
        jobs = {f"retry-{number}": {"pause": 0, "steps": [call(callee, path)]} for number in range(loops)}
        copy.one(role).change(jobs={**copy.one(role).plan["jobs"], **jobs})
    return act


def reroute(role, path, steps):
    """The running application handles a path differently."""
    return lambda copy: copy.one(role).change(routes={**copy.one(role).plan["routes"], path: steps})


def crawler(front):
    return job("users", "crawl", rate=1, steps=[call(front, "/wp-admin/{}")])
