#!/usr/bin/env python3
"""The mesh's certificate authority is replaced under load: no request fails, hosts that were away find back, and certificates of the old
root are refused once it is revoked. The authorities: the mesh's own, one that an offline root signs, an operator's root with its key.

    ca_test.py BUILD-FOLDER
"""

import os
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import expect, wait_until  # noqa: E402
from hosts import Load, failures_text  # noqa: E402
from mesh import MeshHost, run_steps  # noqa: E402

WEB_PORT = 8080
TAKE_UP_SECONDS = 100  # a certificate that was just asked for is not asked for again within a minute

P256 = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")
IS_CA = ("basicConstraints=critical,CA:TRUE,pathlen:0", "keyUsage=critical,keyCertSign")
SUBJECT = "/C=DE/O=Example, Inc./CN=mesh 1"


class Company:
    """An outside CA with an RSA root, by openssl. Certificates and keys are NAME.crt and NAME.key in its folder."""

    def __init__(self, folder):
        self.folder = folder
        os.makedirs(folder)
        self.self_signed("root", "/CN=Example root", ("-newkey", "rsa:2048"))

    def path(self, name):
        return os.path.join(self.folder, name)

    def openssl(self, *words, text=None):
        done = subprocess.run(["openssl", *words], cwd=self.folder, input=text, capture_output=True, text=True)
        expect(done.returncode == 0, f"openssl {' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout

    def self_signed(self, name, subject, key=P256):
        self.openssl("req", "-x509", *key, "-nodes", "-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", subject, "-days", "400")

    def request(self, name):
        return self.openssl("req", "-new", *P256, "-nodes", "-keyout", f"{name}.key", "-subj", f"/CN={name}")

    def sign(self, name, request, extensions, *words, by="root"):
        with open(self.path("extensions"), "w") as out:
            out.write("\n".join(extensions))
        self.openssl("x509", "-req", "-CA", f"{by}.crt", "-CAkey", f"{by}.key", "-extfile", "extensions", "-out", f"{name}.crt",
                     "-days", "20", *words, text=request)

    def flags(self, name):
        return "--certificate", self.path(f"{name}.crt"), "--key", self.path(f"{name}.key")


class Rotation:
    def __init__(self, network, programs):
        self.hosts = self.server, self.caller, self.web, self.away, self.late = [MeshHost(host, programs) for host in network.hosts]
        self.company = Company(os.path.join(network.folder, "company"))

    def steps(self):
        return [self.mesh, self.bad_authorities, self.offline_root, self.rotate_under_load, self.who_was_away, self.revoke,
                self.below_the_company, self.cut_off, self.own_again]

    def ca(self, *words):
        return self.server.ctl_json("ca", *words)

    def refused(self, *words):
        status, _, err = self.server.host.run([self.server.programs.meshctl, "ca", *words, "--address", self.server.socket], check=False)
        expect(status != 0, f"'ca {' '.join(words)}' was not refused")
        return err.strip()

    def mesh(self):
        self.server.init(default="allow")
        self.server.start_daemon("server")
        self.token = wait_until("a token", lambda: self.server.ctl("token", "join", "--uses", "4", check=False).strip(), 20)
        for host in (self.caller, self.web, self.away):
            host.join(self.token)
            if host is not self.away:
                host.start_steer()
        self.web.add_service_file("web", f"services: [{{name: web, port: {WEB_PORT}}}]\n")
        page = self.web.host.path("page")
        os.makedirs(page)
        with open(os.path.join(page, "index.html"), "w") as out:
            out.write("web\n")
        self.web.host.start([sys.executable, "-m", "http.server", "--protocol", "HTTP/1.1", "--directory", page, str(WEB_PORT)], "web", stop_signal=signal.SIGINT)
        for host in (self.caller, self.web, self.away):
            host.start_daemon("agent")
        self.url = f"http://web.mesh:{WEB_PORT}/"
        wait_until("web answers", lambda: self.caller.curl(self.url, check=False)[1] == "web\n", 30)
        wait_until("every host is known", lambda: self.ca("status")["Roots"][0]["Nodes"] == 4)
        self.away.daemon.stop(seconds=40)
        self.old_certificate = shutil.copy(self.caller.host.path("data", "node.crt"), self.caller.host.path("old.pem"))
        roots = self.ca("status")["Roots"]
        expect(len(roots) == 1 and roots[0]["State"] == "signing" and roots[0]["Services"] == 1, f"the roots are {roots}")
        self.old = roots[0]["ID"]
        return f"4 hosts by root {self.old[:12]}, one of them away now"

    def refuses_authority(self, name, reason):
        told = self.refused("rotate", *self.company.flags(name))
        expect(reason in told, f"in place of '{reason}': {told}")

    def bad_authorities(self):
        request = self.company.request("bad")
        cases = [(["basicConstraints=CA:FALSE"], "not a CA certificate"),
                 ([IS_CA[0], "keyUsage=digitalSignature"], "not a CA certificate"),
                 ([*IS_CA, "extendedKeyUsage=serverAuth"], "too narrow"),
                 ([*IS_CA, "nameConstraints=critical,permitted;DNS:example.org"], "name constraints"),
                 ([*IS_CA, "nameConstraints=permitted;DNS:example.org"], "name constraints"),
                 ([*IS_CA, "1.2.3.4=critical,ASN1:NULL"], "critical extension 1.2.3.4")]
        for extensions, reason in cases:
            self.company.sign("bad", request, extensions)
            self.refuses_authority("bad", reason)
        self.refuses_authority("root", "not P-256")
        expect("must be used together" in self.refused("rotate", *self.company.flags("bad")[:2]), "a certificate without a key")
        return f"{len(cases) + 2} are refused, each with its reason"

    def offline_root(self):
        """As a company's CA does it: with a subject, policy and key identifier of its choice, and its chain appended."""
        company = self.company
        request = self.server.ctl("ca", "request", company.path("mesh.key"))
        expect("exists" in self.refused("request", company.path("mesh.key")), "the key of a request is overwritten")
        with open(company.path("mesh.key")) as key:
            expect(key.read().startswith("meshd-sealed-key-1 "), "the key is not sealed")
        extensions = [*IS_CA, "subjectKeyIdentifier=0102030405060708", "certificatePolicies=critical,1.2.3.4"]
        company.sign("mesh", request, extensions, "-sha384", "-subj", SUBJECT)
        with open(company.path("mesh.crt"), "a") as out:
            out.write(company.openssl("x509", "-in", "root.crt"))
        return "an RSA root has signed the mesh's request"

    def rotate_under_load(self):
        short = Load(self.caller.host, "short", ("http", self.url, "--rate", "20", "--per-connection", "1"))
        long = Load(self.caller.host, "long", ("http", self.url, "--rate", "20", "--threads", "4", "--per-connection", "1000000"))
        wait_until("a drill names who is away", lambda: [(risk["Name"], risk["Why"].split(";")[0]) for risk in self.ca("drill")["Risks"]] == [(self.away.name, "is unreachable")], 20)
        use = self.ca("rotate", *self.company.flags("mesh"))
        expect([root["State"] for root in use["Roots"]] == ["signing", "retiring"] and use["Roots"][1]["ID"] == self.old, f"after a rotation: {use}")
        expect("still trusted" in self.refused("rotate"), "a second rotation is not refused with the reason")
        self.server.daemon.stop(seconds=40)
        self.server.start_daemon("server")
        wait_until("a revocation that cuts hosts off is refused with the reason", lambda: "hosts that do not use the new root" in self.refused("revoke", self.old), 20)
        wait_until("all take up the new root", lambda: [host["Name"] for host in self.ca("status")["Behind"]] == [self.away.name], TAKE_UP_SECONDS)
        shown = self.server.ctl("ca", "status")
        expect(f"{self.away.name} has not switched to the new root; certificates from the previous root: 1," in shown and "retiring" in shown, shown)
        told = []
        for name, load in (("short", short), ("long", long)):
            result = load.stop()
            expect(result["failed"] == 0 and result["requests"] > 40, f"{result['failed']} of {result['requests']} on {name} connections: {failures_text(result)}")
            told.append(f"{result['requests']} requests on {name} connections")
        return f"3 hosts renewed all certificates, the server was started anew meanwhile; 0 failed of {', '.join(told)}"

    def who_was_away(self):
        """It knows the old root only, and so does a join token from before."""
        self.away.start_daemon("agent")
        wait_until("it takes up the new root", lambda: not self.ca("status")["Behind"], TAKE_UP_SECONDS)
        joined = self.late.join(self.token)
        return f"{self.away.name} is back by itself; {joined['Node']} joined with a token from before"

    def shows(self, certificate, more=""):
        """What TLS says to a caller of web that shows this certificate."""
        name = f"web.dc1.{self.server.ctl_json('cluster', 'status')['ClusterID']}.mesh"
        _, out, err = self.caller.host.run(["bash", "-c", f"sleep 1 | openssl s_client -connect {self.web.host.address}:8303 -servername {name} -alpn mesh-tcp/1 "
                                            f"-cert {certificate} -key {self.caller.host.path('data', 'node.key')} {more}"], check=False)
        return out + err

    def revoke(self):
        expect("alert" not in self.shows(self.old_certificate), "the old certificate is refused before its time")
        load = Load(self.caller.host, "revoke", ("http", self.url, "--rate", "20", "--per-connection", "1"))
        roots = self.ca("revoke", self.old[:12])["Roots"]
        expect(len(roots) == 1 and roots[0]["ID"] != self.old and (roots[0]["Nodes"], roots[0]["Services"]) == (5, 1), f"the roots are {roots}")
        wait_until("the old certificate is refused", lambda: "alert unknown ca" in self.shows(self.old_certificate), 10)
        expect("alert" not in self.shows(self.caller.host.path("data", "node.crt")), "the new certificate is refused")
        result = load.stop()
        expect(result["failed"] == 0 and result["requests"] > 20, f"{result['failed']} of {result['requests']}: {failures_text(result)}")
        return f"one root, all certificates are of it, one of the old root is refused; 0 of {result['requests']} requests failed"

    def below_the_company(self):
        company, leaf = self.company, self.caller.host.path("data", "node.crt")
        for purpose in ("sslclient", "sslserver"):
            company.openssl("verify", "-purpose", purpose, "-CAfile", "root.crt", "-untrusted", "mesh.crt", leaf)
        # Another CA of the company certifies the caller's own key and identity.
        company.sign("sibling", company.request("sibling"), IS_CA)
        uri = company.openssl("x509", "-in", leaf, "-noout", "-ext", "subjectAltName").split()[-1]
        request = company.openssl("req", "-new", "-key", self.caller.host.path("data", "node.key"), "-subj", "/CN=forged")
        company.sign("forged", request, [f"subjectAltName={uri}"], by="sibling")
        told = self.shows(company.path("forged.crt"), f"-cert_chain {company.path('sibling.crt')}")
        expect("SSL alert number" in told, f"a leaf of another CA of the company: {told}")
        company.self_signed("same", SUBJECT)
        self.refuses_authority("same", "used the subject")
        expect("was issued by CN=Example root" in self.server.ctl("ca", "status"), "the status does not name the issuer")
        expect("expires in 19 days" in self.caller.ctl("doctor", check=False), "doctor does not tell that the authority ends")
        page = self.caller.http.call("GET", "/metrics")[2].decode()
        days = (float(page.split("\nmeshd_ca_expires_seconds ")[1].split()[0]) - time.time()) / 86400
        expect(19 < days <= 20, f"the metric gives the authority {days} days")
        return "leaves verify against the company's root, a sibling's are refused; doctor and the metric tell the authority's end"

    def cut_off(self):
        """A host is away while the root is replaced and the old one revoked: no server takes its certificate when it is back."""
        self.away.daemon.stop(seconds=40)
        old = self.ca("status")["Roots"][0]["ID"]
        self.company.self_signed("own", "/CN=own root")
        self.ca("rotate", *self.company.flags("own"))
        wait_until("the server takes up the new root", lambda: self.server.name not in [host["Name"] for host in self.ca("status")["Behind"]], TAKE_UP_SECONDS)
        self.ca("revoke", old, "--force")
        behind = [host["Name"] for host in self.ca("status")["Behind"]]
        expect(self.away.name in behind, f"cut off are {behind}")
        for host in (self.away, self.late):
            host.start_daemon("agent")
        wait_until("all have a certificate of the new root", lambda: not self.ca("status")["Behind"], TAKE_UP_SECONDS)
        for host in (self.away, self.late):
            wait_until(f"a server answers {host.name}", lambda: "ClusterID" in host.ctl("cluster", "status", "--json", check=False), 20)
        self.company.openssl("verify", "-CAfile", "own.crt", self.away.host.path("data", "node.crt"))
        return f"{', '.join(behind)} got other certificates for their keys by themselves"

    def own_again(self):
        issuers = [root.get("Issuer") for root in self.ca("rotate")["Roots"]]
        expect(issuers == [None, "CN=own root"], f"the issuers are {issuers}")
        return "without a certificate the mesh makes a root itself"


run_steps("ca", 5, Rotation)
