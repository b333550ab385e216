"""Who issues JSON Web Tokens: keys that openssl signs with, and a web server that publishes them."""

import base64
import http.server
import json
import subprocess

from cases import run
from targets import serve

KEY_KINDS = {"RS256": ("RSA", "rsa_keygen_bits:2048"), "ES256": ("EC", "ec_paramgen_curve:P-256")}


def b64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def signed_part(header, claims):
    return ".".join(b64url(json.dumps(part).encode()) for part in (header, claims))


def raw_ecdsa(der):
    """SEQUENCE of two INTEGERs -> 32 bytes of each."""
    r, s = der[4:4 + der[3]], der[6 + der[3]:]
    return b"".join(int.from_bytes(number, "big").to_bytes(32, "big") for number in (r, s))


class Key:
    def __init__(self, suite, name, algorithm="ES256"):
        self.name, self.algorithm, self.path = name, algorithm, suite.path(f"{name}.pem")
        kind, option = KEY_KINDS[algorithm]
        run(["openssl", "genpkey", "-algorithm", kind, "-pkeyopt", option, "-out", self.path], 60)
        self.pem = run(["openssl", "pkey", "-in", self.path, "-pubout"])[1]

    def jwk(self):
        """Either kind of public key ends with its numbers: a point, or the modulus and five bytes of exponent."""
        der = base64.b64decode("".join(self.pem.splitlines()[1:-1]))
        numbers = ({"kty": "RSA", "n": b64url(der[-261:-5]), "e": b64url(der[-3:])} if self.algorithm == "RS256" else
                   {"kty": "EC", "crv": "P-256", "x": b64url(der[-64:-32]), "y": b64url(der[-32:])})
        return {"kid": self.name, "use": "sig", "alg": self.algorithm, **numbers}

    def sign(self, claims, **header):
        text = signed_part({"alg": self.algorithm, "typ": "JWT", "kid": self.name, **header}, claims)
        signature = subprocess.run(["openssl", "dgst", "-sha256", "-sign", self.path], input=text.encode(), capture_output=True, timeout=30, check=True).stdout
        return f"{text}.{b64url(signature if self.algorithm == 'RS256' else raw_ecdsa(signature))}"


class Issuer:
    """`url` is for discovery, `keys_url` has `keys`. While it is `down` it hangs up. pair: certificate and key, for https."""

    def __init__(self, keys, pair=None):
        self.keys, self.down, self.asked = keys, False, 0
        self.address = serve(type("Own", (Documents,), {"issuer": self}), pair)
        self.url = f"https://localhost:{self.address.split(':')[1]}" if pair else f"http://{self.address}"
        self.keys_url = self.url + "/keys"

    def document(self, path):
        return {"/.well-known/openid-configuration": {"issuer": self.url, "jwks_uri": self.keys_url},
                "/keys": {"keys": [key.jwk() for key in self.keys]}}.get(path)


class Documents(http.server.BaseHTTPRequestHandler):
    issuer = None

    def do_GET(self):
        self.issuer.asked += 1
        if self.issuer.down:
            return
        document = self.issuer.document(self.path)
        text = json.dumps(document).encode()
        self.send_response(200 if document else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass
