"""ACL policies, roles, tokens and binding rules, and what the resulting tokens may do."""

from operations import ACCESS, ANONYMOUS_ACCESSOR, MANAGEMENT, NODE, SERVICES, Op, service_rules

WEIGHT = 0.6
POLICIES, ROLES, METHODS = ["ops", "dev", "Dev", "ci_1"], ["admin", "app", "App"], ["ci", "cloud"]
PUBLIC_KEY = """-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAExj6ALkiAoHh28nqoZCK43vSG5Dih
iF8ay5MZtkrsMxtBlp80e9k3Ox7NMuKhI5FwDmhVrUcF0EMQR1KBm6Fjjw==
-----END PUBLIC KEY-----
"""
UNUSUAL_RULES = [
    "", "{", 'key "a" { policy = "all" }', 'key "a" { policy = "WRITE" }', 'key "a" {}', 'acl = "list"',
    'service "web" { policy = "list" }', 'service "web" { intentions = "read" }', 'operator = ""',
    'service "web" { policy = "read" intentions = "" }', 'unknown "a" { policy = "read" }',
    '{"key_prefix": {"acl/": {"policy": "write"}}, "operator": "read"}',
    '{"service": [{"web": [{"policy": "write", "intentions": "write"}]}]}',
    'key "acl/a" { policy = "deny" }\nkey "acl/a" { policy = "write" }',
    '# comment\n/* block */ key_prefix = { "acl/" = { policy = "read" } } // end']


def rules(g):
    return [f'{resource} = "{g.choice(ACCESS)}"' for resource in ("acl", "operator") if g.chance(0.5)]


def reset(server):
    for role in server.api("GET", "/v1/acl/roles"):
        server.api("DELETE", f"/v1/acl/role/{role['ID']}")
    for method in server.api("GET", "/v1/acl/auth-methods"):
        server.api("DELETE", f"/v1/acl/auth-method/{method['Name']}")


def comparable(body, server):
    """Hashes are opaque, and the built-in policies differ between the versions of Consul."""
    if isinstance(body, list):
        return [comparable(item, server) for item in body if not item.get("Name", "").startswith("builtin/")]
    if not isinstance(body, dict):
        return body
    if body.get("Name") == "global-management" or body.get("AccessorID") == "<accessor-management>":
        return {"Name": "management"}
    if body.get("AccessorID") == ANONYMOUS_ACCESSOR:  # older than the sequence
        return {"Name": "anonymous", "SecretID": body.get("SecretID")}
    return {**body, "Hash": "<hash>"} if body.get("Hash") else body


def request(method, path, body=None, token=None, **options):
    unordered = () if path == "auth-methods" else ("body",)  # the other lists are sorted by ID
    return Op(method, f"/v1/acl/{path}", body, token, normalize=comparable, unordered=unordered, **options)


def creation(g, kind, body):
    name = g.new(kind)
    return request("PUT", kind, body, creates={"ID": name}, repair=(request("DELETE", f"{kind}/{name}"),))


def any_id(g, kind):
    return g.rarely(g.known(kind), "", "not-a-uuid")


def policy_body(g):
    text = rules(g) + service_rules(g) + g.rules("key", ["acl/a"], ["", "acl/"], [*ACCESS, "list"])
    text += g.rules("node", [NODE]) + g.rules("agent", [NODE])
    return {"Name": g.rarely(g.choice(POLICIES), "", "a b", "a.b", "p" * 128, "p" * 257, "global-management"),
            "Rules": g.rarely("\n".join(text), *UNUSUAL_RULES, probability=0.2),
            **g.some(0.2, Description=g.pick("", "text", "d" * 300, "two\nlines"),
                     Datacenters=g.pick([], ["dc1"], ["dc2"], ["dc2", "dc1"], [""]))}


def links(g, kind, names):
    return [g.pick({"ID": g.known(kind)}, {"Name": g.choice(names)}) for _ in range(g.pick(0, 1, 1, 1, 2))]


def grants(g):
    service = {"ServiceName": g.rarely(g.choice(SERVICES), "", "*", "Web", "a.b"),
               **g.some(0.3, Datacenters=g.pick([], ["dc1"], ["dc2"]))}
    node = {"NodeName": g.rarely(NODE, "", "*"), "Datacenter": g.rarely("dc1", "dc2", "", probability=0.3)}
    return {**g.some(0.6, Policies=links(g, "policy", POLICIES)),
            **g.some(0.3, Description=g.pick("", "text"), NodeIdentities=[node] * g.rarely(1, 2),
                     ServiceIdentities=[service] * g.rarely(1, 2))}


def role_body(g):
    return {"Name": g.rarely(g.choice(ROLES), "", "a b", "r" * 256, "r" * 257), **grants(g)}


