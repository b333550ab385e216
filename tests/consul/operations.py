"""Operations and their seeded generator.

A sequence is generated before it runs, so any part of it can be replayed. Values that differ between the
servers are placeholders in the path, body or token, and each server substitutes its own:

    <session-3>                     an ID from an earlier response; see Generator.new and Op.creates
    <index PATH FIELD.FIELD DELTA>  a Raft index, read just before the operation; see index_of
    <run>                           a number that is unique to each run, for state that a reset cannot remove
"""

import collections
import dataclasses
import importlib
import json
import pathlib
import random
from typing import Callable

MANAGEMENT = "6d616e61-6765-4d65-8e74-000000000001"
UNKNOWN = "756e6b6e-6f77-4e00-8000-000000000002"
ANONYMOUS = ""
ANONYMOUS_ACCESSOR = "00000000-0000-0000-0000-000000000002"
RESTRICTED = ["<restricted-1>", "<restricted-2>", "<restricted-3>"]
SERVICE_READER = "<service-reader>"  # a token with only service:read, for the domains' examples
TOKEN_NAMES = {MANAGEMENT: "management", UNKNOWN: "unknown", ANONYMOUS: "anonymous"}

NODE = "one"  # the agent's node
EXTERNAL_NODES = ["ext-a", "ext-b", "ext-c"]
SERVICES = ["web", "web-api", "db"]
ACCESS = ["read", "write", "write", "deny"]

# Shares of writes. Every write is followed by a recent read of its own domain.
OTHER_READ_SHARE = 0.3
PARKED_SHARE = 0.1

SEEDS_PER_EXAMPLES = 100


@dataclasses.dataclass
class Op:
    method: str
    path: str  # with the query string, already percent-encoded
    body: object = None  # bytes and strings are sent as they are, other values as JSON
    token: str | None = None  # None lets the generator choose
    creates: dict = dataclasses.field(default_factory=dict)  # response field -> placeholder from new()
    unordered: tuple = ()  # locations of lists in arbitrary order, such as "body" or "body[].Checks"
    normalize: Callable | None = None  # (parsed body, server) -> the body to compare
    repair: tuple | None = None  # run if only one server accepts the write; None resets both servers
    writes: bool | None = None  # by default, every method but GET
    watch: bool = True  # whether a read that returns X-Consul-Index is repeated after writes
    send: Callable | None = None  # (server, op) -> Response, for protocols other than HTTP
    state: Callable | None = None  # (consul, meshd) -> a fact about the stored state, for matchers
    arbitrary: Callable | None = None  # (consul, difference) -> whether Consul picks either value at random
    settle: Callable | None = None  # (consul, meshd); completes work that an accepted write has deferred
    setup: bool = False  # must succeed, is not compared, and is repeated after a reset
    parked: "Op | None" = None  # a read that blocks during this write

    def __post_init__(self):
        if self.writes is None:
            self.writes = self.method != "GET" and not self.send
        if not isinstance(self.body, (bytes, str, type(None))):
            self.body = json.dumps(self.body)
        if isinstance(self.body, str):
            self.body = self.body.encode()

    @property
    def request(self):
        return f"{self.method} {self.path}"

    @property
    def token_name(self):
        return TOKEN_NAMES.get(self.token, "restricted")

    def __str__(self):
        body = f" {abridge(self.body.decode(errors='replace'), 700)}" if self.body else ""
        creates = "".join(f" -> {name}" for name in self.creates.values())
        parked = f" while blocking on {self.parked}" if self.parked else ""
        token = TOKEN_NAMES.get(self.token, self.token)
        return f"{abridge(self.request, 200)}{body} [{token}]{creates}{parked}"


def isolated(*operations):
    """No other read runs between these steps, so a listed difference in state affects only them."""
    return [dataclasses.replace(op, writes=False, watch=False) for op in operations]


def abridge(text, length):
    return text if len(text) <= length else f"{text[:length - 40]}...({len(text)} characters)...{text[-20:]}"


def index_of(path, field, delta=0):
    """The index at `field`, such as "0.ModifyIndex", in the response to GET `path`; 0 if there is none."""
    return f"<index {path} {field} {delta}>"


def load_domains():
    files = sorted((pathlib.Path(__file__).parent / "domains").glob("[a-z]*.py"))
    return {file.stem: importlib.import_module(f"domains.{file.stem}") for file in files}


