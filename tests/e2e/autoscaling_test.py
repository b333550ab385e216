#!/usr/bin/env python3
"""What `meshctl problems` reports about a pool of ephemeral hosts: its token, a scale-in and its loss.

usage: autoscaling_test.py BUILD

Needs root.
"""

import json
import shlex
from pathlib import Path
from typing import Any

from harness import Failed, expect, wait_until
from mesh import MeshHost, Programs, run_steps
from hosts import Network


def problems(host: MeshHost) -> dict[str, Any]:
    """By rule."""
    listed = json.loads(host.ctl("problems", "--json", check=False))["Problems"]
    return {problem["Rule"]: problem for problem in listed}


class Autoscaling:
    def __init__(self, network: Network, programs: Programs) -> None:
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.surplus, self.survivor, *self.spot = self.hosts

    def steps(self) -> list[Any]:
        return [
            self.a_used_up_token_is_a_warning,
            self.a_rejected_join_is_critical_until_the_token_is_revoked,
            self.a_scale_in_is_no_problem,
            self.the_loss_of_the_pool_pauses_reaping,
            self.a_stopped_host_is_reaped_during_the_pause,
            self.the_advice_ends_the_pause,
        ]

    def instances(self) -> set[str]:
        return {entry["Node"]["Node"] for entry in self.server.http.json("/v1/health/service/app")}

    def has_metric(self, line: str) -> bool:
        page = self.server.http.call("GET", "/v1/agent/metrics?format=prometheus")[2]
        return f"\n{line}\n".encode() in page

    def await_problem(self, rule: str, severity: str = "warning") -> Any:
        def found() -> Any:
            problem = problems(self.server).get(rule)
            return problem if problem and problem["Severity"] == severity else None

        return wait_until(f"a problem with the rule {rule} is {severity}", found, 90, 1)

    def start(self, host: MeshHost, token: str) -> None:
        host.add_service_file("app", "services: [{name: app, port: 8080}]\n")
        host.host.start(["python3", "-m", "http.server", "8080", "--directory", host.conf_dir], "app")
        host.join(token)
        host.start_steer()
        host.start_daemon("agent")

    def a_used_up_token_is_a_warning(self) -> None:
        with Path(self.server.config).open("a") as config:
            config.write("reap: {ephemeral_after: 30s}\n")
        self.server.be_first()
        options = ["--ephemeral", "--uses", "4", "--description", "spot pool"]
        self.token = self.server.ctl("token", "join", *options).strip()
        for host in (self.survivor, *self.spot):
            self.start(host, self.token)
        self.await_problem("join-token")
        expect(self.has_metric("meshd_join_tokens_ending 1"), "the metric lacks the token")

    def a_rejected_join_is_critical_until_the_token_is_revoked(self) -> None:
        try:
            self.surplus.join(self.token)
        except Failed as failure:
            expect("used up" in str(failure), str(failure))
        actions = self.await_problem("join-token", "critical")["Actions"]
        create, revoke = (shlex.split(action["Command"])[1:] for action in actions)
        self.start(self.surplus, self.server.ctl(*create).strip())
        self.server.ctl(*revoke)
        wait_until("the problem ends", lambda: "join-token" not in problems(self.server), 30, 0.5)
        wait_until("five instances", lambda: len(self.instances()) == 5, 30, 0.2)

    def a_scale_in_is_no_problem(self) -> None:
        def is_reaped() -> bool:
            named = [one for one in problems(self.server).values() if one.get("Node") == self.surplus.name]
            expect(not named, f"the stop is a problem: {named}")
            return self.surplus.name not in self.instances()

        self.surplus.daemon.stop(seconds=40)
        wait_until("the host is reaped", is_reaped, 90, 1)

    def the_loss_of_the_pool_pauses_reaping(self) -> None:
        for host in self.spot:
            host.kill()
        problem = self.await_problem("reaping-paused")
        expect("3 of 5 hosts" in problem["Cause"], problem["Cause"])
        expect("reaping-paused" in problems(self.survivor), "an agent does not list the pause")

    def a_stopped_host_is_reaped_during_the_pause(self) -> None:
        self.survivor.daemon.stop(seconds=40)
        wait_until("it is reaped", lambda: self.survivor.name not in self.instances(), 90, 1)
        expect(self.instances() == {host.name for host in self.spot}, "an unreachable host was reaped")

    def the_advice_ends_the_pause(self) -> None:
        advice = self.await_problem("reaping-paused")["Actions"][1]["Text"]
        expect("at least 2 " in advice, advice)
        for host in self.spot[:2]:
            self.server.ctl("cluster", "remove", host.name)
        wait_until("the problem ends", lambda: "reaping-paused" not in problems(self.server), 30, 0.5)
        expect(self.has_metric("meshd_reaping_paused 0"), "reaping is still paused")


if __name__ == "__main__":
    run_steps("scale", 6, Autoscaling)
