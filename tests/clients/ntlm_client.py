"""Requests a page once per USER with requests-ntlm, and keeps one connection open for each.

    ntlm_client.py URL USER...     the user "anonymous" has no credentials

Prints the status, the user that the application saw, and the number of challenges for each request.
"""

import sys

import requests
from requests_ntlm import HttpNtlmAuth

# The password "secret" as LM:NT hashes, because Python's OpenSSL has no MD4.
HASHES = "0" * 32 + ":878d8014606cda29677a44efa1353fc7"


def main(url, *users):
    sessions = {user: requests.Session() for user in users}
    for user in users:
        login = None if user == "anonymous" else HttpNtlmAuth(f"CORP\\{user}", HASHES)
        response = sessions[user].get(url, auth=login, timeout=90)
        print(response.status_code, response.headers.get("X-User", "-"), len(response.history))


if __name__ == "__main__":
    main(*sys.argv[1:])
