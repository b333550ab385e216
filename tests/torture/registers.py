"""The objects that clients treat as registers: keys, configuration entries and intentions.

A register holds a number, and 0 if the object does not exist. It is read and deleted at `path`, and `removed`
has the responses that confirm a deletion. write() returns the path and body of a PUT. parse() returns the
number and the ModifyIndex in the response to a read.
"""

import json
import random

from writers import value_of

NEVER_WRITTEN = 2**62  # what a read shows if the object is a mixture of several writes
CALLERS = ("billing", "intern", "left", "right", "web")


class Key:
    removed = [(200, b"true")]

    def __init__(self, name):
        self.path = f"/v1/kv/{name}"

    def write(self, value):
        return self.path, str(value)

    def parse(self, body):
        entry = json.loads(body)[0]
        return int(value_of(entry)), entry["ModifyIndex"]


class ServiceDefaults:
    removed = [(200, b"{}")]

    def __init__(self, name):
        self.name = name
        self.path = f"/v1/config/service-defaults/{name}"

    def write(self, value):
        entry = {"Kind": "service-defaults", "Name": self.name, "Meta": {"value": str(value)}}
        return "/v1/config", json.dumps(entry)

    def parse(self, body):
        entry = json.loads(body)
        return int(entry["Meta"]["value"]), entry["ModifyIndex"]


class ServiceIntentions:
    """The number selects some callers, and is the description of each."""

    removed = [(200, b"{}")]

    def __init__(self, name):
        self.name = name
        self.path = f"/v1/config/service-intentions/{name}"

    @staticmethod
    def sources(value):
        rng = random.Random(value)
        return {(caller, str(value)) for caller in rng.sample(CALLERS, rng.randint(1, 3))}

    def write(self, value):
        sources = [{"Name": caller, "Action": "allow", "Description": text}
                   for caller, text in sorted(self.sources(value))]
        return "/v1/config", json.dumps({"Kind": "service-intentions", "Name": self.name, "Sources": sources})

    def parse(self, body):
        entry = json.loads(body)
        value = int(entry["Sources"][0]["Description"])
        found = {(source["Name"], source["Description"]) for source in entry["Sources"]}
        return value if found == self.sources(value) else NEVER_WRITTEN + value, entry["ModifyIndex"]


class Intention:
    removed = [(200, b"true"), (404, b"no such intention")]

    def __init__(self, source, destination):
        self.path = f"/v1/connect/intentions/exact?source={source}&destination={destination}"

    def write(self, value):
        return self.path, json.dumps({"Action": "allow", "Description": str(value)})

    def parse(self, body):
        rule = json.loads(body)
        return int(rule["Description"]), rule["ModifyIndex"]


def of_every_kind(name):
    """`name` is a service name. The two intentions share a destination, and must not affect each other."""
    return [*(Key(f"histories/{name}/{number}") for number in range(3)), ServiceDefaults(name),
            ServiceIntentions(name), Intention("a", f"{name}-pairs"), Intention("b", f"{name}-pairs")]
