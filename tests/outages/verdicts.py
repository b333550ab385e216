"""The definitions of the score. README.md states them in words."""

from datetime import datetime

NOTICE_SECONDS = 90
JUDGED_SECONDS = 60
HARM_FAILED_SHARE = 0.05
HARM_FACTOR, HARM_SECONDS = 2, 0.1
# As in model/problems/problem_names.h: these blame a host or the network, and the service is only a victim.
INFRASTRUCTURE_RULES = {"host", "finding", "agent-down", "unreachable-host", "address-change", "zone",
                        "caller-host", "network-delay", "packet-loss", "unreachable-peer"}


def is_harmed(now, before):
    if now["failed"] >= HARM_FAILED_SHARE * now["requests"]:
        return True
    return now["mean"] >= max(HARM_FACTOR * before["mean"], before["mean"] + HARM_SECONDS)


def staging_fault(situation):
    """Why the situation must be staged again, or nothing."""
    users = situation["users"]
    harm = [is_harmed(users[period], users["healthy"]) for period in ("faulty", "last_minute")]
    if not situation["staged"]:
        return "its action failed"
    if users["healthy"]["failed"] >= 0.01 * users["healthy"]["requests"]:
        return "its healthy period had failures"
    if situation["places"]:
        return "" if all(harm) else "it did not harm its users"
    return "it harmed its users" if any(harm) or users["faulty"]["failed"] else ""


def seconds(text):
    return datetime.fromisoformat(text).timestamp()


def has_rule(*rules):
    return lambda problem, _: problem["Rule"] in rules


def has_resource(*resources):
    return lambda problem, _: problem.get("Resource") in resources


def blames_change(*kinds):
    """The problem's cause is a change that the fault made. Without `kinds`, it may be of any kind."""
    def named(problem, situation):
        if not problem["Events"] or not (problem["Rule"] == "change" or "just after" in problem["Cause"]):
            return False
        event = problem["Events"][0]
        return (seconds(event["Time"]) >= situation["fault"] - 1 and (not kinds or event["Kind"] in kinds)
                and not set(event["Services"]).isdisjoint(situation["services"]))
    return named


KINDS = {
    "change": blames_change(),
    "deployment": blames_change("service", "restart"),
    "denied": has_rule("denied"),
    "down": has_rule("check", "flapping", "no-instance", "not-listening", "agent-down", "unreachable-host"),
    "network": has_rule("network-delay", "packet-loss", "unreachable-host"),
    "cpu": has_resource("cpu", "cpu-quota"),
    "memory": has_resource("memory", "memory-limit", "out-of-memory"),
    "disk": has_resource("disk-space"),
    "tasks": has_resource("tasks"),
}


def blamed(problem):
    service = None if problem["Rule"] in INFRASTRUCTURE_RULES else problem.get("Service")
    return {service, problem.get("Node")} - {None, ""}


def is_about(problem, situation):
    """Other situations use the shared hosts too, so there the problem's services decide."""
    services = {problem.get("Service"), *problem["Services"]} - {None, ""}
    hosts = [*situation["own_hosts"], *situation["places"], *([] if services else situation["shared_hosts"])]
    return problem.get("Node") in hosts or not services.isdisjoint(situation["services"])


def alarms(situation, labels, evaluations):
    """A problem that is about no situation counts against all, unless a fault has begun in the mesh."""
    everyone = labels["situations"]
    first_fault = min((each["fault"] for each in everyone if each["places"]), default=situation["end"])
    end = situation["fault"] if situation["places"] else situation["end"]
    return [problem for time, problems in evaluations if labels["start"] <= time < end for problem in problems
            if is_about(problem, situation)
            or (time < first_fault and not any(is_about(problem, each) for each in everyone))]


def judge(situation, labels, evaluations):
    """evaluations: (time, problems) pairs. Returns the verdict, and the problems that explain it."""
    false = alarms(situation, labels, evaluations)
    if not situation["places"]:
        return {"quiet": not false}, {"alarms": false}
    fault, end, places = situation["fault"], situation["end"], set(situation["places"])
    own = [(time, [problem for problem in problems if is_about(problem, situation)])
           for time, problems in evaluations if fault <= time <= end]
    after = next((time - fault for time, problems in own if problems), None)
    last = [problems for time, problems in own if time >= end - JUDGED_SECONDS]

    def mostly(holds):
        return 2 * sum(bool(problems and holds(problems)) for problems in last) > len(last)

    def is_located(problems):
        return blamed(problems[0]) & places

    def is_misleading(problems):
        accused = set().union(*map(blamed, problems))
        return accused and accused.isdisjoint({*places, *situation["involved"]})

    verdict = {"quiet": not false, "noticed": after is not None and after <= NOTICE_SECONDS,
               "located": mostly(is_located), "not_misleading": not mostly(is_misleading)}
    if situation["kinds"]:
        verdict["kind_named"] = mostly(lambda problems: is_located(problems) and any(
            KINDS[kind](problems[0], situation) for kind in situation["kinds"]))
    return verdict, {"alarms": false, "after": after, "firsts": [each[0] if each else None for each in last]}
