"""Green means working. Once `doctor` on every host and `problems` have been clean for their delay:

- allowed calls succeed, and denied calls fail;
- the cluster accepts writes after as many server failures as it claims to tolerate.

Waiting for the delay is slow, so the check waits only after it has seen something fail.
"""

import itertools
import json
import re
import time

import checks
from checks import NotRecovered
from deadlines import scaled
from machines import frozen
from model import Finding, Outcome
from world import STORE, Unavailable

DELAY_SECONDS = 45  # docs/reference/problems.md, "Clean reports"
SAMPLE_SECONDS = 3
ELECTION_SECONDS = 15
EXPIRING_SECONDS = checks.WARNING_SECONDS - DELAY_SECONDS
AFTERMATH_SECONDS = 40  # for which the reports may show the servers that the check itself has stopped
TOLERANCE = re.compile(r"failure tolerance is (\d+)")


def is_intended(site, problem):
    """The client makes some calls in vain, and the store's replica always fails its check."""
    if problem["Kind"] == "check":
        return (problem.get("Service"), problem.get("Node")) == (STORE, site.replica.name)
    if problem["Rule"] == "reverted-servers":
        return site.was_reverted and problem["Severity"] == "warning"
    return problem.get("Denial") or problem.get("Service") in checks.closed_destinations(site)


def is_expiring(finding):
    """A warning about past failures that disappears within the delay must not hide a present fault."""
    past = checks.PAST_FAILURES.fullmatch(finding["What"])
    return past and int(past[1] or 60) >= EXPIRING_SECONDS


def alarms(world):
    for site in world.sites.values():
        report = site.server().read("/v1/mesh/problems")
        if report["Stale"]:
            yield f"problems in {site.name} is stale: {report['StaleReason']}"
        for problem in report["Problems"]:
            if not is_intended(site, problem):
                yield f"problems in {site.name}: {problem['Title']} ({problem['Rule']})"
    for node in sorted(world.nodes, key=lambda node: not node.troubles):
        for finding in itertools.filterfalse(is_expiring, checks.doctor_alarms(node)):
            yield f"doctor on {node.name}: {finding['Check']}: {finding['Where']}: {finding['What']}"


def is_clean(world):
    """If not, world.last_error is the first alarm. A report that cannot be read is one too."""
    world.supervise()
    try:
        world.last_error = next(alarms(world), "")
    except Unavailable as reason:
        world.last_error = str(reason)
    return not world.last_error


def claimed_tolerance(site):
    """The higher of autopilot's and doctor's claims."""
    server = site.server()
    status, body = server.request("GET", "/v1/operator/autopilot/health")
    if status not in (200, 429):
        raise Unavailable(f"autopilot's health on {server.name}: {status} {body[:200]!r}")
    doctor = " ".join(finding["What"] for finding in server.read("/v1/mesh/doctor")["Findings"])
    return max([json.loads(body)["FailureTolerance"], *map(int, TOLERANCE.findall(doctor))])


def accepts_a_write(server):
    deadline = time.monotonic() + scaled(ELECTION_SECONDS)
    while time.monotonic() < deadline:
        outcome = server.write("PUT", "/v1/kv/survivor", b"s", timeout=3)
        server.site.ledger.record({("kv", "survivor"): ("s", 1)}, outcome)
        if outcome is Outcome.ACKNOWLEDGED:
            return True
        time.sleep(0.2)
    return False


def survive_failures(site, claim):
    """Stops each set of that many servers. The leader comes last, because an election repairs some faults."""
    leader = site.leader()
    servers = sorted(site.servers, key=lambda server: server is leader)
    for failed in itertools.combinations(servers, claim) if claim else ():
        survivor = next(server for server in reversed(servers) if server not in failed)
        with frozen(failed):
            if not accepts_a_write(survivor):
                names = " and ".join(server.name for server in failed)
                raise NotRecovered("fault tolerance", f"{site.name} claims a fault tolerance of {claim}, "
                                   f"but accepts no write without {names}: {site.world.last_error}")


def check_tolerance(world):
    for site in world.sites.values():
        if len(site.servers) > 1:
            survive_failures(site, claimed_tolerance(site))


def failure_of(check, world):
    try:
        check(world)
    except (NotRecovered, Unavailable) as failure:
        return str(failure)
    return None


def stays_clean(world):
    """Whether the reports become clean soon, and then stay so for the delay."""
    started = clean_since = time.monotonic()
    while time.monotonic() - clean_since < DELAY_SECONDS:
        time.sleep(SAMPLE_SECONDS)
        if not is_clean(world):
            clean_since = time.monotonic()
            if clean_since - started > AFTERMATH_SECONDS:
                return False
    return True


def verify(world):
    """Returns False if the reports show trouble, and True if everything works. Otherwise raises Finding."""
    if not is_clean(world):
        return False
    clean_since = time.monotonic()
    while failure := failure_of(checks.check_calls, world):
        if not is_clean(world):
            return False
        if time.monotonic() - clean_since > DELAY_SECONDS:
            raise Finding("green but broken (calls)", f"after {DELAY_SECONDS} s of clean reports, {failure}")
        time.sleep(SAMPLE_SECONDS)
    if failure_of(check_tolerance, world):
        if not stays_clean(world):
            return False
        if failure := failure_of(check_tolerance, world):
            raise Finding("green but broken (fault tolerance)",
                          f"after {DELAY_SECONDS} s of clean reports, {failure}")
    return True
