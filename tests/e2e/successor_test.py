#!/usr/bin/env python3
"""A daemon that is started anew under load: sockets and open connections go to the next process, and nobody notices. This test is
the service manager; scripts/nspawn has the same with systemd.

    successor_test.py BUILD-FOLDER [--rounds N]
"""

import argparse
import os
import signal
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import PYTHON, expect, wait_until  # noqa: E402
from hosts import Load, failures_text  # noqa: E402
from manager import Manager  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

WEB_PORT = 8080
# Who waited for the next process comes all at once.
WEB = """
import http.server, sys
class Web(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "4")
        self.end_headers()
        self.wfile.write(b"web\\n")
    def log_message(self, *_): pass
class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1024
Server(("127.0.0.1", int(sys.argv[1])), Web).serve_forever()
"""
HERE = os.path.dirname(os.path.abspath(__file__))
TALK = {"grpc": (7001, "grpc"), "websocket": (7003, "http")}  # port and protocol


class Successors:
    def __init__(self, network, programs, rounds):
        self.rounds = rounds
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]
        self.managers = {host: Manager(host) for host in self.hosts}

    def steps(self):
        return [self.mesh, self.successors, self.other_settings, self.without_steer, self.ordinary_end]

    def mesh(self):
        self.a.start_steer()
        self.b.start_steer()
        self.a.init(default="allow")
        self.a.start_daemon("server")
        leads = wait_until("a leader", lambda: self.a.ctl_json("cluster", "status")["Leader"], 20)
        self.b.join(self.a.ctl("token", "join").strip())
        services = {"web": (WEB_PORT, "tcp"), "site": (WEB_PORT, "http"), **TALK}
        self.b.add_service_file("web", "services:\n" + "".join(f"  - {{name: {name}, port: {port}, protocol: {protocol}}}\n" for name, (port, protocol) in services.items()))
        self.b.host.start([sys.executable, "-c", WEB, str(WEB_PORT)], "web")
        for kind, (port, _) in TALK.items():
            self.b.host.start([PYTHON, os.path.join(HERE, f"{kind}_calls.py"), "serve", str(port)], kind)
        self.b.add_service_file("settings", "limits: {proxy_threads: 2}\n")
        self.b.start_daemon("agent")
        self.url = f"http://web.mesh:{WEB_PORT}/"
        wait_until("web answers", lambda: self.a.curl(self.url, check=False)[1] == "web\n", 30)
        return f"leader {leads}; web of {self.b.name} answers on {self.a.name}"

    def successors(self):
        kinds = {"short": ("--rate", "50", "--per-connection", "1"), "long": ("--rate", "50", "--threads", "4", "--per-connection", "1000000")}
        urls = {"": self.url, " HTTP": self.url.replace("web", "site")}  # opaque, and request by request
        loads = {kind + name: Load(self.a.host, (kind + name).replace(" ", "-"), ("http", url, *words)) for kind, words in kinds.items() for name, url in urls.items()}
        for kind, scheme in {"grpc": "", "websocket": "ws://"}.items():
            wait_until(f"{kind} has a name", lambda kind=kind: self.a.dig(f"{kind}.mesh"), 10)
            loads[kind] = Load(self.a.host, kind, (kind, f"{scheme}{kind}.mesh:{TALK[kind][0]}"))
        for _ in range(self.rounds):
            for host in self.hosts:
                self.managers[host].replace()
                for url in urls.values():  # one host after the other, as anybody would
                    self.a.curl(url, "-m", "20")
                time.sleep(0.5)
        told = []
        for name, load in loads.items():
            result = load.stop()
            expect(result["failed"] == 0 and result["requests"] > 40, f"{result['failed']} of {result['requests']} requests on {name} connections: {failures_text(result)}; {self.refusals()}")
            told.append(f"{result['requests']} requests on {name} connections, longest pause {result['gap_seconds']:.2f} s")
        return f"each daemon replaced {self.rounds} times, none failed: {'; '.join(told)}"

    def other_settings(self):
        self.b.add_service_file("settings", "node: renamed\nlimits: {proxy_threads: 1}\nservices: [{name: later, port: 9000}]\n")
        self.managers[self.b].replace()
        wait_until("the node still writes to the catalog", lambda: self.a.dig("later.mesh"), 30)
        self.b.daemon.await_log("keeps the name that it joined with")
        listeners = self.b.host.run(["ss", "-Hltn", "sport", "=", ":8303"])[1].splitlines()
        expect(len(listeners) == 1, f"one worker, and at the mesh port: {listeners}")
        return "with fewer workers no socket is left that nobody serves; with another host name the node keeps its own"

    def refusals(self):
        return " | ".join(line for host in self.hosts for line in host.daemon.log_text().splitlines() if "connection refused" in line or "connection closed" in line)

    def without_steer(self):
        """What meshd-steer gave once serves the next process, too: it answers DNS before it has heard of the helper."""
        self.a.steer.stop()
        waiting = []
        self.managers[self.a].replace(meanwhile=lambda: waiting.extend(self.a.host.start(["dig", "+tries=1", "+time=15", "@127.128.0.53", "web.mesh"], f"dig-{i}") for i in range(3)))
        for question in waiting:
            answer = question.process.communicate(timeout=20)[0].decode()
            expect("status: NOERROR" in answer, f"asked while no process ran: {answer}")
        self.a.curl(self.url)
        return f"{self.a.name}'s next process answers steered questions while meshd-steer is away, also those that waited for it"

    def ordinary_end(self):
        """SIGTERM alone leaves nothing to anybody."""
        expect(self.b.daemon.stop(signal.SIGTERM, 40) == 0, "the agent did not end in order")
        wait_until("it has left nothing", lambda: not self.managers[self.b].kept, 5)
        return "SIGTERM drains and leaves nothing"


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("build")
parser.add_argument("--rounds", type=int, default=4)
options = parser.parse_args()
run_steps("next", 2, lambda network, programs: Successors(network, programs, options.rounds))
