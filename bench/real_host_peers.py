"""The peers of real_host.py: a port and a connection pool for each service, and a thread for each CPU.

Unlike meshd, they use one certificate, so all callers share their connections.
"""

import os
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from cases import Case
from envoy_config import ENVOY, Route, envoy_command
from harness import wait_until
from peer_proxies import (CIPHER, PORTS, SERVER_NAME, certificates, envoy_label, haproxy_label, nginx_label,
                          nginx_servers, start_listening)

HTTP, GRPC = "http/1.1", "h2"
APPLICATION_PORTS = {HTTP: 8080, GRPC: 8081}

NGINX = """daemon off; worker_processes auto; user root; pid {folder}/pid;
events {{ worker_connections 8000; }}
http {{ access_log off; keepalive_requests 100000000; keepalive_timeout 600;
  client_body_temp_path {folder}/1; proxy_temp_path {folder}/2; fastcgi_temp_path {folder}/3;
  uwsgi_temp_path {folder}/4; scgi_temp_path {folder}/5;
  proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host;
  {services} }}"""
NGINX_SERVICE = """upstream s{port} {{ {targets} keepalive 128; keepalive_requests 100000000;
    keepalive_timeout 600; }}
  server {{ {server} location / {{ {forward}://s{port}; }} }}
"""
# By protocol: to the other host, and to the application.
NGINX_FORWARD = {HTTP: ("proxy_pass https", "proxy_pass http"), GRPC: ("grpc_pass grpcs", "grpc_pass grpc")}
HAPROXY = f"""global
  maxconn 8000
  ssl-default-server-options ssl-max-ver TLSv1.2
  ssl-default-server-ciphers {CIPHER}
defaults
  mode http
  balance roundrobin
  http-reuse always
  timeout connect 5s
  timeout client 600s
  timeout server 600s
"""

# Starts a proxy on a host with a listener for each route, and returns its processes.
Starter = Callable[[Any, list[Route]], list[Any]]


def start_nginx(host: Any, routes: list[Route]) -> list[Any]:
    folder = Path(host.path(f"nginx-{routes[0].port}"))
    folder.mkdir()
    services = "".join(NGINX_SERVICE.format(
        port=route.port, forward=NGINX_FORWARD[route.protocol][route.inbound],
        targets="".join(f"server {address}:{port};" for address, port in route.targets),
        server=nginx_servers(route.port, certificates(host), grpc=route.protocol == GRPC)[route.inbound])
        for route in routes)
    (folder / "conf").write_text(NGINX.format(folder=folder, services=services))
    master = start_listening(host, routes[-1].port, ["nginx", "-e", "stderr", "-c", f"{folder}/conf"])
    children = Path(f"/proc/{master.pid}/task/{master.pid}/children")
    wait_until("nginx's workers", lambda: len(children.read_text().split()) >= (os.cpu_count() or 1), 20)
    return [SimpleNamespace(pid=int(pid)) for pid in children.read_text().split()]


def start_haproxy(host: Any, routes: list[Route]) -> list[Any]:
    tls = certificates(host)
    secure = f"ssl crt {tls}/leaf.pem ca-file {tls}/root.crt verify required"
    lines = [HAPROXY]
    for route in routes:
        proto = "proto h2" if route.protocol == GRPC else ""
        lines.append(f"listen s{route.port}\n  bind :{route.port} {secure if route.inbound else ''} {proto}")
        options = "" if route.inbound else f"{secure} verifyhost {SERVER_NAME}"
        lines += [f"  server {address} {address}:{port} {options} {proto} pool-purge-delay 600s"
                  for address, port in route.targets]
    path = Path(host.path(f"haproxy-{routes[0].port}.cfg"))
    path.write_text("\n".join(lines) + "\n")
    return [start_listening(host, routes[-1].port, ["haproxy", "-db", "-f", str(path)])]


def start_envoy(host: Any, routes: list[Route]) -> list[Any]:
    return [start_listening(host, routes[-1].port, envoy_command(host, routes, certificates(host), None))]


PEERS: dict[str, tuple[Callable[[], str], Starter]] = {
    "nginx": (nginx_label, start_nginx), "haproxy": (haproxy_label, start_haproxy),
    **({"envoy": (envoy_label, start_envoy)} if ENVOY else {})}


def start_peer(name: str, protocol: str, caller: Any, destinations: list[Any], services: int) -> Case:
    label, start = PEERS[name]
    ports = [next(PORTS) for _ in range(services)]
    inbound = [Route(port, [("127.0.0.1", APPLICATION_PORTS[protocol])], protocol, True) for port in ports]
    outbound = [Route(port, [(host.address, port) for host in destinations], protocol, False)
                for port in ports]
    processes = [process for host in destinations for process in start(host, inbound)]
    addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
    return Case(label(), addresses, 0, processes + start(caller, outbound), caller)
