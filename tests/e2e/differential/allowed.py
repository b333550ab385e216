"""The differences that docs/services.md lists under "What the proxy changes", and no others.

Each function is one item of that list. It edits a message as it arrived directly and as it arrived through
the mesh, so that the difference disappears. The last three items have no function: cases.py does not provoke
those changes, and addresses and delays are not compared.
"""

import re

from .cases import NEW_PREFIX, OLD_PREFIX, ROUTE_HEADER

FORWARDING = re.compile(r"forwarded|x-forwarded-.*|x-real-ip")


def connection_headers(case, direct, meshed):
    is_upgrade = direct.status == 101 or direct.method and direct.get("upgrade") not in ("", "h2c")
    upgrades = [direct.values("upgrade") if is_upgrade else [], meshed.values("upgrade")]
    direct.drop("proxy-connection", *(name for name in direct.tokens("connection") if name != "te"))
    direct.headers = [field for field in direct.headers if field[0].lower() != "te" or field[1] == "trailers"]
    for message, values in zip((direct, meshed), upgrades):
        message.drop("connection", "keep-alive", "upgrade")
        message.headers += [("upgrade", value) for value in values]


def framing(case, direct, meshed):
    lengths, arrived = ([int(text) for text in one.values("content-length")] for one in (direct, meshed))
    if lengths and meshed.version != "2":
        direct.trailers = []
    if arrived in (lengths, lengths or [len(meshed.body)]):
        for message in (direct, meshed):
            message.drop("content-length", "transfer-encoding")


def host(case, direct, meshed):
    if not direct.method:
        return
    expected = direct.values("host")
    if absolute := re.fullmatch(r"(?i)https?://([^/?]+)/?(.*)", direct.target):
        is_for_server = direct.method == "OPTIONS" and direct.target.endswith("//" + absolute[1])
        expected, direct.target = [absolute[1]], "*" if is_for_server else "/" + absolute[2]
    if meshed.values("host") == expected or not expected:
        direct.drop("host")
        meshed.drop("host")


def required_headers(case, direct, meshed):
    if direct.status and not direct.values("date"):
        meshed.drop("date")
    if direct.method in ("OPTIONS", "TRACE") and direct.values("max-forwards"):
        if meshed.get("max-forwards") == str(int(direct.get("max-forwards")) - 1):
            direct.drop("max-forwards")
            meshed.drop("max-forwards")


def versions(case, direct, meshed):
    if "2" not in (case.client_version, case.application_version):
        return
    for message in (direct, meshed):
        message.reason = ""
        message.headers = [(name.lower(), value) for name, value in message.headers]
        message.trailers = [(name.lower(), value) for name, value in message.trailers]
        if message.method and message.values("cookie"):
            cookie = "; ".join(filter(None, message.values("cookie")))
            message.drop("cookie")
            message.headers.append(("cookie", cookie))


def expectation(case, direct, meshed):
    """The proxy sends 100 Continue for an HTTP/2 application that is slow to respond."""
    expects = any(exchange.request.values("expect") for exchange in case.exchanges)
    if case.application_version == "2" and expects and not direct.interim:
        meshed.interim = [head for head in meshed.interim if head.status != 100]


def ingress(case, direct, meshed):
    if case.entrance == "ingress" and direct.method:
        direct.headers = [field for field in direct.headers if not FORWARDING.fullmatch(field[0].lower())]
        meshed.drop("forwarded", "x-forwarded-for", "x-forwarded-proto", "x-forwarded-host")


def configuration(case, direct, meshed):
    """Retries need no allowance, because the direct client retries by itself."""
    if case.policy != "routed" or not direct.method:
        return
    if direct.target.startswith(OLD_PREFIX):
        direct.target = NEW_PREFIX + direct.target.removeprefix(OLD_PREFIX)
        direct.headers.append(ROUTE_HEADER)
        meshed.headers.sort(key=lambda field: field == ROUTE_HEADER)
    else:
        meshed.drop("x-meshd-timeout")


ALLOWANCES = [connection_headers, framing, host, required_headers, versions, expectation, ingress,
              configuration]
