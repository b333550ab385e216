"""Steps of rolling_upgrade.py that use the mesh-wide API in a mixed cluster."""

from echo_clients import eventually, rejected
from harness import expect


class MeshApiFeatures:
    def __init__(self, mesh):
        self.server = mesh.server
        self.upgraded, self.released = mesh.backends

    def mesh_api_with_released_servers(self):
        expect(self.server.ctl_json("summary")["Services"], "the summary is empty")
        path = "/v1/connect/intentions/exact?source=one&destination=other&cas=0"
        status, _, body = self.server.http.call("PUT", path, {"Action": "allow"})
        expect(status == 501 and b"command level 3" in body, body)
        return "the summary works, and cas on an intention is rejected"

    def relay_with_released_agents(self):
        path = f"/v1/mesh/connections?node={self.upgraded.name}"
        eventually("the upgraded agent responds", lambda: self.server.http.call("GET", path)[0] == 200)
        error = rejected(self.server, "connections", "--node", self.released.name)
        expect("needs an upgrade" in error, error)
        return error.strip()
