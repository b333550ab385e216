"""Three servers and three gateways obtain certificates from Pebble."""

import base64
import json
import os
import re
import ssl
from datetime import datetime

import mesh
from family import SECONDS_MAX, Family, becomes, fetched, same
from harness import expect, run, wait_until
from hosts import NETNS_ETC, Network
from pebble import (HOST, Dns, Https, Pebble, await_certificate, define_gateway, served_serial, status_of,
                    write_entries)


class AcmeGateways(Family, mesh.Servers):
    def steps(self):
        return [self.one_order, self.every_gateway_answers, self.renewal_information,
                self.renewal_with_leader_change, self.restart_during_outage]

    def begin(self):
        self.network, self.hosts = None, []
        # Network derives its names from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        self.network = Network("acme", 7).__enter__()
        self.outside, *inside = self.network.hosts
        self.hosts = [mesh.MeshHost(host, mesh.Programs(self.build)) for host in inside]
        self.servers, self.gateways, self.agent = self.hosts[:3], self.hosts[3:], self.hosts[3]
        self.outside.enter()
        self.dns = Dns(self.outside)
        for server in self.servers:
            self.dns.configure(server)
        self.servers[0].be_first("allow")
        for server in self.servers[1:]:
            server.join(self.servers[0].ctl("token", "join", "--server").strip())
            server.start_daemon("server")
        for gateway in self.gateways:
            define_gateway(gateway, with_backend=gateway is self.agent)
            gateway.enter(self.servers[0])
        self.running += [host.daemon for host in self.hosts]
        self.voters(3)
        self.authorities = []
        return "pebble " + self.package_version("pebble")

    def end(self):
        try:
            return mesh.end(self.hosts)
        finally:
            if self.network:
                self.network.__exit__()

    def start_ca(self, **options):
        self.ca = Pebble(self.outside, self.dns, 14000 + 2 * len(self.authorities), **options)
        self.authorities.append(self.ca)
        self.running.append(self.ca.daemon)

    def apply(self, **settings):
        self.leader().ctl("apply", "-f", write_entries(self.agent, self.ca.issuer(**settings)))

    def renew(self):
        self.leader().ctl("https", "renew", HOST)
        self.serial = await_certificate(self.gateways, self.ca, self.serial)

    def one_order(self):
        self.start_ca()
        self.dns.point_at(self.gateways[2].host)
        self.apply(challenge="tls-alpn-01")
        self.serial = await_certificate(self.gateways, self.ca)
        same(self.ca.orders(), 1)

    def every_gateway_answers(self):
        for challenge in ("http-01", "tls-alpn-01"):
            for gateway in self.gateways:
                self.ca.switch_account()
                self.apply(challenge=challenge)
                self.dns.point_at(gateway.host)
                self.renew()
        same((self.ca.orders(), self.ca.validations()), (7, 7))
        same([line for server in self.servers for line in server.daemon.log_text().splitlines()
              if "cannot obtain" in line or "has not confirmed" in line], [])
        return "six renewals, six orders"

    def suggested_window(self):
        """Asks the CA, with an ID that is formed independently of meshd."""
        connection = Https(self.agent, self.ca)
        path = self.write("leaf.pem", ssl.DER_cert_to_PEM_cert(connection.sock.getpeercert(True)))
        connection.close()
        text = self.run("openssl", "x509", "-in", path, "-noout", "-ext", "authorityKeyIdentifier")
        parts = [bytes.fromhex(re.search(r"(\w\w:){8,}\w\w", text)[0].replace(":", "")),
                 self.serial.to_bytes(self.serial.bit_length() // 8 + 1, "big")]
        name = ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in parts)
        base = json.loads(self.ca.get("/dir"))["renewalInfo"].split("/", 3)[3].rstrip("/")
        window = json.loads(self.ca.get(f"/{base}/{name}"))["suggestedWindow"]
        return [datetime.fromisoformat(window[end]) for end in ("start", "end")]

    def renewal_information(self):
        self.start_ca(program=fetched("pebble", "usr", "bin", "pebble"))
        self.apply()
        self.serial = await_certificate(self.gateways, self.ca)
        leader = self.leader().daemon
        becomes("the CA's advice", lambda: "suggested a renewal time" in leader.log_text(), True)
        start, end = self.suggested_window()
        planned = datetime.fromisoformat(status_of(self.agent)["NextAttempt"])
        expect(start <= planned <= end, f"{planned} is not between {start} and {end}")
        self.renew()
        expect("is a replacement of" in self.ca.daemon.log_text(), "the order replaces nothing")
        return f"{planned:%F %R} is between {start:%F %R} and {end:%F %R}"

    def renewal_with_leader_change(self):
        self.start_ca(lifetime=90)
        self.apply(challenge="dns-01")
        self.serial = await_certificate(self.gateways, self.ca)
        becomes("the cleanup", lambda: self.dns.log.read_text().count("cleanup"), 1)
        self.dns.hold.touch()
        self.ca.switch_account()
        self.apply(challenge="dns-01")
        held = [Https(gateway, self.ca) for gateway in self.gateways]
        requests = 0

        def under_load(condition):
            def probe():
                nonlocal requests
                requests += 2 * len(held)
                expect(all(connection.works() for connection in held), "an open connection failed")
                expect(all(served_serial(gateway, self.ca) for gateway in self.gateways),
                       "a new connection failed")
                return condition()
            wait_until("the renewal", probe, SECONDS_MAX, 0.2)

        under_load(lambda: self.dns.log.read_text().count("present") == 2)
        self.leader().kill()
        self.dns.hold.unlink()
        under_load(lambda: self.serial not in [served_serial(gateway, self.ca) for gateway in self.gateways])
        under_load(lambda: True)
        same(self.ca.orders(), 2)
        return f"the next leader finished the same order; none of {requests} requests failed"

    def restart_during_outage(self):
        self.ca = self.authorities[0]
        self.apply()
        self.serial = await_certificate(self.gateways, self.ca)
        for authority in self.authorities:
            authority.daemon.process.kill()
        for server in self.servers:
            server.kill()
        gateway = self.gateways[1]
        gateway.kill()
        gateway.start_daemon("agent")
        becomes("the restarted gateway's certificate", lambda: served_serial(gateway, self.ca), self.serial)
