"""Writes Consul snapshot files with chosen records."""

import gzip
import hashlib
import io
import struct
import tarfile

NODE, KEY, SESSION, QUERY, INTENTION, INDEX, TOKEN, POLICY, ENTRY, ROLE, RULE, METHOD = (
    0, 2, 3, 7, 12, 16, 17, 19, 22, 23, 25, 27)


def pack(value):
    """MessagePack, always in the widest form."""
    if isinstance(value, dict):
        return struct.pack(">BI", 0xdf, len(value)) + b"".join(pack(k) + pack(v) for k, v in value.items())
    if isinstance(value, list):
        return struct.pack(">BI", 0xdd, len(value)) + b"".join(map(pack, value))
    if isinstance(value, bool):
        return b"\xc3" if value else b"\xc2"
    if isinstance(value, int):
        return struct.pack(">BQ", 0xcf, value)
    raw = value.encode() if isinstance(value, str) else value
    return struct.pack(">BI", 0xdb, len(raw)) + raw


def entry(fields):
    return ENTRY, pack(fields["Kind"]) + pack({"Entry": fields})


def key(name, value, index):
    return KEY, {"Key": name, "Value": value, "CreateIndex": index, "ModifyIndex": index}


def go_time(seconds):
    return struct.pack(">BQIh", 1, seconds + 62135596800, 0, -1)


def snapshot(records, index=9_000_000, tail=b"", unsigned_tail=b""):
    """Both tails are appended to state.bin, but only the first is covered by its checksum."""
    records = [*records, (INDEX, {"Key": "kvs", "Value": index})]
    state = pack({"LastIndex": index}) + b"".join(bytes([kind]) + pack(body) for kind, body in records)
    files = {"meta.json": b'{"Version": 1}', "state.bin": state + tail}
    sums = "".join(f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in files.items())
    files["state.bin"] += unsigned_tail
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, data in {**files, "SHA256SUMS": sums.encode()}.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return gzip.compress(out.getvalue(), mtime=0)