def token_body(g):
    return {**grants(g), **g.some(0.3, Roles=links(g, "role", ROLES)), **g.some(0.1, Local=g.chance(0.5))}


def put_policy_or_role(g):
    kind, body = g.pick(("policy", policy_body(g)), ("policy", policy_body(g)), ("role", role_body(g)))
    if g.chance(0.7):
        return creation(g, kind, g.rarely(body, None, "{", "[]", {**body, "ID": g.new("unused")}))
    return request("PUT", f"{kind}/{g.known(kind)}", g.rarely(body, {**body, "ID": g.known(kind)}))


def token_creation(g, path, body):
    accessor = g.new("token")
    return request("PUT", path, body, creates={"AccessorID": accessor, "SecretID": g.new("secret")},
                   repair=(request("DELETE", f"token/{accessor}"),))


def create_token(g):
    unusual = g.pick({"ExpirationTTL": g.pick("1h", "24h", "25h", "59s", "-1h", "x", 3600 * 10**9)},
                     {"ExpirationTime": "2001-01-01T00:00:00Z"}, {"AuthMethod": "ci"},
                     {"AccessorID": g.pick("x", g.known("token"), g.known("secret"), ANONYMOUS_ACCESSOR)},
                     {"SecretID": g.pick("x", g.known("token"), g.known("secret"), MANAGEMENT)},
                     {"SecretID": "00000000-0000-0000-0000-000000000009"},
                     {"Rules": 'key "" { policy = "read" }'})
    return token_creation(g, "token", {**token_body(g), **g.rarely({}, unusual, probability=0.25)})


def clone_token(g):
    return token_creation(g, f"token/{g.known('token')}/clone", g.pick({}, {"Description": "copy"}))


def update_token(g):
    unusual = g.pick({"AccessorID": g.known("token")}, {"SecretID": g.known("secret")})
    return request("PUT", f"token/{g.known('token')}", {**token_body(g), **g.rarely({}, unusual)})


def put_auth_method(g):
    config = {"JWTValidationPubKeys": [g.rarely(PUBLIC_KEY, "x")], "ClaimMappings": {"sub": "name"}}
    body = {"Name": g.rarely(g.choice(METHODS), "", "a b"), "Type": g.rarely("jwt", "", "other"),
            "Config": config, **g.some(0.3, Description="text", DisplayName="CI")}
    return request("PUT", g.pick("auth-method", "auth-method", f"auth-method/{g.choice(METHODS)}"), body)


def create_binding_rule(g):
    return creation(g, "binding-rule", {
        "AuthMethod": g.rarely(g.choice(METHODS), ""), "BindType": g.rarely(g.pick("service", "role"), "x"),
        "BindName": g.rarely(g.pick("web", "${value.name}"), "", "${value.other}"),
        **g.some(Selector=g.rarely("value.name == web", "value.other == web", "=="))})


def delete(g):
    kind = g.pick("policy", "role", "token", "binding-rule")
    return request("DELETE", g.rarely(f"{kind}/{any_id(g, kind)}", f"token/{ANONYMOUS_ACCESSOR}",
                                      "policy/00000000-0000-0000-0000-000000000001",
                                      f"auth-method/{g.choice(METHODS)}", probability=0.2))


def read(g):
    kind = g.pick("policy", "role", "token", "token", "binding-rule")
    return request("GET", g.pick(
        *[f"{kind}/{any_id(g, kind)}"] * 4, f"policy/name/{g.choice(POLICIES)}", "policies", "roles",
        f"role/name/{g.choice(ROLES)}", f"roles?policy={g.known('policy')}", "auth-methods", "binding-rules",
        f"auth-method/{g.choice(METHODS)}",
        "tokens" + g.pick("", f"?policy={g.known('policy')}", f"?role={g.known('role')}")))


def use_token(g):
    """Requests whose results depend only on the token's permissions."""
    token, service = g.known("secret"), g.choice(SERVICES)
    pair = f"source=web&destination={service}"
    probes = [
        request("GET", "token/self", token=token, watch=False),
        request("GET", "roles", token=token, watch=False),
        Op("GET", f"/v1/kv/acl/{g.pick('a', 'b')}", token=token, watch=False),
        Op("DELETE", f"/v1/kv/acl/{g.pick('a', 'b', '?recurse')}", token=token, writes=False),
        Op("GET", f"/v1/connect/intentions/check?{pair}", token=token, watch=False, normalize=ignore),
        Op("GET", "/v1/operator/raft/configuration", token=token, watch=False, normalize=ignore),
        Op("PUT", "/v1/agent/maintenance?enable=false", token=token, writes=False)]
    return g.sample(probes, 2)


def ignore(body, server):
    return None


OPERATIONS = {put_policy_or_role: 22, create_token: 14, clone_token: 3, update_token: 5, put_auth_method: 3,
              create_binding_rule: 3, delete: 6, read: 26, use_token: 12}
