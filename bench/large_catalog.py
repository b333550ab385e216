"""Fills and changes a large catalog through the HTTP API."""

import itertools
import time
from collections.abc import Iterator
from typing import Any

INSTANCES_PER_SERVICE = 86  # 172,000 instances make 2,000 services on 10,000 nodes
INSTANCES_PER_NODE = 17.2
OPERATIONS_PER_TRANSACTION = 128


def cpu_seconds(daemon: Any) -> float:
    """Reads the process's CPU clock, which is more precise than the ticks in /proc."""
    return time.clock_gettime((~daemon.pid << 3) | 2)


class LargeCatalog:
    """Instance n belongs to service n % services. Each has two tags and one check."""

    def __init__(self, api: Any, instances: int, services_min: int) -> None:
        self.api, self.instances = api, instances
        self.services = max(instances // INSTANCES_PER_SERVICE, services_min)
        self.failing: set[int] = set()

    def service(self, number: int) -> str:
        return f"service-{number % self.services}"

    @staticmethod
    def node(number: int) -> str:
        return f"node-{int(number / INSTANCES_PER_NODE)}"

    def check(self, number: int) -> dict[str, Any]:
        status, response = ("critical", "503") if number in self.failing else ("passing", "200 OK")
        return {"Check": {"Verb": "set", "Check": {
            "Node": self.node(number), "CheckID": f"service:instance-{number}", "Status": status,
            "Name": f"Service '{self.service(number)}' check", "ServiceID": f"instance-{number}",
            "Output": f"HTTP GET http://127.0.0.1:8080/health: {response}"}}}

    def operations(self) -> Iterator[dict[str, Any]]:
        for number in range(self.instances):
            node = self.node(number)
            if number == 0 or node != self.node(number - 1):
                address = f"10.{100 + (number >> 16)}.{number >> 8 & 255}.{number & 255}"
                yield {"Node": {"Verb": "set", "Node": {"Node": node, "Address": address}}}
            yield {"Service": {"Verb": "set", "Node": node, "Service": {
                "ID": f"instance-{number}", "Service": self.service(number), "Port": 8080,
                "Tags": ["v1", "production"]}}}
            yield self.check(number)

    def fill(self) -> None:
        operations = self.operations()
        while batch := list(itertools.islice(operations, OPERATIONS_PER_TRANSACTION)):
            self.api.put("/v1/txn", batch)

    def toggle_health(self, number: int) -> None:
        self.failing ^= {number}
        self.api.put("/v1/txn", [self.check(number)])
