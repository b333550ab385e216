"""Steps of from_0_1.py for the replication setting. The later steps run with subscriptions on."""

import re
from pathlib import Path

from echo_clients import eventually, rejected
from harness import expect

ADDRESS = "192.0.2.77"


def has_cached(host, text):
    try:
        return any(text.encode() in path.read_bytes()
                   for path in Path(host.host.path("data", "cache")).glob("catalog*"))
    except FileNotFoundError:  # a temporary file was renamed
        return has_cached(host, text)


class ReplicationFeatures:
    def __init__(self, mesh):
        self.server = mesh.server
        self.upgraded, self.released = mesh.backends

    def subscriptions_need_upgraded_servers(self):
        error = rejected(self.server, "cluster", "replication", "subscriptions")
        expect("command level 3" in error, error)
        return "the setting is rejected"

    def subscriptions_with_released_agents(self):
        mode = self.server.ctl_json("cluster", "replication")
        expect(mode == {"Replication": "full"}, f"the upgrade changed the mode: {mode}")
        self.server.ctl("cluster", "replication", "subscriptions")
        self.server.http.put("/v1/catalog/register", {
            "Node": "distant", "Address": ADDRESS,
            "Service": {"Service": "unused", "Port": 80, "Tags": ["unused-tag"]}})
        eventually("the released agent stores the instance", lambda: has_cached(self.released, "unused-tag"))
        eventually("the upgraded agent stores the node's name", lambda: has_cached(self.upgraded, "distant"))
        expect(not has_cached(self.upgraded, "unused-tag"), "the upgraded agent holds an unused service")
        for host in (self.released, self.upgraded):
            expect(host.dig("unused.service.mesh") == [ADDRESS], f"{host.name} does not resolve the service")
            mismatch = re.search("replica differs|another one here", host.daemon.log_text())
            expect(not mismatch, host.daemon.complaints())
        self.server.http.put("/v1/catalog/deregister", {"Node": "distant"})
        for host in (self.released, self.upgraded):
            eventually(f"{host.name} drops the instance", lambda: host.lacks_address("unused.service.mesh"))
        return "the released agent holds every service, and the upgraded one loads them on demand"
