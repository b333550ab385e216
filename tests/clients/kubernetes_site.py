"""A Kubernetes cluster with private files, processes and cgroups, and a mesh server outside it.

The first host runs the control plane, CoreDNS and the mesh's server. The others are nodes. No image is
downloaded, and the network has no route out.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from container_engine import in_cgroup
from control_groups import cgroup_root
from family import ROOT, becomes, fetched
from harness import PYTHON, Daemon, Failed, run, wait_until
from hosts import Network
from mesh import MeshHost, Programs
from nomad_site import SANDBOX, child_of, make_cgroups, remove_cgroups

sys.path.insert(0, os.path.join(ROOT, "packaging", "image"))
from build import TRIPLETS, needed_libraries  # noqa: E402
from oci import Link, write_image  # noqa: E402

BUSYBOX = "docker.io/library/busybox:1.36"
CLUSTER_DNS = "10.96.0.10"
ARCH = run(["dpkg", "--print-architecture"])[1].strip()
LIBRARIES = Path("/usr/lib", TRIPLETS[ARCH])

# Arguments: the node's directory, then the version 1 hierarchies. kubelet would change machine-wide settings.
NODE_FILES = """set -e
for name in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \\
    kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
  cat /proc/sys/$name >"$0/${name##*/}"
  mount --bind "$0/${name##*/}" /proc/sys/$name
