#!/usr/bin/env python3
"""Runs a copy of net/mbedtls/download.py whose pin names only a local server. It has no apt or root."""

import contextlib
import hashlib
import http.server
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2] / "net/mbedtls"
DATA = bytes(range(256)) * 1000
NAME = "mbedtls-3.6.7.tar.bz2"
POOL = "pool/main/m/mbedtls/mbedtls_3.6.7.orig.tar.bz2"
OK = b"HTTP/1.1 200 OK\r\n"
RESPONSES = {
    "good": OK + b"\r\n" + DATA,
    "redirect": b"HTTP/1.1 302 Found\r\nLocation: /good\r\n\r\n",
    "missing": b"HTTP/1.1 404 Not Found\r\n\r\n",
    "altered": OK + b"\r\n" + DATA[::-1],
    "short": OK + b"Content-Length: %d\r\n\r\n" % len(DATA) + DATA[:100],
    "chunk": OK + b"Transfer-Encoding: chunked\r\n\r\nff\r\nabc",
    "garbage": b"not HTTP\r\n",
    "oversized": OK + b"\r\n" + DATA * 2,
    "silent": b"",
    "stall": OK + b"\r\n" + DATA[:100],
    "trickle": OK + b"\r\n",
}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self.path)
        kind = next(part for part in self.path.split("/") if part in RESPONSES)
        with contextlib.suppress(ConnectionError):
            self.wfile.write(RESPONSES[kind])
            if kind in ("oversized", "silent", "stall"):
                self.rfile.read()  # until the client gives up
            for _ in range(6000 if kind == "trickle" else 0):
                self.wfile.write(b"x")
                time.sleep(0.01)


class Download(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name).resolve()
        self.scripts = Path(shutil.copytree(SCRIPTS, self.root / "net/mbedtls"))
        self.home = self.root / "home"
        self.cache = self.home / ".cache/meshd/mbedtls"
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.requests = server.requests = []
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)

    def download(self, *sources, status=0, timeout=20, **environment):
        urls = [source if ":" in source else f"{self.url}/{source}" for source in sources]
        pin = {"version": "3.6.7", "size": len(DATA), "sha256": hashlib.sha256(DATA).hexdigest(),
               "urls": urls, "reviewed_debian_versions": []}
        (self.scripts / "pin.json").write_text(json.dumps(pin))
        command = [sys.executable, "-B", self.scripts / "download.py", f"--timeout={timeout}"]
        if os.access(self.write(self.root / "read-only", b"", 0o444), os.W_OK):
            command = [shutil.which("setpriv"), "--bounding-set=-all", "--inh-caps=-all", *command]
        done = subprocess.run(command, env={"HOME": self.home, "PATH": self.root / "bin", **environment},
                              capture_output=True, text=True, timeout=50)
        self.assertEqual(done.returncode, status, done.stderr)
        path = Path(done.stdout.strip())
        if status == 0:
            self.assertEqual(path.read_bytes(), DATA)
        return path, done.stderr

    def write(self, path, data, mode=0o644):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.write_bytes(data)
        path.chmod(mode)
        return path

    def test_downloads_once(self):
        for _ in range(2):
            self.assertEqual(self.download("redirect", "missing"), (self.cache / NAME, ""))
        self.assertEqual(self.requests, ["/redirect", "/good"])

    def test_skips_each_bad_source_in_order(self):
        faults = {"missing": "404", "altered": "SHA-256 is", "short": "truncated", "oversized": "larger",
                  "chunk": "IncompleteRead", "garbage": "not HTTP"}
        _, errors = self.download(*faults, "good")
        self.assertEqual(self.requests, [f"/{name}" for name in [*faults, "good"]])
        for name, reason in faults.items():
            self.assertRegex(errors, f"/{name}: .*{reason}")

    def test_skips_slow_sources(self):
        last = self.write(self.root / NAME, DATA).as_uri()  # cannot time out on a busy host
        _, errors = self.download("silent", "stall", "trickle", last, timeout=0.2)
        self.assertRegex(errors, "silent: .*timed out.*\n.*stall: .*timed out.*\n.*(not finished|timed out)")

    def test_failure_names_the_remedy_and_caches_nothing(self):
        _, errors = self.download("missing", "altered", status=1, MESHD_DEBIAN_MIRROR="not a URL")
        self.assertIn("set MBEDTLS_SOURCE", errors)
        self.assertEqual(list(self.cache.iterdir()), [])

    def test_tries_the_named_mirror_first(self):
        self.download("good", MESHD_DEBIAN_MIRROR=f"{self.url}/missing/")
        self.assertEqual(self.requests, [f"/missing/{POOL}", "/good"])

    def test_uses_the_mirror_and_proxy_of_apt(self):
        for name, output in {"apt-get": f"{self.url}/good/", "apt-config": f"proxy='{self.url}'"}.items():
            self.write(self.root / "bin" / name, f'#!/bin/sh\necho "{output}"'.encode(), 0o755)
        self.download("missing")
        self.assertEqual(self.requests, [f"{self.url}/good/{POOL}"])

    def test_replaces_a_corrupt_cache(self):
        self.write(self.cache / NAME, DATA[::-1])
        self.assertIn("ignoring the cached", self.download("good")[1])
        self.assertEqual(self.download(), (self.cache / NAME, ""))

    def test_reuses_a_cached_debian_package(self):
        self.write(self.cache / "3.6.7-3" / Path(POOL).name, DATA)
        self.download()

    def test_reads_a_read_only_cache(self):
        self.write(self.root / "shared/mbedtls" / NAME, DATA).parent.chmod(0o555)
        self.download(MESHD_CACHE_DIR=self.root / "shared")

    def test_works_without_a_writable_home(self):
        self.home.mkdir()
        for mode in (0o555, 0):
            self.home.chmod(mode)
            self.assertEqual(self.download("good"), (self.root / "build/cache/mbedtls" / NAME, ""))
        self.assertIn("cannot write", self.download("good", status=1, MESHD_CACHE_DIR=self.home)[1])
        self.assertEqual(self.requests, ["/good"])


unittest.main()
