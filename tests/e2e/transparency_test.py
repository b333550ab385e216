#!/usr/bin/env python3
"""Faults that users of HTTP proxies have reported. Each step runs on one host and between two.

    transparency_test.py BUILD-FOLDER [STEP...]

differential_test.py searches for more faults of these kinds, and tests/sim/proxy for orderings of events.
"""

import contextlib
import itertools
import queue
import sys
import threading
import time

from differential.endpoints import (Address, note_login, read_body, read_final_head, read_response,
                                    send_message)
from differential.lab import LOOPBACK, PLACES, Lab, Service
from differential.message import Broken, Message, brief
from harness import Failed, expect, wait_until
from mesh import run_steps

PATIENCE = 30
# The proxy should need about a second. This leaves room for a busy machine, and still detects a 10 s timer.
DEPARTURE_SECONDS_MAX = 7
GATEWAY_PORTS = {"near": 8100, "far": 8101}
SERVICES = [
    Service("plain", listener={"trusted_proxies": ["127.0.0.0/8"]}),
    Service("pair", instances=2),
    Service("hedged", instances=2, http={"hedge": {"after": "1ms"}},
            routes=[{"destination": {"request_mirror": {"service": "mirror-PLACE"}}}]),
    Service("mirror"),
    Service("timed", routes=[{"destination": {"request_timeout": "60s"}}]),
    Service("routed", routes=[
        {"match": {"http": {"path_prefix": "/mq/"}}, "destination": {"prefix_rewrite": "/"}},
        {"match": {"http": {"header": [{"name": "x-plain", "present": True}]}},
         "destination": {"request_redirect": {"scheme": "https"}}}]),
    Service("readonly", permissions=[{"action": "allow", "http": {"methods": ["GET"]}}]),
    Service("guarded", permissions=[{"action": "deny", "http": {"path_prefix": "/private/"}},
                                    {"action": "allow", "http": {"path_prefix": "/"}}]),
]


def request(target="/", *headers, method="GET"):
    return Message(method, target, headers=[("Host", "app.test"), *headers])


def response(body="", *headers, status=200, reason="OK"):
    return Message(status=status, reason=reason, body=body.encode("latin-1"),
                   headers=[*headers, ("Content-Length", str(len(body)))])


def exchange(connection, message):
    return read_response(send_message(connection.open(), message))


def call(address, message, version="1.1"):
    with contextlib.closing(address.connect(version)) as connection:
        return exchange(connection, message)


def expect_body(got, body, what):
    expect((got.status, got.body.decode("latin-1")) == (200, body),
           f"{what}: expected {brief(body)}, got status {got.status} and {brief(got.body)}")


def take(events, what, seconds=PATIENCE):
    try:
        return events.get(timeout=seconds)
    except queue.Empty:
        raise Failed(f"{what} did not happen within {seconds} s") from None


def echo_target(stream):
    send_message(stream, response(stream.received.target))


def echo_login(stream):
    send_message(stream, response(note_login(stream) or "anonymous"))


