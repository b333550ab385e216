"""A gRPC stream that stays open: grpc_stream.py serve PORT, or grpc_stream.py watch ADDRESS:PORT.

The client pings every two seconds and waits three for the response. It prints "open", and then the status
with which the stream ends.
"""

import concurrent.futures
import sys
import threading

import grpc

PING_OPTIONS = [("grpc.keepalive_time_ms", 2000), ("grpc.keepalive_timeout_ms", 3000),
                ("grpc.http2.max_pings_without_data", 0)]


def serve(port):
    def hold(_, context):
        ended = threading.Event()
        context.add_callback(ended.set)
        yield b"open"
        ended.wait()

    methods = {"Watch": grpc.unary_stream_rpc_method_handler(hold)}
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


if __name__ == "__main__":
    {"serve": serve, "watch": watch}[sys.argv[1]](sys.argv[2])
