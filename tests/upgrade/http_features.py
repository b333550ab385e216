"""Steps that send HTTP between a released agent and an upgraded one, in both directions."""

import json

import http_exchanges
from echo_clients import eventually
from harness import expect

HEADER_LISTS = ("headers", "response headers")


def name(backend):
    return f"on-{backend.name}"


def add_application(backend):
    """Each backend has its own service, so that a step can select the destination's version."""
    service = f"{{name: {name(backend)}, port: {http_exchanges.PORT}, protocol: http}}"
    backend.add_service_file("exchanges", f"services: [{service}]")
    backend.host.start(["python3", http_exchanges.__file__, "serve"], "exchanges")


def run_client(caller, verb, address):
    return json.loads(caller.host.run(["python3", http_exchanges.__file__, verb, address], timeout=180)[1])


def regressions(mixed, released, direct):
    """Yields each observation that matches neither a path of two released agents nor a direct connection."""
    for field in mixed.keys() | released.keys():
        value, before, ideal = (result.get(field) for result in (mixed, released, direct))
        if field in HEADER_LISTS:
            value, before, ideal = (set(names or ()) for names in (value, before, ideal))
            added = {header.lower() for header in value} - {header.lower() for header in before | ideal}
            lost = (before & ideal) - value
            if added or lost:
                yield f"{field}: added {sorted(added)}, lost {sorted(lost)}"
        elif value not in (before, ideal):
            yield f"{field} is {value!r}, but {before!r} between released agents and {ideal!r} directly"


class HttpFeatures:
    def __init__(self, mesh):
        self.callers = {"upgraded": mesh.server, "released": mesh.agent}
        self.backends = dict(zip(("upgraded", "released"), mesh.backends))

    def steps(self):
        return [self.http_is_no_worse_between_versions, self.upgraded_destination_keeps_logins_private]

    def call(self, verb, source, destination):
        caller, address = self.callers[source], f"{name(self.backends[destination])}.mesh"
        url = f"http://{address}:{http_exchanges.PORT}/"
        eventually(f"{caller.name} reaches {url}", lambda: caller.curl(url, check=False)[0] == 0)
        return run_client(caller, verb, address)

    def http_is_no_worse_between_versions(self):
        direct = run_client(self.backends["released"], "exchanges", "127.0.0.1")
        released = self.call("exchanges", "released", "released")
        found = []
        for source, destination in (("upgraded", "released"), ("released", "upgraded")):
            for case, mixed in self.call("exchanges", source, destination).items():
                found += [f"{source} to {destination}, {case}: {text}"
                          for text in regressions(mixed, released[case], direct[case])]
        expect(not found, "\n".join(found))
        return f"{len(direct)} kinds of requests, uploads and upgrades in each direction"

    def upgraded_destination_keeps_logins_private(self):
        """A released destination shares its application's connections, whichever agent calls it."""
        for source in self.callers:
            leaks = self.call("logins", source, "upgraded")
            expect(not leaks, f"through the {source} caller, later clients were logged in as {leaks}")
        return "no later client gets an NTLM or Negotiate login, and the application's connection closes"
