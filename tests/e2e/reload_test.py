#!/usr/bin/env python3
"""A reload applies every reloadable key or none, and reports the result.

    reload_test.py BUILD-FOLDER
"""

import json
import os
import shutil

from harness import expect, run, wait_until
from mesh import MeshHost, run_steps


class Reload:
    def __init__(self, network, programs):
        self.node = MeshHost(network.hosts[0], programs)
        self.host = self.node.host
        self.hosts = [self.node]
        self.base = {"ports": {"https": 8501}, "https": self.certificate("first"), "zone": "east",
                     "services": [{"name": "old", "port": 9000}]}

    def steps(self):
        return (self.start, self.all_or_nothing, self.every_error, self.default_token, self.api_token,
                self.dns_and_meta, self.scripts, self.moved_check, self.restart_keys, self.by_pid,
                self.renewal)

    def certificate(self, name):
        files = {"certificate": self.host.path(f"{name}.crt"), "key": self.host.path(f"{name}.key")}
        run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1",
             "-out", files["certificate"], "-keyout", files["key"]])
        return files

    def reload(self, check=True, **changes):
        self.node.add_service_file("test", json.dumps(self.base | changes))
        command = [self.node.programs.meshctl, "reload", "--address", self.node.socket]
        return self.host.run(command + (["--json"] if check else []), check=check)

    def anonymous_write(self):
        return self.host.run(["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-X", "PUT", "-d", "1",
                              "http://127.0.0.1:8500/v1/kv/key"])[1]

    def resolves(self, name):
        return self.host.run(["dig", "@127.0.0.1", "-p", "8600", "+short", name])[1].strip() != ""

    def serves(self, files):
        url = "https://127.0.0.1:8501/v1/status/leader"
        return self.node.curl(url, "--cacert", files["certificate"], check=False)[0] == 0

    def state(self):
        return {"services": sorted(self.node.http.json("/v1/agent/services")),
                "meta": self.node.http.json("/v1/agent/self")["Meta"],
                "write": self.anonymous_write(),
                "dns": self.resolves(f"{self.node.name}.node.other"),
                "json log": self.node.daemon.log_tail(1).rstrip().endswith("}")}

    def start(self):
        self.node.add_service_file("test", json.dumps(self.base))
        self.token = self.node.be_first()["ManagementToken"]
        wait_until("the node resolves", lambda: self.resolves(f"{self.node.name}.node.mesh"), 30, 0.1)
        return "a server with HTTPS, in ACL mode deny"

    def all_or_nothing(self):
        before = self.state()
        valid = {"services": [{"name": "new", "port": 9001}], "meta": {"rack": "7"},
                 "log": {"format": "json"},
                 "tokens": {"default": self.token}, "dns": {"alt_domains": ["other"]}}
        errors = {"missing.crt": {"https": self.base["https"] | {"certificate": "/missing.crt"}},
                  "wrong.key": {"https": self.base["https"] | {"key": self.certificate("wrong")["key"]}},
                  "nowhere": {"checks": [{"name": "orphan", "service_id": "nowhere", "ttl": "1m"}]},
                  "this agent itself": {"dns": {"alt_domains": ["other"], "recursors": ["127.0.0.1:8600"]}},
                  "servces": {"servces": []}}
        for cause, change in errors.items():
            status, _, message = self.reload(check=False, **(valid | change))
            expect(status == 2 and cause in message, f"{cause}: exit status {status}, {message}")
            expect(self.state() == before, f"{cause}: {before} became {self.state()}")
        self.reload(**valid)
        wait_until("every setting changes", lambda: all(v != before[k] for k, v in self.state().items()), 30)
        self.reload()
        wait_until("every setting changes back", lambda: self.state() == before, 30)
        return f"{len(errors)} kinds of error change nothing"

    def every_error(self):
        message = self.reload(check=False, servces=[], tracs={})[2]
        expect(message.count("test.yaml:1:") == 2, message)
        return "both errors are printed with their positions"

    def default_token(self):
        self.reload(tokens={"default": self.token})
        expect(self.anonymous_write() == "200", "the new default token is not in effect")
        index = self.node.http.json("/v1/kv/key")[0]["ModifyIndex"]
        watch = self.host.start(["curl", "-sv", f"http://127.0.0.1:8500/v1/kv/key?index={index}"], "watch")
        wait_until("the watch is sent", lambda: "> GET" in watch.log_text(), 30)
        self.reload()
        self.node.http.put("/v1/kv/key", b"secret")
        expect(b"Value" not in watch.process.communicate(timeout=30)[0], "a watch kept the removed token")
        expect(self.anonymous_write() == "403", "the removed default token is still in effect")
        return "takes effect, and is revoked, before the reload returns"

    def api_token(self):
        self.node.http.put("/v1/agent/token/default", {"Token": self.token})
        self.reload()
        expect(self.anonymous_write() == "200", "the reload discarded a token set through the API")
        self.node.http.put("/v1/agent/token/default", {"Token": ""})
        return "survives a reload that does not change it"

    def dns_and_meta(self):
        self.reload(dns={"node_ttl": "7s"}, meta={"rack": "9"}, domain="later")
        record = self.host.run(["dig", "@127.0.0.1", "-p", "8600", "+noall", "+answer",
                                f"{self.node.name}.node.mesh"])[1]
        expect(record.split()[1:2] == ["7"], f"the record is {record!r}")
        wait_until("the catalog has the metadata and the zone",
                   lambda: {"9", "east"} <= set(self.node.http.json("/v1/catalog/nodes")[0]["Meta"].values()),
                   30)
        return "applied, while the new domain waits for a restart"

    def scripts(self):
        checks = [{"name": "script", "args": ["echo", "it ran"], "interval": "1s"}]
        for mode, output in (("local", "it ran"), ("off", "Scripts are disabled")):
            self.reload(checks=checks, script_checks=mode)
            wait_until(output, lambda: output in self.node.http.json("/v1/agent/checks")["script"]["Output"],
                       30, 0.1)
        return "enabled, then disabled"

    def moved_check(self):
        for owner in "ba":
            check = {"check_id": "moved", "ttl": "1m"}
            self.reload(services=[{"name": name, "checks": [check] * (name == owner)} for name in "ab"])
            expect(self.node.http.json("/v1/agent/checks")["moved"]["ServiceID"] == owner, f"not on {owner}")
        return "a check ID can move between services"

    def restart_keys(self):
        output = self.reload(ports={"https": 8501, "http": 8500, "dns": 8601}, client="127.0.0.2",
                             log={"level": "warn", "audit_to": "log"}, limits={"kv_mib": 512})[1]
        keys = json.loads(output)["RestartRequired"]
        expect(keys == ["client", "ports.dns", "log.audit_to"], keys)
        expect(json.loads(self.reload()[1])["RestartRequired"] == [], "reverted keys are still listed")
        return f"{', '.join(keys)}; explicit defaults are not changes"

    def by_pid(self):
        for pid, wanted in ((self.node.daemon.pid, 0), (os.getpid(), 5), ("../1", 2)):
            status, _, message = run([self.node.programs.meshctl, "reload", "--pid", str(pid)], check=False)
            expect(status == wanted, f"--pid {pid}: exit status {status}, {message}")
        return "finds the socket in a custom run_dir"

    def renewal(self):
        live, renewed = self.certificate("live"), self.certificate("renewed")
        self.reload(https=live)
        expect(self.serves(live), "the reload did not load the certificate")
        shutil.copy(renewed["key"], live["key"])
        wait_until("a warning", lambda: "cannot use the HTTPS files" in self.node.daemon.log_text(), 40, 0.2)
        expect(self.serves(live), "a half-finished renewal broke HTTPS")
        shutil.copy(renewed["certificate"], live["certificate"])
        wait_until("the renewed certificate", lambda: self.serves(renewed), 40, 0.5)
        return "picked up without a reload, once the key and certificate match"


run_steps("reload", 1, Reload)
