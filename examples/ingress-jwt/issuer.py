"""Stands in for an identity provider. The variable JWT_KEY holds its Ed25519 private key in PEM format.

usage: issuer.py provider      print a jwt-provider entry with the public key
       issuer.py token ROLE    print a token that is valid for an hour
"""

import base64
import json
import os
import subprocess
import sys
import tempfile
import time

ISSUER = "https://id.example.com"
AUDIENCE = "api"
KEY_ID = "example"


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*arguments: str) -> bytes:
    done = subprocess.run(["openssl", *arguments], input=os.environ["JWT_KEY"].encode(),
                          stdout=subprocess.PIPE)
    if done.returncode != 0:
        sys.exit("issuer.py needs OpenSSL 3 and an Ed25519 private key in JWT_KEY")
    return done.stdout


def provider() -> str:
    public_key = openssl("pkey", "-pubout", "-outform", "DER")[-32:]
    keys = json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": KEY_ID, "x": base64url(public_key)}]})
    return json.dumps({"kind": "jwt-provider", "name": "example", "issuer": ISSUER, "audiences": [AUDIENCE],
                       "json_web_key_set": {"local": {"jwks": base64.b64encode(keys.encode()).decode()}}})


def token(role: str) -> str:
    header = {"alg": "EdDSA", "kid": KEY_ID}
    claims = {"iss": ISSUER, "aud": AUDIENCE, "exp": int(time.time()) + 3600, "role": role}
    payload = ".".join(base64url(json.dumps(part).encode()) for part in (header, claims))
    with tempfile.NamedTemporaryFile(buffering=0) as message:  # Ed25519 signing cannot read from a pipe
        message.write(payload.encode())
        signature = openssl("pkeyutl", "-sign", "-inkey", "/dev/stdin", "-rawin", "-in", message.name)
    return f"{payload}.{base64url(signature)}"


if "JWT_KEY" not in os.environ:
    sys.exit(__doc__)
elif sys.argv[1:] == ["provider"]:
    print(provider())
elif len(sys.argv) == 3 and sys.argv[1] == "token":
    print(token(sys.argv[2]))
else:
    sys.exit(__doc__)
