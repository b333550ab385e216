#!/usr/bin/env python3
"""kubernetes_test.py BUILD

The DaemonSet's process and its CNI plugin without a cluster, in a mesh that denies by default.
The first host is a VM with the mesh's server, the cluster's DNS and a stand-in for the API server.
"""

import base64
import contextlib
import itertools
import json
import os
import signal
import subprocess
from pathlib import Path

from control_groups import own_group
from harness import PYTHON, expect, run
from kubernetes_api import KINDS, ApiServer, metadata
from kubernetes_node import NETWORK, Node, Pod, eventually, install, parse_yaml, plugin_result
from mesh import ECHO, MeshHost, run_steps

WEB, STORE, REMOTE = "10.96.0.20", "10.96.0.21", "10.96.0.22"  # ClusterIPs
NEW, LATE, RESUMED = "10.96.0.23", "10.96.0.24", "10.96.0.25"
CUSTOM, CUSTOM6, BALANCER, GREETER = "10.96.0.26", "fd96::26", "10.96.1.1", "10.96.0.27"
CLUSTER_NAME = "web.shop.svc.cluster.local"
FRONTEND_WAIT = 3  # seconds
# Connects as soon as the address is redirected, and prints the response's body and the time that it took.
FIRST_CALL = """
import json, socket, sys, time
print("calling")
deadline = time.monotonic() + 60
while (began := time.monotonic()) < deadline:
    with socket.socket() as client:
        client.settimeout(0.005)
        if client.connect_ex((sys.argv[1], 80)) != 0:
            time.sleep(0.001)
            continue
        client.settimeout(30)
        print("connected")
        try:
            client.sendall(b"GET / HTTP/1.0\\r\\nHost: pod\\r\\n\\r\\n")
            body = client.makefile().read().rpartition("\\n")[2]
        except ConnectionError:
            body = None
        print(json.dumps([body, time.monotonic() - began]))
        break
"""


def curl(inside, address):
    return run([*inside, "curl", "-sf", "--noproxy", "*", "-m", "30", address], 60, False)


def fetch(inside, address):
    return curl(inside, address)[1]


def is_refused(inside, address):
    return curl(inside, address)[0] == 7


def serves(inside, address, text):
    eventually(f"{address} returns {text!r}", lambda: fetch(inside, address) == text)


def same(actual, expected):
    expect(actual == expected, f"expected {expected!r}, got {actual!r}")


def has(text, part):
    expect(part in text, f"expected {part!r} in {text!r}")


