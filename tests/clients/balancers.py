"""Load balancers find the instances of a service: HAProxy, nginx and Caddy by DNS, Traefik by the catalog and by keys."""

from family import AGENT, Family, becomes, find, serve_page
from harness import Http

HAPROXY = """
defaults
  mode http
  timeout connect 10s
  timeout client 30s
  timeout server 30s
resolvers mesh
  nameserver agent 127.0.0.1:8600
  accepted_payload_size 8192
  hold obsolete 1s
listen web
  bind 127.0.0.1:80
  balance roundrobin
  server-template web 20 _web._tcp.service.consul resolvers mesh resolve-opts allow-dup-ip resolve-prefer ipv4 init-addr none
"""
NGINX = """
daemon off; pid {folder}/nginx.pid; error_log stderr;
events {{}}
http {{ access_log off;
  client_body_temp_path {folder}/b; proxy_temp_path {folder}/p; fastcgi_temp_path {folder}/f; uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  resolver 127.0.0.1:8600 valid=1s;
  server {{ listen 127.0.0.1:80; location / {{ set $service web.service.consul; proxy_pass http://$service:8080; }} }} }}
"""
CADDY = """
{
  admin off
}
http://:80 {
  reverse_proxy {
    dynamic srv _web._tcp.service.consul {
      refresh 1s
      resolvers 127.0.0.1:8600
    }
    transport http {
      resolvers 127.0.0.1:8600
    }
  }
}
"""


class Balancer(Family):
    tags = []

    def command(self):
        raise NotImplementedError

    def port(self, number):
        return 8080 + number

    def add(self, number):
        serve_page(str(number), f"127.0.1.{number}", self.port(number))
        self.register("web", number, self.port(number), Tags=self.tags)

    def page(self, path="/"):
        status, _, body = Http("127.0.0.1:80").call("GET", path)
        return int(body) if status == 200 else f"status {status}"

    def wait_for(self, numbers):
        becomes("the instances that answer", lambda: {self.page() for _ in range(12 * len(numbers))}, set(numbers))

    def spreads_requests(self):
        self.add(1)
        self.add(2)
        self.start("balancer", self.command())
        self.wait_for([1, 2])
        return "both instances answer"

    def follows_health(self):
        self.set_health("web-1", "critical")
        self.wait_for([2])
        self.set_health("web-1", "passing")
        self.wait_for([1, 2])
        return "an instance gets nothing while its check fails, though it would answer"

    def follows_the_catalog(self):
        for number in range(3, 17):
            self.add(number)
        self.deregister("web-2")
        self.wait_for([1, *range(3, 17)])
        return "14 instances come and one goes"

    def steps(self):
        return [self.spreads_requests, self.follows_health, self.follows_the_catalog]


class Haproxy(Balancer):
    def version(self):
        return self.run(find("haproxy"), "-v")

    def command(self):
        return [find("haproxy"), "-db", "-f", self.write("haproxy.cfg", HAPROXY)]


class Nginx(Balancer):
    def version(self):
        return self.run(find("nginx"), "-v")

    def port(self, number):
        """It asks for addresses, not for SRV."""
        return 8080

    def command(self):
        return [find("nginx"), "-e", "stderr", "-c", self.write("nginx.conf", NGINX.format(folder=self.folder))]


class Caddy(Balancer):
    def version(self):
        return self.package_version("caddy")

    def command(self):
        return [find("caddy"), "run", "--adapter", "caddyfile", "--config", self.write("Caddyfile", CADDY)]


class Traefik(Balancer):
    tags = ["traefik.enable=true", "traefik.http.routers.web.rule=Path(`/`)"]

    def version(self):
        return self.run(find("traefik"), "version")

    def command(self):
        self.api("PUT", "/v1/kv/traefik/http/routers/keys/rule", b"Path(`/first`)")
        self.api("PUT", "/v1/kv/traefik/http/routers/keys/service", b"web@consulcatalog")
        # It asks by itself once an hour: whatever it learns, its blocking queries have told it.
        return [find("traefik"), "--entrypoints.web.address=127.0.0.1:80", "--global.checknewversion=false", "--global.sendanonymoususage=false",
                f"--providers.consulcatalog.endpoint.address={AGENT}", "--providers.consulcatalog.exposedbydefault=false",
                "--providers.consulcatalog.watch=true", "--providers.consulcatalog.refreshinterval=1h", f"--providers.consul.endpoints={AGENT}"]

    def follows_keys(self):
        def routed():
            return [path for path in ("/first", "/second") if isinstance(self.page(path), int)]
        becomes("the paths with a route", routed, ["/first"])
        self.api("PUT", "/v1/kv/traefik/http/routers/keys/rule", b"Path(`/second`)")
        becomes("the paths with a route", routed, ["/second"])
        return "a route that is kept in keys changes with them"

    def steps(self):
        return [*super().steps(), self.follows_keys]
