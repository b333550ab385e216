"""The upgrade from release 0.4, which has command level 5."""

import json
from pathlib import Path

import dataset_0_4
from from_0_3 import From03
from harness import expect


class From04(From03):
    released_level, dataset, paths = 5, dataset_0_4, dataset_0_4.ALL_PATHS
    denied_grpc_status = "PERMISSION_DENIED"

    def __init__(self, network, new, old):
        super().__init__(network, new, old)
        dataset_0_4.steer_with_cgroup(self.server, self.agent)

    def steps(self):
        """That step expects a release without port ranges."""
        return [step for step in super().steps() if step != self.port_ranges_with_released_hosts]

    def drain_with_released_agents(self):
        secret = Path(self.server.host.path("management-token"))
        secret.write_text(self.token)
        for caller in (self.server, self.agent):
            for backend in self.backends:
                preview = caller.ctl_json("drain", "--node", backend.name, "--dry-run",
                                          "--secret-file", str(secret))
                expect(preview["Instances"], preview)
        return "each version previews a drain of the other"

    def mixed_versions(self):
        super().mixed_versions()
        path = "/v1/config/service-defaults/mixed"
        entry = {"Kind": "service-defaults", "Name": "mixed", "Protocol": "http", "MaxRequestBytes": 9}
        token = {"X-Consul-Token": self.token}
        for writer, reader in ((self.server, self.agent), (self.agent, self.server)):
            status, _, body = writer.http.call("PUT", "/v1/config", entry, token)
            expect(status == 200, body)
            status, _, body = reader.http.call("GET", f"{path}?consistent", headers=token)
            expect(status == 200 and entry.items() <= json.loads(body).items(), body)
            status, _, body = writer.http.call("DELETE", path, headers=token)
            expect(status == 200, body)
        dataset_0_4.expect_calls(self.server)
        return "both versions write and read data of level 5"
