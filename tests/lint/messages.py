"""Rule "messages": only the decoder searches message text, and the words that it matches do not change."""
import re

from calls import in_product
from tree import Finding, line_of

DECODER = "base/text/message_decoder.cc"
# Released programs or the decoder match these words. Each must stay in a string literal under its path.
PINNED = {
    "agent/doctor/": ['"not probed: this host has no certificate'],
    "agent/http_api/": ["not created by a login"],
    "agent/proxy/": ['"has no instances'],
    "base/os/": ["cannot start thread", "\"while starting '{}'\""],
    "federation/": ["does not know this peering"],
    "model/acl/": ['"ACL not found"', '"Permission denied: {}"', " lacks permission '"],
    "model/rpc/": ['"a command of level', 'has a key that is too long"', "was removed from the cluster"],
    "model/telemetry/": ['"not checked: {}"'],
    "net/tls/": ["its issuer is not trusted", "in the chain has expired", "in the chain is not valid yet",
                 'our certificate"', '"unknown CA"'],
    "server/": ['"a bad request', '"this would disconnect live hosts', "cannot connect to peer",
                " is not a duration", '"invalid session '],
}

_SEARCH = re.compile(r'(?:\bmessage|(?:\.|->)(?:what|error|fault)|error_body\(\))'
                     r'(?:\.(?:r?find|starts_with|ends_with)\(| [!=]= )\s*"[^"\n]*[A-Za-z]')
_LITERAL = re.compile(r'"(?:\\.|[^"\\\n])*"')


def check(tree):
    sources = {path: text for path, text in tree.cpp().items() if in_product(path)}
    findings = [Finding(path, line_of(text, match.start()), "messages", "searched text: use an ErrorCause")
                for path, text in sources.items() for match in _SEARCH.finditer(text)]
    if DECODER not in sources:
        return findings
    for folder, phrases in PINNED.items():
        literals = "\n".join(literal for path, text in sources.items() if path.startswith(folder)
                             for literal in _LITERAL.findall(text))
        findings += [Finding(DECODER, 1, "messages", f"a message in {folder} must keep the words: {phrase}")
                     for phrase in phrases if phrase not in literals]
    return findings
