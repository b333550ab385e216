"""The checks of stored state and of recovery. Aborts are detected in world.py, and denies in traffic.py."""

import base64
import contextlib
import datetime
import re
import time

import traffic
from deadlines import scaled
from model import Finding, Outcome, verdicts
from world import SERVICES, Unavailable

SERVICE_SECONDS = 0.1  # of extra patience for each service that needs a certificate
TIME_ERROR_MAX = 900  # seconds by which a lifetime may be off
WARNING_SECONDS = 62  # doctor warns about failures of the last minute
PAST_FAILURES = re.compile(r"\d+ failures? with \w+, most recently (?:(\d+)s|1m\w*) ago")
CLOCK_COMMAND = re.compile(r"meshctl (cluster reset-time[^'\n]*)")


class NotRecovered(Exception):
    def __init__(self, area, detail):
        super().__init__(detail)
        self.area = area


def config_state(server):
    def entries(kind):
        return server.read(f"/v1/config/{kind}?consistent")

    state = {("defaults", entry["Name"]): True for entry in entries("service-defaults")}
    for entry in entries("exported-services"):
        state.update({("export", service["Name"]): True for service in entry.get("Services") or []})
    for entry in entries("service-router"):
        state["router", entry["Name"]] = (entry["Routes"][-1]["Destination"]["Service"], len(entry["Routes"]))
    for entry in entries("service-resolver"):
        failover = entry.get("Failover") or {"*": {"Redirect": True}}
        state["resolver", entry["Name"]] = next(
            form.lower() for form in ("Redirect", "Targets", "Datacenters") if failover["*"].get(form))
    return state


def stored_state(site):
    """The site's state in the terms of its ledger."""
    server = site.server()
    state = config_state(server)
    for rule in server.read("/v1/connect/intentions?consistent"):
        state["intention", rule["SourceName"], rule["DestinationName"]] = rule["Action"]
    for entry in server.read("/v1/kv/?recurse&consistent", absent=[]):
        value = base64.b64decode(entry["Value"] or "")
        state["kv", entry["Key"]] = (bytes(set(value)).decode(), len(value))
    return state


def verify_state(site):
    state = stored_state(site)
    site.ledger.verify(state, site.name)
    return state


def verify_replication(site):
    if site.replication.values:
        mode = site.server().read("/v1/operator/replication?consistent")["Replication"]
        site.replication.verify({("replication",): mode}, site.name)


def verify_registrations(node):
    local = node.read("/v1/agent/services")
    state = {("registration", name): service["Meta"]["version"] for name, service in local.items()
             if name.startswith("job-")}
    node.registrations.verify(state, node.name)
    node.registrations.resolve(state)
    wrong = set(node.generated) ^ {name for name in local if f"-{node.role}-" in name}
    if wrong:
        raise Finding("lost change (reload)", f"{node.name} differs from its files in {sorted(wrong)[:5]}")
    return set(local)


def check_catalog(site):
    server = site.server()
    for node in site.nodes:
        local = verify_registrations(node)
        entry = server.read(f"/v1/catalog/node/{node.name}?consistent") or {}
        different = (local ^ set(entry.get("Services") or ())) - {"consul"}
        if different:
            raise NotRecovered("catalog", f"{node.name} and the catalog differ in {sorted(different)[:5]}")


def check_traffic(world):
    for call, response in traffic.probe(world, 5).items():
        expected = traffic.expected_response(call)
        if traffic.served_by(response) != expected:
            raise NotRecovered("traffic", f"{traffic.describe(call)} got {response[:200]!r}, "
                               f"not {expected or 'a refusal'}")


def check_dns(site):
    names = {}
    for owner, suffix in ((site, "mesh"), (site.other, f"{site.peer_name}.mesh")):
        instances = {service: owner.node(role) for service, (role, _, _) in SERVICES.items()}
        instances.update({node.generated[-1]: node for node in owner.nodes if node.generated})
        for service, node in instances.items():
            visible = owner is site or ("export", service) in owner.ledger.values
            names[f"{service}.service.{suffix}"] = node.host.address if visible else "NXDOMAIN"
    for node in site.nodes:
        answers = traffic.POOL.map(lambda name: traffic.lookup(node, name, 5), names)
        for (name, expected), answer in zip(names.items(), list(answers)):
            if answer != expected:
                raise NotRecovered("DNS", f"{name} on {node.name} is {answer}, not {expected}")