class Generator(random.Random):
    """The random choices of one sequence, and the placeholders that it has introduced."""

    def __init__(self, seed):
        super().__init__(seed)
        self.names = collections.defaultdict(list)
        self.constants = {}
        self.acl_writers = []  # the restricted or anonymous tokens that have acl:write

    def chance(self, probability):
        return self.random() < probability

    def pick(self, *values):
        return self.choice(values)

    def weighted(self, weights):
        return self.choices(list(weights), list(weights.values()))[0]

    def rarely(self, usual, *unusual, probability=0.05):
        return self.choice(unusual) if self.chance(probability) else usual

    def some(self, probability=0.5, **fields):
        """A random subset of the fields."""
        return {name: value for name, value in fields.items() if self.chance(probability)}

    def constant(self, key, value):
        """The first value that this sequence has passed for the key."""
        return self.constants.setdefault(key, value)

    def new(self, kind):
        """A placeholder for Op.creates. Until that operation succeeds, it is a UUID that does not exist."""
        self.names[kind].append(f"<{kind}-{len(self.names[kind]) + 1}>")
        return self.names[kind][-1]

    def known(self, kind, latest=4):
        """One of the latest placeholders of this kind."""
        return self.choice(self.names[kind][-latest:] or [f"<{kind}-0>"])

    def token(self):
        return self.weighted({MANAGEMENT: 62, self.choice(RESTRICTED): 30, ANONYMOUS: 6, UNKNOWN: 2})

    def rules(self, resource, names, prefixes=("",), access=ACCESS):
        """Random ACL rules for one resource."""
        rules = [(resource, name) for name in names if self.chance(0.25)]
        rules += [(f"{resource}_prefix", name) for name in prefixes if self.chance(0.3 if name else 0.6)]
        return [f'{kind} "{name}" {{ policy = "{self.choice(access)}" }}' for kind, name in rules]


def create_tokens(g, domains):
    """Three restricted tokens and, in half of the sequences, a policy for the anonymous token."""
    def policy(name):
        rules = g.rules("node", [NODE, *EXTERNAL_NODES], ["", "ext-"])
        rules += [rule for domain in domains if hasattr(domain, "rules") for rule in domain.rules(g)]
        if 'acl = "write"' in rules:
            g.acl_writers.append(ANONYMOUS if name == "anonymous" else f"<{name}>")
        body = {"Name": name, "Rules": "\n".join(rules + service_rules(g))}
        return Op("PUT", "/v1/acl/policy", body, MANAGEMENT, {"ID": f"<policy-{name}>"}, setup=True)

    for secret in RESTRICTED:
        name = secret.strip("<>")
        yield policy(name)
        yield Op("PUT", "/v1/acl/token", {"Description": name, "Policies": [{"Name": name}]}, MANAGEMENT,
                 {"SecretID": secret, "AccessorID": f"<accessor-{name}>"}, setup=True)
    if g.chance(0.5):
        yield policy("anonymous")
        yield set_anonymous_policies([{"Name": "anonymous"}])


def service_rules(g):
    return [rule.replace(" }", f' intentions = "{g.choice(ACCESS)}" }}') if g.chance(0.3) else rule
            for rule in g.rules("service", SERVICES, ["", "web"])]


def set_anonymous_policies(policies):
    body = {"Description": "Anonymous Token", "Policies": policies}
    return Op("PUT", f"/v1/acl/token/{ANONYMOUS_ACCESSOR}", body, MANAGEMENT, setup=True)


def examples(domains):
    """Fixed operations for the listed differences that random ones rarely reach."""
    policy = {"Name": "service-reader", "Rules": 'service_prefix "" { policy = "read" }'}
    yield Op("PUT", "/v1/acl/policy", policy, MANAGEMENT, {"ID": "<policy-service-reader>"}, setup=True)
    yield Op("PUT", "/v1/acl/token", {"Policies": [{"Name": policy["Name"]}]}, MANAGEMENT,
             {"SecretID": SERVICE_READER, "AccessorID": "<accessor-service-reader>"}, setup=True)
    for domain in domains:
        if hasattr(domain, "examples"):
            yield from isolated(*domain.examples())


def generate(seed, count, domains):
    """The setup, then `count` operations. Each write is followed by repeats of recent reads."""
    g = Generator(seed)
    sequence = list(create_tokens(g, domains))
    # Uneven weights let some sequences build deep state in a few domains.
    weights = {domain: getattr(domain, "WEIGHT", 1) * g.pick(1, 1, 3, 9) for domain in domains}
    reads = collections.defaultdict(lambda: collections.deque(maxlen=3))
    while count > 0:
        domain = g.weighted(weights)
        made = g.weighted(domain.OPERATIONS)(g)
        for op in [made] if isinstance(made, Op) else made:
            count -= 1
            if op.token is None:
                op.token = g.token()
            sequence.append(op)
            if op.writes:
                pool = reads[domain] or reads[None]
                if pool and g.chance(PARKED_SHARE):
                    op.parked = g.choice(pool)
                elif pool:
                    sequence.append(g.choice(pool))
                if pool and g.chance(OTHER_READ_SHARE):
                    sequence.append(g.choice(reads[None]))
            elif op.method == "GET" and op.watch and op.token != UNKNOWN:
                reads[domain].append(op)
                reads[None].append(op)
    if seed % SEEDS_PER_EXAMPLES == 1:
        sequence += examples(domains)
    return sequence
