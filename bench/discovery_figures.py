"""What a case of discovery.py returns, and its row in the table."""

import operator
from typing import NamedTuple

RELATIONS = {"<": operator.lt, "<=": operator.le, ">=": operator.ge}


class Figure(NamedTuple):
    """aim: a relation and a number, as "< 5". An infinite value: it did not happen while we waited."""

    name: str
    value: float
    aim: str = ""

    def met(self):
        relation, bound = self.aim.split()
        return RELATIONS[relation](self.value, float(bound.replace(",", "")))


def at_share(values, share):
    return sorted(values)[min(len(values) - 1, int(share * len(values)))]


def number(value):
    if value == float("inf"):
        return "never"
    return f"{value:,.0f}" if abs(value) >= 100 or isinstance(value, int) else f"{value:.1f}" if abs(value) >= 10 else f"{value:.2f}"


def row(ours, theirs=None):
    """Name, meshd, Consul, their ratio, aim, whether it is met."""
    comparable = theirs and 0 < theirs.value < float("inf")
    return [ours.name, number(ours.value), number(theirs.value) if theirs else "", f"{ours.value / theirs.value:.3g}" if comparable else "",
            ours.aim, ("yes" if ours.met() else "NO") if ours.aim else ""]
