#!/usr/bin/env python3
"""Certificates for programs that speak the mesh's TLS themselves, judged by openssl; the configuration of the authority."""

import datetime
import re
from pathlib import Path

from cases import Case, Suite, blocks, ctl, delete, expect, get, on, put, run, soon, story, write
from loopback_site import Host
from patterns import All, Keep, Not, Text

LEAF = "agent/connect/ca/leaf/"
DENIED = Text("^Permission denied")
TIME = Text(r"^\d{4}-\d\d-\d\dT.*Z$")


def openssl(*words):
    return run(["openssl", *words], 30)[1]


def sound(service):
    """Its key, name and serial number are those of its certificate, which the active root alone vouches for."""
    def judge(agent):
        leaf, roots = get("", LEAF + service)(agent), get("", "agent/connect/ca/roots")(agent)
        active = next(root for root in roots["Roots"] if root["Active"])
        crt, key, root = (write(f"{agent.kept['folder']}/leaf/{name}", text) for name, text in (("crt", leaf["CertPEM"]), ("key", leaf["PrivateKeyPEM"]), ("root", active["RootCert"])))
        expect(openssl("pkey", "-in", key, "-pubout") == openssl("x509", "-in", crt, "-noout", "-pubkey"), "the key is not that of the certificate")
        for purpose in ("sslserver", "sslclient"):
            openssl("verify", "-purpose", purpose, "-CAfile", root, "-untrusted", crt, crt)
        agent.require(Text(f"^spiffe://{roots['TrustDomain']}/.*/svc/{service}$"), leaf["ServiceURI"])
        told = Text(f"URI:{leaf['ServiceURI']}", "CA:FALSE", f"(?i)serial=0*{leaf['SerialNumber'].replace(':', '').lstrip('0')}\n")
        return agent.require(told, openssl("x509", "-in", crt, "-noout", "-serial", "-ext", "subjectAltName,basicConstraints"))
    return Case(f"the leaf of {service} is sound", judge)


def token(kept, **fields):
    return put(f"token {kept} is made", "acl/token", fields, {"SecretID": Keep(kept), "AccessorID": Keep(kept + "_id")})


def registered(name):
    return story(f"{name} is registered", put("", "agent/service/register", {"Name": name, "Port": 80}), soon(get("", f"catalog/service/{name}", [dict])))


SAME = {"SerialNumber": "@serial", "PrivateKeyPEM": "@key", "ModifyIndex": "@index"}
ISSUING = [
    registered("web"),
    get("", LEAF + "web", {"Service": "web", "SerialNumber": All(Text("^[0-9a-f]{2}(:[0-9a-f]{2})+$"), Keep("serial")), "PrivateKeyPEM": Keep("key"),
                          "ValidAfter": TIME, "ValidBefore": TIME, "CreateIndex": int, "ModifyIndex": Keep("index")}),
    sound("web"),
    get("it is cached", LEAF + "web", SAME, headers={"x-consul-index": Text("^@index$")}),
    get("a query that waits in vain gets the same", LEAF + "web?index=@index&wait=100ms", SAME),
    get("one with an older index gets it at once", LEAF + "web?index=1&wait=10m", SAME),
    story("a service has it as soon as it is registered", put("", "agent/service/register", {"Name": "db", "Port": 81}),
          get("", LEAF + "db", {"SerialNumber": Not("@serial"), "PrivateKeyPEM": Not("@key")}), sound("db")),
    story("the service need not be registered", sound("none")),
    story("and can be registered later", registered("none"), soon(sound("none"))),
]
RIGHTS = [
    token("web", ServiceIdentities=[{"ServiceName": "web"}]),
    get("who may write the service gets it", LEAF + "web", SAME, token="@web"),
    get("who may read it does not", LEAF + "db", DENIED, 403, token="@web"),
    get("nor does a caller without a token, though the mode allows", LEAF + "web", DENIED, 403, token=""),
]


def elsewhere(server):
    return [on(server, get("another node gets a separate key", LEAF + "web", {"PrivateKeyPEM": Not("@key")}))]


def lasts(service, hours):
    def judge(agent):
        leaf = get("", LEAF + service)(agent)
        start, end = (datetime.datetime.fromisoformat(leaf[name].replace("Z", "+00:00")) for name in ("ValidAfter", "ValidBefore"))
        expect(end - start == datetime.timedelta(hours=hours, minutes=10), f"it is valid from {start} to {end}")
    return Case(f"the leaf of {service} lasts {hours} h", judge)


def configure(name, config, *outcome, **how):
    return put(name, "connect/ca/configuration", {"Provider": "consul", "Config": config}, *outcome, **how)


def holds_for(subject, hours):
    """Of the proxy's certificates: subject is a service, or empty for the node."""
    def judge(agent):
        text = get("", "agent/metrics?format=prometheus")(agent)
        start, end = (float(re.search(rf'meshd_certificate_{name}_seconds{{service="{subject}"}} (\S+)', text)[1]) for name in ("valid_from", "expires"))
        expect(end - start == hours * 3600 + 600, f"it is valid for {end - start} s")
    return Case(f"the proxy's certificate '{subject}' lasts {hours} h", judge)


