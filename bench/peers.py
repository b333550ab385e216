"""nginx as the application, and etcd on three hosts. peer_proxies.py has the compared proxies."""

import ctypes
import http.client
import json
import os
import re
import shutil
import threading

from harness import run, wait_until

NGINX = """daemon off; worker_processes 1; pid {folder}/nginx.pid; error_log {folder}/nginx.err; user root;
events {{ worker_connections 20000; }}
http {{ access_log off; sendfile on; tcp_nodelay on; keepalive_requests 100000000; keepalive_timeout 600;
  client_body_temp_path {folder}/t1; proxy_temp_path {folder}/t2; fastcgi_temp_path {folder}/t3; uwsgi_temp_path {folder}/t4; scgi_temp_path {folder}/t5;
  open_file_cache max=16;
  server {{ listen 0.0.0.0:{port} backlog=1024; root {folder}/page;
    location = /bench.Echo/Call {{ default_type application/grpc; add_trailer grpc-status 0; return 200 "{message}"; }}
    location = /address {{ return 200 $remote_addr; }}
    location /api/ {{ return 200 "{message}"; }}
    # These respond after the request's body, as applications do: mirror reads it, and empty_gif rejects a POST with 405.
    location = /orders {{ mirror /discard; empty_gif; error_page 405 = /medium; }}
    location = /bench.Orders/Place {{ mirror /discard; empty_gif; error_page 405 = /message; }}
    location = /discard {{ return 204; }}
    location = /medium {{ sendfile off; }}
    location = /message {{ sendfile off; default_type application/grpc; add_trailer grpc-status 0; }}
    location = /small {{ sendfile off; }} }} }}  # head and body in one packet
"""


def labeled(name, *command):
    """The name with the version that the command prints."""
    return name + " " + re.search(r"\d+\.\d+\.\d+", "".join(run(list(command))[1:]))[0]


def in_network(host, function):
    """What function() returns, with sockets of this host. On a thread of its own, which goes with its network."""
    result = []

    def body():
        there = os.open(f"/run/netns/{host.namespace}", os.O_RDONLY)
        if ctypes.CDLL(None, use_errno=True).setns(there, 0x40000000) == 0:  # CLONE_NEWNET: this thread only
            result.append(function())
        os.close(there)

    thread = threading.Thread(target=body)
    thread.start()
    thread.join()
    return result[0]


class Nginx:
    """Serves files of zeros, each of a size."""

    def __init__(self, host, port, files, name="nginx", through=(), one_process=False):
        """through: a command that execs it. one_process: its daemon's CPU time includes the worker's."""
        folder = host.path(name)
        os.makedirs(os.path.join(folder, "page"))
        for name, size in files.items():
            with open(os.path.join(folder, "page", name), "wb") as out:
                out.truncate(size)
        conf = os.path.join(folder, "conf")
        with open(conf, "w") as out:
            out.write(("master_process off; " if one_process else "") + NGINX.format(folder=folder, port=port, message="m" * 1024))
        self.daemon = host.start([*through, shutil.which("nginx") or "/usr/sbin/nginx", "-e", f"{folder}/nginx.err", "-c", conf], name)


class Etcd:
    """One member per host, on its default ports."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.cluster = ",".join(f"{host.name}=http://{host.address}:2380" for host in hosts)
        self.daemons = [self.start(host) for host in hosts]
        wait_until("etcd leads", self.leader, 20)

    def start(self, host):
        return host.start(
            ["etcd", "--name", host.name, "--data-dir", host.path("etcd"), "--log-level", "error", "--logger", "zap",
             "--listen-peer-urls", f"http://{host.address}:2380", "--initial-advertise-peer-urls", f"http://{host.address}:2380",
             "--listen-client-urls", f"http://{host.address}:2379,http://127.0.0.1:2379",
             "--advertise-client-urls", f"http://{host.address}:2379", "--initial-cluster", self.cluster], "etcd")

    @staticmethod
    def call(path, body):
        """The answer of the member on this host; None if there was none."""
        connection = http.client.HTTPConnection("127.0.0.1", 2379, timeout=10)
        try:
            connection.request("POST", path, json.dumps(body))
            answer = connection.getresponse()
            told = answer.read()
            return json.loads(told) if answer.status == 200 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def leader(self):
        """The host of the leader; None while there is none."""
        for host in self.hosts:
            told = in_network(host, lambda: self.call("/v3/maintenance/status", {}))
            if told and told.get("leader", "0") != "0" and told["leader"] == told["header"]["member_id"]:
                return host
        return None
