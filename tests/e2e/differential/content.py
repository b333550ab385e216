"""Legal but unusual parts of messages. Every function draws only from the generator that it is given."""

import string

from .http1 import Style

HEADER_BYTES_MAX = 60 * 1024 - 1024  # leaves room for the first line and the headers that a case needs
METHODS = ["GET"] * 6 + ["POST"] * 3 + ["PUT", "PATCH", "DELETE", "HEAD", "HEAD", "OPTIONS", "TRACE",
                                        "PROPFIND", "M-SEARCH", "QUERY", "PRINT", "VERSION-CONTROL", "X_1.~"]
BODY_METHODS = ["POST", "POST", "PUT", "PATCH", "REPORT"]
STATUSES = [200] * 8 + [201, 202, 204, 204, 205, 206, 207, 226, 299, 301, 302, 304, 304, 308, 400, 401, 403,
                        404, 407, 408, 413, 418, 421, 426, 429, 431, 451, 499, 500, 501, 502, 503, 504, 505,
                        599]
REASONS = ["OK", "OK", "", "File already exists", "ok", "Tr\xe8s bien", "a\tb  c", "200 OK",
           "No: (way) \"x\"", "long " * 150 + "phrase"]
HOSTS = ["app.test", "app.test", "App.Test", "app.test:80", "app.test:8080", "app.test.", "192.0.2.1:81",
         "[2001:db8::1]:8443", "my_app", "xn--bcher-kva.test"]
SEGMENTS = ["a", "Items", "v1.2", "a%2Fb", "%2f", "red%2Cblue%3Dx", "%7ejo", "~jo", "%41", "a%20b", "a+b",
            "%25", "%252F", "100%25", "%C3%A9", "%c3%a9", "%FF", "%3F", "%23", "%3B", "%00", "%0A", "a:b@c",
            "!$&'()*,=", "a;v=1", "a;", ";jsessionid=A1", "CORP%5Cjo", "a\\b", "...", ".hidden", "a.", "", "",
            "https:", "{id}", "a|b", "[0]", "s" * 300]
DOT_SEGMENTS = [".", "..", "%2e", "%2E%2e", "..;x", "..%2F", "%252e%252e", "..\\"]
QUERIES = ["", "a=1&a=2", "b&a", "q=a+b%20c", "u=http://x/../y//z", "a=%2F%2f&&", "?", "a[]=1;b={2}",
           "%FF=%00", "=", "api_key=1", "q=" + "x" * 7000]
TOKEN = string.ascii_letters + string.digits + "!#$%&'*+-.^_`|~"
VALUES = ["", "", "1", "a, b,,c", "a \t b", "\"quoted, \\\" text\"", "caf\xc3\xa9", "\xe9\xff\x80",
          "\xa0x\x85", "a:b;c=d", "%0d%0a", "close", "chunked"]
SHARED_HEADERS = [
    ("Cache-Control", "no-cache, no-transform"), ("Content-Type", "text/plain;Charset=\"x\""),
    ("Pragma", "x"), ("Content-Encoding", "gzip"), ("Via", "1.1 other"),
    ("Date", "Sun, 06 Nov 1994 08:49:37 GMT"), ("X-Request-ID", "7"), ("Trailer", "X-Checksum"),
    ("Priority", "u=1, i"), ("X_Under_Score", "1")]
REQUEST_HEADERS = SHARED_HEADERS + [
    ("Cookie", "a=1; b=2"), ("Cookie", "c=\"x y\";d"), ("Cookie", ""), ("Accept", "*/*"),
    ("Accept-Encoding", ""), ("Accept-Encoding", "gzip, br"), ("Authorization", "Basic YTpi"),
    ("Authorization", "Bearer NTLM"), ("Proxy-Authorization", "Basic YTpi"), ("Range", "bytes=0-1,5-"),
    ("If-None-Match", "W/\"a\""), ("User-Agent", ""), ("TE", "trailers"), ("Max-Forwards", "5"),
    ("X-Forwarded-For", "203.0.113.9"), ("X-Forwarded-Proto", "https"), ("Forwarded", "for=192.0.2.1"),
    ("X-Real-IP", "192.0.2.1"), ("Idempotency-Key", "k"), ("X-HTTP-Method-Override", "PUT"),
    ("Grpc-Timeout", "1n"), ("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")]
