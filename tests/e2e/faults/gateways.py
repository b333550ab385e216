"""Ingress listeners, their certificates and backends, and upstream listeners."""

import base64
import zlib
from pathlib import Path

from faults.lab import case, printed


@case("gateways")
def gateway_without_entry_or_intention(lab):
    lab.define(lab.b, "name: edge, ingress: [{gateway: 0.0.0.0}]")
    fix = lab.doctor(lab.b, "gateways", "edge: the gateway has no listeners")
    entry = Path(lab.a.host.path("edge.yaml"))
    entry.write_text("{kind: ingress-gateway, name: edge, listeners: "
                     "[{port: 9080, protocol: http, services: [{name: web, hosts: [shop.test]}]}]}")
    lab.run_fix(lab.a, fix, "meshctl apply", file=str(entry))
    lab.run_fix(lab.a, lab.doctor(lab.b, "gateways", "backend web .*DENIED_BY_DEFAULT"), "meshctl intentions")
    lab.expect_response(f"http://{lab.b.host.address}:9080/", "status=200", "-H", "Host: shop.test")


@case("gateways")
def login_provider_missing(lab):
    lab.define(lab.b, "name: edge, ingress: [{gateway: 0.0.0.0}]")
    lab.a.ctl("config", "delete", "ingress-gateway", "edge", check=False)
    lab.a.ctl("intentions", "allow", "edge", "web")
    entries = Path(lab.a.host.path("login.yaml"))
    text = ("- {kind: api-gateway, name: edge, listeners: [{name: http, port: 9084, protocol: http}]}\n"
            "- {kind: http-route, name: shop, parents: [{name: edge}], rules: [{%sservices: [{name: web}]}]}")
    entries.write_text(text % "filters: {login: corp}, ")
    lab.a.ctl("apply", "-f", str(entries))
    printed("correct Login", lab.doctor(lab.b, "login", "corp.*no such jwt-provider"))
    lab.expect_response(f"http://{lab.b.host.address}:9084/", "status=503")
    entries.write_text(text % "")
    lab.a.ctl("apply", "-f", str(entries))
    lab.expect_response(f"http://{lab.b.host.address}:9084/", "status=200")
    lab.a.ctl("config", "delete", "http-route", "shop")
    lab.a.ctl("config", "delete", "api-gateway", "edge")
    lab.define(lab.b, "name: edge")


@case("gateways")
def api_key_provider_missing(lab):
    lab.a.ctl("intentions", "allow", "edge", "web")
    lab.define(lab.b, "name: edge, ingress: [{gateway: 0.0.0.0}]")
    entry = Path(lab.a.host.path("keys.yaml"))
    entry.write_text("{kind: api-gateway, name: edge, listeners: [{name: a, port: 9084, protocol: http}]}\n"
                     "---\n{kind: http-route, name: paid, parents: [{name: edge}], "
                     "rules: [{filters: {api_key: partners}, services: [{name: web}]}]}")
    lab.a.ctl("apply", "-f", str(entry))
    printed("meshctl config key partners", lab.doctor(lab.b, "quotas", "API keys of partners respond 503"))
    key = lab.a.ctl("config", "key", "partners", "acme").strip()
    lab.expect_response(f"http://{lab.b.host.address}:9084/", "status=200", "-H", f"X-API-Key: {key}")
    for kind, name in (("http-route", "paid"), ("api-gateway", "edge"), ("jwt-provider", "partners")):
        lab.a.ctl("config", "delete", kind, name)
    lab.define(lab.b, "name: edge")


@case("gateways")
def chain_skips_login(lab):
    entries = Path(lab.a.host.path("chain.yaml"))
    entries.write_text("- {kind: api-gateway, name: door, listeners: [{name: a, port: 80, protocol: http}]}\n"
                       "- {kind: service-resolver, name: alias, redirect: {service: web}}\n"
                       "- {kind: http-route, name: both, parents: [door], "
                       "rules: [{services: [alias]}, {filters: {login: corp}, services: [web]}]}")
    lab.a.ctl("apply", "-f", str(entries))
    printed("name the target", lab.doctor(lab.a, "routes", "alias leads to web without the Login corp"))
    for kind, name in (("http-route", "both"), ("api-gateway", "door"), ("service-resolver", "alias")):
        lab.a.ctl("config", "delete", kind, name)


