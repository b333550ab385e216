"""Applications that are down or declared wrongly, and their health checks."""

from pathlib import Path

from faults.lab import CACHE, PATIENCE, WEB, case, printed
from harness import expect, wait_until


def redeclare(lab, service, fix):
    protocol, = printed(r"set `(protocol: \w+)`", fix)
    lab.define(lab.b, f"{service}, {protocol}", reload=False)
    lab.run_fix(lab.b, fix, "meshctl reload")


@case("applications")
def application_stopped(lab):
    lab.web.stop(lab.web.stop_signal)
    lab.expect_response("http://web.mesh/", "CONNECT_REFUSED: the application web refused the connection")
    lab.doctor(lab.a, "traffic", "CONNECT_REFUSED.*the application does not accept connections")
    lab.doctor(lab.b, "services", "no application listens on 127.0.0.1:8080")
    fix = lab.probe("web", "application", "CONNECT_REFUSED")
    address, port = printed(rf"start the application at (\S+):(\d+) on {lab.b.name}", fix)
    lab.web = lab.start_http(port, address)


@case("applications")
def stale_registration_with_an_awkward_id(lab):
    lab.b.http.put("/v1/agent/service/register", {"ID": "old (v1);$HOME", "Name": "old", "Port": 9009})
    lab.run_fix(lab.b, lab.doctor(lab.b, "services", "listens on 127.0.0.1:9009"), "meshctl services")


@case("applications")
def http1_declared_as_grpc(lab):
    service = WEB.replace(" protocol: http,", "")
    lab.define(lab.b, f"{service}, protocol: grpc")
    lab.probe("web", "protocol", "declared as grpc, but the application speaks HTTP/1")
    redeclare(lab, service, lab.doctor(lab.b, "protocol", "speaks HTTP/1"))


@case("applications")
def redis_declared_as_http(lab):
    lab.define(lab.b, f"{CACHE}, protocol: http")
    lab.probe("cache", "protocol", "declared as http, but the application does not speak HTTP")
    redeclare(lab, CACHE, lab.doctor(lab.b, "protocol", "does not speak HTTP"))
    ping = ["redis-cli", "-h", "cache.mesh", "ping"]
    wait_until("PONG", lambda: "PONG" in lab.a.host.run(ping, check=False)[1], PATIENCE, 0.2)


@case("applications")
def http2_declared_as_http1(lab):
    server = "require('http2').createServer((_, response) => response.end()).listen(8082, '127.0.0.1')"
    lab.start_app(["node", "-e", server], 8082)
    lab.define(lab.b, "name: modern, port: 8082, protocol: http")
    lab.allow("modern")
    redeclare(lab, "name: modern, port: 8082", lab.doctor(lab.b, "protocol", "speaks only HTTP/2"))
    lab.expect_response("http://modern.mesh:8082/large", "status=200")


@case("applications")
def https_declared_as_http(lab):
    certificate, key = lab.certificate("app")
    lab.start_app(["openssl", "s_server", "-accept", "127.0.0.1:8443", "-www", "-cert", certificate,
                   "-key", key], 8443)
    lab.define(lab.b, "name: secure, port: 8443, protocol: http")
    lab.allow("secure")
    redeclare(lab, "name: secure, port: 8443", lab.doctor(lab.b, "protocol", "TLS"))
    lab.expect_response("https://secure.mesh:8443/large", "status=200", "-k")


@case("applications")
def client_dials_the_wrong_port(lab):
    expect(lab.a.curl("http://web.mesh:81/", check=False)[0] != 0, "port 81 works")
    fix = lab.doctor(lab.a, "traffic", ":81: 1 failure with NO_ROUTE")
    missing, port = printed(r"web has no port (\d+); connect to port (\d+).*mesh_port", fix)
    lab.expect_response(f"http://web.mesh:{port}/", "status=200")
    lab.define(lab.b, f"name: web, ports: [{{port: 8080, protocol: http, mesh_port: {missing}}}]")
    lab.expect_response("http://web.mesh:81/", "status=200")


@case("policy")
def health_check_fails(lab):
    lab.define(lab.b, WEB + ", check: {http: 'http://127.0.0.1:8080/healthz', interval: 300ms}")
    lab.expect_response("http://web.mesh/", "NO_HEALTHY_INSTANCE")
    lab.doctor(lab.a, "traffic", "NO_HEALTHY_INSTANCE")
    fix = lab.doctor(lab.b, "health", "http check service:web is critical")
    wait_until("the listed check", lambda: "critical" in lab.run_fix(lab.b, fix, "meshctl health"),
               PATIENCE, 0.3)
    Path(lab.b.host.path("www", "healthz")).touch()


@case("policy")
def ttl_check_not_reported(lab):
    lab.define(lab.b, CACHE + ", check: {ttl: 1h}")
    lab.b.http.put(*printed(r"PUT (\S+)", lab.doctor(lab.b, "health", "ttl check service:cache")))


@case("policy")
def left_in_maintenance(lab):
    lab.b.http.put("/v1/agent/service/maintenance/web?enable=true")
    lab.b.http.put(*printed(r"PUT (\S+)", lab.doctor(lab.b, "health", "web: in maintenance mode")))


@case("applications")
def mail_server_sees_only_localhost(lab):
    lab.start_http(25)
    lab.define(lab.b, "name: mail, port: 25")
    fix = lab.doctor(lab.b, "client addresses", "mail: every mesh client appears to come from this host")
    expect('"preserve_client_ip: true"' in fix, fix)
    # These hosts hide the control groups, which true would need. client_ip_test.py covers that.
    lab.define(lab.b, "name: mail, port: 25, preserve_client_ip: false", reload=False)
    lab.run_fix(lab.b, fix, "meshctl reload")
