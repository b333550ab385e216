"""The agent's services, TTL checks and maintenance mode.

Both agents sync a write to the catalog before they respond, so the next read does not have to wait for it.
"""

import json

from domains.catalog import STATUSES, instance_id, parameters, service_fields, takes_over
from domains.catalog import unusual_service_fields
from operations import MANAGEMENT, NODE, SERVICES, Op, isolated

CHECKS = ["ttl-1", "ttl-2"]


def rules(g):
    return g.rules("agent", [NODE])


def write(path, body=None, **options):
    return Op("PUT", f"/v1/agent/{path}", body, **options)


def reset(server):
    server.api("PUT", "/v1/agent/maintenance?enable=false")
    for service in server.api("GET", "/v1/agent/services"):
        server.api("PUT", f"/v1/agent/service/deregister/{service}")
    for check in server.api("GET", "/v1/agent/checks"):
        server.api("PUT", f"/v1/agent/check/deregister/{check}")


def ttl_check(g, owner):
    """A check keeps one initial status throughout a sequence. change_initial_status covers a change."""
    status = g.constant(("initial status", owner), g.some(0.6, Status=g.choice(STATUSES)))
    return {"TTL": "1h", **status, **g.some(0.2, Notes="notes")}


def check_id(g):
    return g.pick(*CHECKS, *CHECKS, f"service:{instance_id(g)}", f"service:{instance_id(g)}:1")


def service_fields_without_override(g):
    """With EnableTagOverride, the catalog's tags replace the agent's at Consul's next full sync."""
    return {name: value for name, value in service_fields(g).items() if name != "EnableTagOverride"}


def register_service(g):
    name = g.choice(SERVICES)
    service = instance_id(g, name)
    body = {"Name": name, **service_fields_without_override(g)}
    if service != name or g.chance(0.5):
        body["ID"] = service
    if g.chance(0.4):
        body["Check"] = ttl_check(g, service)
    elif g.chance(0.3):
        body["Checks"] = [ttl_check(g, service) for _ in range(g.pick(0, 1, 2))]
    repair = (write(f"service/deregister/{service}"),)
    if g.chance(0.8):
        return write("service/register", body, repair=repair)
    # replace_checks_in_maintenance covers the other case, which leaves the servers in different states.
    return [write(f"service/maintenance/{service}?enable=false", token=MANAGEMENT),
            write("service/register?replace-existing-checks=true", body, repair=repair)]


def replace_checks_in_maintenance(_):
    body = {"ID": "paused", "Name": "web"}
    return isolated(write("service/register", body, token=MANAGEMENT),
                    write("service/maintenance/paused?enable=true", token=MANAGEMENT),
                    write("service/register?replace-existing-checks=true", body, token=MANAGEMENT),
                    Op("GET", "/v1/agent/checks?filter=ServiceID==paused", token=MANAGEMENT),
                    write("service/deregister/paused", token=MANAGEMENT))


def change_initial_status(g):
    body = {"Name": "restated", "TTL": "1h"}
    return isolated(write("check/register", {**body, **g.some(Status="passing")}, token=MANAGEMENT),
                    write("check/warn/restated", token=MANAGEMENT),
                    write("check/register", {**body, **g.some(0.8, Status="critical")}, token=MANAGEMENT),
                    Op("GET", "/v1/agent/checks?filter=CheckID==restated", token=MANAGEMENT),
                    write("check/deregister/restated", token=MANAGEMENT))


def register_in_another_case(_):
    """The management token makes the servers agree again after each request that ACL rules may deny."""
    body = {"ID": "unusual", "Name": "Web"}
    return isolated(write("service/register", body), write("service/register", body, token=MANAGEMENT),
                    write("service/deregister/unusual"), write("service/register", body, token=MANAGEMENT),
                    write("service/deregister/unusual", token=MANAGEMENT))


def register_unusual_service(g):
    fields = g.pick(unusual_service_fields(g), unusual_service_fields(g), g.pick(
        {"Name": g.pick("", "web.v1", "web_v1", 1)}, {"Unknown": 1}, {"enable_tag_override": True},
        {"Check": g.pick({}, None, {"TTL": "x"}, {"Status": "passing"}, {"TTL": "1h", "Status": "bad"},
                         {"TTL": "1h", "CheckID": "named", "Name": "Named"})}))
    body = g.rarely({"ID": "unusual", "Name": "web", **fields}, "", "{", "[]", "null")
    removal = write("service/deregister/unusual", repair=(write("service/deregister/unusual"),))
    return [write("service/register", body, repair=removal.repair),
            Op("GET", "/v1/agent/services", watch=False), Op("GET", "/v1/agent/checks", watch=False), removal]


def deregister_service(g):
    path = f"service/deregister/{instance_id(g)}"
    return write(path, repair=(write(path),))


