"""Generates cases. A case is one client's session with one service, and follows from its seed and number."""

import dataclasses
import random

from . import content
from .http1 import Style
from .lab import PLACES, Service
from .message import Message, is_bodiless
from .timings import TIMINGS

RETRIES, RETRY_STATUS = 1, 503
OLD_PREFIX, NEW_PREFIX, ROUTE_HEADER = "/old/", "/new/", ("x-route", "old")
# No generated path can be read as one that these rules single out, except those that start with OLD_PREFIX.
POLICIES = {
    "plain": {},
    "routed": {"routes": [
        {"match": {"http": {"path_prefix": OLD_PREFIX}},
         "destination": {"prefix_rewrite": NEW_PREFIX, "request_headers": {"set": dict([ROUTE_HEADER])}}},
        {"destination": {"request_timeout": "10m"}}]},
    "guarded": {"permissions": [{"action": "deny", "http": {"path_prefix": "/private/"}},
                                {"action": "allow", "http": {"path_prefix": "/"}},
                                {"action": "allow", "http": {"methods": ["OPTIONS"]}}]},
    "retried": {"http": {"retries": RETRIES, "retry_on": [RETRY_STATUS]}},
}
SERVICES = [Service(f"{policy}-{protocol}", protocol, instances=2, **fields)
            for policy, fields in POLICIES.items() for protocol in ("http", "http2")]


@dataclasses.dataclass
class Exchange:
    timing: str
    request: Message
    response: Message
    style: Style
    empty_data_frame: bool  # ends an HTTP/2 message without a body
    tunnel: bytes  # sent after an upgrade
    fails_first: bool = False  # the first attempt gets RETRY_STATUS

    def __str__(self):
        return f"{self.timing}{', retried' * self.fails_first}\n  > {self.request}\n  < {self.response}"


@dataclasses.dataclass
class Case:
    number: int
    entrance: str
    place: str
    policy: str
    client_version: str
    application_version: str
    mode: str  # sequential, login (also sequential), or parallel: pipelined or multiplexed
    exchanges: list = dataclasses.field(default_factory=list)

    @property
    def service(self):
        return f"{self.policy}-{'http2' if self.application_version == '2' else 'http'}-{self.place}"

    def __str__(self):
        return (f"case {self.number}: HTTP/{self.client_version} client, {self.entrance}, {self.service}, "
                f"HTTP/{self.application_version} application, {self.mode}")


def generate(seed, number, entrances):
    rng = random.Random(f"{seed}/{number}")
    entrance = rng.choice(entrances)
    versions = ["1.0", "1.1", "1.1", "1.1", "2", "2"]
    place = "far" if entrance == "peer" else rng.choice(PLACES)
    case = Case(number, entrance, place, rng.choice(list(POLICIES)), rng.choice(versions),
                rng.choice(versions),
                rng.choice(["sequential"] * 4 + ["login", "parallel"]))
    count = rng.randint(1 if case.mode == "sequential" else 3, 4)
    for index in range(count):
        case.exchanges.append(exchange(rng, case, is_last=index == count - 1))
    if case.mode == "login":
        request = rng.choice(case.exchanges[:2]).request
        request.drop("authorization", "proxy-authorization")
        add_header(rng, request, rng.choice(["Authorization"] * 3 + ["Proxy-Authorization"]),
                   f"{content.respell(rng, rng.choice(['NTLM', 'Negotiate']))} user{number}")
    return case


def is_possible(timing, case, is_last):
    versions = {case.client_version, case.application_version}
    if case.mode == "parallel" and case.client_version != "2":
        return timing is TIMINGS["plain"]
    unmet = {"expect": "1.0" in versions, "upgrade": versions != {"1.1"},
             "http1-client": case.client_version == "2", "http1-application": case.application_version == "2"}
    if timing.is_last and not is_last and (case.client_version != "2" or case.mode == "login"):
        return False
    return not any(unmet.get(need) for need in timing.needs.split())


def exchange(rng, case, is_last):
    names = [name for name, timing in TIMINGS.items() if is_possible(timing, case, is_last)]
    name = rng.choices(names, [TIMINGS[name].weight for name in names])[0]
    needs = set(TIMINGS[name].needs.split())
    # Otherwise the connection, and with it a login or the later pipelined requests, may end here.
    if name != "plain" or not is_last and case.mode != "sequential":
        needs.add("persistent")
    if not is_last and case.mode != "sequential":
        needs.add("delimited")
    asked = request(rng, case, needs)
    made = Exchange(name, asked, response(rng, case, needs, asked), content.style(rng),
                    rng.random() < 0.2, content.body(rng, 100_000))
    made.empty_data_frame &= made.response.status != 304  # h2 would compare it with Content-Length
    repeatable = asked.method in ("GET", "HEAD", "PUT", "DELETE") and len(asked.body) <= 65536
    if case.policy == "retried" and case.mode == "sequential" and name == "plain" and repeatable:
        made.fails_first = rng.random() < 0.5
    return made


