"""Adds the data that release 0.3 introduced, at command level 4, to that of dataset_0_2.py."""

import json
import re
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import dataset
import dataset_0_2
import identity_provider
import pebble
from deadlines import curl_timeout
from echo_clients import eventually
from harness import expect, run, wait_until
from identity_provider import CLIENT, CLIENT_SECRET, USER

POLICY = Path(__file__).with_name("policy-0.3.yaml")
RESTORED_PATHS = (*dataset_0_2.RESTORED_PATHS, "/v1/config/openapi", "/v1/acl/auth-method/corp",
                  "/v1/acl/auth-method/hosts", "/v1/catalog/service/racked")
ALL_PATHS = (*dict.fromkeys((*dataset_0_2.ALL_PATHS, *RESTORED_PATHS)), "/v1/mesh/acl/secrets",
             "/v1/connect/ca/configuration", "/v1/spiffe/keys", "/v1/catalog/connect/pets")
AGENT_SETTINGS = "{token_persistence: {enabled: true}, sidecars: {enabled: true}}"
GATEWAY = "services: [{name: public, ingress: [{gateway: 0.0.0.0}]}]"
CALLBACK = "http://localhost:8550/oidc/callback"
LONG_KEY = "data/" + "k" * 8000
METERED_REQUESTS = 3
PERIODS = {10: 30, 60: 1200, 600: 12000}  # a traffic query for this period reads steps of that length


def fill(server, agent, west):
    """As in dataset_0_2.py. The agent must have AGENT_SETTINGS. West's host also runs the issuers."""
    secrets = dataset_0_2.fill(server, agent, west)
    secrets["provider_pem"] = identity_provider.generate_pem(west.host.address)
    start_applications(agent, west, secrets)
    fill_settings(server)
    fill_tokens(server, agent)
    fill_catalog(server, agent)
    secrets |= fill_logins(server, west, secrets["provider_pem"])
    with ThreadPoolExecutor(1) as thread:
        secrets["acme_root"] = thread.submit(add_acme_gateway, server, agent, west).result()
    secrets |= fill_entries(server)
    eventually("the gateway", lambda: get_pet(agent, secrets, "unlimited")[0] == 200)
    for _ in range(METERED_REQUESTS):
        expect(get_pet(agent, secrets, "metered")[0] == 200, "the metered request failed")
    eventually("the quota count", lambda: used_quota(server) == METERED_REQUESTS)
    secrets["session_cookie"] = browser_login(agent, secrets)
    single_sign_on(server)
    return secrets


def start_applications(agent, west, secrets):
    agent.host.start(["python3", "-c", pebble.WEB], "pets")
    pem = Path(west.host.path("provider.pem"))
    pem.write_text(secrets["provider_pem"])
    command = ["python3", identity_provider.__file__, west.host.address, str(pem)]
    west.host.start(command, "provider", env=west.environment).read_ready_line()


def post(host, path, body, headers=None):
    status, _, response = host.http.call("POST", path, body, headers)
    expect(status == 200, f"POST {path} returned {status}: {response}")
    return json.loads(response or "null")


def fill_settings(server):
    server.http.put("/v1/mesh/acl/secrets", {"Secrets": "readable"})
    server.http.put("/v1/connect/ca/configuration",
                    {"Provider": "consul", "Config": {"LeafCertTTL": "96h", "CSRMaxPerSecond": 7}})
    path = "/v1/operator/autopilot/configuration"
    server.http.put(path, {**server.http.json(path), "RedundancyZoneTag": "zone",
                           "DisableUpgradeMigration": True, "UpgradeVersionTag": "build"})
    server.ctl("peer", "update", "west", "--capture-network", "10.78.0.0/24")


def fill_tokens(server, agent):
    server.http.put(f"/v1/kv/{LONG_KEY}", b"long")
    server.http.put("/v1/txn", [{"KV": {"Verb": "set", "Key": LONG_KEY[:600]}}])
    rules = 'operator = "" node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
    server.http.put("/v1/acl/policy", {"Name": "discovery", "Description": "two\nlines", "Rules": rules})
    policies = [{"Name": "reader"}, {"Name": "discovery"}]
    token = dataset.put(server, "/v1/acl/token", {"Description": "saved", "Policies": policies})["SecretID"]
    failover = {"Targets": [{"Peer": "west", "Datacenter": "dc2"}]}
    post(server, "/v1/query",
         {"Name": "with-token", "Token": token, "Service": {"Service": "pets", "Failover": failover}})
    agent.http.put("/v1/agent/token/default", {"Token": token})


def fill_catalog(server, agent):
    server.http.put("/v1/catalog/register", {"Node": "rack/7.site_a", "Address": "10.77.0.203",
                                             "Service": {"Service": "racked", "Port": 80}})
    sidecar = {"Port": 21001, "Tags": ["own"], "Check": {"TTL": "24h"},
               "Proxy": {"Config": {"max_inbound_connections": 9}}}
    for service in ({"Name": "pets", "Port": 9001, "Protocol": "http", "DirectPort": 21500},
                    {"Name": "paired", "Port": 9002, "Connect": {"SidecarService": sidecar}}):
        agent.http.put("/v1/agent/service/register", service)
        eventually("the sidecar", lambda: server.http.json(f"/v1/catalog/connect/{service['Name']}"))


