"""Intentions, routes and tokens."""

from pathlib import Path

from faults.lab import PATIENCE, case, printed
from harness import expect, wait_until


@case("policy")
def intention_missing(lab):
    lab.a.ctl("intentions", "delete", lab.client, "web")
    lab.run_fix(lab.a, lab.probe("web", "policy", "DENIED_BY_DEFAULT"), "meshctl intentions allow")


@case("policy")
def intention_denies(lab):
    lab.a.ctl("intentions", "deny", lab.client, "web")
    lab.run_fix(lab.a, lab.probe("web", "policy", "DENIED_BY_INTENTION"), "meshctl intentions allow")


@case("policy")
def fault_injection_left_on(lab):
    lab.apply("{kind: service-router, name: web, "
              "routes: [{destination: {fault: {abort: {http_status: 503}}}}]}")
    kind, name = printed(r"Fault .* (\S+) (\S+)$", lab.probe("web", "fault", "FAULT_INJECTED"))
    lab.apply(f"{{kind: {kind}, name: {name}, routes: []}}")


def replace_rejected_token(lab, secret, cause):
    file = Path(lab.b.host.path("secret"))
    file.write_text(secret)
    request = ("nodes", "--secret-file", str(file))
    wait_until("a rejection", lambda: lab.meshctl(lab.b, *request)[0] == 4, PATIENCE, 0.3)
    lab.diagnosis = lab.meshctl(lab.b, *request)[2].strip()
    printed(f"ACL not found: {cause}", lab.diagnosis)
    status, headers, body = lab.b.http.call("GET", "/v1/catalog/nodes", headers={"X-Consul-Token": secret})
    expect((status, body) == (403, b"ACL not found"), f"Consul clients get {status} {body}")
    printed(cause, headers["x-mesh-hint"])
    file.write_text(*printed(r"(?i)secret\S*\s+(\S{36})", lab.run_fix(lab.a, lab.diagnosis, "meshctl acl")))
    lab.b.ctl(*request)


@case("tokens")
def clock_is_wrong(lab):
    lab.set_clock(lab.b, ahead=600)
    printed("timedatectl set-ntp true", lab.doctor(lab.b, "clock", "s ahead"))
    lab.set_clock(lab.b, ahead=0)  # the printed command would change the test machine's own clock


@case("tokens")
def acl_token_expired(lab):
    token = lab.a.ctl_json("acl", "token", "create", "--life", "1m")
    for host in (lab.a, lab.b):
        lab.set_clock(host, ahead=120)
    replace_rejected_token(lab, token["SecretID"], f"the token with AccessorID {token['AccessorID']} expired")


@case("tokens")
def acl_token_deleted(lab):
    token = lab.a.ctl_json("acl", "token", "create")
    lab.a.ctl("acl", "token", "delete", token["AccessorID"])
    replace_rejected_token(lab, token["SecretID"], "the token is mistyped, deleted")


@case("tokens")
def join_token_used_as_acl_token(lab):
    replace_rejected_token(lab, lab.a.ctl("token", "join").strip(), "this is a join token")
