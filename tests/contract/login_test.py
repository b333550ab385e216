#!/usr/bin/env python3
"""Auth methods, binding rules, login and logout, asked of an agent that is no server: "Logins" of docs/reference/acl.md."""

import datetime
import hmac
import pathlib
import time

from cases import Case, Suite, delete, does, expect, get, post, put, soon, story
from issuer import Issuer, Key, b64url, signed_part
from loopback_site import Host
from patterns import ABSENT, UUID, All, Has, Keep, Not, Text, nothing
from targets import certificate, refusing

HOUR = 3600
NOW = int(time.time())
DENIED = Text("^Permission denied")
SPELLED = {"ClockSkewLeeway": "90s", "JWKSCACert": "", "ExpirationLeeway": "1m"}
MAPPINGS = {"BoundAudiences": ["mesh"], "ClaimMappings": {"project": "project", "ref": "branch", "/runner/host": "host"}, "ListClaimMappings": {"groups": "groups"}}
RIGHTS = ("ServiceIdentities", "NodeIdentities", "Roles", "Policies", "TemplatedPolicies")
FETCHING_FAILED = 500


def claims(**other):
    """None leaves one out."""
    usual = {"aud": "mesh", "exp": NOW + HOUR, "project": "shop", "ref": "main", "runner": {"host": "vm7"}, "groups": ["dev"]}
    return {name: value for name, value in {**usual, **other}.items() if value is not None}


def method_of(name, config, **fields):
    return {"Name": name, "Type": "jwt", "Config": {**MAPPINGS, **config}, **fields}


def rule(of, kind, name, selector="", **fields):
    """Its id is kept as @rule."""
    body = {"AuthMethod": of, "BindType": kind, "BindName": name, "Selector": selector, **fields}
    return put(f"a rule binds the {kind} {name}", "acl/binding-rule", body, {**body, "ID": All(UUID, Keep("rule"))})


def method(name, config, **fields):
    """With a rule that makes everybody the service of their project."""
    return story(f"method {name} is made", put("", "acl/auth-method", method_of(name, config, **fields)), rule(name, "service", "${value.project}"))


def login(name, by, jwt, kept="in", **want):
    """The secret is kept as @KEPT, the accessor as @KEPT_id."""
    return post(name or f"a login by {by}", "acl/login", {"AuthMethod": by, "BearerToken": jwt},
                {"SecretID": All(UUID, Keep(kept)), "AccessorID": Keep(kept + "_id"), "AuthMethod": by, **want}, token="")


def refused(name, by, jwt, why, status=403):
    return post(name or f"no login by {by}", "acl/login", {"AuthMethod": by, "BearerToken": jwt}, All(Text(why), Not(Text("eyJ"))), status, token="")


def counts(secret):
    return get(f"{secret} counts", "acl/token/self", {"SecretID": secret}, token=secret)


def ended(secret):
    return get(f"{secret} has ended", "acl/token/self", Text("ACL not found"), 403, token=secret)


def registers(service, status=200):
    return put(f"registering {service} is {status}", "agent/service/register", {"Name": service}, status=status, token="@in")


