#!/usr/bin/env python3
"""Programs that were written for Consul or for any DNS server, unchanged, against `meshd dev` (root).

    clients_test.py [--jobs N] BUILD-FOLDER [NAME...]     by default all; NAME: one of FAMILIES below

The name oidc includes oidc-balancers and sso. legacy selects every legacy-NAME, and keep-alive likewise.

Each name runs in namespaces of its own: ports are fixed, nothing leaves the machine, and no process outlives it.
With --jobs, N names run at once, and each prints its output when it ends.
"""

import importlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "e2e")]
from harness import DEBIAN_PYTHON, PYTHON, Failed, Steps, run  # noqa: E402

FAMILIES = {
    "patroni": "patroni_cluster.Patroni",
    "patroni-network": "patroni_network.PatroniNetwork",
    "mongodb": "mongo_replica_set.Mongodb",
    "vmagent": "scrapers.Vmagent",
    "prometheus": "scrapers.Prometheus",
    "python-consul": "python_libraries.PythonConsul",
    "python-consul2": "python_libraries.PythonConsul2",
    "tooz": "tooz_groups.Tooz",
    "node-consul": "node_library.NodeConsul",
    "proxyless-grpc": "proxyless_grpc.ProxylessGrpc",
    "java": "languages.libraries.Java",
    "go": "languages.libraries.Go",
    "python": "languages.libraries.Python",
    "acme": "acme_gateways.AcmeGateways",
    "haproxy": "balancers.Haproxy",
    "nginx": "balancers.Nginx",
    "caddy": "balancers.Caddy",
    "traefik": "balancers.Traefik",
    "cors": "cross_origin.CrossOrigin",
    "oidc": "oidc_browser.OidcBrowser",
    "oidc-balancers": "gateway_balancers.GatewayBalancers",
    "sso": "single_sign_on.SingleSignOn",
    "dnsmasq": "resolvers.Dnsmasq",
    "unbound": "resolvers.Unbound",
    "bind": "resolvers.Bind",
    "pdns-recursor": "resolvers.PdnsRecursor",
    "dig": "lookups.Dig",
    "kdig": "lookups.Kdig",
    "drill": "lookups.Drill",
    "openapi": "openapi_documents.OpenApiDocuments",
    "json-schema": "json_schema_suite.JsonSchemaSuite",
    "ansible": "ansible_modules.Ansible",
    "consul": "consul_cli.ConsulCli",
    "consul-lock": "consul_lock.ConsulLock",
    "datacenter": "remote_datacenter.RemoteDatacenter",
    "differential": "consul_differential.ConsulDifferential",
    "migration": "consul_migration.ConsulMigration",
    "migration-datacenters": "migration_datacenters.Datacenters",
    "migration-tokens": "migration_hosts.AgentTokens",
    "migration-names": "migration_hosts.NodeNames",
    "migration-allow": "migration_hosts.DefaultAllow",
    "migration-newer": "migration_newer.NewerVersion",
    "vault": "vault_pair.Vault",
    "vault-migration": "vault_migration.VaultMigration",
    "spiffe": "spiffe_clients.Spiffe",
    "spiffe-grpc": "spiffe_clients.SpiffeGrpc",
    "nomad": "nomad_job.Nomad",
    "nomad-identity": "nomad_identity.NomadIdentity",
    "nomad-connect": "nomad_connect.NomadConnect",
    "kubernetes": "kubernetes_pods.KubernetesPods",
    "opentofu": "opentofu_provider.OpentofuProvider",
    "opentofu-backend": "opentofu_backend.OpentofuBackend",
    "webdav": "apache_applications.Webdav",
    "subversion": "apache_applications.Subversion",
    "git": "apache_applications.Git",
    "ntlm": "apache_applications.Ntlm",
    "rabbitmq": "server_applications.Rabbitmq",
    "registry": "server_applications.Registry",
    "cups": "server_applications.Cups",
    "tomcat": "server_applications.Tomcat",
    "icecast": "server_applications.Icecast",
    "lighttpd": "server_applications.Lighttpd",
    "hypercorn": "server_applications.Hypercorn",
    "keep-alive-gunicorn": "keep_alive.servers.Gunicorn",
    "keep-alive-gunicorn-threads": "keep_alive.servers.GunicornThreads",
    "keep-alive-uvicorn": "keep_alive.servers.Uvicorn",
    "keep-alive-node": "keep_alive.servers.Node",
    "keep-alive-tomcat": "keep_alive.servers.Tomcat",
    "keep-alive-prefork": "keep_alive.servers.Prefork",
    "keep-alive-single-thread": "keep_alive.servers.SingleThread",
    "keep-alive-thread-pool": "keep_alive.servers.ThreadPool",
    "mediawiki": "mediawiki.onboarding.Onboarding",
    "legacy-postgresql": "legacy_applications.Postgresql",
    "legacy-mariadb": "legacy_applications.Mariadb",
    "legacy-redis": "legacy_applications.Redis",
    "legacy-postfix": "legacy_applications.Postfix",
    "legacy-openssh": "legacy_applications.Openssh",
    "legacy-samba": "legacy_applications.Samba",
    "legacy-apache": "legacy_applications.Apache",
    "legacy-vsftpd": "legacy_applications.Vsftpd",
    "legacy-rabbitmq": "legacy_applications.Rabbitmq",
    "legacy-erlang": "legacy_applications.Erlang",
    "legacy-jmx": "legacy_applications.Jmx",
    "legacy-php-fpm": "legacy_applications.PhpFpm",
    "legacy-php-fpm-socket": "legacy_applications.PhpFpmSocket",
    "legacy-rsyslog": "legacy_applications.Rsyslog",
    "legacy-bind": "legacy_applications.Bind",
}
GROUPS = {"oidc": ["oidc", "oidc-balancers", "sso"],
          "keep-alive": [name for name in FAMILIES if name.startswith("keep-alive-")],
          "legacy": [name for name in FAMILIES if name.startswith("legacy-")]}
