"""What an answer has to look like.

A dict names the members that matter (an empty one is empty), a list has so many items in this order, a type stands for any value of
it, a function says yes or no. In a text, @NAME stands for what Keep("NAME") has seen before.
"""

import json
import re

ANY = object
ABSENT = "(absent)"


def fill(value, kept):
    """With each @NAME replaced; a text that is nothing else takes the type of what was kept."""
    if isinstance(value, dict):
        return {fill(key, kept): fill(item, kept) for key, item in value.items()}
    if isinstance(value, list):
        return [fill(item, kept) for item in value]
    if not isinstance(value, str):
        return value
    if value[:1] == "@" and value[1:] in kept:
        return kept[value[1:]]
    return re.sub(r"@(\w+)", lambda found: str(kept.get(found[1], found[0])), value)


def brief(value):
    return json.dumps(value, default=lambda other: getattr(other, "__dict__", None) or getattr(other, "__name__", str(other)))[:500]


def fault(want, got, kept, where="answer"):
    """The first difference, in words; None if there is none."""
    if isinstance(want, Pattern):
        holds = want.holds(got, kept)
    elif isinstance(want, type):
        holds = isinstance(got, want) and (want is ANY or got != ABSENT)
    elif callable(want):
        holds = want(got)
    elif isinstance(want, dict) and want and isinstance(got, dict):
        return first(fault(item, got.get(fill(key, kept), ABSENT), kept, f"{where}.{key}") for key, item in want.items())
    elif isinstance(want, list) and isinstance(got, list) and len(want) == len(got):
        return first(fault(item, got[at], kept, f"{where}[{at}]") for at, item in enumerate(want))
    else:
        want = fill(want, kept)
        holds = want == got and isinstance(want, bool) == isinstance(got, bool)
    return None if holds else f"{where} is {brief(got)}, not {type(want).__name__ if isinstance(want, Pattern) else ''}{brief(want)}"


def first(faults):
    return next(filter(None, faults), None)


class Pattern:
    def __init__(self, *parts):
        self.parts = parts


class Keep(Pattern):
    """Anything but nothing; later cases call it @NAME."""

    def holds(self, got, kept):
        kept[self.parts[0]] = got
        return got not in (ABSENT, None, "")


class Text(Pattern):
    """A text in which each of these regular expressions is found."""

    def holds(self, got, kept):
        return isinstance(got, str) and all(re.search(str(fill(part, kept)), got) for part in self.parts)


class Has(Pattern):
    """A list with an item for each of these."""

    def holds(self, got, kept):
        return isinstance(got, list) and all(any(not fault(part, item, kept) for item in got) for part in self.parts)


class AnyOrder(Has):
    """The same, and nothing else."""

    def holds(self, got, kept):
        return super().holds(got, kept) and len(got) == len(self.parts)


class Names(Pattern):
    """An object with these members and no others."""

    def holds(self, got, kept):
        return isinstance(got, dict) and set(got) == set(self.parts)


class Not(Pattern):
    def holds(self, got, kept):
        return bool(fault(self.parts[0], got, kept))


class All(Pattern):
    def holds(self, got, kept):
        return not first(fault(part, got, kept) for part in self.parts)


def nothing(got):
    """Go writes an empty list as null or [], or leaves it out: its clients see no difference."""
    return got in (None, [], {}, "", ABSENT)


UUID = Text(r"^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")