def fill_logins(server, west, pem):
    url, ca = f"https://{west.host.address}:{identity_provider.PORT}", pem[pem.index("-----BEGIN CERT"):]
    server.http.put("/v1/config", {"kind": "jwt-provider", "name": "corp", "issuer": url, "oidc": {
        "client_id": CLIENT, "client_secret": CLIENT_SECRET, "trusted_ca": {"inline_string": ca},
        "scopes": ["email"], "authorization_parameters": {"access_type": "offline"},
        "session_lifetime": "12h", "cookie_domain": "shop.test", "cookie_key_version": 2,
        "claim_headers": {"Remote-User": "email"}, "post_logout_url": "https://shop.test/"}})
    server.http.put("/v1/config", {"kind": "jwt-provider", "name": "native", "issuer": url, "oidc": {
        "client_id": "native", "public_client": True, "trusted_ca": {"inline_string": ca}}})
    server.http.put("/v1/acl/auth-method", {"Name": "corp", "Type": "oidc", "Config": {
        "OIDCDiscoveryURL": url, "OIDCDiscoveryCACert": ca, "OIDCClientID": CLIENT,
        "OIDCClientSecret": CLIENT_SECRET, "OIDCScopes": ["email"], "OIDCACRValues": ["mfa"],
        "AllowedRedirectURIs": [CALLBACK]}})
    key = identity_provider.openssl("pkey", "-pubout", data=pem.encode()).decode()
    server.http.put("/v1/acl/auth-method", {"Name": "hosts", "Type": "jwt", "Config": {
        "JWTValidationPubKeys": [key], "BoundAudiences": [CLIENT], "ClaimMappings": {"sub": "host"},
        "JWKSURL": ""}})  # an empty field is stored only in ConfigText
    for method, kind, name in (("corp", "role", "readers"), ("hosts", "node", "${value.host}.join")):
        server.http.put("/v1/acl/binding-rule", {"AuthMethod": method, "BindType": kind, "BindName": name})
    token = post(server, "/v1/mesh/join-tokens", {"AuthMethod": "hosts", "Uses": 100000, "Life": "17520h"})
    return {"bound_join_token": token["Text"]}


def add_acme_gateway(server, agent, west):
    """Moves the calling thread to west's host. Returns the CA's root."""
    west.host.enter()
    dns = pebble.Dns(west.host)
    dns.point_at(agent.host)
    ca = pebble.Pebble(west.host, dns, lifetime=5 * 365 * 86400)
    agent.add_service_file("public", GATEWAY)
    agent.ctl("reload")
    server.http.put("/v1/config", {"kind": "api-gateway", "name": "public", "listeners": [
        {"name": "https", "port": 443, "protocol": "http", "hostname": pebble.HOST,
         "tls": {"acme": ca.issuer(challenge="tls-alpn-01")}}]})
    return ca.root


def fill_entries(server):
    """Returns the API keys by consumer."""
    limits = "--rate 50 --burst 60 --daily 70 --monthly 80 --allowance 9".split()
    keys = {name: server.ctl("config", "key", "partners", name, *flags).strip()
            for name, flags in (("metered", limits), ("unlimited", ()))}
    server.ctl("apply", "-f", str(POLICY))
    headers = {"x-caller": "%DOWNSTREAM_REMOTE_ADDRESS%", "x-long": "x" * 600}
    for entry in (
            {"Kind": "service-router", "Name": "pets",
             "Routes": [{"Destination": {"ResponseHeaders": {"Set": headers}}}]},
            {"Kind": "service-defaults", "Name": "as-written", "MeshGateway": {"Mode": "local"},
             "UpstreamConfig": {"Defaults": {"Limits": {}, "PassiveHealthCheck": {"Interval": 10**10}}}},
            {"Kind": "service-intentions", "Name": "pets",
             "Sources": [{"Name": name, "Action": "allow"} for name in ("zoo", "public", "vet")]}):
        server.http.put("/v1/config", entry)
    eventually("the canary", lambda: "CanaryStatus" in server.http.json("/v1/config/service-splitter/trial"))
    server.ctl("canary", "pause", "trial")
    return {"api_keys": keys}


def request(agent, secrets, path, *options):
    """Calls the gateway and verifies its ACME certificate. Returns the status, or 0, and the response."""
    root = Path(agent.host.path("acme-root.pem"))
    root.write_text(secrets["acme_root"])
    command = ["curl", "-sSi", curl_timeout(20), "--noproxy", "*", "--cacert", str(root), *options,
               "--resolve", f"{pebble.HOST}:443:127.0.0.1", f"https://{pebble.HOST}{path}"]
    _, response, error = run(agent.host.inside(command), 30, check=False, env=agent.environment)
    return (int(response.split()[1]), response) if response else (0, error)


