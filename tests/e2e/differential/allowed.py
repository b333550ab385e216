"""The differences that docs/services.md lists under "What the proxy changes", and no others.

There is one function for each item of that list. It edits a message as it arrived directly and as it arrived
through the mesh, so that the difference disappears. Two differences have no function, because cases.py
does not provoke them: ambiguous paths, and a half-close towards an HTTP/2 application.
"""

import re

from .cases import NEW_PREFIX, OLD_PREFIX, ROUTE_HEADER

FORWARDING = re.compile(r"forwarded|x-forwarded-.*|x-real-ip")


def connection_headers(case, direct, meshed):
    is_upgrade = direct.method or direct.status == 101
    direct.drop("proxy-connection", *(name for name in direct.tokens("connection") if name != "upgrade"))
    for message in (direct, meshed):
        upgrade = [("upgrade", value) for value in message.values("upgrade") if is_upgrade]
        message.drop("connection", "keep-alive", "upgrade")
        message.headers += upgrade


def framing(case, direct, meshed):
    lengths = direct.values("content-length")
    if lengths and meshed.version != "2":
        direct.trailers = []
    if meshed.values("content-length") in (lengths, lengths or [str(len(meshed.body))]):
        for message in (direct, meshed):
            message.drop("content-length", "transfer-encoding")


def host(case, direct, meshed):
    if not direct.method:
        return
    expected = direct.values("host")
    if absolute := re.fullmatch(r"http://([^/]+)(.*)", direct.target):
        expected, direct.target = [absolute[1]], absolute[2]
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


ALLOWANCES = [connection_headers, framing, host, required_headers, versions, ingress, configuration]
