#!/usr/bin/env python3
"""Runs the examples of the API reference on three hosts, and checks that each own endpoint has one.

    api_examples_test.py BUILD-FOLDER

A JSON result on a page is an excerpt: the response may have more fields and more items in a non-empty list.
"..." in a string matches any text. A number with a decimal point, and an index, match any number.
$name matches any value, and sets that shell variable for later examples. Other output follows transcript.py.
"""

import json
import os
import re
import shlex
import shutil
from pathlib import Path

from harness import PYTHON, expect, run, wait_until
from mesh import MeshHost, run_steps
from oidc_provider import Provider, client
from pebble import Dns, Pebble
from transcript import ROOT, Command, Shell, read_commands

REFERENCE = ROOT / "docs/reference"
PAGES = [REFERENCE / name for name in ("mesh-api.md", "api-usage.md", "peering-api.md")]
OWN = re.compile(r"\w+ /(metrics|v1/(mesh/.*|spiffe/.*|operator/(replication|reset-time)))"
                 r"|PUT /v1/peering/:name")
# Only `meshctl migrate` and `meshctl run` use these.
INTERNAL = {"GET /v1/mesh/migration/rows", "PUT /v1/mesh/migration/rows",
            "GET /v1/mesh/run/:service", "POST /v1/mesh/run/:service"}
CALLBACK = "http://localhost:8550/oidc/callback"
CONFIGURATION = {
    "library_mode": {"jwt_issuer": "https://mesh.example.com/v1/spiffe"},
    "services": [{"name": "edge", "ingress": [{"gateway": "0.0.0.0"}]},
                 {"name": "web", "process": {"user": "4001"}}]}
BACKENDS = {"services": [
    {"name": "shop", "port": 8080, "protocol": "http"},
    {"name": "orders", "id": "orders-1", "port": 8081, "protocol": "http"},
    {"name": "db", "port": 5432, "checks": [{"name": "TCP", "tcp": "127.0.0.1:5432", "interval": "1s"}]}]}
CANARY = {"kind": "service-splitter", "name": "pay",
          "splits": [{"weight": 100, "service": "pay"}, {"weight": 0, "service": "pay-next"}],
          "canary": {"service": "pay-next"}}
CALLER = """
import http.client, time
connection = http.client.HTTPConnection("orders.mesh")
while True:
    try:
        connection.request("GET", "/cart")
        connection.getresponse().read()
    except (OSError, http.client.HTTPException):
        connection.close()
    time.sleep(0.2)
"""


def bindings(shown, actual, field=""):
    """Returns the variables that the excerpt sets, or None if it does not match."""
    if isinstance(shown, dict):
        if not isinstance(actual, dict) or not shown.keys() <= actual.keys():
            return None
        parts = [bindings(value, actual[key], "Index" if field == "Tables" else key)
                 for key, value in shown.items()]
    elif isinstance(shown, list) and shown and isinstance(actual, list):
        parts = [next((found for item in actual if (found := bindings(one, item)) is not None), None)
                 for one in shown]
    elif isinstance(shown, str) and re.fullmatch(r"\$\w+", shown):
        return {shown[1:]: actual} if actual else None
    else:
        return {} if scalar_matches(shown, actual, field) else None
    return None if None in parts else {name: value for part in parts for name, value in part.items()}


def scalar_matches(shown, actual, field):
    if isinstance(shown, str) and isinstance(actual, str):
        return re.fullmatch(".*".join(map(re.escape, shown.split("..."))), actual, re.S)
    if isinstance(shown, float) or type(shown) is int and field.endswith("Index"):
        return type(actual) in (int, float)
    return type(shown) is type(actual) and shown == actual


class Example(Command):
    variables = None

    def repeatable(self):
        """Reads, and the removal of a root, which is rejected until the server has its new certificate."""
        return re.match(r"api (GET |POST '/v1/mesh/(preview|probe)|DELETE ./v1/mesh/ca/)", self.text)

    def matches(self, status, output):
        if not self.output.startswith(("{", "[")):
            return super().matches(status, output)
        shown = json.loads(re.sub(r": (\$\w+)", r': "\1"', self.output))
        try:
            self.variables = bindings(shown, json.loads(output))
        except ValueError:
            return False
        return status == 0 and self.variables is not None


def own_endpoints():
    """{endpoint: parameters}, from the table that unit_http_api holds to the routes."""
    rows = re.findall(r"^\| `(\w+ \S+)`\S* \|(.*?)\|", (REFERENCE / "api.md").read_text(), re.M)
    return {endpoint: re.findall(r"`(\S+)`", names) for endpoint, names in rows
            if OWN.fullmatch(endpoint) and endpoint not in INTERNAL}


