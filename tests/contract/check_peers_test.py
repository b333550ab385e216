#!/usr/bin/env python3
"""Health checks against servers that need mutual TLS or send sloppy HTTP, and in containers."""

import json
import os
import shutil
import socket
import socketserver
from pathlib import Path

import targets
from cases import Suite, does, get, put, soon, story, wait_until, write
from loopback_site import Host

# As with Docker, the command outlives the client. The container "bare" has no shell.
DOCKER = """#!/bin/sh
case "$3 $4" in
  "bare /bin/sh") echo 'OCI runtime exec failed: exec: "/bin/sh": no such file or directory'; exit 126;;
  gone*) echo "context deadline exceeded" >&2; exit 1;;
esac
shift 3; exec setsid --fork --wait "$@"
"""


CHUNKED = "Transfer-Encoding: chunked\r\n"
# The rest of a 200 response, and words of the check's output.
UNTIDY = {
    "a short body": ("Content-Length: 40\r\n\r\nsynced", "closed the connection"),
    "a long body": ("Content-Length: 2\r\n\r\nsynced", "Output: sy"),
    "a malformed chunk": (CHUNKED + "\r\nsynced\r\n", "broken body"),
    "equal lengths": ("Content-Length: 2\r\nContent-Length: 2\r\n\r\nok", "Output: ok"),
    "conflicting lengths": ("Content-Length: 2\r\nContent-Length: 3\r\n\r\nok", "Output: ok"),
    "no number": ("Content-Length: $size\r\n\r\nok", "Output: ok"),
    "a space before a colon": ("X-Frame-Options : DENY\r\nContent-Length: 2\r\n\r\nok", "Output: ok"),
    "a space after a chunk size": (CHUNKED + "\r\n2 \r\nok\r\n0\r\n\r\n", "Output: ok"),
    "chunked twice": (2 * CHUNKED + "\r\n2\r\nok\r\n0\r\n\r\n", "ok"),
    "chunked with a length": (CHUNKED + "Content-Length: 2\r\n\r\n2\r\nok\r\n0\r\n\r\n", "ok"),
    "no last chunk": (CHUNKED + "\r\n2\r\nok\r\n", "broken body"),
}


class NeverReads(socketserver.BaseRequestHandler):
    """Closing with an unread request resets the connection."""

    def handle(self):
        self.request.recv(1, socket.MSG_PEEK)
        self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\nfine")
        self.request.close()


