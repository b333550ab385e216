#!/usr/bin/env python3
"""Opens the data that each release wrote, with the daemons' clocks set to the time at which it was written.

    fixtures_test.py BUILD-FOLDER [RELEASE...]
"""

import json
import os
import shlex
import signal
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "e2e"))
import dataset  # noqa: E402
import dataset_0_2  # noqa: E402
import dataset_0_3  # noqa: E402
import dataset_0_4  # noqa: E402
from echo_clients import connects, eventually  # noqa: E402
from harness import expect, run  # noqa: E402
from mesh import ECHO, MeshHost, run_steps  # noqa: E402
from shifted_clock import clock_variables  # noqa: E402
from sites import await_active, peering_state  # noqa: E402

YEAR = 365 * 24 * 3600


class ReleasedData:
    """Subclasses supply `release`, the `dataset` module, `join_secret` and steps()."""

    def __init__(self, network, programs):
        print(f"== release {self.release}", flush=True)
        self.fixtures = HERE / "fixtures" / self.release
        self.expected = json.loads((self.fixtures / "expected.json").read_text())
        self.secrets = self.expected["secrets"]
        self.meshctl, programs.meshctl = programs.meshctl, os.path.join(network.folder, "meshctl")
        self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.server, self.agent, self.newcomer, self.west, self.spare = self.hosts
        self.unpack("server", self.server)
        self.unpack("agent", self.agent)
        self.set_clock(self.expected["time"] + 60)

    def unpack(self, name, host):
        run(["tar", "-xf", str(self.fixtures / f"{name}.tar.xz"), "-C", host.host.folder])

    def set_clock(self, now):
        """Applies to daemons that start later, and to meshctl through a wrapper script."""
        variables = clock_variables(self.server.host.folder, now - int(time.time()))
        for host in self.hosts:
            host.environment = {**os.environ, **variables}
        command = shlex.join(["env", *(f"{name}={value}" for name, value in variables.items()), self.meshctl])
        wrapper = Path(self.server.programs.meshctl)
        wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        wrapper.chmod(0o755)

    def expect_unchanged(self, paths):
        return dataset.expect_unchanged(self.server, self.expected["data"], self.secrets, paths)

    def expect_traffic(self):
        eventually("a connection over mutual TLS", lambda: connects(self.server, "registered", 9000))

    def agent_files(self):
        self.agent.start_steer()
        self.agent.start_daemon("agent")
        address = self.expected["mesh_address"]
        eventually("the mesh address", lambda: self.agent.dig("registered.mesh") == address)
        services = self.agent.http.json("/v1/agent/services")
        expect(not list(dataset.differences(self.expected["agent_services"], services)), services)
        return "with no server, the agent has its services and its cached catalog"

    def server_data(self):
        self.server.start_steer()
        self.server.start_daemon("server")
        eventually("this version's command level",
                   lambda: self.server.ctl_json("cluster", "status")["CommandLevel"] == dataset.CURRENT_LEVEL)
        self.agent.host.start(["python3", "-c", ECHO, "127.0.0.1", "9000"], "registered")
        self.agent.http.put("/v1/agent/check/pass/service:registered")
        self.expect_traffic()
        return self.expect_unchanged(self.dataset.ALL_PATHS)

    def snapshot(self):
        self.server.ctl("kv", "delete", "data/binary")
        self.server.ctl("config", "delete", "service-router", "shop")
        self.server.ctl("snapshot", "restore", str(self.fixtures / "state.snapshot"))
        return self.expect_unchanged(self.dataset.RESTORED_PATHS)

    def join_token(self):
        host = self.newcomer
        host.join(self.secrets[self.join_secret])
        host.start_daemon("agent")
        eventually("the new member", lambda: self.server.members().get(host.name) == 1)
        host.daemon.stop(signal.SIGTERM, 40)
        return "a host joins with the release's token"

    def a_year_later(self):
        running = [host for host in self.hosts if host.daemon and host.daemon.process.poll() is None]
        for host in running:
            host.kill()
        self.set_clock(self.expected["time"] + YEAR)
        for host in running:
            host.start_daemon(host.verb)
        self.agent.http.put("/v1/agent/check/pass/service:registered")
        self.expect_traffic()
        return "expired certificates are replaced; " + self.expect_unchanged(self.dataset.RESTORED_PATHS)


