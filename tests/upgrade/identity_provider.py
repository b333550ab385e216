"""A minimal OpenID Connect provider whose key is stored with the fixtures, so that old sessions stay valid.

    identity_provider.py ADDRESS PEM-FILE

It has no login page: a client passes the login's nonce as the authorization code.
"""

import base64
import http.server
import json
import ssl
import subprocess
import sys
import time
import urllib.parse

PORT = 9444
CLIENT, CLIENT_SECRET = "mesh", "fixture-client-secret"
USER = "alice@shop.test"


def openssl(*words, data=None):
    return subprocess.run(["openssl", *words], input=data, capture_output=True, check=True).stdout


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def generate_pem(address):
    """An RSA key for both TLS and JWTs, followed by its certificate."""
    return openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "3650", "-subj", "/CN=provider",
                   "-addext", f"subjectAltName=IP:{address}", "-keyout", "-").decode()


def sign(pem_file, **claims):
    now = int(time.time())
    parts = {"alg": "RS256", "kid": "1"}, {"aud": CLIENT, "iat": now, "exp": now + 86400, **claims}
    text = ".".join(base64url(json.dumps(part).encode()) for part in parts)
    return f"{text}.{base64url(openssl('dgst', '-sha256', '-sign', pem_file, data=text.encode()))}"


def serve(address, pem_file):
    url = f"https://{address}:{PORT}"
    modulus = bytes.fromhex(openssl("rsa", "-in", pem_file, "-noout", "-modulus").decode().split("=")[1])
    pages = {"/keys": {"keys": [{"kty": "RSA", "kid": "1", "n": base64url(modulus), "e": "AQAB"}]},
             "/.well-known/openid-configuration": {
                 "issuer": url, "jwks_uri": f"{url}/keys", "authorization_endpoint": f"{url}/auth",
                 "token_endpoint": f"{url}/token",
                 "token_endpoint_auth_methods_supported": ["client_secret_post"]}}

    class Handler(http.server.BaseHTTPRequestHandler):
        def respond(self, status, value):
            body = json.dumps(value).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self):
            self.respond(200, pages[self.path])

        def do_POST(self):
            form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
            if form.get("client_secret") != CLIENT_SECRET:
                return self.respond(401, {"error": "invalid_client"})
            token = sign(pem_file, iss=url, sub="alice", email=USER, acr="mfa", nonce=form["code"])
            self.respond(200, {"id_token": token, "access_token": "unused", "token_type": "Bearer"})

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem_file)
    server = http.server.ThreadingHTTPServer(("", PORT), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    print("ready", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
