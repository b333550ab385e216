"""The mesh under test. Each service exists twice: NAME-near on the clients' host, and NAME-far on another."""

import contextlib
import dataclasses
import functools
import itertools
import json
from pathlib import Path

from harness import wait_until
from mesh import MeshHost
from sites import peer

from .endpoints import Address, read_response, send_message
from .message import Broken, Message

PLACES = ("near", "far")
READY = "/ready"
LOOPBACK = "127.0.0.1"


@dataclasses.dataclass
class Service:
    name: str
    protocol: str = "http"
    instances: int = 1
    http: dict = dataclasses.field(default_factory=dict)  # the field of the service definition
    routes: list = dataclasses.field(default_factory=list)  # PLACE in a string becomes near or far
    permissions: list = dataclasses.field(default_factory=list)
    listener: dict = dataclasses.field(default_factory=dict)  # more fields of its ingress listener


class Lab:
    """Every instance calls handler(service name, stream). Addresses are found by (entrance, service name).

    The entrances are "direct", "mesh", "ingress" and, after add_peer(), "peer".
    """

    def __init__(self, network, programs, services, handler, patience):
        self.programs, self.services, self.handler, self.patience = programs, services, handler, patience
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.near, self.far = self.hosts
        self.ports = itertools.count(9000)
        self.addresses = {}
        self.instances = {}
        self.listeners = [{"gateway": LOOPBACK}]
        self.entries = []

    def start(self):
        for place, host in zip(PLACES, self.hosts):
            definitions = [one for service in self.services for one in self.define(service, place, host)]
            host.add_service_file("services", json.dumps({"services": definitions}))
        edge = {"name": "edge", "ingress": self.listeners}
        self.near.add_service_file("edge", json.dumps({"services": [edge]}))
        self.near.be_first(default="allow")
        self.far.enter(self.near)
        self.apply(self.entries + self.intentions(self.instances, [f"node/{self.near.name}", "edge"]))
        for name in self.instances:
            self.addresses["mesh", name] = self.resolve(self.near, f"{name}.mesh")
        for name in self.instances:
            self.await_instances(self.addresses["mesh", name], name)
            self.await_instances(self.addresses["ingress", name], name)

    def define(self, service, place, host):
        """Starts the applications and returns their service definitions."""
        name = f"{service.name}-{place}"
        ports = self.instances[name] = [next(self.ports) for _ in range(service.instances)]
        for port in ports:
            Address(host.host, LOOPBACK, port, self.patience).serve(functools.partial(self.serve, name, port))
        self.addresses["direct", name] = Address(host.host, LOOPBACK, ports[0], self.patience)
        ingress = Address(self.near.host, LOOPBACK, next(self.ports), self.patience)
        self.addresses["ingress", name] = ingress
        self.listeners.append({"bind": f"{LOOPBACK}:{ingress.port}", "service": name, **service.listener})
        self.entries.append({"kind": "service-defaults", "name": name, "protocol": service.protocol})
        if service.routes:
            routes = json.loads(json.dumps(service.routes).replace("PLACE", place))
            self.entries.append({"kind": "service-router", "name": name, "routes": routes})
        # Without `process`, this process would be identified as the services on whose ports it listens.
        return [{"name": name, "id": f"{name}-{port}", "process": {"user": str(40000 + ports[0])},
                 "ports": [{"name": "main", "port": port, "mesh_port": 80, "protocol": service.protocol}],
                 **({"http": service.http} if service.http else {})} for port in ports]

    def intentions(self, names, callers):
        permissions = {service.name: service.permissions for service in self.services}

        def rule(name):
            found = permissions[name.rpartition("-")[0]]
            return {"permissions": found} if found else {"action": "allow"}
        return [{"kind": "service-intentions", "name": name,
                 "sources": [{"name": caller, **rule(name)} for caller in callers]} for name in names]

    def apply(self, entries, server=None):
        server = server or self.near
        path = Path(server.host.path("entries.yaml"))
        path.write_text(json.dumps(entries))
        server.ctl("apply", "-f", str(path), "--wait", timeout=180)

    def resolve(self, host, name):
        found = wait_until(f"{name} resolves", lambda: [ip for ip in host.dig(name) if ip[0].isdigit()], 60)
        return Address(host.host, found[0], 80, self.patience)

    def serve(self, name, port, stream):
        if stream.received.target != READY:
            return self.handler(name, stream)
        send_message(stream, Message(status=200, headers=[("Content-Length", "0"), ("Port", str(port))]))

    def await_instances(self, address, name):
        missing = {str(port) for port in self.instances[name]}

        def all_responded():
            with contextlib.suppress(Broken, OSError), contextlib.closing(address.connect()) as connection:
                request = Message("GET", READY, headers=[("Host", "ready.test")])
                missing.discard(read_response(send_message(connection.open(), request)).get("port"))
            return not missing
        wait_until(f"every instance of {name} responds on port {address.port}", all_responded, 60)

    def add_peer(self, network, wan):
        """Peers with a site of one host, whose clients can then call the far services."""
        west = MeshHost(network.hosts[0], self.programs)
        self.hosts.append(west)
        west.be_first(default="allow")
        peer(self.near, west, [wan.forward(self.near.host)], "--network", "overlapping")
        names = [name for name in self.instances if name.endswith("-far")]
        exports = [{"name": name, "consumers": [{"peer": "west"}]} for name in names]
        self.apply([{"kind": "exported-services", "name": "default", "services": exports},
                    *self.intentions(names, [f"node/{self.near.name}", "edge", "peer/west/node/*"])])
        # Routes apply in the caller's site, so a local name with the same routes redirects to the peer.
        routed = [entry["name"] for entry in self.entries if "routes" in entry and entry["name"] in names]
        redirects = [{"kind": "service-resolver", "name": name, "redirect": {"service": name, "peer": "east"}}
                     for name in routed]
        self.apply(redirects + [entry for entry in self.entries if entry["name"] in routed], west)
        for name in names:
            domain = "mesh" if name in routed else "east.mesh"
            self.addresses["peer", name] = self.resolve(west, f"{name}.{domain}")
            self.await_instances(self.addresses["peer", name], name)
