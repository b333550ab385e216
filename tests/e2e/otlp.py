"""A collector of traces on a host, whose bytes OpenTelemetry's own package for Python decodes.

A request that the decoder does not understand as a whole fails.
"""

import base64
import os
import sys

from harness import expect

# Keeps each request in a file of its own.
COLLECTOR = """
import http.server, itertools, os, sys
numbers = itertools.count()
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        good = self.path == "/v1/traces" and self.headers["Content-Type"] == "application/x-protobuf"
        path = os.path.join(sys.argv[1], f"{next(numbers):06}")
        with open(path + ".part", "wb") as out:
            out.write(body)
        os.rename(path + ".part", path + (".request" if good else ".wrong"))
        self.send_response(200 if good else 400)
        self.send_header("Content-Type", "application/x-protobuf")
        self.send_header("Content-Length", "0")
        self.end_headers()
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("127.0.0.1", 4318), Handler).serve_forever()
"""


def decode(path):
    # The benchmarks use COLLECTOR without these packages.
    from google.protobuf.json_format import MessageToDict
    from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
    with open(path, "rb") as file:
        data = file.read()
    request = ExportTraceServiceRequest.FromString(data)
    request.DiscardUnknownFields()
    expect(request.ByteSize() == len(data), f"{path}: {request.ByteSize()} of {len(data)} bytes are understood")
    return MessageToDict(request)


class Span:
    def __init__(self, span, resource):
        self.trace, self.id, self.parent = (base64.b64decode(span.get(key, "")).hex() for key in ("traceId", "spanId", "parentSpanId"))
        self.name, self.kind, self.state = span["name"], span["kind"].removeprefix("SPAN_KIND_"), span.get("traceState", "")
        self.began, self.ended = int(span["startTimeUnixNano"]), int(span["endTimeUnixNano"])
        self.failed = span.get("status", {}).get("code") == "STATUS_CODE_ERROR"
        self.attributes = values(span["attributes"])
        self.resource = values(resource["attributes"])

    def __repr__(self):
        return f"{self.__dict__}"


def values(attributes):
    found = {each["key"]: each["value"].get("stringValue", each["value"].get("intValue")) for each in attributes}
    expect(len(found) == len(attributes), f"an attribute comes twice: {attributes}")
    return found


class Collector:
    """Listens on the host's 127.0.0.1:4318 until the host goes."""

    def __init__(self, host):
        self.folder = host.path("traces")
        os.makedirs(self.folder)
        host.start([sys.executable, "-c", COLLECTOR, self.folder], "collector")

    def spans(self):
        """All that came so far."""
        names = sorted(os.listdir(self.folder))
        expect(not any(name.endswith(".wrong") for name in names), f"requests to a wrong path or of a wrong type: {names}")
        files = [os.path.join(self.folder, name) for name in names if name.endswith(".request")]
        return [Span(span, of["resource"]) for request in map(decode, files) for of in request["resourceSpans"]
                for scope in of["scopeSpans"] for span in scope["spans"]]
