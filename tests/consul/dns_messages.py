"""Encodes DNS queries and decodes responses. Starting dig for each lookup would dominate the test's time."""

import collections
import ipaddress
import struct

TYPES = {"A": 1, "NS": 2, "CNAME": 5, "SOA": 6, "PTR": 12, "MX": 15, "TXT": 16, "AAAA": 28, "SRV": 33,
         "ANY": 255}
TYPE_NAMES = {number: name for name, number in TYPES.items()}
RCODES = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"]
FLAGS = {"aa": 0x400, "tc": 0x200, "rd": 0x100, "ra": 0x80}
HEADER = struct.Struct("!6H")
RECORD = struct.Struct("!HHIH")


def query(kind, name):
    """`name` must end with a dot."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return HEADER.pack(1, FLAGS["rd"], 1, 0, 0, 0) + labels + struct.pack("!HH", TYPES[kind], 1)


def read_name(message, offset):
    """Returns the name in lower case, and the offset after it."""
    length = message[offset]
    if length == 0:
        return "", offset + 1
    if length >= 0xc0:
        return read_name(message, int.from_bytes(message[offset:offset + 2]) & 0x3fff)[0], offset + 2
    rest, end = read_name(message, offset + 1 + length)
    return f"{message[offset + 1:offset + 1 + length].decode().lower()}.{rest}", end


def read_data(message, kind, start, end):
    if kind in ("A", "AAAA"):
        return str(ipaddress.ip_address(message[start:end]))
    if kind == "SRV":
        numbers = struct.unpack_from("!3H", message, start)
        return " ".join([*map(str, numbers), read_name(message, start + 6)[0]])
    if kind == "TXT":
        return message[start + 1:end].decode(errors="replace")
    if kind == "SOA":  # describes the server, and has the time as its serial number
        return ""
    return read_name(message, start)[0]


def parse(message):
    """The code, the flags, and the distinct, sorted records of each section and type, such as "Answer.A"."""
    _, flags, questions, *counts = HEADER.unpack_from(message)
    result = {"Rcode": RCODES[flags & 15], "Flags": " ".join(name for name in FLAGS if flags & FLAGS[name])}
    offset = read_name(message, HEADER.size)[1] + 4 if questions else HEADER.size
    for section, count in zip(("Answer", "Authority", "Additional"), counts):
        records = collections.defaultdict(set)
        for _ in range(count):
            name, offset = read_name(message, offset)
            number, _, ttl, length = RECORD.unpack_from(message, offset)
            kind, start = TYPE_NAMES[number], offset + RECORD.size
            offset = start + length
            records[kind].add(f"{name} {ttl} {read_data(message, kind, start, offset)}".strip())
        result.update({f"{section}.{kind}": "; ".join(sorted(texts)) for kind, texts in records.items()})
    return result
