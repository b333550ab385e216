"""The names java, go and python: the guide's example, the SPIFFE and Consul libraries, and gRPC."""

import contextlib
import json
import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from clustered import expect_closed
from family import FETCHED, ROOT, SECONDS_MAX, becomes, fetched, has, same
from harness import expect
from languages.grpc_differential import GrpcDifferential
from languages.two_hosts import PORTS, USERS

GUIDE = Path(ROOT, "docs", "languages.md")
REFERENCE = Path(ROOT, "docs", "reference", "libraries.md")


def code_blocks(language, page=GUIDE):
    return re.findall(rf"^```{language}\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)


class Language(GrpcDifferential):
    example_file = None  # in examples/languages

    def installed(self):
        """The version of each library, by its name in the manual."""
        raise NotImplementedError

    def example(self):
        """The command and its environment."""
        raise NotImplementedError

    def library_steps(self):
        raise NotImplementedError

    def definition(self):
        return code_blocks("yaml")[0]

    def version(self):
        return ", ".join(f"{name} {version}" for name, version in self.installed().items())

    def all_steps(self):
        return [self.manual, self.guide, *self.library_steps(), *self.grpc_steps(), self.spiffe]

    def manual(self):
        has(REFERENCE.read_text(), *(f"{name} {version}" for name, version in self.installed().items()))
        source = {line.strip() for line in Path(ROOT, "examples/languages", self.example_file).open()}
        shown = [line.strip() for block in code_blocks(self.language) for line in block.splitlines()]
        expect(shown, f"the guide has no {self.language} code")
        same([line for line in shown if line not in source], [])
        return f"it names these versions, and its {len(shown)} lines of code are the example's"

    @contextlib.contextmanager
    def application(self, user, command, env):
        program = self.callee.host.start(["sh", "-c", 'exec "$@" >&2', "-", *command], user, USERS[user],
                                         self.env | self.home(user) | env)
        self.running.append(program)
        yield
        self.running.remove(program)
        program.stop(signal.SIGTERM, SECONDS_MAX)

    def guide(self):
        """The hosts have no systemd, so a user replaces the unit."""
        settings = self.definition().replace("unit: orders.service", f"user: '{USERS['orders']}'")
        self.callee.add_service_file("orders", settings)
        self.callee.ctl("reload")
        command, env = self.example()

        def get(path):
            return self.get(self.caller, "web", f"http://orders.mesh/{path}")
        with self.application("orders", command, env | self.library_mode(self.callee, "orders")):
            becomes("a call without an intention", lambda: "DENIED" in get("caller"), True)
            for service, caller in (("orders", "web"), ("stock", "orders"), ("greeter", "orders")):
                self.caller.ctl("intentions", "allow", caller, service)
            becomes("the caller", lambda: get("caller"),
                    f'By={self.spiffe_id("orders")};Subject="CN=web";URI={self.spiffe_id("web")}')
            becomes("a call through the proxy", lambda: get("stock"), "12 in stock")
            becomes("a proxyless call", lambda: get("greeter"), "SERVING")
            expect_closed(self.caller, self.callee, 8080)
            checks = list(self.api("GET", "/v1/agent/checks"))
            self.callee.ctl("reload")
            has(list(self.api("GET", "/v1/agent/checks")), "service:orders", *checks)
        return "orders calls stock, learns its caller and calls greeter without the proxy"

    def spiffe(self):
        def current(part):
            return self.client.run("certificate")[part]
        same(current("id"), self.spiffe_id("web"))
        same(self.client.run("token"), self.spiffe_id("web"))
        self.caller.ctl("ca", "rotate")
        becomes("both roots", lambda: current("roots"), 2)
        revoked = current("serial")
        self.caller.ctl("certificates", "revoke", revoked.zfill(len(revoked) + len(revoked) % 2))
        becomes("a replacement", lambda: current("serial") != revoked, True)
        self.reaches(self.client, self.target("go", "proxyless"), *PORTS["go"])
        return "an X.509 SVID and a JWT; both it and gRPC follow a CA rotation and a revocation"


class Java(Language):
    language, example_file = "java", "spring/src/main/java/example/Orders.java"

    def installed(self):
        jars = " ".join(os.listdir(fetched("languages", "java", "target", "dependency")))
        artifacts = {"Spring Boot": "spring-boot", "Spring Cloud Consul": "spring-cloud-consul-discovery",
                     "grpc-java": "grpc-xds", "java-spiffe": "java-spiffe-core"}
        return {name: re.search(rf"\b{jar}-([\d.]+)\.jar", jars)[1] for name, jar in artifacts.items()}

    def definition(self):
        return re.sub(r" +check:.*\n", "", super().definition().replace("services:", "service_settings:"))

    def spring_token(self, service):
        return self.token(service, code_blocks("hcl", REFERENCE)[0].replace("orders", service))

    def example(self):
        return self.java("orders", "spring", "Orders"), {"CONSUL_TOKEN": self.spring_token("orders")}

    def library_steps(self):
        return [self.spring_cloud_consul, self.tomcat_with_http2]

    def spring_cloud_consul(self):
        """No file describes shop, and it registers a second service for its management port."""
        def get(path):
            return self.get(self.callee, "stranger", f"http://127.0.0.1:8081/{path}")
        self.api("PUT", "/v1/kv/config/shop/sale", b"on")
        command = [*self.java("shop", "java", "Orders"), "--spring.application.name=shop",
                   "--server.port=8081", "--management.server.port=8082", "--spring.config.import=consul:"]
        with self.application("shop", command, {"CONSUL_TOKEN": self.spring_token("shop")}):
            becomes("the health check", lambda: len(self.healthy("shop")), 1)
            self.caller.ctl("intentions", "allow", "shop", "stock")
            becomes("a call as shop", lambda: get("stock"), "12 in stock")
            self.capture(self.callee, "shop")
            becomes("a balanced call to a closed port", lambda: get("balanced"), "12 in stock")
            self.is_captured(self.healthy("shop")[0]["Address"], 8081)
            self.apply(kind="service-defaults", name="shop", protocol="http")
            self.caller.ctl("intentions", "allow", "web", "shop")
            becomes("port 80", lambda: self.get(self.caller, "web", "http://shop.mesh/stock"), "12 in stock")
            same(get("setting"), "on after 0 refreshes")
            self.api("PUT", "/v1/kv/config/shop/sale", b"off")
            becomes("a refresh", lambda: get("setting"), "off after 1 refreshes")
        becomes("the deregistration", lambda: self.api("GET", "/v1/catalog/service/shop"), [])
        return "registration, identity, capture, load balancing, port 80, configuration and deregistration"

    def tomcat_with_http2(self):
        """Tomcat closes a connection after a few resets, or after a large header."""
        url = "http://tomcat.mesh:8083"

        def get(path, *options):
            return self.get(self.caller, "web", f"{url}/{path}", *options)

        def abandon():
            self.caller.curl(f"{url}/wait", "--max-time", "0.3", check=False, user=USERS["web"])
        self.callee.add_service_file("tomcat", "services: [{name: tomcat, port: 8083, protocol: http2}]")
        self.callee.ctl("reload")
        self.allow("tomcat", "web")
        command = [*self.java("shop", "java", "Orders"), "--server.port=8083", "--server.http2.enabled=true",
                   "--spring.cloud.consul.enabled=false"]
        with self.application("shop", command, {}), ThreadPoolExecutor(31) as threads:
            becomes("Tomcat", lambda: get("waiting"), "0")
            innocent = threads.submit(get, "wait", "--max-time", "0")
            try:
                becomes("the slow request", lambda: get("waiting"), "1")
                for call in [threads.submit(abandon) for _ in range(30)]:
                    call.result()
                for _ in range(20):
                    abandon()
                get("waiting", "--header", "x-large: " + "x" * 20_000)
            finally:
                self.get(self.callee, "stranger", "http://127.0.0.1:8083/release")
            same(innocent.result(), "released")
        return "a slow request survives other callers' 50 cancellations and a large header"

    def is_captured(self, name, port):
        expect(not name[0].isdigit(), f"Spring registered {name}, which is not a host name")
        self.capture(self.caller, "stranger")

        def succeeds():
            url = f"http://{name}:{port}/stock"
            return self.caller.curl(url, check=False, user=USERS["stranger"])[0] == 0
        becomes("a captured call without an intention", succeeds, False)
        self.caller.ctl("intentions", "allow", f"node/{self.caller.name}", "shop")
        becomes("a captured call with an intention", succeeds, True)


class Go(Language):
    language, example_file = "go", "go/main.go"

    def installed(self):
        listing = self.run("go", "version", "-m", fetched("languages", "driver"))
        modules = {"grpc-go": "google.golang.org/grpc", "go-spiffe": "go-spiffe/v2",
                   "consul/api": "consul/api"}
        return {name: re.search(rf"{module}\tv(\S+)", listing)[1] for name, module in modules.items()}

    def example(self):
        return [f"{self.fetched}/languages/orders"], {}

    def library_steps(self):
        return [self.consul_client]

    def consul_client(self):
        driver = self.driver("go", self.callee, "shop", {"CONSUL_HTTP_TOKEN": self.management})
        return "; ".join(driver.run("consul", name=name)
                         for name in ("keys", "locks", "entries", "acls", "catalog", "services"))


class Python(Language):
    language, example_file = "python", "python/orders.py"

    def installed(self):
        packages = next(Path(fetched("python", "lib")).glob("python3.*/site-packages"))
        manifest = json.loads((packages / "ansible_collections/community/general/MANIFEST.json").read_text())
        versions = {name: next(packages.glob(f"{name}-*.dist-info")).stem.split("-")[1]
                    for name in ("grpcio", "spiffe", "fastapi", "uvicorn", "httpx", "ansible")}
        return versions | {"community.general": manifest["collection_info"]["version"]}

    def example(self):
        return [*self.python, "-m", "uvicorn", "--app-dir", f"{self.source}/examples/languages/python",
                "--port", "8080", "orders:app"], {}

    def library_steps(self):
        return [self.ansible]

    def play(self, port):
        """Returns the names of the tasks that changed something."""
        variables = {"token": self.management, "cart_port": port,
                     "ansible_python_interpreter": f"{FETCHED}/python/bin/python"}
        output = self.run(*self.callee.host.inside([
            fetched("python", "bin", "ansible-playbook"), "--inventory", "localhost,",
            "--connection", "local", "--extra-vars", json.dumps(variables),
            f"{ROOT}/tests/clients/languages/playbook.yaml"]))
        return re.findall(r"^TASK \[(.+)\] \*+\nchanged", output, re.MULTILINE)

    def ansible(self):
        same(self.play(80), "policy role token service check key session lock unlock".split())
        same(self.api("GET", "/v1/acl/policy/name/cart")["Datacenters"], ["dc1"])
        # The modules never find a check, a role with policies or a policy with datacenters unchanged.
        same(self.play(81), "policy role service check session lock unlock".split())
        same(self.api("GET", "/v1/agent/service/cart")["Port"], 81)
        return "a playbook creates seven kinds of objects, and a second run changes the service's port"
