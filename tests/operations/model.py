"""What the operator asked for, and what a host may do as a result. This module does no I/O."""

import copy
import enum
import itertools


class Finding(Exception):
    """A check failed. Two runs show the same fault if their signatures are equal."""

    def __init__(self, signature, detail):
        super().__init__(f"{signature}: {detail}")
        self.signature, self.detail = signature, detail


class Outcome(enum.Enum):
    ACKNOWLEDGED = "acknowledged"
    REJECTED = "rejected"
    UNKNOWN = "unknown"  # The write may have been applied, or may still be, even after a later one.


class Ledger:
    """The values that a store may hold. A key is a tuple that starts with its table; None means absent."""

    def __init__(self):
        self.values = {}
        self.doubts = {}  # key: values of the writes whose outcome is unknown

    def possible(self, key):
        return {self.values.get(key), *self.doubts.get(key, ())}

    def keys(self, table=None):
        return {key for key in (*self.values, *self.doubts) if table in (None, key[0])}

    def record(self, changes, outcome):
        for key, value in changes.items():
            if outcome is Outcome.UNKNOWN:
                self.doubts.setdefault(key, set()).add(value)
            elif outcome is Outcome.ACKNOWLEDGED and value is None:
                self.values.pop(key, None)
            elif outcome is Outcome.ACKNOWLEDGED:
                self.values[key] = value

    def delta(self, changes):
        """{key: (before, after)} for the keys that these changes would modify."""
        return {key: (self.values.get(key), value) for key, value in changes.items()
                if self.values.get(key) != value}

    def undo(self, delta, outcome):
        """Reverts one change. A key that a later change has modified keeps its value."""
        for key, (before, after) in delta.items():
            if after in self.possible(key):
                in_doubt = key in self.doubts and outcome is Outcome.ACKNOWLEDGED
                self.record({key: before}, Outcome.UNKNOWN if in_doubt else outcome)

    def saved(self):
        return copy.deepcopy(self)

    def rewind(self, saved, outcome):
        if outcome is Outcome.REJECTED:
            return
        self.record(self.changes_to(saved.values), outcome)
        for key, values in saved.doubts.items():
            self.doubts.setdefault(key, set()).update(values)

    def changes_to(self, values):
        return {key: values.get(key) for key in self.keys() | set(values)}

    def verify(self, actual, where):
        wrong = sorted(key for key in self.keys() | set(actual) if actual.get(key) not in self.possible(key))
        if wrong:
            lines = [f"{' '.join(key)} is {actual.get(key)}, not {self.values.get(key)}" for key in wrong[:5]]
            raise Finding(f"lost change ({wrong[0][0]})", f"{len(wrong)} in {where}: {'; '.join(lines)}")

    def assume(self, actual):
        """Takes the current values from a verified state, although a write in doubt may still arrive."""
        self.values = dict(actual)

    def resolve(self, actual):
        """Accepts a verified state once no write can be in flight."""
        self.values, self.doubts = dict(actual), {}


def verdicts(possible, source, service):
    """Whether the call may be allowed (True), denied (False) or either. `possible` is as in Ledger."""
    wildcard = source.removesuffix("web") + "*"
    by_precedence = [("intention", caller, callee)
                     for callee in (service, "*") for caller in (source, wildcard)]
    allowed = {next(filter(None, actions), "deny") == "allow"
               for actions in itertools.product(*map(possible, by_precedence))}
    exported = possible(("export", service)) if source.startswith("peer/") else {True}
    return {bool(export) and allow for export in exported for allow in allowed}


class Timeline:
    """The successive verdicts for one call. The destination's host may lag behind, but never go back."""

    def __init__(self):
        self.verdicts = [{False}]
        self.oldest = 0  # of those that the host may still hold; only a reverted disk lowers it

    def extend(self, possible):
        if possible != self.verdicts[-1]:
            self.verdicts.append(possible)

    def observe(self, allowed):
        """Returns False if no verdict that the host may hold explains the observation."""
        for position in range(self.oldest, len(self.verdicts)):
            if allowed in self.verdicts[position]:
                self.oldest = position
                return True
        return False

    def catch_up(self):
        self.oldest = len(self.verdicts) - 1
