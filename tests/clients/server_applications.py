"""Applications with their own HTTP server: RabbitMQ, a registry, CUPS, Tomcat, Icecast and web servers."""

import json
import re
import shutil
import tarfile

from application import Application, allow, noise
from family import SECONDS_MAX, becomes, find, has, same
from harness import DEBIAN_PYTHON

RABBITMQ = """
listeners.tcp = none
loopback_users = none
log.console = true
log.console.level = warning
management.tcp.port = {port}
"""
CUPSD = """
Listen 0.0.0.0:{port}
# The CUPS library sends "Host: localhost" to any loopback address, which includes mesh addresses.
ServerAlias cups.mesh localhost
Browsing No
PreserveJobFiles Yes
<Location />
  Order allow,deny
  Allow all
</Location>
<Policy default>
  JobPrivateValues none
  <Limit All>
    Order deny,allow
  </Limit>
</Policy>
"""
CUPS_FILES = """
ServerRoot {data}
ServerKeychain {data}
StateDir {data}
CacheDir {data}
RequestRoot {data}/spool
TempDir {data}/spool
Printcap {data}/printcap
AccessLog stderr
ErrorLog stderr
PageLog stderr
"""
TOMCAT = """
<Server port="-1">
  <Service name="Catalina">
    <Connector port="{port}" encodedSolidusHandling="passthrough"/>
    <Engine name="Catalina" defaultHost="localhost">
      <Host name="localhost">
        <Context path="/examples" docBase="/usr/share/tomcat10-examples/examples">
          <JarScanner scanClassPath="false"/>
        </Context>
      </Host>
    </Engine>
  </Service>
</Server>
"""
ICECAST = """
<icecast>
  <hostname>icecast.mesh</hostname>
  <listen-socket><port>{port}</port></listen-socket>
  <limits>
    <burst-size>4000000</burst-size>
    <queue-size>8000000</queue-size>
    <source-timeout>300</source-timeout>
  </limits>
  <authentication>
    <source-password>secret</source-password>
    <admin-user>admin</admin-user>
    <admin-password>secret</admin-password>
  </authentication>
  <paths>
    <logdir>{data}</logdir>
    <webroot>/usr/share/icecast2/web</webroot>
    <adminroot>/usr/share/icecast2/admin</adminroot>
  </paths>
  <logging><errorlog>-</errorlog></logging>
</icecast>
"""
LIGHTTPD = """
server.port = {port}
server.document-root = "{data}"
"""
ASGI_ECHO = """
async def app(scope, receive, send):
    if scope["type"] != "http":
        return
    body, more = b"", True
    while more:
        message = await receive()
        body, more = body + message.get("body", b""), message.get("more_body")
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": body})
"""


class Rabbitmq(Application):
    name, package, port, routed_prefix = "rabbitmq", "rabbitmq-server", 15672, "/api/queues/"
    permissions = [allow(path_prefix="/api/")]

    def serve(self):
        settings = {
            "CONFIG_FILE": self.write(self.data / "rabbitmq.conf", RABBITMQ.format(port=self.port)),
            "ENABLED_PLUGINS_FILE": self.write(self.data / "plugins", "[rabbitmq_management]."),
            "MNESIA_BASE": self.data, "LOG_BASE": self.data, "NODENAME": "rabbit@localhost",
            "SERVER_ADDITIONAL_ERL_ARGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none"}
        return ["env", *(f"RABBITMQ_{name}={value}" for name, value in settings.items()),
                "/usr/lib/rabbitmq/bin/rabbitmq-server"]

    def admin(self, *words, **options):
        return self.client("rabbitmqadmin", f"--host={self.name}.mesh", f"--port={self.port}",
                           "--format=raw_json", *words, **options)

    def scenario(self):
        self.admin("declare", "vhost", "name=team/a")
        queues = [("/", "jobs"), ("/", "red,blue=x;v=1 100%"), ("team/a", "CORP\\jo//in")]
        for vhost, queue in queues:
            inside = f"--vhost={vhost}"
            self.admin(inside, "declare", "queue", f"name={queue}")
            self.admin(inside, "declare", "binding", "source=amq.topic", f"destination={queue}",
                       "routing_key=a/#")
            self.admin(inside, "publish", "exchange=amq.topic", "routing_key=a/#", f"payload=for {queue}")
            same(json.loads(self.admin(inside, "get", f"queue={queue}"))[0]["payload"], f"for {queue}")
            self.admin(inside, "delete", "queue", f"name={queue}")
            has(self.admin(inside, "get", f"queue={queue}", status=1), "Not found")
        return f"{len(queues)} queues in the virtual hosts / and team/a"


