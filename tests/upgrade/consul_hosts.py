"""Hosts that come from Consul, among released members: a dotted node name and saved tokens."""

import json
import signal
from pathlib import Path

from dataset import release_of
from echo_clients import connects, eventually
from harness import expect
from mesh import ECHO, MeshHost
from security_features import ECHO_PORT
from sites import peer

NAME = "Web_1.site.test"


class ConsulHosts:
    """Only `moved` starts with the new version. The server and the peer stay on the release."""

    def __init__(self, network, new, old):
        print(f"== hosts from Consul, with release {release_of(old)}", flush=True)
        self.new, self.old = new, old
        self.hosts = [MeshHost(host, old) for host in network.hosts[:4]]
        self.server, self.released, self.moved, self.west = self.hosts
        self.moved.programs = new

    def steps(self):
        since_0_2 = [] if release_of(self.old) == "0.1.0" else [self.released_peer, self.roll_back]
        # A host that joined with 0.3.0 or later imports Consul's tokens automatically.
        before_0_3 = [self.upgrade_gains_no_token] if release_of(self.old) in ("0.1.0", "0.2.0") else []
        return [self.dotted_host_joins, self.released_members_know_it, self.intentions_match_the_whole_name,
                *since_0_2, *before_0_3]

    def dotted_host_joins(self):
        self.token = self.server.be_first()["ManagementToken"]
        self.moved.add_service_file("name", f"node: {NAME}")
        for host, service in ((self.moved, "front"), (self.released, "back")):
            host.add_service_file(service, f"services: [{{name: {service}, port: {ECHO_PORT}}}]")
            host.host.start(["python3", "-c", ECHO, "127.0.0.1", str(ECHO_PORT)], "echo")
            host.enter(self.server)
        return "a released server admits it, and a released agent joins after it"

    def released_members_know_it(self):
        for host in (self.server, self.released):
            eventually("gossip", lambda: host.members().get(NAME) == 1)
            eventually("DNS", lambda: host.dig(f"{NAME}.node.mesh") == [self.moved.host.address])
            eventually("SRV", lambda: f"{NAME}.node.dc1" in "".join(host.dig("front.service.mesh", "SRV")))
        return "gossip, the catalog and DNS"

    def intentions_match_the_whole_name(self):
        self.server.ctl("intentions", "allow", f"node/{NAME.split('.')[0]}", "back")
        for source in (self.server, self.released):
            service = "back" if source is self.server else "front"
            self.server.ctl("intentions", "allow", f"node/{source.name}", service)
            eventually(f"a call to {service}", lambda: connects(source, service, ECHO_PORT))
        expect(not connects(self.moved, "back", ECHO_PORT), "a rule for the first label allowed the call")
        self.server.ctl("intentions", "allow", f"node/{NAME}", "back")
        eventually("the dotted host calls", lambda: connects(self.moved, "back", ECHO_PORT))
        return "calls work in both directions"

    def released_peer(self):
        self.west.be_first()
        peer(self.server, self.west, [])
        self.server.ctl("peer", "export", "west", "front")
        self.server.ctl("intentions", "allow", "peer/west/node/*", "front")
        eventually("the peer calls", lambda: connects(self.west, "front.east", ECHO_PORT))
        nodes = [row["Node"]["Node"] for row in self.west.http.json("/v1/health/service/front?peer=east")]
        expect(nodes == [NAME], nodes)
        return "it imports the node and calls its service"

    @staticmethod
    def restart(host, programs):
        host.daemon.stop(signal.SIGTERM, 40)
        host.programs = programs
        host.start_daemon("agent")

    def roll_back(self):
        self.moved.remove_service_file("name")  # the release rejects the key's value
        self.restart(self.moved, self.old)
        name = self.moved.http.json("/v1/agent/self")["Config"]["NodeName"]
        expect(name == NAME, name)
        eventually("it still calls", lambda: connects(self.moved, "back", ECHO_PORT))
        return "the release runs under the name that the host joined with"

    def upgrade_gains_no_token(self):
        host, data = self.released, Path(self.released.host.path("consul"))
        data.mkdir()
        (data / "node-id").touch()
        (data / "acl-tokens.json").write_text(json.dumps({"default": self.token}))
        host.add_service_file("tokens", f"token_persistence: {{enabled: true, import_from: {data}}}")
        self.restart(host, self.new)

        def may_write():
            return host.curl("http://127.0.0.1:8500/v1/kv/key", "-X", "PUT", check=False)[0] == 0
        eventually("the agent is connected", lambda: connects(host, "front", ECHO_PORT))
        expect(not may_write(), "the upgrade gave the host a default token")
        expect(f"meshctl services import {data}" in host.ctl("doctor", check=False), "doctor is silent")
        host.ctl("services", "import", str(data))
        eventually("the imported token works", may_write)
        expect("services import" not in host.ctl("doctor", check=False), "doctor still warns")
        return "until the operator imports it, as doctor suggests"
