"""The proxies that meshd is compared with. scripts/bench puts their current versions first on PATH.

Each has one thread and no access log. Idle pooled connections outlive a benchmark, so that no round pays for
their handshakes. Between hosts, all use mutual TLS with P-256 certificates and AES-128-GCM.
"""

import itertools
import os
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from cases import Case
from envoy_config import ENVOY, Route, envoy_command
from harness import expect, run, wait_until
from peers import in_network, labeled

PORTS = itertools.count(9000)
CIPHER = "ECDHE-ECDSA-AES128-GCM-SHA256"
SERVER_NAME = "web.bench"

HAPROXY = """global
  nbthread 1
  maxconn 9500
  # TLS 1.2 resumes sessions without a key exchange.
  ssl-default-server-options ssl-max-ver TLSv1.2
  ssl-default-server-ciphers {cipher}
  {buffers}
defaults
  mode {mode}
  http-reuse always
  timeout connect 5s
  timeout client 600s
  timeout server 600s
listen relay
  bind :{port} {bind}
  {rules}
  server next {server} pool-purge-delay 600s
"""
HAPROXY_LARGE = "tune.bufsize 81920\n  tune.h2.max-frame-size 65536\n  tune.h2.initial-window-size 1048576"

NGINX = """load_module modules/ngx_stream_module.so;
daemon off; master_process off; user root; pid {folder}/pid;
events {{ worker_connections 20000; }}
"""
NGINX_HTTP = """http {{ access_log off; keepalive_requests 100000000; keepalive_timeout 600;
  client_body_temp_path FOLDER/1; proxy_temp_path FOLDER/2; fastcgi_temp_path FOLDER/3;
  uwsgi_temp_path FOLDER/4; scgi_temp_path FOLDER/5;
  upstream next {{ server {target}; keepalive 128; keepalive_requests 100000000; keepalive_timeout 600; }}
  server {{ {server} {buffers}
    proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host;
    location / {{ proxy_pass {scheme}://next; }} }} }}"""
NGINX_LARGE = "client_body_buffer_size 80k; proxy_buffer_size 80k; proxy_buffers 4 80k;"

NGHTTPX = ["nghttpx", "--conf=/dev/null", "--single-process", "--single-thread", "--no-ocsp", "--no-via",
           "--backend-keep-alive-timeout=10m", "--backend-read-timeout=10m",
           "--tls13-ciphers=TLS_AES_128_GCM_SHA256", "--tls-dyn-rec-warmup-threshold=0"]
NGHTTPX_LARGE = ["--frontend-http2-window-size=1M", "--frontend-http2-connection-window-size=16M",
                 "--backend-http2-window-size=1M", "--backend-request-buffer=128K"]


class Hop(NamedTuple):
    """Leads from clients on one host, through a proxy on each host, to a port on the other."""

    near: Any
    far: Any
    port: int
    large: bool = False  # sizes the buffers for bodies of 64 KiB

    def case(self, name: str, port: int, daemons: list[Any]) -> Case:
        return Case(name, "127.0.0.1", port, daemons, self.near)


def haproxy_label() -> str:
    return str(labeled("HAProxy", "haproxy", "-v"))


def nginx_label() -> str:
    return str(labeled("nginx", "nginx", "-v"))


def certificates(host: Any) -> Path:
    """The folder with root.crt, leaf.crt, leaf.key and leaf.pem, which all hosts of a network share."""
    folder = Path(host.folder).parent / "peer-tls"
    if not folder.exists():
        folder.mkdir()
        issued = ["-CA", f"{folder}/root.crt", "-CAkey", f"{folder}/root.key",
                  "-addext", f"subjectAltName=DNS:{SERVER_NAME}", "-addext", "basicConstraints=CA:FALSE"]
        for name, subject in (("root", "bench root"), ("leaf", SERVER_NAME)):
            run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc",
                 "-days", "2", "-subj", f"/CN={subject}", "-keyout", f"{folder}/{name}.key",
                 "-out", f"{folder}/{name}.crt", *(issued if name == "leaf" else [])])
        (folder / "leaf.pem").write_text("".join((folder / name).read_text()
                                                 for name in ("leaf.crt", "leaf.key")))
    return folder