class Registry(Application):
    name, package, port, routed_prefix = "registry", "docker-registry", 5000, "/v2/team/"
    permissions = [allow(path_exact="/v2/", methods=["GET"])]

    def serve(self):
        settings = {"version": "0.1", "log": {"level": "warn", "accesslog": {"disabled": True}},
                    "http": {"addr": f"0.0.0.0:{self.port}", "secret": "signs the upload URLs"},
                    "storage": {"filesystem": {"rootdirectory": str(self.data)}, "delete": {"enabled": True}}}
        return [find("docker-registry"), "serve", self.write(self.data / "registry.yaml", settings)]

    def skopeo(self, *words, **options):
        return self.client("skopeo", "--insecure-policy", *words, **options)

    def scenario(self):
        content = noise(4_000_000)
        (self.work / "file").write_bytes(content)
        if not (layer := self.work.parent / "layer.tar").exists():  # its time is part of the image's digest
            with tarfile.open(layer, "w") as archive:
                archive.add(self.work / "file", "file")
        first, second = (f"docker://{self.authority}/team/{name}" for name in ("app", "tools/app"))
        copy = ["copy", "--quiet", "--src-tls-verify=false", "--dest-tls-verify=false"]
        self.skopeo(*copy, f"tarball:{layer}", f"{first}:1.0")
        self.skopeo(*copy, f"{first}:1.0", f"{second}:latest")
        digest = json.loads(self.skopeo("inspect", "--tls-verify=false", f"{second}:latest"))["Digest"]
        self.skopeo(*copy, f"{second}@{digest}", "dir:pulled")
        largest = max((self.work / "pulled").iterdir(), key=lambda blob: blob.stat().st_size)
        with tarfile.open(largest) as archive:
            (self.work / "unpacked").write_bytes(archive.extractfile("file").read())
        self.intact(self.work / "unpacked", content)
        self.skopeo("delete", "--tls-verify=false", f"{first}@{digest}")
        has(self.skopeo("inspect", "--tls-verify=false", f"{first}:1.0", status=1, varies=r'time="\S+"'),
            "manifest unknown")
        return "push, copy, pull by digest and delete of a 4 MB image"


class Cups(Application):
    name, package, port, routed_prefix = "cups", "cups-daemon", 8631, "/printers/"
    permissions = [allow(path_regex="/(admin/|jobs/?)?", methods=["POST"])]
    over_loopback = False  # CUPS trusts the user name "root" from 127.0.0.1

    def serve(self):
        (self.data / "spool").mkdir()
        return [find("cupsd"), "-f", "-c", self.write(self.data / "cupsd.conf", CUPSD.format(port=self.port)),
                "-s", self.write(self.data / "cups-files.conf", CUPS_FILES.format(data=self.data))]

    def scenario(self):
        server, printer = ["-h", self.authority], "floor(2),a+b"
        document = noise(3_000_000)
        (self.work / "document").write_bytes(document)
        self.client("lpadmin", *server, "-p", printer, "-v", "file:///dev/null",
                    "-o", "printer-is-shared=true")
        self.client("cupsaccept", *server, printer)
        has(self.client("lp", *server, "-d", printer, "-o", "raw", "document"), f"{printer}-1")
        self.intact(self.data / "spool/d00001-001", document)
        uri = f"ipp://{self.authority}/printers/{printer}"
        for job, framing in ((2, "-C"), (3, "-L")):  # chunked, and with Content-Length
            self.client("ipptool", "-t", framing, "-f", "document", "-d", "filetype=application/vnd.cups-raw",
                        uri, "print-job.test", "get-jobs.test")
            self.intact(self.data / f"spool/d{job:05}-001", document)
        self.client("cancel", *server, f"{printer}-2")
        jobs = self.client("lpstat", *server, "-o", varies=r"\w{3} \w{3} +\d+ \d\d:.*")
        same(re.findall(r"^\S+", jobs, re.MULTILINE), [f"{printer}-1", f"{printer}-3"])
        return "a new printer, three jobs of 3 MB with Expect: 100-continue, and a cancellation"


class Tomcat(Application):
    name, package, routed_prefix = "tomcat", "tomcat10", "/examples/servlets/"
    permissions = [allow(path_prefix="/examples/", methods=["GET"])]

    def serve(self):
        for folder in ("conf", "temp", "webapps"):
            (self.data / folder).mkdir()
        for name in ("web.xml", "catalina.properties"):
            shutil.copy(f"/usr/share/tomcat10/etc/{name}", self.data / "conf")
        self.write(self.data / "conf/server.xml", TOMCAT.format(port=self.port))
        return ["env", f"CATALINA_BASE={self.data}", "JAVA_OPTS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
                "/usr/share/tomcat10/bin/catalina.sh", "run"]

    def page(self, path, *words):
        # Session IDs, times, and the client's address, which in the mesh is the agent's.
        varies = r"[0-9A-F]{32}|\w{3} \w{3} \d\d \d\d:.*|(?<=Remote Address:\n</td><td>\n)[\d.]+"
        return self.curl("--fail", "--path-as-is", *words, f"{self.url}/examples/{path}", varies=varies)

    def scenario(self):
        # Without cookies, the session is a path parameter.
        session = re.search(r";jsessionid=\w+", self.page("servlets/servlet/SessionExample"))[0]
        self.page(f"servlets/servlet/SessionExample{session}", "--data", "dataname=color&datavalue=teal")
        has(self.page(f"servlets/servlet/SessionExample{session}"), "teal")
        has(self.page(f"servlets/{session}"), "Servlet Examples")
        for path in ("team%2Fapp", "https://example.org//a", "red%2Cblue%3Dx", "cars;color=red/2024;a=b",
                     "%7ejo"):
            has(self.page(f"servlets/servlet/RequestInfoExample/{path}"), f"RequestInfoExample/{path}\n")
        (self.work / "upload").write_bytes(noise(3_000_000))
        has(self.page("servlets/nonblocking/bytecounter", "--data-binary", "@upload", "--header",
                      "Transfer-Encoding: chunked"), "3000000")
        same(len(self.page("servlets/nonblocking/numberwriter").split()), 10_000)
        has(self.page("servlets/trailers/response", "--raw", "--header", "TE: trailers"), "x-trailer-1")
        return "a session in the URL, encoded and matrix paths, streamed bodies and trailers"


