#!/usr/bin/env python3
"""The ways to the HTTP API: HTTPS, with and without client certificates; gzip; a unix socket."""

import gzip
import http.client
import json
import shutil
import ssl

from cases import HTTP2, Agent, Case, Failed, Http, Suite, blocks, ctl, expect, get, put, soon, story
from loopback_site import HTTPS_PORT, PORTS, Host
from patterns import ABSENT, Text
from targets import certificate

LARGE = "0123456789abcdef" * 32 * 1024


class Https(Http):
    def __init__(self, address, root, own=None, newest=ssl.TLSVersion.MAXIMUM_SUPPORTED):
        super().__init__(address)
        self.context = ssl.create_default_context(cafile=root[0])
        self.context.check_hostname = False  # the address is this run's own
        self.context.maximum_version = newest
        self.context.set_alpn_protocols(["h2", "http/1.1"] if HTTP2 else ["http/1.1"])
        if own:
            self.context.load_cert_chain(*own)

    def transport(self, timeout):
        return http.client.HTTPSConnection(self.address, timeout=timeout, context=self.context)


def over(client, case):
    def asked(agent):
        other = Agent(agent.daemon, client.address, agent.dns, agent.kept)
        other.http = client
        try:
            return case(other)
        except ssl.SSLCertVerificationError as failure:
            raise Failed(str(failure)) from None
    return Case(f"{type(client).__name__}: {case.name}", asked)


def turned_away(name, client):
    def attempt(_):
        try:
            status = client.call("GET", "/v1/status/leader")[0]
        except (ssl.SSLError, ConnectionResetError, BrokenPipeError, http.client.HTTPException) as failure:
            return str(failure)
        expect(status == 400, f"it got {status}")
        return status
    return Case(name, attempt)


def encoded(accepted, wanted):
    def fetch(agent):
        _, headers, body = agent.http.call("GET", "/v1/kv/large", headers={"Accept-Encoding": accepted})
        agent.require({"content-encoding": wanted, "x-consul-index": str, "content-type": "application/json"}, headers)
        expect(wanted == ABSENT or len(body) < len(LARGE) / 10, f"{len(body)} bytes")
        return agent.require([{"Key": "large"}], json.loads(body if wanted == ABSENT else gzip.decompress(body))) and len(body)
    return Case(f"Accept-Encoding: {accepted}", fetch)


def one_connection_serves_many_requests(agent):
    connection, sockets = agent.http.connection(10), set()
    for path in ("kv/large", "kv/none", "status/leader", "kv/large?raw"):
        connection.request("GET", f"/v1/{path}", headers={"Accept-Encoding": "gzip"})
        body = connection.getresponse().read()
        sockets.add(connection.sock)
    connection.close()
    expect(len(sockets) == 1 and None not in sockets, "the connection was closed")
    return agent.require(LARGE, gzip.decompress(body).decode()) and "four requests"


def the_log_streams_to_a_client_that_takes_gzip(agent):
    connection = agent.send("GET", "agent/monitor?loglevel=info", token="@root", send={"Accept-Encoding": "gzip"})
    answer = connection.getresponse()
    put("", "connect/intentions/exact?source=a&destination=b", {"Action": "deny"})(agent)
    line = (gzip.open(answer) if answer.getheader("Content-Encoding") == "gzip" else answer).readline()
    connection.close()
    return agent.require(Text(r"\w+ \w+"), line.decode())


def a_snapshot_is_streamed_both_ways(agent):
    status, _, snapshot = agent.http.call("GET", "/v1/snapshot?raw")
    expect(status == 200 and len(snapshot) > len(LARGE), f"{status}, {len(snapshot)} bytes")
    put("", "kv/large", "changed")(agent)
    put("", "snapshot", want=Text("empty"), status=400)(agent)
    agent.http.put("/v1/snapshot", snapshot)
    return soon(get("", "kv/large?raw", LARGE))(agent)


EVERY_WAY = [
    put("a large value is written", "kv/large", LARGE, True),
    get("and read", "kv/large?raw", LARGE),
    put("a larger one is refused", "kv/large", LARGE + "x", status=413),
    story("a query waits", put("", "kv/small", "before"), blocks("", "kv/small?raw", [put("", "kv/small", "after")], "after")),
    encoded("gzip", "gzip"),
    Case("one connection serves many requests", one_connection_serves_many_requests),
]
GZIP = [encoded("br, GZIP;q=0.5", "gzip"), encoded("identity", ABSENT), encoded("gzip;q=0", ABSENT), encoded("br", ABSENT),
        the_log_streams_to_a_client_that_takes_gzip]


def renewed(suite, pair):
    """A certificate of another root, in the files of the former."""
    root = certificate(suite, "next-root")
    fresh = certificate(suite, "next", root)
    return root, Case("the files change", lambda _: [shutil.copy(new, old) for new, old in zip(fresh, pair)])


with Suite() as suite:
    root, foreign = certificate(suite, "root"), certificate(suite, "foreign")
    pair, client, stranger = certificate(suite, "agent", root), certificate(suite, "client", root), certificate(suite, "stranger", foreign)
    files, ports = {"certificate": pair[0], "key": pair[1]}, {**PORTS, "https": HTTPS_PORT}
    server = Host(suite, "s", 1, ports=ports, https=files, http_socket=suite.path("http.sock")).be_first("allow")
    strict = Host(suite, "a", 2, ports=ports, https={**files, "ca": root[0], "verify_clients": True}).join(server)
    at_server, at_strict = (f"{host.address}:{HTTPS_PORT}" for host in (server, strict))
    unix = Agent(server.daemon, "unix:" + suite.path("http.sock"), None, suite.kept)
    suite.run(server.tcp, [*EVERY_WAY, *GZIP])
    suite.run(unix, [*[Case(f"unix socket: {case.name}", case) for case in EVERY_WAY], ctl("", "members", Text(r"\ba\b"))])
    next_root, change = renewed(suite, pair)
    suite.run(server.tcp, [
        *[over(Https(at_server, root), case) for case in EVERY_WAY],
        over(Https(at_server, root, newest=ssl.TLSVersion.TLSv1_2), get("TLS 1.2 is spoken", "status/leader")),
        over(Https(at_strict, root, client), get("a client with a certificate gets in", "agent/self", {"Config": {"NodeName": "a"}})),
        over(Https(at_strict, root, client), get("the certificate is no token", "acl/tokens", status=403)),
        turned_away("one without does not", Https(at_strict, root)),
        turned_away("nor one of another root", Https(at_strict, root, stranger)),
        turned_away("nor plain HTTP", Http(at_strict)),
        story("new files are read", change, put("", "agent/reload", token="@root"), soon(over(Https(at_server, next_root), get("", "status/leader")), 30)),
    ])
    suite.run(unix, [a_snapshot_is_streamed_both_ways])