RESPONSE_HEADERS = SHARED_HEADERS + [
    ("Set-Cookie", "a=1; Expires=Wed, 21 Oct 2026 07:28:00 GMT"), ("Set-Cookie", "b=2"), ("Set-Cookie", ""),
    ("Server", "app/1"), ("Location", "http://127.0.0.1:9000/a/../b"), ("ETag", "\"a\""), ("Vary", "*"),
    ("WWW-Authenticate", "NTLM"), ("WWW-Authenticate", "Basic realm=\"a, b\""), ("Alt-Svc", "h2=\":443\""),
    ("Proxy-Authenticate", "Basic"), ("Content-Range", "bytes 0-1/9"), ("Retry-After", "1"),
    ("Grpc-Status", "0")]
HOP_HEADERS = [[("Connection", "X-Hop"), ("X-Hop", "1")], [("Keep-Alive", "timeout=5, max=100")],
               [("Proxy-Connection", "keep-alive")], [("connection", "Keep-Alive")]]
REQUEST_HOP_HEADERS = [
    [("Connection", "Upgrade, HTTP2-Settings"), ("Upgrade", "h2c"), ("HTTP2-Settings", "AAMAAABk")],
    [("Connection", "TE"), ("TE", "deflate;q=0.5")], [("Connection", "")]]
BODY_BYTES_MAX = 1_500_000
BODY_SIZES = [2, 2, 17, 300, 300, 4096, 16384, 65535, 65536, 65537, 300_000] * 5 + [BODY_BYTES_MAX]
CHUNK_FORMATS = ["{:x}", "{:x}", "{:X}", "000{:x}", "{:x};name", "{:x};a=b;c=\"d e\""]
# No trailing tab: request framing is strict, and rejects one after Content-Length or Transfer-Encoding.
FIELD_FORMATS = ["{}: {}"] * 4 + ["{}:{}", "{}:\t {}  "]


def style(rng):
    return Style(rng.choice(FIELD_FORMATS), rng.choice(CHUNK_FORMATS), respell(rng, "chunked"),
                 rng.choice([0, 0, 1, 3, 20, -1, -3]))


def path(rng, dots=True):
    """At most two segments are unusual, because the proxy limits the number of readings of a path."""
    segments = rng.choices(SEGMENTS + DOT_SEGMENTS * dots, k=rng.choice([0, 1, 2, 2, 2]))
    segments += ["a", "b", "c"][:rng.randint(0, 3)]
    rng.shuffle(segments)
    return "/" + "/".join(segments)


def query(rng):
    return "?" + rng.choice(QUERIES) if rng.random() < 0.4 else ""


def respell(rng, name):
    return rng.choice([name, name, name, name.lower(), name.upper(), name.swapcase()])


def custom_fields(rng, count):
    """Some names repeat, in the same or another case."""
    names = ["X" + "".join(rng.choices(TOKEN, k=rng.randint(1, 12))) for _ in range(count)]
    return [(respell(rng, rng.choice(names)), rng.choice(VALUES)) for _ in range(count)]


def headers(rng, known, large):
    fields = [(respell(rng, name), value) for name, value in rng.sample(known, rng.choice([0, 1, 3, 6]))]
    fields += custom_fields(rng, rng.choice([0, 0, 1, 3, 8] * 3 + [80, 200]))
    if large:
        room = HEADER_BYTES_MAX - sum(len(name) + len(value) + 8 for name, value in fields)
        size, count = rng.choice([9000, 33000, room]), rng.choice([1, 1, 14])
        name = rng.choice(["X-Large", "Cookie" if known is REQUEST_HEADERS else "Set-Cookie"])
        fields += [(name, "v=" + rng.randbytes(size // count // 2 - 10).hex()) for _ in range(count)]
    rng.shuffle(fields)
    return fields


def body(rng, size_max):
    size = min(rng.choice(BODY_SIZES), size_max)
    looks_like_http = b"0\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\nHTTP/1.1 200 OK\r\n\r\n"
    return ((looks_like_http if rng.random() < 0.2 else b"") + rng.randbytes(size))[:size]


def trailers(rng):
    return [(respell(rng, "X-Checksum"), "abc")] * rng.randint(1, 2) + custom_fields(rng, rng.randint(0, 3))
