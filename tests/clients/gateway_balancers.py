"""The example in examples/public-api, with a login, on two gateways behind HAProxy and an nginx cache.

Pebble, the OIDC provider, the load balancer and Chromium run on a host outside the mesh. The load balancer
connects from another address of that host for each setting of the gateways.
"""

import hashlib
import json
import os
import re
import shutil
import sys
from pathlib import Path

import mesh
from family import ROOT, SECONDS_MAX, Family, becomes, find, has, same
from harness import PYTHON, run, wait_until
from hosts import NETNS_ETC, Network
from login_site import APPLICATION, SECRET
from oidc_provider import Provider, client, issue_certificate
from pebble import TO_LOG, Dns, Pebble, status_of

sys.path.insert(0, os.path.join(ROOT, "tests", "ui"))
import browser  # noqa: E402

HOST = "api.example.com"
SITE = f"https://{HOST}"
PUBLIC_CA = '"https://acme-v02.api.letsencrypt.org/directory"'
PLAIN_LISTENER = "    - {name: http,"
PROXY_PROTOCOL, TRUSTED, OFFLOADING = "10.77.0.201", "10.77.0.202", "10.77.0.203"
INGRESS = {"gateway": "0.0.0.0", "proxy_protocol_from": [PROXY_PROTOCOL], "trusted_proxies": [TRUSTED],
           "tls_offload_from": [OFFLOADING], "tls_offload_ports": [8080]}
FORGED = ["-H", "X-Forwarded-Proto: https", "-H", "Forwarded: for=192.0.2.1;proto=https"]
HAPROXY = """
defaults
    mode {mode}
    source {source}
    balance roundrobin
    timeout connect 10s
    timeout client 60s
    timeout server 60s
"""
NGINX = """
daemon off; user root; pid {folder}/nginx.pid; error_log stderr;
events {{}}
http {{ access_log off;
  client_body_temp_path {folder}/b; proxy_temp_path {folder}/p; fastcgi_temp_path {folder}/f;
  uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  proxy_cache_path {folder}/cache keys_zone=site:1m;
  upstream gateways {{ {servers} }}
  server {{
    listen 80; listen 443 ssl; ssl_certificate {pem}; ssl_certificate_key {pem};
    location / {{
      proxy_pass http://gateways; proxy_bind {source}; proxy_http_version 1.1;
      proxy_cache site; proxy_cache_key $scheme$host$request_uri; add_header X-Cache $upstream_cache_status;
      proxy_set_header Host $host; proxy_set_header X-Forwarded-Proto $scheme;
      proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
    }} }} }}
"""
FETCH = "fetch(arguments[0], {cache: 'no-store'}).then((response) => arguments[1](response.status));"


