"""Loss and CPU time of 20,000 datagrams of 100 bytes a second, compared with nginx's stream proxy.

Datagrams pass a single-threaded proxy on each of two hosts. meshd encrypts them, and nginx does not.
Fails if meshd loses any, or if the sender does not reach that rate.
"""

import functools
import json
import signal
import statistics
import sys
from pathlib import Path
from typing import Any

from cases import Case
from comparison import arguments
from control_groups import own_group
from harness import wait_until
from hooked_hosts import HookedHost
from hosts import Network
from peer_proxies import NGINX, nginx_label
from table import print_table

RATE = 20_000
ROUNDS = 3
SENDERS = (1, 100)
SINK_PORT, NGINX_PORT = 8125, 9000
# Arguments: address, port, sockets, datagrams, datagrams per millisecond. Prints its CPU and elapsed seconds.
SENDER = """
import socket, sys, time
port, count, total, batch = map(int, sys.argv[2:])
sockets = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(count)]
start, cpu = time.monotonic(), time.process_time()
for number in range(total):
    if number % batch == 0:
        time.sleep(max(0, start + number / batch / 1000 - time.monotonic()))
    sockets[number % count].sendto(b"%100d" % number, (sys.argv[1], port))
print(time.process_time() - cpu, time.monotonic() - start)
"""
# Arguments: port, datagrams. Prints how many different ones arrived, once all have or after a pause.
SINK = """
import contextlib, socket, struct, sys
SO_RCVBUFFORCE = 33
sink, seen = socket.socket(socket.AF_INET, socket.SOCK_DGRAM), set()
sink.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
sink.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", 3, 0))
sink.bind(("", int(sys.argv[1])))
print("ready", flush=True)
with contextlib.suppress(BlockingIOError):
    while len(seen) < int(sys.argv[2]):
        seen.add(sink.recv(200))
print(len(seen), flush=True)
"""


def start_nginx(host: Any, target: str) -> Any:
    """Without proxy_responses, it keeps one session for each sender."""
    folder = Path(host.path("nginx"))
    folder.mkdir()
    server = f"listen {NGINX_PORT} udp rcvbuf=4m; proxy_pass {target};"
    (folder / "conf").write_text(NGINX.format(folder=folder) + f"stream {{ server {{ {server} }} }}")
    return host.start(["nginx", "-e", "stderr", "-c", f"{folder}/conf"], "nginx")


def send(case: Case, far: HookedHost, senders: int, total: int) -> dict[str, float]:
    sink = far.host.start(["python3", "-c", SINK, str(SINK_PORT), str(total)], "sink")
    sink.read_ready_line()
    before = case.cpu()
    words = map(str, (case.address, case.port, senders, total, RATE // 1000))
    output = case.client.run(["python3", "-c", SENDER, *words], 30 + 2 * total / RATE)[1]
    sender_cpu, seconds = map(float, output.split())
    sink.first_line = b""
    arrived = int(sink.read_ready_line(60))
    cpu = case.cpu() - before
    sink.stop(signal.SIGKILL)
    return {"lost": total - arrived, "rate": total / seconds, "proxies": 1e6 * cpu / total,
            "sender": 1e6 * sender_cpu / total}


def delivers(case: Case, far: HookedHost) -> bool:
    return send(case, far, 1, 1)["lost"] == 0


def main() -> int:
    options = arguments(__doc__, 90)
    with own_group("bench") as parent, Network("bench", 2) as network:
        near, far = (HookedHost(host, options.build, parent) for host in network.hosts)
        far.add_service_file("stats", json.dumps({"services": [{"name": "stats", "udp_ports": [SINK_PORT]}]}))
        near.start()
        far.start(near)
        nginx = [start_nginx(far.host, f"127.0.0.1:{SINK_PORT}")]
        near.adopt_children()
        nginx.append(start_nginx(near.host, f"{far.host.address}:{NGINX_PORT}"))
        address = wait_until("the mesh name", lambda: near.dig("stats.mesh"), 30)[0]
        mesh = Case("meshd", address, SINK_PORT, (near.daemon, far.daemon), near.host)
        cases = [Case("Direct", far.host.address, SINK_PORT, client=near.host),
                 Case(nginx_label(), "127.0.0.1", NGINX_PORT, nginx, near.host), mesh]
        for case in cases:
            wait_until(f"{case.name} delivers", functools.partial(delivers, case, far), 30)
        total = int(RATE * options.seconds / (ROUNDS * len(SENDERS) * len(cases)))
        for _ in range(ROUNDS):
            for senders in SENDERS:
                for case in cases:
                    case.results.setdefault(senders, []).append(send(case, far, senders, total))
    print_table(f"{ROUNDS} rounds of {total:,} datagrams; medians, except for the total loss",
                ["Path", "Senders", "Datagrams/s", "Lost", "CPU of both proxies per datagram (µs)",
                 "CPU of the sender (µs)"],
                [[case.name, str(senders), f"{statistics.median(one['rate'] for one in results):,.0f}",
                  f"{sum(one['lost'] for one in results):,}",
                  *(f"{statistics.median(one[key] for one in results):.1f}" for key in ("proxies", "sender"))]
                 for case in cases for senders, results in case.results.items()])
    runs = [one for results in mesh.results.values() for one in results]
    too_slow = statistics.median(one["rate"] for one in runs) < 0.98 * RATE
    if too_slow:
        print(f"\nThe sender did not reach {RATE:,} datagrams a second; use an idle machine")
    return int(too_slow or any(one["lost"] for one in runs))


if __name__ == "__main__":
    sys.exit(main())
