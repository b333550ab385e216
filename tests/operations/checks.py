"""The checks of state, calls and reports. Aborts are detected in world.py, and denies in traffic.py."""

import base64
import datetime
import re
import time

import traffic
from model import Finding, Outcome, verdicts
from world import SERVICES, STORE

TIME_ERROR_MAX = 900  # seconds by which a lifetime may be off
WARNING_SECONDS = 62  # doctor warns about failures of the last minute
PAST_FAILURES = re.compile(r"\d+ failures? with \w+, most recently (?:(\d+)s|1m\w*) ago")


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


def check_calls(world):
    for site in world.sites.values():
        site.ledger.assume(verify_state(site))
    for call, response in traffic.probe(world, 5).items():
        expected = traffic.expected_response(call)
        if traffic.served_by(response) != expected:
            raise NotRecovered("traffic", f"{traffic.describe(call)} got {response[:200]!r}, "
                               f"not {expected or 'a refusal'}")


def check_dns(site):
    names = {f"{STORE}.service.mesh": site.primary.host.address}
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
    """Whether a warning correctly describes what the operator configured, a kill or a revert."""
    site, text = node.site, f"{finding['Where']} {finding['What']}"
    words = set(re.findall(r"[\w-]+", text))
    if finding["Level"] != "warning":
        return False
    if finding["Check"] == "crashes":
        return node.was_killed
    if finding["Check"] == "reverted":
        return site.was_reverted
    if finding["Check"] == "health":
        return finding["Where"] == STORE and node is site.replica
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


def doctor_alarms(node):
    return [finding for finding in node.read("/v1/mesh/doctor")["Findings"]
            if finding["Level"] != "ok" and not is_deserved(node, finding)]


def check_doctor(node):
    """Returns the seconds until the last warning that only counts past failures should have expired."""
    left = 0
    for problem in doctor_alarms(node):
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
