#!/usr/bin/env python3
"""What agents find out when calls are harmed, and silences, on three hosts.

    harm_test.py BUILD-FOLDER [STEP...]
"""

import json
import re
import sys

from harness import expect, wait_until
from mesh import MeshHost, run_steps

BACKEND = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "4000")
        self.end_headers()
        self.wfile.write(b"x" * 4000)
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
"""
CALLER = """
import sys, time, urllib.request
for _ in range(5000):
    try:
        urllib.request.urlopen(sys.argv[1], timeout=2).read()
    except OSError:
        pass
    time.sleep(0.25)
"""
PAY = "services: [{name: pay, port: 8080, protocol: http}]"


class Harm:
    def __init__(self, network, programs):
        self.server, self.caller, self.backend = self.hosts = [MeshHost(h, programs) for h in network.hosts]

    def steps(self):
        steps = [self.silences, self.external_certificate, self.failed_lookups, self.overwritten_resolver,
                 self.packet_loss, self.mtu_black_hole, self.gateway_firewall]
        return [self.start] + [step for step in steps if step.__name__ in sys.argv[2:] or not sys.argv[2:]]

    def start(self):
        self.server.be_first("allow")
        self.backend.add_service_file("pay", PAY)
        self.backend.host.start(["python3", "-c", BACKEND], "pay")
        for host in (self.caller, self.backend):
            host.host.run(["ip", "link", "set", "eth0", "mtu", "1500", "gso_max_segs", "1"])
            host.enter(self.server)
        self.call(self.caller, "http://pay.mesh/")
        self.await_calls("pay", 2)

    def call(self, host, url):
        return host.host.start(["python3", "-c", CALLER, url], "caller-" + re.sub(r"\W", "", url))

    def history(self, **query):
        return self.server.http.json("/v1/mesh/traffic/history", **query)

    def await_calls(self, service, steps):
        def succeeded():
            last = self.history(service=service, since="2m")["Series"][-steps:]
            return len(last) == steps and all(step["Calls"] and not step["Errors"] for step in last)
        wait_until(f"calls to {service} succeed", succeeded, 120, pause=1)

    def await_reason(self, reason):
        def found():
            return any(group["Name"] == reason and group["Errors"]
                       for group in self.history(destination="pay", by="reason", since="30s")["Groups"])
        wait_until(f"calls fail with {reason}", found, 60, pause=1)

    def problems(self):
        return self.server.http.json("/v1/mesh/problems")["Problems"]

    def await_problem(self, pattern, seconds=90):
        def found():
            return next((one for one in self.problems() if re.search(pattern, json.dumps(one))), None)
        return wait_until(f"a problem matches {pattern}", found, seconds, pause=1)

    def await_no_problem(self, pattern):
        wait_until(f"no problem matches {pattern}",
                   lambda: not re.search(pattern, json.dumps(self.problems())), 120, pause=1)

    def expect_finding(self, host, pattern):
        command = [host.programs.meshctl, "doctor", "--address", host.socket]
        _, text, errors = host.host.run(command, check=False)
        expect(re.search(pattern, text, re.S), f"doctor omits {pattern}: {text}{errors}")

    def firewall(self, host, rule):
        chain = f"chain input {{ type filter hook input priority 0; {rule}; }}"
        host.host.run(["nft", f"table inet harm {{ {chain}; }}"])

    def open_firewall(self, host):
        host.host.run(["nft", "delete table inet harm"])

    def gauge(self, name):
        text = self.server.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode()
        return sum(map(float, re.findall(rf'^{name}{{.*kind="check".*}} (\S+)', text, re.M)))

    def silences(self):
        server = self.server
        check = {"CheckID": "up", "Status": "warning"}
        server.http.put("/v1/agent/service/register",
                        {"Name": "reports", "Port": 8301, "Address": self.backend.host.address,
                         "Check": check | {"TTL": "1h"}})
        self.await_problem("health check of reports")
        for words, error in ((["--why", "x", "--for", "169h"], "168h"), (["--for", "1h"], "reason")):
            status, _, text = server.host.run([server.programs.meshctl, "problems", "silence", "reports",
                                               *words, "--address", server.socket], check=False)
            expect(status != 0 and error in text, text)
        made = self.caller.ctl_json("problems", "silence", "reports", "--why", "known issue")["ID"]
        text = server.ctl("problems", check=False)
        expect("(silenced)" in text and "known issue" in text and "No problems" not in text, text)
        expect(made in server.ctl("problems", "silences"), "the silence is not listed")
        expect("silence" in server.ctl("history", "--service", "reports"), "the history lacks the silence")
        wait_until("the gauge counts it", lambda: self.gauge("meshd_problems_silenced") == 1, 30)
        expect(self.gauge("meshd_problems") == 1, "meshd_problems omits the silenced problem")

        self.expect_denial_of_another_team(made)
        server.http.put("/v1/agent/check/fail/up")
        worse = self.await_problem('"critical".*health check of reports')
        expect("Silence" not in worse, f"a worse problem is silenced: {worse}")
        server.ctl("problems", "unsilence", made)
        server.ctl("problems", "silence", worse["ID"], "--why", "brief", "--for", "1s")
        wait_until("the silence expires", lambda: server.ctl_json("problems", "silences") == [], 30)
        server.http.put("/v1/agent/service/deregister/reports")

    def expect_denial_of_another_team(self, silence):
        http = self.server.http
        rules = 'operator = "read"\nservice "reports" { policy = "read" }\nservice "pay" { policy = "write" }'
        http.put("/v1/acl/policy", {"Name": "pay", "Rules": rules})
        token = {"Policies": [{"Name": "pay"}]}
        secret = json.loads(http.call("PUT", "/v1/acl/token", token)[2])["SecretID"]
        headers = {"X-Consul-Token": secret}
        status, _, body = http.call("DELETE", f"/v1/mesh/silences/{silence}", headers=headers)
        expect(status == 403, f"another team removes the silence: {status} {body}")

    def external_certificate(self):
        outside = self.server.host
        key, request, certificate = (outside.path("bank." + end) for end in ("key", "csr", "crt"))
        outside.run(["openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                     "-nodes", "-subj", "/CN=bank", "-addext", "subjectAltName=DNS:bank.example",
                     "-keyout", key, "-out", request])
        outside.run(["openssl", "x509", "-req", "-in", request, "-signkey", key, "-days", "-1",
                     "-copy_extensions", "copy", "-out", certificate])
        outside.start(["openssl", "s_server", "-www", "-quiet", "-accept", "7443", "-cert", certificate,
                       "-key", key], "bank")
        bank = {"name": "bank", "address": outside.address, "port": 7443, "protocol": "http",
                "tls": {"name": "bank.example", "ca": certificate}}
        self.backend.add_service_file("bank", json.dumps({"services": [bank]}))
        self.backend.ctl("reload")
        caller = self.call(self.caller, "http://bank.mesh/")
        problem = self.await_problem("external server bank.example.*expired")
        self.expect_finding(self.backend, "service-tls.*bank.example.*expired")
        caller.stop()
        self.backend.remove_service_file("bank")
        self.backend.ctl("reload")
        return problem["Cause"]

    def failed_lookups(self):
        self.backend.remove_service_file("pay")
        self.backend.ctl("reload")
        self.await_reason("LOOKUP_FAILED")
        self.backend.add_service_file("pay", PAY)
        self.backend.ctl("reload")
        self.await_calls("pay", 1)

    def overwritten_resolver(self):
        self.caller.host.set_resolver("127.0.0.2")
        try:
            problem = self.await_problem("does not resolve through 127.0.0.2")
        finally:
            self.caller.host.set_resolver("127.128.0.53")
        self.await_no_problem("does not resolve through")
        return problem["Cause"]

    def packet_loss(self):
        self.firewall(self.backend, "tcp dport 8303 numgen random mod 5 0 drop")
        try:
            return self.await_problem("retransmi", 120)["Cause"]
        finally:
            self.open_firewall(self.backend)

    def mtu_black_hole(self):
        """Only the responses are large, and only the caller's host sees harm."""
        self.await_calls("pay", 1)
        self.firewall(self.caller, 'iifname "eth0" meta length > 1400 drop')
        try:
            problem = self.await_problem("MTU black hole")
        finally:
            self.open_firewall(self.caller)
        self.await_no_problem("MTU black hole")
        return problem["Cause"]

    def gateway_firewall(self):
        edge = {"name": "edge", "ingress": [{"bind": "0.0.0.0:8000", "service": "pay"}]}
        self.caller.add_service_file("edge", json.dumps({"services": [edge]}))
        self.caller.ctl("reload")
        self.call(self.server, f"http://{self.caller.host.address}:8000/")
        self.await_calls("edge", 4)
        self.firewall(self.caller, "tcp dport 8000 drop")
        try:
            problem = self.await_problem("allow TCP port 8000")
            self.expect_finding(self.caller, "allow TCP port 8000")
        finally:
            self.open_firewall(self.caller)
        self.await_no_problem("allow TCP port 8000")
        return problem["Cause"]


if __name__ == "__main__":
    run_steps("harm", 3, Harm, independent=True)
