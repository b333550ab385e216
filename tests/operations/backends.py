"""The applications of one host. Each responds with SITE/SERVICE, so that a caller sees what served it.

    backends.py SITE '{"SERVICE": [PORT, "http" or "tcp"], ...}'

PORT is a number on 127.0.0.1, [ADDRESS, NUMBER], or the path of a Unix socket.
"""

import contextlib
import json
import selectors
import socket
import sys


def main():
    site, services = sys.argv[1], json.loads(sys.argv[2])
    selector = selectors.DefaultSelector()
    listeners = set()
    for name, (port, protocol) in services.items():
        response = f"{site}/{name}\n"
        if protocol == "http":
            headers = f"Content-Length: {len(response)}\r\nConnection: close\r\n"
            response = f"HTTP/1.1 200 OK\r\n{headers}\r\n{response}"
        if isinstance(port, str):
            listener = socket.create_server(port, family=socket.AF_UNIX)
        else:
            listener = socket.create_server(tuple(port) if isinstance(port, list) else ("127.0.0.1", port))
        listeners.add(listener)
        selector.register(listener, selectors.EVENT_READ, response.encode())
    while True:
        for key, _ in selector.select():
            if key.fileobj in listeners:
                selector.register(key.fileobj.accept()[0], selectors.EVENT_READ, key.data)
                continue
            selector.unregister(key.fileobj)
            with key.fileobj as client, contextlib.suppress(OSError):
                if client.recv(65536):
                    client.sendall(key.data)


if __name__ == "__main__":
    main()
