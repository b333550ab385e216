#!/usr/bin/env python3
"""One reload replaces many services while the disk is stalled, and the other services stay up.

    many_services_test.py BUILD-FOLDER COUNT
"""

import fcntl
import json
import os
import re
import sys
import time
from pathlib import Path

from echo_clients import OpenConnection, connects, eventually
from harness import expect, run, wait_until
from mesh import ECHO, MeshHost, run_steps

COUNT = int(sys.argv[2])
PORT = 5432


class ManyServices:
    def __init__(self, network, programs):
        self.server, self.agent = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.disk_lock = open(os.path.join(network.folder, "disk.lock"), "w")
        shim = os.path.join(network.folder, "stalled_disk.so")
        run(["gcc", "-shared", "-fPIC", "-o", shim, str(Path(__file__).with_name("stalled_disk.c"))])
        sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0".lstrip(":")
        self.agent.environment = {**os.environ, "LD_PRELOAD": shim, "MESH_DISK_LOCK": self.disk_lock.name,
                                  "ASAN_OPTIONS": sanitizer}

    def steps(self):
        return self.start, self.replace_with_a_stalled_disk, self.files_follow, self.restart_without_a_server

    def define(self, prefix):
        """Returns the names of all services on the agent."""
        names = {"db"} | {f"{prefix}-{number}" for number in range(COUNT)}
        services = [{"name": name, "port": PORT} for name in names]
        self.agent.add_service_file("all", json.dumps({"services": services}))
        return names

    def certified(self):
        text = self.agent.curl("http://127.0.0.1:8500/metrics", "-m", "25")[1]
        return set(re.findall(r'^meshd_certificate_expires_seconds\{service="([^"]+)"', text, re.MULTILINE))

    def saved(self):
        return {file.stem for file in Path(self.agent.host.path("data", "certs")).glob("*.pem")}

    def await_certificates(self):
        """Waits for as long as the agent makes progress."""
        def progressed():
            nonlocal wrong
            expect(self.connection.works(), "the open connection to db was closed")
            before, wrong = wrong, min(wrong, len(self.certified() ^ self.names))
            return wrong < before

        wrong = float("inf")
        while wrong:
            time.sleep(COUNT / 1000)  # each reading of the metrics costs the agent time
            wait_until(f"progress on the {wrong} missing or stale certificates", progressed, 180, pause=1)

    def start(self):
        self.server.be_first("allow")
        self.names = self.define("old")
        self.agent.enter(self.server)
        self.agent.host.start(["python3", "-c", ECHO, "127.0.0.1", str(PORT)], "db")
        eventually("db responds", lambda: connects(self.server, "db", PORT))
        self.connection = OpenConnection(self.server, "db", PORT)
        self.await_certificates()

    def replace_with_a_stalled_disk(self):
        eventually("db's certificate is saved", lambda: "db" in self.saved())
        fcntl.flock(self.disk_lock, fcntl.LOCK_EX)
        self.names = self.define("new")
        self.agent.ctl("reload", "--timeout", "110s", timeout=120)
        self.await_certificates()
        for name in ("db", "new-0", f"new-{COUNT - 1}"):
            eventually(f"{name} responds", lambda: connects(self.server, name, PORT))
        expect(self.saved() & self.names == {"db"}, "the disk was not stalled")
        status, _, body = self.agent.http.call("PUT", "/v1/agent/check/register", {"Name": "c", "TTL": "1h"})
        expect(status == 500 and b"not saved" in body, f"an unsaved check returned {status}: {body!r}")
        return f"{COUNT} services have certificates"

    def files_follow(self):
        fcntl.flock(self.disk_lock, fcntl.LOCK_UN)
        wait_until("a file for each service and no other", lambda: self.saved() == self.names, 300, pause=0.5)
        expect(self.connection.works(), "the open connection to db was closed")

    def restart_without_a_server(self):
        self.server.kill()
        self.agent.kill()
        self.agent.start_daemon("agent")
        wait_until("the certificates are loaded", lambda: self.certified() == self.names, 120, pause=1)


if __name__ == "__main__":
    run_steps("many", 2, ManyServices)
