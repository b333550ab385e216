#!/usr/bin/env python3
"""Traces of HTTP requests between two hosts, read by OpenTelemetry's own decoder.

    traces_test.py BUILD-FOLDER
"""

import json
import os
import signal
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import PYTHON, expect, wait_until  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402
from otlp import Collector  # noqa: E402

# Answers with the headers that it got; /fails with 503.
PROGRAM = """
import http.server, json, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        text = json.dumps({name.lower(): value for name, value in self.headers.items()}).encode()
        self.send_response(503 if self.path == "/fails" else 200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""

# Prometheus's own strict reader of OpenMetrics.
EXEMPLARS = """
import urllib.request
from prometheus_client.openmetrics.parser import text_string_to_metric_families as read
page = urllib.request.Request("http://127.0.0.1:8500/metrics", headers={"Accept": "application/openmetrics-text; version=1.0.0"})
for family in read(urllib.request.urlopen(page).read().decode()):
    for sample in family.samples:
        if sample.exemplar: print(family.name, sample.labels["destination"], sample.exemplar.labels["trace_id"])
"""

TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


class TracedMesh:
    def __init__(self, network, programs):
        self.hosts = self.a, self.b = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.start, self.untouched, self.between_hosts, self.exemplars, self.on_one_host, self.no_parent, self.failures, self.last_spans]

    def start(self):
        self.a.add_service_file("near", "services: [{name: near, port: 8001, protocol: http}]\n")
        self.b.add_service_file("api", "services: [{name: api, port: 8001, protocol: http}]\n")
        self.a.be_first("allow")
        self.b.enter(self.a)
        for host in self.hosts:
            host.host.start([sys.executable, "-c", PROGRAM, "8001"], "program")
        self.collectors = [Collector(host.host) for host in self.hosts]
        for service in ("api", "near"):
            wait_until(f"{service} answers", lambda service=service: self.ask(service), 30)
        return "api runs on the second host, near on the first"

    def ask(self, service, path="", **headers):
        """What the program was told; nothing without an answer of its."""
        words = [word for name, value in headers.items() for word in ("--header", f"{name.replace('_', '-')}: {value}")]
        told = self.a.curl(f"http://{service}.mesh/{path}", *words, check=False)[1]
        return json.loads(told) if told.startswith("{") else None

    def record(self, ratio):
        for host in self.hosts:
            host.add_service_file("traces", f'traces: {{to: "http://127.0.0.1:4318", ratio: {ratio}}}\n')
            host.reload()
        flag = "03" if ratio else "02"
        wait_until("both agents record", lambda: all((self.ask(service) or {}).get("traceparent", "").endswith(flag) for service in ("api", "near")), 10)

    def spans(self, trace, count):
        """The caller's first."""
        def found():
            spans = [span for collector in self.collectors for span in collector.spans() if span.trace == trace]
            return len(spans) >= count and spans
        spans = wait_until(f"{count} spans", found, 20, pause=0.2)
        expect(len(spans) == count, f"{spans}")
        return sorted(spans, key=lambda span: span.kind)

    def untouched(self):
        told = self.ask("api", traceparent="what", b3="0")
        expect(told["traceparent"] == "what" and told["b3"] == "0" and "tracestate" not in told, f"{told}")
        return "without `traces` headers pass as they are"

    def between_hosts(self):
        self.record(0)
        before = time.time_ns()
        told = self.ask("api", "a/b?secret=1", traceparent=f"00-{TRACE}-{PARENT}-01", tracestate="congo=t61rcWkgMzE",
                        b3=f"{TRACE}-{PARENT}-1", x_api_key="secret", user_agent="secret")
        client, server = self.spans(TRACE, 2)
        expect(told["traceparent"] == f"00-{TRACE}-{server.id}-01" and told["tracestate"] == "congo=t61rcWkgMzE", f"{told}")
        expect(told["b3"] == f"{TRACE}-{server.id}-1-{client.id}", f"{told}")
        expect((client.kind, client.parent, client.state) == ("CLIENT", PARENT, "congo=t61rcWkgMzE"), f"{client}")
        expect((server.kind, server.parent) == ("SERVER", client.id), f"{server}")
        expect(before < client.began <= client.ended < time.time_ns() and server.began <= server.ended, f"{client} {server}")
        caller = f"node/{self.a.name}"
        expect(client.resource == {"service.name": caller, "host.name": self.a.name}, f"{client}")
        expect(server.resource == {"service.name": "api", "host.name": self.b.name}, f"{server}")
        for span in client, server:
            expect(span.name == "GET" and not span.failed, f"{span}")
            expect("secret" not in repr(span), f"a span has the query or a header: {span}")
            expected = {"http.request.method": "GET", "http.response.status_code": "200", "server.address": "api.mesh", "server.port": "80",
                        "meshd.source": caller, "meshd.destination": "api", "meshd.instance": "api", "meshd.reason": "CONNECTED"}
            expect(expected.items() <= span.attributes.items(), f"{span}")
        expect(client.attributes["url.full"] == "http://api.mesh/a/b" and client.attributes["meshd.tries"] == "1", f"{client}")
        expect(server.attributes["url.path"] == "/a/b" and server.attributes["network.peer.address"] == self.a.host.address, f"{server}")
        return "CLIENT on the caller's host, SERVER below it on the other, and the program below that"

    def exemplars(self):
        for host in self.hosts:
            found = host.host.run([PYTHON, "-c", EXEMPLARS])[1].splitlines()
            expect(found == [f"meshd_proxy_http_request_seconds api {TRACE}"], f"{host.name}: {found}")
        return "OpenMetrics of both hosts leads from the request's time to this trace, the only one recorded"

    def on_one_host(self):
        trace = TRACE[::-1]
        told = self.ask("near", x_b3_traceid=trace, x_b3_spanid=PARENT, x_b3_sampled="1")
        client, server = self.spans(trace, 2)
        expect((client.parent, server.parent) == (PARENT, client.id), f"{client} {server}")
        expect(client.resource["host.name"] == server.resource["host.name"] == self.a.name and server.resource["service.name"] == "near", f"{server}")
        expect(told["x-b3-spanid"] == server.id and told["x-b3-parentspanid"] == client.id and told["traceparent"] == f"00-{trace}-{server.id}-01", f"{told}")
        return "the same two spans where both services run on one host"

    def no_parent(self):
        self.record(1)
        told = self.ask("api", traceparent="00-broken", tracestate="a=1")
        trace = told["traceparent"].split("-")[1]
        client, server = self.spans(trace, 2)
        expect(client.parent == "" and server.parent == client.id and "tracestate" not in told, f"{client} {told}")
        return "a malformed context is replaced by a trace of its own"

    def failures(self):
        self.record(0)
        good, bad = "1" * 32, "2" * 32
        for trace, path in ((good, ""), (bad, "fails")):
            self.ask("api", path, traceparent=f"00-{trace}-{PARENT}-00")
        for span in self.spans(bad, 2):
            expect(span.failed and span.attributes["error.type"] == "503" and span.attributes["http.response.status_code"] == "503", f"{span}")
        expect(not any(span.trace == good for span in self.collectors[0].spans()), "a request that nobody sampled has a span")
        return "a request that fails is recorded on both hosts, though nobody sampled it"

    def last_spans(self):
        trace = "3" * 32
        self.ask("api", traceparent=f"00-{trace}-{PARENT}-01")
        expect(self.b.daemon.stop(signal.SIGTERM, 40) == 0, "it did not end well")
        self.spans(trace, 2)
        return "an agent that ends delivers its last spans first"


run_steps("traces", 2, TracedMesh)
