"""Steps of from_0_1.py that use the new operational features while released agents are members."""

import json
import shutil
import signal
import tarfile
from pathlib import Path

from echo_clients import connects, eventually
from harness import expect, wait_until
from mesh import ECHO
from security_features import ECHO_PORT, join_error


class FleetFeatures:
    def __init__(self, mesh):
        self.mesh = mesh
        self.server = mesh.server
        self.upgraded, self.released = mesh.backends
        self.ephemeral, self.newcomer, self.clone = mesh.spares[2:]

    def steps(self):
        return [self.join_tokens, self.join_by_discovery, self.address_change, self.clone_of_a_released_host,
                self.reload, self.graceful_replacement, self.diagnosis, self.reaping]

    def address_of(self, host):
        """The host's address in a released agent's catalog, or None."""
        nodes = self.released.http.json("/v1/catalog/nodes")
        return next((node["Address"] for node in nodes if node["Node"] == host.name), None)

    def join_tokens(self):
        def listed():
            return {token["ID"] for token in self.server.ctl_json("token", "list")["Tokens"]}
        before = listed()
        expect(before, "the token that the release created is not listed")
        leaked = self.server.ctl("token", "join").strip()
        self.server.ctl("token", "revoke", *(listed() - before))
        error = join_error(self.ephemeral, leaked)
        expect("join token" in error, error)
        self.ephemeral.join(self.server.ctl("token", "join", "--ephemeral").strip())
        self.ephemeral.start_daemon("agent")
        eventually("the host is in the catalog", lambda: self.address_of(self.ephemeral))
        self.ephemeral.kill()  # for the reaping step
        return "a released host is rejected with a revoked token and joins with an ephemeral one"

    def join_by_discovery(self):
        host = self.newcomer
        host.programs = self.mesh.new
        config = Path(host.config)
        discovery = f"join: ['exec=echo {self.server.host.address}']"
        config.write_text(config.read_text().replace(f"bind: {host.host.address}", discovery))
        host.add_service_file("mover", f"services: [{{name: mover, port: {ECHO_PORT}}}]")
        host.host.start(["python3", "-c", ECHO, "127.0.0.1", str(ECHO_PORT)], "mover")
        token = self.server.ctl("token", "join", "--server-address", f"{host.host.address}:1").strip()
        expect([host.join(token)["Changed"] for _ in range(2)] == [True, False], "join is not idempotent")
        host.start_steer()
        host.start_daemon("agent")
        host.ctl("wait", timeout=70)
        return "joined through exec=; repeating it changes nothing"

    def address_change(self):
        host, address = self.newcomer, "10.77.0.99"
        for words in ("-4 addr flush", f"addr add {address}/24", "route replace default"):
            host.host.run(["ip", *words.split(), "dev", "eth0"])
        eventually("the new address is in the catalog", lambda: self.address_of(host) == address)
        eventually("a released agent connects", lambda: connects(self.mesh.agent, "mover", ECHO_PORT))
        host.daemon.stop(signal.SIGTERM, 40)
        self.server.ctl("cluster", "remove", host.name)
        return "released agents follow a host to its new address"

    def clone_of_a_released_host(self):
        host = self.clone
        host.programs = self.mesh.new
        shutil.copytree(self.released.host.path("data"), host.host.path("data"), dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("*.tmp*"))
        status, _, log = host.host.run([host.programs.meshd, "agent", *host.place], check=False)
        expect(status == 4 and f"clone of node {self.released.name}" in log, log)
        host.ctl("identity", "reset", "--yes", "--no-start", *host.place)
        expect(self.address_of(self.released) == self.released.host.address, "the original was affected")
        return "an upgraded clone is fenced off"

    def reload(self):
        self.upgraded.add_service_file("meta", "meta: {rack: r7}")
        self.upgraded.ctl("reload")
        eventually("a released agent sees the change",
                   lambda: self.released.http.json("/v1/catalog/nodes?node-meta=rack:r7"))
        return "reloaded node metadata reaches released agents"

    def graceful_replacement(self):
        previous = self.mesh.replace_gracefully(self.upgraded)
        expect(previous.wait(60) == 0, self.upgraded.daemon.log_tail())
        return "an upgraded backend is replaced while a released agent calls it"

    def diagnosis(self):
        findings = json.loads(self.server.ctl("doctor", "--json", *self.server.place, check=False))
        blamed = [row for row in findings["Findings"]
                  if row["Level"] == "error" and self.released.name in row["Where"] + row["What"]]
        expect(not blamed, blamed)
        bundle = self.server.host.path("debug.tar.gz")
        self.server.ctl("debug", "--output", bundle, "--log-file", self.server.daemon.log_path,
                        *self.server.place, timeout=120)
        with tarfile.open(bundle) as archive:
            content = b"".join(archive.extractfile(entry).read() for entry in archive if entry.isfile())
        expect(self.released.name.encode() in content, "the bundle omits the released hosts")
        return "doctor does not blame a healthy released agent, and the support bundle lists it"

    def reaping(self):
        wait_until("the ephemeral host is reaped", lambda: not self.address_of(self.ephemeral), 180)
        eventually("it is no longer a member", lambda: self.ephemeral.name not in self.mesh.outdated())
        return "a vanished released host leaves the catalog and no longer blocks new rules"