done
for name in etc opt var/lib var/log usr/libexec; do mount --bind "$0/$name" /$name; done
mount -t tmpfs -o mode=755 none /run
mount --make-rshared /
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
"""
# As systemd does. With version 1 hierarchies, version 2 is mounted beside them.
NODE_SANDBOX = NODE_FILES + SANDBOX.replace("echo ready", """mount -t bpf none /sys/fs/bpf
[ $# = 0 ] || { mkdir /sys/fs/cgroup/unified; mount -t cgroup2 none /sys/fs/cgroup/unified; }
echo ready""")
CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{BUSYBOX}"
restrict_oom_score_adj = true
disable_apparmor = true
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "cgroupDriver": "cgroupfs", "cgroupsPerQOS": False, "enforceNodeAllocatable": [],
    "failSwapOn": False, "oomScoreAdj": 0, "makeIPTablesUtilChains": False,
    "imageGCHighThresholdPercent": 100, "evictionHard": {"memory.available": "1Mi"},
    "clusterDNS": [CLUSTER_DNS], "clusterDomain": "cluster.local",
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
}
COREFILE = """.:5353 {{
  kubernetes cluster.local {{
    kubeconfig {kubeconfig}
  }}
}}
"""


def program(name):
    return fetched("kubernetes", "bin", name)


def container(script, **more):
    return {"name": "app", "image": BUSYBOX, "command": ["sh", "-c", script], **more}


def web_server(text):
    """A container that serves this text and its pod's name on port 8080, which its probes use too."""
    probe = {"httpGet": {"port": "http"}, "periodSeconds": 1, "timeoutSeconds": 10, "failureThreshold": 10}
    return container(f"trap exit TERM; echo {text} $HOSTNAME >/index.html; httpd -p 8080; sleep 86400 & wait",
                     ports=[{"name": "http", "containerPort": 8080}],
                     readinessProbe=probe, livenessProbe=probe)


def resource(kind, key, metadata=None, **fields):
    """`key` is NAMESPACE/NAME, or NAME."""
    namespace, _, name = key.rpartition("/")
    group = {"Deployment": "apps/", "EndpointSlice": "discovery.k8s.io/"}.get(kind, "")
    return {"apiVersion": f"{group}v1", "kind": kind, **fields,
            "metadata": {"name": name, **({"namespace": namespace} if namespace else {}), **(metadata or {})}}


def pod_spec(app, account="default", node=None, **more):
    return {"containers": [app], "serviceAccountName": account, "terminationGracePeriodSeconds": 10,
            "automountServiceAccountToken": False, **({"nodeName": node.name} if node else {}), **more}


def pod(key, app=None, metadata=None, **spec):
    return resource("Pod", key, metadata, spec=pod_spec(app or web_server("hello"), **spec))


def deployment(key, app, replicas=1, annotations=None, **spec):
    labels = {"app": key.split("/")[1]}
    template = {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod_spec(app, **spec)}
    return resource("Deployment", key,
                    spec={"replicas": replicas, "selector": {"matchLabels": labels}, "template": template})


def service(key, app=None, **spec):
    return resource("Service", key, spec={"selector": {"app": app or key.split("/")[1]},
                                          "ports": [{"port": 80, "targetPort": "http"}], **spec})


class Node:
    def __init__(self, site, host, number):
        self.site, self.host, self.name = site, host, host.name
        self.subnet = f"10.244.{number}.0/24"
        self.ipv6, self.subnet6 = f"fd77::{number}", f"fd44:0:0:{number}::/64"
        self.folder = Path(host.path("node"))
        # The first node has a bridge and masquerades like kubenet; the others route to each pod.
        self.plugin = {"type": "bridge", "isGateway": True, "hairpinMode": True} if number == 1 else {
            "type": "ptp"}
        self.proxy_mode = "nftables" if number == 1 else "iptables"
        self.enter = self.root = None

    def path(self, inside):
        return self.folder / inside.lstrip("/")

    def write(self, inside, content):
        self.path(inside).parent.mkdir(parents=True, exist_ok=True)
        self.path(inside).write_text(content if isinstance(content, str) else json.dumps(content))

    def make_files(self):
        for name in ("var/lib", "var/log", "usr/libexec", "etc"):
            self.path(name).mkdir(parents=True)
        for name in ("passwd", "group", "hosts", "ld.so.cache", "protocols", "services", "os-release"):
            shutil.copy(f"/etc/{name}", self.path("etc"))
        shutil.copytree("/etc/alternatives", self.path("etc/alternatives"), symlinks=True)
        self.path("opt/cni/bin").mkdir(parents=True)
        for name in ("bridge", "ptp", "host-local", "loopback", "portmap"):
            shutil.copy(f"/usr/lib/cni/{name}", self.path("opt/cni/bin"))
        self.write("etc/resolv.conf", "")
        self.write("etc/machine-id", os.urandom(16).hex())
        self.write("etc/containerd/config.toml", CONTAINERD)
        addresses = {"type": "host-local", "ranges": [[{"subnet": self.subnet}], [{"subnet": self.subnet6}]],
                     "routes": [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}]}
        plugins = [{**self.plugin, "ipam": addresses},
                   {"type": "portmap", "capabilities": {"portMappings": True}}]
        self.write("etc/cni/net.d/10-pods.conflist",
                   {"cniVersion": "1.0.0", "name": "pods", "plugins": plugins})
        self.write("etc/kubelet.json", KUBELET)

    def start_runtime(self):
        cgroups = make_cgroups(f"{self.host.namespace}-kubelet")
        paths = list(cgroups.values())
        self.site.callback(remove_cgroups, paths)
        if "" not in cgroups:  # the DaemonSet's BPF programs must not attach to the machine's root
            paths.append(Path(cgroup_root(), f"{self.host.namespace}-kubelet"))
            paths[-1].mkdir()
        joins = [word for path in paths for word in in_cgroup(str(path))]
        holder = Daemon([
            *joins, "nsenter", f"--net=/run/netns/{self.host.namespace}", "unshare", "--mount", "--pid",
            "--cgroup", "--uts", "--fork", "--kill-child", "--mount-proc", "sh", "-c", NODE_SANDBOX,
            str(self.folder), *filter(None, cgroups)], self.host.path("node.log"))
        self.site.callback(holder.stop, signal.SIGKILL)
        holder.read_ready_line()
        if "" in cgroups:
            joins = in_cgroup(str(cgroups[""] / "daemon"))
        self.root = f"/proc/{child_of(holder.pid)}/root"
        docker = os.path.join(ROOT, "build", "docker", "bookworm", "usr")
        self.enter = [
            *joins, "nsenter", f"--target={child_of(holder.pid)}", "--net", "--mount", "--pid", "--cgroup",
            "--uts", "env", "-i", f"PATH=/usr/sbin:/usr/bin:{docker}/sbin:{docker}/bin"]
        self.site.spawn([*self.enter, "containerd"], self.host.path("containerd.log"))
        becomes("containerd", lambda: run([*self.enter, "ctr", "version"], 60, check=False)[0], 0)

    def import_image(self, path):
        run([*self.enter, "ctr", "--namespace=k8s.io", "images", "import", str(path)], timeout=300)

    def start_kubelet(self):
        common = [f"--kubeconfig={self.site.kubeconfig}", f"--hostname-override={self.name}"]
        self.site.spawn([*self.enter, program("kubelet"), *common, "--config=/etc/kubelet.json",
                         f"--node-ip={self.host.address},{self.ipv6}"], self.host.path("kubelet.log"))
        self.site.spawn([
            *self.enter,
            program("kube-proxy"), *common, f"--proxy-mode={self.proxy_mode}", "--oom-score-adj=0",
            "--cluster-cidr=10.244.0.0/16,fd44::/48", "--iptables-localhost-nodeports=false",
            "--conntrack-max-per-core=0", f"--masquerade-all={self.plugin['type'] == 'bridge'}"],
                        self.host.path("kube-proxy.log"))

    def pids(self, name):
        """Of this node's processes with that name, as the test sees them."""
        network = os.stat(f"/run/netns/{self.host.namespace}").st_ino
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "comm").read_text() == f"{name}\n" and (process /
                                                                      "ns/net").stat().st_ino == network:
                    found.append(int(process.name))
        return sorted(found)