class Icecast(Application):
    name, package, port, routed_prefix = "icecast", "icecast2", 8000, "/live/"
    permissions = [allow(path_prefix="/admin/", methods=["GET"])]
    mount = "/live/radio.mp3"

    def serve(self):
        settings = ICECAST.format(port=self.port, data=self.data)
        return [find("icecast2"), "-c", self.write(self.data / "icecast.xml", settings)]

    def admin(self, action):
        return ["--fail", "--user", "admin:secret", f"{self.url}/admin/{action}"]

    def listeners(self):
        mounts = self.run(*self.on_caller("curl", "--silent", *self.admin("listmounts")))
        return re.findall(r"<listeners>(\d+)", mounts)

    def stream(self, name, *words):
        command = self.on_caller("curl", "--silent", "--show-error", "--fail", "--no-buffer",
                                 "--output", name, *words, self.url + self.mount)
        return self.start(name, command)

    def scenario(self):
        song = noise(1400 * 1000)  # Icecast relays complete blocks of 1,400 bytes
        (self.work / "song").write_bytes(song)
        # Icecast responds with 200 first, and then reads the body for as long as the broadcast lasts.
        source = self.stream("source", "--user", "source:secret", "--upload-file", "song",
                             "--limit-rate", "500k", "--header", "Content-Type: audio/mpeg")
        becomes("the listeners of the new stream", self.listeners, ["0"])
        listener = self.stream("heard")
        becomes("the bytes received while the stream is open", lambda: (self.work / "heard").stat().st_size,
                len(song))
        self.intact(self.work / "heard", song)
        has(self.curl(*self.admin("metadata?mount=%2Flive%2Fradio.mp3&mode=updinfo&song=AC%2FDC+%26+more")),
            "successful")
        self.curl(*self.admin(f"killsource?mount={self.mount}"))
        same([client.process.wait(SECONDS_MAX) for client in (source, listener)], [0, 0])
        return "a broadcast that is acknowledged before its upload reaches a listener intact"


class Lighttpd(Application):
    """Allows only 8 streams on an HTTP/2 connection."""
    name, package, protocol, routed_prefix = "lighttpd", "lighttpd", "http2", "/files/"
    streams = 8  # h2load opens them before it learns the limit, and more can stall a direct connection

    def through_the_mesh(self):
        self.streams = 60
        return super().through_the_mesh()

    def serve(self):
        (self.data / "files").mkdir()
        (self.data / "files/large").write_bytes(noise(2_000_000))
        settings = LIGHTTPD.format(port=self.port, data=self.data)
        return [find("lighttpd"), "-D", "-f", self.write(self.data / "lighttpd.conf", settings)]

    def scenario(self):
        url = f"{self.url}/files/large"
        # With h2load's default window of 1 GiB, lighttpd 1.4.69 sometimes stalls on a direct connection.
        options = ["--requests=60", f"--max-concurrent-streams={self.streams}", "--window-bits=18",
                   "--connection-inactivity-timeout=20"]
        report = self.run(*self.on_caller("h2load", *options, url))
        has(report, "60 succeeded")
        has(report, "(120000000) data")
        self.curl("--fail", "--output", "large", url)
        self.intact(self.work / "large", noise(2_000_000))
        return "60 downloads on a new connection"


class Hypercorn(Application):
    """Sends 100 Continue only over HTTP/1.1, while the agent connects to it with HTTP/2."""
    name, package, protocol, routed_prefix = "hypercorn", "python3-hypercorn", "http2", "/echo/"

    def serve(self):
        self.write(self.data / "echo.py", ASGI_ECHO)
        return ["env", f"--chdir={self.data}", DEBIAN_PYTHON, "-m", "hypercorn",
                "--bind", f"0.0.0.0:{self.port}", "echo:app"]

    def scenario(self):
        content = noise(3_000_000)
        (self.work / "upload").write_bytes(content)
        # Without 100 Continue, curl reaches its time limit before it starts the upload.
        self.curl("--fail", "--http1.1", "--header", "Expect: 100-continue", "--expect100-timeout", "60",
                  "--max-time", "30", "--data-binary", "@upload", "--output", "echo", f"{self.url}/echo/")
        self.intact(self.work / "echo", content)
        return "an upload of 3 MB that waits for 100 Continue"
