"""A Kubernetes node without Kubernetes: the DaemonSet's process, and pods made with `ip netns`."""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

from harness import PYTHON, Failed, expect, run, waiter
from kubernetes_api import PLUGIN_TOKEN, PORT, WATCH_TOKEN, metadata
from mesh import MeshHost
from processes import Process
from program_copies import copy_program

NETWORK = {"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp"}]}
YAML_TO_JSON = "import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(sys.argv[1]))))"
IMAGE_USERS = "root:x:0:0::/:/nonexistent\nmeshd:x:65532:65532::/:/nonexistent\n"
CLIENT_ADDRESS = '#!/bin/sh\nprintf "\\r\\n%s" "$REMOTE_ADDR" | tr -d "[]" | sed s/::ffff://\n'
APPLICATION_PORT, PROBE_PORT = 8080, 8081


eventually = waiter(60)


def parse_yaml(text):
    return json.loads(run([PYTHON, "-c", YAML_TO_JSON, text], 60)[1])


def install(programs, folder):
    """As in the image, meshd is next to meshd-netns, where any user can run it. Returns the latter."""
    copy_program(programs.meshd, folder)
    return copy_program(programs.netns, folder)


class Node(MeshHost):
    """container is from the manifest, and gives the arguments and capabilities."""

    def __init__(self, host, programs, api, program, container, join_token, cgroup):
        super().__init__(host, programs)
        self.api, self.program, self.container = api, program, container
        self.starts, self.cgroup = 0, cgroup
        self.folders = {name: Path(host.path(name))
                        for name in ("cni-conf", "cni-bin", "cni-cache", "state", "secrets")}
        for folder in self.folders.values():
            folder.mkdir()
        self.chained_config = self.folders["cni-conf"] / "00-00-meshd.conflist"
        (self.folders["cni-conf"] / "10-pods.conflist").write_text(json.dumps(NETWORK))
        (self.folders["cni-bin"] / "ptp").touch()
        Path(self.config).write_text(json.dumps(
            {"containers_only": True, "data_dir": host.path("state", "agent"), "run_dir": host.path("run")}))
        for name, text in (("ca.crt", Path(api.ca).read_text()), ("join-token", join_token),
                           ("api-token", WATCH_TOKEN), ("cni-token", PLUGIN_TOKEN)):
            (self.folders["secrets"] / name).write_text(text)
        (self.folders["secrets"] / "api-token").chmod(0o400)  # as in the manifest
        self.give_jwt(self.name)
        Path(host.path("passwd")).write_text(IMAGE_USERS)
        host.set_resolver(api.host.address)
        # There is no kube-proxy, so a ClusterIP works only through the mesh.
        host.run(["sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward && ip route add prohibit 10.96.0.0/16"])

    def give_jwt(self, node):
        (self.folders["secrets"] / "node-jwt").write_text(self.api.node_jwt(node))

    def start(self):
        """Starts a pod of the DaemonSet. Killing it ends all processes in its PID namespace."""
        self.starts += 1
        self.ready_link = Path(self.host.path(f"ready-{self.starts}"))
        granted = self.container["securityContext"]["capabilities"]["add"]
        arguments = [word for word in self.container["args"] if not word.startswith("--cni-")]
        self.daemon = self.host.start(
            ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--propagation=unchanged",
             "sh", "-c", 'mount --bind "$0" /etc/passwd && exec "$@"', self.host.path("passwd"),
             "setpriv", "--bounding-set", ",+".join(["-all", *granted]).lower(), "env", "--chdir=/",
             f"MESHD_NODE={self.name}", f"MESHD_BIND={self.host.address}",
             f"KUBERNETES_SERVICE_HOST={self.api.host.address}", f"KUBERNETES_SERVICE_PORT={PORT}",
             self.program, *arguments, *self.place, f"--ready-link={self.ready_link}",
             f"--bpf-dir={self.host.path('bpf')}", f"--cgroup-dir={self.cgroup}",
             *(f"--{name}-dir={path}" for name, path in self.folders.items())],
            f"daemon-set-{self.starts}", stop_signal=signal.SIGKILL)

    def await_ready(self):
        """The DaemonSet's readiness probe."""
        def is_ready():
            expect(self.daemon.process.poll() is None, f"{self.name}'s pod has exited")
            probe = [self.programs.meshctl, "wait", f"--address=unix:{self.ready_link}", "--timeout=2s"]
            return self.ready_link.exists() and self.host.run(probe, check=False)[0] == 0
        try:
            eventually(f"{self.name} is ready", is_ready)
        except Failed as failure:
            raise Failed(f"{failure}; its log ends:\n{self.daemon.log_tail()}") from None

    def api_clients(self):
        """The IDs of the processes that are connected to the API server."""
        sockets = run(self.host.inside(["ss", "-Htnp", f"dport {PORT}"]))[1]
        return set(map(int, re.findall(r"pid=(\d+)", sockets)))

    def terminate(self):
        """unshare forwards no signal. The second one ends the wait for a successor."""
        pid = int(run(["pgrep", "--parent", str(self.daemon.pid)])[1])
        for number in (signal.SIGTERM, signal.SIGINT):
            os.kill(pid, number)
        expect(self.daemon.process.wait(60) == 0, f"it failed: {self.daemon.log_tail()}")

    def start_plugin(self, command, variables=(), **config):
        """As a container runtime calls the last plugin of the list."""
        network = json.loads(self.chained_config.read_text())
        plugin = network.pop("plugins")[-1]
        program = self.folders["cni-bin"] / plugin["type"]
        process = Process(self.host.inside(["env", f"CNI_COMMAND={command}", *variables, program]),
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        with process.stdin:
            json.dump({**network, **plugin, **config}, process.stdin)
        return process


def plugin_result(process):
    """Returns the exit status and the JSON output, if any."""
    with process.stdout:
        return process.wait(60), json.loads(process.stdout.read() or "null")


class Pod:
    """It serves its name on APPLICATION_PORT and PROBE_PORT. cleanup is an ExitStack."""

    def __init__(self, cleanup, node, number, key, account, annotations=None):
        self.node, self.key, self.address = node, key, f"10.88.{number}.2"
        self.namespace, self.name = key.split("/")
        self.netns = f"/run/netns/{node.host.namespace}-{number}"
        self.inside = node.host.inside(["nsenter", f"--net={self.netns}"])
        self.result = {"cniVersion": NETWORK["cniVersion"], "ips": [{"address": f"{self.address}/24"}]}
        container = {"ports": [{"name": "http", "containerPort": APPLICATION_PORT}],
                     "readinessProbe": {"httpGet": {"port": PROBE_PORT}}}
        self.object = {
            "metadata": metadata(key, labels={"app": self.name}, annotations=annotations or {}),
            "spec": {"nodeName": node.name, "serviceAccountName": account, "containers": [container]}}
        name, gateway = os.path.basename(self.netns), f"10.88.{number}.1"
        run(["ip", "netns", "add", name])
        cleanup.callback(run, ["ip", "netns", "del", name], check=False)
        node.host.run(["sh", "-c", f"ip link add pod{number} up type veth peer name eth0 netns {name} && "
                       f"ip address add {gateway}/24 dev pod{number}"])
        run([*self.inside, "sh", "-c", "ip link set lo up && ip link set eth0 up && "
             f"ip address add {self.address}/24 dev eth0 && ip route add default via {gateway}"])

    def schedule(self):
        self.node.api.put("pods", self.object)

    def start_plugin(self, command="ADD"):
        arguments = (f"IgnoreUnknown=1;K8S_POD_NAMESPACE={self.namespace};K8S_POD_NAME={self.name};"
                     f"K8S_POD_UID={self.object['metadata']['uid']}")
        annotations = {"io.kubernetes.cri.pod-annotations": self.object["metadata"]["annotations"]}
        return self.node.start_plugin(command, [f"CNI_NETNS={self.netns}", f"CNI_ARGS={arguments}"],
                                      prevResult=self.result, runtimeConfig=annotations)

    def expect_added(self, plugin):
        outcome = plugin_result(plugin)
        expect(outcome == (0, self.result), f"ADD of {self.key}: {outcome}")

    def spawn(self, command, **how):
        command = ["nsenter", f"--net={self.netns}", *command]
        return self.node.host.start(command, "pods", stop_signal=signal.SIGKILL, **how)

    def serve(self):
        site = Path(self.node.host.path("sites", self.key))
        site.mkdir(parents=True)
        (site / "index.html").write_text(self.name)
        (site / "cgi-bin").mkdir()
        (site / "cgi-bin" / "client").write_text(CLIENT_ADDRESS)
        (site / "cgi-bin" / "client").chmod(0o755)
        for port in (APPLICATION_PORT, PROBE_PORT):
            self.spawn(["busybox", "httpd", "-f", "-p", str(port), "-h", site])
            eventually(f"{self.key} listens", lambda: run([*self.inside, "ss", "-Hltn", f"sport {port}"])[1])
        self.report(ready=True)

    def report(self, ready):
        self.object["status"] = {"podIPs": [{"ip": self.address}],
                                 "conditions": [{"type": "Ready", "status": str(ready)}]}
        self.schedule()

    def start(self):
        self.schedule()
        self.expect_added(self.start_plugin())
        self.serve()
        return self