class Kubernetes:
    def __init__(self, network, programs, cleanup):
        self.network, self.programs, self.cleanup = network, programs, cleanup
        self.vm = MeshHost(network.hosts[0], programs)
        self.hosts, self.on_vm = [self.vm], self.vm.host.inside([])
        self.cgroup = cleanup.enter_context(own_group("kube"))
        self.pod_numbers = itertools.count(1)

    def steps(self):
        return [self.trust, self.manifest, self.bad_manifest_input, self.joining, self.running_pod,
                self.cni_commands, self.add_waits_for_the_watch, self.cluster_ip, self.split_service,
                self.closed_ports, self.capture, self.routing, self.new_destinations, self.bookmarks,
                self.expired_watch, self.partial_catalog, self.client_addresses, self.undeclared_ports,
                self.other_addresses, self.old_cluster_role, self.protocol_of_the_pod, self.server_outage,
                self.removed_node, self.killed_watch,
                self.rotated_token, self.takeover, self.retaking,
                self.plugin_without_daemon, self.restart_without_api_server, self.uninstall]

    def allow(self, source, destination):
        self.vm.http.put(f"/v1/connect/intentions/exact?source={source}&destination={destination}",
                         {"Action": "allow"})

    def instances(self, service, **query):
        rows = self.vm.http.json(f"/v1/health/service/{service}", **query)
        return {row["Service"]["ID"]: row["Service"]["CreateIndex"] for row in rows}

    def pod(self, key, account="default", annotations=None, node=None):
        return Pod(self.cleanup, node or self.node, next(self.pod_numbers), key, account, annotations)

    def put_namespace(self, name, enabled, **more):
        labels = {"mesh.enabled": "true"} if enabled else {}
        self.api.put("namespaces", {"metadata": metadata(name, labels=labels, **more)})

    def put_service(self, name, address, app, **more):
        spec = {"clusterIPs": [address], "selector": {"app": app},
                "ports": [{"port": 80, "targetPort": "http"}]}
        self.api.put("services", {"metadata": metadata(f"shop/{name}", **more), "spec": spec})

    def trust(self):
        host = self.vm.host
        Path(host.path("index.html")).write_text("vm")
        host.start(["busybox", "httpd", "-f", "-p", "80", "-h", host.folder], "db")
        host.start([PYTHON, "-c", ECHO, "127.0.0.1", "7000"], "echo")
        host.start(["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--no-resolv",
                    "--no-hosts", "--bind-interfaces", f"--listen-address={host.address}", "--local=/#/",
                    "--log-facility=-", f"--host-record={CLUSTER_NAME},{WEB}"], "cluster-dns")
        host.run(["ip", "route", "add", "10.88.0.0/16", "via", self.network.hosts[1].address])
        self.vm.add_service_file("db", "services: [{name: db, port: 80}, {name: echo, port: 7000}]")
        self.vm.be_first()
        self.api = ApiServer(host)
        for name in ("meshd", "plain", "legacy", "shop"):
            self.put_namespace(name, enabled=name in ("legacy", "shop"))
        self.api.start()
        self.token = self.vm.ctl("kubernetes", "trust", "test", "--issuer", self.api.url,
                                 "--ca-file", self.api.ca).strip()
        Path(host.path("join-token")).write_text(self.token)

    def print_manifest(self, *flags, image="registry.example.com/meshd:1", token="join-token"):
        return run([self.programs.meshctl, "kubernetes", "manifest", f"--image={image}",
                    f"--token-file={self.vm.host.path(token)}", *flags], 60, False)

    def manifest(self):
        """The nodes run with its arguments, capabilities and token."""
        folder = '/opt/"cni":#{bin}'
        status, text, message = self.print_manifest("--service=shop/store=store", f"--cni-bin-dir={folder}")
        expect(status == 0, message)
        objects = {(each["kind"], each["metadata"]["name"]): each for each in parse_yaml(text)}
        same(next(iter(objects)), ("Namespace", "meshd"))
        same({name: [rule["verbs"] for rule in each["rules"]]
              for (kind, name), each in objects.items() if kind == "ClusterRole"},
             {"meshd": [["list", "watch"]] * 2, "meshd-cni": [["get"]]})
        spec = objects["DaemonSet", "meshd"]["spec"]["template"]["spec"]
        self.container, = spec["containers"]
        mounts = {mount["name"]: mount["mountPath"] for mount in self.container["volumeMounts"]}
        same((list(mounts), mounts["cni-programs"]), ([volume["name"] for volume in spec["volumes"]], folder))
        has(self.container["args"], "--preserve-client-ip")
        same(self.print_manifest("--no-preserve-client-ip")[1].count("preserve-client-ip"), 0)
        same(self.print_manifest("--no-all-listeners")[1].count("all-listeners"), 0)
        same(base64.b64decode(objects["Secret", "join-token"]["data"]["join-token"]).decode(), self.token)

    def bad_manifest_input(self):
        for (status, output, message), expected in (
                (self.print_manifest(image="a\nkind: Pod"), "--image"),
                (self.print_manifest(token="index.html"), "token"),
                (self.print_manifest("--cni-conf-dir=net.d"), "not an absolute path"),
                (self.print_manifest("--service=web"), "NAMESPACE/ACCOUNT=SERVICE")):
            same((status, output), (2, ""))
            has(message, expected)

    def add_node(self, number):
        self.hosts.append(Node(self.network.hosts[number], self.programs, self.api, self.program,
                               self.container, self.token, self.cgroup))
        return self.hosts[-1]

    def joining(self):
        self.api.denied = ("endpointslices", "nodes")  # as after an upgrade that changes only the image
        self.program = install(self.programs, f"{self.network.folder}/sbin")
        self.node = self.add_node(1)
        self.node.give_jwt("another")
        self.node.start()
        eventually("another node's JWT is rejected",
                   lambda: "did not accept the JWT" in self.node.daemon.log_text())
        self.node.daemon.process.allow_report(r"starting it again.*status=1\b")
        has(self.node.daemon.log_text(), f"node name {self.node.name}")
        self.node.give_jwt(self.node.name)
        self.node.await_ready()
        eventually("it is a member", lambda: self.vm.members().get(self.node.name) == 1)

    def running_pod(self):
        """It started without the plugin, so only the runtime's cache has its network namespace."""
        pod = self.pod("legacy/old")
        arguments = {"K8S_POD_NAMESPACE": "legacy", "K8S_POD_NAME": "old", "K8S_POD_UID": "uid-legacy/old"}
        cache = self.node.folders["cni-cache"] / "results"
        cache.mkdir()
        (cache / "pods-0123-eth0").write_text(json.dumps(
            {"ifName": "eth0", "netns": pod.netns, "cniArgs": list(arguments.items()), "result": pod.result}))
        pod.serve()
        eventually("its port is closed", lambda: is_refused(self.on_vm, f"{pod.address}:8080"))
        eventually("it is registered", lambda: self.instances("legacy--default", passing=1))
        self.put_namespace("legacy", enabled=False)
        serves(self.on_vm, f"{pod.address}:8080", "old")
        eventually("it is deregistered", lambda: not self.instances("legacy--default"))
        report = self.vm.ctl("doctor", "--node", self.node.name, "--json", check=False, timeout=60)
        has(report, "Kubernetes API")
        expect("namespace was not found" not in report, report)
        has(self.node.daemon.log_text(), "does not allow reading EndpointSlices")
        self.api.denied = ()

    def cni_commands(self):
        chained = json.loads(self.node.chained_config.read_text())
        same({**chained, "plugins": chained["plugins"][:-1]}, NETWORK)
        status, version = plugin_result(self.node.start_plugin("VERSION"))
        same((status, version["cniVersion"]), (0, "1.0.0"))
        has(version["supportedVersions"], "1.1.0")
        status, failure = plugin_result(self.node.start_plugin("ADD"))
        same((status, failure["code"]), (1, 7))
        typo = self.pod("shop/typo", annotations={"mesh.protocol": "htp"})
        typo.schedule()
        status, failure = plugin_result(typo.start_plugin())
        same(status, 1)
        has(failure["msg"], "annotation mesh.protocol: expected")
        same(plugin_result(typo.start_plugin("DEL")), (0, None))
        self.api.delete("pods", typo.key)

    def add_waits_for_the_watch(self):
        """The pod has a new identity, and makes one attempt as soon as ADD returns."""
        self.allow("shop--client", "db")
        self.allow("shop--client", "echo")
        self.client = self.pod("shop/client", "client")
        with self.api.delayed():
            self.client.schedule()
            self.api.lookups.clear()
            plugin = self.client.start_plugin()
            eventually("the plugin queries the namespace", lambda: self.api.lookups)
            self.outsider = self.pod("plain/outsider").start()
            expect(plugin.poll() is None, "ADD returned before the node knew the pod")
        self.client.expect_added(plugin)
        same(fetch(self.client.inside, "db.mesh"), "vm")
        same(run([*self.client.inside, "dig", "+short", CLUSTER_NAME])[1].strip(), WEB)
        self.client.serve()

    def cluster_ip(self):
        """The two pods share an identity."""
        self.web = self.pod("shop/web", annotations={"mesh.protocol": "http"}).start()
        self.cart = self.pod("shop/cart", annotations={"mesh.open-ports": "8081"}).start()
        self.put_service("web", WEB, "web")
        eventually("the mesh takes the call", lambda: not is_refused(self.client.inside, WEB))
        same(fetch(self.client.inside, WEB), "")
        self.allow("shop--client", "shop--default")
        serves(self.client.inside, WEB, "web")
        same({fetch(self.client.inside, WEB) for _ in range(8)}, {"web"})
        serves(self.client.inside, f"{self.cart.address}:8080", "cart")
        same(fetch(self.cart.inside, WEB), "")
        self.web.report(ready=False)
        eventually("an unready pod gets no calls", lambda: is_refused(self.client.inside, WEB))
        eventually("it is critical", lambda: set(self.instances("shop--default", passing=1)) == {"cart.shop"})
        self.web.report(ready=True)
        serves(self.client.inside, WEB, "web")

    def split_service(self):
        def is_reported():
            report = self.vm.ctl("doctor", "--node", self.node.name, "--json", check=False, timeout=60)
            return "other endpoints are ready: shop/split" in report
        self.api.put("services", {"metadata": metadata("shop/split"),
                                  "spec": {"clusterIPs": ["10.96.0.99"], "ports": [{"port": 80}]}})
        self.api.put("endpointslices", {
            "metadata": metadata("shop/split-1", labels={"kubernetes.io/service-name": "split"}),
            "addressType": "IPv4", "ports": [{"port": 8080}],
            "endpoints": [{"addresses": [pod.address]} for pod in (self.web, self.outsider)]})
        eventually("the doctor names the Service", is_reported)
        self.api.delete("endpointslices", "shop/split-1")
        self.api.delete("services", "shop/split")
        eventually("the warning ends", lambda: not is_reported())

    def closed_ports(self):
        kubelet, user = self.node.host.inside([]), self.node.host.inside([], "nobody")
        same(fetch(kubelet, f"{self.web.address}:8081"), "web")
        expect(is_refused(kubelet, f"{self.web.address}:8080"), "root reached a port without a probe")
        for name, inside in (("a user", user), ("a pod", self.outsider.inside), ("the VM", self.on_vm)):
            for port in (8080, 8081):
                expect(is_refused(inside, f"{self.web.address}:{port}"), f"{name} reached port {port}")
            same(fetch(inside, f"{self.cart.address}:8081"), "cart")
        same(fetch(self.client.inside, f"{self.outsider.address}:8080"), "outsider")
        self.probe_without_socket()

    def probe_without_socket(self):
        """Like IPVS, `dup` sends a packet through the output hook with neither a socket nor DNAT status."""
        host, pod = self.node.host, self.web.address
        match = f"ip daddr {pod} tcp dport 8081 tcp flags syn"
        host.run(["nft", f"table ip like_ipvs {{ chain copy {{ type filter hook output priority -10; "
                         f"meta skuid 0 {match} dup to {pod} drop; }}; }}"])
        refused = is_refused(host.inside([]), f"{pod}:8081")
        host.run(["nft", "delete table ip like_ipvs"])
        expect(refused, "a packet without a socket passed as the kubelet's")

    def capture(self):
        db = self.vm.host.address
        same(fetch(self.cart.inside, db), "vm")
        self.cart.object["metadata"]["annotations"]["mesh.capture"] = "true"
        self.cart.schedule()
        eventually("the call is denied", lambda: not fetch(self.cart.inside, db))
        same(fetch(self.web.inside, db), "vm")
        self.allow("shop--default", "db")
        serves(self.cart.inside, db, "vm")

    def routing(self):
        """The service store has an instance on the VM, and its only pod is not ready."""
        self.vm.http.put("/v1/agent/service/register", {"Name": "store", "Port": 80, "Address": "127.0.0.1"})
        self.allow("shop--client", "store")
        store = self.pod("shop/store", "store").start()
        self.put_service("store", STORE, "store")
        serves(self.client.inside, STORE, "store")
        store.report(ready=False)
        eventually("the Service has no backend", lambda: not fetch(self.client.inside, STORE))
        self.put_service("store", STORE, "store", annotations={"mesh.routing": "true"})
        serves(self.client.inside, STORE, "vm")

    def new_destinations(self):
        """A call that the pod's rules redirect succeeds, unless the mesh needs longer than the wait."""
        def start_call(address):
            return self.client.spawn([PYTHON, "-u", "-c", FIRST_CALL, address]).process

        def is_served(call, text):
            body, seconds = json.loads(call.stdout.readline())
            expect(body == text or seconds >= FRONTEND_WAIT, f"got {body!r} after {seconds} s")
            return body == text

        call = start_call(NEW)
        same(call.stdout.readline(), b"calling\n")
        self.put_service("new", NEW, "web")
        same(call.stdout.readline(), b"connected\n")
        served = [is_served(call, "web")]

        late = self.pod("shop/late")
        late.serve()
        self.put_service("late", LATE, "late")
        call = start_call(LATE)
        same([call.stdout.readline() for _ in range(2)], [b"calling\n", b"connected\n"])
        late.expect_added(late.start_plugin())
        served.append(is_served(call, "late"))
        expect(any(served), "both calls failed after the wait")
        serves(self.client.inside, LATE, "late")

    def bookmarks(self):
        """Only bookmarks can tell the other watches about the version of the last change."""
        eventually("every kind is watched", lambda: len(dict(self.api.watches)) == len(KINDS))
        self.api.lists.clear()
        self.api.watches.clear()
        self.api.end_watches()
        eventually("the watches resume", lambda: len(dict(self.api.watches)) == len(KINDS))
        same((dict(self.api.watches), self.api.lists), (dict.fromkeys(KINDS, self.api.version), []))

    def expired_watch(self):
        for by_event, deleted, app in ((True, "store", "cart"), (False, "cart", "web")):
            before = self.instances("shop--client")
            with self.api.lost(by_event):
                self.api.delete("pods", f"shop/{deleted}")
                self.put_service("web", WEB, app)
            serves(self.client.inside, WEB, app)
            eventually(f"{deleted} is deregistered", lambda: f"{deleted}.shop" not in
                       self.vm.http.json(f"/v1/catalog/node/{self.node.name}")["Services"])
            same(self.instances("shop--client"), before)

    def partial_catalog(self):
        """The second node never has the complete catalog. Its pod's calls are single attempts."""
        self.vm.ctl("cluster", "replication", "subscriptions")
        self.allow("shop--remote", "shop--default")
        self.allow("shop--remote", "db")
        self.allow("shop--client", "shop--remote")
        self.second = self.add_node(2)
        self.second.container = {**self.container, "args": [  # see client_addresses()
            word for word in self.container["args"] if word != "--preserve-client-ip"]}
        self.second.start()
        self.second.await_ready()
        self.remote = self.pod("shop/remote", "remote", node=self.second).start()
        same((fetch(self.remote.inside, WEB), fetch(self.remote.inside, "db.mesh")), ("web", "vm"))
        self.put_service("remote", REMOTE, "remote")
        serves(self.client.inside, REMOTE, "remote")

    def client_addresses(self):
        """Over HTTP and TCP, on one node and between two, by ClusterIP and by mesh name.
        The second node was installed without the setting, so it follows the cluster's default."""
        same(fetch(self.client.inside, f"{REMOTE}/cgi-bin/client"), self.remote.address)
        self.vm.http.put("/v1/config", {"Kind": "proxy-defaults", "Name": "global", "PreserveClientIP": True})
        serves(self.client.inside, f"{REMOTE}/cgi-bin/client", self.client.address)
        for caller, address in ((self.client, WEB), (self.remote, WEB), (self.client, REMOTE),
                                (self.client, "shop--remote.mesh:8080")):
            same(fetch(caller.inside, f"{address}/cgi-bin/client"), caller.address)

    def undeclared_ports(self):
        """Between two nodes and on one, subject to intentions. A loopback listener stays private."""
        site = self.node.host.path("sites", self.web.key)
        for address in ("127.0.0.1:16380", "0.0.0.0:16379"):
            self.web.spawn(["busybox", "httpd", "-f", "-p", address, "-h", site])
        for caller in (self.client, self.remote):
            serves(caller.inside, f"{self.web.address}:16379/cgi-bin/client", caller.address)
            same(fetch(caller.inside, f"{self.web.address}:16380"), "")
        expect(is_refused(self.on_vm, f"{self.web.address}:16379"), "the port is open")
        self.remote.spawn(["busybox", "httpd", "-f", "-p", "16379", "-h", site])
        serves(self.client.inside, f"{self.remote.address}:16379", "web")
        same(fetch(self.web.inside, f"{self.remote.address}:16379"), "")

    def other_addresses(self):
        """A Service without a selector leads to an undeclared port, from a namespace outside the mesh."""
        node, caller = self.node.host.address, self.remote.inside
        run([*caller, "ip", "address", "add", "fd88::1/64", "dev", "eth0", "nodad"])
        run([*caller, "ip", "route", "add", "fd96::/64", "dev", "eth0"])
        self.api.put("nodes", {"metadata": metadata(self.node.name),
                               "status": {"addresses": [{"address": node}, {"address": "fd96::1"}]}})
        self.web.object["status"]["podIPs"].append({"ip": "fd88::2"})
        self.web.object["spec"]["containers"][0]["ports"][0]["hostPort"] = 7080
        self.web.schedule()
        self.api.put("services", {
            "metadata": metadata("plain/custom"),
            "spec": {"clusterIPs": [CUSTOM, CUSTOM6], "ports": [{"port": 80, "nodePort": 30080}]},
            "status": {"loadBalancer": {"ingress": [{"ip": BALANCER}]}}})
        for family, address in (("IPv4", self.web.address), ("IPv6", "fd88::2")):
            self.api.put("endpointslices", {
                "metadata": metadata(f"plain/{family}", labels={"kubernetes.io/service-name": "custom"}),
                "addressType": family, "ports": [{"port": 16379}], "endpoints": [{"addresses": [address]}]})
        addresses = (CUSTOM, BALANCER, f"{node}:30080", f"{node}:7080",
                     f"[{CUSTOM6}]", "[fd96::1]:30080", "[fd96::1]:7080", "[fd88::2]:8080", "[fd88::2]:16379")
        for address in addresses:
            serves(caller, f"{address}/cgi-bin/client", self.remote.address)
        expect(is_refused(self.client.inside, f"{node}:30081"), "another port of the node was captured")
        self.vm.ctl("intentions", "deny", "shop--remote", "shop--default")
        eventually("intentions apply", lambda: not any(fetch(caller, address) for address in addresses))
        self.allow("shop--remote", "shop--default")

    def old_cluster_role(self):
        """Selectors take over, and the last known slices stay."""
        def is_reported():
            return "does not allow reading EndpointSlices" in self.vm.ctl(
                "doctor", "--node", self.node.name, "--json", check=False, timeout=60)
        self.api.denied = ("endpointslices", "nodes")
        self.api.end_watches()
        eventually("the doctor reports it", is_reported)
        expect(not self.reports_outage(), "it counts as an outage")
        self.put_service("greeter", GREETER, "web")
        serves(self.client.inside, GREETER, "web")
        same(fetch(self.client.inside, CUSTOM), "web")
        self.api.denied = ()
        eventually("the warning ends", lambda: not is_reported())

    def protocol_of_the_pod(self):
        """The pod shares its identity and port with web, which speaks HTTP. Its server speaks first."""
        def greeting(address):
            return run([*self.client.inside, "busybox", "nc", "-w", "20", address, "8080"], 60, False)[1]
        pod = self.pod("shop/greeter")
        pod.schedule()
        pod.expect_added(pod.start_plugin())
        pod.spawn(["busybox", "nc", "-ll", "-p", "8080", "-e", "echo", "hello"])
        pod.report(ready=False)
        eventually("the greeting arrives", lambda: greeting(pod.address) == "hello\n")
        self.api.delete("pods", pod.key)
        eventually("it is deregistered", lambda: "greeter.shop" not in self.instances("shop--default"))

    def server_outage(self):
        """A new pod waits, so that a rollout keeps the old ones."""
        pod = self.pod("shop/successor")
        pod.schedule()
        os.kill(self.vm.daemon.pid, signal.SIGSTOP)
        try:
            plugin = pod.start_plugin()
            eventually("the pod is attached", lambda: "pod shop/successor" in self.node.daemon.log_text())
            same({fetch(self.client.inside, WEB) for _ in range(5)}, {"web"})
            expect(plugin.poll() is None, "the pod started although no caller could find it")
        finally:
            os.kill(self.vm.daemon.pid, signal.SIGCONT)
        pod.expect_added(plugin)
        self.api.delete("pods", pod.key)
        eventually("it is deregistered", lambda: "successor.shop" not in self.instances("shop--default"))

    def removed_node(self):
        def node_id():
            return {node["Node"]: node["ID"] for node in self.vm.http.json("/v1/catalog/nodes")}.get(name)
        name = self.second.name
        before = node_id()
        self.second.daemon.process.allow_report(r"starting it again.*status=4\b")
        self.vm.ctl("cluster", "remove", name)
        eventually("it joins again", lambda: node_id() not in (None, before))
        serves(self.client.inside, REMOTE, "remote")
        serves(self.remote.inside, WEB, "web")

    @contextlib.contextmanager
    def undisturbed(self):
        def registrations():
            return self.instances("shop--client", passing=1), self.instances("shop--default", passing=1)
        before = registrations()
        expect(all(before), before)
        yield
        serves(self.client.inside, WEB, "web")
        serves(self.remote.inside, WEB, "web")
        eventually(f"the instances are still {before}", lambda: registrations() == before)

    def reports_outage(self):
        report = self.vm.ctl("doctor", "--node", self.node.name, "--json", check=False, timeout=60)
        has(report, "Kubernetes API")
        return "cannot be watched" in report

    def killed_watch(self):
        """The API server stops too, so the next watch process has no plan to send."""
        def call_until_restarted():
            same((fetch(self.client.inside, WEB), fetch(self.remote.inside, WEB)), ("web", "web"))
            expect(is_refused(self.outsider.inside, f"{self.web.address}:8080"), "the port has opened")
            return "cannot watch" in self.node.daemon.log_text().partition("the watch process has failed")[2]
        pid, = eventually("the node watches", self.node.api_clients)
        status = Path(f"/proc/{pid}/status").read_text()
        for line in ("Uid:" + "\t65533" * 4, "NoNewPrivs:\t1",
                     *(f"Cap{kind}:\t{0:016}" for kind in ("Prm", "Eff", "Amb"))):
            has(status, line)
        with self.undisturbed():
            self.api.stop()
            os.kill(pid, signal.SIGKILL)
            eventually("the watch process restarts", call_until_restarted)
            eventually("the doctor reports the outage", self.reports_outage)
            call_until_restarted()

    def rotated_token(self):
        self.api.watch_token = "rotated"
        for node in (self.node, self.second):
            (node.folders["secrets"] / "api-token").write_text(self.api.watch_token)
        self.api.start()
        self.put_service("resumed", RESUMED, "web")
        for pod, restarts in ((self.client, 1), (self.remote, 0)):
            serves(pod.inside, RESUMED, "web")
            same(pod.node.daemon.log_text().count("the watch process has failed;"), restarts)

    def takeover(self):
        def echo():
            stream.first_line = b""
            os.write(stream.process.stdin.fileno(), b"hello\n")
            same(stream.read_ready_line(30), "hello")

        def call_until_replaced():
            same(fetch(self.client.inside, WEB), "web")
            return self.node.ready_link.exists()
        stream = self.client.spawn(["busybox", "nc", "echo.mesh", "7000"], stdin=subprocess.PIPE)
        echo()
        self.predecessor = self.node.daemon
        with self.undisturbed():
            self.node.start()
            eventually("the new pod takes over", call_until_replaced)
            self.node.await_ready()
            has(self.predecessor.log_text(), "next pod is taking over")
            same(fetch(self.client.inside, f"{WEB}/cgi-bin/client"), self.client.address)
            echo()
        stream.stop(signal.SIGKILL)

    def retaking(self):
        with self.undisturbed():
            self.node.daemon.stop(signal.SIGKILL)
            self.node.daemon = self.predecessor
            expect(is_refused(self.outsider.inside, f"{self.web.address}:8080"), "the port has opened")
            eventually("the old pod takes over", lambda: "taking over again" in self.predecessor.log_text())
        same(fetch(self.pod("shop/next", "client").start().inside, "db.mesh"), "vm")

    def plugin_without_daemon(self):
        """The namespace late opts in during the outage, so the stored list lacks it."""
        self.registered = self.instances("shop--client"), self.instances("shop--default")
        self.node.terminate()
        self.put_namespace("late", enabled=True)
        late, labelled, plain = self.pod("late/one"), self.pod("shop/waiting"), self.pod("plain/one")
        opted_out = self.pod("shop/outside", annotations={"mesh.enabled": "false"})
        self.api.lookups.clear()
        waiting = [late.start_plugin()]
        eventually("the plugin queries the namespace", lambda: self.api.lookups)
        plain.expect_added(plain.start_plugin())
        self.api.stop()
        waiting.append(labelled.start_plugin())
        for pod in (plain, opted_out):
            pod.expect_added(pod.start_plugin())
        expect(is_refused(self.outsider.inside, f"{self.web.address}:8080"), "the port has opened")
        same(run([*self.client.inside, "dig", "+short", CLUSTER_NAME])[1].strip(), WEB)
        for status, failure in map(plugin_result, waiting):
            same((status, failure.get("code")), (1, 11))
            has(failure["msg"], "cannot reach meshd-netns")

    def restart_without_api_server(self):
        self.node.start()
        self.node.await_ready()
        serves(self.client.inside, WEB, "web")
        serves(self.remote.inside, WEB, "web")
        eventually("the doctor reports the outage", self.reports_outage)
        same((self.instances("shop--client"), self.instances("shop--default")), self.registered)
        self.api.delete("pods", "shop/next")
        self.api.start()
        eventually("the deletion is noticed", lambda: list(self.instances("shop--client")) == ["client.shop"])
        eventually("the doctor reports no outage", lambda: not self.reports_outage())

    def uninstall(self):
        self.put_namespace("meshd", enabled=False, deletionTimestamp="2026-01-01T00:00:00Z")
        for node in (self.node, self.second):
            eventually("the configuration is removed", lambda: not node.chained_config.exists())
            node.terminate()
            same(os.listdir(node.folders["state"]), [])
            same(list(Path(node.host.path("bpf")).glob("meshd*")), [])
            same(os.listdir(node.folders["cni-conf"]), ["10-pods.conflist"])
        for inside in (self.node.host.inside([]), self.web.inside, self.client.inside, self.remote.inside):
            same(run([*inside, "nft", "list", "tables"])[1], "")
        same(fetch(self.outsider.inside, f"{self.web.address}:8080"), "web")


if __name__ == "__main__":
    with contextlib.ExitStack() as stack:
        run_steps("kube", 3, lambda network, programs: Kubernetes(network, programs, stack))
