"""A gRPC service without generated code: `greeter.py serve NAME PORT` or `greeter.py call TARGET`."""

import sys
from concurrent.futures import ThreadPoolExecutor

import grpc


def serve(name: str, port: str) -> None:
    """Plaintext on loopback: the agent terminates mutual TLS on the direct port."""
    hello = grpc.unary_unary_rpc_method_handler(lambda request, context: f"hello from {name}".encode())
    greeter = grpc.method_handlers_generic_handler("Greeter", {"Hello": hello})
    server = grpc.server(ThreadPoolExecutor(), [greeter])
    server.add_insecure_port(f"127.0.0.1:{port}")
    server.start()
    server.wait_for_termination()


def call(target: str) -> None:
    """The credentials take the certificate and the expected server identity from xDS."""
    credentials = grpc.xds_channel_credentials(grpc.ssl_channel_credentials())
    with grpc.secure_channel(target, credentials) as channel:
        print(channel.unary_unary("/Greeter/Hello")(b"", timeout=20, wait_for_ready=True).decode())


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(*sys.argv[2:])
    else:
        call(sys.argv[2])
