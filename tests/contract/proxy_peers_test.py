#!/usr/bin/env python3
"""The proxy with unusual requests, JWT issuers that rotate keys or redirect, and an HTTPS trace collector."""

import gzip
import json
import select
import socket
import time
from pathlib import Path

import targets
from cases import Suite, b64, does, expect, logged, put, run, soon, story, wait_until, write
from issuer import Key
from loopback_site import Host, own_address

UPSTREAM = f"{own_address(1)}:21700"


class Peer(targets.Web):
    protocol_version = "HTTP/1.1"

    def body(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def respond(self, status, body="", headers=()):
        self.send_response_only(status)
        for name, value in (("Content-Length", len(body)), *headers):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())


class Application(Peer):
    def do_GET(self):
        self.respond(200, f"{self.command} {self.path} {self.body().decode()}")

    def __getattr__(self, name):
        if not name.startswith("do_"):
            raise AttributeError(name)
        return self.do_GET


class KeyServer(Peer):
    keys, fetches = [], []

    def do_GET(self):
        self.fetches.append(self.path)
        if self.path.startswith("/redirect?"):
            self.respond(302, "moved", [("Location", self.path.split("?", 1)[1])])
        else:
            self.respond(200, json.dumps({"keys": [key.jwk() for key in self.keys]}),
                         [("Cache-Control", "public, max-age=1" if self.path == "/brief" else "no-cache")])


class Collector(Peer):
    exports = []

    def do_POST(self):
        self.exports.append((time.monotonic(), self.client_address, self.path, self.headers, self.body()))
        busy = [("Date", "Sun, 06 Nov 1994 08:49:37 GMT"), ("Retry-After", "Sun, 06 Nov 1994 08:49:39 GMT")]
        self.respond(*((503, "", busy) if len(self.exports) == 1 else (200,)))


class ForwardProxy(Peer):
    """Tunnels to this test's servers, whose names only the proxy knows."""
    origins = {}

    def do_CONNECT(self):
        if self.headers["Proxy-Authorization"] != "Basic " + b64("mesh:p@ss"):
            return self.respond(407)
        if self.path not in self.origins:
            return self.respond(403)
        self.close_connection = True
        with socket.create_connection(tuple(self.origins[self.path].split(":"))) as origin:
            self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
            other = {origin: self.connection, self.connection: origin}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)


def call(*options):
    return run(["curl", "-s", "--noproxy", "*", "-w", "|%{http_code}", *options, UPSTREAM], check=False)[1]


def returns(name, ending, *options):
    def attempt():
        response = call(*options)
        expect(response.endswith(ending), response)
    return does(name, attempt)


def bearer(key, issuer):
    return "-H", "Authorization: Bearer " + key.sign({"iss": issuer, "exp": int(time.time()) + 600})


def provider(issuer, uri, status=200, **ca):
    cluster = {"DiscoveryType": "STRICT_DNS", "TLSCertificates": {"TrustedCA": ca}}
    remote = {"URI": uri, **({"JWKSCluster": cluster, "UseSNI": True} if ca else {})}
    entry = {"Kind": "jwt-provider", "Name": "idp", "Issuer": issuer, "JSONWebKeySet": {"Remote": remote}}
    return put(issuer, "config", entry, status=status, token="@root")


def loads(name, uri, **ca):
    return story(name, provider(name, uri, **ca), soon(returns("", "|200", *bearer(old, name))))


def fails(name, uri, words, **ca):
    return story(name, provider(name, uri, **ca), soon(logged("", lambda log: words in log)),
                 soon(returns("", "|503", *bearer(old, name))))


