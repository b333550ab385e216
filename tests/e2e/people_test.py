#!/usr/bin/env python3
"""Who can reach what through the forwarding address (docs/people.md), with a real provider.

    people_test.py BUILD-FOLDER
"""

import contextlib
import ipaddress
import json
import re
import shlex
import socket
from pathlib import Path

from harness import expect, waiter
from mesh import run_steps
from oidc_provider import USERS
from otlp import Collector
from people_calls import (ADMIN_PORT, DB_PORT, UNDECLARED_PORT, WEB_PORT, DirectClient, add_services, ask,
                          await_closed, echoes, get, read_line, start_application, streaming, working)
from people_site import USER, PeopleSite

ALICE, BOB, EVE = (f"person/{name}@example.com" for name in ("alice", "bob", "eve"))
LOOPBACK_PORT = 5500
CONNECTIONS_MAX = 256  # of a person; docs/reference/limits.md
ROUTE_LIST = Path(__file__).resolve().parents[2] / "agent" / "http_api" / "route_list.h"
PUBLIC_ROUTES = {("GET", "/v1/mesh/oidc/methods"), ("POST", "/v1/acl/oidc/auth-url"),
                 ("POST", "/v1/acl/oidc/callback"), ("POST", "/v1/mesh/oidc/device"),
                 ("POST", "/v1/mesh/oidc/poll"), ("POST", "/v1/acl/logout")}
TEMPORARY = ("--for", "1h", "--why", "test")
SIGNED = "signing a person's certificate"

eventually = waiter(30)


