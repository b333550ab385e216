"""Compares the responses of Consul and meshd. Each difference has a location and two values:

    status               the status and, for an error, its text
    header.NAME          a header in HEADERS or PRESENCE_HEADERS
    error                the phrases of ERROR_PHRASES in an error's text
    body, body[].Field   a JSON value; for lists of different lengths, the identities of their items
    body[].ModifyIndex   whether a Raft index is "zero", or "same", "higher" or "lower" than when last seen,
                         or "same after a change" of the object
    order.body[].CreateIndex   two items of a list whose indexes are in opposite order
    wake                 whether a repeated read with an unchanged result has a new X-Consul-Index
    missed-wake          a changed result that does not wake a blocking query; this cannot be listed
"""

import dataclasses
import json
import re

from operations import Op, abridge

ABSENT = type("Absent", (), {"__repr__": lambda _: "absent"})()
HEADERS = ["x-consul-knownleader", "x-consul-effective-consistency", "x-consul-default-acl-policy",
           "x-consul-results-filtered-by-acls", "x-consul-reason", "x-cache"]
PRESENCE_HEADERS = ["x-consul-index", "x-consul-lastcontact", "allow", "content-security-policy"]
# meshd words its own errors, but keeps these phrases because Consul's clients search for them.
ERROR_PHRASES = ["ACL not found", "Permission denied", "invalid session", "Missing node registration",
                 "Missing check", "index is stale", "lock is already held", "lock isn't held", "lock delay",
                 "doesn't exist", "failed index check", "failed session check", "Missing key name"]
INDEX_FIELDS = {"CreateIndex", "ModifyIndex"}
IDENTITY_FIELDS = ["Key", "Node", "Kind", "CheckID", "ServiceID", "AccessorID", "ID", "Name", "OpIndex",
                   "Service", "KV", "Check"]
# Fields that cannot change without a new ModifyIndex. Others may come from related objects.
OWN_FIELDS = ["Status", "Output", "Notes", "Port", "Tags", "Meta", "Weights", "ServicePort", "ServiceAddress",
              "ServiceMeta", "Description", "Rules", "Action", "Protocol", "Routes", "Splits", "Listeners"]
TIME = re.compile(r'"2\d{3}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)"')


@dataclasses.dataclass
class Difference:
    op: Op
    where: str
    consul: str
    meshd: str
    status: int = 0  # of meshd's response; set for wake-ups
    state: str = ""  # see Op.state

    def signature(self):
        """Groups differences that probably have the same cause."""
        route = self.op.path.partition("?")[0].split("/")
        route = "/".join(route[:3 if route[2:3] in (["kv"], ["config"], ["query"]) else 4])
        shapes = [re.sub(r"\d{4,}|(?<=[a-z-])\d+", "N", re.sub(r'(?<=.)"[^"]*"', '"_"', value))[:40]
                  for value in (self.consul, self.meshd)]
        route = "" if self.op.send else route
        return f"{self.op.method} {route} {self.where}: {shapes[0]} | {shapes[1]}"

    def __str__(self):
        where = f"{self.where} ({self.state})" if self.state else self.where
        return (f"{self.op}\n    {where}\n    Consul: {abridge(self.consul, 400)}\n"
                f"    meshd:  {abridge(self.meshd, 400)}")


def show(value):
    return "absent" if value is ABSENT else json.dumps(value, sort_keys=True)


def phrases(text):
    return [phrase for phrase in ERROR_PHRASES if phrase in text]


def identity(value):
    if not isinstance(value, dict):
        return value if isinstance(value, str) else show(value)
    return "/".join(identity(value[field]) for field in IDENTITY_FIELDS if value.get(field) not in (None, ""))


def is_json(response):
    return response.headers.get("content-type", "").startswith("application/json") and response.body


def parse(server, op, response):
    text = server.abstract(response.body.decode(errors="replace"))
    if not is_json(response):
        return text
    body = json.loads(TIME.sub('"<time>"', text))
    return op.normalize(body, server) if op.normalize else body


def status_text(server, response):
    """The status and the error, which for a transaction is that of each operation."""
    text = "" if response.status == 200 else server.abstract(response.body.decode(errors="replace"))
    if text.startswith("{") and is_json(response):
        text = "; ".join(error["What"] for error in json.loads(text).get("Errors") or [])
    return " ".join([str(response.status), *text.split()])


def movement(before, now):
    return "zero" if now == 0 else "same" if now == before else "higher" if now > before else "lower"


