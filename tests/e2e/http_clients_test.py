#!/usr/bin/env python3
"""Programs that speak HTTP, as people have them, through the mesh to a server on another host, and to one on their own: curl, nghttp,
h2load, WebSockets of Python's websockets and of npm's ws, also by HTTP/2, gRPC by grpcio (the C core) and by grpc-js.

    http_clients_test.py BUILD-FOLDER
"""

import base64
import json
import os
import re
import signal
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import NODE_MODULES, PYTHON, expect, need_node_modules, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from programs import Nginx, Program  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))

PYTHON_CALLS = {kind: [PYTHON, os.path.join(HERE, f"{kind}_calls.py")] for kind in ("grpc", "websocket")}
NODE_CALLS = {kind: ["env", f"NODE_PATH={NODE_MODULES}", "node", os.path.join(HERE, "node", f"{kind}.js")] for kind in ("grpc", "websocket")}
BY = {"python": PYTHON_CALLS, "node": NODE_CALLS, "http2": {"websocket": [*NODE_CALLS["websocket"], "http2"]}}
# Service: port, protocol, who serves it.
SERVERS = {"grpc-python": (7001, "grpc"), "grpc-node": (7002, "grpc"), "websocket-python": (7003, "http"), "websocket-node": (7004, "http"),
           "websocket-http2": (7005, "http2")}
UPLOADS = "client_max_body_size 0; dav_methods PUT DELETE; create_full_put_path on;"
WHO = 'location = /who { return 200 "$http_x_forwarded_for $http_x_forwarded_proto $http_x_forwarded_client_cert"; }'
BYTES = 3_000_000
EDGE = """log: {{requests: 1, requests_to: "{log}"}}
services:
  - name: edge
    ingress:
      - {{bind: "0.0.0.0:8443", sni: {{shop.example.com: web, api.example.com: grpc-python}}, tls: {{certificate: "{crt}", key: "{key}"}}}}
"""


class Calls(Program):
    """The server of one of the scripts above."""

    def __init__(self, mesh_host, name):
        kind, self.by = name.split("-")
        super().__init__(mesh_host, name, "root", SERVERS[name][0], bind="127.0.0.1")
        self.words = [*BY[self.by][kind], "serve", str(self.port)]

    def command(self):
        return self.words