class Stalls(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 40\r\n\r\nfine")
        self.rfile.read()


def responding(response):
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            while self.rfile.readline().strip():
                pass
            self.wfile.write(response.encode())
    return "http://" + targets.serve(Handler)


def check(name, **fields):
    return {"name": name, "interval": "1s", **fields}


def becomes(name, status, words=""):
    def matches(output):
        return output != "" and words in output and "meshd-check-pid" not in output
    return soon(get(name, "agent/checks", {name: {"Status": status, "Output": matches}}), 30)


def registered(name, status, **fields):
    return story(name, put("", "agent/check/register", check(name, **fields)), becomes(name, status))


def first_child_is_gone():
    pid = Path(suite.path("pids")).read_text().split()[0]
    try:
        return Path(f"/proc/{pid}/stat").read_text().split()[2] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


with Suite() as suite:
    root = targets.certificate(suite, "root")
    pair = targets.certificate(suite, "host", root)
    web, h2 = (targets.serve(kind, pair, client_ca=root[0]) for kind in (targets.Web, targets.Http2))
    mutual, private = f"https://{web}/200", f"https://{targets.serve(targets.Web, pair)}/200"
    other_pair = targets.certificate(suite, "stranger", targets.certificate(suite, "other"))
    warns = ["sh", "-c", "echo Error rate 2%; exit 1"]
    hangs = ["sh", "-c", f"test -e {suite.path('pids')} && exec sleep 3; "
                         f"sleep 60 & echo $! > {suite.path('pids')}; wait"]
    rows = [
        (check("mutual TLS", http=mutual), "passing", "200"),
        (check("TLS 1.3 only", http=f"https://{targets.serve(targets.Web, pair, tls13_only=True)}/200"),
         "passing", "200"),
        (check("gRPC", grpc=h2, grpc_use_tls=True), "passing", ""),
        (check("h2ping", h2ping=h2), "passing", ""),
        (check("TCP", tcp=web, tcp_use_tls=True), "passing", ""),
        (check("another CA", http=f"https://{targets.serve(targets.Web, other_pair)}/200"),
         "critical", "not trusted"),
        (check("no certificate after a redirect", http=responding(f"HTTP/1.0 302\nLocation: {mutual}\n\n")),
         "critical", ""),
        (check("the CA after a redirect", http=responding(f"HTTP/1.0 302\nLocation: {private}\n\n")),
         "passing", ""),
        (check("bare LF", http=responding("HTTP/1.1 200 OK\nContent-Length: 4\n\nfine\n")),
         "passing", "fine"),
        (check("folded", http=responding("HTTP/1.1 200 OK\r\nX: a\r\n b\r\n\r\nfine")), "passing", "fine"),
        *[(check(name, http=responding("HTTP/1.1 200 OK\r\n" + rest)), "passing", words)
          for name, (rest, words) in UNTIDY.items()],
        (check("a reset", http="http://" + targets.serve(NeverReads)), "passing", "Output: fine"),
        (check("a reset during an upload", http="http://" + targets.serve(NeverReads), method="POST",
               body="x" * 4000), "passing", "Output: fine"),
        (check("a late body", http="http://" + targets.serve(Stalls), timeout="2s"),
         "passing", "broken body"),
        (check("an untidy 503", http=responding("HTTP/1.1 503 No\r\nContent-Length: 9\r\n\r\n"),
               status="passing"), "critical", "503"),
        (check("an untidy redirect", status="passing", http=responding(
            f"HTTP/1.1 302 Found\r\nLocation: {private[:-3]}429\r\nContent-Length: 9\r\n\r\n")),
         "warning", "429"),
        (check("truncated headers", http=responding("HTTP/1.1 200 OK\r\nServer: x"), status="passing"),
         "critical", "closed the connection"),
        (check("only a 100", http=responding("HTTP/1.1 100 Continue\r\n\r\n"), status="passing"),
         "critical", "closed the connection"),
        (check("Docker warning", docker_container_id="box", args=warns), "warning", "Error rate 2%"),
        (check("no shell", docker_container_id="bare", args=warns), "warning", "Error rate 2%"),
        (check("Docker fails", docker_container_id="gone", args=warns), "critical", "deadline"),
        (check("Docker timeout", docker_container_id="box", args=hangs, timeout="1s"),
         "critical", "timed out"),
    ]
    write(suite.path("bin", "docker"), DOCKER, 0o755)
    os.environ["PATH"] = f"{suite.path('bin')}:{os.environ['PATH']}"
    host = Host(suite, "s", 1, script_checks="local", checks=[row[0] for row in rows],
                check_tls={"ca": root[0], "certificate": pair[0], "key": pair[1]}).be_first("allow")
    suite.run(host.socket, [
        *[becomes(definition["name"], status, words) for definition, status, words in rows],
        does("a timeout kills the command's children", wait_until, "the kill", first_child_is_gone, 10),
        registered("an API check trusts the CA", "passing", http=private),
        registered("an API check has no certificate", "critical", http=mutual),
        story("api_checks grants it on reload",
              does("", write, suite.path("s", "conf.d", "tls.yaml"),
                   json.dumps({"check_tls": {"api_checks": True}})),
              put("", "agent/reload"), becomes("an API check has no certificate", "passing")),
    ])
    host.stop()

    os.mkdir(suite.path("cas"))
    shutil.copy(root[0], suite.path("cas"))
    files = {"cert_file": pair[0], "key_file": pair[1]}

    def saved_as(encoding, newline):
        paths = {}
        for key, original in {"ca_file": root[0], **files}.items():
            paths[key] = suite.path(f"{key}.{encoding}")
            Path(paths[key]).write_bytes(Path(original).read_text().replace("\n", newline).encode(encoding))
        return paths

    for name, status, url, settings in (
            ("PEM in UTF-16 with CR", "passing", mutual, saved_as("utf-16", "\r")),
            ("PEM with a BOM and whitespace", "passing", mutual, saved_as("utf-8-sig", " \t\r\n\r\n  ")),
            ("Consul's ca_file", "passing", mutual, {"ca_file": root[0], **files}),
            ("Consul's ca_path", "passing", mutual,
             {"tls": {"internal_rpc": {"ca_path": suite.path("cas"), **files}}}),
            ("a missing key that the server does not need", "passing", private,
             {"ca_file": root[0], **files, "key_file": suite.path("missing")}),
            ("not enabled", "critical", private, {"ca_file": root[0], "enable_agent_tls_for_checks": False})):
        suite.run(suite.dev({"enable_agent_tls_for_checks": True, **settings}),
                  [registered(name, status, http=url)])