def get_pet(agent, secrets, consumer, pet=1):
    return request(agent, secrets, f"/v1/pets/{pet}", "-H", f"X-API-Key: {secrets['api_keys'][consumer]}")


def used_quota(server):
    consumers = server.http.json("/v1/mesh/api-usage")["Consumers"]
    return sum(row["ThisMonth"] + row["LastMonth"] for row in consumers if row["Name"] == "metered")


def state_and_code(login_url):
    query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(login_url).query))
    return {"state": query["state"], "code": query["nonce"]}


def browser_login(agent, secrets):
    """Returns the session cookie."""
    def cookies(response):
        return "; ".join(re.findall(r"(?m)^set-cookie: ([^=]+=[^;]+)", response))

    def redirect():
        status, response = request(agent, secrets, "/account", "-H", "Accept: text/html")
        return status == 303 and response
    response = eventually("a redirect to the provider", redirect)
    query = urllib.parse.urlencode(state_and_code(re.search(r"(?m)^location: (.*)", response)[1]))
    status, response = request(agent, secrets, f"/oauth2/corp/callback?{query}", "-b", cookies(response))
    expect(status == 303, response)
    return cookies(response)


def single_sign_on(host):
    """Returns the new token's secret."""
    login = {"AuthMethod": "corp", "ClientNonce": "upgrade"}
    url = post(host, "/v1/acl/oidc/auth-url", {**login, "RedirectURI": CALLBACK})["AuthURL"]
    token = post(host, "/v1/acl/oidc/callback", login | state_and_code(url))
    expect(token["User"] == USER, token)
    return token["SecretID"]


def expect_gateway(agent, secrets):
    """Requires no server."""
    eventually("the ACME certificate and the API key", lambda: get_pet(agent, secrets, "unlimited")[0] == 200)
    for (status, response), expected, text in (
            (get_pet(agent, secrets, "unlimited"), 200, "x-client: 127.0.0.1 100%\n"),
            (get_pet(agent, secrets, "unlimited", pet=0), 400, "at least 1"),
            (request(agent, secrets, "/v1/pets/1"), 401, ""),
            (request(agent, secrets, "/account"), 401, ""),
            (request(agent, secrets, "/old/pets/1"), 308, "/v1/pets/1")):
        expect(status == expected and text in response, f"expected {expected} {text}: {response}")
    eventually("the gateway accepts the release's session",
               lambda: request(agent, secrets, "/account", "-b", secrets["session_cookie"])[0] == 200)


def expect_logins_and_quota(server, agent, secrets):
    browser_login(agent, secrets)  # both logins need a decrypted client secret
    post(server, "/v1/acl/logout", None, {"X-Consul-Token": single_sign_on(server)})
    expect(used_quota(server) == METERED_REQUESTS, f"the quota count is {used_quota(server)}")


def expect_in_effect(server, agent, secrets):
    dataset_0_2.expect_in_effect(server, agent, secrets)
    expect_gateway(agent, secrets)
    expect_logins_and_quota(server, agent, secrets)
    value = agent.curl(f"http://127.0.0.1:8500/v1/kv/{LONG_KEY}?raw", check=False)[1]
    expect(value == "long", f"the agent's saved token cannot read the long key: {value[:200]}")


def await_traffic_step(servers, seconds):
    """Waits until each server has a step of this length with calls to pets. Returns the end of that step."""
    def stored(host):
        return {int(file.name.split("-")[1]) for file in Path(host.host.path("data", "traffic")).glob(
            f"{seconds}-*0") if b"pets" in file.read_bytes()}
    return seconds + min(wait_until(f"a traffic step of {seconds} s",
                                    lambda: set.intersection(*map(stored, servers)), seconds + 60))


def read_histories(servers, step_lengths):
    """Returns responses about the past by path: of the traffic history and the history of peers."""
    paths = [f"/v1/mesh/history?kind={kind}&limit=10000"
             for kind in ("peering", "peer-link", "imported-service")]
    for seconds in step_lengths:
        end = await_traffic_step(servers, seconds)
        period = (time.strftime("%FT%TZ", time.gmtime(each)) for each in (end - PERIODS[seconds], end))
        paths.append("/v1/mesh/traffic/history?by=instance&from={}&to={}".format(*period))
    histories = {path: servers[0].http.json(path) for path in paths}
    expect(all(each.get("Entries") or each.get("Groups") for each in histories.values()), histories)
    return histories


def expect_histories(server, histories):
    for path, expected in histories.items():
        actual = server.http.json(path)
        if "Entries" in expected:  # restarts append entries
            expected, actual = expected["Entries"], actual["Entries"][:len(expected["Entries"])]
        changes = list(dataset.differences(expected, actual, path))
        expect(not changes, "\n".join(changes[:10]))