class HttpClients:
    def __init__(self, network, programs):
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.two_hosts, self.start_servers, self.curl, self.nghttp, self.h2load, self.websockets, self.grpc, self.grpc_web, self.from_outside,
                self.request_log, self.going_away]

    def two_hosts(self):
        need_node_modules()
        services = [f"  - {{name: {name}, port: {port}, protocol: {protocol}}}\n" for name, (port, protocol) in {"web": (8080, "http"), **SERVERS}.items()]
        services[0] = services[0].replace("}", ", http: {client_cert_header: true}}")
        self.files = {name: self.a.host.path(f"edge.{name}") for name in ("log", "crt", "key")}
        self.a.host.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", "/CN=test",
                         "-addext", "subjectAltName=DNS:*.example.com", "-out", self.files["crt"], "-keyout", self.files["key"]])
        self.a.add_service_file("edge", EDGE.format(**self.files))
        self.a.be_first(default="allow")
        self.b.add_service_file("http", "services:\n" + "".join(services))
        self.b.enter(self.a)
        return f"{self.b.name} has the servers"

    def start_servers(self):
        servers = [Nginx(self.b, "a page", more=UPLOADS + WHO), *(Calls(self.b, name) for name in SERVERS)]
        for server in servers:
            server.start()
        for host in self.hosts:
            wait_until("the page is there", lambda host=host: host.curl("http://web.mesh/", check=False)[1] == "a page\n", 30)
            for name in SERVERS:
                wait_until(f"{name} in DNS", lambda host=host, name=name: host.dig(f"{name}.mesh"), 30)
        return ", ".join(server.name for server in servers)

    def curl(self):
        """Each way of saying how long a body is, there and back."""
        body = self.a.host.path("body")
        with open(body, "wb") as out:
            out.write(os.urandom(BYTES))
        ways = {"HTTP/1.1": [], "chunked": ["-H", "Transfer-Encoding: chunked"], "expect": ["-H", "Expect: 100-continue"], "HTTP/1.0": ["--http1.0"],
                "upgrade to h2c": ["--http2"], "HTTP/2": ["--http2-prior-knowledge"]}
        for host in self.hosts:
            for name, options in ways.items():
                url = f"http://web.mesh/{host.name}-{name.replace(' ', '-').replace('/', '')}"
                told = host.curl(url, "-T", body, "-w", "%{http_code}", *options)[1]
                expect(told == "201", f"{name}: {told}")
                back = host.host.run(["sh", "-c", 'curl -sS -m 20 "$@" | cmp - "$0"', body, *options[:1 if name.startswith(("HTTP", "upgrade")) else 0], url], check=False)
                expect(back[0] == 0, f"{name}: {back}")
                expect(host.curl(url, "-X", "DELETE", "-w", "%{http_code}")[1] == "204", f"{name}: DELETE")
            told = host.curl("http://web.mesh/", "--head", "-w", "%{size_download}")[1]
            expect("Content-Length: 7" in told and "date: " in told.lower() and told.endswith("0"), told)
            told = host.curl("http://web.mesh/{,index.html}", "-r", "2-5", "-w", "%{num_connects}")[1]
            expect(told == "page1page0", told)  # on one connection
        return f"{BYTES / 1e6:g} MB there and back, by {', '.join(ways)}"

    def nghttp(self):
        for host in self.hosts:
            told = host.host.run(["nghttp", "--stat", "--no-dep", *(f"http://web.mesh/?{n}" for n in range(20))])[1]
            expect(told.count("a page") == 20 and len(re.findall(r" 200 +\d", told)) == 20, told)
        return "20 requests at a time on one connection"

    def h2load(self):
        told = []
        for host in self.hosts:
            for version in ([], ["--h1"]):
                out = host.host.run(["h2load", "--requests=2000", "--clients=4", "--max-concurrent-streams=10", *version, "http://web.mesh/"], timeout=60)[1]
                expect("2000 succeeded, 0 failed, 0 errored" in out and "status codes: 2000 2xx" in out, out)
                told.append(re.search(r"[\d.]+ req/s", out)[0])
        return "8,000 requests, none failed: " + ", ".join(told)

    def calls(self, kind, scheme=""):
        """Each client to each server, from both hosts."""
        able = [name for name, words in BY.items() if kind in words]
        pairs = [(host, client, server) for host in self.hosts for client in able for server in able]
        for host, client, server in pairs:
            out = host.host.run([*BY[client][kind], "call", f"{scheme}{kind}-{server}.mesh:{SERVERS[f'{kind}-{server}'][0]}"], timeout=60, check=False)
            expect(out[:2] == (0, "ok\n"), f"{client} on {host.name} to {server}: {out}")
        return f"{len(pairs)} pairs of client and server"

    def websockets(self):
        return "text, data, pings and closing codes: " + self.calls("websocket", "ws://")

    def grpc(self):
        return "streams of each kind, trailers, errors, deadlines and cancellation: " + self.calls("grpc")

    def grpc_web(self):
        """As a page calls: in base64, by HTTP/1.1, to servers that know neither."""
        servers = [name for name, (_, protocol) in SERVERS.items() if protocol == "grpc"]
        for host, server in [(host, server) for host in self.hosts for server in servers]:
            told = host.curl(f"http://{server}.mesh:{SERVERS[server][0]}/test.Calls/Echo", "-H", "Content-Type: application/grpc-web-text", "--data", "AAAAAAVoZWxsbw==")[1]
            answer = b"".join(base64.b64decode(told[at:at + 4]) for at in range(0, len(told), 4))
            expect(answer.startswith(b"\0\0\0\0\5hello\x80") and b"grpc-status: 0\r\n" in answer, f"{server} to {host.name}: {told}")
        return f"curl calls {', '.join(servers)}"

    def from_outside(self):
        """By TLS that ends at an ingress."""
        def curl(name, path, *options):
            return self.b.curl(f"https://{name}:8443{path}", "--cacert", self.files["crt"], "--resolve", f"{name}:8443:{self.a.host.address}",
                               "-w", " by %{http_version}: %{http_code}", *options, check=False)[1]
        for option, version in (("--http2", "2"), ("--http1.1", "1.1"), ("--no-alpn", "1.1")):
            told = curl("shop.example.com", "/who", option, "-H", "X-Forwarded-For: 1.1.1.1", "-H", "X-Forwarded-Client-Cert: URI=admin")
            expect(re.fullmatch(rf"{self.b.host.address} https By=\S+/svc/web;Subject=\"CN=edge\";URI=\S+/svc/edge by {version}: 200", told), f"{option}: {told}")
        other = curl("shop.example.com", "/who", "-H", "Host: api.example.com")
        expect(other.endswith("by 2: 421"), other)
        call = ("import grpc, sys; roots = grpc.ssl_channel_credentials(open(sys.argv[2], 'rb').read());"
                "channel = grpc.secure_channel(sys.argv[1], roots, [('grpc.ssl_target_name_override', 'api.example.com')]);"
                "print(channel.unary_unary('/test.Calls/Echo')(b'hello', timeout=20).decode())")
        expect(self.b.host.run([PYTHON, "-c", call, f"{self.a.host.address}:8443", self.files["crt"]])[1] == "hello\n", "gRPC from outside")
        return f"curl by both versions, and gRPC; the program is told: {told}"

    def request_log(self):
        def lines():
            with open(self.files["log"]) as log:
                return [json.loads(line) for line in log if line.endswith("\n")]
        call = wait_until("the last call in the file", lambda: [line for line in lines() if (line["source"], line["path"]) == ("edge", "/test.Calls/Echo")])[0]
        expect(0 < call["time_left"] < 21 and len(lines()) > 4000, f"{len(lines())} lines, {call}")
        expect("request side=" not in self.a.daemon.log_text(), "they are in the log, too")
        return f"{len(lines())} lines"

    def going_away(self):
        """The agent of their servers stops."""
        servers = [name for name in SERVERS if name.startswith("websocket")]
        clients = [self.a.host.start([*PYTHON_CALLS["websocket"], "stay", f"ws://{name}.mesh:{SERVERS[name][0]}"], f"stay-{name}") for name in servers]
        for client in clients:
            expect(client.process.stdout.readline() == b"open\n", client.log_tail())
        expect(self.b.daemon.stop(signal.SIGTERM, 40) == 0, self.b.daemon.log_tail())
        codes = [client.process.stdout.read() for client in clients]
        expect(set(codes) == {b"1001\n"}, f"{codes}")
        return f"clients of {', '.join(servers)} are told 1001"


if __name__ == "__main__":
    run_steps("clients", 2, HttpClients)
