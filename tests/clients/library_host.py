"""A server with library mode, and systemd-style units whose processes all run as one user."""

import contextlib
import json
import os
import signal

from control_groups import Slice, cgroup_root
from family import AGENT, NODE, SECONDS_MAX, Family, becomes, same
from harness import Daemon, as_user
from mesh import Programs

USER = 4001
TCP_PORT = 8510
ISSUER = f"http://{AGENT}/v1/spiffe"


class LibraryHost(Family):
    """The units web and db use library mode. The unit plain is a service without it, and other is none."""

    def definitions(self):
        return [{"name": name, "process": {"unit": self.unit(name)}, "library_mode": name != "plain"}
                for name in ("web", "db", "plain")]

    def unit(self, name):
        return f"{self.prefix}-{name}.service"

    def begin(self):
        self.cleanup = contextlib.ExitStack()
        self.prefix = "library" + os.urandom(4).hex()  # cgroups are shared with concurrent tests
        units = self.cleanup.enter_context(Slice(cgroup_root(), self.prefix))
        self.groups = {name: units.group(self.unit(name)) for name in ("web", "db", "plain", "other")}
        for folder in ("run", "conf.d", "files"):
            os.mkdir(self.path(folder))
        os.chown(self.path("files"), USER, USER)
        self.socket = self.path("run", "workload.sock")
        self.env["SPIFFE_ENDPOINT_SOCKET"] = f"unix://{self.socket}"
        self.ctl = Programs(self.build).meshctl
        config = {"node": NODE, "data_dir": self.path("data"), "run_dir": self.path("run"),
                  "bind": "127.0.0.1",
                  "library_mode": {"enabled": True, "port": TCP_PORT, "jwt_issuer": ISSUER}}
        self.place = ["--config", self.write("meshd.yaml", config), "--conf-dir", self.path("conf.d")]
        self.write("conf.d/services.yaml", {"services": self.definitions()})
        meshctl = os.path.join(self.build, "cli", "meshctl")
        output = self.run(meshctl, "cluster", "init", "--no-start", "--json", "--default", "deny",
                          *self.place)
        self.management = json.JSONDecoder().raw_decode(output, output.index("{"))[0]["ManagementToken"]
        self.write("management", self.management)
        self.running.append(self.start_server())
        becomes("the services", lambda: {"web", "db"} <= set(self.api("GET", "/v1/catalog/services")), True)
        self.trust_domain = self.api("GET", "/v1/connect/ca/roots")["TrustDomain"]
        for name in ("web", "db"):  # waits for the certificate
            self.run(*self.inside(name, self.ctl, "workload", "files", self.path("files", name)))
        return self.version().strip()

    def start_server(self):
        meshd = os.path.join(self.build, "daemon", "meshd")
        return Daemon([meshd, "server", *self.place], self.path("meshd.log"))

    def end(self):
        with self.cleanup:
            for program in reversed(self.running[1:]):
                program.stop(signal.SIGTERM, SECONDS_MAX)
            if self.running:
                same(self.running[0].stop(signal.SIGTERM, SECONDS_MAX), 0)
        return "the agent exits cleanly"

    def inside(self, unit, *command):
        return self.groups[unit].inside([*as_user(USER), *command])

    def spiffe_id(self, service):
        return f"spiffe://{self.trust_domain}/ns/default/dc/dc1/svc/{service}"

    def follow(self, name, unit, *command):
        """Starts a program that prints JSON lines. Returns a function that reads the last one."""
        program = self.start(name, self.inside(unit, *command))

        def last():
            lines = [line for line in program.log_text().split("\n")[:-1] if line.startswith("{")]
            return json.loads(lines[-1]) if lines else {}
        return last

    def check_certificate_changes(self, last, wait_for_renewal=False):
        """Rotates the CA, then revokes the watched certificate. `last` reports "serial" and "roots"."""
        becomes("the first certificate", lambda: last().get("roots"), 1)
        first = last()["serial"]
        old_root = self.api("GET", "/v1/connect/ca/roots")["ActiveRootID"]
        self.meshctl("ca", "rotate")
        becomes("both roots", lambda: last().get("roots"), 2)
        if wait_for_renewal:  # an agent renews a certificate at most once a minute
            becomes("a renewal", lambda: last().get("serial", first) != first, True)
        revoked = last()["serial"]
        self.meshctl("certificates", "revoke", revoked)
        becomes("a replacement", lambda: last().get("serial", revoked) != revoked, True)
        return old_root