DEBIAN_LIBRARIES = {"python-consul", "python-consul2", "tooz"}  # their steps import Debian's modules
# The shell is the first process there: it reaps orphans, and its end ends all others.
APART = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", "-c", '"$@"; exit $?', "-"]


def as_step(function):
    """What a client library raises fails the step, as Failed does."""
    def step():
        try:
            return function()
        except Failed:
            raise
        except Exception:
            raise Failed(traceback.format_exc(limit=-6)) from None
    return step


def run_family(build, name):
    """Inside the namespaces."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the folder goes, too
    run(["ip", "link", "set", "lo", "up"], timeout=60)
    module, kind = FAMILIES[name].rsplit(".", 1)
    steps = Steps()
    with tempfile.TemporaryDirectory(prefix="clients-", ignore_cleanup_errors=True) as folder:
        family = getattr(importlib.import_module(module), kind)(build, folder)
        steps.daemons = family.running
        try:
            for step in [family.begin, *family.steps()]:
                held = steps.step(f"{name}, {step.__name__.replace('_', ' ')}", as_step(step))
                if not held and (family.chained or step == family.begin):
                    break
        finally:
            steps.step(f"{name}, end", as_step(family.end))
    steps.finish()


def run_apart(build, name, live):
    """Returns (passed, failed); a family that ends without its counts has failed once."""
    started, counts, held = time.monotonic(), (0, 1), []
    python = DEBIAN_PYTHON if name in DEBIAN_LIBRARIES else PYTHON
    with subprocess.Popen([*APART, python, "-B", __file__, "--inside", build, name], stdout=subprocess.PIPE, text=True) as child:
        for line in child.stdout:
            if found := re.fullmatch(r"(\d+) passed, (\d+) failed\n", line):
                counts = int(found[1]), int(found[2])
            elif live:
                print(line, end="", flush=True)
            else:
                held.append(line)
    if child.returncode != 0:
        counts = counts[0], max(counts[1], 1)
    held.append(f"== {name}: {'failed' if counts[1] else 'passed'} in {time.monotonic() - started:.0f} s\n")
    print("".join(held), end="", flush=True)
    return counts


def main(jobs, build, *names):
    total = Steps()
    selected = dict.fromkeys(member for name in names for member in GROUPS.get(name, [name]))
    chosen, build = selected or FAMILIES, os.path.abspath(build)
    jobs = min(jobs, len(chosen))
    with ThreadPoolExecutor(jobs) as pool:
        for passed, failed in pool.map(lambda name: run_apart(build, name, live=jobs == 1), chosen):
            total.passed += passed
            total.failed += failed
    total.finish()


if __name__ == "__main__":
    jobs = 1
    if re.match(r"--jobs [1-9]\d* ", " ".join(sys.argv[1:])):
        jobs = int(sys.argv[2])
        del sys.argv[1:3]
    if sys.argv[1:2] == ["--inside"]:
        run_family(*sys.argv[2:])
    elif len(sys.argv) < 2 or sys.argv[1].startswith("-") or not set(sys.argv[2:]) <= {*FAMILIES, *GROUPS}:
        print(f"{__doc__}\nNames: {' '.join(FAMILIES)}", file=sys.stderr)
        sys.exit(2)
    else:
        main(jobs, *sys.argv[1:])
