"""A grpcio client of the Workload API. It prints one JSON line for each response, and one for an error.

    client.py TARGET METHOD [FIELD...]     the request's string fields, numbered from 1

METHOD can end with "!" to omit the security header, or with "+" to keep reading after the first response.
"""

import json
import ssl
import subprocess
import sys
from collections import defaultdict

import grpc


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def fields(message):
    """The values of a message that has only length-delimited fields, by field number."""
    found, at = defaultdict(list), 0
    while at < len(message):
        number, size, shift = message[at] >> 3, 0, 0
        while True:
            at += 1
            size, shift = size | (message[at] & 127) << shift, shift + 7
            if message[at] < 128:
                break
        found[number].append(message[at + 1:at + 1 + size])
        at += 1 + size
    return found


def openssl(der, *words):
    command = ["openssl", *words, "-inform", "DER"]
    return subprocess.run(command, input=der, capture_output=True, check=True).stdout


def describe(method, response):
    if method == "ValidateJWTSVID":
        return {"id": response[1][0].decode(), "claims": sorted(
            fields(entry)[1][0].decode() for entry in fields(response[2][0])[1])}
    if method.endswith("Bundles"):
        return {"domains": [fields(entry)[1][0].decode() for entry in response[1] + response[2]]}
    svid = fields(response[1][0])
    if method == "FetchJWTSVID":
        return {"id": svid[1][0].decode(), "token": svid[2][0].decode()}
    openssl(svid[3][0], "pkcs8", "-nocrypt")
    roots = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    roots.load_verify_locations(cadata=svid[4][0])
    serial = openssl(svid[2][0], "x509", "-noout", "-serial").decode().strip().removeprefix("serial=")
    return {"id": svid[1][0].decode(), "serial": serial.lower(), "roots": len(roots.get_ca_certs())}


def main(target, word, *values):
    method = word.rstrip("!+")
    request = b"".join(bytes([number << 3 | 2]) + varint(len(value)) + value.encode()
                       for number, value in enumerate(values, 1))
    metadata = [] if word.endswith("!") else [("workload.spiffe.io", "true")]
    with grpc.insecure_channel(target) as channel:
        try:
            for response in channel.unary_stream(f"/SpiffeWorkloadAPI/{method}")(request, metadata=metadata):
                print(json.dumps(describe(method, fields(response))), flush=True)
                if not word.endswith("+"):
                    break
        except grpc.RpcError as failure:
            print(json.dumps({"error": failure.code().name, "details": failure.details()}), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
