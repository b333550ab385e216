#!/usr/bin/env python3
"""With default settings, one external address disturbs neither other clients nor the mesh.

usage: client_isolation_test.py BUILD [STEP...]

Needs root. The hosts are a gateway with an application, an agent with another, the greedy client and an
ordinary one. To keep the test small, each daemon has one worker, and the gateway's descriptors allow 3,072
connections. Each step waits until the greedy client has reached a limit, and then calls on every path.
"""

import json
import re
import sys
from pathlib import Path

from harness import expect, wait_until
from mesh import MeshHost, run_steps

# Reads each request's body. GET /N returns N bytes, and /busy the number of requests in progress.
APPLICATION = """
import asyncio, re, resource
resource.setrlimit(resource.RLIMIT_NOFILE, (8192, 8192))
busy = 0
async def serve(reader, writer):
    global busy
    busy += 1
    try:
        head = await reader.readuntil(b"\\r\\n\\r\\n")
        if b"chunked" in head:
            await reader.readuntil(b"0\\r\\n\\r\\n")
        left = int((re.findall(rb"(?i)content-length: (\\d+)", head) or [0])[0])
        while left and (data := await reader.read(min(left, 1 << 20))):
            left -= len(data)
        path = head.split()[1][1:]
        left = busy if path == b"busy" else int(path or 2)
        writer.write(b"HTTP/1.1 200 OK\\r\\nConnection: close\\r\\nContent-Length: %d\\r\\n\\r\\n" % left)
        while left:
            writer.write(bytes(min(left, 65536)))
            left -= min(left, 65536)
            await writer.drain()
    except (OSError, EOFError):
        pass
    busy -= 1
    writer.close()
async def main():
    await (await asyncio.start_server(serve, "127.0.0.1", 9001, backlog=4096)).serve_forever()
asyncio.run(main())
"""
GREEDY_CLIENT = str(Path(__file__).with_name("greedy_client.py"))
NEAR, FAR, FAR_TLS = 8000, 8001, 8443
SHARED_CONNECTIONS = 1024  # of a worker to an application
LARGE = 2_000_000
MIB = 1 << 20


