"""Generates pods and Services, and compares the calls between them before and after their namespace joins.

KUBERNETES_SEED=N generates another set.
"""

import json
import os
import random
import subprocess
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from family import becomes, same
from harness import PYTHON, expect
from kubernetes_site import container, pod, resource

NAMESPACE = "generated"
PODS, SERVICES = 8, 14
APPS = ("red", "green", "blue")
ACCOUNTS = ("default", "app.v2", "a" * 62)
UNDECLARED_PORT = 9000
# Reads [[host, port, attempts, expected], ...], and prints the pods that each address reached, or how it
# failed. It makes further attempts while an expected pod is missing.
CALLER = """
import json, socket, sys
from concurrent.futures import ThreadPoolExecutor

def call(host, port):
    try:
        client = socket.create_connection((host, port), 4)
    except OSError:
        return "no connection"
    with client:
        try:
            client.settimeout(30)
            client.sendall(b"GET / HTTP/1.0\\r\\nHost: pod\\r\\n\\r\\n")
            response = client.makefile().read().split()
        except OSError:
            response = []
    return response[-1] if response[1:2] == ["200"] else "no response"

def sample(target):
    host, port, attempts, expected = target
    first = call(host, port)
    seen = {first}
    for made in range(1, 100):
        if not first.startswith("pod") or (made >= attempts and seen >= set(expected)):
            break
        seen.add(call(host, port))
    return sorted(seen)

with ThreadPoolExecutor(8) as pool:
    print(json.dumps(list(pool.map(sample, json.load(sys.stdin)))))
"""


