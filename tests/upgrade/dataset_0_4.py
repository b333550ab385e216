"""Adds the data that release 0.4 introduced, at command level 5, to that of dataset_0_3.py."""

import atexit
import contextlib
import functools
from pathlib import Path

import dataset
import dataset_0_3
import identity_provider
from control_groups import own_group
from echo_clients import eventually
from harness import expect

POLICY = Path(__file__).with_name("policy-0.4.yaml")
SERVICES = ("datagrams", "guarded", "ant-api", "ranged", "on-socket")
RESTORED_PATHS = dataset_0_3.RESTORED_PATHS
ALL_PATHS = (*dataset_0_3.ALL_PATHS, "/v1/mesh/silences",
             *(f"/v1/catalog/service/{name}" for name in SERVICES))
# Only files can have these settings.
FILE_SERVICES = """services:
  - {name: ranged, port: 9011, port_ranges: [30000-30010], process: {user: daemon}}
  - {name: on-socket, port: 9012, socket_path: /run/meshd-fixture/app.sock}
"""
UDP_PORT, UDP_MESH_PORT = 9014, 514
UDP_SERVER = f"""
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("0.0.0.0", {UDP_PORT}))
while True:
    _, client = server.recvfrom(99)
    server.sendto(client[0].encode(), client)
"""
UDP_CLIENT = f"""
import socket
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(2)
client.sendto(b"address?", ("datagrams.mesh", {UDP_MESH_PORT}))
print(client.recv(99).decode())
"""


def steer_with_cgroup(*hosts):
    """UDP and client addresses need hooks in a cgroup. Only processes that start later are in it."""
    cleanup = contextlib.ExitStack()
    atexit.register(cleanup.close)
    group = cleanup.enter_context(own_group("upgrade"))
    for host in hosts:
        host.start_steer = functools.partial(host.start_steer, "--cgroup-dir", group)


def fill(server, agent, west):
    """As in dataset_0_3.py. Requires steer_with_cgroup() for the server and the agent."""
    secrets = dataset_0_3.fill(server, agent, west)
    rules = 'service_prefix "ant-" { policy = "write" } service_prefix "" { policy = "read" }'
    server.http.put("/v1/acl/policy", {"Name": "ant", "Rules": rules})
    secrets["team_token"] = dataset.put(server, "/v1/acl/token", {"Policies": [{"Name": "ant"}]})["SecretID"]
    fill_entries(server, west, secrets)
    fill_services(server, agent, secrets)
    add_silence(server)
    server.http.put("/v1/kv/tombstones/deleted", b"x")
    server.ctl("kv", "delete", "tombstones/deleted")
    secrets["deletion_index"] = deletion_index(server)
    return secrets


def add_services(agent):
    """Supplies what the data directory does not store."""
    agent.add_service_file("file-services", FILE_SERVICES)
    agent.host.start(["python3", "-c", UDP_SERVER], "datagrams")


def call_as_team(host, secrets, method, path, body=None, expected=200):
    status, _, response = host.http.call(method, path, body, {"X-Consul-Token": secrets["team_token"]})
    expect(status == expected, f"the team's {method} {path} returned {status}: {response}")


def team_route(hostname):
    return {"kind": "http-route", "name": "ant-site", "parents": [{"name": "shared"}],
            "hostnames": [hostname], "rules": [{"services": [{"name": "ant-site"}]}]}


def fill_entries(server, west, secrets):
    server.ctl("apply", "-f", str(POLICY))
    url = f"https://{west.host.address}:{identity_provider.PORT}"
    server.http.put("/v1/config", {"kind": "jwt-provider", "name": "tenant", "issuer": url, "oidc": {
        "client_id": "tenant", "public_client": True, "logout_parameters": {"logout_uri": url},
        "discovery_url": f"{url}/.well-known/openid-configuration"}})
    server.http.put("/v1/config", {"kind": "service-defaults", "name": "ant-site", "protocol": "http"})
    call_as_team(server, secrets, "PUT", "/v1/config", team_route("ant.shop.test"))
    call_as_team(server, secrets, "DELETE", "/v1/config/service-resolver/ant-api")


def fill_services(server, agent, secrets):
    add_services(agent)
    agent.ctl("reload")
    register = "/v1/agent/service/register"
    agent.http.put(register, {"Name": "datagrams", "PreserveClientIP": True,
                              "UDPPorts": [{"Port": UDP_PORT, "MeshPort": UDP_MESH_PORT}]})
    agent.http.put(register, {"Name": "guarded", "Port": 9001, "Protocol": "http"})  # pets' application
    agent.http.json("/v1/catalog/nodes?consistent")  # waits until this host has the team's token
    call_as_team(agent, secrets, "PUT", register,
                 {"Name": "ant-api", "Port": 9013, "DialedDirectly": True, "DirectPort": 21501})
    for name in SERVICES:
        eventually(f"{name} is in the catalog", lambda: server.http.json(f"/v1/catalog/service/{name}"))
    for name in ("datagrams", "guarded"):
        server.ctl("intentions", "allow", f"node/{server.name}", name)


def add_silence(server):
    server.http.put("/v1/catalog/register", {
        "Node": "ailing", "Address": "10.77.0.204", "Service": {"Service": "reports", "Port": 80},
        "Check": {"CheckID": "up", "Name": "up", "Status": "critical", "ServiceID": "reports"}})
    path = "/v1/mesh/problems?service=reports"
    problem = eventually("a problem", lambda: server.http.json(path)["Problems"])[0]
    server.http.put(f"/v1/mesh/silences?problem={problem['ID']}", {"For": "168h", "Why": "nightly export"})


def deletion_index(server):
    return server.http.call("GET", "/v1/kv/tombstones/?recurse&consistent")[1]["x-consul-index"]


def expect_calls(server):
    """The server's host calls the agent's services."""
    def status(pet, *options):
        words = ("-o", "/dev/null", "-w", "%{http_code}", *options)
        return server.curl(f"http://guarded.mesh:9001/v1/pets/{pet}", *words, check=False)[1]

    def seen_address():
        return server.host.run(["python3", "-c", UDP_CLIENT], check=False)[1].strip()
    eventually("a datagram arrives from its sender's address", lambda: seen_address() == server.host.address)
    eventually("a request that meets the contract", lambda: status(1) == "200")
    statuses = [status(0), status(1, "-X", "PUT", "--json", f'{{"name": "{"x" * 64}"}}')]
    expect(statuses == ["400", "413"], f"the service's contract and size limit returned {statuses}")


def expect_in_effect(server, agent, secrets):
    dataset_0_3.expect_in_effect(server, agent, secrets)
    expect_calls(server)
    call_as_team(server, secrets, "GET", "/v1/config/api-gateway/shared")
    call_as_team(server, secrets, "PUT", "/v1/config", team_route("bee.shop.test"), expected=403)
    call_as_team(agent, secrets, "PUT", "/v1/agent/service/register", {"Name": "ant-copy", "Port": 9001},
                 expected=403)
    index = deletion_index(server)
    expect(index == secrets["deletion_index"], f"the deleted key's index became {index}")
