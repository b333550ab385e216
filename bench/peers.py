"""The peers of mesh_bench.py as Debian has them: nginx behind it all, HAProxy on both hosts, etcd on three."""

import ctypes
import http.client
import json
import os
import shutil
import threading

from harness import Daemon, run, wait_until

NGINX = """daemon off; worker_processes 1; pid {folder}/nginx.pid; error_log {folder}/nginx.err; user root;
events {{ worker_connections 20000; }}
http {{ access_log off; sendfile on; tcp_nodelay on; keepalive_requests 100000000; keepalive_timeout 600;
  client_body_temp_path {folder}/t1; proxy_temp_path {folder}/t2; fastcgi_temp_path {folder}/t3; uwsgi_temp_path {folder}/t4; scgi_temp_path {folder}/t5;
  open_file_cache max=16;
  server {{ listen 0.0.0.0:{port} backlog=1024; root {folder}/page;
    location = /bench.Echo/Call {{ default_type application/grpc; add_trailer grpc-status 0; return 200 "{message}"; }}
    location /api/ {{ return 200 "{message}"; }}
    location = /small {{ sendfile off; }} }} }}  # head and body in one packet
"""

HAPROXY = """global
  nbthread 1
  maxconn 9500
  # TLS 1.2 resumes sessions without a key exchange.
  ssl-default-server-options ssl-max-ver TLSv1.2
  ssl-default-server-ciphers ECDHE-ECDSA-AES128-GCM-SHA256
defaults
  mode {mode}
  http-reuse always
  timeout connect 5s
  timeout client 600s
  timeout server 600s
listen relay
  bind {bind}
  server far {server}
"""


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

    def __init__(self, host, port, files, name="nginx", through=()):
        """through: a command that execs it."""
        folder = host.path(name)
        os.makedirs(os.path.join(folder, "page"))
        for name, size in files.items():
            with open(os.path.join(folder, "page", name), "wb") as out:
                out.truncate(size)
        conf = os.path.join(folder, "conf")
        with open(conf, "w") as out:
            out.write(NGINX.format(folder=folder, port=port, message="m" * 1024))
        self.daemon = host.start([*through, shutil.which("nginx") or "/usr/sbin/nginx", "-e", f"{folder}/nginx.err", "-c", conf], name)


