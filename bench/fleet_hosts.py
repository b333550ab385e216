"""The hosts of fleet.py: simulated ones in fleet_load processes, and real agents."""

import argparse
import collections
import contextlib
import functools
import json
import os
import select
import subprocess
import threading
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import fleet_workload as workload
from harness import expect, run
from mesh import MeshHost

Metrics = collections.defaultdict[str, float]  # by name with labels
COMMAND_SECONDS_MAX = 3600


def sum_metrics(pages: Iterable[str]) -> Metrics:
    metrics: Metrics = collections.defaultdict(float)
    for page in pages:
        for line in page.splitlines():
            if line and not line.startswith("#"):
                series, value = line.rsplit(" ", 1)
                metrics[series] += float(value)
    return metrics


def metrics_page(host: Any) -> str:
    return str(host.http.call("GET", "/v1/agent/metrics?format=prometheus")[2].decode())


class Generator:
    """One fleet_load process. Any thread may send, but only one may receive."""

    def __init__(self, host: Any, command: list[str], name: str) -> None:
        self.daemon = host.start(command, name, stdin=subprocess.PIPE)
        self.lock = threading.Lock()

    def send(self, line: str) -> None:
        with self.lock:
            self.daemon.process.stdin.write(f"{line}\n".encode())
            self.daemon.process.stdin.flush()

    def receive(self) -> str:
        output, text = self.daemon.process.stdout, b"\n"
        while not text.endswith(b"\n.\n"):
            ready = select.select([output], [], [], COMMAND_SECONDS_MAX)[0]
            chunk = os.read(output.fileno(), 1 << 16) if ready else b""
            expect(chunk, f"the load generator failed or timed out: {self.daemon.log_tail()}")
            text += chunk
        return text[:-2].decode()

    def ask(self, line: str) -> str:
        self.send(line)
        return self.receive()


class SimulatedHosts:
    """The hosts keep their files in memory, so that the servers have the disk to themselves."""

    def __init__(self, host: Any, count: int, options: argparse.Namespace,
                 cleanup: contextlib.ExitStack) -> None:
        self.host, self.count, self.options = host, count, options
        self.program = str(Path(options.generator or Path(options.build, "bench", "fleet_load")).resolve())
        self.generators: list[Generator] = []
        self.plan, self.folder = host.path("plan"), host.path("data")
        workload.write_plan(Path(self.plan), count)
        run(["mount", "-t", "tmpfs", "-o", "mode=0700", "fleet", self.folder])
        cleanup.callback(run, ["umount", "--lazy", self.folder], check=False)
        host.run(["ip", "route", "add", "local", workload.NETWORK, "dev", "lo"])

    def join(self, server: Any, real_hosts: list[Any]) -> None:
        token = Path(self.host.path("token"))
        token.write_text(server.ctl("token", "join", "--uses", str(self.count)))
        processes = self.options.processes
        for number in range(processes):
            command = [self.program, "hosts", self.plan, self.folder, str(token), str(number), str(processes)]
            self.generators.append(Generator(self.host, command, f"hosts-{number}"))
        self.command("join")
        command = [self.program, "gossip", self.plan, self.folder]
        for real in real_hosts:
            real.host.run(["ip", "route", "add", workload.NETWORK, "via", self.host.address])
            command += [real.host.path("data"), real.host.address]
        self.pool = Generator(self.host, command, "gossip")
        self.gossip("exchange")

    def command(self, line: str) -> list[str]:
        for generator in self.generators:
            generator.send(line)
        return [generator.receive() for generator in self.generators]

    def gossip(self, line: str) -> None:
        self.pool.ask(line)

    def set_health(self, number: int, passing: bool) -> None:
        self.generators[number % len(self.generators)].send(f"health {number} {int(passing)}")

    def metrics(self) -> Metrics:
        return sum_metrics(self.command("metrics"))

    def scrapers(self) -> list[Callable[[], str]]:
        """Each returns the metrics page of some hosts. They may run concurrently."""
        return [functools.partial(generator.ask, "metrics") for generator in self.generators]

    def pids(self) -> list[int]:
        return [generator.daemon.pid for generator in (*self.generators, self.pool)]


class RealHosts:
    """Agents with applications, each in a network namespace. `services` has a list for each."""

    def __init__(self, hosts: list[Any], services: list[list[dict[str, Any]]], server: Any) -> None:
        self.count, self.services = len(hosts), services
        self.agents: list[Any] = [MeshHost(host, server.programs) for host in hosts]
        self.applications: list[Any] = []
        for agent, own in zip(self.agents, services):
            agent.add_service_file("fleet", json.dumps({"services": own}))
            agent.enter(server)
            command = ["python3", str(Path(__file__).resolve().with_name("fleet_app.py")),
                       str(Path(agent.conf_dir, "fleet.yaml")), agent.host.path("run", "agent.sock"),
                       agent.host.path("counts")]
            self.applications.append(agent.host.start(command, "applications"))

    def set_health(self, number: int, passing: bool) -> None:
        check = f"service:{self.services[number][1]['name']}"
        result = f"pass/{check}?note=OK" if passing else f"fail/{check}?note=connection%20refused"
        self.agents[number].http.call("PUT", f"/v1/agent/check/{result}")

    def scrapers(self) -> list[Callable[[], str]]:
        return [functools.partial(metrics_page, agent) for agent in self.agents]

    def pids(self) -> list[int]:
        return [agent.daemon.pid for agent in self.agents] + [each.pid for each in self.applications]

    def calls(self) -> collections.Counter[str]:
        """How many have succeeded and failed, as of at most a second ago."""
        total: collections.Counter[str] = collections.Counter()
        for agent in self.agents:
            with contextlib.suppress(FileNotFoundError):
                total.update(json.loads(Path(agent.host.path("counts")).read_text()))
        return total
