"""Steps that peer the mesh with a second site, and fail over to it and back."""

import time

from harness import expect, wait_until
from hosts import failures_text
from mesh import MeshHost
from programs import Nginx
from sites import peer
from world import AGENT_USER, PAGE


class SecondSiteSteps:
    def __init__(self, world):
        self.w = world

    def steps(self):
        return [("Peer with a second site", self.connect), ("Fail over and back", self.fail_over)]

    def connect(self):
        w = self.w
        w.network.add_host(len(w.network.hosts))
        self.west = west = MeshHost(w.network.hosts[-1], w.a.programs, user=AGENT_USER)
        w.remote_hosts.append(west)
        west.add_service_file("web", "services: [{name: web, port: 8080, protocol: http}]\n")
        west.be_first()
        Nginx(west, PAGE.format(west.name)).start()
        peer(w.a, west, [])
        west.ctl("peer", "export", "east", "web")
        west.ctl("intentions", "allow", "peer/east/node/*", "web")
        wait_until("web.west.mesh responds",
                   lambda: west.name in w.a.curl("http://web.west.mesh/", check=False)[1], 30)
        return "web.west.mesh reaches a cluster with a separate CA"

    def set_local_health(self, healthy):
        """Returns how long it took for all requests to reach the expected site."""
        started = time.monotonic()
        for name in ("web on d", "web on e"):
            self.w.programs[name].set_healthy(healthy)
        expected = {self.w.d.name, self.w.e.name} if healthy else {self.west.name}
        wait_until(f"web.mesh routes to {expected}", lambda: set(self.w.pages(self.w.a, 4)) <= expected, 30)
        return time.monotonic() - started

    def fail_over(self):
        w = self.w
        w.a.http.put("/v1/config", {"Kind": "service-resolver", "Name": "web",
                                    "Failover": {"*": {"Targets": [{"Peer": "west"}]}}})
        w.a.ctl("rollout", "--wait")
        expect(self.west.name not in w.pages(w.a), "requests left a healthy site")
        load = w.start_load(w.a, "load-failover", "http", "http://web.mesh/", "--rate", "50")
        away, back = self.set_local_health(False), self.set_local_health(True)
        result = load.stop()
        expect(result["failed"] == 0, failures_text(result))
        return f"to west{self.w.figures.took(away)} and back{self.w.figures.took(back)}; no request failed"
