#!/usr/bin/env python3
"""sidecars_test.py BUILD [podman]

Registers services as Nomad does, for allocations made with `ip netns`, in a mesh that denies by default.
The bootstrap command and the CNI plugin are the real ones.
"""

import json
import os
import signal
import sys
import uuid
from pathlib import Path

from container_engine import Podman
from harness import PYTHON, expect, run, waiter
from manager import Adopted, become_subreaper
from mesh import MeshHost, run_steps
from processes import run_process
from unit_privileges import as_unit

ALLOCATIONS = []  # their namespaces are removed after a failure too

# Logs the commands that change something. The files next to it hold its state.
SYSTEMCTL = """#!/bin/sh
cd {folder}
[ "$1" = is-enabled ] && exec cat enabled
echo "$*" >>calls
[ "$1" = enable ] && echo enabled >enabled
[ "$1" != restart ] || [ ! -e broken ]
"""
# Runs a command in a mount namespace that appears to have systemd. $0 is the folder of SYSTEMCTL.
WITH_SYSTEMD = """set -e
mount -t tmpfs none /run
mkdir -p /run/systemd/system
mount --bind "$0/units" /etc/systemd/system
mount --bind "$0/systemctl" /usr/bin/systemctl
exec "$@"
"""
# A Connect.Native application that responds with its caller's name. Arguments: its PEM file and the root.
NATIVE = """
import http.server, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        uri = dict(self.connection.getpeercert()["subjectAltName"])["URI"]
        self.wfile.write(uri.rpartition("/")[2].encode())
context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=sys.argv[2])
context.verify_mode = ssl.CERT_REQUIRED
context.load_cert_chain(sys.argv[1])
server = http.server.ThreadingHTTPServer(("", 8443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""

eventually = waiter(60)


def fetch(inside, url, *options):
    return run([*inside, "curl", "-sf", "--noproxy", "*", "-m", "20", *options, url], 30, False)[1]


class Allocation:
    """A namespace that a veth pair connects to the host."""

    def __init__(self, host, number):
        self.host, self.id, self.link = host, str(uuid.uuid4()), f"alloc{number}"
        self.path, self.address = f"/run/netns/{self.id}", f"10.88.{number}.2"
        self.inside = host.inside(["nsenter", f"--net={self.path}"])
        self.tasks = []
        run(["ip", "netns", "add", self.id])
        ALLOCATIONS.append(self)
        host.run(f"ip link add name {self.link} type veth peer name eth0 netns {self.id}".split())
        host.run(["ip", "address", "add", f"10.88.{number}.1/24", "dev", self.link])
        host.run(["ip", "link", "set", self.link, "up"])
        run([*self.inside, "sh", "-c",
             f"ip link set lo up && ip address add {self.address}/24 dev eth0 && ip link set eth0 up"])

    def service_id(self, name):
        return f"_nomad-task-{self.id}-group-app-{name}-http"

    def serve(self, address, site):
        command = ["nsenter", f"--net={self.path}", "busybox", "httpd", "-f", "-p", address, "-h", site]
        self.tasks.append(self.host.start(command, "tasks", stop_signal=signal.SIGKILL))

    def stop(self):
        while self.tasks:
            self.tasks.pop().stop(signal.SIGKILL)
        self.remove()

    def remove(self):
        run(["ip", "netns", "del", self.id], check=False)


class Sidecars:
    def __init__(self, network, programs):
        self.mesh = MeshHost(network.hosts[0], programs)
        self.hosts, self.host = [self.mesh], self.mesh.host
        self.local = self.host.inside([])
        self.site = self.host.path("site")
        self.run_dir = ["--run-dir", self.host.path("run")]
        self.podman_socket = self.host.path("engine/api.sock")
        self.registered = []

    def steps(self):
        return [self.start, self.unconfirmed, self.two_sidecars, self.exposed_path, self.direct_port,
                self.wrong_port, self.checks, self.rejections, self.no_namespace, self.transparent,
                self.capture, self.helper_restart, self.no_daemons, self.drain, self.reserved_names,
                self.native_destinations, self.cleanup, self.setup_with_systemd]

    def start(self):
        os.mkdir(self.site)
        for name in ("index.html", "health"):
            Path(self.site, name).write_text("hello")
        with open(self.mesh.config, "a") as config:
            config.write("sidecars: {enabled: true}\ndns: {alt_domains: [consul]}\n")
        self.mesh.add_service_file("db", "services: [{name: db, port: 80}]")
        self.host.start(["busybox", "httpd", "-f", "-p", "80", "-h", self.site], "db",
                        stop_signal=signal.SIGKILL)
        self.mesh.be_first()
        self.start_helper()
        for pair in (("web", "db"), ("shop", "web")):
            self.mesh.ctl("intentions", "allow", *pair)
        self.group, self.shop = Allocation(self.host, 1), Allocation(self.host, 2)
        self.group.serve("127.0.0.1:8080", self.site)
        for port in ("8080", "8081"):
            self.shop.serve(port, self.site)

    def start_helper(self):
        self.helper = self.host.start([*as_unit("meshd-netns"), self.mesh.programs.netns, "serve",
                                       *self.mesh.place, "--user", "root", "--state-dir",
                                       self.host.path("netns")], "netns")

    def register(self, service_id, name, port, upstream=None, meta=None, **proxy):
        proxy["Config"] = {"bind_address": "0.0.0.0", "bind_port": port}
        if upstream:
            proxy["Upstreams"] = [{"DestinationName": "db", "LocalBindPort": upstream}]
        sidecar = {"Address": self.host.address, "Port": port, "Proxy": proxy,
                   "Checks": [{"Name": "Connect Sidecar Aliasing", "AliasService": service_id}]}
        self.mesh.http.put("/v1/agent/service/register",
                           {"ID": service_id, "Name": name, "Port": 8080, "Meta": meta or {},
                            "Connect": {"SidecarService": sidecar}})
        if service_id not in self.registered:
            self.registered.append(service_id)

    def bootstrap(self, allocation_id, service_id, check=True):
        return self.host.run(["env", f"NOMAD_ALLOC_ID={allocation_id}", "NOMAD_GROUP_NAME=app",
                              self.mesh.programs.meshctl, "nomad", "bootstrap", *self.run_dir,
                              "--docker-socket", self.host.path("no-docker.sock"), "--podman-socket",
                              self.podman_socket, "--", "connect", "envoy",
                              "-proxy-id", f"{service_id}-sidecar-proxy", "-bootstrap"], 60, check)

    def await_health(self, service_id, status, text=""):
        def reached():
            return any(check["ServiceID"] == f"{service_id}-sidecar-proxy" and check["Status"] == status
                       and text in check["Output"]
                       for check in self.mesh.http.json("/v1/agent/checks").values())
        eventually(f"the sidecar of {service_id} is {status}", reached)

    def unconfirmed(self):
        path = {"Path": "/health", "LocalPathPort": 8080, "ListenerPort": 21500, "Protocol": "http"}
        self.register(self.group.service_id("web"), "web", 21000, 5432, Expose={"Paths": [path]})
        self.register(self.group.service_id("api"), "api", 21001, 5433)
        self.register(self.group.service_id("spy"), "spy", 21002, 5434)
        self.await_health(self.group.service_id("web"), "critical", "has not confirmed")
        self.expect_no_listener(5432, 21000, 21500)
        status, _, message = self.bootstrap(self.shop.id, self.group.service_id("spy"), check=False)
        expect(status != 0 and "does not belong" in message, f"another allocation confirmed it: {message}")

    def expect_no_listener(self, *ports):
        for inside in (self.local, self.group.inside, self.shop.inside):
            listening = run([*inside, "ss", "-Hltn"])[1]
            expect(not any(f":{port} " in listening for port in ports), f"{ports} in:\n{listening}")

    def two_sidecars(self):
        for name in ("web", "api"):
            self.bootstrap(self.group.id, self.group.service_id(name))
        listening = run([*self.group.inside, "ss", "-Hltn"])[1]
        expect(":5432 " in listening and ":5433 " in listening, f"the bootstrap did not wait:\n{listening}")
        eventually("web calls db", lambda: fetch(self.group.inside, "127.0.0.1:5432") == "hello")
        expect(not fetch(self.group.inside, "127.0.0.1:5433"), "api called db as web")
        self.mesh.ctl("intentions", "allow", "api", "db")
        eventually("api calls db", lambda: fetch(self.group.inside, "127.0.0.1:5433") == "hello")
        self.await_health(self.group.service_id("web"), "passing")
        self.await_health(self.group.service_id("spy"), "critical", "has not confirmed")
        self.expect_no_listener(5434, 21002)
        expect("has not confirmed" in self.mesh.ctl("doctor", "--json", check=False), "doctor omits it")

    def exposed_path(self):
        listener = f"{self.group.address}:21500"
        eventually("the path is exposed", lambda: fetch(self.local, f"{listener}/health") == "hello")
        expect(not fetch(self.local, f"{listener}/index.html"), "another path is exposed")

    def direct_port(self):
        leaf = self.mesh.http.json("/v1/agent/connect/ca/leaf/db")
        pem = self.host.path("db.pem")
        Path(pem).write_text(f"{leaf['CertPEM']}\n{leaf['PrivateKeyPEM']}")

        def call():
            return fetch(self.local, f"https://{self.group.address}:21000/", "-k", "--http1.1", "--cert", pem)
        expect(not call(), "db called web without an intention")
        self.mesh.ctl("intentions", "allow", "db", "web")
        eventually("db calls web", lambda: call() == "hello")

    def wrong_port(self):
        self.group.tasks.pop().stop(signal.SIGKILL)
        probe = self.mesh.ctl("explain", "db", "web", "--probe", "--json", check=False)
        expect("start the application at 127.0.0.1:8080 in its allocation" in probe, probe)
        expect("[100:" not in probe + self.mesh.ctl("doctor", "--json", check=False), probe)
        self.group.serve("127.0.0.1:8080", self.site)

    def checks(self):
        """An exposed check passes, but no check can use a namespace's alias."""
        for name, service_id, address, output in (
                ("exposed", self.group.service_id("web"), f"{self.group.address}:21500", "200 OK"),
                ("foreign", self.group.service_id("spy"), "[100::1]:8080", "is reserved"),
                ("node", "", "[100::1]:8080", "is reserved")):
            check = {"Name": name, "ServiceID": service_id, "HTTP": f"http://{address}/health"}
            self.mesh.http.put("/v1/agent/check/register", {**check, "Interval": "1s"})
            eventually(f"the check {name} reports {output}",
                       lambda: output in self.mesh.http.json("/v1/agent/checks")[name]["Output"])
            self.mesh.http.put(f"/v1/agent/check/deregister/{name}")

    def nomad_findings(self):
        findings = json.loads(self.mesh.ctl("doctor", "--json", check=False))["Findings"]
        return [(one["Level"], one["Where"], f"{one['What']}; {one['Fix']}")
                for one in findings if one["Check"] == "nomad"]

    def rejections(self):
        """Doctor reports the last rejection of a service until its registration succeeds."""
        service_id = self.group.service_id("late")
        upstream = {"DestinationName": "db", "LocalBindSocketPath": "/tmp/db.sock"}
        body = {"ID": service_id, "Name": "late", "Port": 8080,
                "Connect": {"SidecarService": {"Port": 21005, "Proxy": {"Upstreams": [upstream]}}}}
        path = "/v1/agent/service/register"
        curl = ["curl", "-s", "--noproxy", "*", "-X", "PUT", "-d", json.dumps(body), f"127.0.0.1:8500{path}"]
        for send, reason, remedy in (
                (lambda: self.host.run(curl), "service:write", "set token in the consul block"),
                (lambda: self.host.run([*curl, "-H", f"X-Consul-Token: {uuid.uuid4()}"]), "mistyped",
                 "set token in the consul block"),
                (lambda: self.mesh.http.call("PUT", path, body), "set local_bind_port", "in the job"),
                (lambda: self.mesh.http.call("PUT", path, {**body, "Port": []}), "Port", "in the job")):
            send()
            findings = self.nomad_findings()
            expect([finding[:2] for finding in findings] == [("warning", service_id)], findings)
            expect(reason in findings[0][2] and remedy in findings[0][2], findings)
        self.register(service_id, "late", 21005)
        self.mesh.http.call("PUT", path, {"ID": "other", "Port": []})
        expect(not self.nomad_findings(), self.nomad_findings())

    def no_namespace(self):
        allocation_id = str(uuid.uuid4())
        service_id = f"_nomad-task-{allocation_id}-group-app-plain-http"
        self.register(service_id, "plain", 21003, 5435)
        status, _, message = self.bootstrap(allocation_id, service_id, check=False)
        expect(status != 0 and "has no network namespace" in message, message)
        self.expect_no_listener(5435, 21003)

    def transparent(self):
        application = f"{self.shop.address}:8080"
        eventually("the application listens", lambda: fetch(self.local, application))
        rules = json.dumps({"ProxyInboundPort": 21004, "ExcludeInboundPorts": ["8081"]})
        plugin = ["env", "CNI_COMMAND=ADD", f"CNI_CONTAINERID={self.shop.id}", f"CNI_NETNS={self.shop.path}",
                  f"CNI_ARGS=CONSUL_IPTABLES_CONFIG={rules}", self.mesh.programs.meshctl, "nomad", "cni"]
        done = run_process([*self.local, *plugin, *self.run_dir], capture_output=True, text=True,
                           input='{"cniVersion":"0.4.0","prevResult":{}}', timeout=60)
        expect(done.returncode == 0, done.stdout + done.stderr)
        expect(not fetch(self.local, application), "the application's port is open")
        expect(fetch(self.local, f"{self.shop.address}:8081"), "the excluded port is closed")
        expect(fetch(self.shop.inside, application), "the port is closed inside the allocation")
        self.register(self.shop.service_id("shop"), "shop", 21004, Mode="transparent")
        self.bootstrap(self.shop.id, self.shop.service_id("shop"))
        eventually("shop calls web on any port", lambda: fetch(self.shop.inside, "web.virtual.consul"))
        expect(not fetch(self.shop.inside, "db.virtual.consul"), "shop called db")

    def capture(self):
        """Nomad updates a service's meta without restarting the allocation."""
        def set_meta(meta):
            self.register(self.shop.service_id("shop"), "shop", 21004, meta=meta, Mode="transparent")

        def calls_db():
            return fetch(self.shop.inside, self.host.address) == "hello"
        run([*self.shop.inside, "ip", "route", "add", "default", "via", "10.88.2.1"])
        expect(calls_db(), "shop cannot reach db directly")
        set_meta({"mesh-capture": "true"})
        eventually("the call is denied", lambda: not calls_db())
        self.mesh.ctl("intentions", "allow", "shop", "db")
        eventually("the call is allowed", calls_db)
        self.mesh.ctl("intentions", "deny", "shop", "db")
        eventually("the call is denied again", lambda: not calls_db())
        set_meta({})
        eventually("the call bypasses the mesh again", calls_db)

    def reserved_names(self):
        """The upstream also has its own service's port number, at another address."""
        self.edge, backend = Allocation(self.host, 3), Allocation(self.host, 4)
        backend.serve("127.0.0.1:8080", self.site)
        upstreams = [{"DestinationName": "query", "LocalBindAddress": "127.0.0.2", "LocalBindPort": 8080},
                     *({"DestinationName": name, "LocalBindPort": port}
                       for name, port in (("native", 9001), ("traefik", 9002), ("impostor", 9003)))]
        self.register(self.edge.service_id("ingress"), "ingress", 21010, Upstreams=upstreams)
        self.register(backend.service_id("query"), "query", 21011)
        self.bootstrap(self.edge.id, self.edge.service_id("ingress"))
        self.bootstrap(backend.id, backend.service_id("query"))
        self.mesh.ctl("intentions", "allow", "ingress", "query")
        eventually("ingress calls query", lambda: fetch(self.edge.inside, "127.0.0.2:8080") == "hello")
        doctor = self.mesh.ctl("doctor", "--json", check=False)
        expect("DNS reserves" not in doctor, doctor)

    def native_destinations(self):
        for name, port in (("native", 8443), ("impostor", 8443), ("traefik", 80)):
            self.mesh.http.put("/v1/agent/service/register",
                               {"Name": name, "Port": port, "Connect": {"Native": True}})
            self.registered.append(name)
        self.mesh.http.put("/v1/config", {"Kind": "service-defaults", "Name": "native", "Protocol": "http"})
        leaf = self.mesh.http.json("/v1/agent/connect/ca/leaf/native")
        pem, root = self.host.path("native.pem"), self.host.path("root.pem")
        Path(pem).write_text(f"{leaf['CertPEM']}\n{leaf['PrivateKeyPEM']}")
        Path(root).write_text(self.mesh.http.json("/v1/agent/connect/ca/roots")["Roots"][0]["RootCert"])
        self.host.start([PYTHON, "-c", NATIVE, pem, root], "native", stop_signal=signal.SIGKILL)
        for name in ("impostor", "traefik", "native"):
            self.mesh.ctl("intentions", "allow", "ingress", name)
        eventually("native sees its caller", lambda: fetch(self.edge.inside, "127.0.0.1:9001") == "ingress")
        eventually("plain text still works", lambda: fetch(self.edge.inside, "127.0.0.1:9002") == "hello")
        expect(not fetch(self.edge.inside, "127.0.0.1:9003"), "another service's certificate was accepted")
        self.mesh.ctl("intentions", "deny", "ingress", "native")
        eventually("the call is denied", lambda: not fetch(self.edge.inside, "127.0.0.1:9001"))

    def helper_restart(self):
        def listeners():
            return run([*self.group.inside, "ss", "-Hltne", "sport = 5432"])[1].splitlines()
        before = listeners()
        self.helper.stop(signal.SIGKILL)
        expect(fetch(self.group.inside, "127.0.0.1:5432"), "web cannot call without the helper")
        expect(not fetch(self.local, f"{self.shop.address}:8080"), "the port opened without the helper")
        self.start_helper()
        eventually("a new listener replaces the old", lambda: len(now := listeners()) == 1 and now != before)
        eventually("web calls db", lambda: fetch(self.group.inside, "127.0.0.1:5432"))
        eventually("shop calls web", lambda: fetch(self.shop.inside, "web.virtual.consul"))
        expect(not fetch(self.local, f"{self.shop.address}:8080"), "the port opened after the restart")

    def no_daemons(self):
        application = f"{self.shop.address}:8080"
        self.mesh.daemon.stop(signal.SIGTERM)
        self.helper.stop(signal.SIGTERM)
        expect(not fetch(self.local, application), "the port opened without the daemons")
        expect(fetch(self.local, f"{self.shop.address}:8081"), "the excluded port is closed")
        expect(fetch(self.shop.inside, application), "the port is closed inside the allocation")
        self.start_helper()
        self.mesh.start_daemon("server")
        eventually("shop calls web", lambda: fetch(self.shop.inside, "web.virtual.consul"))

    def restart_gracefully(self):
        previous = self.mesh.daemon.process
        pid = json.loads(self.mesh.ctl("restart", "--json", timeout=120))["Main"]["PID"]
        self.mesh.daemon.process = Adopted(pid, previous.stdout)
        expect(previous.wait(60) == 0, "the replaced process failed")

    def restart_after_crash(self):
        self.mesh.kill()
        self.mesh.start_daemon("server")

    def drain(self):
        """Nomad deregisters the sidecar and then the service, and stops the tasks after shutdown_delay."""
        api = self.group.service_id("api")
        self.registered.remove(api)
        for instance, restarts in ((f"{api}-sidecar-proxy", [self.restart_after_crash]),
                                   (api, [self.restart_gracefully, self.restart_after_crash])):
            self.mesh.http.put(f"/v1/agent/service/deregister/{instance}")
            for restart in restarts:
                restart()
                eventually("api calls db", lambda: fetch(self.group.inside, "127.0.0.1:5433") == "hello")
                expect(instance not in self.mesh.http.json("/v1/agent/services"), f"{instance} is listed")
        eventually("api is not in the catalog", lambda: not self.mesh.http.json("/v1/catalog/service/api"))

    def cleanup(self):
        for service_id in self.registered:
            self.mesh.http.put(f"/v1/agent/service/deregister/{service_id}")
        for allocation in ALLOCATIONS:
            allocation.stop()
        # A veth pair disappears only after the last descriptor in its namespace is closed.
        eventually("the namespaces are freed", lambda: "alloc" not in self.host.run(["ip", "link"])[1])
        eventually("the records are removed", lambda: not os.listdir(self.host.path("netns", "nomad")))
        eventually("only db remains", lambda: list(self.mesh.http.json("/v1/agent/services")) == ["db"])
        stored = self.host.path("data", "services", "draining")
        eventually("the drains end", lambda: not os.path.exists(stored))
        expect(self.helper.stop(signal.SIGTERM) == 0, self.helper.log_tail())

    def nomad_setup(self, *flags):
        """Returns the report, or else the error message, and the systemctl commands."""
        folder = Path(self.host.path("setup"))
        (folder / "calls").write_text("")
        _, out, message = self.host.run(
            ["unshare", "--mount", "sh", "-c", WITH_SYSTEMD, str(folder), self.mesh.programs.meshctl, "nomad",
             "setup", "--json", *flags, "--address", self.mesh.socket, *self.mesh.place,
             "--nomad-config", f"{folder}/nomad.d", "--install-dir", f"{folder}/lib",
             "--docker-socket", f"{folder}/no-docker.sock", "--podman-socket", self.podman_socket], 60, False)
        return json.loads(out) if '"Checks"' in out else out + message, (folder / "calls").read_text()

    def setup_with_systemd(self):
        """systemctl is simulated. `scripts/nspawn --part nomad` uses the real one."""
        folder = Path(self.host.path("setup"))
        for name in ("units", "nomad.d"):
            (folder / name).mkdir(parents=True)
        (folder / "systemctl").write_text(SYSTEMCTL.format(folder=folder))
        (folder / "systemctl").chmod(0o755)
        (folder / "broken").touch()
        message, _ = self.nomad_setup("--yes")
        expect("systemctl restart meshd-netns.service failed" in message, message)
        (folder / "broken").unlink()
        enables = "daemon-reload\nenable meshd-netns.service\n"
        report, calls = self.nomad_setup("--yes")
        expect(calls == enables + "restart meshd-netns.service\n", calls)
        expect((report["Changed"], report["RestartRequired"]) == ([], ["nomad"]), report)
        self.start_helper()
        (folder / "enabled").write_text("disabled\n")
        eventually("--check reports the unit", lambda: "start at boot" in str(self.nomad_setup("--check")[0]))
        expect(self.nomad_setup("--yes")[1] == enables, "the running helper is not just enabled")
        expect(self.nomad_setup()[1] == "daemon-reload\n", "a repeated setup changes a unit")
        report, calls = self.nomad_setup("--undo", "--yes")
        expect(len(report["Changed"]) == 5 and calls == "daemon-reload\n", (report, calls))
        expect(not os.listdir(folder / "units"), "the drop-in's directory remains")


