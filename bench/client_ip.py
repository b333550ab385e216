"""CPU time and system calls of a new connection, with and without preserve_client_ip.

Each setting has its own destination host, so the baseline runs none of the address hooks. The CPU time is
that of both agents and of nginx, in which the hooks also run. Fails if the setting adds more than 5%.
"""

import functools
import json
import operator
import statistics
import sys

from cases import Case, get
from comparison import Cost, Paths, Row, arguments, http1, measure, report
from control_groups import own_group
from counts import KERNEL_EVENTS, count_per_request
from harness import expect, wait_until
from hooked_hosts import HookedHost
from hosts import Network
from peers import Nginx
from table import print_table

RATIO_MAX = 1.05
PORTS = {"tcp": 8080, "http": 8081}
CPU = Cost("CPU per connection (µs)", lambda result: 1e6 * result["cpu"] / result["requests"])
EVENTS = {"System calls": KERNEL_EVENTS["System calls"], "Instructions": "instructions"}


def destination(client: HookedHost, host: HookedHost, setting: str) -> dict[str, Case]:
    """One service for each protocol."""
    services = [{"name": f"{protocol}-{setting}", "port": port, "protocol": protocol,
                 "preserve_client_ip": setting == "on"} for protocol, port in PORTS.items()]
    host.add_service_file("services", json.dumps({"services": services}))
    host.start(client)
    cases = {}
    for protocol, port in PORTS.items():
        nginx = Nginx(host.host, port, {"small": 1024}, protocol, one_process=True)
        name = f"{protocol}-{setting}.mesh"
        seen = wait_until(f"{name} responds", functools.partial(seen_address, client, f"{name}:{port}"), 30)
        expect(seen == (client.host.address if setting == "on" else "127.0.0.1"), f"{name} sees {seen}")
        cases[protocol] = Case(f"Setting {setting}", client.dig(name)[0], port,
                               (client.daemon, host.daemon, nginx.daemon), client.host)
    return cases


def seen_address(client: HookedHost, authority: str) -> str:
    status, output, _ = client.curl(f"http://{authority}/address", check=False)
    return str(output) if status == 0 else ""


def main() -> int:
    options = arguments(__doc__, 60)
    with own_group("bench") as parent, Network("bench", 3) as network:
        client, plain, preserving = (HookedHost(host, options.build, parent) for host in network.hosts)
        client.start()
        off, on = destination(client, plain, "off"), destination(client, preserving, "on")
        client.adopt_children()
        for host in network.hosts:  # so that searching for a free port does not limit either path
            host.run(["sh", "-c", "echo 1000 >/proc/sys/net/ipv4/tcp_max_tw_buckets"])
        rows = [Row(protocol.upper(), Paths(on[protocol], [off[protocol]]),
                    http1(options.build, get("/small"), 8, 0.25, "--close"), CPU) for protocol in PORTS]
        results = measure(rows, options.seconds)
        report(rows, results, "Setting off")
        load = http1(options.build, get("/small"), 8, 2, "--close")
        print_table("Per connection", ["Path", *EVENTS], [
            [f"{row.name}, {case.name.lower()}",
             *(count_per_request(client.host, case, event, functools.partial(load, case))
               for event in EVENTS.values())] for row in rows for case in row.proxied()])
    ratio = max(statistics.median(map(operator.truediv, row.values(results, on[protocol]),
                                      row.values(results, off[protocol])))
                for row, protocol in zip(rows, PORTS))
    print(f"\nHighest ratio: {ratio:.3f}; the target is at most {RATIO_MAX}")
    return int(ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
