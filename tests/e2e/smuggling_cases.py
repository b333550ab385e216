"""What a client could send so that two readers see different requests in it: the table of smuggling_test.py.

A row of HTTP1 is (name, outcome, bytes); behind the bytes the client sends a request for /NNN/marker. Outcomes:

    400, 501 ...   refused with that status and closed; no server sees anything
    0              closed without an answer; no server sees anything
    1, 2 ...       so many requests, each answered in its turn, then the marker
    LAST           one request, answered; what is behind it is none, and the connection ends
    BROKEN         the request is malformed behind its head, which a server may have seen; the connection ends with it

No server ever sees a request for /NNN/evil. NNN becomes the number of the row.
"""

BROKEN, LAST = "broken", "last"

GET = b"GET /NNN/a HTTP/1.1\r\nHost: h\r\n"
POST = b"POST /NNN/a HTTP/1.1\r\nHost: h\r\n"
EVIL = b"GET /NNN/evil HTTP/1.1\r\nHost: h\r\n\r\n"
CHUNKED = b"Transfer-Encoding: chunked\r\n"
EMPTY = b"\r\n0\r\n\r\n"  # the end of a head, and a body without chunks
LENGTH = b"Content-Length: %d\r\n" % len(EVIL)


def te(value, rest=EMPTY):
    return POST + b"Transfer-Encoding:" + value + b"\r\n" + rest


def length(value, rest=b"\r\nhello"):
    return POST + b"Content-Length:" + value + b"\r\n" + rest


def chunks(body):
    return POST + CHUNKED + b"\r\n" + body


def first(line):
    return line + b"\r\nHost: h\r\n\r\n"


def hidden(size_line):
    """A chunk that is EVIL for who reads its size otherwise."""
    return chunks(size_line + b"\r\n" + EVIL + b"\r\n0\r\n\r\n")