class Release01(ReleasedData):
    release, dataset, join_secret = "0.1.0", dataset, "join_token"

    def steps(self):
        return [self.agent_files, self.server_data, self.inactive_rule, self.snapshot, self.join_token,
                self.a_year_later]

    def inactive_rule(self):
        def expect_inactive(after):
            expect(not dataset.allows_every_host(self.server), f"allow node/* is active after {after}")
            expect("inactive" in self.server.ctl("intentions", "list").split("node/*")[1], "not marked")
        eventually("the agent's level", lambda: "Outdated" not in self.server.ctl_json("rollout"))
        entry = self.server.http.json("/v1/config/service-intentions/vault")
        entry["Sources"].append({"Name": "backup", "Action": "allow"})
        self.server.http.put("/v1/config", entry)
        expect_inactive("adding a rule to its entry")
        self.server.ctl("apply", "-f", str(dataset.INACTIVE_RULES))
        expect_inactive("applying its file again")
        self.server.ctl("intentions", "delete", "node/*", "vault")
        deletion = self.server.http.json("/v1/mesh/history?kind=intention")["Entries"][-1]["Index"]
        self.server.ctl("history", "undo", str(deletion), "--why", "test")
        expect_inactive("undoing its deletion")
        self.server.ctl("intentions", "allow", "node/*", "vault")
        expect(dataset.allows_every_host(self.server), "the rule cannot be activated")
        return "only an explicit command activates allow node/*"


class Release02(ReleasedData):
    release, dataset, join_secret = "0.2.0", dataset_0_2, "ephemeral_token"

    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.unpack("peer", self.west)
        self.agent.add_service_file("gateway", dataset_0_2.GATEWAY)

    def steps(self):
        return [self.agent_files, self.journal_and_gateway_key, self.server_data, self.peering,
                self.peering_token, self.snapshot, self.join_token, self.a_year_later, self.backup]

    def journal_and_gateway_key(self):
        expect(self.agent.dig("journaled.service.mesh") == ["10.77.0.202"], self.agent.daemon.complaints())
        eventually("the gateway", lambda: dataset_0_2.serves_certificate(self.agent, self.secrets))
        return "with no server, the agent has the journal's changes and serves the inline certificate"

    def expect_peering(self):
        await_active(self.server, self.west)
        self.dataset.expect_in_effect(self.server, self.agent, self.secrets)
        eventually("west calls east", lambda: connects(self.west, "registered.east", 9000))

    def peering(self):
        dataset_0_2.start_remote_service(self.west)
        self.west.start_steer()
        self.west.start_daemon("server")
        self.expect_peering()
        return "both clusters resume the peering and call each other"

    def peering_token(self):
        south = self.spare
        south.be_first()
        token = Path(south.host.path("peering-token"))
        token.write_text(self.secrets["peering_token"])
        south.ctl("peer", "join", "east", "--token-file", str(token), timeout=60)
        eventually("the new peering", lambda: peering_state(self.server, "south") == "ACTIVE")
        south.daemon.stop(signal.SIGTERM, 40)
        return "a new cluster peers with the release's token"

    def backup(self):
        """The agent returns to its fixture too, because the backup is a year older than its certificate."""
        for host in (self.server, self.agent, self.west):
            host.kill()
            run(["find", host.host.path("data"), "-mindepth", "1", "-delete"])
        self.unpack("agent", self.agent)
        self.set_clock(self.expected["time"] + 3600)
        passphrase = Path(self.server.host.path("passphrase"))
        passphrase.write_text(self.secrets["passphrase"])
        self.server.host.run([self.server.programs.meshctl, "backup", "restore", "--yes", "--no-start",
                              str(self.fixtures / "mesh.backup"), "--passphrase-file", str(passphrase),
                              *self.server.place], timeout=120)
        self.agent.start_daemon("agent")
        self.server.start_daemon("server")
        self.agent.http.put("/v1/agent/check/pass/service:registered")
        self.expect_traffic()
        return "the agent follows a restored server; " + self.expect_unchanged(self.dataset.RESTORED_PATHS)