def methods(key):
    made = method_of("crud", {"JWTValidationPubKeys": [key.pem], "BoundIssuer": "ci"}, DisplayName="CI", Description="builds", TokenLocality="global")
    faulty = (("no keys", {}, {}, "exactly one"), ("two sources of keys", {"JWTValidationPubKeys": [key.pem], "JWKSURL": "http://a"}, {}, "exactly one"),
              ("a key that is none", {"JWTValidationPubKeys": ["x"]}, {}, "JWTValidationPubKeys"), ("a URL that is none", {"JWKSURL": "ftp://a"}, {}, "JWKSURL"),
              ("a CA that is none", {"JWKSURL": "https://a", "JWKSCACert": "x"}, {}, "JWKSCACert"), ("another type", made["Config"], {"Type": "kubernetes"}, "Type"),
              ("a shared secret", {**made["Config"], "JWTSupportedAlgs": ["HS256"]}, {}, "JWTSupportedAlgs"),
              *[(f"tokens for {life}", made["Config"], {"MaxTokenTTL": life}, "MaxTokenTTL") for life in ("59s", "25h")])
    return [
        get("there is no method at first", "acl/auth-methods", []),
        put("a method is made", "acl/auth-method", {**made, "MaxTokenTTL": "5m"}, {**made, "MaxTokenTTL": Text("^5m(0s)?$"), "CreateIndex": Keep("made")}),
        get("", "acl/auth-method/crud", {**made, "CreateIndex": "@made", "ModifyIndex": "@made"}),
        get("", "acl/auth-methods", [{"Name": "crud", "Type": "jwt", "DisplayName": "CI", "Description": "builds"}]),
        get("", "acl/auth-method/none", status=404),
        put("creating it again replaces it", "acl/auth-method", made, {**made, "CreateIndex": "@made"}),
        story("it is written back as it was read", get("", "acl/auth-method/crud", Keep("read")), put("", "acl/auth-method/crud", "@read", made)),
        put("it is replaced", "acl/auth-method/crud", {**made, "Description": "new"}, {"Description": "new", "MaxTokenTTL": nothing, "CreateIndex": "@made", "ModifyIndex": Not("@made")}),
        story("its Config reads back as it was written", put("", "acl/auth-method/crud", {"Config": {**made["Config"], **SPELLED}}),
              get("", "acl/auth-method/crud", {"Name": "crud", "Type": "jwt", "Config": SPELLED})),
        put("credentials of other method types are rejected", "acl/auth-method/crud",
            {"Config": {**made["Config"], "OIDCClientSecret": "secret"}}, Text("OIDCClientSecret"), 400),
        put("its type need not be said", "acl/auth-method/crud", {"Config": made["Config"]}, {"Type": "jwt"}),
        put("it keeps its name", "acl/auth-method/crud", {**made, "Name": "other"}, Text("name"), 400),
        story("an update creates a missing one", put("", "acl/auth-method/add", {**made, "Name": "add"}),
              get("", "acl/auth-methods", [{"Name": "add"}, {"Name": "crud"}]),
              delete("", "acl/auth-method/add", True)),
        put("but not with cas", "acl/auth-method/none?cas=1", {**made, "Name": "none"}, status=404),
        story("cas=0 does not prevent creation", put("", "acl/auth-method?cas=0", {**made, "Name": "add"}),
              delete("", "acl/auth-method/add", True)),
        *[put(f"a method with {what} is refused", "acl/auth-method", method_of("bad", config, **fields), Text(why), 400) for what, config, fields, why in faulty],
        *[get(f"{path} needs a right", path, DENIED, 403, token="") for path in ("acl/auth-methods", "acl/auth-method/crud", "acl/binding-rules")],
        put("so does making a method", "acl/auth-method", {**made, "Name": "mine"}, DENIED, 403, token=""),
        delete("and deleting one", "acl/auth-method/crud", DENIED, 403, token=""),
    ]


RULE = {"AuthMethod": "crud", "BindType": "role", "BindName": "r", "Selector": "value.branch == main", "Description": "of main"}
RULES = [
    put("a rule is made", "acl/binding-rule", RULE, {**RULE, "ID": All(UUID, Keep("rule")), "CreateIndex": int}),
    get("", "acl/binding-rule/@rule", {**RULE, "ID": "@rule"}),
    get("", "acl/binding-rules?authmethod=crud", [{**RULE, "ID": "@rule"}]),
    get("", "acl/binding-rules?authmethod=other", []),
    story("it is written back as it was read", get("", "acl/binding-rule/@rule", Keep("read")), put("", "acl/binding-rule/@rule", "@read", RULE)),
    put("its method need not be said", "acl/binding-rule/@rule", {**RULE, "AuthMethod": ""}, RULE),
    put("it is replaced", "acl/binding-rule/@rule", {**RULE, "BindName": "s"}, {"ID": "@rule", "BindName": "s"}),
    *[put(f"a rule with the {field} {value!r} is refused", "acl/binding-rule", {**RULE, field: value}, Text(why), 400) for field, value, why in (
        ("AuthMethod", "none", "none"), ("AuthMethod", "", "AuthMethod"), ("BindType", "king", "BindType"), ("BindName", "", "BindName"),
        ("BindName", "${list.groups}", "BindName"), ("Selector", "value.branch ==", "Selector"))],
    put("making one needs a right", "acl/binding-rule", RULE, DENIED, 403, token=""),
    story("it is deleted", delete("", "acl/binding-rule/@rule", True), get("", "acl/binding-rule/@rule", status=404), get("", "acl/binding-rules", [])),
    story("so is the method", delete("", "acl/auth-method/crud", True), get("", "acl/auth-method/crud", status=404), get("", "acl/auth-methods", [])),
]


