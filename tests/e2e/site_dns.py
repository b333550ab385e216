"""A site's DNS server: knows one name, and calls every address host.site.example.
Writes each name asked for on standard error.

    site_dns.py ADDRESS NAME IP
"""

import socket
import sys


def name_in(query):
    labels, at = [], 12
    while query[at]:
        labels.append(query[at + 1:at + 1 + query[at]].decode())
        at += 1 + query[at]
    return ".".join(labels), at + 1


def reply_to(query, known, ip):
    name, end = name_in(query)
    print(name, file=sys.stderr, flush=True)
    if name.endswith(".in-addr.arpa"):
        answer = b"\xc0\x0c\0\x0c\0\1\0\0\0\0\0\x13\4host\4site\7example\0"
        return query[:2] + b"\x81\x80\0\1\0\1\0\0\0\0" + query[12:end + 4] + answer
    found = name == known and query[end:end + 2] == b"\0\1"  # A
    answer = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(ip) if found else b""
    return query[:2] + (b"\x81\x80" if name == known else b"\x81\x83") + b"\0\1\0" + bytes([found]) + b"\0\0\0\0" + query[12:end + 4] + answer


def main():
    address, known, ip = sys.argv[1:]
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))
    print("ready", flush=True)
    while True:
        query, client = server.recvfrom(4096)
        server.sendto(reply_to(query, known, ip), client)


if __name__ == "__main__":
    main()