class ApiExamples:
    def __init__(self, network, programs):
        self.a, self.b, self.c = self.hosts = [MeshHost(host, programs) for host in network.hosts]
        self.folder = Path(self.a.host.path("examples"))
        self.examples = [Example(**vars(command)) for page in PAGES for command in read_commands(page)]

    def steps(self):
        return [self.wrong_excerpts_do_not_match, self.every_own_endpoint_is_described, self.start_hosts,
                self.publish_an_api, self.add_an_identity_provider, self.run_the_examples]

    def wrong_excerpts_do_not_match(self):
        actual = {"Name": "web", "Count": 1, "Rows": [{"ID": "a", "Up": True}, {"ID": "b", "Up": False}]}
        expect(bindings({"Name": "w...", "Count": 2.5, "Rows": [{"ID": "$id", "Up": False}]}, actual)
               == {"id": "b"}, "a correct excerpt does not match")
        for shown in ({"Nam": "web"}, {"Name": "we"}, {"Count": 2}, {"Count": True}, {"Name": 1.5},
                      {"Rows": []}, {"Rows": [{"ID": "a", "Up": False}]}, [actual]):
            expect(bindings(shown, actual) is None, f"{shown} matches")

    def every_own_endpoint_is_described(self):
        requests = [" ".join(request) for example in self.examples if example.output
                    for request in re.findall(r"api (\w+) ['\"]?([^\s?'\"]+)", example.text)]
        text = "".join(page.read_text() for page in PAGES)
        endpoints = own_endpoints()
        expect(endpoints, "api.md has no table of endpoints")
        for endpoint, parameters in endpoints.items():
            pattern = re.sub(r":\w+", "[^/]+", re.sub(r"\+\w+", ".+", endpoint))
            expect(any(re.fullmatch(pattern, request) for request in requests),
                   f"{endpoint} has no example with a result in {PAGES[0].name}")
            for name in parameters:
                expect(re.search(rf"[`?&]{name}[`=&'\"]", text), f"{endpoint}: `{name}` is not described")
        return f"{len(endpoints)} endpoints"

    def start_hosts(self):
        self.a.host.enter()
        self.a.add_service_file("site", json.dumps(CONFIGURATION))
        self.b.add_service_file("site", json.dumps(BACKENDS))
        for service in BACKENDS["services"][:2]:
            name = service["name"]
            self.b.host.start([PYTHON, str(ROOT / "examples/app.py"), name, str(service["port"])], name)
        self.token = self.a.be_first()["ManagementToken"]
        self.b.enter(self.a)
        self.c.join(self.a.ctl("token", "join").strip())
        self.a.ctl("intentions", "allow", "web", "orders")
        self.a.host.start([PYTHON, "-c", CALLER], "web", user=4001)

    def publish_an_api(self):
        ca = Pebble(self.a.host, Dns(self.a.host))
        shutil.copytree(ROOT / "examples/public-api", self.folder)
        key, key_hash = self.a.ctl("config", "key", "partners", "globex", "--no-store").split()
        entries = self.folder / "entries.yaml"
        text, count = re.subn(r'"https://.*/directory"', lambda _: json.dumps(ca.issuer()),
                              entries.read_text())
        expect(count == 1, "the example does not name one CA")
        entries.write_text(text.replace("KEY_HASH", key_hash) + f"- {json.dumps(CANARY)}\n")
        self.a.ctl("apply", "-f", str(entries))
        (self.folder / "root.pem").write_text(ca.root)
        call = ["--cacert", str(self.folder / "root.pem"), "-H", f"X-API-Key: {key}",
                "--resolve", f"api.example.com:443:{self.a.host.address}"]
        wait_until("a call through the gateway",
                   lambda: self.a.curl("https://api.example.com/products", *call, check=False)[0] == 0, 60)

    def add_an_identity_provider(self):
        clients = [client("mesh", "secret", [CALLBACK], device=True, application_type="native")]
        provider = Provider(str(self.folder), clients, tls=True)
        self.a.host.programs.append(provider)
        self.a.http.put("/v1/acl/auth-method", {
            "Name": "corp", "Type": "oidc", "DisplayName": "Corp ID",
            "Config": {"OIDCDiscoveryURL": provider.url, "OIDCDiscoveryCACert": provider.ca_pem,
                       "OIDCClientID": "mesh", "OIDCClientSecret": "secret",
                       "AllowedRedirectURIs": [CALLBACK]}})

    def write_own_ca(self):
        certificate, key = self.folder / "ca.pem", self.folder / "ca.key"
        run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-days", "3650", "-subj", "/CN=Example CA", "-addext", "keyUsage=keyCertSign,cRLSign",
             "-keyout", str(key), "-out", str(certificate)])
        body = {"Certificate": certificate.read_text(), "Key": key.read_text()}
        (self.folder / "ca.json").write_text(json.dumps(body))

    def run_the_examples(self):
        self.write_own_ca()
        path = f"{os.path.dirname(self.a.programs.meshctl)}:/usr/bin:/bin"
        with Shell(["env", "-i", f"--chdir={self.folder}", f"PATH={path}", f"TOKEN={self.token}",
                    f"MESHD_HTTP_ADDR={self.a.socket}", "bash"]) as shell:
            for example in self.examples:
                example.check(shell.execute)
                for name, value in (example.variables or {}).items():
                    shell.execute(f"{name}={shlex.quote(str(value))}")
        return f"{len(self.examples)} commands"


if __name__ == "__main__":
    run_steps("host", 3, ApiExamples)