def target(rng, case, method, host):
    if method == "OPTIONS" and rng.random() < 0.5:
        return "*"
    is_old = rng.random() < 0.15
    path = OLD_PREFIX + "a" + content.path(rng, dots=False) if is_old else content.path(rng)
    if case.client_version != "2" and rng.random() < 0.1:
        origin = rng.choice([f"http://{host}", f"HTTP://{host}", "https://other.test"])
        path = origin + ("" if path == "/" else path)
    return path + content.query(rng)


def add_header(rng, message, name, value):
    message.headers.insert(rng.randint(0, len(message.headers)), (content.respell(rng, name), value))


def add_body(rng, message, body, may_stream, version):
    message.body = body
    message.streamed = may_stream and rng.random() < 0.5
    if not message.streamed:
        add_header(rng, message, "Content-Length",
                   "00" * (version != "2" and rng.random() < 0.1) + str(len(body)))
    if (version == "2" or version == "1.1" and message.streamed) and rng.random() < 0.3:
        message.trailers = content.trailers(rng)


def add_connection_headers(rng, message, needs, is_old):
    if "close" in needs or "persistent" not in needs and rng.random() < 0.15:
        add_header(rng, message, "Connection", "close")
    elif is_old:
        add_header(rng, message, "Connection", "keep-alive")
    elif rng.random() < 0.15:
        message.headers += rng.choice(content.HOP_HEADERS)


def request(rng, case, needs):
    method = rng.choice(content.BODY_METHODS if "upload" in needs else content.METHODS)
    if method == "HEAD" and needs & {"download", "switch"}:
        method = "GET"
    host = rng.choice(content.HOSTS)
    message = Message(method, target(rng, case, method, host), version=case.client_version)
    message.headers = content.headers(rng, content.REQUEST_HEADERS, large=rng.random() < 0.06)
    if case.client_version != "1.0" or rng.random() < 0.7:
        add_header(rng, message, "Host", host)
    body_chance = 0.8 if method in content.BODY_METHODS else 0 if method == "TRACE" else 0.1
    if "upload" in needs or rng.random() < body_chance:
        body = content.body(rng, 4096 if "upgrade" in needs else content.BODY_BYTES_MAX)
        may_stream = case.client_version != "1.0" and "upgrade" not in needs
        add_body(rng, message, body if "upload" in needs or rng.random() < 0.9 else b"", may_stream,
                 message.version)
    if "expect" in needs:
        add_header(rng, message, "Expect", rng.choice(["100-continue", "100-Continue"]))
    if "upgrade" in needs:
        add_header(rng, message, "Connection", rng.choice(["Upgrade", "keep-alive, upgrade"]))
        add_header(rng, message, "Upgrade", rng.choice(["tcp", "SPDY/3.1", "raw, other/2"]))
    elif case.client_version == "1.1" and rng.random() < 0.08:
        message.headers += rng.choice(content.REQUEST_HOP_HEADERS)
    add_connection_headers(rng, message, needs - {"close"}, case.client_version == "1.0")
    return message


def response(rng, case, needs, asked):
    version = "1.0" if case.application_version == "1.0" else "1.1"
    message = Message(status=rng.choice(content.STATUSES), reason=rng.choice(content.REASONS),
                      version=version)
    is_large = "brief" not in needs and rng.random() < 0.06
    message.headers = content.headers(rng, content.RESPONSE_HEADERS, is_large)
    if version != "1.0" and not needs & {"expect", "brief"} and rng.random() < 0.15:
        message.interim = [Message(status=rng.choice([100, 102, 103, 199]),
                                   reason=rng.choice(content.REASONS),
                                   headers=content.custom_fields(rng, rng.randint(0, 2)))
                           for _ in range(rng.choice([1, 1, 2, 5]))]
    if "switch" in needs:
        message.status = 101
        message.headers += [("Connection", "Upgrade"), ("Upgrade", asked.get("upgrade").split(",")[0])]
        return message
    if (case.policy, message.status) == ("retried", RETRY_STATUS) or (
            "download" in needs and message.status in (204, 205, 304)):
        message.status = 200
    is_old = "1.0" in (version, case.client_version)
    if message.status == 205:
        add_header(rng, message, "Content-Length", "0")
    elif not is_bodiless(asked.method, message.status):
        body = content.body(rng, 300 if "brief" in needs else content.BODY_BYTES_MAX)
        add_body(rng, message, body if "download" in needs or rng.random() < 0.9 else b"",
                 not (is_old and "delimited" in needs), case.application_version)
    elif message.status != 204 and rng.random() < 0.6:
        add_header(rng, message, "Content-Length", "12345")
    elif message.status != 204 and not is_old and rng.random() < 0.5:
        add_header(rng, message, "Transfer-Encoding", "chunked")
    if not (is_old and message.streamed):
        add_connection_headers(rng, message, needs, is_old)
    return message