def unknown_keys_are_rate_limited():
    options, before, began = bearer(Key(suite, "unknown"), "first"), len(KeyServer.fetches), time.monotonic()
    expect(all(call(*options).endswith("|401") for _ in range(10)), "an unknown key was accepted")
    expect(len(KeyServer.fetches) - before <= 1 + (time.monotonic() - began) // 10, KeyServer.fetches)


def spans_are_exported():
    wait_until("a retry", lambda: len(Collector.exports) >= 2, 20)
    (rejected_at, connection, *_), (retried_at, reused, path, headers, body) = Collector.exports[:2]
    expect(retried_at - rejected_at > 1.9, "the Retry-After date was ignored")
    expect(connection == reused, "the TLS connection was not reused")
    expect((path, headers["X-Api-Key"], headers["Content-Encoding"]) == ("/otlp/v1/traces", "k 1", "gzip"),
           headers)
    expect(b"service.name" in gzip.decompress(body), body)


def reload_traces(status=200, **settings):
    path = suite.path("s", "conf.d", "traces.yaml")
    return story("", does("", write, path, json.dumps({"traces": settings})),
                 put("", "agent/reload", status=status))


with Suite() as suite:
    root, other = targets.certificate(suite, "root"), targets.certificate(suite, "other")
    pair, pem = targets.certificate(suite, "host", root), Path(root[0]).read_text()
    old, new = Key(suite, "old"), Key(suite, "new")
    KeyServer.keys.append(old)
    plain, secure = "http://" + targets.serve(KeyServer), "https://" + targets.serve(KeyServer, pair)
    services = [{"name": "api", "port": int(targets.serve(Application).split(":")[1]), "protocol": "http",
                 "process": {"user": "daemon"}},  # or an ordinary user's curl would count as api, too
                {"name": "web", "upstreams": [{"name": "api", "bind": UPSTREAM}]}]
    traces = {"to": f"https://{targets.serve(Collector, pair, client_ca=root[0])}/otlp", "ratio": 1,
              "headers": {"X-Api-Key": "k 1"}, "compression": "gzip",
              "ca": root[0], "certificate": pair[0], "key": pair[1]}
    rule = {"Kind": "service-intentions", "Name": "api", "JWT": {"Providers": [{"Name": "idp"}]},
            "Sources": [{"Name": "node/s", "Action": "allow"}]}
    hidden = targets.serve(KeyServer, targets.certificate(suite, "idp", root, "idp.invalid"))
    ForwardProxy.origins["idp.invalid:443"] = hidden
    forward_proxy = {"url": "http://mesh:p%40ss@" + targets.serve(ForwardProxy)}
    host = Host(suite, "s", 1, services=services, traces=traces, forward_proxy=forward_proxy)
    suite.run(host.be_first("allow").socket, [
        soon(returns("the application responds", "|200")),
        *[returns(method, f"{method} / x|200", "-X", method, "-d", "x")
          for method in ("QUERY", "VERSION-CONTROL")],
        *[returns("UTF-8 with " + version, "/?q=%C3%A0 |200", version, "--request-target", "/?q=à")
          for version in ("--http1.1", "--http2-prior-knowledge")],
        story("a token is required", provider("first", plain), put("", "config", rule, token="@root"),
              soon(returns("", "|401")), soon(returns("", "|200", *bearer(old, "first")))),
        story("the first request with a new key succeeds", does("", KeyServer.keys.append, new),
              returns("", "PUT / data|200", "-X", "PUT", "-d", "data", *bearer(new, "first"))),
        does("unknown keys cause few fetches", unknown_keys_are_rate_limited),
        story("max-age", provider("brief", plain + "/brief"),
              does("", wait_until, "a second fetch", lambda: KeyServer.fetches.count("/brief") > 1, 10)),
        loads("a redirect", plain + "/redirect?/keys"),
        loads("a CA file", secure + "/redirect?/keys", Filename=root[0]),
        loads("an inline CA", secure + "/a", InlineString=pem),
        loads("a CA in base64", secure + "/b", InlineBytes=b64(pem)),
        loads("a forward proxy", "https://idp.invalid/redirect?/keys", InlineString=pem),
        fails("a host that the proxy denies", "https://other.invalid/", "it returned 403", InlineString=pem),
        fails("another CA", secure + "/c", "not trusted", Filename=other[0]),
        fails("a missing CA file", secure + "/d", "not a readable PEM file", Filename=suite.path("missing")),
        fails("a redirect to http", f"{secure}/redirect?{plain}", "does not use https", InlineString=pem),
        fails("a redirect loop", plain + "/redirect?" * 7, "more than 5 redirects"),
        provider("a CA without https is rejected", plain, 400, InlineString=pem),
        provider("a CA that is not PEM is rejected", secure, 400, InlineString="text"),
        does("spans are exported", spans_are_exported),
        story("invalid trace settings are rejected", *[reload_traces(400, **settings) for settings in (
            {"headers": {"X": "a\r\nb"}}, {"headers": {"Content-Length": "1"}}, {"key": ""}, {"to": plain})]),
        story("a collector from another CA gets no spans", reload_traces(ca=other[0]), does("", call),
              soon(logged("", lambda log: "not trusted" in log.rpartition("trace export failed")[2]
                          .splitlines()[0]))),
    ])
