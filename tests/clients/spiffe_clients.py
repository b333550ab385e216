"""The SPIFFE Workload API with grpcio, and with go-spiffe, Traefik and Vault."""

import json
import os
import re
import signal
import ssl
from pathlib import Path

from family import SECONDS_MAX, becomes, fetched, find, has, same, serve_page
from harness import PYTHON, Daemon, Http, expect
from library_host import ISSUER, TCP_PORT, USER, LibraryHost
from manager import Adopted, become_subreaper

SOURCES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "spiffe")
APPLICATION_PORT, DIRECT_PORT, GO_PORT, VAULT = 9000, 9443, 9444, "127.0.0.1:8200"
PEER = "127.0.0.2"


class SpiffeGrpc(LibraryHost):
    def version(self):
        self.client = [PYTHON, os.path.join(SOURCES, "client.py")]
        return "grpcio " + self.run(PYTHON, "-c", "import grpc; print(grpc.__version__)")

    def call(self, unit, *words, target=None):
        output = self.run(*self.inside(unit, *self.client, target or f"unix://{self.socket}", *words))
        return json.loads(output.splitlines()[-1])

    def identifies_units(self):
        same(self.call("web", "FetchX509SVID").get("id"), self.spiffe_id("web"))
        same(self.call("db", "FetchX509SVID").get("id"), self.spiffe_id("db"))
        same(self.call("db", "FetchX509SVID", target=f"127.0.0.1:{TCP_PORT}").get("id"), self.spiffe_id("db"))
        for unit, reason in (("plain", "does not set library_mode"), ("other", "matches no service")):
            denial = self.call(unit, "FetchX509SVID")
            same(denial.get("error"), "PERMISSION_DENIED")
            has(denial["details"], reason)
        return "two units of one user get different identities, and other processes get none"

    def rejects_bad_requests(self):
        same(self.call("web", "FetchX509SVID!").get("error"), "INVALID_ARGUMENT")
        same(self.call("web", "FetchWITSVID").get("error"), "UNIMPLEMENTED")
        same(self.call("web", "FetchJWTSVID", "api", self.spiffe_id("db")).get("error"), "PERMISSION_DENIED")
        return "no security header, WIT, and another service's ID"

    def issues_tokens(self):
        token = self.call("web", "FetchJWTSVID", "api")
        expect("token" in token, f"no token: {token}")
        same(self.call("db", "ValidateJWTSVID", "api", token["token"]),
             {"id": self.spiffe_id("web"), "claims": ["aud", "exp", "iat", "iss", "sub"]})
        same(self.call("db", "ValidateJWTSVID", "other", token["token"]).get("error"), "INVALID_ARGUMENT")
        same(self.http.json("/v1/spiffe/.well-known/openid-configuration")["jwks_uri"], f"{ISSUER}/keys")
        same(len(self.http.json("/v1/spiffe/keys")["keys"]), 1)
        return "valid only for its audience"

    def reload(self, services):
        self.write("conf.d/services.yaml", {"services": services})
        self.running[0].process.send_signal(signal.SIGHUP)

    def follows_new_rules(self):
        self.reload([{"name": "web", "process": {"user": str(USER)}, "library_mode": True}])
        becomes("the user rule", lambda: self.call("plain", "FetchX509SVID").get("id"), self.spiffe_id("web"))
        last = self.follow("rules", "plain", *self.client, f"unix://{self.socket}", "FetchX509SVID+")
        becomes("a stream", lambda: last().get("id"), self.spiffe_id("web"))
        self.reload(self.definitions())
        becomes("the end of the stream", lambda: last().get("error"), "UNAVAILABLE")
        same(self.call("plain", "FetchX509SVID").get("error"), "PERMISSION_DENIED")
        return "the first unit rule ends a stream that only a user rule identified"

    def updates_streams_and_files(self):
        svid = Path(self.path("files", "web", "svid.pem"))
        first = svid.read_text()
        self.start("files", self.inside("web", self.ctl, "workload", "files", str(svid.parent), "--watch"))
        self.last = self.follow("watch", "web", *self.client, f"unix://{self.socket}", "FetchX509SVID+")
        self.check_certificate_changes(self.last)
        same(len(self.http.json("/v1/spiffe/keys")["keys"]), 2)
        becomes("new files", lambda: (svid.read_text() != first,
                                      svid.with_name("bundle.pem").read_text().count("BEGIN")), (True, 2))
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(svid)
        same(svid.stat().st_mode & 0o777, 0o600)
        return "CA rotation and revocation"

    def ends_with_the_identity(self):
        self.reload([{**each, "library_mode": False} for each in self.definitions()])
        becomes("the end of the stream", lambda: self.last().get("error"), "PERMISSION_DENIED")
        becomes("the key file", lambda: os.path.exists(self.path("files", "web", "svid.pem")), False)
        becomes("the other keys", lambda: list(Path(self.path("files", "web")).rglob("key.pem")), [])
        return "a reload without library_mode ends the stream and removes the key file"

    def steps(self):
        return [self.identifies_units, self.rejects_bad_requests, self.issues_tokens, self.follows_new_rules,
                self.updates_streams_and_files, self.ends_with_the_identity]


