"""The latency that proxyless and proxied gRPC calls add to a direct plaintext call between two hosts."""
import statistics

from harness import PYTHON
from hosts import Network
from mesh import Programs
from proxyless import INSTANCES, PEER, Proxyless
from table import print_table

ROUNDS = 9
CALLS = 2000  # per round and path
PLAIN_PORT = 9100


def proxyless(build: str) -> None:
    with Network("bench", 2) as network:
        site = Proxyless(network, Programs(build))
        site.mesh()
        site.connect()
        client = site.client
        assert client is not None
        plain = f"{site.server.host.address}:{PLAIN_PORT}"
        site.server.host.start([PYTHON, "-B", PEER, "serve", f"backup={plain}"], "plain").read_ready_line()
        paths = {"Direct, without TLS": plain,
                 "Proxyless": "xds:///backup",
                 "Through both proxies": f"{site.agent.dig('backup.mesh')[0]}:{INSTANCES['backup'][1]}"}
        rounds: dict[str, list[list[float]]] = {name: [] for name in paths}
        for target in paths.values():
            client.reaches("backup", target=target, count=200)
        for _ in range(ROUNDS):
            for name, target in paths.items():
                client.send(count=CALLS, target=target, time=True)
                rounds[name].append(sorted(client.reply()))

    def percentile(name: str, part: float) -> float:
        return statistics.median(times[int(part * CALLS)] for times in rounds[name])

    direct = next(iter(paths))
    print_table(f"Unary calls of one grpcio client, median of {ROUNDS} rounds (µs)",
                ["Path", "p50", "p99", "Added p50", "Added p99"],
                [[name, *(f"{percentile(name, part):.0f}" for part in (0.5, 0.99)),
                  *(f"{percentile(name, part) - percentile(direct, part):.0f}" for part in (0.5, 0.99))]
                 for name in paths])