WRITTEN = {"LeafCertTTL": "120m", "RotationPeriod": "2160h", "RootCertTTL": "87600h", "PrivateKeyBits": "256", "CSRMaxPerSecond": 0.5}
LIFETIME = [
    story("the lifetime is set, and fields without effect cause a warning", lasts("web", 168), get("", "connect/ca/roots", {"Roots": Keep("roots")}),
          configure("", WRITTEN, headers={"x-mesh-warning": Text("RotationPeriod", "RootCertTTL", "CSRMaxPerSecond")})),
    get("the configuration reads back as it was written", "connect/ca/configuration", {"Config": WRITTEN}),
    get("the root stays", "connect/ca/roots", {"Roots": "@roots"}),
    story("a longer leaf is replaced", lasts("web", 2), sound("web")),
    story("the proxy gets the lifetime for services only", registered("brief"), soon(get("", "agent/metrics?format=prometheus", Text('expires_seconds{service="brief"'))),
          holds_for("brief", 2), holds_for("", 168)),
    *[configure(f"{name} cannot be {value}", {name: value}, Text(name), 400) for name, value in (
        ("LeafCertTTL", "59m"), ("LeafCertTTL", "0s"), ("LeafCertTTL", "soon"), ("LeafCertTL", "1h"), ("RootCertTTL", "8760h"))],
    configure("its size is bounded", {"RotationPeriod": "1" * 5000}, Text("Config"), 400),
    story("a rejected root changes no setting", configure("", {"RootCert": "c", "PrivateKey": "k"}, Text("certificate"), 400),
          get("", "connect/ca/configuration", {"Config": WRITTEN})),
    story("a lifetime above the maximum reads back, but certificates last 168 h",
          configure("", {"LeafCertTTL": "720h"}, headers={"x-mesh-warning": Text("LeafCertTTL")}),
          get("", "connect/ca/configuration", {"Config": {"LeafCertTTL": "720h"}}), lasts("capped", 168), configure("", WRITTEN)),
    story("an empty configuration restores the default", configure("", {}), lasts("later", 168)),
]


def rotation(server):
    rotates = story("a second query waits", token("lost", ServiceIdentities=[{"ServiceName": "web"}]),
                    blocks("", LEAF + "web", [delete("", "acl/token/@lost_id"), on(server, ctl("", "ca rotate"))], Text("ACL not found"), 403, token="@lost"))
    return [
        get("", "connect/ca/configuration", {"Provider": "consul", "Config": {"PrivateKeyType": "ec", "PrivateKeyBits": 256}, "CreateIndex": int, "ModifyIndex": Keep("ca")}),
        story("that needs a right", put("", "mesh/acl", {"Mode": "deny"}), get("", "connect/ca/configuration", DENIED, 403, token="@web")),
        *[put(f"what cannot be had is refused: {name}", "connect/ca/configuration", {"Provider": "consul", **body}, Text(name), 400) for name, body in (
            ("Provider", {"Provider": "vault", "Config": {"Token": "t"}}), ("Confg", {"Confg": {"RootCert": "c"}}),
            ("PrivateKeyType", {"Config": {"PrivateKeyType": "rsa"}}),
            ("both are required", {"Config": {"PrivateKey": "k"}}), ("certificate", {"Config": {"PrivateKey": "k", "RootCert": "c"}}))],
        blocks("when the root is replaced, a query that waits gets a new leaf; one whose token has gone does not", LEAF + "web", [registered("meanwhile"), rotates],
               {"SerialNumber": Not("@serial"), "PrivateKeyPEM": Not("@key"), "ModifyIndex": Not("@index")}, token="@web"),
        get("there are two roots then", "agent/connect/ca/roots", {"Roots": [dict, dict]}),
        sound("web"),
        Case("a leaf that nobody waited for is of the new root, too", sound("db")),
        get("the configuration has a new index", "connect/ca/configuration", {"ModifyIndex": All(int, Not("@ca"))}),
    ]


def own_root(suite):
    crt, key = suite.path("own.crt"), suite.path("own.key")
    openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
            "-keyout", key, "-out", crt, "-subj", "/CN=own", "-days", "400")
    root = {"RootCert": Path(crt).read_text(), "PrivateKey": Path(key).read_text()}
    return [
        story("a rejected lifetime leaves the root",
              configure("", {**root, "LeafCertTTL": "1m"}, Text("1h"), 400),
              get("", "connect/ca/roots", {"Roots": [dict]})),
        story("the first configuration can have a root and a lifetime",
              configure("", {**root, "LeafCertTTL": "2h"}),
              get("", "connect/ca/roots", {"Roots": [dict, dict]}), lasts("web", 2)),
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    agent = Host(suite, "a", 2).join(server)
    suite.run(agent.holding("@root"), [*ISSUING, *RIGHTS, *elsewhere(server.holding("@root")), *LIFETIME, *rotation(server.socket)])
    suite.run(Host(suite, "own", 3).be_first("allow").socket, own_root(suite))
