"""The applications of one host. Each responds with SITE/SERVICE, so that a caller sees what served it.

    backends.py SITE '{"SERVICE": [PORT, "http" or "tcp"], ...}' [ROLE-FILE]

PORT is a number on 127.0.0.1, [ADDRESS, NUMBER], or the path of a Unix socket. With the protocol "role",
the application speaks HTTP, and responds with status 503 and SITE/replica while ROLE-FILE does not exist.
"""

import contextlib
import json
import os
import selectors
import socket
import sys


def response_of(site, name, protocol):
    is_replica = protocol == "role" and not os.path.exists(sys.argv[3])
    status, body = ("503 Replica", f"{site}/replica\n") if is_replica else ("200 OK", f"{site}/{name}\n")
    if protocol == "tcp":
        return body
    return f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n{body}"


def main():
    site, services = sys.argv[1], json.loads(sys.argv[2])
    selector = selectors.DefaultSelector()
    listeners = set()
    for name, (port, protocol) in services.items():
        if isinstance(port, str):
            listener = socket.create_server(port, family=socket.AF_UNIX)
        else:
            listener = socket.create_server(tuple(port) if isinstance(port, list) else ("127.0.0.1", port))
        listeners.add(listener)
        selector.register(listener, selectors.EVENT_READ, (name, protocol))
    while True:
        for key, _ in selector.select():
            if key.fileobj in listeners:
                selector.register(key.fileobj.accept()[0], selectors.EVENT_READ, key.data)
                continue
            selector.unregister(key.fileobj)
            with key.fileobj as client, contextlib.suppress(OSError):
                if client.recv(65536):
                    client.sendall(response_of(site, *key.data).encode())


if __name__ == "__main__":
    main()
