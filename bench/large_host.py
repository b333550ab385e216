"""How one caller's requests spread over many workers, and what idle workers cost: large_host.py BUILD.

A worker's share is that of the bytes that it read. With fewer CPUs than workers, this shows nothing about
throughput.
"""

import re
import sys
import time
from pathlib import Path
from typing import Any

from cases import two_hosts
from harness import expect, wait_until
from hosts import Network
from mesh import Programs
from peers import Nginx
from table import print_table

THREADS = (1, 4, 16)
REQUESTS = 100_000
SETTLING_SECONDS = 15
LOADS = {"256 HTTP/1.1 connections": ("--h1", "--clients=256"),
         "One HTTP/2 connection, 512 streams": ("--max-concurrent-streams=512",)}


def bytes_read(agent: Any) -> list[int]:
    """By each worker."""
    tasks = sorted(Path(f"/proc/{agent.daemon.pid}/task").iterdir())
    return [int(re.findall(r"rchar: (\d+)", (task / "io").read_text())[0])
            for task in tasks if (task / "comm").read_text().startswith("proxy-")]


def spread(before: list[int], after: list[int]) -> str:
    amounts = [now - then for then, now in zip(before, after)]
    shares = [amount / sum(amounts) for amount in amounts]
    return f"{sum(share >= 0.01 for share in shares)} / {max(shares):.0%}"


def measure(build: str, threads: int) -> list[str]:
    with Network("large", 2) as network:
        agents = two_hosts(network, Programs(build), "services: [{name: web, port: 8080, protocol: http}]\n",
                           threads)
        source, destination = agents
        Nginx(destination.host, 8080, {"small": 1024})
        address = wait_until("web in DNS", lambda: source.dig("web.mesh"), 20)[0]
        time.sleep(SETTLING_SECONDS)
        row = [str(threads), f"{destination.daemon.memory_mib():.1f}"]
        for options in LOADS.values():
            before = list(map(bytes_read, agents))
            out = source.host.run(["h2load", f"--requests={REQUESTS}", *options, f"http://{address}/small"],
                                  timeout=300)[1]
            expect(f"{REQUESTS} 2xx" in out, out)
            row += map(spread, before, map(bytes_read, agents))
        return row


if __name__ == "__main__":
    print_table("Workers with at least 1% of the traffic / the share of the busiest",
                ["Workers", "Idle agent's RSS (MiB)",
                 *(f"{load}: {side}" for load in LOADS for side in ("source", "destination"))],
                [measure(sys.argv[1], threads) for threads in THREADS])