def static_keys(rsa, ec):
    return [
        method("pem", {"JWTValidationPubKeys": [rsa.pem, ec.pem]}),
        login("a token signed by RSA logs in", "pem", rsa.sign(claims()), ServiceIdentities=[{"ServiceName": "shop"}], Local=True, ExpirationTime=ABSENT),
        login("so does one signed by EC", "pem", ec.sign(claims()), ServiceIdentities=[{"ServiceName": "shop"}]),
        story("the token has the rights that were bound, and no more", counts("@in"), registers("shop"), registers("bank", 403)),
        login("one audience of several is enough", "pem", ec.sign(claims(aud=["other", "mesh"]))),
        post("Meta goes into the description", "acl/login", {"AuthMethod": "pem", "BearerToken": ec.sign(claims()), "Meta": {"job": "j17"}}, {"Description": Text("job.*j17")}, token=""),
        get("", "acl/tokens?authmethod=pem", [{"AuthMethod": "pem", "SecretID": "<hidden>"}] * 4),
    ]


def bad_tokens(rsa, ec, stranger):
    keyed_by_public = signed_part({"alg": "HS256"}, claims())
    head, _, signature = ec.sign(claims()).split(".")
    bad = (("has expired", ec.sign(claims(exp=NOW - HOUR)), "expired"), ("never expires", ec.sign(claims(exp=None)), "no exp claim"),
           ("does not count yet", ec.sign(claims(nbf=NOW + HOUR // 2)), "yet"), ("is for another audience", ec.sign(claims(aud="other")), "audience"),
           ("is for no audience", ec.sign(claims(aud=None)), "audience"), ("has the algorithm none", signed_part({"alg": "none"}, claims()) + ".", "alg"),
           ("has the public key as its secret", f"{keyed_by_public}.{b64url(hmac.digest(rsa.pem.encode(), keyed_by_public.encode(), 'sha256'))}", "alg"),
           ("is signed by another key", stranger.sign(claims(), kid=ec.name), "sign"), ("brings its own key", stranger.sign(claims(), jwk=stranger.jwk()), "sign"),
           ("was altered", f"{head}.{signed_part({}, claims(project='bank')).split('.')[1]}.{signature}", "sign"), ("is none", "a.b", "^Permission denied"))
    return [
        *[refused(f"a token that {what} is refused", "pem", jwt, why) for what, jwt, why in bad],
        refused("so is an unknown method", "none", ec.sign(claims()), "auth method"),
        get("none of them has left a token", "acl/tokens?authmethod=pem", [dict] * 4),
        method("strict", {"JWTValidationPubKeys": [rsa.pem, ec.pem], "BoundIssuer": "ci", "JWTSupportedAlgs": ["ES256"], "ClockSkewLeeway": "1h"}),
        story("BoundIssuer holds", login("", "strict", ec.sign(claims(iss="ci"))), refused("", "strict", ec.sign(claims(iss="other")), "issuer")),
        refused("JWTSupportedAlgs holds", "strict", rsa.sign(claims(iss="ci")), "JWTSupportedAlgs"),
        login("ClockSkewLeeway holds", "strict", ec.sign(claims(iss="ci", exp=NOW - HOUR // 2))),
    ]


def unmapped_selectors(key):
    config = {"JWTValidationPubKeys": [key.pem]}
    typo = {"AuthMethod": "typo", "BindName": "web", "Selector": "value.brnch != main"}
    return [
        put("", "acl/auth-method", method_of("typo", config)),
        put("a selector with an unmapped name is rejected", "acl/binding-rule", typo, Text("value.brnch"), 400),
        rule("typo", "service", "web", "value.branch != main"),
        put("", "acl/auth-method/typo", method_of("typo", {**config, "ClaimMappings": {}})),
        refused("a rule that lost its mapping matches no login", "typo", key.sign(claims()), "no binding rule"),
    ]


def bindings(key):
    def gets(group, **rights):
        return login("", "bind", key.sign(claims(groups=["dev", group])), **{**dict.fromkeys(RIGHTS, nothing), **rights})

    def binds(kind, name, **fields):
        return rule("bind", kind, name, f'"{kind}" in list.groups', **fields)
    writes = put("", "kv/shop/a", "1", True, token="@in")
    return [
        put("", "acl/auth-method", method_of("bind", {"JWTValidationPubKeys": [key.pem]})),
        refused("without a rule there is no login", "bind", key.sign(claims()), "no binding rule"),
        put("", "acl/policy", {"Name": "shop-keys", "Rules": 'key_prefix "shop/" { policy = "write" }'}),
        put("", "acl/role", {"Name": "shop-team", "Policies": [{"Name": "shop-keys"}]}),
        story("a service is bound", binds("service", "${value.project}-${value.branch}"), gets("service", ServiceIdentities=[{"ServiceName": "shop-main"}]), registers("shop-main")),
        story("a node is bound, by a claim within a claim", binds("node", "${value.host}"), gets("node", NodeIdentities=[{"NodeName": "vm7", "Datacenter": "dc1"}]),
              *[put("", "catalog/register", {"Node": node, "Address": "10.0.0.7"}, status=status, token="@in") for node, status in (("vm7", 200), ("vm8", 403))]),
        story("a role is bound", binds("role", "${value.project}-team"), gets("role", Roles=[{"Name": "shop-team"}]), writes),
        story("a policy is bound", binds("policy", "${value.project}-keys"), gets("policy", Policies=[{"Name": "shop-keys"}]), writes),
        story("a templated policy is bound", binds("templated-policy", "builtin/service", BindVars={"Name": "${value.project}"}),
              gets("templated-policy", TemplatedPolicies=[{"TemplateName": "builtin/service", "TemplateVariables": {"Name": "shop"}}]), registers("shop"), registers("bank", 403)),
        login("rules add up", "bind", key.sign(claims(groups=["role", "node"])), Roles=[dict], NodeIdentities=[dict], Policies=nothing),
        refused("claims that no selector takes bring nothing", "bind", key.sign(claims()), "no binding rule"),
        refused("nor does a role that is not there", "bind", key.sign(claims(groups=["role"], project="bank")), "no binding rule"),
        refused("nor a name whose claim is missing", "bind", key.sign(claims(groups=["service"], ref=None)), "no binding rule"),
        *[refused(f"a claim cannot write rules by a {kind}", "bind", key.sign(claims(groups=[kind], project='x" { policy = "write" } service_prefix "')), "^Permission denied")
          for kind in ("service", "templated-policy")],
        story("a selector compares a value", rule("bind", "service", "live", "value.branch == release"), login("", "bind", key.sign(claims(ref="release")), ServiceIdentities=[{"ServiceName": "live"}]),
              refused("", "bind", key.sign(claims()), "no binding rule")),
    ]


def it_expires_after_ten_minutes(agent):
    token = get("", "acl/token/@in_id")(agent)
    made, ends = (datetime.datetime.strptime(token[field][:19], "%Y-%m-%dT%H:%M:%S") for field in ("CreateTime", "ExpirationTime"))
    return agent.require(600, int((ends - made).total_seconds()), "its life")


def endings(key):
    jwt = key.sign(claims())
    return [
        method("brief", {"JWTValidationPubKeys": [key.pem]}, MaxTokenTTL="10m", TokenLocality="global"),
        story("MaxTokenTTL is the life of a token", login("", "brief", jwt, Local=False), it_expires_after_ten_minutes),
        put("a clone cannot outlive it", "acl/token/@in_id/clone", {}, Text("auth method"), 400),
        story("a logout ends that token alone", login("", "brief", jwt, "second"), post("", "acl/logout", token="@in"), ended("@in"), counts("@second")),
        post("it is done once", "acl/logout", None, Text("ACL not found"), 403, token="@in"),
        story("a token of no login does not log out", post("", "acl/logout", None, DENIED, 403), post("", "acl/logout", status=403, token=""), counts("@root")),
        story("a method takes its tokens and rules along, and no others", login("", "pem", jwt), delete("", "acl/auth-method/brief", True), ended("@second"), counts("@in"),
              get("", "acl/binding-rules", All(Has({"AuthMethod": "pem"}), Not(Has({"AuthMethod": "brief"})))), refused("", "brief", jwt, "auth method")),
    ]


def fetched_keys(rsa, ec, stranger):
    issuer = Issuer([rsa])

    def it_is_not_asked_for_a_known_key(agent):
        before = issuer.asked
        login("", "jwks", rsa.sign(claims()))(agent)
        return agent.require(before, issuer.asked, "how often it was asked")

    def an_unknown_key_has_it_asked(agent):
        before = issuer.asked
        soon(story("", refused("", "jwks", stranger.sign(claims()), "sign|key"), Case("it is asked", lambda _: expect(issuer.asked > before, "it is not"))))(agent)
    return [
        story("keys come from a JWKSURL", method("jwks", {"JWKSURL": issuer.keys_url}), login("", "jwks", rsa.sign(claims()))),
        it_is_not_asked_for_a_known_key,
        refused("a key that it does not publish is refused", "jwks", ec.sign(claims()), "sign|key"),
        story("a new key counts when it is published", does("it rotates", setattr, issuer, "keys", [ec]), soon(login("", "jwks", ec.sign(claims())))),
        refused("and the old one no more", "jwks", rsa.sign(claims()), "sign|key"),
        story("known keys count while the issuer is down", does("it fails", setattr, issuer, "down", True), an_unknown_key_has_it_asked, login("", "jwks", ec.sign(claims()))),
        story("without any, a login says why", method("late", {"JWKSURL": issuer.keys_url}), refused("", "late", ec.sign(claims()), "cannot fetch the keys", FETCHING_FAILED)),
        story("and works when the issuer is back", does("it is back", setattr, issuer, "down", False), soon(login("", "late", ec.sign(claims())))),
        story("a method that is replaced forgets its keys", put("", "acl/auth-method/jwks", method_of("jwks", {"JWKSURL": Issuer([rsa]).keys_url})),
              refused("", "jwks", ec.sign(claims()), "sign|key"), login("", "jwks", rsa.sign(claims()))),
    ]


def discovery(suite, key):
    root = certificate(suite, "root")
    own, other = (pathlib.Path(pair[0]).read_text() for pair in (root, certificate(suite, "other")))
    pair = certificate(suite, "issuer", root)
    plain, secure, mixed = Issuer([key]), Issuer([key], pair), Issuer([key], pair)
    mixed.keys_url = plain.keys_url

    def works(name, by, url, **config):
        return story(name, method(by, config), login("", by, key.sign(claims(iss=url))))

    def fails(name, by, url, why, **config):
        return story(name, method(by, {"OIDCDiscoveryURL": url, **config}), refused("", by, key.sign(claims(iss=url)), f"cannot fetch the keys.*({why})", FETCHING_FAILED))
    return [
        works("keys are discovered by http", "http", plain.url, OIDCDiscoveryURL=plain.url),
        refused("the token has to be of that issuer", "http", key.sign(claims(iss=secure.url)), "issuer"),
        works("they are discovered by https, with an own CA", "https", secure.url, OIDCDiscoveryURL=secure.url, OIDCDiscoveryCACert=own),
        works("a JWKSURL has a CA, too", "jwks-tls", secure.url, JWKSURL=secure.keys_url, JWKSCACert=own),
        works("its certificate may be for an address", "by-address", secure.url, JWKSURL=f"https://{secure.address}/keys", JWKSCACert=own),
        fails("another CA does not do", "other-ca", secure.url, "not trusted", OIDCDiscoveryCACert=other),
        fails("nor do those of the host", "no-ca", secure.url, "not trusted|CA bundle"),
        fails("https does not lead to http", "mixed", mixed.url, "jwks_uri", OIDCDiscoveryCACert=own),
        fails("an issuer that is not there is named so", "absent", "http://" + refusing(suite), "refused"),
    ]


with Suite() as suite:
    server = Host(suite, "s", 1).be_first("deny")
    agent = Host(suite, "a", 2).join(server)
    rsa, ec, stranger = Key(suite, "rsa", "RS256"), Key(suite, "ec"), Key(suite, "stranger")
    suite.run(agent.holding("@root"), [*methods(ec), *RULES, *static_keys(rsa, ec), *bad_tokens(rsa, ec, stranger), *bindings(ec), *endings(ec),
                                       *fetched_keys(rsa, ec, stranger), *discovery(suite, ec), *unmapped_selectors(ec)])