def register_check(g):
    check = g.choice(CHECKS)
    body = {**g.pick({"Name": check}, {"ID": check, "Name": "Heartbeat"}), **ttl_check(g, check),
            **g.some(0.4, ServiceID=instance_id(g))}
    body.update(g.rarely({}, {"Name": ""}, {"TTL": g.pick("", "x", "-1s", 3600 * 10**9)}, {"Status": "bad"},
                         {"Unknown": 1}, {"Interval": "10s"}, probability=0.12))

    def state(_, meshd):
        stored = meshd.read("/v1/agent/checks").values()
        return "takes over a check" if takes_over([{**body, "CheckID": check}], stored) else ""

    return write("check/register", body, repair=(write(f"check/deregister/{check}"),), state=state)


def deregister_check(g):
    path = f"check/deregister/{check_id(g)}"
    return write(path, repair=(write(path),))


def sync_output(consul, meshd):
    """Both agents defer a change of only the output until their next sync.

    check_update_interval turns this off in Consul. meshd has no such setting, so this causes a sync.
    """
    local = meshd.read("/v1/agent/checks")
    pairs = [(row, local.get(row["CheckID"], row)) for row in meshd.read(f"/v1/health/node/{NODE}")]
    if any(row["Status"] == own["Status"] and row["Output"] != own["Output"] for row, own in pairs):
        for server in consul, meshd:
            server.api("PUT", "/v1/agent/service/register", {"Name": "sync"})
            server.api("PUT", "/v1/agent/service/deregister/sync")


def update_check(g):
    check = check_id(g)
    repair = (write(f"check/deregister/{check}"),)
    if g.chance(0.5):
        verb = g.pick("pass", "warn", "fail")
        return write(f"check/{verb}/{check}{g.pick('', '?note=a+note')}", repair=repair, settle=sync_output)
    body = {"Status": g.rarely(g.choice(STATUSES), "", "bad"),
            **g.some(Output=g.rarely("ok", "x" * 4096, "x" * 4097, probability=0.2))}
    return write(f"check/update/{check}", g.rarely(body, "", "{"), repair=repair, settle=sync_output)


def maintenance(g):
    path = g.pick("maintenance", *[f"service/maintenance/{instance_id(g)}"] * 2)
    query = g.rarely(g.pick("enable=true", "enable=false"), "", "enable=maybe", "enable=1", "enable",
                     probability=0.1)
    reason = g.constant(("reason", path), g.pick("", "&reason=upgrade"))  # change_reason covers a change
    return write(f"{path}?{query}{reason}", repair=(write(f"{path}?enable=false"),))


def change_reason(_):
    return isolated(write("service/register", {"ID": "drained", "Name": "web"}, token=MANAGEMENT),
                    write("service/maintenance/drained?enable=true&reason=first", token=MANAGEMENT),
                    write("service/maintenance/drained?enable=true&reason=second", token=MANAGEMENT),
                    Op("GET", "/v1/agent/checks?filter=ServiceID==drained", token=MANAGEMENT),
                    write("service/deregister/drained", token=MANAGEMENT))


def without_hash(body, _):
    """ContentHash is opaque."""
    return {**body, "ContentHash": bool(body.get("ContentHash"))}


def read(g):
    return g.pick(
        Op("GET", "/v1/agent/services" + parameters(g, "v1 in Tags", "Port == 80", node_meta=False)),
        Op("GET", "/v1/agent/checks" + parameters(g, "Status==passing", "ServiceID == db", node_meta=False)),
        Op("GET", f"/v1/agent/service/{instance_id(g)}", normalize=without_hash))


def is_tie(consul, difference):
    """Consul reports the first of the worst instances in a hash table."""
    worst = {"critical", "maintenance"}
    if {difference.consul.strip('"'), difference.meshd.strip('"')} != worst or "/id/" in difference.op.path:
        return False
    response = consul.call(Op("GET", difference.op.path.partition("?")[0], token=MANAGEMENT))
    statuses = {instance["AggregatedStatus"] for instance in json.loads(response.body)}
    return difference.where in ("body", "header.x-consul-reason") and worst <= statuses


def read_health(g):
    path = g.pick(f"id/{instance_id(g)}", f"name/{g.choice(SERVICES)}") + g.pick("", "", "?format=text")
    return Op("GET", f"/v1/agent/health/service/{path}", unordered=("body", "body.Checks", "body[].Checks"),
              arbitrary=is_tie)


OPERATIONS = {register_service: 22, register_unusual_service: 4, deregister_service: 5, register_check: 10,
              deregister_check: 4, update_check: 14, maintenance: 8, read: 22, read_health: 10,
              replace_checks_in_maintenance: 1, change_initial_status: 1, change_reason: 1,
              register_in_another_case: 1}