class Comparison:
    """Compares the responses of one run, and remembers the indexes of the objects in them."""

    def __init__(self, servers):
        self.servers = servers
        self.indexes = {}  # (object, field) -> (Consul's, meshd's)
        self.latest = {}  # the same for the current response, in which an object can appear repeatedly
        self.contents = {}  # (object, field) -> OWN_FIELDS in meshd
        self.op, self.found = None, []

    def responses(self, op, consul, meshd):
        self.indexes.update(self.latest)
        self.op, self.found, self.latest = op, [], {}
        if consul.status != meshd.status:
            self.add("status", *map(status_text, self.servers, (consul, meshd)))
            return self.found
        bodies = [parse(server, op, response) for server, response in zip(self.servers, (consul, meshd))]
        if consul.status >= 400 and not is_json(consul) and not is_json(meshd):
            if not set(phrases(bodies[0])) <= set(phrases(bodies[1])):
                self.add("error", *(body.strip() for body in bodies))
        else:
            self.values("body", "", *bodies)
        if consul.status < 400 or not consul.body or is_json(consul):
            self.headers(consul, meshd)
        return self.found

    def add(self, where, consul, meshd):
        self.found.append(Difference(self.op, where, consul, meshd))

    def headers(self, consul, meshd):
        ours, theirs = meshd.headers, consul.headers
        for name in HEADERS:
            if theirs.get(name) != ours.get(name):
                self.add(f"header.{name}", theirs.get(name, "absent"), ours.get(name, "absent"))
        for name in PRESENCE_HEADERS:
            if (name in theirs) != (name in ours):
                self.add(f"header.{name}", *("present" if name in h else "absent" for h in (theirs, ours)))
        types = [one.get("content-type", "absent").partition(";")[0] for one in (theirs, ours)]
        if consul.body and meshd.body and types[0] != types[1]:
            self.add("header.content-type", *types)

    def values(self, where, owner, consul, meshd):
        if isinstance(consul, dict) and isinstance(meshd, dict):
            self.objects(where, owner, consul, meshd)
        elif isinstance(consul, list) and isinstance(meshd, list):
            self.lists(where, owner, consul, meshd)
        elif where == "body.Errors[].What":
            if not set(phrases(consul)) <= set(phrases(meshd)):
                self.add(where, consul, meshd)
        elif consul != meshd or type(consul) is not type(meshd):
            self.add(where, show(consul), show(meshd))

    def objects(self, where, owner, consul, meshd):
        if "Node" in consul:
            owner = identity(consul["Node"])
        for field in {**consul, **meshd}:
            theirs, ours = consul.get(field, ABSENT), meshd.get(field, ABSENT)
            if field in INDEX_FIELDS and type(theirs) is int and type(ours) is int:
                self.raft_index(where, owner, field, consul, meshd)
            elif theirs != ours or type(theirs) is not type(ours) or isinstance(theirs, (dict, list)):
                self.values(f"{where}.{field}", owner, theirs, ours)

    def raft_index(self, where, owner, field, consul, meshd):
        """An object is compared with its last appearance in an earlier response, or with its CreateIndex."""
        name = identity(consul)
        # An instance is identified only together with its node, which some responses omit.
        key = ("Address" in consul, owner or ("Service" in consul and id(self.op)), name, field)
        now = consul[field], meshd[field]
        created = consul.get("CreateIndex", 0), meshd.get("CreateIndex", 0)
        before = self.indexes.get(key)
        if field == "ModifyIndex":
            before = self.indexes.get(key := (*key, created), created)
        if all(now):
            self.latest[key] = now
        moved = [movement(*pair) for pair in zip(before or now, now)]
        if field == "ModifyIndex" and self.has_changed(key, meshd) and moved == ["higher", "same"]:
            moved[1] = "same after a change"
        if moved[0] != moved[1]:
            self.add(f"{where}.{field}", *moved)

    def has_changed(self, key, item):
        before = self.contents.get(key, {})
        now = self.contents[key] = {field: item[field] or None for field in OWN_FIELDS if field in item}
        return any(before[field] != now[field] for field in before.keys() & now.keys())

    def lists(self, where, owner, consul, meshd):
        if where in self.op.unordered:
            consul, meshd = sorted(consul, key=identity), sorted(meshd, key=identity)
        names = [[identity(item) for item in items] for items in (consul, meshd)]
        if len(consul) != len(meshd) or (names[0] != names[1] and sorted(names[0]) == sorted(names[1])):
            return self.add(where, *map(show, names))
        for theirs, ours in zip(consul, meshd):
            self.values(f"{where}[]", owner, theirs, ours)
        if len(consul) > 1 and all(isinstance(item, dict) and "CreateIndex" in item for item in consul):
            self.index_order(where, consul, meshd)

    def index_order(self, where, consul, meshd):
        rows = sorted((theirs["CreateIndex"], ours.get("CreateIndex", 0), identity(theirs))
                      for theirs, ours in zip(consul, meshd))
        for first, second in zip(rows, rows[1:]):
            if first[1] > second[1]:
                self.add(f"order.{where}[].CreateIndex", f"{first[2]} first", f"{second[2]} first")