class Site(contextlib.ExitStack):
    """Moves the calling thread into the first host's network."""

    def __init__(self, build, nodes, spare_hosts=0):
        super().__init__()
        self.build = build
        self.network = self.enter_context(Network("k8s", 1 + nodes + spare_hosts))
        self.folder = Path(self.network.folder)
        self.programs = Programs(build)
        self.server = MeshHost(self.network.hosts[0], self.programs)
        self.nodes = [
            Node(self, host, number) for number, host in enumerate(self.network.hosts[1:1 + nodes], 1)]
        self.url = f"https://{self.server.host.address}:6443"
        self.kubeconfig = self.folder / "kubeconfig"
        self.ca_file = self.folder / "certificates" / "apiserver.crt"
        self.api_server = None
        self.server.host.enter()

    def spawn(self, command, log):
        started = Daemon(["sh", "-c", 'exec "$@" >&2', "-", *map(str, command)], log)
        self.callback(started.stop, signal.SIGKILL)
        return started

    def start(self, name, *flags):
        return self.spawn([program(name), *flags], self.server.host.path(f"{name}.log"))

    def start_api_server(self):
        key = self.folder / "accounts.key"
        self.api_server = self.start(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={self.ca_file.parent}",
            f"--token-auth-file={self.folder}/tokens", "--authorization-mode=RBAC", "--allow-privileged",
            f"--advertise-address={self.server.host.address}",
            "--service-cluster-ip-range=10.96.0.0/16,fd96::/112",
            f"--service-account-issuer={self.url}", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}", "--kubelet-preferred-address-types=InternalIP")
        wait_until("the API server", lambda: self.kubectl("get", "--raw=/readyz", check=False) == "ok", 180,
                   1)

    def start_control_plane(self):
        token = os.urandom(16).hex()
        (self.folder / "tokens").write_text(f"{token},admin,admin,system:masters\n")
        run(["openssl", "genrsa", "-out", f"{self.folder}/accounts.key"], timeout=60)
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": self.url, "insecure-skip-tls-verify": True}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        self.start("etcd", f"--data-dir={self.folder}/etcd", "--unsafe-no-fsync")
        self.start_api_server()
        common = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        self.scheduler = self.start("kube-scheduler", *common)
        self.start("kube-controller-manager", *common, f"--root-ca-file={self.ca_file}",
                   "--node-monitor-grace-period=1h",
                   f"--service-account-private-key-file={self.folder}/accounts.key",
                   f"--flex-volume-plugin-dir={self.folder}/volumes")
        (self.folder / "Corefile").write_text(COREFILE.format(kubeconfig=self.kubeconfig))
        self.start("coredns", "-conf", self.folder / "Corefile")
        ports = [{"name": name.lower(), "protocol": name} for name in ("UDP", "TCP")]
        self.apply(
            resource("Service", "kube-system/kube-dns",
                     spec={"clusterIP": CLUSTER_DNS, "ports": [{**port, "port": 53} for port in ports]}),
            resource("EndpointSlice", "kube-system/kube-dns",
                     {"labels": {"kubernetes.io/service-name": "kube-dns"}}, addressType="IPv4",
                     endpoints=[{"addresses": [self.server.host.address]}], ports=[{**port, "port": 5353}
                                                                                   for port in ports]))

    def start_nodes(self):
        applets = {
            f"bin/{name}": Link("busybox")
            for name in ("sh", "httpd", "wget", "nc", "sleep", "echo", "cat", "timeout")}
        write_image(self.folder / "busybox.tar", BUSYBOX, ARCH,
                    {**applets, "bin/busybox": Path(shutil.which("busybox")).read_bytes()},
                    {"Entrypoint": ["sleep", "86400"], "Env": ["PATH=/bin"]})
        for node in self.nodes:
            for host in self.network.hosts:
                if host is not node.host:
                    host.run(["ip", "route", "add", node.subnet, "via", node.host.address])
            node.host.run(["ip", "address", "add", f"{node.ipv6}/64", "dev", "eth0", "nodad"])
            for other in self.nodes:
                if other is not node:
                    node.host.run(["ip", "route", "add", other.subnet6, "via", other.ipv6])
            node.start_runtime()
            node.import_image(self.folder / "busybox.tar")
            node.start_kubelet()

    def start_all(self):
        self.server.be_first()
        self.start_control_plane()
        for node in self.nodes:
            node.make_files()
        self.start_nodes()
        becomes("the nodes", lambda: len(self.get("nodes")["items"]), len(self.nodes))

    def import_program(self, name, path):
        """Gives the nodes an image with one program of this machine."""
        libraries = needed_libraries([path], [LIBRARIES])
        loaders = {
            f"{folder}/{file}": Link(f"/usr/lib/{file}") for file in libraries if file.startswith("ld-")
            for folder in ("lib", "lib64")}
        files = {f"usr/lib/{file}": source.read_bytes() for file, source in libraries.items()}
        write_image(self.folder / "program.tar", name, ARCH,
                    {**files, **loaders, f"bin/{path.name}": path.read_bytes()}, {"Env": ["PATH=/bin"]})
        for node in self.nodes:
            node.import_image(self.folder / "program.tar")

    def import_mesh_image(self, tag):
        """Returns its name. MESH_IMAGE_FILE can name an image of packaging/release to use instead."""
        path = os.environ.get("MESH_IMAGE_FILE")
        if not path:
            tree, path = self.folder / "tree", self.folder / "meshd.tar"
            for folder, source in (("bin", self.programs.meshctl), ("sbin", self.programs.meshd),
                                   ("sbin", self.programs.netns)):
                (tree / "usr" / folder).mkdir(parents=True, exist_ok=True)
                run(["strip", "--strip-debug", "-o",
                     str(tree / "usr" / folder / Path(source).name), source], timeout=120)
            gcc_libraries = Path(run(["g++", "-print-file-name=libstdc++.so"])[1].strip()).resolve().parent
            run([
                PYTHON, "-B", f"{ROOT}/packaging/image/build.py",
                str(tree),
                fetched("image"), ARCH, tag,
                str(path), f"--libraries={gcc_libraries}", f"--libraries={LIBRARIES}"], timeout=300)
        for node in self.nodes:
            node.import_image(path)
        return json.loads(run(["tar", "-xOf", str(path), "manifest.json"], timeout=60)[1])[0]["RepoTags"][0]

    def install_mesh(self, services="*"):
        """Follows the guide, and returns the manifest."""
        self.kubectl("create", "clusterrolebinding", "issuer-discovery", "--group=system:unauthenticated",
                     "--clusterrole=system:service-account-issuer-discovery")
        token = self.folder / "join-token"
        token.write_text(
            self.server.ctl("kubernetes", "trust", "test", "--issuer", self.url, "--ca-file",
                            str(self.ca_file), "--services", services))
        manifest = self.server.ctl("kubernetes", "manifest", "--image", self.import_mesh_image("test"),
                                   "--token-file", str(token), "--service", "shop/web=web", "--startup-taint")
        self.kubectl("apply", "-f", "-", stdin=manifest)
        self.await_rollout("meshd/daemonset/meshd")
        return manifest

    def kubectl(self, *words, check=True, stdin=""):
        options = [f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.folder}/cache"]
        done = subprocess.run([program("kubectl"), *options, *words], input=stdin, capture_output=True,
                              text=True, timeout=900, env={}, check=False)
        if check and done.returncode != 0:
            raise Failed(f"kubectl {' '.join(words)} exited with {done.returncode}: {done.stderr}")
        return done.stdout

    def apply(self, *objects):
        self.kubectl("apply", "-f", "-",
                     stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def add_namespace(self, name, accounts=(), enabled=True):
        self.apply(resource("Namespace", name, {"labels": {"mesh.enabled": "true"} if enabled else {}}),
                   *(resource("ServiceAccount", f"{name}/{account}") for account in accounts))
        becomes("its default account", lambda: "default" in self.kubectl("get", "sa", "-n", name), True)

    def get(self, kind, key="", *flags):
        """`key` is NAMESPACE/NAME, or NAMESPACE/ for a list."""
        namespace, _, name = key.rpartition("/")
        return json.loads(
            self.kubectl("get", kind, *filter(None, [name]), "-n", namespace or "default", "-o", "json",
                         *flags))

    def await_rollout(self, key):
        namespace, name = key.split("/", 1)
        self.kubectl("rollout", "status", "-n", namespace, name, "--timeout=240s")

    def await_pods(self, namespace, *selection):
        self.kubectl("wait", "-n", namespace, "--for=condition=Ready", "--timeout=600s", "pod", *selection)

    def inside(self, key):
        """The prefix of a command of this machine that runs in the pod's network namespace."""
        found = self.get("pod", key)
        node = next(node for node in self.nodes if node.name == found["spec"]["nodeName"])
        for path in node.path("var/lib/cni/results").glob("pods-*"):
            text = path.read_text()
            if found["metadata"]["uid"] in text:
                name = Path(json.loads(text)["result"]["interfaces"][-1]["sandbox"]).name
                return ["nsenter", f"--net={node.root}/run/netns/{name}"]
        raise Failed(f"{key} has no network")
