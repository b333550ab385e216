"""Faults and harmless events. Each function returns an action, which takes a situation's Copy."""

import time

from harness import Daemon

MIB = 1 << 20


def nothing(copy):
    pass


def together(*actions):
    def act(copy):
        for action in actions:
            action(copy)
    return act


def flaw(role, only_one=False, **how):
    """The running application changes its behavior. The mesh sees no change."""
    def act(copy):
        for instance in [copy.one(role)] if only_one else copy.instances[role]:
            instance.change(flaw=how)
    return act


def slow(seconds):
    return [["wait", 0.8 * seconds, 1.2 * seconds]]


def deploy(role, only_one=False, **how):
    """Replaces each instance with version 2. If there are several, each is drained first."""
    def act(copy):
        rolling = len(copy.instances[role]) > 1
        for instance in [copy.one(role)] if only_one else copy.instances[role]:
            where = [instance.service, "--node", instance.machine.name]
            if rolling:
                copy.mesh.server.ctl("drain", *where, "--reason", "deploy", timeout=90)
            instance.stop()
            instance.plan["flaw"] = how
            instance.write_plan()
            instance.start()
            instance.await_ready()
            instance.register(meta={"version": "2"})
            if rolling:
                copy.mesh.server.ctl("undrain", *where, timeout=90)
    return act


def crash(role):
    def act(copy):
        for instance in copy.instances[role]:
            instance.stop()
    return act


def job(role, name, **fields):
    """Adds a job to the role's instances, or changes it."""
    def act(copy):
        for instance in copy.instances[role]:
            jobs = instance.plan["jobs"]
            instance.change(jobs={**jobs, name: {**jobs.get(name, {}), **fields}})
    return act


def execute(role, *statements):
    return lambda copy: copy.one(role).execute(*statements)


def hold_lock(role, statement, seconds=None, pause=0):
    """Without `seconds`, the lock is never released."""
    def act(copy):
        connection = copy.one(role).connect()
        while copy.sleep(pause):
            connection.call("BEGIN")
            connection.call(statement)
            copy.sleep(seconds)
            connection.call("ROLLBACK")
        connection.close()
    return act


def limit_memory(role, mebibytes):
    def act(copy):
        for instance in copy.instances[role]:
            instance.group.set("memory.limit_in_bytes", mebibytes * MIB)
    return act


def limit_cpu(role, cores):
    def act(copy):
        for instance in copy.instances[role]:
            instance.group.limit_cpu(cores)
    return act


def throttle(role, share):
    """Sets the CPU quota to a share of what the instance has used in the last seconds."""
    def act(copy):
        group = copy.one(role).group
        before, start = group.cpu_seconds(), time.monotonic()
        copy.sleep(6)
        copy.fault_time = time.time()
        group.limit_cpu(share * (group.cpu_seconds() - before) / (time.monotonic() - start))
    return act


def starve(letters, cores, period=0.25):
    """Leaves each host a fraction of a core, which a process outside the mesh competes for."""
    def act(copy):
        for machine in (copy.machines[letter] for letter in letters):
            machine.hardware.limit_cpu(cores, period)
            neighbor = machine.group.below("system.slice/neighbor.service")
            command = ["timeout", "600", "sh", "-c", "while :; do :; done"]
            Daemon(neighbor.inside(command), machine.host.path("neighbor.log"))
    return act


def degrade_link(**conditions):
    return lambda copy: copy.machines[copy.situation.own_host].link.set(**conditions)


def route(role, **destination):
    return lambda copy: copy.mesh.server.http.put("/v1/config", {
        "Kind": "service-router", "Name": copy.service(role),
        "Routes": [{"Match": {"HTTP": {"PathPrefix": "/"}}, "Destination": destination}]})
