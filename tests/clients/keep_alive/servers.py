"""POSTs through the mesh at intervals around a real server's idle timeout, with other callers in between."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import shutil
import signal
import time

import mesh
from application import USER, Application, allow
from deadlines import scaled
from family import SECONDS_MAX, becomes, find, same
from harness import expect

ORDERS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "orders.py")
BURST = 4  # concurrent requests
OFFSETS = (-0.02, -0.002, 0, 0.002, 1)  # from the timeout, in seconds
WAIT_MAX = 1.5  # for a worker: the proxy's idle time of 1 s, and a margin

NODE = """
require("http").createServer((request, response) => request.resume().on("end", () => {
  if (request.method == "POST") require("fs").appendFileSync("orders", request.url + "\\n");
  setTimeout(() => response.end(`${request.socket.remotePort}`), request.url.includes("slow") ? 100 : 0);
})).listen(process.argv[1], "0.0.0.0");
"""
TOMCAT = """
<Server port="-1"><Service name="Catalina">
  <Connector port="{port}" connectionTimeout="20000"/>
  <Engine name="Catalina" defaultHost="localhost"><Host name="localhost" appBase="webapps"/></Engine>
</Service></Server>
"""
TOMCAT_SERVLETS = """
<web-app>
  <servlet><servlet-name>jsp</servlet-name>
    <servlet-class>org.apache.jasper.servlet.JspServlet</servlet-class></servlet>
  <servlet><servlet-name>orders</servlet-name><jsp-file>/orders.jsp</jsp-file></servlet>
  <servlet-mapping><servlet-name>orders</servlet-name><url-pattern>/*</url-pattern></servlet-mapping>
</web-app>
"""
JSP = """<%@ page session="false" %><%
if (request.getMethod().equals("POST"))
  try (java.io.Writer orders = new java.io.FileWriter("orders", true)) {
    orders.write(request.getRequestURI() + "\\n");
  }
if (request.getRequestURI().contains("slow")) Thread.sleep(100);
out.print(request.getRemotePort());
%>"""
APACHE = """
LoadModule mpm_prefork_module /usr/lib/apache2/modules/mod_mpm_prefork.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule alias_module /usr/lib/apache2/modules/mod_alias.so
LoadModule cgi_module /usr/lib/apache2/modules/mod_cgi.so
ServerName orders
Listen 0.0.0.0:{port}
ServerRoot {data}
DefaultRuntimeDir {data}
PidFile apache.pid
ErrorLog "|/bin/cat"
ScriptAlias / {data}/orders.cgi/
"""
CGI = """#!/bin/sh
cat >/dev/null
[ "$REQUEST_METHOD" = GET ] || echo "$REQUEST_URI" >>orders
case $REQUEST_URI in *slow*) sleep 0.1 ;; esac
printf 'Content-Type: text/plain\\n\\n%s' "$REMOTE_PORT"
"""


class KeepAlive(Application):
    name = "orders"
    timeout = 5  # the server's default for an idle connection, in seconds
    closes_idle = True
    keeps = True  # a POST can use a connection that was idle for 1.3 s; None: either is right

    def steps(self):
        return [self.server_starts, self.around_the_timeout, self.well_within_the_timeout,
                self.each_order_once]

    def server_starts(self):
        self.data.mkdir()
        shutil.copy(ORDERS, self.data)
        command = ["env", f"--chdir={self.data}", *self.serve()]
        self.run("chown", "-R", f"{USER}:", str(self.data))
        self.server = self.callee.host.start(["sh", "-c", 'exec "$@" >&2', "-", *command], self.name, USER,
                                             self.env)
        self.running.append(self.server)
        self.numbers, self.sent = itertools.count(), []
        becomes("the service in DNS", lambda: bool(self.caller.dig(f"{self.name}.mesh")), True)
        self.address = self.caller.dig(f"{self.name}.mesh")[0]
        intention = {"kind": "service-intentions", "name": self.name, "sources": [
            {"name": f"node/{self.caller.name}", "permissions": [allow(path_prefix="/")]}]}
        self.caller.ctl("apply", "--wait", "-f", self.write("entry.yaml", intention), timeout=SECONDS_MAX)
        becomes("the application's port", lambda: mesh.open_port(self.callee.host, self.port), True)
        becomes("a call", lambda: self.call_once(self.address) > 0, True)
        self.client_connection = self.connect(self.address)
        return "it responds through the mesh"

    def end(self):
        with contextlib.suppress(AttributeError):
            self.server.stop(signal.SIGKILL, SECONDS_MAX)
        return super().end()

    def connect(self, address):
        connection = http.client.HTTPConnection(address, self.port, timeout=SECONDS_MAX)
        connection.auto_open = False  # it would reconnect from another network
        with concurrent.futures.ThreadPoolExecutor(1, initializer=self.caller.host.enter) as on_caller:
            on_caller.submit(connection.connect).result()
        return connection

    def call(self, connection, method, kind="order"):
        """Returns the port from which the request has reached the server."""
        path = f"/{kind}-{next(self.numbers)}"
        if method == "POST":
            self.sent.append(path)
        connection.request(method, path, b"{}" if method == "POST" else None)
        response = connection.getresponse()
        body = response.read()
        expect(response.status == 200, f"{method} {path} returned {response.status}: {body[:200]!r}")
        return int(body)

    def call_once(self, address, method="GET", kind="order"):
        """Returns the seconds that a new client has waited."""
        started = time.monotonic()
        with contextlib.closing(self.connect(address)) as connection:
            self.call(connection, method, kind)
        return time.monotonic() - started

    def post(self):
        return self.call(self.client_connection, "POST")

    def burst(self):
        """Shows the agent how many connections the server can serve, and lets it close the surplus."""
        with concurrent.futures.ThreadPoolExecutor(BURST) as threads:
            list(threads.map(lambda _: self.call_once(self.address, "POST", "slow"), range(BURST)))
        time.sleep(1.2)

    def around_the_timeout(self):
        waits = []
        for offset in OFFSETS:
            self.burst()
            port = self.post()
            time.sleep(self.timeout + offset)
            reused = self.post() == port
            expect(not (reused and self.closes_idle), "a POST used a connection that was about to close")
            waits += [self.call_once(self.callee.host.address), self.call_once(self.address)]
        expect(max(waits) < scaled(WAIT_MAX), f"other callers waited for {waits} s")
        return f"no POST failed, and other callers waited at most {max(waits):.2f} s"

    def well_within_the_timeout(self):
        self.burst()
        ports = [self.post()]
        for _ in range(4):
            time.sleep(1.3)
            ports.append(self.post())
        reuses = sum(a == b for a, b in itertools.pairwise(ports))
        summary = f"{reuses} of 4 POSTs reused a connection after 1.3 s"
        expect(self.keeps in (None, reuses > 0), summary)
        return summary

    def each_order_once(self):
        same(sorted((self.data / "orders").read_text().split()), sorted(self.sent))
        return f"{len(self.sent)} POSTs"


class Gunicorn(KeepAlive):
    """Its default worker closes each connection after the response."""

    package, timeout, keeps = "gunicorn", 2, False
    options = []

    def serve(self):
        return [find("gunicorn"), "--bind", f"0.0.0.0:{self.port}", *self.options, "orders:wsgi"]


class GunicornThreads(Gunicorn):
    options = ["--threads", "4"]
    keeps = None  # it closes after 2 to 3 s, and half of that may be on either side of the interval


class Uvicorn(KeepAlive):
    package = "uvicorn"

    def serve(self):
        return [find("uvicorn"), "--host", "0.0.0.0", "--port", str(self.port), "--lifespan", "off",
                "orders:asgi"]


class Node(KeepAlive):
    package = "Node.js"

    def package_version(self, package):
        return self.run("node", "--version").strip()

    def serve(self):
        return ["node", "--eval", NODE, str(self.port)]


class Tomcat(KeepAlive):
    package, timeout = "tomcat10-common", 20  # as in the server.xml that it ships

    def serve(self):
        for folder in ("conf", "temp", "webapps/ROOT/WEB-INF"):
            (self.data / folder).mkdir(parents=True)
        self.write(self.data / "conf/server.xml", TOMCAT.format(port=self.port))
        self.write(self.data / "webapps/ROOT/WEB-INF/web.xml", TOMCAT_SERVLETS)
        self.write(self.data / "webapps/ROOT/orders.jsp", JSP)
        return [f"CATALINA_BASE={self.data}", "JAVA_OPTS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
                "/usr/share/tomcat10/bin/catalina.sh", "run"]


class Prefork(KeepAlive):
    package = "apache2-bin"

    def serve(self):
        os.chmod(self.write(self.data / "orders.cgi", CGI), 0o755)
        settings = APACHE.format(port=self.port, data=self.data)
        return [find("apache2"), "-DFOREGROUND", "-f", self.write(self.data / "apache.conf", settings)]


class SingleThread(KeepAlive):
    """It never closes an idle connection, so the timeout is the agent's."""

    package, timeout, closes_idle, keeps = "python3", 1, False, False
    threads = 1

    def steps(self):
        return [*super().steps(), self.beyond_the_workers]

    def beyond_the_workers(self):
        requests, started = 4 * self.threads, time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(requests) as threads:
            list(threads.map(lambda _: self.call_once(self.address, "GET", "slow"), range(requests)))
        took = time.monotonic() - started
        expect(took < 3, f"the burst took {took:.1f} s, as if each idle connection held a worker for 1 s")
        return f"{requests} requests of 0.1 s took {took:.2f} s"

    def serve(self):
        return [find("python3"), "orders.py", str(self.port), str(self.threads)]


class ThreadPool(SingleThread):
    keeps, threads = True, BURST

    def steps(self):
        return [*super().steps(), self.health_check, self.removal]

    def agent_connections(self):
        sockets = ["ss", "--no-header", "--tcp", "--numeric", "state", "established", f"dport = :{self.port}"]
        return len(self.callee.host.run(sockets, SECONDS_MAX)[1].splitlines())

    def agent(self, path, *options):
        socket = self.callee.socket.removeprefix("unix:")
        return self.callee.curl(f"http://agent/v1/agent/{path}", "--unix-socket", socket, *options)[1]

    def health_check(self):
        check = {"Name": "page", "ServiceID": self.name, "Status": "passing", "Interval": "1s",
                 "Timeout": "4s", "HTTP": f"http://127.0.0.1:{self.port}/"}
        self.burst()
        self.post()
        self.agent("check/register", "-XPUT", "--data", json.dumps(check))
        time.sleep(2.5)
        expect(self.agent_connections() > 0, "no connection is kept")
        with contextlib.ExitStack() as direct:
            for _ in range(self.threads - 1):
                connection = direct.enter_context(contextlib.closing(self.connect(self.callee.host.address)))
                connection.sock.settimeout(scaled(5))  # a kept connection could last for a minute
                self.call(connection, "GET")
            for _ in range(7):
                time.sleep(1)
                same(json.loads(self.agent("checks"))["page"]["Status"], "passing")
        self.agent("check/deregister/page", "-XPUT")
        return "the check passes while direct clients occupy all other workers"

    def removal(self):
        self.burst()
        self.post()
        time.sleep(2.5)
        expect(0 < self.agent_connections() <= BURST // 2, f"{self.agent_connections()} connections are kept")
        started = time.monotonic()
        self.callee.remove_service_file("application")
        self.callee.reload()
        becomes("the agent's connections", self.agent_connections, 0)
        expect(time.monotonic() - started < 30, "a connection has outlived its instance")
        return "the agent closes its kept connections when the instance is removed"
