"""Steps with traffic: real clients reach real programs by name, on hosts that run none of them."""

import collections
import json
import re
import sys
import time

from harness import expect, wait_until
from hosts import LOAD, failures_text
from mesh import Capture, open_port
from programs import Nginx
from world import WEB_USER

SECRET = "a value that only the two ends may read"


class TrafficSteps:
    def __init__(self, world):
        self.w = world

    def steps(self):
        return [("Connect by name", self.clients),
                ("Mutual TLS", self.capture),
                ("No port conflicts", self.same_ports),
                ("Health checks", self.failing_check),
                ("Retries", self.retry),
                ("Canary release", self.canary),
                ("Explain a denied path", self.explained),
                ("Observability", self.told),
                ("Added median latency", self.latency)]

    def clients(self):
        w = self.w
        expect(not open_port(w.a.host, 80) and not open_port(w.a.host, 8080), f"{w.a.name} runs a web server")
        for host in (w.a, w.d):
            w.both_pages(host)
        expect(w.sql(w.a, "select 1") == "1", "PostgreSQL does not respond")
        expect(w.redis(w.a, "set", "color", "blue") == "OK" and w.redis(w.e, "get", "color") == "blue", "redis does not answer")
        return "curl, psql and redis-cli reach web.mesh, db.mesh and cache.mesh"

    def capture(self):
        """The same bytes twice: through the mesh, then past it, which shows that the capture would have seen them."""
        w = self.w
        w.sql(w.a, "create table if not exists notes (text text)")
        capture = Capture(w.network)
        w.both_pages(w.a)
        w.sql(w.a, f"insert into notes values ('{SECRET}')")
        expect(SECRET in w.sql(w.a, "select text from notes"), "the row is not there")
        w.redis(w.a, "set", "note", SECRET)
        expect(w.redis(w.a, "get", "note") == SECRET, "the key is not there")
        data = capture.stop()
        for text in (SECRET, "that only the two ends may read", "SELECT", "select text", "GET / HTTP"):
            expect(text.encode() not in data, f"{text!r} was on the wire in clear")
        expect(capture.packets > 50, f"the capture holds {capture.packets} packets only")
        control = Capture(w.network)
        w.a.curl(f"http://{w.e.host.address}:8080/")
        expect(b"that only the two ends may read" in control.stop(), "the capture does not see what is in clear")
        return f"no plaintext in {capture.packets} captured packets"

    def same_ports(self):
        """nginx on 0.0.0.0:80 of a host whose agent answers web.mesh:80; PostgreSQL on 0.0.0.0:5432 beside db.mesh:5432."""
        w = self.w
        own = Nginx(w.a, "a page of host a's own", port=80, user="root", name="own-nginx")
        for _ in range(2):
            own.start()
            expect(w.a.curl("http://127.0.0.1/")[1] == "a page of host a's own\n", "the program's own port gives another page")
            w.both_pages(w.a)
            own.stop()
        for name in ("db", "web on e"):
            w.programs[name].stop()
            w.programs[name].start()
        wait_until("db and both instances of web are back",
                   lambda: len(w.a.dig("web.service.mesh")) == 2 and w.sql(w.a, "select 1", check=False)[1] == "1")
        expect(w.sql(w.e, "select 1", user=WEB_USER) == "1", "db.mesh on the host of PostgreSQL itself")
        w.both_pages(w.e)
        return "a local nginx listens on port 80 while web.mesh:80 keeps working"

    def failing_check(self):
        w = self.w
        nginx = w.programs["web on e"]
        load = w.start_load(w.a, "load-check", "http", "http://web.mesh/", "--per-connection", "1", "--rate", "15")
        nginx.set_healthy(False)
        began = time.monotonic()
        wait_until("the instance left DNS", lambda: len(w.a.dig("web.service.mesh")) == 1, 10)
        gone = time.monotonic() - began
        alone = w.pages(w.a, times=8)
        nginx.set_healthy(True)
        began = time.monotonic()
        wait_until("the instance is back in DNS", lambda: len(w.a.dig("web.service.mesh")) == 2, 10)
        back = time.monotonic() - began
        w.both_pages(w.a)
        result = load.stop()
        expect(result["failed"] == 0, f"{result['failed']} of {result['requests']} requests failed: {failures_text(result)}")
        expect(set(alone) == {w.d.name}, f"traffic still reached {alone}")
        return f"a failing instance was removed{self.w.figures.took(gone)} and restored{self.w.figures.took(back)}"

    def retry(self):
        """The pages of one instance fail, its checks do not: who asked never hears of it."""
        w = self.w
        entries = w.a.host.path("retries.yaml")
        with open(entries, "w") as out:
            out.write("{kind: service-router, name: web, routes: [{destination: {num_retries: 1, retry_on_status_codes: [500]}}]}\n")
        w.a.ctl("apply", "-f", entries)
        w.programs["web on e"].break_page()

        def retries():
            lines = w.a.curl("http://127.0.0.1:8500/metrics")[1].splitlines()
            return sum(float(line.split()[-1]) for line in lines if line.startswith('meshd_proxy_http_retries_total{destination="web",granted="yes"'))
        before = retries()
        answers = collections.Counter()

        def retried():  # the instance was away a moment ago, and has its share by and by
            answers.update(w.pages(w.a, times=12))
            return retries() > before
        wait_until("a request is made again", retried, 15)
        made = retries() - before
        w.programs["web on e"].heal_page()
        w.a.ctl("config", "delete", "service-router", "web")
        expect(set(answers) == {w.d.name}, f"pages came from {answers}")
        w.both_pages(w.a)
        return f"all {answers.total()} requests succeeded despite a broken instance ({made:.0f} retried)"

    def canary(self):
        """The instance of one host is the new version. It does well at first; then its pages fail, and nobody is there to notice."""
        w = self.w
        entries = w.a.host.path("web.yaml")
        with open(entries, "w") as out:
            out.write(f"""
- kind: service-resolver
  name: web
  subsets: {{v1: {{filter: Node.Node == {w.d.name}}}, v2: {{filter: Node.Node == {w.e.name}}}}}
- kind: service-splitter
  name: web
  splits: [{{weight: 100, service_subset: v1}}, {{weight: 0, service_subset: v2}}]
  canary: {{service_subset: v2, steps: [20, 50, 100], interval: 2s, min_requests: 20, max_latency_ratio: 10}}
""")

        def status():
            return json.loads(w.a.ctl("config", "show", "service-splitter", "web")).get("CanaryStatus", {})
        load = w.start_load(w.a, "load-canary", "http", "http://web.mesh/", "--per-connection", "1", "--rate", "80")
        w.a.ctl("apply", "-f", entries)
        wait_until("half of the requests go to the new version", lambda: status().get("Weight") == 50, 30)
        w.programs["web on e"].break_page()
        began = time.monotonic()
        wait_until("the canary is rolled back", lambda: status().get("State") == "rolled-back", 20)
        took = time.monotonic() - began
        shown = w.a.ctl("canary", "status", "web")
        expect("rolled-back" in shown and "canary requests failed" in shown, f"no reason for the rollback: {shown}")
        result = load.stop()
        alone = w.pages(w.a, times=20)
        expect(set(alone) == {w.d.name}, f"after the rollback pages came from {alone}")
        expect(result["failed"] > 0, "no request has failed: why was it rolled back?")
        w.programs["web on e"].heal_page()
        again = w.a.ctl("apply", "-f", entries)
        expect("service-splitter/web: same" in again, f"the same file would begin it again: {again}")
        for kind in ("service-splitter", "service-resolver"):
            w.a.ctl("config", "delete", kind, "web")
        w.both_pages(w.a)
        return f"reached 50%, began to fail, and was rolled back{self.w.figures.took(took)}"

    def explained(self):
        w = self.w
        caller = f"node/{w.a.name}"
        w.a.ctl("intentions", "allow", caller, "web", "--method", "GET", "--path", "/public/")
        wait_until("it is denied", lambda: "DENIED" in w.a.curl("http://web.mesh/", check=False)[1], 5)
        why = next(line for line in w.a.ctl("explain", caller, "web", "GET", "/", check=False).splitlines() if "DENIED" in line)
        w.a.ctl("intentions", "allow", caller, "web", "--replace")
        wait_until("web.mesh answers", lambda: w.reaches_web(w.a))
        return f"meshctl explain reports {re.search('DENIED[A-Z_]*', why)[0]}"

    def told(self):
        w = self.w
        tax = next(line for line in w.a.ctl("tax", "--service", "web").splitlines() if "outbound" in line)
        wait_until("the calls are on record", lambda: "-> web: " in w.a.ctl("graph", "--service", "web"), 15)
        columns = ("requests", "in the mesh", "in nginx", "in the network", "CPU of this host per 1,000")
        figures = dict(zip(columns, re.split(r"\s{2,}", tax.strip())[3:]))
        w.figures.append(("Request time in the mesh, median / p99", figures["in the mesh"]))
        w.figures.append(("Request time in nginx, median / p99", figures["in nginx"]))
        return "meshctl graph lists the callers of web, and meshctl tax their overhead"

    def latency(self):
        w = self.w
        nginx = w.programs["web on e"]
        w.programs["web on d"].set_healthy(False)
        wait_until("one instance left", lambda: len(w.d.dig("web.service.mesh")) == 1, 10)
        _, out, _ = w.d.host.run([sys.executable, LOAD, "latency", "http://web.mesh/", f"http://{w.e.host.address}:{nginx.port}/"], timeout=60)
        w.programs["web on d"].set_healthy(True)
        figures = json.loads(out)
        wait_until("both instances again", lambda: len(w.d.dig("web.service.mesh")) == 2, 10)
        added = {what: figures["mesh"][what] - figures["direct"][what] for what in ("request", "connect")}
        for what, text in (("request", "Median latency, open connection"), ("connect", "Median latency, new connection")):
            w.figures.append((text,
                              f"{figures['mesh'][what]:.2f} ms ({figures['direct'][what]:.2f} ms without mesh or TLS)"))
        if not w.figures.shown:
            return "shown only for an optimized build"
        return f"{added['request']:.2f} ms per request, {added['connect']:.2f} ms with a new connection"
