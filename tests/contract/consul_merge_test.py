#!/usr/bin/env python3
"""Restrictions in Consul's files hold on a running agent, both imported and with --consul-config."""

import os
import re

from cases import MESHCTL, Case, Suite, expect, get, on, put, run, soon, write
from loopback_site import HTTPS_PORT, PORTS, Host, own_address
from patterns import Text
from targets import certificate

HERE, OTHER = own_address(1), own_address(2)


def listening(port, *addresses):
    def check(agent):
        sockets = run(["ss", "-Hltnp", f"sport = :{port}"])[1]
        found = re.findall(rf"(\S+):{port} .*pid={agent.daemon.pid},", sockets)
        expect(found == list(addresses), f"port {port} is open on {found}")
    return Case(f"port {port} is open on {addresses or 'no address'}", check)


def has_mode(path, mode):
    def check(_):
        actual = os.stat(path).st_mode & 0o777
        expect(actual == mode, f"{path} has mode {actual:o}")
    return Case(f"{os.path.basename(path)} has mode {mode:o}", check)


def hardened(suite, host):
    ca = certificate(suite, "ca")
    crt, key = certificate(suite, "api", ca)

    def https_requires_a_client_certificate(_):
        curl = ["curl", "-fsS", "--noproxy", "*", "--cacert", ca[0], "--connect-to", f"::{OTHER}:",
                f"https://localhost:{HTTPS_PORT}/v1/status/leader"]
        run([*curl, "--cert", crt, "--key", key])
        expect(run(curl, check=False)[0] != 0, "served without a certificate")

    def writes_depend_on_the_client_address(_):
        curl = ["curl", "-sS", "--noproxy", "*", "-XPUT", f"{host.tcp.http.address}/v1/kv/a", "--interface"]
        expect(run([*curl, OTHER])[1] == "true", "the allowed address cannot write")
        expect("allow_write_http_from" in run([*curl, HERE])[1], "another address can write")

    yield [f'''addresses {{ http = "{HERE}" }}
               ports {{ https = {HTTPS_PORT} }}
               tls {{ https {{ verify_incoming = true }} }}
               enable_script_checks = true
               http_config {{ block_endpoints = ["/v1/kv/secret"], allow_write_http_from = ["{OTHER}"] }}''',
           f'''client_addr = "{OTHER}", verify_incoming = false, enable_script_checks = false
               ca_file = "{ca[0]}", cert_file = "{crt}", key_file = "{key}"
               http_config {{ block_endpoints = ["/v1/agent/self"] }}''']
    yield [listening(PORTS["http"], HERE), listening(PORTS["dns"], OTHER),
           https_requires_a_client_certificate, writes_depend_on_the_client_address,
           put("scripts are off", "agent/check/register", {"Name": "c", "Args": ["true"]},
               Text("script_checks"), 403),
           *[on(host.tcp, get("", path, Text("blocked"), 403)) for path in ("kv/%73ecret/a", "agent/self")],
           get("operators on the socket are exempt", "agent/self")]


def socket_only(suite, host):
    api, upstream, agent = (suite.path(host.name, "run", f"{name}.sock") for name in ("api", "db", "agent"))
    upstreams = "".join(
        f'upstreams {{ destination_name = "db", local_bind_address = "{HERE}", {fields} }}\n' for fields in (
            'local_bind_port = 21900, destination_namespace = "default"',
            'local_bind_port = 21901, destination_peer = "partner"',
            'local_bind_port = 21902, destination_namespace = "team"',
            'local_bind_port = 21903, destination_partition = "team"',
            f'local_bind_socket_path = "{upstream}", local_bind_socket_mode = "0600"'))
    yield [f'addresses {{ http = "unix://{api}" }}',
           f'''client_addr = "{OTHER}", ports {{ http = {PORTS["http"]} }}, unix_sockets {{ mode = "0600" }}
               service {{ name = "web", connect {{ sidecar_service {{ proxy {{ {upstreams} }} }} }} }}''']
    yield [listening(PORTS["http"]), *[soon(listening(port, HERE)) for port in (21900, 21901)],
           *map(listening, (21902, 21903)),
           *[soon(has_mode(path, 0o600)) for path in (api, agent, upstream)]]


def try_scenario(suite, scenario, how):
    """A scenario yields Consul's files and then, once the agent runs, its cases."""
    host = Host(suite, f"{scenario.__name__}-{how}".replace("_", "-"), 1)
    stages = scenario(suite, host)
    folder = suite.path(host.name, "consul.d")
    for number, text in enumerate(next(stages)):
        write(f"{folder}/{number}.hcl", text)
    write(f"{folder}/name.hcl", f'node_name = "{host.name}"')
    if how == "imported":
        write(suite.path(host.name, "conf.d", "consul.yaml"), run([MESHCTL, "config", "import", folder])[1])
    print(host.name)
    host.be_first("allow", *([] if how == "imported" else ["--consul-config", folder]))
    suite.run(host.socket, next(stages))
    host.stop()


with Suite() as suite:
    for scenario in (hardened, socket_only):
        for how in ("imported", "direct"):
            try_scenario(suite, scenario, how)