@case("gateways")
def contract_unreadable(lab):
    lab.a.ctl("intentions", "allow", "edge", "web")
    lab.define(lab.b, "name: edge, ingress: [{gateway: 0.0.0.0}]")
    data = base64.b64encode(zlib.compress(b"not a contract")).decode()
    lab.apply("- {kind: api-gateway, name: edge, listeners: [{name: a, port: 9084, protocol: http}]}\n"
              f"- {{kind: openapi, name: shop, contract: {{data: '{data}'}}}}\n"
              "- {kind: http-route, name: shop, parents: [edge], "
              "rules: [{filters: {openapi: shop}, services: [web]}]}")
    fix = lab.doctor(lab.b, "openapi", "shop.*respond with 503")
    lab.expect_response(f"http://{lab.b.host.address}:9084/", "status=503")
    document = Path(lab.a.host.path("shop.yaml"))
    document.write_text("{openapi: 3.1.0, paths: {/: {get: {}}}}")
    lab.run_fix(lab.a, fix, "meshctl api import", file=str(document))
    lab.expect_response(f"http://{lab.b.host.address}:9084/", "status=200")
    for kind, name in (("http-route", "shop"), ("api-gateway", "edge"), ("openapi", "shop")):
        lab.a.ctl("config", "delete", kind, name)
    lab.define(lab.b, "name: edge")


@case("gateways")
def backend_not_registered(lab):
    lab.a.ctl("intentions", "allow", "edge", "shop")
    lab.define(lab.b, "name: edge, ingress: [{bind: '0.0.0.0:9081', service: shop}]")
    printed("register the service", lab.doctor(lab.b, "gateways", "backend shop .*NO_HEALTHY_INSTANCE"))
    lab.expect_response(f"http://{lab.b.host.address}:9081/", "status=503")
    lab.define(lab.b, "name: shop, port: 8080")
    lab.expect_response(f"http://{lab.b.host.address}:9081/", "status=200")


@case("gateways")
def tls_backend_not_registered(lab):
    certificate, key = lab.certificate("blog")
    lab.a.ctl("intentions", "allow", "edge", "blog")
    lab.define(lab.b, "name: edge, ingress: [{bind: '0.0.0.0:9444', service: blog, "
                      f"tls: {{certificate: {certificate}, key: {key}}}}}]")
    printed("register the service", lab.doctor(lab.b, "gateways", "backend blog .*NO_HEALTHY_INSTANCE"))
    for version in ("--no-alpn", "--http2"):
        lab.expect_response("https://site.test:9444/", "status=503", version, "--cacert", certificate,
                            "--resolve", f"site.test:9444:{lab.b.host.address}")
    lab.define(lab.b, "name: blog, port: 8080")


@case("gateways")
def deliberate_denial_is_no_fault(lab):
    lab.a.ctl("intentions", "deny", "edge", "web")
    lab.define(lab.b, "name: edge, ingress: [{bind: '0.0.0.0:9083', service: web}]")
    lab.expect_response(f"http://{lab.b.host.address}:9083/", "status=403")
    printed("backend web is denied by an intention", lab.meshctl(lab.b, "doctor", *lab.b.place, "--json")[1])


@case("gateways")
def upstream_port_in_use(lab):
    lab.start_http(9082)
    lab.define(lab.b, "name: edge, upstreams: [{name: web, bind: '127.0.0.1:9082'}]")
    lab.stop_named_process(lab.b, lab.doctor(lab.b, "ports", "upstream of edge.*in use by python"))


def serve_tls(lab, name):
    path = lab.b.host.path(name)
    lab.a.ctl("intentions", "allow", "edge", "web")
    lab.define(lab.b, "name: edge, ingress: [{bind: '0.0.0.0:9443', service: web, "
                      f"tls: {{certificate: {path}.crt, key: {path}.key}}}}]")


def install_certificate(lab, name):
    certificate, _ = lab.certificate(name)
    lab.expect_response("https://site.test:9443/", "status=200", "--cacert", certificate,
                        "--resolve", f"site.test:9443:{lab.b.host.address}")


@case("gateways")
def certificate_file_missing(lab):
    serve_tls(lab, "missing")
    lab.doctor(lab.b, "gateways", "no usable TLS certificate")
    printed("install a valid PEM file", lab.doctor(lab.b, "certificates", "missing.crt"))
    install_certificate(lab, "missing")


@case("gateways")
def certificate_expired(lab):
    lab.certificate("old", days=0)
    serve_tls(lab, "old")
    printed("renew the certificate", lab.doctor(lab.b, "certificates", "old.crt: expired at"))
    install_certificate(lab, "old")
