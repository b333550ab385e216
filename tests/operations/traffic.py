"""The calls that each site's client makes, and the check that a host never goes back on a deny."""

import collections
import ctypes
import re
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

from model import Finding, verdicts
from world import SERVICES, STORE, STORE_PORT, WEB_USER

RESOLVER = ("127.128.0.53", 53)
ALIAS = "alias"  # a name without instances, which a resolver can point at the peer's db
Call = collections.namedtuple("Call", "site name port path")
DENIAL = re.compile(r"side=destination source=(\S+) destination=(\S+) .*reason=DENIED_BY_")
LIBC = ctypes.CDLL(None)
POOL = ThreadPoolExecutor(24)


def calls_of(site):
    calls = [Call(site, name + suffix, port, "/" if protocol == "http" else None)
             for name, (_, port, protocol) in SERVICES.items() for suffix in ("", f".{site.peer_name}")]
    return [*calls, Call(site, "api", SERVICES["api"][1], "/admin/"),
            Call(site, ALIAS, SERVICES["db"][1], None), Call(site, STORE, STORE_PORT, None)]


def all_calls(world):
    return [call for site in world.sites.values() for call in calls_of(site)]


def describe(call):
    return f"{call.site.name}'s web calling {call.name}.mesh{call.path or ''}"


def expected_response(call):
    """SITE/SERVICE according to the acknowledged changes, or None if the call must fail."""
    values = call.site.ledger.values
    service, _, remote = call.name.partition(".")
    if call.path == "/admin/":
        service = values.get(("router", "api"), ("api",))[0]
    if service == ALIAS:
        if ("resolver", ALIAS) not in values:
            return None
        service, remote = "db", True
    target = call.site.other if remote else call.site
    allowed = verdicts(lambda key: {target.ledger.values.get(key)}, target.sources[bool(remote)], service)
    return f"{target.name}/{service}" if True in allowed else None


def lookup(node, name, timeout):
    """The first address of a name on this host, "NXDOMAIN" if it has none, or None without an answer."""
    question = b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0\0\1\0\1"
    node.host.enter()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(timeout)
        try:
            client.connect(RESOLVER)
            client.send(struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + question)
            response = client.recv(512)
        except OSError:
            return None
    _, flags, _, answers = struct.unpack_from("!4H", response)
    if flags & 15 not in (0, 3):
        return None
    # The record's name is a two-byte pointer; its type, class, TTL and length take ten more.
    return socket.inet_ntoa(response[24 + len(question):][:4]) if answers else "NXDOMAIN"


def make_call(call, timeout):
    """Returns the response. Like many clients, this one keeps an address when the name stops resolving."""
    addresses, key = call.site.world.addresses, (call.site.name, call.name)
    address = lookup(call.site.node("b"), f"{call.name}.mesh", timeout)
    if address not in (None, "NXDOMAIN"):
        addresses[key] = address
    if key not in addresses:
        return f"DNS: {address}"
    LIBC.setfsuid(WEB_USER)  # The agent identifies a caller by the owner of its socket.
    client = socket.socket()
    LIBC.setfsuid(0)
    request = f"GET {call.path or '/'} HTTP/1.1\r\nHost: {call.name}.mesh\r\nConnection: close\r\n\r\n"
    with client:
        client.settimeout(timeout)
        try:
            client.connect((addresses[key], call.port))
            client.sendall(request.encode())
            response = client.makefile("rb").read(4096)
        except OSError as error:
            return repr(error)
    return response.decode(errors="replace").rpartition("\r\n\r\n")[2].strip()


def served_by(response):
    return response if re.fullmatch(r"(east|west)/\w+", response) else None


def probe(world, timeout, calls=None):
    """Makes the calls concurrently and compares them with the timelines. Returns {call: response}."""
    calls = all_calls(world) if calls is None else calls
    world.scan_logs()  # discards the denials of earlier calls
    responses = dict(zip(calls, POOL.map(lambda call: make_call(call, timeout), calls)))
    for call, response in responses.items():
        if response == f"{call.site.name}/replica":
            raise Finding("replica served", f"{describe(call)} reached {call.site.replica.name}, "
                          "whose check has not passed since it booted")
        if served_by(response) and call.name != STORE:
            name, service = response.split("/")
            site = world.sites[name]
            if not site.timelines[site.sources[site is not call.site], service].observe(True):
                raise Finding("denied call served", f"{describe(call)} was served by "
                              f"{site.node(SERVICES[service][0]).name}, which had already denied it")
    for call, response in responses.items():
        if call.path == "/" and response.startswith("DENIED_BY_"):
            service, _, remote = call.name.partition(".")
            site = call.site.other if remote else call.site
            site.timelines[site.sources[bool(remote)], service].observe(False)
    # A reset does not tell a TCP client who refused it, but the destination's log does.
    for node in world.nodes:
        for pair in DENIAL.findall(node.new_log_lines()):
            if pair in node.site.timelines:
                node.site.timelines[pair].observe(False)
    return responses


def follow(world, calls, seconds):
    """Repeats the calls until they have the expected results. During trouble they may not get them."""
    deadline = time.monotonic() + seconds
    while calls and time.monotonic() < deadline:
        calls = [call for call, response in probe(world, 0.5, calls).items()
                 if served_by(response) != expected_response(call)]
        time.sleep(0.1 if calls else 0)
