"""Health reads. The domains catalog and agent write the checks."""

from domains.catalog import node_name, parameters, service_name
from operations import Op

WEIGHT = 0.6
CHECK_FILTERS = ["Status == passing", 'ServiceID != ""', "ServiceName == web", 'Output == ""',
                 'CheckID matches "^(disk|ttl)"']


def read_service(g):
    passing = g.rarely(g.pick("", "true", "1"), "false", "maybe", probability=0.2)
    query = parameters(g, "v1 in Service.Tags", 'Node.Meta.rack == "1"', "Checks.Status == critical",
                       "Checks.Status != passing", "Service.Port == 80", "Checks is empty",
                       tags=True, more=[("passing", passing)] if g.chance(0.4) else [])
    # Consul fills the gap that an unhealthy instance leaves with the last one.
    return Op("GET", f"/v1/health/{g.rarely('service', 'connect')}/{service_name(g)}{query}",
              unordered=("body",) if "passing=" in query else ())


def read_node(g):
    return Op("GET", f"/v1/health/node/{node_name(g)}{parameters(g, *CHECK_FILTERS, node_meta=False)}")


def read_checks(g):
    return Op("GET", f"/v1/health/checks/{service_name(g)}{parameters(g, *CHECK_FILTERS)}")


def read_state(g):
    state = g.rarely(g.pick("any", "passing", "warning", "critical"), "unknown", "PASSING", "other")
    return Op("GET", f"/v1/health/state/{state}{parameters(g, *CHECK_FILTERS)}")


def read_without_name(g):
    return Op("GET", f"/v1/health/{g.pick('service', 'node', 'checks', 'state')}/", watch=False)


OPERATIONS = {read_service: 45, read_node: 18, read_checks: 18, read_state: 18, read_without_name: 1}
