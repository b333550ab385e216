#!/usr/bin/env python3
"""Two instances of a service, one on the caller's host and one 2 ms away, get the shares that they should.

    balancing_test.py BUILD-FOLDER
"""

import asyncio
import collections
import contextlib
import json
import time

from harness import PYTHON, expect, wait_until
from mesh import run_steps
from networks.testbed import PATIENCE, Testbed, define

PORT = 9100
# Responds with its name after 50 ms, or with an immediate 404 if the path is /missing-NAME.
APPLICATION = """
import asyncio, sys
name = sys.argv[1]
async def serve(reader, writer):
    head = await reader.readuntil(b"\\r\\n\\r\\n")
    missing = f"/missing-{name}".encode() in head
    await asyncio.sleep(0 if missing else 0.05)
    status = "404 Not Found" if missing else "200 OK"
    writer.write(f"HTTP/1.1 {status}\\r\\nConnection: close\\r\\n\\r\\n{name}".encode())
    writer.close()
async def main():
    for port in sys.argv[2:]:
        await asyncio.start_server(serve, "127.0.0.1", int(port), backlog=1024)
    print("ready", flush=True)
    await asyncio.Event().wait()
asyncio.run(main())
"""


class Balancing:
    def __init__(self, network, programs, cleanup):
        self.bed = Testbed(network, programs, "cluster", cleanup)
        self.hosts = self.bed.hosts
        self.addresses = {}

    def steps(self):
        return [self.start_mesh, self.distance_is_not_load, self.a_fast_404_is_not_preferred,
                self.round_robin_takes_effect, self.a_canary_with_404s_is_rolled_back,
                self.calls_leave_a_silent_instance]

    def start_mesh(self):
        for name, host in zip(("near", "far"), self.hosts):
            services = [{**define(service, protocol, port), "meta": {"version": name}}
                        for service, protocol, port in (("raw", "tcp", PORT), ("web", "http", PORT + 1))]
            host.add_service_file("pair", json.dumps({"services": services}))
            command = [PYTHON, "-c", APPLICATION, name, str(PORT), str(PORT + 1)]
            host.host.start(command, "pair").read_ready_line(30)
        self.bed.start()
        self.bed.link.set(round_trip=0.002)
        for service in ("raw", "web"):
            self.addresses[service] = self.bed.resolve(service)
            wait_until("both instances respond", lambda: len(self.call(service, count=20)) == 2, PATIENCE)

    def call(self, service, path="/", count=400):
        """Counts the responses of each instance to 20 clients."""
        served = collections.Counter()

        async def client():
            for _ in range(count // 20):
                reader, writer = await asyncio.open_connection(self.addresses[service], 80)
                writer.write(f"POST {path} HTTP/1.0\r\nHost: x\r\nContent-Length: 0\r\n\r\n".encode())
                served[(await reader.read()).partition(b"\r\n\r\n")[2].decode()] += 1
                writer.close()

        async def clients():
            await asyncio.gather(*(client() for _ in range(20)))
        self.bed.run(clients())
        expect(set(served) <= {"near", "far"}, f"calls failed: {served}")
        return served

    def configure(self, kind, **fields):
        self.bed.server.http.put("/v1/config", {"Kind": f"service-{kind}", "Name": "web", **fields})

    def distance_is_not_load(self):
        served = self.call("raw")
        expect(140 <= served["near"] <= 260, served)
        return str(dict(served))

    def a_fast_404_is_not_preferred(self):
        served = self.call("web", "/missing-near")
        expect(served["near"] <= 200, served)
        return str(dict(served))

    def round_robin_takes_effect(self):
        self.configure("resolver", LoadBalancer={"Policy": "round_robin"})
        query = {"source": "raw", "destination": "web"}
        wait_until("explain reports the policy", lambda: any(
            "round_robin" in step["What"]
            for step in self.bed.server.http.json("/v1/mesh/explain", **query)["Findings"]))
        served = self.call("web", "/missing-near")
        expect(190 <= served["near"] <= 210, served)
        return str(dict(served))

    def a_canary_with_404s_is_rolled_back(self):
        subsets = {name: {"Filter": f"Service.Meta.version == {name}"} for name in ("near", "far")}
        self.configure("resolver", Subsets=subsets)
        self.configure("splitter", Canary={"ServiceSubset": "far", "Steps": [25, 100], "Interval": "10s"},
                       Splits=[{"Weight": 100, "ServiceSubset": "near"},
                               {"Weight": 0, "ServiceSubset": "far"}])

        def verdict():
            self.call("web", "/missing-far", 100)
            status = self.bed.server.http.json("/v1/config/service-splitter/web").get("CanaryStatus", {})
            return status.get("State") in ("done", "rolled-back") and status
        status = wait_until("a verdict", verdict, PATIENCE)
        expect(status["State"] == "rolled-back", status)
        return status["History"][-1]["Reason"]

    def calls_leave_a_silent_instance(self):
        began = time.monotonic()
        with self.bed.link.gap():
            served = self.call("raw", count=100)
        return f"{dict(served)} in {time.monotonic() - began:.1f} s"


def main():
    with contextlib.ExitStack() as cleanup:
        run_steps("balance", 2, lambda network, programs: Balancing(network, programs, cleanup))


if __name__ == "__main__":
    main()