class Transparency:
    def __init__(self, network, programs):
        self.lab = Lab(network, programs, SERVICES, self.serve, PATIENCE)
        self.hosts = self.lab.hosts
        self.place = None
        self.application = None
        self.mirrored = queue.SimpleQueue()

    def steps(self):
        checks = [self.login_stays_with_its_client, self.login_stays_on_its_instance,
                  self.login_closes_with_its_client, self.login_is_not_hedged_or_mirrored,
                  self.forwarded_agrees_with_a_trusted_proxy, self.encoded_slashes, self.repeated_slashes,
                  self.escaped_delimiters, self.parameters_and_backslashes, self.ambiguous_paths_are_denied,
                  self.large_headers, self.untidy_responses, self.uploader_receives_an_early_rejection,
                  self.upgrade_with_a_body, self.application_sees_the_client_leave, self.reason_phrase,
                  self.many_informational_responses]
        selected = [check for check in checks if check.__name__ in sys.argv[2:] or not sys.argv[2:]]
        return [self.start_mesh, *itertools.starmap(self.at, itertools.product(selected, PLACES))]

    def at(self, check, place):
        def step():
            self.place, self.application = place, echo_target
            try:
                return check()
            except Broken as error:
                raise Failed(error) from error
        step.__name__ = f"{check.__name__}, {'one host' if place == 'near' else 'two hosts'}"
        return step

    def serve(self, name, stream):
        if name.startswith("mirror"):
            self.mirrored.put(stream.received)
            return echo_target(stream)
        self.application(stream)

    def address(self, service, entrance="mesh"):
        return self.lab.addresses[entrance, f"{service}-{self.place}"]

    def connect(self, service, version="1.1", entrance="mesh"):
        return contextlib.closing(self.address(service, entrance).connect(version))

    def start_mesh(self):
        self.lab.start()
        listeners = [{"name": place, "port": GATEWAY_PORTS[place], "protocol": "http"} for place in PLACES]
        self.lab.apply([{"kind": "api-gateway", "name": "edge", "listeners": listeners}] + [
            {"kind": "http-route", "name": place, "parents": [{"name": "edge", "section_name": place}],
             "rules": [{"services": [{"name": f"plain-{place}"}]}]} for place in PLACES])
        for place, port in GATEWAY_PORTS.items():
            gateway = Address(self.lab.near.host, LOOPBACK, port, PATIENCE)
            self.lab.addresses["gateway", f"plain-{place}"] = gateway
            self.lab.await_instances(gateway, f"plain-{place}")

    def check_logins(self, service):
        self.application = echo_login
        for entrance, version, scheme in itertools.product(("mesh", "ingress"), ("1.1", "2"),
                                                           ("NTLM", "Negotiate", "ntlm")):
            what = f"{scheme} over HTTP/{version} through the {entrance}"
            with contextlib.ExitStack() as stack:
                clients = {user: stack.enter_context(self.connect(service, version, entrance))
                           for user in ("first", "second", "anonymous")}
                for user in ("first", "second"):
                    login = request("/", ("Authorization", f"{scheme} {user}"))
                    expect_body(exchange(clients[user], login), user, what)
                for user in ("anonymous", "first", "second") * 3:
                    expect_body(exchange(clients[user], request()), user, what)
            expect_body(call(self.address(service), request()), "anonymous", f"a client after {what}")

    def login_stays_with_its_client(self):
        self.check_logins("plain")

    def login_stays_on_its_instance(self):
        self.check_logins("pair")

    def login_closes_with_its_client(self):
        connections = queue.SimpleQueue()

        def application(stream):
            connections.put(stream.connection)
            echo_login(stream)
        self.application = application
        for version in ("1.1", "2"):
            call(self.address("plain"), request("/", ("Authorization", "NTLM first")), version)
            bound = take(connections, "the login")

            def closed():
                expect_body(call(self.address("plain"), request()), "anonymous", "the next client")
                take(connections, "the next request")
                return bound.closed
            wait_until("the close of the application's connection", closed, PATIENCE)

    def login_is_not_hedged_or_mirrored(self):
        attempts, hedged = [], threading.Event()

        def application(stream):
            target = stream.received.target
            attempts.append(target)
            if target == "/control" and attempts.count(target) == 2:
                hedged.set()
            elif target != "/warm":
                hedged.wait(PATIENCE if target == "/control" else 0.3)  # far longer than the hedging delay
            echo_login(stream)
        self.application = application
        with self.connect("hedged") as other:
            for _ in range(100):  # hedging needs latency samples and a retry budget
                exchange(other, request("/warm"))
            for version in ("1.1", "2"):
                with self.connect("hedged", version) as client:
                    expect_body(exchange(client, request("/login", ("Authorization", "NTLM first"))), "first",
                                "the login")
                    expect_body(exchange(client, request("/account")), "first", "the request after the login")
            exchange(other, request("/control"))
        expect(hedged.is_set(), "an ordinary request was not hedged")
        counts = [attempts.count("/login"), attempts.count("/account")]
        expect(counts == [2, 2], f"two logins and two later requests arrived {counts} times")
        while (copy := take(self.mirrored, "the mirroring of an ordinary request")).target != "/control":
            expect(copy.target == "/warm", f"the mirror received {copy}")

    def forwarded_agrees_with_a_trusted_proxy(self):
        self.application = lambda stream: send_message(stream, response(stream.received.get("forwarded")))
        reported = [("X-Forwarded-Proto", "https"), ("X-Forwarded-For", "203.0.113.9"),
                    ("X-Forwarded-Host", "shop.test")]
        got = call(self.address("plain", "ingress"), request("/", *reported))
        first = set(got.body.decode().split(",")[0].replace('"', "").split(";"))
        agrees = not got.body or first == {"for=203.0.113.9", "proto=https", "host=shop.test"}
        expect(got.status == 200 and agrees, f"status {got.status}, Forwarded: {got.body.decode()}")
        got = call(self.address("plain", "ingress"), request("/", ("Forwarded", "for=192.0.2.1"), *reported))
        expect(got.body.startswith(b"for=192.0.2.1"), f"the proxy's own Forwarded became {got.body}")

    def expect_unchanged(self, services, targets, entrances=("mesh", "ingress")):
        for service, target, entrance in itertools.product(services, targets, entrances):
            expect_body(call(self.address(service, entrance), request(target)), target, service)

    def encoded_slashes(self):
        self.expect_unchanged(("readonly", "guarded", "routed"),
                              ("/projects/team%2Fapp", "/queues/%2F/jobs",
                               "/fetch/https%3A%2F%2Fexample.org"))
        expect_body(call(self.address("routed"), request("/mq/a%2Fb")), "/a%2Fb", "a rewrite")
        got = call(self.address("routed"), request("/a%2Fb", ("x-plain", "1")))
        expect((got.status, got.get("location")) == (302, "https://app.test/a%2Fb"), f"a redirect gave {got}")

    def repeated_slashes(self):
        targets = ["/fetch/https://example.org/a"]
        self.expect_unchanged(("timed", "routed", "readonly", "guarded"), targets)
        self.expect_unchanged(["plain"], targets, ["gateway"])

    def escaped_delimiters(self):
        self.expect_unchanged(("timed", "routed", "readonly", "guarded"),
                              ("/tags/red%2Cblue%3Dx", "/%21%24%26%27%28%29%2A%2B%2C%3D%3A%40"))
        self.expect_unchanged(["timed"], ["/a/./%7ejo"])

    def parameters_and_backslashes(self):
        self.expect_unchanged(("readonly", "guarded", "routed"), ("/shop/;jsessionid=A1", "/users/CORP%5Cjo"))

    def ambiguous_paths_are_denied(self):
        for target in ("/private%2Fa", "/private%5Ca", "//private/a", "/private;x/a", "/a/..%2Fprivate/a",
                       "/a/..;/private/a", "/%70rivate/a"):
            got = call(self.address("guarded"), request(target))
            expect(got.status in (400, 403), f"{target} gave status {got.status} and {got.body}")

    def large_headers(self):
        """Both header sections are just under 60 KiB."""
        cookie = "a=" + "b" * 61000
        cookies = [("Set-Cookie", f"c{number}=" + "d" * 4050) for number in range(15)]
        self.application = lambda stream: send_message(stream,
                                                       response(stream.received.get("cookie"), *cookies))
        for entrance, version in itertools.product(("mesh", "ingress"), ("1.1", "2")):
            got = call(self.address("plain", entrance), request("/", ("Cookie", cookie)), version)
            expect_body(got, cookie, f"HTTP/{version} through the {entrance}")
            expect(got.values("set-cookie") == [value for _, value in cookies], f"the client got {got}")

    def untidy_responses(self):
        def fetch(text):
            self.application = lambda stream: stream.write(f"HTTP/1.1 200 OK\r\n{text}")
            return call(self.address("plain"), request())
        got = fetch("X-Frame-Options : DENY\r\nContent-Length: 2\r\n\r\nok")
        expect_body(got, "ok", "a space before a colon")
        expect(("X-Frame-Options", "DENY") in got.headers, f"the space was not removed: {got}")
        got = fetch("Content-Length: 2\r\nContent-Length: 2\r\n\r\nok")
        expect_body(got, "ok", "equal lengths")
        expect(got.values("content-length") == ["2"], f"the lengths were not merged: {got}")
        expect_body(fetch("Transfer-Encoding: chunked\r\n\r\n2 \r\nok\r\n0\r\n\r\n"), "ok",
                    "a padded chunk size")
        got = fetch("Content-Length: 2\r\nContent-Length: 3\r\n\r\nok")
        expect(got.status == 502, f"conflicting lengths gave {got}")

    def uploader_receives_an_early_rejection(self):
        """Like Python's http.client, the client reads only after its upload, which takes 4 s."""
        self.application = lambda stream: read_body(send_message(stream, response(status=413)))
        with self.connect("plain") as client:
            stream = client.open()
            stream.send_head(request("/", ("Content-Length", str(40 * 4096)), method="POST"))
            for _ in range(40):
                stream.send_data(bytes(4096))
                time.sleep(0.1)
            got = read_response(stream)
        expect(got.status == 413, f"the client got {got}")

    def upgrade_with_a_body(self):
        upgrade = [("Connection", "Upgrade"), ("Upgrade", "raw")]

        def application(stream):
            received = read_body(stream)
            if received.target == "/decline" or received.get("upgrade") != "raw":
                return send_message(stream, response(received.get("upgrade") + received.body.decode()))
            stream.send_head(Message(status=101, reason="UPGRADED", headers=upgrade))
            stream.write(received.body + stream.read_raw())
            stream.abort()
        self.application = application
        message = request("/decline", *upgrade, ("Content-Length", "2"), method="POST")
        message.body = b"{}"
        with self.connect("plain") as client:
            expect_body(exchange(client, message), "raw{}", "a declined upgrade")
            message.target = "/exec"
            stream = send_message(client.open(), message)
            got = read_final_head(stream, [])
            expect((got.status, got.get("upgrade")) == (101, "raw"), f"the client got {got}")
            stream.write("input")
            stream.half_close()
            echoed = stream.read_raw()
        expect(echoed == b"{}input", f"the application received {echoed}")

    def application_sees_the_client_leave(self):
        requests, ends = queue.SimpleQueue(), queue.SimpleQueue()

        def application(stream):
            requests.put(stream)
            stream.await_close()
            ends.put(stream)
            send_message(stream, response("late"))
        self.application = application
        for version in ("1.1", "2"):
            with self.connect("plain", version) as client:
                send_message(client.open(), request())
                take(requests, "the request")
            take(ends, f"the end of an HTTP/{version} client's stream", DEPARTURE_SECONDS_MAX)

    def reason_phrase(self):
        for status, reason in ((400, "File already exists"), (599, "Try another shard"), (200, "")):
            self.application = lambda stream: send_message(stream, response(status=status, reason=reason))
            got = call(self.address("plain"), request())
            expect((got.status, got.reason) == (status, reason), f"{status} {reason!r} became {got}")

    def many_informational_responses(self):
        def application(stream):
            for _ in range(int(stream.received.target[1:])):
                stream.send_head(Message(status=102, reason="Processing"))
            send_message(stream, response("done"))
        self.application = application
        for version, count in itertools.product(("1.1", "2"), (40, 400)):
            got = call(self.address("plain"), request(f"/{count}"), version)
            expect_body(got, "done", f"{count} informational responses to HTTP/{version}")
            expect(got.interim, "no informational response arrived")


if __name__ == "__main__":
    run_steps("same", 2, Transparency, independent=True)