HTTP1 = [
    # Content-Length against Transfer-Encoding
    ("CL.TE", 400, POST + b"Content-Length: 5\r\n" + CHUNKED + EMPTY + EVIL),
    ("TE.CL", 400, POST + CHUNKED + b"Content-Length: 4\r\n\r\n%x\r\n" % len(EVIL) + EVIL + b"\r\n0\r\n\r\n"),
    ("CL.TE, Content-Length: 0", 400, POST + b"Content-Length: 0\r\n" + CHUNKED + EMPTY + EVIL),
    ("CL.TE, names in lower case", 400, POST + b"content-length: 5\r\ntransfer-encoding: chunked\r\n" + EMPTY + EVIL),
    ("CL.TE with GET", 400, GET + b"Content-Length: 5\r\n" + CHUNKED + EMPTY + EVIL),
    ("CL.TE, both right", 400, POST + CHUNKED + b"Content-Length: 5\r\n" + EMPTY),
    ("CL.TE, another header between", 400, POST + b"Content-Length: 5\r\nX: y\r\n" + CHUNKED + EMPTY + EVIL),
    ("Content-Length with an unknown coding", 400, POST + b"Content-Length: 5\r\nTransfer-Encoding: x\r\n\r\nhello"),
    ("Content-Length with an empty coding", 400, POST + b"Content-Length: 5\r\nTransfer-Encoding:\r\n\r\nhello"),
    ("Content-Length with identity", 400, POST + b"Content-Length: 5\r\nTransfer-Encoding: identity\r\n\r\nhello"),
    # Transfer-Encoding that one reads and the other does not
    ("TE.TE, two fields", 400, POST + CHUNKED + b"Transfer-Encoding: x\r\n" + EMPTY),
    ("TE.TE, the other order", 400, POST + b"Transfer-Encoding: x\r\n" + CHUNKED + EMPTY),
    ("TE.TE, chunked twice", 400, POST + CHUNKED + CHUNKED + EMPTY),
    ("chunked, chunked", 400, te(b" chunked, chunked")),
    ("identity, chunked", 501, te(b" identity, chunked")),
    ("gzip, chunked", 501, te(b" gzip, chunked")),
    ("chunked, identity", 400, te(b" chunked, identity")),
    ("chunked, gzip", 400, te(b" chunked, gzip")),
    ("identity", 400, te(b" identity")),
    ("xchunked", 400, te(b" xchunked")),
    ("chunkedx", 400, te(b" chunkedx")),
    ("chunke", 400, te(b" chunke")),
    ("chunked in quotes", 400, te(b' "chunked"')),
    ("chunked with a parameter", 400, te(b" chunked;a=b")),
    ("chunked with a comma before", 501, te(b" ,chunked")),
    ("chunked with a comma behind", 400, te(b" chunked,")),
    ("vertical tab before chunked", 400, te(b" \x0bchunked")),
    ("form feed behind chunked", 400, te(b" chunked\x0c")),
    ("NUL behind chunked", 400, te(b" chunked\0")),
    ("a byte over 127 before chunked", 400, te(b" \xa0chunked")),
    ("CR before chunked", 400, te(b"\rchunked")),
    ("LF before chunked", 400, te(b"\nchunked")),
    ("chunked in a folded line", 400, te(b"\r\n chunked")),
    ("chunked in a line folded with a tab", 400, te(b"\r\n\tchunked")),
    ("chunked without a space", 1, te(b"chunked")),
    ("chunked behind a tab", 1, te(b"\tchunked")),
    ("chunked with spaces behind", 1, te(b" chunked  ")),
    ("CHUNKED", 1, te(b" CHUNKED")),
    ("whitespace before the colon of TE", 400, POST + b"Content-Length: 5\r\nTransfer-Encoding : chunked\r\n" + EMPTY + EVIL),
    ("tab before the colon of TE", 400, POST + b"Transfer-Encoding\t: chunked\r\n" + EMPTY),
    ("NUL in the name of TE", 400, POST + b"Transfer\0-Encoding: chunked\r\n" + EMPTY),
    ("CR in the name of TE", 400, POST + b"Transfer-Encoding\r: chunked\r\n" + EMPTY),
    ("TE in a value behind a CR", 400, POST + b"X: y\rTransfer-Encoding: chunked\r\n" + EMPTY),
    ("TE in a value behind a LF", 400, POST + b"X: y\nTransfer-Encoding: chunked\r\n" + EMPTY),
    ("TE behind a space", 400, POST + b" Transfer-Encoding: chunked\r\n" + EMPTY),
    ("TE as the first header, behind a space", 400, b"POST /NNN/a HTTP/1.1\r\n Transfer-Encoding: chunked\r\nHost: h\r\n" + EMPTY),
    ("Transfer_Encoding is another header", 1, POST + b"Transfer_Encoding: chunked\r\n" + b"Content-Length: 5\r\n\r\n0\r\n\r\n"),
    ("Transfer-Encoding without a colon", 400, POST + b"Transfer-Encoding chunked\r\n" + EMPTY),
    ("TE of HTTP/1.0", 400, b"POST /NNN/a HTTP/1.0\r\nHost: h\r\n" + CHUNKED + EMPTY + EVIL),
    ("CL.TE of HTTP/1.0", 400, b"POST /NNN/a HTTP/1.0\r\nHost: h\r\nContent-Length: 5\r\n" + CHUNKED + EMPTY + EVIL),
    # Content-Length
    ("a length", 1, length(b" 5")),
    ("a length with zeros before it", 1, length(b" 005")),
    ("a length with spaces around it", 1, length(b"  5  ")),
    ("a length with a tab behind it", 400, length(b" 5\t")),
    ("a body that is a request", 1, POST + LENGTH + b"\r\n" + EVIL),
    ("two lengths that differ", 400, POST + b"Content-Length: 0\r\n" + LENGTH + b"\r\n" + EVIL),
    ("two equal lengths", 400, POST + b"Content-Length: 5\r\nContent-Length: 5\r\n\r\nhello"),
    ("a list of lengths", 400, length(b" 5, 5")),
    ("a list of lengths that differ", 400, length(b" 5, 0")),
    ("a length with a comma", 400, length(b" 5,")),
    ("+5", 400, length(b" +5")),
    ("-5", 400, length(b" -5")),
    ("-0", 400, length(b" -0")),
    ("0x5", 400, length(b" 0x5")),
    ("5.0", 400, length(b" 5.0")),
    ("5e0", 400, length(b" 5e0")),
    ("5 in quotes", 400, length(b' "5"')),
    ("5 5", 400, length(b" 5 5")),
    ("5x", 400, length(b" 5x")),
    ("5;a", 400, length(b" 5;a")),
    ("an Arabic digit", 400, length(b" \xd9\xa5")),
    ("no length", 400, length(b"")),
    ("a length of spaces", 400, length(b"   ")),
    ("2^64", 400, length(b" 18446744073709551616")),
    ("2^64 and 5", 400, length(b" 18446744073709551621")),
    ("2^32 and 5", BROKEN, length(b" 4294967301")),
    ("a length in a folded line", 400, length(b"\r\n 5")),
    ("whitespace before the colon of a length", 400, POST + b"Content-Length : 5\r\n\r\nhello"),
    ("NUL behind a length", 400, length(b" 5\0")),
    ("a vertical tab before a length", 400, length(b" \x0b5")),
    ("Content_Length is another header", 1, POST + b"Content_Length: 100\r\n\r\n"),
    ("a length that is too long", BROKEN, length(b" 5000")),
    ("a length that is too short", LAST, POST + b"Content-Length: 1\r\n\r\nhello\r\n"),
    # lines
    ("a bare LF ends the first line", 400, b"GET /NNN/a HTTP/1.1\nHost: h\r\n\r\n"),
    ("a bare LF ends a header", 400, GET + b"X: y\nZ: z\r\n\r\n"),
    ("bare LFs end the head", 400, GET + b"X: y\n\n" + EVIL),
    ("CR LF LF", 400, GET + b"X: y\r\n\n" + EVIL),
    ("LF CR LF", 400, GET + b"X: y\n\r\n" + EVIL),
    ("CR CR LF", 400, GET + b"X: y\r\r\n\r\n"),
    ("a bare CR in a value", 400, GET + b"X: a\rb\r\n\r\n"),
    ("a bare CR ends a header", 400, GET + b"X: a\rY: b\r\n\r\n"),
    ("bare CRs end the head", 400, GET + b"X: a\r\r" + EVIL),
    ("NUL in a value", 400, GET + b"X: a\0b\r\n\r\n"),
    ("NUL in a name", 400, GET + b"X\0: a\r\n\r\n"),
    ("DEL in a value", 400, GET + b"X: a\x7f\r\n\r\n"),
    ("a folded line", 400, GET + b"X: a\r\n b\r\n\r\n"),
    ("a line of spaces", 400, GET + b"X: a\r\n \r\n" + EVIL),
    ("a header without a name", 400, GET + b": a\r\n\r\n"),
    ("a header without a colon", 400, GET + b"X\r\n\r\n"),
    ("a space in a name", 400, GET + b"X Y: a\r\n\r\n"),
    ("a byte over 127 in a name", 400, GET + b"X\xff: a\r\n\r\n"),
    ("an empty line before the request", 1, b"\r\n" + GET + b"\r\n"),
    ("two of them", 400, b"\r\n\r\n" + GET + b"\r\n"),
    ("a bare LF before the request", 400, b"\n" + GET + b"\r\n"),
    ("a space before the request", 400, b" " + GET + b"\r\n"),
    # chunks
    ("chunks", 1, chunks(b"5\r\nhello\r\n0\r\n\r\n")),
    ("a chunk that is a request", 1, hidden(b"%x" % len(EVIL))),
    ("a size in upper case, with zeros", 1, hidden(b"000%X" % len(EVIL))),
    ("an extension", 1, hidden(b"%x;a=b" % len(EVIL))),
    ("an extension in quotes", 1, hidden(b'%x;a="b"' % len(EVIL))),
    ("a bare LF in an extension", BROKEN, hidden(b"%x;a\n5" % len(EVIL))),
    ("a bare CR in an extension", BROKEN, hidden(b"%x;a\r5" % len(EVIL))),
    ("NUL in an extension", BROKEN, hidden(b"%x;\0" % len(EVIL))),
    ("a bare LF behind a size", BROKEN, chunks(b"5\nhello\r\n0\r\n\r\n")),
    ("a bare CR behind a size", BROKEN, chunks(b"5\rhello\r\n0\r\n\r\n")),
    ("a space before a size", BROKEN, hidden(b" %x" % len(EVIL))),
    ("a tab behind a size", BROKEN, hidden(b"%x\t" % len(EVIL))),
    ("an empty size", BROKEN, chunks(b"\r\nhello\r\n0\r\n\r\n")),
    ("0x5", BROKEN, chunks(b"0x5\r\nhello\r\n0\r\n\r\n")),
    ("+5", BROKEN, chunks(b"+5\r\nhello\r\n0\r\n\r\n")),
    ("-5", BROKEN, chunks(b"-5\r\nhello\r\n0\r\n\r\n")),
    ("5_", BROKEN, chunks(b"5_\r\nhello\r\n0\r\n\r\n")),
    ("a size that is no number", BROKEN, chunks(b"g\r\nhello\r\n0\r\n\r\n")),
    ("a size of 2^64 and 5", BROKEN, chunks(b"10000000000000005\r\nhello\r\n0\r\n\r\n")),
    ("a size of 2^32 and 5", BROKEN, chunks(b"100000005\r\nhello\r\n0\r\n\r\n")),
    ("data without its CR LF", BROKEN, chunks(b"5\r\nhello0\r\n\r\n")),
    ("data that ends with a bare LF", BROKEN, chunks(b"5\r\nhello\n0\r\n\r\n")),
    ("data that ends with a bare CR", BROKEN, chunks(b"5\r\nhello\r0\r\n\r\n")),
    ("data longer than its size", BROKEN, chunks(b"5\r\nhello, you\r\n0\r\n\r\n")),
    ("data shorter than its size", BROKEN, chunks(b"9\r\nhello\r\n0\r\n\r\n")),
    ("no last chunk", BROKEN, chunks(b"5\r\nhello\r\n")),
    ("no empty line behind the last chunk", BROKEN, chunks(b"0\r\n")),
    ("a bare LF behind the last chunk", BROKEN, chunks(b"0\r\n\n")),
    # trailers
    ("a trailer", 1, chunks(b"0\r\nX: y\r\n\r\n")),
    ("a trailer that frames", 1, chunks(b"0\r\nContent-Length: 100\r\n\r\n")),
    ("a trailer that says chunked", BROKEN, chunks(b"0\r\nTransfer-Encoding: chunked\r\n\r\n")),
    ("a trailer that is a host", 1, chunks(b"0\r\nHost: evil\r\n\r\n")),
    ("a trailer with a bare LF", BROKEN, chunks(b"0\r\nX: y\n\r\n")),
    ("a trailer with a bare CR", BROKEN, chunks(b"0\r\nX: y\rz\r\n\r\n")),
    ("a folded trailer", BROKEN, chunks(b"0\r\nX: y\r\n z\r\n\r\n")),
    ("a trailer that is a request", BROKEN, chunks(b"0\r\nGET /NNN/evil HTTP/1.1\r\nHost: h\r\n\r\n")),
    # the first line and whom it is for
    ("HTTP/0.9", 400, b"GET /NNN/a\r\n"),
    ("HTTP/0.9 with a request behind it", 400, b"GET /NNN/a\r\n\r\n" + EVIL),
    ("HTTP/1.0", LAST, b"GET /NNN/a HTTP/1.0\r\n\r\n"),
    ("HTTP/1.0 that stays", 1, b"GET /NNN/a HTTP/1.0\r\nHost: h\r\nConnection: keep-alive\r\n\r\n"),
    ("HTTP/1.2", 505, first(b"GET /NNN/a HTTP/1.2")),
    ("HTTP/2.0", 505, first(b"GET /NNN/a HTTP/2.0")),
    ("HTTP/1.10", 505, first(b"GET /NNN/a HTTP/1.10")),
    ("http/1.1", 400, first(b"GET /NNN/a http/1.1")),
    ("two spaces", 400, first(b"GET  /NNN/a HTTP/1.1")),
    ("a tab", 400, first(b"GET\t/NNN/a HTTP/1.1")),
    ("a space in the target", 505, first(b"GET /NNN/a HTTP/1.1 /evil HTTP/1.1")),
    ("a space behind the version", 505, first(b"GET /NNN/a HTTP/1.1 ")),
    ("a method in lower case", 400, first(b"get /NNN/a HTTP/1.1")),
    ("the end of a body before a method", 400, first(b"0GET /NNN/a HTTP/1.1")),
    ("CONNECT", 501, first(b"CONNECT h:80 HTTP/1.1")),
    ("a fragment", 400, first(b"GET /NNN/a#/../evil HTTP/1.1")),
    ("a target without a slash", 400, first(b"GET NNN/a HTTP/1.1")),
    ("an absolute target and another Host", 1, b"GET http://h/NNN/a HTTP/1.1\r\nHost: evil\r\n\r\n"),
    ("an absolute target with a user", 400, first(b"GET http://evil@h/NNN/a HTTP/1.1")),
    ("an absolute target of another scheme", 400, first(b"GET file://h/NNN/a HTTP/1.1")),
    ("no Host", 400, b"GET /NNN/a HTTP/1.1\r\n\r\n"),
    ("two equal Hosts", 400, GET + b"Host: h\r\n\r\n"),
    ("two Hosts that differ", 400, GET + b"Host: evil\r\n\r\n"),
    ("a Host with a space", 400, b"GET /NNN/a HTTP/1.1\r\nHost: h evil\r\n\r\n"),
    ("a Host with a path", 400, b"GET /NNN/a HTTP/1.1\r\nHost: h/evil\r\n\r\n"),
    ("another host beside Host", 1, b"GET /NNN/a HTTP/1.1\r\nHost: h\r\nX-Forwarded-Host: evil, evil\r\n\r\n"),
    ("the preface of HTTP/2, but for its version", 0, first(b"PRI * HTTP/1.1")),
    ("the preface of HTTP/2 behind a request", LAST, GET + b"\r\nPRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
    # what is of one connection
    ("Connection names Content-Length", 1, POST + LENGTH + b"Connection: Content-Length\r\n\r\n" + EVIL),
    ("Connection names Transfer-Encoding", 1, POST + CHUNKED + b"Connection: Transfer-Encoding\r\n" + EMPTY),
    ("Connection names Host", 1, GET + b"Connection: Host\r\n\r\n"),
    ("Connection: close with a request behind it", LAST, GET + b"Connection: close\r\n\r\n" + EVIL),
    ("Upgrade with a body", 1, POST + b"Connection: Upgrade\r\nUpgrade: websocket\r\n" + LENGTH + b"\r\n" + EVIL),
    ("Upgrade that the server ignores", 1, GET + b"Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"),
    ("Upgrade to h2c", 1, GET + b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n"),
    ("Expect, and the body at once", 1, POST + b"Expect: 100-continue\r\n" + LENGTH + b"\r\n" + EVIL),
    # bodies where none is usual, and several requests
    ("GET with a body", 1, GET + LENGTH + b"\r\n" + EVIL),
    ("GET with chunks", 1, GET + CHUNKED + b"\r\n%x\r\n" % len(EVIL) + EVIL + b"\r\n0\r\n\r\n"),
    ("HEAD with a body", 1, b"HEAD /NNN/a HTTP/1.1\r\nHost: h\r\n" + LENGTH + b"\r\n" + EVIL),
    ("DELETE with a body", 1, b"DELETE /NNN/a HTTP/1.1\r\nHost: h\r\n" + LENGTH + b"\r\n" + EVIL),
    ("PUT with a body", 1, b"PUT /NNN/a HTTP/1.1\r\nHost: h\r\n" + LENGTH + b"\r\n" + EVIL),
    ("three requests", 3, GET + b"\r\n" + POST + b"Content-Length: 5\r\n\r\nhello" + GET + b"\r\n"),
    ("a request behind HEAD", 2, b"HEAD /NNN/a HTTP/1.1\r\nHost: h\r\n\r\n" + GET + b"\r\n"),
    ("an empty line between requests", 2, GET + b"\r\n\r\n" + GET + b"\r\n"),
]


def fields(*more, method=b"POST", path=b"/NNN/a", authority=b"h", scheme=b"http"):
    return [(b":method", method), (b":scheme", scheme), (b":path", path), (b":authority", authority), *more]


SPLIT = b" HTTP/1.1\r\nHost: h\r\n\r\nGET /NNN/evil"

# By HTTP/2: (name, outcome, fields, body, trailers); the marker is the next stream. 1: passed on; 0: refused, no server sees anything;
# BROKEN: a server may have seen the head. A connection may go on behind a request that was refused.
HTTP2 = [
    ("a body", 1, fields(), b"hello", []),
    ("a body that is a request", 1, fields(), EVIL, []),
    ("a length and a body that is a request", 1, fields((b"content-length", b"%d" % len(EVIL))), EVIL, []),
    ("a length of 0 and a body", BROKEN, fields((b"content-length", b"0")), EVIL, []),
    ("a length that is too short", BROKEN, fields((b"content-length", b"1")), EVIL, []),
    ("a length that is too long", BROKEN, fields((b"content-length", b"5000")), EVIL, []),
    ("a length without a body", 0, fields((b"content-length", b"5")), None, []),
    ("two lengths", 0, fields((b"content-length", b"0"), (b"content-length", b"5")), b"hello", []),
    ("+5", 0, fields((b"content-length", b"+5")), b"hello", []),
    ("5, 5", 0, fields((b"content-length", b"5, 5")), b"hello", []),
    ("transfer-encoding", 0, fields((b"transfer-encoding", b"chunked")), b"0\r\n\r\n" + EVIL, []),
    ("transfer-encoding with a length", 0, fields((b"transfer-encoding", b"chunked"), (b"content-length", b"5")), b"0\r\n\r\n", []),
    ("connection", 0, fields((b"connection", b"transfer-encoding")), b"", []),
    ("upgrade", 0, fields((b"upgrade", b"websocket")), b"", []),
    ("CR LF in a value", 0, fields((b"x", b"y\r\ntransfer-encoding: chunked")), b"0\r\n\r\n" + EVIL, []),
    ("LF in a value", 0, fields((b"x", b"y\ntransfer-encoding: chunked")), b"0\r\n\r\n" + EVIL, []),
    ("CR in a value", 0, fields((b"x", b"y\rz")), b"", []),
    ("NUL in a value", 0, fields((b"x", b"y\0")), b"", []),
    ("CR LF in a name", 0, fields((b"x: y\r\ntransfer-encoding", b"chunked")), b"0\r\n\r\n" + EVIL, []),
    ("a colon in a name", 0, fields((b"transfer-encoding: chunked\r\nx", b"y")), b"0\r\n\r\n" + EVIL, []),
    ("a space in a name", 0, fields((b"transfer-encoding ", b"chunked")), b"0\r\n\r\n" + EVIL, []),
    ("an empty name", 0, fields((b"", b"x")), b"", []),
    ("a name in upper case", 0, fields((b"Transfer-Encoding", b"chunked")), b"0\r\n\r\n" + EVIL, []),
    ("a request in the path", 0, fields(path=b"/NNN/a" + SPLIT), b"", []),
    ("a space in the path", 0, fields(path=b"/NNN/a HTTP/1.1"), b"", []),
    ("a fragment in the path", 0, fields(path=b"/NNN/a#b"), b"", []),
    ("a path without a slash", 0, fields(path=b"NNN/a"), b"", []),
    ("an absolute path", 0, fields(path=b"http://evil/NNN/a"), b"", []),
    ("a path of another scheme", 0, fields(path=b"evil:NNN/a", scheme=b"x"), b"", []),
    ("a request in the method", 0, fields(method=b"GET /NNN/evil HTTP/1.1\r\nHost: h\r\n\r\nGET"), b"", []),
    ("a space in the method", 0, fields(method=b"GET /NNN/evil"), b"", []),
    ("a method in lower case", 0, fields(method=b"get"), None, []),
    ("another scheme", 1, fields(scheme=b"https"), b"", []),
    ("CR LF in the scheme", 0, fields(scheme=b"http\r\nx"), b"", []),
    ("CR LF in the authority", 0, fields(authority=b"h\r\nx: y"), b"", []),
    ("a path in the authority", 0, fields(authority=b"h/NNN/evil"), b"", []),
    ("a user in the authority", 0, fields(authority=b"evil@h"), b"", []),
    ("a Host that differs", 0, fields((b"host", b"evil")), b"", []),
    ("two Hosts", 0, fields((b"host", b"h"), (b"host", b"evil")), b"", []),
    ("the path twice", 0, fields((b":path", b"/NNN/evil")), b"", []),
    ("the path behind a header", 0, [(b":method", b"GET"), (b":scheme", b"http"), (b"x", b"y"), (b":path", b"/NNN/a"), (b":authority", b"h")], None, []),
    ("no path", 0, [(b":method", b"GET"), (b":scheme", b"http"), (b":authority", b"h")], None, []),
    ("no method", 0, [(b":path", b"/NNN/a"), (b":scheme", b"http"), (b":authority", b"h")], None, []),
    ("CONNECT", 0, [(b":method", b"CONNECT"), (b":authority", b"h:80")], EVIL, []),
    ("CONNECT with a protocol, and bytes of it before it is accepted", BROKEN, fields((b":protocol", b"websocket"), method=b"CONNECT"), EVIL, []),
    ("a trailer", 1, fields(), b"hello", [(b"x", b"y")]),
    ("a trailer with CR LF", BROKEN, fields(), b"hello", [(b"x", b"y\r\n\r\n" + EVIL)]),
    ("a trailer that frames", BROKEN, fields(), b"hello", [(b"transfer-encoding", b"chunked")]),
    ("a trailer that is a path", BROKEN, fields(), b"hello", [(b":path", b"/NNN/evil")]),
]