class GatewayBalancers(Family):
    def steps(self):
        return [self.reencrypting, self.passing_tcp, self.terminating_with_proxy_protocol,
                self.terminating_without_headers, self.terminating_http, self.forwarded_header,
                self.nginx_cache, self.direct_clients]

    def begin(self):
        self.network, self.hosts, self.browser, self.balancer, self.serial = None, [], None, None, None
        # Network derives its names from the pid, which repeats in every PID namespace.
        for folder in ("/run/netns", NETNS_ETC):
            os.makedirs(folder, exist_ok=True)
            run(["mount", "-t", "tmpfs", "tmpfs", folder], SECONDS_MAX)
        self.network = Network("balancers", 3).__enter__()
        self.outside, *inside = self.network.hosts
        self.outside.enter()
        for address in (PROXY_PROTOCOL, TRUSTED, OFFLOADING):
            self.outside.run(["ip", "addr", "add", f"{address}/24", "dev", "eth0"])
        self.hosts = [mesh.MeshHost(host, mesh.Programs(self.build)) for host in inside]
        self.server, agent = self.hosts
        edge = json.dumps({"services": [{"name": "edge", "ingress": [INGRESS]}]})
        for host in self.hosts:
            host.add_service_file("edge", edge)
        for host, name in zip(self.hosts, ("shop", "web")):
            host.add_service_file(name, f"services: [{{name: {name}, port: 9001, protocol: http}}]")
            host.host.start([PYTHON, "-c", APPLICATION.replace("no-cache", "max-age=600")], name)
        self.server.be_first()
        agent.enter(self.server)
        self.running += [host.daemon for host in self.hosts]
        self.ca = Pebble(self.outside, Dns(self.outside))
        self.provider = Provider(self.folder, [client("shop", SECRET, [f"{SITE}/oauth2/corp/callback"])],
                                 tls=True, address=self.outside.address)
        self.outside.programs.append(self.provider)
        os.mkdir(self.path("balancer"))
        authority, *pair = issue_certificate(self.path("balancer"), HOST)
        self.pem = self.write("balancer.pem", "".join(Path(each).read_text() for each in pair))
        self.roots = self.write("roots.pem", Path(authority).read_text() + self.ca.root)
        browser.FLAGS += ["--ignore-certificate-errors",
                          f"--host-resolver-rules=MAP {HOST} {self.outside.address}"]
        self.browser = browser.Browser()
        return self.run(find("haproxy"), "-v").splitlines()[0]

    def end(self):
        try:
            if self.browser:
                self.browser.driver.quit()
            return mesh.end(self.hosts)
        finally:
            if self.network:
                self.network.__exit__()

    def apply(self):
        def route(name, prefix, **filters):
            return {"kind": "http-route", "name": name, "parents": ["edge"], "hostnames": [HOST], "rules": [
                {"matches": [{"path": {"match": "prefix", "value": prefix}}],
                 "filters": filters, "services": ["web"]}]}

        shutil.copytree(os.path.join(ROOT, "examples", "public-api"), self.path("example"),
                        dirs_exist_ok=True)
        entries = Path(self.path("example", "entries.yaml"))
        text = entries.read_text()
        has(text, PUBLIC_CA, "KEY_HASH", PLAIN_LISTENER)
        text = text.replace(PUBLIC_CA, json.dumps(self.ca.issuer()))
        text = text.replace("KEY_HASH", hashlib.sha256(b"key").hexdigest())
        offloaded = "    - {name: offloaded, port: 8080, protocol: http}\n"
        text = text.replace(PLAIN_LISTENER, offloaded + PLAIN_LISTENER)
        staff = {"providers": [{"name": "corp", "verify_claims": [{"path": ["groups"], "value": "staff"}]}]}
        login = [
            {"kind": "jwt-provider", "name": "corp", "issuer": self.provider.url, "oidc": {
                "client_id": "shop", "client_secret": SECRET, "scopes": ["email", "groups"],
                "trusted_ca": {"inline_string": self.provider.ca_pem}}},
            route("account", "/account", login="corp"), route("public", "/public"),
            {"kind": "service-intentions", "name": "web", "sources": [{"name": "edge", "permissions": [
                {"action": "allow", "http": {"path_exact": "/public"}},
                {"action": "allow", "http": {"path_prefix": "/"}, "jwt": staff}]}]}]
        entries.write_text(text + "".join(f"- {json.dumps(each)}\n" for each in login))
        self.server.ctl("apply", "-f", str(entries))

    def start_balancer(self, command):
        if self.balancer:
            self.balancer.stop()
        self.balancer = self.outside.start([*TO_LOG, *command], "balancer")
        becomes("the load balancer", lambda: ":443 " in self.outside.run(["ss", "-Hltn"])[1], True)

    def haproxy(self, mode, source, plain, secure, terminates=True, rules=()):
        """`plain` and `secure` are the gateways' port and server options for ports 80 and 443."""
        lines = [HAPROXY.format(mode=mode, source=source)]
        for port, target in ((80, plain), (443, secure)):
            tls = f" ssl crt {self.pem}" if port == 443 and terminates else ""
            lines += [f"listen port{port}", f"bind :{port}{tls}", *rules]
            lines += [f"server {host.name} {host.host.address}:{target}" for host in self.hosts]
        config = self.write("haproxy.cfg", "\n".join(lines) + "\n")
        self.start_balancer([find("haproxy"), "-db", "-f", config])

    def curl(self, url, *options, via=None):
        """Returns the status, and the headers and body as text."""
        names = [f"{HOST}:{port}:{(via or self.outside).address}" for port in (80, 443, 8080)]
        text = self.run("curl", "-si", "--max-time", "60", "--cacert", self.roots, *options,
                        *(word for name in names for word in ("--resolve", name)), url, status=None)
        return int(text.split()[1]) if text else 0, text

    def await_certificate(self):
        if self.serial:
            self.ca.switch_account()  # so that the CA validates through this load balancer
            self.apply()
            self.server.ctl("https", "renew", HOST)

        def served():
            status = status_of(self.server, HOST)
            serial = status["State"] == "valid" and int(status["Serial"], 16)
            return serial if serial != self.serial else None

        self.serial = wait_until("a new certificate", served, SECONDS_MAX, 0.1)
        for host in self.hosts:
            becomes("HTTPS", lambda: self.curl(f"{SITE}/public", via=host.host)[0], 200)

    def check_site(self):
        self.await_certificate()
        for host in self.hosts:
            becomes("the provider's discovery",
                    lambda: self.curl(f"{SITE}/account", "-H", "Accept: text/html", via=host.host)[0], 303)
        driver = self.browser.driver
        driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        driver.execute_cdp_cmd("Network.clearBrowserCache", {})
        driver.get(f"http://{HOST}/account?tab=1")
        self.browser.fill("User", "alice")
        self.browser.click("Sign in")
        self.browser.see("alice@example.com")
        same(driver.current_url, f"{SITE}/account?tab=1")
        same(driver.execute_async_script(FETCH, "/account"), 200)
        cookies = "Cookie: " + "; ".join(f"{each['name']}={each['value']}" for each in driver.get_cookies())
        for _ in self.hosts:  # each connection goes to the next gateway
            text = self.curl(f"{SITE}/account", "-H", cookies)[1]
            has(text, "alice@example.com")
            same(re.search(r'(?:x-forwarded-proto": "|proto=)(\w+)', text)[1], "https")
        same([self.curl(f"{SITE}/account")[0] for _ in self.hosts], [401, 401])
        same([self.curl(f"{SITE}/products", "-H", "X-API-Key: key")[0] for _ in self.hosts], [200, 200])
        same([self.curl(f"{SITE}/products")[0] for _ in self.hosts], [401, 401])
        same(self.curl(f"{SITE}/products?limit=101", "-H", "X-API-Key: key")[0], 400)
        for _ in self.hosts:
            status, text = self.curl(f"http://{HOST}/account", "-H", cookies, *FORGED)
            same(status, 308)
            has(text, f"{SITE}/account")

    def reencrypting(self):
        """Like an ALB, it sends no server name and redirects the CA. There is no certificate yet."""
        rules = [f"http-request redirect prefix {SITE} code 308 unless {{ ssl_fc }}", "option forwardfor",
                 "http-request set-header X-Forwarded-Proto https"]
        self.haproxy("http", TRUSTED, "80", "443 ssl verify none", rules=rules)
        self.apply()
        self.check_site()
        same(self.ca.orders(), 1)

    def passing_tcp(self):
        self.haproxy("tcp", PROXY_PROTOCOL, "80 send-proxy-v2", "443 send-proxy-v2", terminates=False)
        self.check_site()

    def terminating_with_proxy_protocol(self):
        self.haproxy("tcp", PROXY_PROTOCOL, "80 send-proxy-v2-ssl", "80 send-proxy-v2-ssl")
        self.check_site()

    def terminating_without_headers(self):
        """Like an NLB."""
        self.haproxy("tcp", OFFLOADING, "80", "8080")
        self.check_site()

    def terminating_http(self):
        """It appends to the client's headers."""
        self.haproxy("http", TRUSTED, "80", "80", rules=[
            "option forwardfor", "http-request add-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]"])
        self.check_site()

    def forwarded_header(self):
        self.haproxy("http", TRUSTED, "80", "80", rules=[
            "http-request add-header Forwarded for=%[src];proto=%[ssl_fc,iif(https,http)]"])
        self.check_site()

    def nginx_cache(self):
        """The application allows caching of every response."""
        servers = " ".join(f"server {host.host.address}:80;" for host in self.hosts)
        config = NGINX.format(folder=self.folder, servers=servers, pem=self.pem, source=TRUSTED)
        self.start_balancer([find("nginx"), "-e", "stderr", "-c", self.write("nginx.conf", config)])
        self.check_site()
        self.curl(f"{SITE}/public")
        has(self.curl(f"{SITE}/public")[1], "X-Cache: HIT")

    def direct_clients(self):
        """No setting applies to a client that bypasses the load balancer."""
        same([self.curl(f"http://{HOST}:{port}/public", *FORGED, via=host.host)[0]
              for host in self.hosts for port in (80, 8080)], [308] * 4)
