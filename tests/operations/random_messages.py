"""Random messages from the product's field tables, so that a new field is fuzzed without a change here."""

import re

DEPTH_MAX = 6
# The first pattern that matches MESSAGE.Field selects the vocabulary of a text field. Others get any word.
VOCABULARIES = (
    (r"Upstream\.Bind", "binds"), (r"\.(Bind|TCP|UDP|GRPC|H2PING)$", "endpoints"), (r"\.(HTTP|URI)$", "urls"),
    (r"(?i)address$|\.Gateway$", "addresses"), (r"SocketPath|\.(Certificate|Key|CA)$|File", "paths"),
    (r"Subset$", "subsets"), (r"\.(User|Group)$", "users"), (r"Host", "hosts"), (r"Header", "headers"),
    (r"Path|Prefix", "prefixes"), (r"Login|APIKey|Provider", "providers"),
    (r"Service(Name|ID)?$|\.(Destination)?Name$|\.ID$|Sources", "services"))
# Few messages are valid without these.
USUAL = re.compile(r"(Name|DestinationName|Service|Services|Bind|Port|LocalBindPort|Weight|Interval)$")


class Generator:
    def __init__(self, tables, words, rng):
        self.tables, self.words, self.rng = tables, words, rng
        # A few vocabularies have most of the fields, so each generator prefers another one.
        self.favorite = rng.choice(("binds", "binds", "ports", "paths", "endpoints", "services", "addresses"))

    def vocabulary(self, message, field):
        if field["type"] == "number":
            return "ports" if field["name"].lower().endswith("port") else None
        path = f"{message}.{field['name']}"
        matches = (name for pattern, name in VOCABULARIES if re.search(pattern, path))
        return next(matches, None) if field["type"] == "text" else None

    def weight(self, message, field, depth=0):
        if field["type"] in self.tables and depth < DEPTH_MAX:
            inner = self.tables[field["type"]]
            return max((self.weight(field["type"], one, depth + 1) for one in inner), default=1)
        return {None: 1, self.favorite: 60}.get(self.vocabulary(message, field), 6)

    def word(self, vocabulary):
        if vocabulary is None or self.rng.random() < 0.05:
            vocabulary = self.rng.choice(sorted(self.words))
        word = str(self.rng.choice(self.words[vocabulary]))
        return word.upper() if vocabulary in ("services", "hosts") and self.rng.random() < 0.1 else word

    def element(self, message, field, depth):
        vocabulary = self.vocabulary(message, field)
        if field["type"] in self.tables:
            return self.message(field["type"], depth=depth + 1)
        if field["type"] == "text":
            return self.word(vocabulary)
        numbers = self.words["ports"] if vocabulary else [100, 100, 100, 1, 503]
        choices = {"bool": [True], "number": numbers, "enum": field["values"], "duration": ["5s"]}
        return self.rng.choice(choices[field["type"]])

    def value(self, message, field, depth):
        element = self.element(message, field, depth)
        if field["map"]:
            return {self.word("keys"): element}
        return [element] if field["list"] else element

    def message(self, name, kind=None, depth=0):
        """Sets a few fields, and prefers those that name something. `kind` is that of an entry."""
        fields = [field for field in self.tables[name] if kind is None or kind in field["kinds"]]
        if not fields or depth > DEPTH_MAX:
            return {}
        weights = [self.weight(name, field) for field in fields]
        chosen = self.rng.choices(fields, weights, k=self.rng.choice((0, 1, 1) if depth else (1, 1, 2)))
        if depth:
            chosen += [field for field in fields if USUAL.match(field["name"]) and self.rng.random() < 0.9]
        return {field["name"]: self.value(name, field, depth)
                for field in chosen or self.rng.choices(fields, weights)}
