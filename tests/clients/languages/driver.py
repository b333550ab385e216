"""grpcio and py-spiffe. README.md describes the commands."""

import functools
import json
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

import grpc

STATUSES = {status.value[0]: status for status in grpc.StatusCode}
servers, channels, output, dialing = {}, {}, threading.Lock(), threading.Lock()


def to_metadata(pairs):
    return tuple((name, bytes.fromhex(value) if name.endswith("-bin") else value) for name, value in pairs)


def to_pairs(metadata):
    return [(name, value.hex() if name.endswith("-bin") else value) for name, value in metadata or ()]


def write(**line):
    with output:
        print(json.dumps(line), flush=True)


def serve(port, **_):
    def respond(request, context):
        plan, ended = json.loads(request), threading.Event()
        if plan["headers"]:
            context.send_initial_metadata(to_metadata(plan["headers"]))
        reply = {"port": port, "metadata": to_pairs(context.invocation_metadata()),
                 "payload": plan["payload"]}
        yield from [json.dumps(reply).encode()] * plan["replies"]
        if context.add_callback(ended.set):
            ended.wait(plan["delay"] / 1000)
        context.set_trailing_metadata(to_metadata(plan["trailers"]))
        if plan["code"]:
            context.abort(STATUSES[plan["code"]], plan["message"])

    methods = {"Run": grpc.unary_stream_rpc_method_handler(respond)}
    handlers = [grpc.method_handlers_generic_handler("test.Echo", methods)]
    servers[port] = grpc.server(ThreadPoolExecutor(32), handlers)
    servers[port].add_insecure_port(f"[::]:{port}")
    servers[port].start()


def stop(port, **_):
    servers.pop(port).stop(grace=3600).wait()


def dial(target):
    if target.startswith("xds:"):
        return grpc.secure_channel(target, grpc.xds_channel_credentials(grpc.ssl_channel_credentials()))
    return grpc.insecure_channel(target)


def call(id, target, timeout, metadata, plan, waitForReady, **_):
    with dialing:
        if target not in channels:
            channels[target] = dial(target)
    stub, replies = channels[target].unary_stream("/test.Echo/Run"), []
    stream = stub(json.dumps(plan).encode(), timeout=timeout / 1000, metadata=to_metadata(metadata),
                  wait_for_ready=waitForReady)
    try:
        for reply in stream:
            replies.append(reply.decode())
            write(id=id)
    except grpc.RpcError:
        pass  # the stream has the status
    return {"code": stream.code().value[0], "message": stream.details() or "", "replies": replies,
            "headers": to_pairs(stream.initial_metadata()), "trailers": to_pairs(stream.trailing_metadata())}


def close(target, **_):
    channels.pop(target).close()


@functools.cache
def x509_source():
    from spiffe import X509Source
    return X509Source()


def certificate(**_):
    svid = x509_source().svid
    roots = x509_source().get_bundle_for_trust_domain(svid.spiffe_id.trust_domain).x509_authorities
    return {"id": str(svid.spiffe_id), "serial": f"{svid.leaf.serial_number:x}", "roots": len(roots)}


def token(**_):
    from spiffe import JwtSource, JwtSvid
    with JwtSource() as source:
        svid = source.fetch_svid(audience={"api"})
        bundle = source.get_bundle_for_trust_domain(svid.spiffe_id.trust_domain)
        return str(JwtSvid.parse_and_validate(svid.token, bundle, {"api"}).spiffe_id)


def run(command):
    operations = {each.__name__: each for each in (serve, stop, call, close, certificate, token)}
    try:
        write(id=command["id"], result=operations[command["op"]](**command))
    except Exception:
        write(id=command["id"], error=traceback.format_exc())


if __name__ == "__main__":
    for text in sys.stdin:
        threading.Thread(target=run, args=[json.loads(text)], daemon=True).start()