class ClientIsolation:
    def __init__(self, network, programs):
        self.hosts = [MeshHost(host, programs) for host in network.hosts[:2]]
        self.gateway, self.agent = self.hosts
        self.greedy, self.ordinary = network.hosts[2:]
        self.upload = Path(self.ordinary.path("upload"))

    def steps(self):
        steps = [self.idle_connections, self.slow_headers, self.silent_handshakes, self.abandoned_handshakes,
                 self.slow_bodies_here, self.slow_bodies_elsewhere, self.http2_streams, self.slow_reads_here,
                 self.slow_reads_elsewhere, self.huge_bodies]
        return [self.start] + [step for step in steps if step.__name__ in sys.argv[2:] or not sys.argv[2:]]

    def start(self):
        self.upload.write_bytes(bytes(LARGE))
        tls = {"certificate": self.gateway.host.path("shop.crt"), "key": self.gateway.host.path("shop.key")}
        self.gateway.host.run(["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", "/CN=shop",
                               "-pkeyopt", "ec_paramgen_curve:P-256", "-out", tls["certificate"],
                               "-keyout", tls["key"]])
        self.gateway.add_service_file("edge", json.dumps({"services": [{"name": "edge", "ingress": [
            {"bind": f"0.0.0.0:{NEAR}", "service": "near"},
            {"bind": f"0.0.0.0:{FAR}", "service": "far"},
            {"bind": f"0.0.0.0:{FAR_TLS}", "service": "far", "tls": tls}]}]}))
        for host, name in zip(self.hosts, ("near", "far")):
            host.add_service_file(name, json.dumps({"limits": {"proxy_threads": 1}, "services": [
                {"name": name, "port": 9001, "protocol": "http"}]}))
            host.host.start([sys.executable, "-c", APPLICATION], name)
        # Small socket buffers, in these namespaces only, make slow readers fill the proxy's buffers sooner.
        for host in (self.gateway.host, self.agent.host, self.greedy):
            host.run(["sh", "-c", "cd /proc/sys/net/ipv4 && echo 4096 16384 65536 | tee tcp_rmem tcp_wmem"])
        self.gateway.be_first("allow", through=["prlimit", "--nofile=8192"])
        self.agent.enter(self.gateway)
        for host in self.hosts:
            for name in ("near", "far"):
                wait_until(name, lambda: host.curl(f"http://{name}.mesh/", check=False)[0] == 0, 60, 0.1)
        self.call_all()

    def call(self, host, url, *options):
        report = "%{size_download}%{stderr}%header{x-meshd-reason}"
        command = ["curl", "-sSkf", "-m", "60", "-o", "/dev/null", "-w", report, *options, url]
        return int(host.run(command, timeout=70)[1])

    def call_all(self):
        address = self.gateway.host.address
        paths = [(self.ordinary, f"http://{address}:{NEAR}"), (self.ordinary, f"http://{address}:{FAR}"),
                 (self.ordinary, f"https://{address}:{FAR_TLS}"), (self.gateway.host, "http://near.mesh"),
                 (self.gateway.host, "http://far.mesh"), (self.agent.host, "http://near.mesh")]
        for host, url in paths:
            # The application sends no 100 Continue, so the first upload pauses for a second before its body.
            pause = [] if (host, url) == paths[0] else ["-H", "Expect:"]
            self.call(host, url, "--http1.1", *pause, "--data-binary", f"@{self.upload}")
            size = self.call(host, f"{url}/{LARGE}", "--http2-prior-knowledge", "--limit-rate", "20M")
            expect(size == LARGE, f"{url} returned {size} bytes")

    def metric(self, host, name, label=""):
        text = host.http.call("GET", "/v1/agent/metrics?format=prometheus", timeout=60)[2].decode()
        return sum(map(float, re.findall(rf"^{name}\b[^ ]*{label}[^ ]* (\S+)$", text, re.M)))

    def overloaded(self):
        return self.metric(self.gateway, "meshd_proxy_closed_total", "OVERLOADED")

    def busy(self, host):
        return self.call(host.host, "http://127.0.0.1:9001/busy") - 1

    def endure(self, behavior, port, connections, saturated):
        greedy = self.greedy.start([sys.executable, GREEDY_CLIENT, behavior, self.gateway.host.address,
                                    str(port), str(connections)], behavior)
        try:
            greedy.process.stdout.readline()
            wait_until(f"{behavior} reaches a limit", saturated, 120, 0.2)
            self.call_all()
            expect(greedy.process.poll() is None, f"the greedy client ended: {greedy.log_tail()}")
        finally:
            greedy.process.kill()
            greedy.process.wait()
        wait_until("the gateway releases the connections",
                   lambda: self.metric(self.gateway, "meshd_proxy_open_connections") < 100, 120, 0.2)
        wait_until("the applications are idle", lambda: not any(map(self.busy, self.hosts)), 120, 0.2)

    def until_rejected(self, behavior, port):
        before = self.overloaded()
        self.endure(behavior, port, 3200, lambda: self.overloaded() > before)

    def idle_connections(self):
        self.until_rejected("idle", NEAR)

    def slow_headers(self):
        self.until_rejected("slow-headers", NEAR)

    def silent_handshakes(self):
        self.until_rejected("idle", FAR_TLS)

    def abandoned_handshakes(self):
        self.until_rejected("handshakes", FAR_TLS)

    def slow_bodies_here(self):
        self.endure("slow-body", NEAR, 1600, lambda: self.busy(self.gateway) > SHARED_CONNECTIONS + 64)

    def slow_bodies_elsewhere(self):
        self.endure("slow-body", FAR, 1600, lambda: self.busy(self.agent) > SHARED_CONNECTIONS + 64)

    def http2_streams(self):
        def limited():
            return self.metric(self.gateway, "meshd_proxy_client_limited_total", "HostConnections")
        before = limited()
        self.endure("streams", FAR, 40,
                    lambda: limited() > before and self.busy(self.agent) > SHARED_CONNECTIONS)

    def slow_reads_here(self):
        self.endure("slow-read", NEAR, 1300,
                    lambda: self.metric(self.gateway, "meshd_proxy_queued_bytes") > 64 * MIB)

    def slow_reads_elsewhere(self):
        def filled():
            return self.metric(self.agent, "meshd_proxy_received_bytes_total")
        before = filled()
        self.endure("slow-read", FAR, 600, lambda: filled() > before + 96 * MIB)

    def huge_bodies(self):
        def sent():
            return self.metric(self.gateway, "meshd_proxy_sent_bytes_total")
        before = sent()
        self.endure("huge-body", FAR, 32, lambda: sent() > before + 64 * MIB)


run_steps("isolation", 4, ClientIsolation, independent=True)
