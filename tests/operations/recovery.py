"""Ends all trouble, and waits until everything works as the model says."""

import contextlib
import re
import time

import checks
import green
import traffic
from checks import NotRecovered
from deadlines import scaled
from model import Finding, Outcome
from world import Unavailable

SERVICE_SECONDS = 0.1  # of extra patience for each service that needs a certificate
USUAL_SECONDS = 15  # a recovery that takes longer must show in the reports
CLOCK_COMMAND = re.compile(r"meshctl (cluster reset-time[^'\n]*)")


def run_clock_command(world):
    """The only repair that the operator makes."""
    for site in world.sites.values():
        for server in site.servers:
            with contextlib.suppress(Unavailable):
                fixes = "\n".join(finding["Fix"] for finding in server.read("/v1/mesh/doctor")["Findings"])
                if command := CLOCK_COMMAND.search(fixes):
                    outcome, _ = server.command(*command[1].split())
                    print(f"      {server.name}'s doctor printed {command[0]!r}: {outcome.value}", flush=True)
                    break


def inspect_recovery(world):
    """Raises NotRecovered or Unavailable. The cheap checks come first."""
    world.finish_procedures()
    if world.unfinished:
        raise NotRecovered("procedure", f"cannot finish {', '.join(world.unfinished)}: {world.last_error}")
    checks.check_calls(world)
    for check in (checks.verify_replication, checks.check_catalog, checks.check_dns, checks.check_lifetimes):
        for site in world.sites.values():
            check(site)
    warnings_left = max(traffic.POOL.map(checks.check_doctor, world.nodes))
    for site in world.sites.values():
        if site.server().command("rollout", "--wait")[0] is not Outcome.ACKNOWLEDGED:
            raise NotRecovered("rollout", f"{site.name}: {world.last_error}")
        # A write that was queued during the trouble may have been applied since the state was read.
        if site.ledger.doubts and checks.verify_state(site) != site.ledger.values:
            raise NotRecovered("writes", f"the state of {site.name} is still changing")
    return warnings_left


def check_full_tolerance(site):
    tolerance = (len(site.servers) - 1) // 2
    if tolerance and (claim := green.claimed_tolerance(site)) != tolerance:
        raise NotRecovered("fault tolerance", f"{site.name} claims {claim} with {len(site.servers)} servers")
    green.survive_failures(site, tolerance)


def await_recovery(world, patience, fail_servers=True):
    """Returns as check_doctor does."""
    for node in world.nodes:
        node.heal()
    patience += SERVICE_SECONDS * sum(len(node.generated) for node in world.nodes)
    started, is_verified = time.monotonic(), False
    while True:
        world.supervise()
        try:
            warnings_left = inspect_recovery(world)
            for site in world.sites.values() if fail_servers else ():
                check_full_tolerance(site)
            break
        except (NotRecovered, Unavailable) as problem:
            waited = time.monotonic() - started
            if waited > scaled(patience):
                area = getattr(problem, "area", "API")
                raise Finding(f"no recovery ({area})", f"after {waited:.0f} s, {problem}") from None
            if waited > USUAL_SECONDS and not is_verified:
                is_verified = green.verify(world)  # only once, because its elections could repair a fault
                print(f"\n      {problem}; the reports: {world.last_error or 'clean'}", end="", flush=True)
            if world.had_wrong_clock:
                run_clock_command(world)
            time.sleep(min(0.3 + waited / 5, 4))
    for site in world.sites.values():
        site.ledger.resolve(site.ledger.values)
        site.policy_changed()
        for timeline in site.timelines.values():
            timeline.catch_up()
    return warnings_left


def await_clean_reports(world):
    """The last check of a run also waits out the warnings about past failures, which must not recur."""
    for _ in range(3):
        seconds = await_recovery(world, world.patience)
        if not seconds:
            return
        time.sleep(seconds)
    raise Finding("no recovery (doctor, traffic)", "doctor continues to report new failures")
