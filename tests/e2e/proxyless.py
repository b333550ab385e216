"""Proxyless gRPC on two hosts under default deny, with a partial catalog. The steps work with any client that
takes the commands of grpc_peer.py.

The service web runs on the agent's host, as root. Its destinations listen on the server's loopback.
"""

import collections
import json
import os
import re
import select
import signal
import ssl
import subprocess
import time
from pathlib import Path

from clustered import configure, eventually
from harness import PYTHON, expect
from manager import Adopted, become_subreaper
from mesh import MeshHost

PEER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "grpc_peer.py")
CLIENT = [PYTHON, "-B", PEER, "call"]
LOAD = os.path.join(os.path.dirname(PEER), "xds_load.py")
REPLY_SECONDS_MAX = 90
INSTANCES = {"v1": ("api", 9001), "v2": ("api", 9002), "backup": ("backup", 9003), "secret": ("secret", 9004)}
STRANGER = 4501
# Argument: the socket. It claims to be web in node.id.
OPEN_STREAM = r"""
import grpc, sys
path = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
channel = grpc.insecure_channel("unix:" + sys.argv[1])
print(channel.stream_stream(path)(iter([b"\x12\x05\x0a\x03web"]), timeout=30).code().name)
"""


class Client:
    def __init__(self, host, command, environment):
        self.program = host.start(command, "client", env=environment, stdin=subprocess.PIPE)

    def send(self, method="Name", count=1, target="xds:///api", metadata=None, **more):
        command = {"target": target, "method": method, "count": count, "metadata": metadata or {}, **more}
        self.program.process.stdin.write(json.dumps(command).encode() + b"\n")
        self.program.process.stdin.flush()

    def has_reply(self, seconds=0):
        return bool(select.select([self.program.process.stdout], [], [], seconds)[0])

    def reply(self):
        line = self.has_reply(REPLY_SECONDS_MAX) and self.program.process.stdout.raw.readline()
        expect(line, f"the client did not reply; its log ends:\n{self.program.log_tail()}")
        return json.loads(line)

    def call(self, method="Name", count=1, **more):
        """How often each response or status occurred."""
        self.send(method, count, **more)
        return collections.Counter(self.reply())

    def reaches(self, *wanted, method="Name", count=10, **more):
        """Waits until a series of calls has exactly these outcomes."""
        end = time.monotonic() + 30
        while set(outcomes := self.call(method, count, **more)) != set(wanted):
            expect(time.monotonic() < end,
                   f"expected {wanted}, got {dict(outcomes)}; the log ends:\n{self.program.log_tail(5)}")
            time.sleep(0.05)
        return outcomes

    def stop(self):
        self.program.stop(signal.SIGKILL)
        self.program.process.stdin.close()