class Release03(Release02):
    release, dataset = "0.3.0", dataset_0_3

    def __init__(self, network, programs):
        super().__init__(network, programs)
        self.agent.add_service_file("settings", dataset_0_3.AGENT_SETTINGS)
        self.agent.add_service_file("public", dataset_0_3.GATEWAY)
        dataset_0_3.start_applications(self.agent, self.west, self.secrets)

    def steps(self):
        return [self.agent_files, self.journal_and_gateway_key, self.policy_log_and_public_gateway,
                self.server_data, self.histories, self.peering, self.peering_token, self.snapshot,
                self.bound_join_token, self.backup, self.restored_secrets, self.a_year_later]

    def policy_log_and_public_gateway(self):
        path = "/v1/connect/intentions/check?source=only-in-the-policy-log&destination=registered&stale"
        expect(self.agent.http.json(path)["Allowed"], "the rule in the policy log is lost")
        dataset_0_3.expect_gateway(self.agent, self.secrets)
        return "with no server, the agent has the logged rule, the ACME certificate and the cookie key"

    def histories(self):
        dataset_0_3.expect_histories(self.server, self.expected["histories"])
        return "traffic in steps of each length, and the history of peers"

    def snapshot(self):
        self.server.ctl("kv", "delete", dataset_0_3.LONG_KEY)
        for entry in (("http-route", "pets"), ("http-route", "waiting"), ("openapi", "pets")):
            self.server.ctl("config", "delete", *entry)
        for storage in ("hashed", "readable"):  # erases the stored secrets
            self.server.http.put("/v1/mesh/acl/secrets", {"Secrets": storage})
        return super().snapshot()

    def bound_join_token(self):
        host = self.newcomer
        host.add_service_file("name", "node: bound")
        token, jwt = (Path(host.host.path(name)) for name in ("bound_join_token", "host_jwt"))
        for file in (token, jwt):
            file.write_text(self.secrets[file.name])
        join = host.host.inside([host.programs.meshd, "join", "--token-file", str(token), *host.place])
        status, _, error = run(join, 60, check=False, env=host.environment)
        expect(status != 0 and "JWT" in error, f"without a JWT, the join exited with {status}: {error}")
        run([*join, "--jwt-file", str(jwt)], 60, env=host.environment)
        return "a host joins with the release's token, but only with a JWT"

    def restored_secrets(self):
        dataset_0_3.expect_logins_and_quota(self.server, self.agent, self.secrets)
        return "the backup has the client secrets and the quota count"

    def a_year_later(self):
        tokens = self.expected["data"]["/v1/acl/tokens"]
        tokens[:] = [token for token in tokens if "ExpirationTime" not in token]  # from single sign-on
        return super().a_year_later()


class Release04(Release03):
    release, dataset = "0.4.0", dataset_0_4

    def __init__(self, network, programs):
        super().__init__(network, programs)
        dataset_0_4.steer_with_cgroup(self.server, self.agent)
        dataset_0_4.add_services(self.agent)

    def snapshot(self):
        for name in ("files", "guarded"):
            self.server.ctl("config", "delete", "service-defaults", name)
        return super().snapshot()


RELEASES = {test.release: test for test in (Release01, Release02, Release03, Release04)}
selected = sys.argv[2:] or sorted(folder.name for folder in (HERE / "fixtures").iterdir())
if unknown := set(selected) - RELEASES.keys():
    sys.exit(f"no test for {', '.join(unknown)}; the releases are {', '.join(RELEASES)}")
run_steps("fixture", 5, *(RELEASES[release] for release in selected))
