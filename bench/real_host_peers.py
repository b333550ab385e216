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

APPLICATION_PORT = 8080

NGINX = """daemon off; worker_processes auto; user root; pid {folder}/pid;
events {{ worker_connections 8000; }}
http {{ access_log off; keepalive_requests 100000000; keepalive_timeout 600;
  client_body_temp_path {folder}/1; proxy_temp_path {folder}/2; fastcgi_temp_path {folder}/3;
  uwsgi_temp_path {folder}/4; scgi_temp_path {folder}/5;
  proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host;
  {services} }}"""
NGINX_SERVICE = """upstream s{port} {{ {targets} keepalive 128; keepalive_requests 100000000;
    keepalive_timeout 600; }}
  server {{ {server} location / {{ proxy_pass {scheme}://s{port}; }} }}
"""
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
    folder = Path(host.path("nginx-proxy"))
    folder.mkdir()
    services = "".join(NGINX_SERVICE.format(
        port=route.port, scheme="http" if route.inbound else "https",
        targets="".join(f"server {address}:{port};" for address, port in route.targets),
        server=nginx_servers(route.port, certificates(host))[route.inbound]) for route in routes)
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
        lines.append(f"listen s{route.port}\n  bind :{route.port} {secure if route.inbound else ''}")
        options = "" if route.inbound else f"{secure} verifyhost {SERVER_NAME}"
        lines += [f"  server {address} {address}:{port} {options} pool-purge-delay 600s"
                  for address, port in route.targets]
    path = Path(host.path("haproxy.cfg"))
    path.write_text("\n".join(lines) + "\n")
    return [start_listening(host, routes[-1].port, ["haproxy", "-db", "-f", str(path)])]


def start_envoy(host: Any, routes: list[Route]) -> list[Any]:
    return [start_listening(host, routes[-1].port, envoy_command(host, routes, certificates(host), None))]


def start_peer(name: str, start: Starter, caller: Any, destinations: list[Any], services: int) -> Case:
    ports = [next(PORTS) for _ in range(services)]
    inbound = [Route(port, [("127.0.0.1", APPLICATION_PORT)], "http/1.1", True) for port in ports]
    outbound = [Route(port, [(host.address, port) for host in destinations], "http/1.1", False)
                for port in ports]
    processes = [process for host in destinations for process in start(host, inbound)]
    addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
    return Case(name, addresses, 0, processes + start(caller, outbound), caller)


def start_peers(caller: Any, destinations: list[Any], services: int) -> list[Case]:
    peers: list[tuple[str, Starter]] = [(nginx_label(), start_nginx), (haproxy_label(), start_haproxy)]
    if ENVOY:
        peers.append((envoy_label(), start_envoy))
    return [start_peer(name, start, caller, destinations, services) for name, start in peers]
