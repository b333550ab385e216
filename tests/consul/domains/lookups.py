"""DNS lookups of nodes, services, prepared queries and addresses.

Both servers use the anonymous token. A response is compared as JSON, with its records sorted.
"""

import dataclasses
import ipaddress
import json
import socket

import dns_messages
from domains.catalog import TAGS, any_case, node_name, service_name
from domains.queries import lookup
from operations import ANONYMOUS, MANAGEMENT, Op
from servers import SECONDS_MAX, Response

WEIGHT = 0.8


def send(server, op):
    """Uses TCP, because Consul puts only three random instances in a datagram."""
    query = dns_messages.query(*server.substitute(op.path).split())
    with socket.create_connection(("127.0.0.1", server.dns_port), SECONDS_MAX) as connection:
        connection.sendall(len(query).to_bytes(2) + query)
        with connection.makefile("rb") as stream:
            reply = stream.read(int.from_bytes(stream.read(2)))
    return Response(200, {"content-type": "application/json"}, json.dumps(dns_messages.parse(reply)).encode())


def question(g, name, *kinds):
    domain = g.rarely(g.pick("consul", "dc1.consul"), "CONSUL", "DC1.consul", "nowhere.consul")
    return Op("DNS", f"{g.rarely(g.choice(kinds), 'MX')} {name}.{domain}.", token=ANONYMOUS, send=send)


def service(g):
    name, tag = service_name(g), any_case(g, g.choice(TAGS))
    prefix = g.pick(name, name, name, f"{tag}.{name}", f"_{name}._tcp", f"_{name}._{g.choice(TAGS[:3])}")
    kind = g.rarely("service", "connect")
    return question(g, f"{prefix}.{kind}", "A", "A", "SRV", "SRV", "AAAA", "ANY", "TXT")


def host_name(g):
    """Uses a separate service, because Consul chooses at random between host names and addresses."""
    body = {"Node": "ext-alias", "Address": g.pick("host.example.com", "10.0.0.8"),
            "Service": {"Service": "web-alias", "Port": 80, **g.some(Address="service.example.com")}}
    return [Op("PUT", "/v1/catalog/register", body, MANAGEMENT),
            question(g, g.pick("web-alias.service", "ext-alias.node"), "A", "SRV"),
            Op("PUT", "/v1/catalog/deregister", {"Node": "ext-alias"}, MANAGEMENT)]


def node(g):
    return question(g, f"{node_name(g)}.node", "A", "A", "AAAA", "ANY", "TXT", "SRV")


def prepared_query(g):
    name = lookup(g)

    def state(consul, _):
        explained = consul.read(f"/v1/query/{name}/explain")
        return "ignores checks" if explained and explained["Query"]["Service"]["IgnoreCheckIDs"] else ""

    return dataclasses.replace(question(g, f"{name}.query", "A", "SRV"), state=state)


def address(g):
    name = g.pick("0a000101", "20010db8000000000000000000000002", "0a00", "nothexxx")
    return question(g, f"{name}.addr", "A", "AAAA", "ANY")


def reverse(g):
    name = ipaddress.ip_address(g.pick("10.0.0.1", "10.0.0.2", "10.0.1.1", "2001:db8::1", "10.9.9.9"))
    return Op("DNS", f"PTR {name.reverse_pointer}.", token=ANONYMOUS, send=send)


def incomplete(g):
    return question(g, g.pick("service", "node", "query", "a.b.c.unknown"), "A", "SRV")


def examples():
    return [Op("DNS", "A 0a000101.addr.nowhere.consul.", token=ANONYMOUS, send=send)]


OPERATIONS = {service: 50, host_name: 6, node: 20, prepared_query: 12, address: 4, reverse: 8, incomplete: 2}