class HaproxyPair:
    """client -> HAProxy on one host -> mutual TLS, P-256, verified -> HAProxy on the other -> a port there. mode: tcp or http."""

    def __init__(self, near, far, port, mode="tcp"):
        self.port, self.tls_port = (9000, 9443) if mode == "tcp" else (9002, 9444)
        tls = near.path(f"tls-{mode}")
        self.make_certificates(tls)
        trust = f"ca-file {tls}/root.crt verify required"
        self.daemons = [
            self.start(far, f"{far.address}:{self.tls_port} ssl crt {tls}/leaf.pem {trust}", f"127.0.0.1:{port}", mode),
            self.start(near, f"127.0.0.1:{self.port}",
                       f"{far.address}:{self.tls_port} ssl crt {tls}/leaf.pem {trust} verifyhost web.bench sni str(web.bench)", mode)]

    @staticmethod
    def start(host, bind, server, mode="tcp", name="haproxy"):
        name = f"{name}-{mode}"
        conf = host.path(f"{name}.cfg")
        with open(conf, "w") as out:
            out.write(HAPROXY.format(bind=bind, server=server, mode=mode))
        return host.start([shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", conf], name)

    @staticmethod
    def make_certificates(folder):
        os.makedirs(folder)
        root, leaf = os.path.join(folder, "root"), os.path.join(folder, "leaf")
        for name in (root, leaf):
            run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", f"{name}.key"])
        run(["openssl", "req", "-x509", "-new", "-key", f"{root}.key", "-subj", "/CN=bench root", "-days", "2", "-out", f"{root}.crt"])
        run(["openssl", "req", "-new", "-key", f"{leaf}.key", "-subj", "/CN=web.bench", "-out", f"{leaf}.csr"])
        with open(f"{leaf}.ext", "w") as out:
            out.write("subjectAltName=DNS:web.bench\n")
        run(["openssl", "x509", "-req", "-in", f"{leaf}.csr", "-CA", f"{root}.crt", "-CAkey", f"{root}.key", "-CAcreateserial",
             "-days", "2", "-extfile", f"{leaf}.ext", "-out", f"{leaf}.crt"])
        with open(f"{leaf}.pem", "w") as out:
            for part in ("crt", "key"):
                with open(f"{leaf}.{part}") as text:
                    out.write(text.read())


class NginxPair:
    """The same by nginx, request by request."""

    port, tls_port = 9010, 9446
    NEAR = """upstream far {{ server {far}; keepalive 128; }}
  server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass https://far; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host;
    proxy_ssl_certificate {tls}/leaf.pem; proxy_ssl_certificate_key {tls}/leaf.key; proxy_ssl_trusted_certificate {tls}/root.crt; proxy_ssl_verify on; proxy_ssl_name web.bench; }} }}"""
    FAR = """upstream program {{ server 127.0.0.1:{to}; keepalive 128; }}
  server {{ listen {far} ssl; ssl_certificate {tls}/leaf.pem; ssl_certificate_key {tls}/leaf.key; ssl_client_certificate {tls}/root.crt; ssl_verify_client on;
    location / {{ proxy_pass http://program; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host; }} }}"""

    def __init__(self, near, far, port):
        tls = near.path("tls-nginx")
        HaproxyPair.make_certificates(tls)
        names = {"far": f"{far.address}:{self.tls_port}", "port": self.port, "to": port, "tls": tls}
        self.daemons = [self.start(host, body.format(**names)) for host, body in ((far, self.FAR), (near, self.NEAR))]

    @staticmethod
    def start(host, body):
        folder = host.path("nginx-proxy")
        os.makedirs(folder)
        conf = os.path.join(folder, "conf")
        before = NGINX[:NGINX.index("  server {{")].format(folder=folder)
        with open(conf, "w") as out:
            out.write(f"{before}  {body} }}")
        master = host.start([shutil.which("nginx") or "/usr/sbin/nginx", "-e", f"{folder}/nginx.err", "-c", conf], "nginx-proxy")
        return Worker(master)


class NginxStreamPair:
    """TCP by nginx's stream module."""

    port, tls_port = 9013, 9449
    CONF = """load_module /usr/lib/nginx/modules/ngx_stream_module.so; daemon off; master_process off; pid {folder}/pid;
events {{ worker_connections 20000; }}
stream {{ server {{ {server} }} }}"""

    def __init__(self, near, far, port):
        tls, at = near.path("tls-stream"), f"{far.address}:{self.tls_port}"
        HaproxyPair.make_certificates(tls)
        self.daemons = [
            self.start(far, f"listen {at} ssl; ssl_certificate {tls}/leaf.crt; ssl_certificate_key {tls}/leaf.key; "
                            # Unlike a ticket, the built-in cache does not parse the client certificate again.
                            "ssl_protocols TLSv1.2; ssl_ciphers ECDHE-ECDSA-AES128-GCM-SHA256; ssl_session_cache builtin; ssl_session_tickets off; "
                            f"ssl_client_certificate {tls}/root.crt; ssl_verify_client on; proxy_pass 127.0.0.1:{port};"),
            self.start(near, f"listen 127.0.0.1:{self.port}; proxy_pass {at}; proxy_ssl on; proxy_ssl_certificate {tls}/leaf.crt; "
                             f"proxy_ssl_certificate_key {tls}/leaf.key; proxy_ssl_trusted_certificate {tls}/root.crt; "
                             "proxy_ssl_verify on; proxy_ssl_name web.bench;")]

    def start(self, host, server):
        folder = host.path("nginx-stream")
        os.makedirs(folder)
        with open(f"{folder}/conf", "w") as out:
            out.write(self.CONF.format(folder=folder, server=server))
        return host.start([shutil.which("nginx") or "/usr/sbin/nginx", "-e", f"{folder}/nginx.err", "-c", f"{folder}/conf"], "nginx-stream")


class StunnelPair:
    """TCP by stunnel, which has a thread for each connection."""

    port, tls_port = 9014, 9450

    def __init__(self, near, far, port):
        tls, at = near.path("tls-stunnel"), f"{far.address}:{self.tls_port}"
        HaproxyPair.make_certificates(tls)
        common = ["foreground=yes", "syslog=no", "debug=3", "[relay]", f"cert={tls}/leaf.pem", f"CAfile={tls}/root.crt", "verifyChain=yes"]
        self.daemons = []
        for host, lines in ((far, [f"accept={at}", f"connect=127.0.0.1:{port}"]),
                            (near, ["client=yes", "checkHost=web.bench", f"accept=127.0.0.1:{self.port}", f"connect={at}"])):
            with open(host.path("stunnel.conf"), "w") as out:
                out.write("\n".join(common + lines) + "\n")
            self.daemons.append(host.start(["stunnel4", host.path("stunnel.conf")], "stunnel"))


class Worker:
    """The one child of a daemon that does its work; costs as a Daemon has them."""

    def __init__(self, master):
        def child():
            with open(f"/proc/{master.pid}/task/{master.pid}/children") as children:
                return children.read().split()
        self.pid = int(wait_until("a worker", child, 10)[0])

    cpu_seconds = Daemon.cpu_seconds
    memory_mib = Daemon.memory_mib


class NghttpxPair:
    """The same by nghttpx, which speaks HTTP/2 between the hosts. http2: to the program, too."""

    port, tls_port = 9011, 9447

    def __init__(self, near, far, port, http2=False):
        if http2:
            self.port, self.tls_port = 9012, 9448
        tls = near.path(f"tls-nghttpx-{self.port}")
        HaproxyPair.make_certificates(tls)
        common = ["nghttpx", "--conf=/dev/null", "--workers=1", "--single-process", f"--cacert={tls}/root.crt"]
        identity = [f"{tls}/leaf.key", f"{tls}/leaf.pem"]
        program = f"--backend=127.0.0.1,{port}" + (";;proto=h2" if http2 else "")
        self.daemons = [
            far.start([*common, f"--frontend={far.address},{self.tls_port}", program, "--verify-client", f"--verify-client-cacert={tls}/root.crt", *identity],
                      f"nghttpx-{self.port}"),
            near.start([*common, f"--frontend=127.0.0.1,{self.port};no-tls", f"--backend={far.address},{self.tls_port};;proto=h2;tls;sni=web.bench",
                        f"--client-private-key-file={identity[0]}", f"--client-cert-file={identity[1]}"], f"nghttpx-{self.port}")]


class HaproxyPlain:
    """client -> HAProxy -> a port of the same host."""

    port = 9001

    def __init__(self, host, port):
        self.daemon = HaproxyPair.start(host, f"127.0.0.1:{self.port}", f"127.0.0.1:{port}", name="haproxy-plain")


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