class WithPodman(Sidecars):
    def steps(self):
        return [self.start, self.reserved_names, self.podman_image, self.cleanup]

    def podman_image(self):
        """Nomad starts the sidecar with Podman if the group has only Podman tasks."""
        podman = Podman(self.host)
        try:
            podman.serve()
            self.bootstrap(self.edge.id, self.edge.service_id("ingress"))
            podman.start("sidecar", {}, "-c envoy.json", ["--network=none"], "meshd.invalid/sidecar:1")
            state = podman("inspect", "--format={{.State.Status}} {{.Config.User}}", "sidecar")
            expect(state == "running 65534", state)
        finally:
            podman.close()


class NoDefaultRoute:
    """A host whose only source of an address is the --bind of `cluster init`."""

    def __init__(self, network, programs):
        self.mesh = MeshHost(network.hosts[0], programs)
        self.hosts, self.host = [self.mesh], self.mesh.host

    def steps(self):
        return [self.starts_at_its_last_address]

    def starts_at_its_last_address(self):
        config = Path(self.mesh.config)
        config.write_text(config.read_text().replace(f"bind: {self.host.address}\n", ""))
        self.host.run(["ip", "route", "del", "default"])
        self.host.run([self.mesh.programs.meshctl, "cluster", "init", "--no-start", *self.mesh.place,
                       "--bind", self.host.address])
        self.mesh.start_steer()
        self.mesh.start_daemon("server")
        leader = eventually("a leader", lambda: self.mesh.ctl_json("cluster", "status")["Leader"])
        expect(leader == f"{self.host.address}:8300", leader)


if __name__ == "__main__":
    become_subreaper()
    try:
        run_steps("sidecar", 1, *([WithPodman] if sys.argv[2:] == ["podman"] else [Sidecars, NoDefaultRoute]))
    finally:
        for each in ALLOCATIONS:
            each.remove()
