#!/usr/bin/env python3
"""tls_test.py BUILD: TLS versions and algorithms of health checks and the HTTPS API, against OpenSSL."""
import contextlib
import re
import socket
import ssl
import sys
import tempfile
from pathlib import Path

from harness import Daemon, DevDaemon, Steps, expect, run, wait_until

KEYS = {"rsa": ["rsa:2048"], "p256": ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"], "ed25519": ["ed25519"]}
# Options that restrict either s_server or s_client.
RESTRICTIONS = [
    "-tls1_3",
    "-tls1_2",
    "-tls1_3 -ciphersuites TLS_AES_256_GCM_SHA384",
    "-tls1_2 -cipher ECDHE-RSA-AES256-GCM-SHA384",
    "-tls1_3 -ciphersuites TLS_CHACHA20_POLY1305_SHA256",
    "-tls1_2 -cipher ECDHE-RSA-CHACHA20-POLY1305",
    "-tls1_3 -groups X25519",
    "-tls1_2 -groups X25519",
    "-tls1_3 -groups X448:P-384",
    "-tls1_3 -sigalgs rsa_pss_rsae_sha384",
    "-tls1_3 -sigalgs rsa_pss_rsae_sha512",
    "-tls1_2 -sigalgs RSA+SHA512",
    "-tls1_3 -max_send_frag 512",
    "-tls1_2 -max_send_frag 512",
]


class Tls:
    def __init__(self, build, folder, cleanup):
        self.meshd, self.folder, self.cleanup = f"{build}/daemon/meshd", folder, cleanup
        self.count = 0
        for name, kind in KEYS.items():
            run(
                [
                    "openssl",
                    "req",
                    "-x509",
                    "-nodes",
                    "-subj",
                    "/CN=site",
                    "-newkey",
                    *kind,
                    "-out",
                    f"{folder}/{name}.crt",
                    "-keyout",
                    f"{folder}/{name}.key",
                ],
                timeout=60,
            )
        self.start_agent("")

    def path(self):
        self.count += 1
        return f"{self.folder}/{self.count}"

    def config(self, text):
        folder = Path(self.path())
        folder.mkdir()
        (folder / "agent.hcl").write_text(text)
        return ["--consul-config", str(folder)]

    def start_agent(self, settings):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.https_port = probe.getsockname()[1]
        self.agent = DevDaemon(
            self.meshd,
            self.path(),
            self.config(
                f"ports {{ https = {self.https_port} }}\n"
                f'cert_file = "{self.folder}/rsa.crt"\nkey_file = "{self.folder}/rsa.key"\n{settings}'
            ),
        )
        self.cleanup.callback(self.agent.stop)

    def register(self, port, **fields):
        name = f"check-{port}-{self.count}"
        self.count += 1
        self.agent.http.put(
            "/v1/agent/check/register",
            {
                "Name": name,
                "HTTP": f"https://127.0.0.1:{port}/",
                "TLSSkipVerify": True,
                "Interval": "1s",
                **fields,
            },
        )
        return name

    def expect_checks(self, cases):
        """Each case is a key, options of s_server, and the expected text in the check's output."""
        names = []
        for key, options, _ in cases:
            command = f"exec openssl s_server -www -accept 127.0.0.1:0 -cert $0.crt -key $0.key {options} >&2"
            server = Daemon(["sh", "-c", command, f"{self.folder}/{key}"], self.path())
            self.cleanup.callback(server.stop)
            port = wait_until(
                "s_server listens", lambda: re.search(r"ACCEPT \S+:(\d+)\n", server.log_text()), 20
            )[1]
            names.append(self.register(port))
        for name, (key, options, text) in zip(names, cases):
            output = wait_until(
                "a result", lambda: self.agent.http.json("/v1/agent/checks")[name]["Output"], 20
            )
            expect(text in output, f"{key} {options}: {output[:400]}")
            self.agent.http.put(f"/v1/agent/check/deregister/{name}")
        return f"{len(cases)} servers"

    def request(self, options):
        client = f"openssl s_client -ign_eof {options} -connect 127.0.0.1:{self.https_port}"
        request = r"GET /v1/status/leader HTTP/1.0\r\n\r\n"
        return run(["sh", "-c", f"printf '{request}' | {client} 2>&1"], check=False)[1]

    def sound_servers_pass(self):
        pss = ["-tls1_2 -sigalgs rsa_pss_rsae_sha256", "-tls1_2 -serverpref"]
        return self.expect_checks(
            [("p256", "", ": 200"), *(("rsa", options, ": 200") for options in RESTRICTIONS + pss)]
        )

    def failures_name_the_cause(self):
        return self.expect_checks(
            [
                ("ed25519", "-tls1_3", "Ed25519"),
                ("ed25519", "-tls1_2", "Ed25519"),
                ("rsa", "-tls1_2 -cipher AES128-SHA", "none of our TLS versions or cipher suites"),
                ("rsa", "-tls1_3 -Verify 1", "requires a client certificate"),
            ]
        )

    def addresses_are_not_sent_as_server_names(self):
        names = []
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{self.folder}/p256.crt", f"{self.folder}/p256.key")
        context.sni_callback = lambda _socket, name, _context: names[-1].add(name)
        for fields in ({}, {"TLSServerName": "site.example"}):
            names.append(set())  # a HelloRetryRequest makes the client send the name twice
            with socket.create_server(("127.0.0.1", 0)) as listener:
                listener.settimeout(20)
                check = self.register(listener.getsockname()[1], **fields)
                context.wrap_socket(listener.accept()[0], server_side=True).close()
                self.agent.http.put(f"/v1/agent/check/deregister/{check}")
        expect(names == [{None}, {"site.example"}], names)
        return "only host names are"

    def api_serves_restricted_clients(self):
        expect("New, TLSv1.3" in self.request(""), "TLS 1.3 is not the default")
        for options in RESTRICTIONS:
            output = self.request(options)
            expect("200 OK" in output, f"{options}: {output[:600]}")
        return f"{len(RESTRICTIONS)} clients"

    def minimum_version(self):
        self.start_agent('tls { defaults { tls_min_version = "TLSv1_3" } }')
        expect("200 OK" in self.request("-tls1_3"), "a TLS 1.3 client was rejected")
        expect("alert protocol version" in self.request("-tls1_2"), "a TLS 1.2 client was not rejected")
        self.expect_checks([("p256", "", ": 200"), ("p256", "-tls1_2", "configured minimum")])
        return "TLS 1.2 is rejected in both roles"


def main():
    steps = Steps()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        tls = Tls(sys.argv[1], folder, cleanup)
        for step in (
            tls.sound_servers_pass,
            tls.failures_name_the_cause,
            tls.addresses_are_not_sent_as_server_names,
            tls.api_serves_restricted_clients,
            tls.minimum_version,
        ):
            steps.step(step.__name__.replace("_", " "), step)
    return steps.finish()


if __name__ == "__main__":
    sys.exit(main())