def start_listening(host: Any, port: int, command: list[str]) -> Any:
    name = os.path.basename(command[0])
    daemon = host.start(command, f"{name}-{port}")

    def accepts() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_until(f"{name} listens", lambda: daemon.process.poll() is not None or in_network(host, accepts), 20)
    expect(daemon.process.poll() is None, f"{name} exited: {daemon.log_tail()}")
    return daemon


def start_haproxy(host: Any, port: int, server: str, *, mode: str = "tcp", large: bool = False,
                  bind: str = "", rules: str = "") -> Any:
    path = Path(host.path(f"haproxy-{port}.cfg"))
    path.write_text(HAPROXY.format(port=port, server=server, mode=mode, bind=bind, rules=rules, cipher=CIPHER,
                                   buffers=HAPROXY_LARGE if large else ""))
    return start_listening(host, port, ["haproxy", "-db", "-f", str(path)])


def haproxy_pair(hop: Hop, mode: str, link: str = "http/1.1", backend: str = "") -> Case:
    """link: the protocol between the hosts in HTTP mode; backend: options for the application's server."""
    port, tls = next(PORTS), certificates(hop.far)
    secure = f"ssl crt {tls}/leaf.pem ca-file {tls}/root.crt verify required"
    if link == "h2":
        secure += " proto h2"  # with ALPN, each request of a first burst opens its own connection
    far = f"{hop.far.address}:{port} {secure} verifyhost {SERVER_NAME}"
    return hop.case(haproxy_label() + (", HTTP/2 link" if link == "h2" else ""), port, [
        start_haproxy(hop.far, port, f"127.0.0.1:{hop.port} {backend}", mode=mode, large=hop.large,
                      bind=secure),
        start_haproxy(hop.near, port, far, mode=mode, large=hop.large)])


def start_nginx(host: Any, port: int, block: str) -> Any:
    folder = Path(host.path(f"nginx-{port}"))
    folder.mkdir()
    (folder / "conf").write_text(NGINX.format(folder=folder) + block.replace("FOLDER", str(folder)))
    return start_listening(host, port, ["nginx", "-e", "stderr", "-c", f"{folder}/conf"])


def nginx_http(server: str, scheme: str, target: str, *, large: bool) -> str:
    return NGINX_HTTP.format(server=server, scheme=scheme, target=target,
                             buffers=NGINX_LARGE if large else "")


def nginx_servers(port: int, tls: Path, *, grpc: bool = False) -> tuple[str, str]:
    """The listener and TLS settings of the caller's proxy and of the destination's."""
    listen, ssl = (f"listen {port} http2", "grpc_ssl") if grpc else (f"listen {port}", "proxy_ssl")
    # Unlike a ticket, the built-in session cache does not parse the client certificate again.
    far = (f"{listen} ssl; ssl_certificate {tls}/leaf.crt; ssl_certificate_key {tls}/leaf.key; "
           f"ssl_protocols TLSv1.2; ssl_ciphers {CIPHER}; ssl_session_cache builtin; "
           f"ssl_session_tickets off; ssl_client_certificate {tls}/root.crt; ssl_verify_client on;")
    near = (f"{listen}; {ssl}_certificate {tls}/leaf.crt; {ssl}_certificate_key {tls}/leaf.key; "
            f"{ssl}_trusted_certificate {tls}/root.crt; {ssl}_verify on; "
            f"{ssl}_name {SERVER_NAME}; {ssl}_protocols TLSv1.2;")
    return near, far


