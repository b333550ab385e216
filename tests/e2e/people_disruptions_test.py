#!/usr/bin/env python3
"""What a person's open connections survive, and what closes them when the servers are out of reach.

    people_disruptions_test.py BUILD-FOLDER
"""

import contextlib
import datetime
import json
import signal
import time

from harness import expect, wait_until
from link import HostLink
from manager import Adopted, become_subreaper
from mesh import run_steps
from people_calls import (CLOSE_SECONDS, DB_PORT, WEB_PORT, DirectClient, add_services, await_closed, get,
                          read_line, start_application, streaming, working)
from people_site import PeopleSite

GAP_SECONDS = 5
GRANT_SECONDS = 45
OFFLINE = "table inet offline { chain input { type filter hook input priority 0; tcp sport 8300 drop; }; }"


class Disruptions(PeopleSite):
    def steps(self):
        return [self.open_connections, self.a_gap_in_the_link, self.hot_restart_of_the_destination,
                self.hot_restart_of_the_forwarding_host, self.a_login_still_ends_after_the_restarts,
                self.either_host_enforces_alone, self.ca_rotation, self.expiry_without_servers]

    def person(self, name, token=(), rule=()):
        session = self.issue_token(name, *token)
        self.operator("intentions", "allow", f"person/{name}", "*", *rule)
        return session

    def connections_of(self, session):
        return {"TCP": working(self.direct.open(session.secret, "db")),
                "HTTP": streaming(self.direct.open(session.secret, "web"))}

    def delete_token(self, session):
        accessor = self.api("GET", "/v1/acl/token/self", token=session.secret)["AccessorID"]
        self.api("DELETE", f"/v1/acl/token/{accessor}")

    def expect_traffic(self):
        """On the connection that has been open from the start, and on new ones."""
        working(self.held)
        working(self.db.connect()).close()
        with self.web.connect() as connection:
            expect(get(connection, "/").read() == b"page\n", "the page is wrong")

    def hot_restart(self, host):
        old = host.daemon.process
        host.daemon.process = Adopted(json.loads(host.ctl("restart", "--json"))["Main"]["PID"], old.stdout)
        self.expect_traffic()

    def open_connections(self):
        add_services(self.back, {"name": "db", "port": DB_PORT},
                     {"name": "web", "port": WEB_PORT, "protocol": "http"})
        start_application(self.back, DB_PORT, WEB_PORT)
        self.start(users=None)
        self.direct = DirectClient(self.workstation)
        dave, self.leaver = self.person("dave"), self.person("leaver")
        self.db, self.web = dave.forward("db"), dave.forward("web")
        self.held = self.db.connect()
        self.leaving = self.connections_of(self.leaver)
        self.expect_traffic()

    def a_gap_in_the_link(self):
        with self.link.gap():
            self.held.sendall(b"during the gap\n")
            time.sleep(GAP_SECONDS)
        expect(read_line(self.held) == "during the gap\n", "the data of the gap was lost")
        self.expect_traffic()

    def hot_restart_of_the_destination(self):
        self.hot_restart(self.back)

    def hot_restart_of_the_forwarding_host(self):
        self.hot_restart(self.door)

    def a_login_still_ends_after_the_restarts(self):
        """The person has another login, so only the forwarding host can tell that this one has ended."""
        self.issue_token("leaver")
        working(self.leaving["TCP"])
        self.delete_token(self.leaver)
        await_closed(self.leaving)
        self.expect_traffic()

    def either_host_enforces_alone(self):
        for host in (self.door, self.back):
            deleted, denied = self.person(f"deleted-{host.name}"), self.person(f"denied-{host.name}")
            connections = [self.connections_of(session) for session in (deleted, denied)]
            host.host.run(["nft", OFFLINE])
            try:
                self.delete_token(deleted)
                await_closed(connections[0])
                self.server.ctl("intentions", "deny", f"person/denied-{host.name}", "*")
                await_closed(connections[1])
                working(self.held)
            finally:
                host.host.run(["nft", "delete table inet offline"])
            self.server.ctl("rollout", "--wait", "--timeout", "60s", timeout=70)
        return "a deleted token and a denial close connections while the other host is cut off"

    def ca_rotation(self):
        self.server.ctl("ca", "rotate")
        self.expect_traffic()
        # An agent requests a certificate at most once a minute.
        wait_until("every host uses the new root", lambda: not self.server.ctl_json("ca", "status")["Behind"],
                   90, 1)
        self.expect_traffic()

    def expiry_without_servers(self):
        brief = self.person("brief", token=("--life", "1m"))
        self.issue_token("brief")
        guest = self.person("guest", rule=("--for", f"{GRANT_SECONDS}s", "--why", "test"))
        grant_ends = time.time() + GRANT_SECONDS
        token = self.api("GET", "/v1/acl/token/self", token=brief.secret)
        token_ends = datetime.datetime.fromisoformat(token["ExpirationTime"]).timestamp()
        cases = [(guest, grant_ends, self.connections_of(guest)),
                 (brief, token_ends, self.connections_of(brief))]
        self.server.kill()
        for _, _, connections in cases:
            working(connections["TCP"])
        for session, ends, connections in cases:
            time.sleep(max(0, ends - 15 - time.time()))
            working(connections["TCP"])
            time.sleep(max(0, ends - time.time()))
            await_closed(connections, CLOSE_SECONDS)
            self.direct.refusal(session.secret, "db")
        working(self.held).close()
        for forward in (self.db, self.web):
            forward.program.stop(signal.SIGTERM)
        return "a grant and a token each close their connections; other connections continue"


def main():
    def with_link(network, programs):
        test = Disruptions(network, programs)
        test.link = cleanup.enter_context(HostLink(network, test.workstation.host))
        return test
    become_subreaper()
    with contextlib.ExitStack() as cleanup:
        run_steps("people", PeopleSite.HOSTS, with_link, independent=True)


main()
