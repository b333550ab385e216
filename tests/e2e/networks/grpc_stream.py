"""gRPC streams: grpc_stream.py serve PORT, or grpc_stream.py watch|upload ADDRESS:PORT.

`watch` holds a stream open. It pings every two seconds and waits three for the response. It prints "open",
and then the status with which the stream ends.

`upload` sends client streams of 2 MiB, one after the other. It fails unless all of them arrive intact.
"""

import concurrent.futures
import hashlib
import random
import sys
import threading

import grpc

# Depending on its version, gRPC waits for a ping's reply for one or the other timeout.
PING_OPTIONS = [("grpc.keepalive_time_ms", 2000), ("grpc.keepalive_timeout_ms", 3000),
                ("grpc.http2.ping_timeout_ms", 3000), ("grpc.http2.max_pings_without_data", 0)]
UPLOADS = 8


def digest(messages):
    return hashlib.sha256(b"".join(messages)).hexdigest()


def serve(port):
    def hold(_, context):
        ended = threading.Event()
        context.add_callback(ended.set)
        yield b"open"
        ended.wait()

    def receive(messages, _):
        return digest(messages).encode()

    methods = {"Watch": grpc.unary_stream_rpc_method_handler(hold),
               "Upload": grpc.stream_unary_rpc_method_handler(receive)}
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(8),
                         [grpc.method_handlers_generic_handler("test.Streams", methods)],
                         options=[("grpc.http2.min_ping_interval_without_data_ms", 1000)])
    server.add_insecure_port(f"0.0.0.0:{port}")
    server.start()
    print("ready", flush=True)
    server.wait_for_termination()


def watch(address):
    channel = grpc.insecure_channel(address, [*PING_OPTIONS, ("grpc.enable_http_proxy", 0)])
    try:
        for message in channel.unary_stream("/test.Streams/Watch")(b""):
            print(message.decode(), flush=True)
    except grpc.RpcError as error:
        print(error.code().name, error.details(), flush=True)


def upload(address):
    channel = grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)])
    for number in range(UPLOADS):
        messages = [random.randbytes(64 << 10) for _ in range(32)]
        if channel.stream_unary("/test.Streams/Upload")(iter(messages)).decode() != digest(messages):
            sys.exit(f"upload {number} is corrupt")


if __name__ == "__main__":
    {"serve": serve, "watch": watch, "upload": upload}[sys.argv[1]](sys.argv[2])