def nginx_pair(hop: Hop, mode: str) -> Case:
    port = next(PORTS)
    near, far = nginx_servers(port, certificates(hop.far))

    def block(server: str, target: str, *, secure: bool) -> str:
        if mode == "http":
            return nginx_http(server, "https" if secure else "http", target, large=hop.large)
        return (f"stream {{ server {{ {server} proxy_pass {target}; proxy_ssl {'on' if secure else 'off'}; "
                f"proxy_buffer_size {'80k' if hop.large else '16k'}; }} }}")

    return hop.case(nginx_label(), port, [
        start_nginx(hop.far, port, block(far, f"127.0.0.1:{hop.port}", secure=False)),
        start_nginx(hop.near, port, block(near, f"{hop.far.address}:{port}", secure=True))])


def nghttpx_pair(hop: Hop, link: str = "http/1.1", backend: str = "http/1.1") -> Case:
    """link, backend: the protocols between the hosts and to the application."""
    port, tls = next(PORTS), certificates(hop.far)
    common = [*NGHTTPX, *(NGHTTPX_LARGE if hop.large else []), f"--cacert={tls}/root.crt"]
    far = [f"--frontend=0.0.0.0,{port}", f"--backend=127.0.0.1,{hop.port};;proto={backend}",
           "--verify-client", f"--verify-client-cacert={tls}/root.crt", f"{tls}/leaf.key", f"{tls}/leaf.crt"]
    near = [f"--frontend=127.0.0.1,{port};no-tls",
            f"--backend={hop.far.address},{port};;proto={link};tls;sni={SERVER_NAME}",
            f"--client-private-key-file={tls}/leaf.key", f"--client-cert-file={tls}/leaf.crt"]
    return hop.case(labeled("nghttpx", "nghttpx", "-v") + (", HTTP/2 link" if link == "h2" else ""), port,
                    [start_listening(hop.far, port, common + far),
                     start_listening(hop.near, port, common + near)])


def envoy_label() -> str:
    return str(labeled("Envoy", ENVOY, "--version"))


def envoy_pairs(hop: Hop, *links: str, backend: str) -> list[Case]:
    """One pair for each protocol between the hosts, if the variable ENVOY names the program."""
    pairs = []
    for link in links if ENVOY else ():
        port, tls = next(PORTS), certificates(hop.far)
        routes = ((hop.far, Route(port, [("127.0.0.1", hop.port)], backend, inbound=True)),
                  (hop.near, Route(port, [(hop.far.address, port)], link, inbound=False)))
        pairs.append(hop.case(envoy_label() + (", HTTP/2 link" if link == "h2" else ""), port, [
            start_listening(host, port, envoy_command(host, [route], tls, 1)) for host, route in routes]))
    return pairs


def relay_pair(hop: Hop, build: str) -> Case:
    port, relay = next(PORTS), os.path.join(build, "bench", "relay")
    return hop.case("Floor", port, [
        start_listening(hop.far, port, [relay, "0.0.0.0", str(port), "127.0.0.1", str(hop.port)]),
        start_listening(hop.near, port, [relay, "127.0.0.1", str(port), hop.far.address, str(port)])])


def tcp_peers(hop: Hop) -> list[Case]:
    return [haproxy_pair(hop, "tcp"), nginx_pair(hop, "tcp"), *envoy_pairs(hop, "tcp", backend="tcp")]


# Whether HTTP/2 between the hosts is faster depends on the load, so both variants compete.
HTTP1_PAIRS: list[Callable[[Hop], Case]] = [
    lambda hop: haproxy_pair(hop, "http"), lambda hop: haproxy_pair(hop, "http", "h2"),
    lambda hop: nginx_pair(hop, "http"), nghttpx_pair, lambda hop: nghttpx_pair(hop, "h2")]


def http1_peers(hop: Hop) -> list[Case]:
    return [pair(hop) for pair in HTTP1_PAIRS] + envoy_pairs(hop, "http/1.1", "h2", backend="http/1.1")


def http2_peers(hop: Hop) -> list[Case]:
    """nginx is absent, because it does not multiplex requests to an upstream."""
    return [haproxy_pair(hop, "http", "h2", "proto h2"), nghttpx_pair(hop, "h2", "h2"),
            *envoy_pairs(hop, "h2", backend="h2")]
