#!/usr/bin/env python3
"""`meshctl debug`: plants secrets of every kind and searches the support bundle for them.

    debug_test.py BUILD-FOLDER
"""

import base64
import json
import os
import re
import signal
import tarfile
from pathlib import Path

from faults.lab import PATIENCE, Lab
from harness import expect
from mesh import run_steps

# Every made-up secret contains "hush", except the numeric one.
PIN = "73915528"
CONFIG = f"""# the old password was hush-comment
log: {{level: debug, requests: 1}}
meta: {{name: hush-node-meta, pin: {PIN}}}
script_checks: local
tokens: {{dns: DNS_TOKEN}}
services:
  - name: billing
    token: hush-service-token
    tags: ["basicauth.users=admin:hush-tag"]
    meta: {{id: hush-service-meta}}
    checks:
      - {{http: "http://127.0.0.1:9/hush-path?key=hush-query", method: POST, body: hush-body,
          header: {{Authorization: [Bearer hush-header], Name: [hush]}}, notes: hush-notes}}
      - {{args: [/bin/echo, --password=hush-argument], interval: 1s}}
      - {{id: heartbeat, ttl: 1h}}
"""
ENTRIES = """
kind: service-router
name: web
routes:
  - match: {http: {header: [{name: x-key, exact: hush-match}]}}
    destination: {request_headers: {set: {authorization: hush-set, name: hush-name}}}
---
kind: jwt-provider
name: sso
json_web_key_set: {remote: {uri: "https://127.0.0.1:9/keys?access=hush-jwks"}}
---
kind: service-intentions
name: web
sources:
  - name: billing
    description: hush-description
    permissions: [{action: allow, http: {header: [{name: x-key, exact: hush-permission}]}}]
"""
BROKEN = ["tokens: hush-scalar", "tokens: {default: 'hush-unclosed}", "tokns: {default: hush-typo}",
          "tokens: {default hush-no-colon}", "tokens: {default:hush-no-space}",
          "ports: {http: hush-misplaced}",
          "hush-only", "traces: {to: 'ftp://user:hush-url@127.0.0.1'}",
          "join: ['exec=/bin/false --key hush-exec', 7.7]\nzone: []"]
JWT = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJ4In0.hushsignature"


class Bundles(Lab):
    def steps(self):
        return [self.start_mesh, self.plant_secrets, self.running_agent, self.broken_configuration,
                self.stopped_agent, self.existing_file_is_kept]

    def plant_secrets(self):
        host = self.a
        self.path = Path(host.host.path("bundle.tar.gz"))
        token = host.ctl_json("acl", "token", "create", "--service", "web", "--node", host.name,
                              "--description", "hush-acl")["SecretID"]
        self.apply(ENTRIES)
        self.allow("web")
        host.add_service_file("billing", CONFIG.replace("DNS_TOKEN", token))
        self.restart(host)
        host.ctl("kv", "put", "hush-key", "hush-value")
        host.http.put("/v1/agent/check/fail/heartbeat?note=hush-output")
        self.expect_response("http://web.mesh/reset/hush-link?t=hush-request", "status=404",
                             "-H", f"Authorization: Bearer {JWT}")
        data = Path(host.host.path("data"))
        keys = [key for file in data.rglob("*") if file.suffix in (".key", ".pem") for key in
                re.findall(r"(?s)-----BEGIN [A-Z ]*PRIVATE.*?END [A-Z ]*-----", file.read_text("latin-1"))]
        expect(keys, "no private key was found")
        gossip_key = (data / "gossip.key").read_text().split()[1]
        self.secrets = [self.management_token, token, host.ctl("token", "join").strip(), JWT, gossip_key,
                        base64.b64encode(base64.urlsafe_b64decode(gossip_key + "==")).decode(),
                        re.search(r"[\w-]{43}", host.ctl("config", "key", "partners", "acme")).group()]
        with open(host.daemon.log_path, "a") as log:  # as if something had logged them
            log.writelines(f"saw {secret}\n" for secret in [*self.secrets, *keys, "hush-argument"])
            log.write('server discovery failed error="lookup: exit status 1 bad key hush-stderr"\n')
        self.secrets += [PIN, "hush", base64.b64encode(b"hush-value").decode()]
        self.secrets += [line for key in keys for line in key.split("\n")[1:-1]]
        return f"{len(self.secrets)} search strings"

    def debug(self, *options):
        return self.meshctl(self.a, "debug", "--output", str(self.path), "--log-file", self.a.daemon.log_path,
                            *self.a.place, *options)

    def bundle(self, *options):
        self.path.unlink(missing_ok=True)
        status, _, err = self.debug(*options)
        expect(status == 0 and self.path.stat().st_mode & 0o777 == 0o600, f"exit {status}: {err}")
        with tarfile.open(self.path) as tar:
            files = {os.path.basename(m.name): tar.extractfile(m).read().decode() for m in tar}
        leaks = [f"{name}: {line}" for name, text in files.items() for line in text.split("\n")
                 if any(secret in line for secret in self.secrets)]
        expect(not leaks, "secrets in the bundle:\n" + "\n".join(leaks))
        return files

    def running_agent(self):
        files = self.bundle()
        expect(json.loads(files["manifest.json"])["Missing"] == {}, files["manifest.json"])
        node_id = self.b.http.json("/v1/agent/self")["Config"]["NodeID"]
        useful = {"doctor.json": "heartbeat is critical", "members.json": self.b.host.address,
                  "peerings.json": "[]",
                  "services.json": "billing", "cluster.json": "leader", "intentions.json": self.client,
                  "service-router.json": "web", "metrics.txt": "meshd_proxy_http_request_seconds_bucket",
                  "configuration.json": self.a.host.path("data"), "log.txt": node_id,
                  "data-dir.txt": "node.key", "system.txt": "mtu 1500"}
        for name, text in useful.items():
            expect(text in files[name], f"{name} lacks {text}: {files[name][:500]}")
        expect("log.txt" not in self.bundle("--no-logs"), "--no-logs is ignored")
        return f"{len(files)} files, no secrets"

    def broken_configuration(self):
        for text in BROKEN:
            self.a.add_service_file("broken", text)
            expect(self.meshctl(self.a, "reload")[0] != 0, f"{text} is valid")
            expect("broken.yaml" in self.bundle()["doctor.json"], f"{text} is not reported")
        return f"{len(BROKEN)} invalid files, no secrets"

    def stopped_agent(self):
        self.a.daemon.stop(signal.SIGTERM, PATIENCE)
        for text in BROKEN:
            self.a.add_service_file("broken", text)
            files = self.bundle()
            expect("broken.yaml" in files["doctor.json"] and "log.txt" in files, files["doctor.json"])
        return "the bundle has the diagnosis, the configuration and the log"

    def existing_file_is_kept(self):
        self.path.write_text("precious")
        status, _, err = self.debug()
        expect(status == 1 and self.path.read_text() == "precious", f"exit {status}")
        return err.strip()


if __name__ == "__main__":
    run_steps("dbg", 2, Bundles)
