#!/usr/bin/env python3
"""Certificates for programs that speak the mesh's TLS themselves, judged by openssl; the configuration of the authority."""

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


def rotation(server):
    rotates = story("a second query waits", token("lost", ServiceIdentities=[{"ServiceName": "web"}]),
                    blocks("", LEAF + "web", [delete("", "acl/token/@lost_id"), on(server, ctl("", "ca rotate"))], Text("ACL not found"), 403, token="@lost"))
    return [
        get("", "connect/ca/configuration", {"Provider": "consul", "Config": {"PrivateKeyType": "ec", "PrivateKeyBits": 256}, "CreateIndex": int, "ModifyIndex": Keep("ca")}),
        story("that needs a right", put("", "mesh/acl", {"Mode": "deny"}), get("", "connect/ca/configuration", DENIED, 403, token="@web")),
        *[put(f"what cannot be had is refused: {name}", "connect/ca/configuration", {"Provider": "consul", **body}, Text(name), 400) for name, body in (
            ("Provider", {"Provider": "vault", "Config": {"Token": "t"}}), ("Confg", {"Confg": {"RootCert": "c"}}),
            ("LeafCertTTL", {"Config": {"LeafCertTTL": "72h"}}), ("PrivateKeyType", {"Config": {"PrivateKeyType": "rsa"}}),
            ("both are required", {"Config": {"PrivateKey": "k"}}), ("certificate", {"Config": {"PrivateKey": "k", "RootCert": "c"}}))],
        blocks("when the root is replaced, a query that waits gets a new leaf; one whose token has gone does not", LEAF + "web", [registered("meanwhile"), rotates],
               {"SerialNumber": Not("@serial"), "PrivateKeyPEM": Not("@key"), "ModifyIndex": Not("@index")}, token="@web"),
        get("there are two roots then", "agent/connect/ca/roots", {"Roots": [dict, dict]}),
        sound("web"),
        Case("a leaf that nobody waited for is of the new root, too", sound("db")),
        get("the configuration has a new index", "connect/ca/configuration", {"ModifyIndex": All(int, Not("@ca"))}),
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("allow")
    agent = Host(suite, "a", 2).join(server)
    suite.run(agent.holding("@root"), [*ISSUING, *RIGHTS, *elsewhere(server.holding("@root")), *rotation(server.socket)])
