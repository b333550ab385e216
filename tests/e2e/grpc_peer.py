"""A gRPC server and a proxyless client, without generated code. tests/clients/grpc has the same client.

    grpc_peer.py serve NAME=ADDRESS:PORT...    plaintext instances that respond with their names
    grpc_peer.py call                          runs the commands on standard input

A command is a line of JSON: target, method, count, metadata and threads. The reply lists each call's response
or status, or with `time` its duration in microseconds. The method Hold is a stream, with one reply when it is
open and one when it ends.
"""

import concurrent.futures
import json
import signal
import sys
import threading
import time
import uuid

import grpc

DEADLINE = 12  # less than the 15 s for which a client waits for a missing resource


def handlers(name):
    seen = set()

    def slow(_, context):
        ended = threading.Event()
        context.add_callback(ended.set)
        ended.wait(5)
        return name

    def flaky(request, context):
        if request not in seen:
            seen.add(request)
            context.abort(grpc.StatusCode.UNAVAILABLE, "first attempt")
        return name

    def hold(request, context):
        yield name
        while context.is_active():
            time.sleep(0.05)

    unary = {"Name": lambda *_: name, "Other": lambda *_: name, "Slow": slow, "Flaky": flaky}
    methods = {method: grpc.unary_unary_rpc_method_handler(function) for method, function in unary.items()}
    methods["Hold"] = grpc.unary_stream_rpc_method_handler(hold)
    return [grpc.method_handlers_generic_handler("test.Echo", methods)]


def serve(instances):
    servers = []
    for name, address in (instance.split("=") for instance in instances):
        servers.append(grpc.server(concurrent.futures.ThreadPoolExecutor(8), handlers(name.encode())))
        servers[-1].add_insecure_port(address)
        servers[-1].start()
    signal.signal(signal.SIGTERM, lambda *_: [server.stop(grace=1) for server in servers])
    print("ready", flush=True)
    servers[0].wait_for_termination()


def reply(outcomes):
    print(json.dumps(outcomes), flush=True)


def outcome(function):
    try:
        return function().decode()
    except grpc.RpcError as error:
        print(error.code().name, error.details(), file=sys.stderr, flush=True)
        return error.code().name


def microseconds(stub):
    started = time.perf_counter()
    stub(b"", timeout=DEADLINE)
    return 1e6 * (time.perf_counter() - started)


def call():
    channels = {}
    # The fallback trusts no mesh certificate, so a call succeeds only with the TLS settings from xDS.
    credentials = grpc.xds_channel_credentials(grpc.ssl_channel_credentials())
    for command in map(json.loads, sys.stdin):
        target, path, count = command["target"], "/test.Echo/" + command["method"], command["count"]
        if target not in channels and target.startswith("xds:"):
            channels[target] = grpc.secure_channel(target, credentials)
        elif target not in channels:
            channels[target] = grpc.insecure_channel(target)
        if command["method"] == "Hold":
            stream = channels[target].unary_stream(path)(b"")
            reply([outcome(lambda: next(stream))])
            reply([outcome(lambda: next(stream, b"OK"))])
            continue
        stub = channels[target].unary_unary(path)
        if command.get("time"):
            reply([microseconds(stub) for _ in range(count)])
            continue
        metadata = list(command["metadata"].items())
        with concurrent.futures.ThreadPoolExecutor(command.get("threads", 1)) as threads:
            reply(list(threads.map(
                outcome, [lambda: stub(uuid.uuid4().bytes, timeout=DEADLINE, metadata=metadata)] * count)))


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(sys.argv[2:])
    else:
        call()