def closed_destinations(site):
    """The names and addresses, as doctor shows them, of the calls that the client makes in vain."""
    for call in traffic.calls_of(site):
        if traffic.expected_response(call) is None:
            service, _, remote = call.name.partition(".")
            yield f"peer/{remote}/{service}" if remote else service
            yield site.world.addresses.get((site.name, call.name))


def is_deserved(node, finding):
    """Whether a warning correctly describes what the operator configured, or a kill."""
    site, text = node.site, f"{finding['Where']} {finding['What']}"
    words = set(re.findall(r"[\w-]+", text))
    if finding["Level"] != "warning":
        return False
    if finding["Check"] == "crashes":
        return node.was_killed
    if finding["Check"] == "exports":
        return any(name not in SERVICES or True not in verdicts(site.ledger.possible, site.sources[1], name)
                   for _, name in site.ledger.keys("export") if name in words)
    if finding["Check"] == "traffic":
        # A call abandoned before it was identified counts as the node's, which may call nothing.
        source, _, destination = finding["Where"].partition(" -> ")
        return source == f"node/{node.name}" or destination.partition(":")[0] in closed_destinations(site)
    if unregistered := re.search(r"'(\S+)' is exported, but not registered", text):
        return ("export", unregistered[1]) in site.ledger.values and \
            unregistered[1] not in (*SERVICES, *site.node("a").generated)
    if f"{site.peer_name} does not export 'db'" in text:
        return ("resolver", traffic.ALIAS) in site.ledger.values and \
            ("export", "db") not in site.other.ledger.values
    return False


def check_doctor(node):
    """Returns the seconds until the last warning that only counts past failures should have expired."""
    problems = [finding for finding in node.read("/v1/mesh/doctor")["Findings"]
                if finding["Level"] != "ok" and not is_deserved(node, finding)]
    left = 0
    for problem in problems:
        past = PAST_FAILURES.fullmatch(problem["What"])
        if not past:
            raise NotRecovered(f"doctor, {problem['Check']}",
                               f"on {node.name}: {problem['Where']}: {problem['What']}")
        left = max(left, 1, WARNING_SECONDS - int(past[1] or 60))
    return left


def check_lifetimes(site):
    """A new grant must expire by the real time. This also shows that the site accepts writes."""
    server, query = site.server(), "/v1/mesh/grants?source=clock&destination=check"
    if server.write("PUT", query, {"For": "1s", "Why": "check the time"}) is not Outcome.ACKNOWLEDGED:
        raise NotRecovered("writes", f"{site.name}: {site.world.last_error}")
    grant = max(server.read("/v1/mesh/grants?consistent"), key=lambda grant: grant["ModifyIndex"])
    until = datetime.datetime.fromisoformat(grant["Until"][:19] + "+00:00")
    if abs(until.timestamp() - time.time()) > TIME_ERROR_MAX:
        raise NotRecovered("cluster time", f"a grant for one second in {site.name} lasts until {until}")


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
    for site in world.sites.values():
        site.ledger.assume(verify_state(site))
    check_traffic(world)
    for check in (verify_replication, check_catalog, check_dns, check_lifetimes):
        for site in world.sites.values():
            check(site)
    warnings_left = max(traffic.POOL.map(check_doctor, world.nodes))
    for site in world.sites.values():
        if site.server().command("rollout", "--wait")[0] is not Outcome.ACKNOWLEDGED:
            raise NotRecovered("rollout", f"{site.name}: {world.last_error}")
        # A write that was queued during the trouble may have been applied since the state was read.
        if site.ledger.doubts and verify_state(site) != site.ledger.values:
            raise NotRecovered("writes", f"the state of {site.name} is still changing")
    return warnings_left


def await_recovery(world, patience):
    """Ends all trouble and waits until everything works as the model says. Returns as check_doctor does."""
    for node in world.nodes:
        node.heal()
    patience += SERVICE_SECONDS * sum(len(node.generated) for node in world.nodes)
    started = time.monotonic()
    while True:
        world.supervise()
        try:
            warnings_left = inspect_recovery(world)
            break
        except (NotRecovered, Unavailable) as problem:
            waited = time.monotonic() - started
            if waited > scaled(patience):
                area = getattr(problem, "area", "API")
                raise Finding(f"no recovery ({area})", f"after {waited:.0f} s, {problem}") from None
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
