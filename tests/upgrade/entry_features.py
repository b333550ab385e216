"""Steps that use the configuration entry settings of command level 4 while released hosts are members."""

import contextlib

import http_exchanges
import http_features
from echo_clients import eventually
from harness import expect
from security_features import join_error

LONG_VALUE = "x" * 600
VARIABLE = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"
# Rules that a released agent would skip.
EDGE_ENTRIES = [
    ("service-router", {"Routes": [{"Destination": {"MaxRequestBytes": 1024}}]}),
    ("service-router", {"Routes": [{"Destination": {"CORS": {"AllowOrigins": ["https://shop.test"]}}}]}),
    ("api-gateway", {"Listeners": [
        {"Name": "http", "Port": 8088, "Protocol": "http", "ClientLimits": {"MaxConnections": 10}}]}),
    ("jwt-provider", {"Issuer": "https://127.0.0.1:1", "OIDC": {"ClientID": "shop", "ClientSecret": "s"}}),
]


class EntryFeatures:
    def __init__(self, mesh):
        self.mesh, self.server = mesh, mesh.server
        self.service = http_features.name(mesh.backends[0])

    def write(self, kind, host=None, **fields):
        entry = {"Kind": kind, "Name": self.service, **fields}
        token = {"X-Consul-Token": self.mesh.token}
        status, _, body = (host or self.server).http.call("PUT", "/v1/config", entry, token)
        return status, body.decode()

    def set_header(self, value, host=None):
        destination = {"ResponseHeaders": {"Set": {"x-added": value}}}
        return self.write("service-router", host, Routes=[{"Destination": destination}])

    def await_header(self, caller, value):
        url = f"http://{self.service}.mesh:{http_exchanges.PORT}/"
        eventually(f"{caller.name} adds the header",
                   lambda: f"x-added: {value}" in caller.curl(url, "-i", check=False)[1])

    @contextlib.contextmanager
    def service_defaults(self, stores_dialed_directly):
        """Every release accepts DialedDirectly, and the older ones ignore it."""
        response = self.write("service-defaults", Protocol="http", TransparentProxy={"DialedDirectly": True})
        expect(response[0] == 200, response)
        stored = self.server.http.json(f"/v1/config/service-defaults/{self.service}?consistent")
        is_stored = stored.get("TransparentProxy", {}).get("DialedDirectly", False)
        expect(is_stored == stores_dialed_directly, stored)
        yield
        for kind in ("service-router", "service-defaults"):
            response = self.server.http.call("DELETE", f"/v1/config/{kind}/{self.service}")
            expect(response[0] == 200, response)

    def new_entries_need_level_4(self):
        with self.service_defaults(stores_dialed_directly=False):
            for value in (LONG_VALUE, VARIABLE):
                for host in (self.server, self.mesh.agent):
                    response = self.set_header(value, host)
                    expect(response[0] in (400, 501), response)
        return "long header values and variables are rejected, and DialedDirectly is not stored"

    def new_entries_with_released_agents(self):
        with self.service_defaults(stores_dialed_directly=False):
            status, error = self.set_header(VARIABLE)
            expect(status == 501 and self.mesh.agent.name in error, error)
            response = self.set_header(LONG_VALUE)
            expect(response[0] == 200, response)
            self.await_header(self.mesh.agent, LONG_VALUE)
            for kind, fields in EDGE_ENTRIES:
                status, error = self.write(kind, **fields)
                expect(status == 501 and self.mesh.agent.name in error, f"{kind}: {status} {error}")
        return "a released agent applies a long header value; variables and edge rules are rejected"

    def expect_level_4_entries(self, host):
        with self.service_defaults(stores_dialed_directly=True):
            response = self.set_header(f"{host.name} {VARIABLE}", host)
            expect(response[0] == 200, response)
            for caller in (self.server, self.mesh.agent):
                self.await_header(caller, f"{host.name} 127.")

    def new_entries_work(self):
        with self.service_defaults(stores_dialed_directly=True):
            response = self.set_header(VARIABLE)
            expect(response[0] == 200, response)
            self.await_header(self.mesh.agent, "127.")
            error = join_error(self.mesh.spares[1], self.mesh.secrets["join_token"])
            expect(f"service-router/{self.service}" in error, error)
        return "the variable is expanded, and a released host cannot join meanwhile"