class GeneratedServices:
    def __init__(self, site, seed=int(os.environ.get("KUBERNETES_SEED", "2"))):
        self.site, self.seed, self.random = site, seed, random.Random(seed)
        self.names = [f"pod{number}" for number in range(PODS)]
        self.ready = self.names[:-2]

    def pod(self, number, name):
        """The first two pods make the calls. The last one is the only pod of its application."""
        choose = self.random.choice
        port = choose([8080, 8081])
        ports = [{"name": "http", "containerPort": port}]
        if number % 3 == 0:
            ports[0]["hostPort"] = 7000 + number
        servers = "".join(f"httpd -p {each}; " for each in (UNDECLARED_PORT, 8080 + 8081 - port, port))
        probe = {"tcpSocket": {"port": port if name in self.ready else 1}, "periodSeconds": 2,
                 "timeoutSeconds": 10, "failureThreshold": 10}
        app = container(f"trap exit TERM; echo {name} >/index.html; {servers} sleep 86400 & wait",
                        ports=ports, readinessProbe=probe)
        annotations = choose([{}, {}, {"mesh.protocol": "http"}, {"mesh.open-ports": "8081"}])
        if number == 5:
            annotations = {"mesh.enabled": "false"}
        labels = {"app": "unready" if number == PODS - 1 else APPS[number % len(APPS)]}
        return pod(f"{NAMESPACE}/{name}", app, {"labels": labels, "annotations": annotations},
                   account=choose(ACCOUNTS), node=self.site.nodes[number % 2])

    def service(self, number, pods):
        """Returns the Service and its custom EndpointSlice, if any."""
        choose = self.random.choice
        kind = ("ClusterIP", "NodePort", "LoadBalancer")[number % 3]
        spec = {"type": kind, "ipFamilyPolicy": choose(["SingleStack", "PreferDualStack"]),
                "ports": [{"name": f"p{port}", "port": port,
                           "targetPort": choose(["http", 8080, 8081, UNDECLARED_PORT])}
                          for port in (80, 81)[:choose([1, 2])]]}
        for setting in ({"internalTrafficPolicy": "Local"}, {"sessionAffinity": "ClientIP"},
                        {"trafficDistribution": "PreferClose"}, {"publishNotReadyAddresses": True},
                        {"externalTrafficPolicy": "Local"} if kind != "ClusterIP" else {}):
            if self.random.random() < 0.25:
                spec.update(setting)
        if number % 4 == 1:
            spec["externalIPs"] = [f"192.0.2.{number}"]
        # The Services of a namespace outside the mesh can lead to pods inside it too.
        key = f"{'plain' if number == 9 else NAMESPACE}/service{number}"
        if number % 5 != 4:
            app = "unready" if number % 7 == 6 else choose(APPS)
            return [resource("Service", key, spec={**spec, "selector": {"app": app}})]
        endpoints = [{"addresses": [each["status"]["podIP"]], "nodeName": each["spec"]["nodeName"]}
                     for each in self.random.sample(pods, 2)]
        ports = [{"name": port["name"], "port": choose([8080, UNDECLARED_PORT])} for port in spec["ports"]]
        return [resource("Service", key, spec=spec),
                resource("EndpointSlice", key, {"labels": {"kubernetes.io/service-name": f"service{number}"}},
                         addressType="IPv4", endpoints=endpoints, ports=ports)]

    def create(self):
        site = self.site
        for node in site.nodes:
            site.kubectl("label", "--overwrite", "node", node.name,
                         f"topology.kubernetes.io/zone=zone-{node.name}")
        site.add_namespace(NAMESPACE, ACCOUNTS[1:], enabled=False)
        site.apply(*(self.pod(number, name) for number, name in enumerate(self.names)))
        site.await_pods(NAMESPACE, *self.ready)
        site.kubectl("wait", "-n", NAMESPACE, "--for=jsonpath={.status.phase}=Running", "--timeout=300s",
                     "pod", "--all")
        self.pods = site.get("pods", f"{NAMESPACE}/")["items"]
        objects = [each for number in range(SERVICES) for each in self.service(number, self.pods)]
        site.apply(*objects)
        self.services = []
        for number, each in enumerate(each for each in objects if each["kind"] == "Service"):
            namespace, name = each["metadata"]["namespace"], each["metadata"]["name"]
            if each["spec"]["type"] == "LoadBalancer":
                status = {"status": {"loadBalancer": {"ingress": [{"ip": f"198.51.100.{number}"}]}}}
                site.kubectl("-n", namespace, "patch", "service", name, "--subresource=status", "-p",
                             json.dumps(status))
            self.services.append(site.get("service", f"{namespace}/{name}"))

    def addresses(self):
        """Yields (kind, object, host, port)."""
        nodes = {node.name: (node.host.address, node.ipv6) for node in self.site.nodes}
        for each in self.pods:
            port = each["spec"]["containers"][0]["ports"][0]
            for address in each["status"]["podIPs"]:
                yield "pod IP", each, address["ip"], port["containerPort"]
                yield "undeclared port", each, address["ip"], UNDECLARED_PORT
            for host in nodes[each["spec"]["nodeName"]] if "hostPort" in port else ():
                yield "host port", each, host, port["hostPort"]
        for each in self.services:
            spec = each["spec"]
            balancers = [ingress["ip"] for ingress in each["status"]["loadBalancer"].get("ingress", [])]
            for port in spec["ports"]:
                for kind, hosts in (("ClusterIP", spec["clusterIPs"]), ("load balancer", balancers),
                                    ("external IP", spec.get("externalIPs", []))):
                    yield from ((kind, each, host, port["port"]) for host in hosts)
                for hosts in nodes.values() if "nodePort" in port else ():
                    yield from (("node port", each, host, port["nodePort"]) for host in hosts)

    def call_all(self, attempts, expected=None):
        """Returns the outcomes by (caller, index of the address). `expected` has the same keys."""
        def call_from(caller):
            targets = [[host, port, attempts if each["kind"] == "Service" else 1,
                        sorted((expected or {}).get((caller, index), ()))]
                       for index, (_, each, host, port) in enumerate(self.targets)]
            return json.loads(subprocess.run([*self.callers[caller], PYTHON, "-c", CALLER],
                                             input=json.dumps(targets), text=True, capture_output=True,
                                             timeout=900, check=True).stdout)
        with ThreadPoolExecutor() as pool:
            results = list(pool.map(call_from, range(len(self.callers))))
        return {(caller, index): set(outcomes) for caller, result in enumerate(results)
                for index, outcomes in enumerate(result)}

    def is_asymmetric(self, caller, index):
        """Whether another node may send the call back to the caller's node, without masquerading it.

        The response then bypasses the node that translated the address, so the direct call fails.
        """
        kind, each, host, _ = self.targets[index]
        node = self.site.nodes[caller]
        if kind != "node port" or each["spec"]["externalTrafficPolicy"] != "Local":
            return False
        slices = self.site.get("endpointslices", f"{each['metadata']['namespace']}/")["items"]
        nodes = {endpoint["nodeName"] for part in slices for endpoint in part["endpoints"] or ()
                 if part["metadata"]["labels"]["kubernetes.io/service-name"] == each["metadata"]["name"]}
        return host not in (node.host.address, node.ipv6) and node.name in nodes

    def may_reach_other_pods(self, index):
        """The mesh has its own hash, and applies the caller's zone instead of the dialed node's."""
        kind, each, _, _ = self.targets[index]
        return each["spec"].get("sessionAffinity") == "ClientIP" or (
            kind != "ClusterIP" and "trafficDistribution" in each["spec"])

    def expected_pods(self, index, before):
        """The agent prefers a Service's endpoints inside the mesh, and among those the ready ones."""
        _, each, _, number = self.targets[index]
        if each["kind"] != "Service":
            return before
        port = next(port for port in each["spec"]["ports"] if number in (port["port"], port.get("nodePort")))
        inside = set()
        for one in self.pods:
            annotations = one["metadata"].get("annotations", {})
            target = port["targetPort"]
            if target == "http":
                target = one["spec"]["containers"][0]["ports"][0]["containerPort"]
            # A custom EndpointSlice never names the open port.
            is_open = "selector" in each["spec"] and annotations.get("mesh.open-ports") == str(target)
            if "mesh.enabled" not in annotations and not is_open:
                inside.add(one["metadata"]["name"])
        return before & inside & set(self.ready) or before & inside or before

    def differences(self, reference):
        """An address reaches exactly the expected pods, or fails as it did before."""
        found = []
        expected = {key: self.expected_pods(key[1], before) for key, before in reference.items()
                    if succeeded(before) and not self.may_reach_other_pods(key[1])}
        for (caller, index), outcomes in self.call_all(3, expected).items():
            kind, each, host, port = self.targets[index]
            before = reference[caller, index]
            if succeeded(outcomes) and not succeeded(before) and self.is_asymmetric(caller, index):
                continue
            if (caller, index) in expected:
                is_right = outcomes == expected[caller, index]
            else:
                is_right = succeeded(outcomes) if succeeded(before) else outcomes <= before
            if not is_right:
                found.append(f"seed {self.seed}: pod{caller} to {kind} {host} port {port} of "
                             f"{each['metadata']['name']}: {sorted(before)} became {sorted(outcomes)}")
        return found

    def compare(self, is_closed):
        """`is_closed` tells whether an address refuses a client outside the mesh."""
        site = self.site
        self.create()
        self.targets = list(self.addresses())
        self.callers = [site.inside(f"{NAMESPACE}/{name}") for name in self.names[:2]]
        samples = [None]

        def has_settled():
            samples.append({key for key, outcomes in self.call_all(1).items() if succeeded(outcomes)})
            return samples[-1] == samples[-2]
        becomes("kube-proxy settles", has_settled, True)
        reference = self.call_all(30)
        working = Counter((self.targets[index][0], ":" in self.targets[index][2])
                          for (_, index), outcomes in reference.items() if succeeded(outcomes))
        same(len({kind for kind, _ in working}), 7)
        expect(working["ClusterIP", True] and working["pod IP", True], f"IPv6 does not work: {working}")
        site.kubectl("label", "namespace", NAMESPACE, "mesh.enabled=true")
        for each in self.pods:
            if "mesh.enabled" not in each["metadata"].get("annotations", {}):
                becomes("the ports close", lambda: is_closed(f"{each['status']['podIP']}:8080"), True)
        same(self.differences(reference), [])
        return f"{len(reference)} calls have the same outcome with the label; {working.total()} succeed"

    def remove(self):
        self.site.kubectl("delete", "namespace", NAMESPACE, "--wait=false")
        self.site.kubectl("-n", "plain", "delete", "--ignore-not-found", "service,endpointslice", "service9")
        becomes("its pods are gone", lambda: self.site.get("pods", f"{NAMESPACE}/")["items"], [])


def succeeded(outcomes):
    return all(outcome.startswith("pod") for outcome in outcomes)
