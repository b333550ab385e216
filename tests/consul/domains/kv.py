"""The key-value store: reads, listings, check-and-set, locks and deletions."""

from operations import MANAGEMENT, Op, index_of

KEYS = ["a", "a/", "a/b", "a/b/c", "a/c", "ab", "b/x", "b/y-z", "B"]
# Only locks write these, because a plain write resets Consul's LockIndex. txn.overwrite_lock covers that.
LOCK_KEYS = ["a/lock", "b/lock"]
PREFIXES = ["", "a", "a/", "a/b", "b/", "none/"]
# Vault's encrypted paths make long keys.
LONG_KEYS = ["a/" + "k" * 510, "a/" + "k" * 511, "b/" + "segment/" * 187]
ODD_KEYS = ["a/sp%20ace", "a/%C3%A9", "a%2Fb", "a/q%3F", "a/%25", "a/+", "a/.x", ""]
VALUES = [b"", b"1", b"1", b"two", b'{"json": true}', b"\x00\xff\xfe"]
FLAGS = [0, 1, 42, 2**64 - 1]
KEY_BYTES_MAX = 8192
VALUE_BYTES_MAX = 512 * 1024


def rules(g):
    return g.rules("key", KEYS[:5], ["", "a", "a/", "a/b", "b/"], ["read", "list", "write", "write", "deny"])


def reset(server):
    server.api("DELETE", "/v1/kv/?recurse")


def any_key(g):
    return g.rarely(g.choice(KEYS), *LONG_KEYS, *ODD_KEYS, probability=0.1)


def cas_index(g, key):
    return g.pick(0, 1, *(index_of(f"/v1/kv/{key}", "0.ModifyIndex", delta) for delta in (0, 0, 0, -1, 1)))


def path(key, *parameters):
    query = "&".join(filter(None, parameters))
    return f"/v1/kv/{key}" + (f"?{query}" if query else "")


def consistency(g):
    return g.rarely("", "stale", "consistent", "dc=dc1", "pretty", probability=0.15)


def get(g):
    key = g.rarely(any_key(g), *LOCK_KEYS, probability=0.25)
    return Op("GET", path(key, g.pick("", "", "", "raw"), consistency(g)))


def get_tree(g):
    separator = g.pick("/", "/", "", "b", "/b", "-")
    mode = g.pick("recurse", "recurse", "keys", f"keys&separator={separator}")
    mode = g.rarely(mode, "recurse&raw", "keys&recurse", "keys&raw", "recurse=1", "keys=true",
                    "recurse&separator=/", "keys&seperator=/", probability=0.1)
    return Op("GET", path(g.choice(PREFIXES), mode, consistency(g)))


def write(g, key, *parameters, value=None):
    flags = f"flags={g.choice(FLAGS)}" if g.chance(0.3) else ""
    value = g.choice(VALUES) if value is None else value
    return Op("PUT", path(key, flags, *parameters), value, repair=(Op("DELETE", path(key)),))


def put(g):
    return write(g, any_key(g))


def put_cas(g):
    key = g.choice(KEYS)
    return write(g, key, f"cas={cas_index(g, key)}")


def put_large(g):
    key = g.choice(KEYS)
    return [write(g, key, value=b"v" * (VALUE_BYTES_MAX + g.pick(0, 1))), Op("DELETE", path(key))]


def lock(g):
    return write(g, g.choice(LOCK_KEYS), f"{g.pick('acquire', 'acquire', 'release')}={g.known('session')}")


def delete(g):
    key = g.rarely(any_key(g), *LOCK_KEYS, probability=0.1)
    cas = f"cas={cas_index(g, key)}" if key and g.chance(0.4) else ""
    return Op("DELETE", path(key, cas), repair=(Op("DELETE", path(key)),))


def delete_tree(g):
    return Op("DELETE", path(g.choice(PREFIXES), "recurse"))


def malformed(g):
    session = g.known("session")
    method, query = g.pick(
        ("PUT", "flags=-1"), ("PUT", "flags=x"), ("PUT", f"flags={2**64}"), ("PUT", "flags="),
        ("PUT", "cas=x"), ("PUT", "cas="), ("PUT", "acquire="), ("PUT", "release="), ("PUT", "acquire=x"),
        ("PUT", "release=x"), ("PUT", f"cas=0&acquire={session}"), ("PUT", "dc=nowhere"),
        ("PUT", f"acquire={session}&release={session}"), ("DELETE", "cas=x"), ("DELETE", "cas=1&recurse"),
        ("GET", "index=x"), ("GET", "wait=x"), ("GET", "dc=nowhere"), ("GET", "stale&consistent"),
        ("POST", ""))
    key = g.choice(KEYS)
    return Op(method, path(key, query), token=MANAGEMENT, watch=False, repair=(Op("DELETE", path(key)),))


def malformed_key(g):
    key = g.pick("a//b", "a/../b", "a/%FF", "a/%01", "k" * (KEY_BYTES_MAX + 1))
    return Op("PUT", path(key), token=MANAGEMENT, repair=(Op("DELETE", path("", "recurse")),))


def delete_parent_tree(g):
    """The listing is empty before and after, but a key existed in between."""
    listing = Op("GET", path("tree/leaf/", "keys"), token=MANAGEMENT)
    operations = [{"KV": {"Verb": "set", "Key": "tree/leaf/b"}},
                  {"KV": {"Verb": "delete-tree", "Key": "tree/"}}]
    return [*(Op(method, path("tree/leaf/a"), token=MANAGEMENT) for method in ("PUT", "DELETE")), listing,
            Op("PUT", "/v1/txn", operations, MANAGEMENT), listing]


def flag_set_to_false(g):
    return [Op("PUT", path("flags/child"), token=MANAGEMENT),
            Op("GET", path("flags", g.pick("recurse=false", "keys=false")), token=MANAGEMENT, watch=False)]


OPERATIONS = {get: 16, get_tree: 20, put: 22, put_cas: 10, put_large: 0.1, lock: 14, delete: 7,
              delete_tree: 3, malformed: 4, malformed_key: 0.4, delete_parent_tree: 0.2,
              flag_set_to_false: 0.3}