class Spiffe(LibraryHost):
    chained = False

    def definitions(self):
        return [*super().definitions(), {"name": "api", "port": APPLICATION_PORT, "protocol": "http",
                                         "direct_port": DIRECT_PORT, "process": {"user": "4002"}}]

    def version(self):
        self.app = fetched("spiffe-app")
        return "go-spiffe " + re.search(r"go-spiffe/v2\tv(\S+)", self.run("go", "version", "-m", self.app))[1]

    def identifies_units(self):
        for unit in ("web", "db"):
            last = self.follow(f"id-{unit}", unit, self.app, "watch")
            becomes(f"the identity of {unit}", lambda read=last: read().get("id"), self.spiffe_id(unit))
        last = self.follow("id-other", "other", self.app, "watch")
        becomes("a denial", lambda: "PermissionDenied" in last().get("error", ""), True)
        return "two units of one user get different identities, and an unmatched process gets none"

    def calls_a_direct_port(self):
        serve_page("from api", "127.0.0.1", APPLICATION_PORT)
        self.meshctl("intentions", "allow", "web", "api")

        def get(unit):
            url = f"https://127.0.0.1:{DIRECT_PORT}/"
            command = self.inside(unit, self.app, "get", url, self.spiffe_id("api"))
            return self.run(*command, status=None).strip()
        becomes("the allowed call", lambda: get("web"), "200 from api")
        denied = get("db")
        expect("from api" not in denied, f"db has no intention, but got {denied!r}")
        return "intentions apply"

    def traefik_calls_go_spiffe(self):
        self.start("serve", self.inside("db", self.app, "serve", f"127.0.0.1:{GO_PORT}"))
        routes = self.write("routes.yaml", {"http": {
            "routers": {"db": {"rule": "Path(`/`)", "service": "db"}},
            "services": {"db": {"loadBalancer": {"serversTransport": "mesh",
                                                 "servers": [{"url": f"https://127.0.0.1:{GO_PORT}"}]}}},
            "serversTransports": {"mesh": {"spiffe": {"ids": [self.spiffe_id("db")]}}}}})
        self.start("traefik", self.groups["web"].inside([
            find("traefik"), "--entrypoints.web.address=127.0.0.1:8080", "--global.checknewversion=false",
            "--global.sendanonymoususage=false", f"--providers.file.filename={routes}",
            f"--spiffe.workloadapiaddr=unix://{self.socket}"]))
        becomes("the caller's ID", lambda: Http("127.0.0.1:8080").call("GET", "/")[2].decode(),
                self.spiffe_id("web"))
        return "each side verifies the other's SVID"

    def vault_accepts_a_token(self):
        def post(path, body):
            return Http(VAULT).call("POST", f"/v1/{path}", body, {"X-Vault-Token": "root"}, SECONDS_MAX)

        def login(unit):
            token = self.run(*self.inside(unit, self.app, "jwt", "vault")).strip()
            return post("auth/jwt/login", {"role": "web", "jwt": token})[0]
        self.start("vault", [find("vault"), "server", "-dev", "-dev-root-token-id=root",
                             "-dev-no-store-token", f"-dev-listen-address={VAULT}"])
        becomes("Vault", lambda: post("sys/auth/jwt", {"type": "jwt"})[0], 204)
        for path, body in (("config", {"oidc_discovery_url": ISSUER, "bound_issuer": ISSUER,
                                       "jwt_supported_algs": ["ES256"]}),
                           ("role/web", {"role_type": "jwt", "user_claim": "sub",
                                         "bound_audiences": ["vault"],
                                         "bound_subject": self.spiffe_id("web")})):
            status, _, response = post(f"auth/jwt/{path}", body)
            expect(status in (200, 204), f"{path}: {status} {response!r}")
        same((login("web"), login("db")), (200, 400))
        return "through OIDC discovery, and only for the bound subject"

    def start_peer(self):
        """A second cluster, in which the unit other is the service far. Returns its meshctl."""
        for folder in ("run", "conf.d"):
            os.makedirs(self.path("peer", folder))
        config = {"node": "two", "data_dir": self.path("peer", "data"), "run_dir": self.path("peer", "run"),
                  "bind": PEER, "client": PEER, "library_mode": {"enabled": True}}
        place = ["--config", self.write("peer.yaml", config), "--conf-dir", self.path("peer", "conf.d")]
        self.write("peer/conf.d/services.yaml", {"services": [
            {"name": "far", "process": {"unit": self.unit("other")}, "library_mode": True}]})
        meshctl = os.path.join(self.build, "cli", "meshctl")
        self.run(meshctl, "cluster", "init", "--no-start", "--default", "deny", *place)
        meshd = os.path.join(self.build, "daemon", "meshd")
        self.running.append(Daemon([meshd, "server", *place], self.path("peer.log")))
        socket = "unix:" + self.path("peer", "run", "agent.sock")
        return lambda *words: self.run(meshctl, *words, "--address", socket)

    def federates_with_a_peer(self):
        peer_ctl = self.start_peer()
        roots = Http(f"{PEER}:8500")
        becomes("the peer's CA", lambda: bool(roots.json("/v1/connect/ca/roots")["Roots"]), True)
        far = f"spiffe://{roots.json('/v1/connect/ca/roots')['TrustDomain']}/ns/default/dc/dc1/svc/far"
        endpoint = "SPIFFE_ENDPOINT_SOCKET=unix://" + self.path("peer", "run", "workload.sock")
        self.start("far", self.inside("other", "env", endpoint, self.app, "serve", f"{PEER}:{GO_PORT}"))

        def get():
            command = self.inside("web", self.app, "get", f"https://{PEER}:{GO_PORT}/", far)
            return self.run(*command, status=None).strip()
        becomes("a rejection before the peering", lambda: "could not get X509 bundle" in get(), True)
        token = json.loads(peer_ctl("peer", "token", "home", "--json"))["PeeringToken"]
        self.meshctl("peer", "join", "away", "--token-file", self.write("peering-token", token))
        becomes("a call across trust domains", get, f"200 {self.spiffe_id('web')}")
        self.meshctl("peer", "delete", "away", "--yes")
        becomes("a rejection after the peering", lambda: "could not get X509 bundle" in get(), True)
        return "each side verifies the other with a federated bundle, only while the clusters are peered"

    def updates_open_streams(self):
        last = self.follow("watch", "web", self.app, "watch")
        old_root = self.check_certificate_changes(last, wait_for_renewal=True)
        self.run(*self.inside("web", self.app, "jwt", "after-rotation"))
        becomes("the old root's revocation", lambda: self.meshctl("ca", "revoke", old_root) is not None, True)
        becomes("one root", lambda: last().get("roots"), 1)
        return "revocation, CA rotation, renewal and the removal of a root"

    def survives_a_restart(self):
        last = self.follow("restart", "web", self.app, "watch")
        becomes("a certificate", lambda: "serial" in last(), True)
        serial = last()["serial"]
        same(self.running[0].stop(signal.SIGTERM, SECONDS_MAX), 0)
        becomes("a broken stream", lambda: "error" in last(), True)
        self.running[0] = self.start_server()
        becomes("the same certificate", lambda: last().get("serial"), serial)
        return "the client reconnects"

    def survives_a_hot_restart(self):
        last = self.follow("hot-restart", "web", self.app, "watch")
        becomes("a certificate", lambda: "serial" in last(), True)
        become_subreaper()
        old = self.running[0].process
        socket = "unix:" + self.path("run", "agent.sock")
        output = self.run(self.ctl, "restart", "--json", "--address", socket)
        pid = json.JSONDecoder().raw_decode(output, output.index("{"))[0]["Main"]["PID"]
        self.running[0].process = Adopted(pid, old.stdout)
        self.run(*self.inside("web", self.app, "jwt", "after-restart"))
        same(old.wait(SECONDS_MAX), 0)
        becomes("a new stream", lambda: "serial" in last(), True)
        revoked = last()["serial"]
        self.meshctl("certificates", "revoke", revoked)
        becomes("a replacement", lambda: last().get("serial", revoked) != revoked, True)
        return "the old process exits, and the client gets updates from the new one"

    def steps(self):
        return [self.identifies_units, self.calls_a_direct_port, self.traefik_calls_go_spiffe,
                self.vault_accepts_a_token, self.federates_with_a_peer, self.updates_open_streams,
                self.survives_a_restart, self.survives_a_hot_restart]
