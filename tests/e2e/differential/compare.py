"""Compares a direct run with a run through the mesh. A difference is a pair: its kind and the details."""

import collections
import copy
import itertools

from .allowed import ALLOWANCES
from .message import brief


def contrast(direct, meshed):
    return f"directly {brief(direct)}, through the mesh {brief(meshed)}"


def compare_fields(kind, direct, meshed):
    def lowered(fields):
        return [(name.lower(), value) for name, value in fields]
    if direct == meshed:
        return
    if sorted(lowered(direct)) != sorted(lowered(meshed)):
        one, other = collections.Counter(lowered(direct)), collections.Counter(lowered(meshed))
        yield kind, contrast(list(one - other), list(other - one))
    elif lowered(direct) != lowered(meshed):
        yield f"order of {kind}", contrast([name for name, _ in direct], [name for name, _ in meshed])
    else:
        yield f"case of {kind}", contrast(*zip(*[(a[0], b[0]) for a, b in zip(direct, meshed) if a != b]))


def compare_messages(case, kind, direct, meshed):
    direct, meshed = copy.deepcopy(direct), copy.deepcopy(meshed)
    for allow in ALLOWANCES:
        allow(case, direct, meshed)
    for part in ("method", "target", "status", "reason", "body"):
        if getattr(direct, part) != getattr(meshed, part):
            yield f"{kind} {part}", contrast(getattr(direct, part), getattr(meshed, part))
    yield from compare_fields(f"{kind} headers", direct.headers, meshed.headers)
    yield from compare_fields(f"{kind} trailers", direct.trailers, meshed.trailers)
    yield from compare_lists(case, "informational response", direct.interim, meshed.interim)


def compare_lists(case, kind, direct, meshed):
    if len(direct) != len(meshed):
        yield f"number of {kind}s", contrast(len(direct), len(meshed))
        return
    for pair in zip(direct, meshed):
        yield from compare_messages(case, kind, *pair)


def failures(run):
    parties = {"client": run.client, "application": run.application}
    return "; ".join(f"the {name} failed at {one.failure}" for name, one in parties.items() if one.failure)


def compare_sessions(case, direct, meshed):
    """Yields the index of an exchange with each difference."""
    for index, runs in enumerate(zip(direct, meshed)):
        for difference in compare_runs(case, *runs):
            yield index, *difference
    if len(meshed) < len(direct) and not failures(meshed[-1]):
        yield len(meshed) - 1, "end of the connection", "the later pipelined requests were not served"


def compare_runs(case, direct, meshed):
    if failures(direct):
        yield "fault of the test, in the direct run", failures(direct)
        return
    if failures(meshed):
        yield f"outcome of '{meshed.exchange.timing}'", failures(meshed)
        return
    yield from compare_lists(case, "request", direct.attempts, meshed.attempts)
    if direct.client.seen:
        yield from compare_messages(case, "response", direct.client.seen, meshed.client.seen)
    for one, other in ((direct.client, meshed.client), (direct.application, meshed.application)):
        for name in dict.fromkeys(itertools.chain(one.notes, other.notes)):
            if one.notes.get(name) != other.notes.get(name):
                yield name, contrast(one.notes.get(name), other.notes.get(name))