class People(PeopleSite):
    def steps(self):
        return [self.a_mesh_that_allows_by_default, self.a_host_that_is_not_enabled_gets_no_certificate,
                self.no_rule_for_services_admits_a_person, self.a_denial_prints_the_command_for_a_grant,
                self.the_application_does_not_see_localhost, self.an_instance_on_the_forwarding_host,
                self.a_command_runs_with_the_port_open, self.another_user_cannot_use_the_port,
                self.operators_see_the_person, self.traces_omit_the_name,
                self.a_name_follows_the_subject, self.groups,
                self.only_a_live_token_of_a_person_forwards, self.only_declared_ports,
                self.the_address_serves_nothing_else, self.connections_per_person_are_limited,
                self.logout_closes_the_connections_of_that_login, self.deleting_a_token_closes_connections,
                self.a_denial_closes_connections, self.revoking_a_grant_closes_connections,
                self.disabling_the_host_closes_connections, self.flows_name_the_person,
                self.the_traffic_history_has_denials]

    def attempt(self, *words):
        """Returns the exit status, output and error output of an operator's command."""
        command = [self.server.programs.meshctl, *words, "--address", self.server.socket]
        return self.server.host.run(command, check=False)

    def allow(self, source, *services, flags=()):
        for service in services:
            self.operator("intentions", "allow", source, service, *flags)

    def expect_denied(self, session, person, service="db"):
        outcome = self.direct.refusal(session.secret, service)
        expect(outcome.startswith("403") and f"intentions allow {person} {service}" in outcome, outcome)

    def expect_allowed(self, session, service="db"):
        working(self.direct.open(session.secret, service)).close()

    @contextlib.contextmanager
    def closing_connections_of(self, session):
        """The block must close TCP connections and HTTP responses, whether or not meshctl carries them."""
        secret = session.secret
        with session.forward("db") as db, session.forward("web") as web:
            connections = {"TCP": working(db.connect()), "HTTP": streaming(web.connect()),
                           "TCP without meshctl": working(self.direct.open(secret, "db")),
                           "HTTP without meshctl": streaming(self.direct.open(secret, "web"))}
            idle = self.direct.open(secret, "web")
            expect(get(idle, "/").read() == b"page\n", "the page is wrong")
            yield
            await_closed(connections)
        with idle:
            status_line = ask(idle, "GET /too-late HTTP/1.1\r\nHost: localhost\r\n\r")
        expect("too-late" not in self.application.log_text(), f"an idle connection works: {status_line}")
        for service in ("db", "web"):
            self.direct.refusal(secret, service)

    def a_mesh_that_allows_by_default(self):
        self.access_log = Path(self.back.host.path("requests.log"))
        self.back.add_service_file("log", json.dumps({"log": {"requests": 1,
                                                              "requests_to": str(self.access_log)}}))
        ports = [{"name": "sql", "port": DB_PORT}, {"name": "admin", "port": ADMIN_PORT}]
        add_services(self.back, {"name": "db", "ports": ports},
                     {"name": "web", "port": WEB_PORT, "protocol": "http"},
                     {"name": "on-loopback", "port": LOOPBACK_PORT},
                     {"name": "on-socket", "port": 5501, "socket_path": self.back.host.path("app.sock")})
        add_services(self.door, {"name": "near", "port": DB_PORT},
                     {"name": "near-web", "port": WEB_PORT, "protocol": "http"})
        self.application = start_application(self.back, DB_PORT, ADMIN_PORT, UNDECLARED_PORT, WEB_PORT)
        start_application(self.back, LOOPBACK_PORT, address="127.0.0.1")
        start_application(self.door, DB_PORT, WEB_PORT)
        self.start(enable=False)
        self.operator("intentions", "default", "allow", "--yes")
        self.direct = DirectClient(self.workstation)
        probe = ["bash", "-c", f"exec 3<>/dev/tcp/{self.back.host.address}/{UNDECLARED_PORT}"]
        statuses = [host.run(probe, check=False)[0] for host in (self.door.host, self.workstation.host)]
        expect(statuses == [0, 1], f"the workstation is not confined: {statuses}")

    def a_host_that_is_not_enabled_gets_no_certificate(self):
        dave = self.issue_token("dave")
        self.allow("person/dave", "db")
        self.direct.refusal(dave.secret, "db")
        status, _, error = dave.ctl("forward", "db", "--", "true", check=False)
        expect(status != 0 and f"meshctl people enable {self.door.name}" in error, f"{status}: {error}")
        expect(SIGNED not in self.server.daemon.log_text(), "the servers signed a certificate")
        self.operator("people", "enable", self.door.name)
        self.expect_allowed(dave)
        self.server.daemon.await_log(SIGNED)
        self.alice, self.bob, self.eve = map(self.sign_in, ("alice", "bob", "eve"))
        return error.strip()

    def no_rule_for_services_admits_a_person(self):
        def expect_no_access():
            self.server.ctl("rollout", "--wait")
            for service in ("db", "web", "near"):
                self.expect_denied(self.alice, ALICE, service)
        expect_no_access()
        pairs = [("*", "*"), ("*", "db"), ("*", "web"), ("node/*", "db"), (f"node/{self.door.name}", "*"),
                 ("node/person", "db"), ("person", "db"), ("alice", "db"), ("admins", "db"),
                 ("person:alice", "db"), ("person:alice@example.com", "db"), ("group:admins", "db")]
        for pair in pairs:
            self.server.ctl("intentions", "allow", *pair)
        self.server.ctl("intentions", "allow", "*", "db", *TEMPORARY)
        expect_no_access()
        self.server.ctl("intentions", "revoke", "*", "db")
        return f"neither the default, a grant for *, nor any of {len(pairs)} intentions"

    def a_denial_prints_the_command_for_a_grant(self):
        status, out, error = self.alice.ctl("forward", "db", check=False)
        command = re.search(r"meshctl (intentions allow [^'`\n]+)", error)
        expect(status == 4 and command and "127.0.0.1" not in out, f"{status}: {out}{error}")
        self.operator(*shlex.split(command[1]))
        with self.alice.forward("db") as db, working(db.connect()) as connection:
            connection.shutdown(socket.SHUT_WR)
            expect(read_line(connection) == "bye\n", "the reply to a half-close was lost")
        self.expect_denied(self.alice, ALICE, "web")
        self.expect_denied(self.bob, BOB)
        return command[0]

    def the_application_does_not_see_localhost(self):
        def grant(service):
            status, _, error = self.attempt("intentions", "allow", ALICE, service, *TEMPORARY)
            expect(status == 0, error)
            self.server.ctl("rollout", "--wait")
            return error
        for service in ("db", "on-loopback"):
            expect(not (warning := grant(service)), f"a needless warning: {warning}")
            with self.direct.open(self.alice.secret, service) as connection:
                address = ipaddress.ip_address(ask(connection, "who").split()[0])
            expect(not address.is_loopback and str(address) != self.back.host.address,
                   f"{service} sees {address}")
        expect("Unix socket" in (warning := grant("on-socket")), f"the grant does not warn: {warning}")
        return f"it sees {address}; {warning.strip()}"

    def an_instance_on_the_forwarding_host(self):
        self.allow(ALICE, "near", "near-web")
        self.expect_denied(self.bob, BOB, "near")
        with self.alice.forward("near") as near, self.alice.forward("near-web") as web:
            connections = {"TCP": working(near.connect()), "HTTP": streaming(web.connect())}
            address = ask(connections["TCP"], "who").split()[0]
            expect(not ipaddress.ip_address(address).is_loopback, f"the application sees {address}")
            for service in ("near", "near-web"):
                self.server.ctl("intentions", "delete", ALICE, service)
            await_closed(connections)

    def a_command_runs_with_the_port_open(self):
        script = ('exec 3<>"/dev/tcp/$MESH_FORWARD_HOST/$MESH_FORWARD_PORT"; echo ping >&3; '
                  'read -r reply <&3; echo "$reply $MESH_FORWARD_PORT"; exit 42')
        status, out, error = self.alice.ctl("forward", "db", "--", "bash", "-c", script, check=False)
        reply = re.fullmatch(r"ping (\d+)\n", out)
        expect(status == 42 and reply, f"{status}: {out}{error}")
        listening = self.workstation.host.run(["ss", "-Hltn"])[1]
        expect(f":{reply[1]} " not in listening, f"the port is still open: {listening}")
        self.alice.ctl("forward", "db", "--", "true")
        status, out, _ = self.bob.ctl("forward", "db", "--", "echo", "ran", check=False)
        expect(status == 4 and not out, f"after a denial, the status is {status} and the output {out!r}")

    def another_user_cannot_use_the_port(self):
        with self.alice.forward("db") as db:
            with contextlib.suppress(ConnectionError), db.connect(USER + 1) as connection:
                expect(not ask(connection, "intruder"), "another user got a reply")
            # A socket that has been closed no longer shows its owner.
            for _ in range(20):
                with contextlib.suppress(ConnectionError), db.connect(USER + 1) as connection:
                    connection.sendall(b"intruder\n")
            working(db.connect()).close()
            expect(str(USER + 1) in db.program.log_text(), f"meshctl reports: {db.program.log_tail()}")
        expect("intruder" not in self.application.log_text(), "another user's data reached the service")

    def operators_see_the_person(self):
        self.allow(ALICE, "web")
        with working(self.direct.open(self.alice.secret, "db")):
            for host in (self.door, self.back):
                listed = host.ctl("connections", "--from", ALICE, "--to", "db")
                expect(ALICE in listed, f"{host.name} lists: {listed}")
        with self.direct.open(self.alice.secret, "web") as connection:
            expect(get(connection, "/logged").status == 200, "the request failed")
        eventually("the access log names the person", lambda: any(
            "/logged" in line and ALICE in line for line in self.access_log.read_text().splitlines()))
        explanation = self.server.ctl("explain", ALICE, "db")
        expect(ALICE in explanation and "grant" in explanation, explanation)
        status, explanation, _ = self.attempt("explain", BOB, "db")
        expect(status == 4 and f"intentions allow {BOB} db" in explanation, f"{status}: {explanation}")

    def traces_omit_the_name(self):
        collectors = [Collector(host.host) for host in (self.door, self.back)]
        for host in (self.door, self.back):
            host.add_service_file("traces", 'traces: {to: "http://127.0.0.1:4318", ratio: 1}\n')
            host.reload()

        def spans_of_both_hosts():
            with self.direct.open(self.alice.secret, "web") as connection:
                get(connection, "/traced")
            spans = [collector.spans() for collector in collectors]
            return all(spans) and spans
        client, server = (spans[0] for spans in eventually("spans arrive", spans_of_both_hosts))
        names = {span.attributes["meshd.source"] for span in (client, server)}
        names.add(client.resource["service.name"])
        expect(names == {"person/*"}, names)

    def a_name_follows_the_subject(self):
        renamed = {**USERS["alice"], "email": "alice.new@example.com"}
        with self.workstation.network():
            self.provider.set_users({**USERS, "alice": renamed,
                                     "mallory": {"email": "alice@example.com", "groups": []}})
        alice, mallory = self.sign_in("alice"), self.sign_in("mallory")
        self.server.ctl("rollout", "--wait")
        status, body = self.direct.check(alice.secret, "db")
        expect(status == 200 and "alice@example.com" in json.loads(body)["Person"], f"{status}: {body}")
        self.expect_allowed(alice)
        self.expect_denied(mallory, f"{ALICE}~2")
        status, _, error = self.attempt("acl", "token", "create", "--person", "alice@example.com")
        expect(status != 0 and self.provider.url in error, f"an operator's token for her: {status} {error}")

    def groups(self):
        self.allow("group/staff", "db")
        self.expect_allowed(self.bob)
        self.expect_denied(self.eve, EVE)
        connections = {"of a former member": working(self.direct.open(self.bob.secret, "db"))}
        with self.workstation.network():
            self.provider.set_users({**USERS, "bob": {**USERS["bob"], "groups": []}})
            self.sign_in("bob")
            self.provider.set_users(USERS)
        await_closed(connections)
        self.expect_denied(self.bob, BOB)
        self.operator("intentions", "delete", "group/staff", "db")

    def only_a_live_token_of_a_person_forwards(self):
        self.allow("person/*", "db")
        self.expect_allowed(self.eve)
        signatures = self.server.daemon.log_text().count(SIGNED)
        service = self.server.ctl_json("acl", "token", "create", "--service", "db")["SecretID"]
        accessor = self.api("GET", "/v1/acl/token/self", token=self.eve.secret)["AccessorID"]
        for secret in (self.token, service, accessor, "anonymous", ""):
            outcome = self.direct.refusal(secret, "db")
            expect(outcome[:3] in ("401", "403"), outcome)
            expect(self.direct.refusal(secret, "absent") == outcome, "the refusal shows which services exist")
        expect(self.server.daemon.log_text().count(SIGNED) == signatures, "the servers signed a certificate")
        status = self.server.http.call("PUT", "/v1/kv/a", b"1", {"X-Consul-Token": self.eve.secret})[0]
        expect(status == 403, f"a person's token writes a key, with the status {status}")
        self.operator("intentions", "delete", "person/*", "db")

    def only_declared_ports(self):
        self.expect_denied(self.eve, EVE, "absent")
        self.allow(EVE, "*")
        for target, port in (("db", DB_PORT), ("db?port=admin", ADMIN_PORT)):
            with self.direct.open(self.eve.secret, target) as connection:
                expect(ask(connection, "who").endswith(f" {port}"), f"{target} does not lead to {port}")
        address = self.back.host.address
        targets = [f"db?port={UNDECLARED_PORT}", f"db:{UNDECLARED_PORT}", "db?port=other", "db?port=8303",
                   "absent", address, f"{address}:{UNDECLARED_PORT}", f"{address}?port={UNDECLARED_PORT}",
                   f"node/{self.back.name}", "127.0.0.1:8500", "consul", "peer/west/db", "*", ""]
        for target in targets:
            self.direct.refusal(self.eve.secret, target)
        self.operator("intentions", "delete", EVE, "*")
        return f"{len(targets)} other targets are refused, even with a rule for every service"

    def the_address_serves_nothing_else(self):
        routes = {(method.upper(), re.sub(r"/[:+*]\w+", "/x", path)) for method, path in
                  re.findall(r'\b(Get|Put|Post|Delete|Patch), "(/[^"]*)"', ROUTE_LIST.read_text())}
        expect(len(routes) > 100 and PUBLIC_ROUTES <= routes, f"{ROUTE_LIST} is not understood")
        others = ["/", "/ui/", "/ui/index.html", "/v1/mesh/forward/../../agent/self",
                  "/v1/mesh/forward/%2e%2e%2f%2e%2e%2fagent%2fself", "//v1/agent/self",
                  "/v1/mesh/oidc/methods/../../../agent/self", f"http://{self.back.host.address}:{WEB_PORT}/"]
        requests = sorted(routes - PUBLIC_ROUTES) + [("GET", path) for path in others]
        requests.append(("CONNECT", f"{self.back.host.address}:{UNDECLARED_PORT}"))
        for method, path in requests:
            status, body = self.direct.call(method, path, self.token)
            is_forward = path.startswith("/v1/mesh/forward/")
            is_route = (method, path) in routes and not is_forward
            expect(status == 404 if is_route else status >= 400, f"{method} {path}: {status} {body[:200]}")
        return f"{len(requests)} requests with the management token"

    def connections_per_person_are_limited(self):
        first, second = self.issue_token("many"), self.issue_token("many")
        self.allow("person/many", "db")
        with contextlib.ExitStack() as stack:
            held = [stack.enter_context(self.direct.open(first.secret, "db")) for _ in range(CONNECTIONS_MAX)]
            for session in (first, second):
                outcome = self.direct.refusal(session.secret, "db")
                expect(str(CONNECTIONS_MAX) in outcome, f"the refusal does not name the limit: {outcome}")
            self.expect_allowed(self.alice)
            expect(all(map(echoes, held)), "a connection within the limit was closed")
            held.pop().close()
            working(eventually("a free slot", lambda: self.direct.upgrade(second.secret, "db")[0])).close()
        return outcome.strip()

    def logout_closes_the_connections_of_that_login(self):
        other = self.sign_in("alice")
        with working(self.direct.open(self.alice.secret, "db")) as survivor:
            with self.closing_connections_of(other):
                other.ctl("logout")
            working(survivor)
        self.expect_allowed(self.alice)

    def deleting_a_token_closes_connections(self):
        dave = self.issue_token("dave")
        self.allow("person/dave", "web")
        accessor = self.api("GET", "/v1/acl/token/self", token=dave.secret)["AccessorID"]
        with self.closing_connections_of(dave):
            self.api("DELETE", f"/v1/acl/token/{accessor}")

    def a_denial_closes_connections(self):
        self.allow("person/*", "*")
        with working(self.direct.open(self.bob.secret, "db")) as survivor:
            with self.closing_connections_of(self.eve):
                self.server.ctl("intentions", "deny", EVE, "*")
            working(survivor)
        self.operator("intentions", "delete", "person/*", "*")

    def revoking_a_grant_closes_connections(self):
        self.allow(BOB, "db", "web", flags=TEMPORARY)
        with self.closing_connections_of(self.bob):
            for service in ("db", "web"):
                self.server.ctl("intentions", "revoke", BOB, service)

    def disabling_the_host_closes_connections(self):
        with self.closing_connections_of(self.alice):
            self.server.ctl("people", "disable", self.door.name)
        self.operator("people", "enable", self.door.name)
        self.expect_allowed(self.alice)

    def flows_name_the_person(self):
        eventually("the flow is recorded", lambda: ALICE in self.server.ctl("flows", "--service", "db"),
                   seconds=70)

    def the_traffic_history_has_denials(self):
        self.expect_denied(self.bob, BOB, "on-loopback")
        eventually("the denial is reported",
                   lambda: BOB in self.server.ctl("traffic", "--to", "on-loopback", "--json"), seconds=70)


run_steps("people", PeopleSite.HOSTS, People, independent=True)