class Proxyless:
    def __init__(self, network, programs):
        self.programs = programs
        self.hosts = self.server, self.agent = [MeshHost(host, programs) for host in network.hosts]
        self.files = self.agent.host.path("identity")
        self.socket = self.agent.host.path("run", "workload.sock")
        self.client = None
        self.command, self.environment = None, None
        self.replaced = []
        self.v2 = None

    def serve(self, *names):
        addresses = [f"{name}=127.0.0.1:{INSTANCES[name][1]}" for name in names]
        return self.server.host.start([PYTHON, "-B", PEER, "serve", *addresses], f"backend-{names[0]}")

    def mesh(self):
        become_subreaper()
        backends = self.serve("v1", "backup", "secret")
        self.v2 = self.serve("v2")
        configure(self.server, *(
            {"name": service, "id": name, "port": port, "direct_port": port + 12000, "protocol": "grpc",
             "meta": {"version": name}, "check": {"ttl": "1h", "status": "passing"}}
            for name, (service, port) in INSTANCES.items()))
        self.server.be_first("deny")
        self.server.use_subscriptions()
        self.agent.add_service_file("settings", "library_mode: {enabled: true}")
        configure(self.agent, {"name": "web", "process": {"user": "root"}, "library_mode": True})
        self.agent.enter(self.server)
        for service in ("api", "backup"):
            self.server.ctl("intentions", "allow", "web", service)
        command = [self.programs.meshctl, "workload", "files", self.files, "--socket", self.socket]
        eventually("web gets its files", lambda: self.agent.host.run(command, 60, check=False)[0] == 0)
        self.agent.host.start([*command, "--watch"], "files")
        backends.read_ready_line()
        self.v2.read_ready_line()
        return "web has a certificate and a bootstrap file"

    def new_client(self):
        return Client(self.agent.host, self.command, self.environment)

    def connect(self, command=CLIENT, **environment):
        if self.client:
            self.client.stop()
        self.command = command
        bootstrap = f"{self.files}/grpc-bootstrap.json"
        self.environment = {"PATH": os.environ["PATH"], "GRPC_XDS_BOOTSTRAP": bootstrap, **environment}
        self.client = self.new_client()
        self.client.reaches("v1", "v2")
        return "calls reach both instances through their direct ports"

    def write(self, kind, **fields):
        self.server.http.put("/v1/config", {"Kind": f"service-{kind}", "Name": "api", **fields})

    def delete(self, *kinds):
        for kind in kinds:
            status, _, body = self.server.http.call("DELETE", f"/v1/config/service-{kind}/api")
            expect(status == 200, f"cannot delete the {kind}: {body}")

    def set_health(self, instance, status):
        self.server.http.put(f"/v1/agent/check/update/service:{instance}", {"Status": status})

    def use_subsets(self, **more):
        subsets = {name: {"Filter": f"Service.Meta.version == {name}"} for name in ("v1", "v2")}
        self.write("resolver", DefaultSubset="v1", Subsets=subsets, **more)

    def route(self, *routes):
        self.write("router", Routes=[
            {"Match": {"HTTP": {"PathExact": f"/test.Echo/{method}"}}, "Destination": to}
            for method, to in routes])

    def calls_until(self, what, done):
        """No call may fail until done(outcomes) holds."""
        def probe():
            outcomes = self.client.call(count=20)
            expect(set(outcomes) <= {"v1", "v2"},
                   f"calls failed: {dict(outcomes)}\n{self.client.program.log_tail(5)}")
            return done(outcomes)
        eventually(what, probe)

    def health(self, seconds_max=30):
        self.set_health("v1", "critical")
        started = last = time.monotonic()
        in_a_row = 0
        while in_a_row < 10:
            outcomes = self.client.call()
            expect(set(outcomes) <= {"v1", "v2"}, f"a call failed: {dict(outcomes)}")
            in_a_row, last = (0, time.monotonic()) if "v1" in outcomes else (in_a_row + 1, last)
            expect(last - started < seconds_max, f"v1 still got a call after {last - started:.2f} s")
        self.set_health("v1", "passing")
        self.client.reaches("v1", "v2")
        return f"a critical instance gets its last call after {last - started:.2f} s"

    def split(self):
        self.use_subsets()
        self.calls_until("the default subset applies", lambda outcomes: "v2" not in outcomes)
        self.write("splitter", Splits=[{"Weight": 80, "ServiceSubset": "v1"},
                                       {"Weight": 20, "ServiceSubset": "v2"}])
        self.calls_until("the split applies", lambda outcomes: "v2" in outcomes)
        outcomes = self.client.call(count=200)
        expect(set(outcomes) == {"v1", "v2"} and 12 <= outcomes["v2"] <= 75, f"not 80:20: {dict(outcomes)}")
        self.delete("splitter", "resolver")
        self.calls_until("the subsets are gone", lambda outcomes: outcomes["v1"] == outcomes["v2"])
        return f"{dict(outcomes)}, and no call fails while the routes change"

    def routes(self):
        self.use_subsets()
        self.client.reaches("UNAVAILABLE", method="Flaky", count=2)
        # Slow responds after 5 s.
        self.route(("Other", {"ServiceSubset": "v2"}), ("Flaky", {"NumRetries": 2}),
                   ("Slow", {"RequestTimeout": "3s"}))
        self.client.reaches("v2", method="Other")
        self.client.reaches("v1")
        self.client.reaches("v1", method="Flaky", count=3)
        self.client.reaches("DEADLINE_EXCEEDED", method="Slow", count=1)
        self.delete("router", "resolver")
        return "method routes, retries and timeouts apply"

    def short_timeout(self):
        """Without a correction, grpcio expires every call of such a route immediately."""
        self.route(("Other", {"Service": "backup", "RequestTimeout": "1s"}),
                   ("Slow", {"RequestTimeout": "1s"}))
        self.client.reaches("backup", method="Other")
        self.client.reaches("DEADLINE_EXCEEDED", method="Slow", count=1)
        self.delete("router")
        return "a timeout of 1 s fails only slow calls"

    def graceful_stop(self):
        self.client.reaches("v1", "v2")
        self.v2.stop(signal.SIGTERM)
        outcomes = self.client.call(count=60, threads=8)
        expect(set(outcomes) == {"v1"}, f"{dict(outcomes)}\n{self.client.program.log_tail(5)}")
        self.v2 = self.serve("v2")
        self.v2.read_ready_line()
        self.client.reaches("v1", "v2")
        return "no call fails while an instance with a passing check is down"

    def certificate_files(self):
        """Java needs a chain without a key, and applies it only if the roots file changes too."""
        folder = Path(self.agent.host.path("once"))

        def write():
            self.agent.host.run([self.programs.meshctl, "workload", "files", str(folder),
                                 "--socket", self.socket], 60)
            provider, = json.loads((folder / "grpc-bootstrap.json").read_text())[
                "certificate_providers"].values()
            return [Path(provider["config"][f"{name}_file"])
                    for name in ("certificate", "private_key", "ca_certificate")]
        chain, key, roots = files = write()
        expect("PRIVATE KEY" not in chain.read_text(), "the certificate file contains the key")
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(chain, key)
        expect((folder / "svid.pem").read_text() == chain.read_text() + key.read_text(), "svid.pem differs")
        expect((folder / "bundle.pem").read_text() == roots.read_text(), "bundle.pem differs")
        expect({file.stat().st_mode & 0o777 for file in files} == {0o600}, "a file is not private")
        for _ in range(2):
            before = {file.resolve(): file.stat().st_mtime_ns for file in files}
            expect(write() == files, "the bootstrap file names other files")
            expect(len({file.resolve().parent for file in files}) == 1, "the files are not switched together")
            expect(all(file.stat().st_mtime_ns > max(before.values()) for file in files), "a file is stale")
            expect(all(file.stat().st_mtime_ns == then for file, then in before.items()),
                   "a file that was in use has changed")
        return "the chain, key and roots are separate files that change together"

    def stream_limits(self):
        results = []
        for mode, served_min in (("connections", 800), ("streams", 7000)):
            load = self.agent.host.start([PYTHON, "-B", LOAD, self.socket, mode], mode)
            result = json.loads(load.process.stdout.readline() or "{}")
            expect(result.get("served", 0) >= served_min, f"{result}\n{load.log_tail()}")
            status, _, message = (result["reason"] or "").partition(": ")
            expect(status == "status 8" and "web has reached its limit" in message, result)
            self.agent.host.run([self.programs.meshctl, "workload", "files", self.agent.host.path("once"),
                                 "--socket", self.socket], 60)
            report = json.loads(self.agent.ctl("doctor", "--json", check=False))
            expect(any(one["Check"] == "library" and one["Level"] == "warning" and message in one["What"]
                       for one in report["Findings"]), report)
            load.stop(signal.SIGKILL)
            eventually("the streams end", lambda: not re.search(
                r"gRPC clients: \d\d", self.agent.ctl("doctor", "--json", check=False)))
            results.append(f"{result['served']} {mode}")
        return f"after {' or '.join(results)}, the error and doctor name the limit, and certificates arrive"

    def unread_rejections(self):
        sent = self.agent.host.run([PYTHON, "-B", LOAD, self.socket, "unread"], 90)[1].strip()
        return f"a client that reads nothing is disconnected after {sent} rejected calls"

    def failover(self):
        self.use_subsets(Failover={"*": {"Targets": [{"Service": "secret"}, {"Service": "backup"}]}})
        self.client.reaches("v1")
        self.set_health("v1", "critical")
        self.client.reaches("backup")
        self.set_health("v1", "passing")
        self.client.reaches("v1")
        self.delete("resolver")
        return "calls fail over and return, and skip a target that web may not call"

    def hidden_services(self):
        for name in ("secret", "unknown"):
            outcomes = self.client.call(target=f"xds:///{name}")
            expect(outcomes == {"UNAVAILABLE": 1}, f"{name}: {dict(outcomes)}")
        status = self.agent.host.run([PYTHON, "-c", OPEN_STREAM, self.socket], 60, user=STRANGER)[1].strip()
        expect(status == "PERMISSION_DENIED", f"a process of no service got {status}")
        return "denied and unknown names fail without a stall, and node.id grants nothing"

    def diagnostics(self):
        self.route(("Other", {"DirectResponse": {"Status": 403}}),
                   ("Name", {"RequestMirror": {"Service": "backup"}}))
        self.client.reaches("UNAVAILABLE", method="Other")
        text = self.agent.ctl("explain", "web", "api", check=False)
        words = " ".join(text.split())
        expect("cannot express DirectResponse" in words and "RequestMirror is not applied" in words, text)
        expect("or call the service through the proxy" in words, text)
        expect("open streams of proxyless gRPC clients" in words, text)
        self.route(("Other", {"Service": "secret"}))
        eventually("explain suggests an intention", lambda: "add an intention that allows web to call it"
                   in self.agent.ctl("explain", "web", "api", check=False))
        self.delete("router")
        report = json.loads(self.agent.ctl("doctor", "--json", check=False))
        findings = [one for one in report["Findings"] if one["Check"] == "xds"]
        expect([(one["Where"], one["Level"]) for one in findings] == [("web", "ok")], findings)
        expect("rejected its xDS" not in self.agent.daemon.log_text(), self.agent.daemon.complaints())
        return "explain names what xDS cannot express, and the client has rejected nothing"

    def destination_policy(self):
        self.write("intentions", Sources=[{"Name": "web", "Permissions": [
            {"Action": "allow", "HTTP": {"PathExact": "/test.Echo/Name"}}]}])
        self.client.reaches("PERMISSION_DENIED", method="Other")
        self.client.reaches("v1", "v2")
        self.write("intentions", Sources=[{"Name": "web", "Action": "allow"}])
        self.write("defaults", RateLimits={"InstanceLevel": {"RequestsPerSecond": 1, "RequestsMaxBurst": 1}})
        eventually("the rate limit applies",
                   lambda: {"RESOURCE_EXHAUSTED", "UNAVAILABLE"} & set(self.client.call(count=20)))
        self.delete("defaults")
        self.client.reaches("v1", "v2", count=40)
        eventually("the calls are recorded", lambda: "web" in self.server.ctl("flows", "--service", "api"))
        return "the destination enforces path intentions and rate limits, and records flows"

    def caller_agent_restart(self):
        self.client.reaches("v1", "v2")
        for how in (signal.SIGTERM, signal.SIGKILL):
            self.agent.daemon.stop(how, 40)
            self.calls_until("calls continue without the agent", lambda outcomes: True)
            self.agent.start_daemon("agent")
            self.use_subsets()
            self.calls_until("the new agent's routes apply", lambda outcomes: "v2" not in outcomes)
            self.delete("resolver")
            self.calls_until("the routes change back", lambda outcomes: "v2" in outcomes)
        return "no call fails while the caller's agent stops, crashes and starts"

    def quick_route_changes(self):
        """grpc-js reports a cluster as missing 15 s after it dropped an unanswered request for it."""
        self.client.reaches("v1", "v2")
        self.client.program.process.send_signal(signal.SIGSTOP)
        try:
            self.use_subsets()
            self.new_client_reaches("v1")
            self.delete("resolver")
            self.new_client_reaches("v1", "v2")
        finally:
            self.client.program.process.send_signal(signal.SIGCONT)
        end = time.monotonic() + 17
        self.client.reaches("v1", "v2")
        self.use_subsets()
        self.calls_until("the subset applies", lambda outcomes: "v2" not in outcomes)
        while time.monotonic() < end:
            self.calls_until("calls continue", lambda outcomes: True)
            time.sleep(0.5)
        self.delete("resolver")
        self.client.reaches("v1", "v2")
        return "no call fails after routes changed twice while the client was paused"

    def new_client_reaches(self, *outcomes):
        client = self.new_client()
        client.reaches(*outcomes)
        client.stop()

    def hold(self):
        self.client.reaches("v1", "v2")
        holder = self.new_client()
        holder.reaches("v1", "v2")
        holder.send("Hold")
        expect(holder.reply()[0] in ("v1", "v2"), "the stream did not open")
        return holder

    def upgrade_and_deny(self):
        holder = self.hold()
        pid = json.loads(self.server.ctl("restart", "--json", timeout=300))["Main"]["PID"]
        self.replaced.append(self.server.daemon.process)
        self.server.daemon.process = Adopted(pid, self.server.daemon.process.stdout)
        self.calls_until("calls reach the new process", lambda outcomes: len(outcomes) == 2)
        expect(not holder.has_reply(1), "the stream ended with the restart")
        self.server.ctl("intentions", "deny", "web", "api")
        status = holder.reply()[0]
        expect(status != "OK", "the stream ended normally")
        holder.stop()
        self.client.reaches("UNAVAILABLE")
        self.server.ctl("intentions", "allow", "web", "api")
        return f"a stream survives a restart of the destination's agent, and a denial ends it with {status}"

    def revocation(self):
        holder = self.hold()
        for certificate in self.server.ctl_json("certificates", "list", "--service", "web")["Certificates"]:
            self.server.ctl("certificates", "revoke", certificate["SerialNumber"])
        status = holder.reply()[0]
        expect(status != "OK", "the stream ended normally")
        holder.stop()
        self.client.reaches("v1", "v2")
        return f"a stream ends with {status}, and calls resume with the new certificate"
