"""gRPC calls of each kind by grpcio, which is gRPC's C core, for http_clients_test.py; node/grpc.js does the same by grpc-js.

    grpc_calls.py serve PORT | call HOST:PORT
"""

import concurrent.futures
import sys
import threading
import time

import grpc

PATIENCE = 20  # seconds
ANY_SIZE = [("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1)]


class Calls:
    """The server's side; messages are bytes."""

    def __init__(self):
        self.begun = self.ended = 0  # of Wait

    def Echo(self, request, context):
        context.set_trailing_metadata([("x-trailer", "yes")])
        return request

    def Fail(self, _, context):
        context.set_trailing_metadata([("x-why", "asked")])
        context.abort(grpc.StatusCode.INVALID_ARGUMENT, "nö, 100 %")

    def Size(self, requests, _):
        return str(sum(len(part) for part in requests)).encode()

    def Count(self, request, _):
        for number in range(int(request)):
            yield str(number).encode()

    def Chat(self, requests, _):
        yield from requests

    def Wait(self, _, context):
        """Answers nobody, and ends when nobody waits any more."""
        self.begun += 1
        over = threading.Event()
        context.add_callback(over.set)
        over.wait(PATIENCE)
        self.ended += 1
        return b""

    def Waited(self, _request, _context):
        return f"{self.begun} {self.ended}".encode()


def serve(port):
    calls = Calls()
    kinds = {"Size": grpc.stream_unary_rpc_method_handler, "Count": grpc.unary_stream_rpc_method_handler, "Chat": grpc.stream_stream_rpc_method_handler}
    handlers = {name: kinds.get(name, grpc.unary_unary_rpc_method_handler)(getattr(calls, name))
                for name in ("Echo", "Fail", "Size", "Count", "Chat", "Wait", "Waited")}
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(16), options=ANY_SIZE)
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("test.Calls", handlers)])
    server.add_insecure_port(f"127.0.0.1:{port}")
    server.start()
    server.wait_for_termination()


def outcome(call):
    """The error of a call that must fail."""
    try:
        call()
    except grpc.RpcError as error:
        return error
    raise AssertionError("it did not fail")


def messages(channel):
    echo = channel.unary_unary("/test.Calls/Echo")
    for size in (0, 5, 3_000_000):
        answer, call = echo.with_call(b"x" * size, timeout=PATIENCE)
        assert len(answer) == size and ("x-trailer", "yes") in call.trailing_metadata()
    error = outcome(lambda: channel.unary_unary("/test.Calls/Fail")(b"", timeout=PATIENCE))
    assert error.code() == grpc.StatusCode.INVALID_ARGUMENT and error.details() == "nö, 100 %" and ("x-why", "asked") in error.trailing_metadata(), error


def streams(channel):
    assert channel.stream_unary("/test.Calls/Size")(iter([b"x" * 10_000] * 100), timeout=PATIENCE) == b"1000000"
    assert [int(part) for part in channel.unary_stream("/test.Calls/Count")(b"1000", timeout=PATIENCE)] == list(range(1000))
    heard = threading.Semaphore(1)

    def say():
        for number in range(20):  # each when the one before has come back
            heard.acquire()
            yield str(number).encode()
    for number, part in enumerate(channel.stream_stream("/test.Calls/Chat")(say(), timeout=PATIENCE)):
        assert int(part) == number
        heard.release()


def until(what, probe):
    end = time.monotonic() + PATIENCE / 2
    while not probe():
        assert time.monotonic() < end, what
        time.sleep(0.02)


def ends(channel):
    wait = channel.unary_unary("/test.Calls/Wait")

    def waited():
        return [int(count) for count in channel.unary_unary("/test.Calls/Waited")(b"", timeout=PATIENCE).split()]
    assert outcome(lambda: wait(b"", timeout=0.3)).code() == grpc.StatusCode.DEADLINE_EXCEEDED
    before = waited()[0]
    call = wait.future(b"", timeout=PATIENCE)
    until("the call did not come", lambda: waited()[0] > before)
    call.cancel()
    assert call.cancelled()
    until("the server was not told that nobody waits any more", lambda: len(set(waited())) == 1)


def call(target):
    with grpc.insecure_channel(target, options=ANY_SIZE) as channel:
        for use in (messages, streams, ends):
            use(channel)
    print("ok")


{"serve": serve, "call": call}[sys.argv[1]](sys.argv[2])
