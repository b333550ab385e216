"""The three invariants. Nothing here knows a particular event."""

import collections
import json
import math
import time
from dataclasses import dataclass

from combinations.journal import Message
from combinations.kinds import CALLERS, KINDS
from deadlines import scaled
from harness import Failed, expect, wait_until

REFUSED = "refused"  # the key in Node.losses() of the connections that the kernel refused
POLL_SECONDS = 0.2
SHOWN_MAX = 12
SEND_SECONDS = 0.1  # between the time that an application puts into a reply and its sending


class Call:
    def __init__(self, message):
        self.caller, self.kind = CALLERS[message.caller], KINDS[message.kind]
        self.habit, self.opened, self.sent = message.habit, message.opened, message.sent
        self.arrivals = 0
        self.has_new_port = False  # its UDP flow lost the port that the application knew
        self.ended = math.inf
        self.failure = "no reply"

    @property
    def lane(self):
        return self.caller.name, self.kind.name, self.habit

    def held_since(self, node):
        """Since when the host's agent has had a part in it."""
        is_separate = self.kind.is_udp or (self.kind.has_requests and node.role != self.caller.host)
        return self.sent if is_separate else self.opened

    def __str__(self):
        return f"{self.caller.name} -> {self.kind.name} ({self.habit})"


class Bar:
    """A period in which the calls that `applies(call, role)` selects must not reach that host.

    For a reply, the role is None.
    """

    def __init__(self, text, applies):
        self.text, self.applies = text, applies
        self.since, self.until = time.monotonic(), math.inf

    def lift(self):
        self.until = time.monotonic()


@dataclass
class Strike:
    """One event on one host, with the times at which its stages ended."""

    node: object
    began: float
    killed: float = math.inf
    ended: float = math.inf
    recovered: float = math.inf
    moves_address: bool = False  # captured callers dial an address that is not registered

    def is_outside_mesh(self, kind, sent):
        return self.moves_address and kind.dials == "address" and self.began <= sent <= self.recovered


class Judge:
    def __init__(self, lab, journal_path, wire):
        self.lab, self.wire = lab, wire
        self.journal, self.partial_line = open(journal_path, "rb"), b""
        self.calls, self.unjudged = {}, []
        self.last_success = collections.defaultdict(float)  # by lane: when that call was sent
        self.last_failure, self.flow_ports = {}, {}
        self.attempts = collections.Counter()
        self.bars, self.strikes = [], []
        self.violations = collections.Counter()

    def read(self):
        *lines, self.partial_line = (self.partial_line + self.journal.read()).split(b"\n")
        for what, fields, *details in map(json.loads, lines):
            message = Message(*fields)
            if what == "began":
                self.calls[message] = Call(message)
            getattr(self, f"on_{what}")(self.calls[message], *details)

    def on_began(self, call):
        self.attempts[call.lane] += 1
        if call.caller.is_allowed:
            self.unjudged.append(call)

    def on_ended(self, call, at, failure):
        call.ended, call.failure = at, failure
        if failure:
            self.last_failure[call.lane] = failure
        else:
            self.last_success[call.lane] = max(self.last_success[call.lane], call.sent)

    # Invariant 1: nothing reaches a service or caller for which it was not meant.

    def bar(self, text, applies):
        self.bars.append(Bar(text, applies))
        return self.bars[-1]

    def misdelivered(self, call, text):
        self.violations[f"misdelivered: {call} {text}"] += 1

    def on_arrived(self, call, at, role, kind, flow_port):
        call.arrivals += 1
        flow = (call.lane, call.opened, role)
        call.has_new_port = self.flow_ports.get(flow, flow_port) != flow_port
        self.flow_ports[flow] = flow_port
        if kind != call.kind.name or not call.caller.is_allowed:
            self.misdelivered(call, f"reached {kind} on {role}")
        if call.kind.is_pinned and role != "back":
            self.misdelivered(call, "reached an instance that it did not address")
        if call.arrivals > 1:
            self.misdelivered(call, "arrived twice")
        for bar in self.bars:
            if bar.since <= call.sent and at <= bar.until and bar.applies(call, role):
                self.misdelivered(call, f"reached {bar.text}")

    def on_received(self, call, replied_at, caller, kind, wrong_sender):
        if (caller, kind) != call.lane[:2]:
            self.misdelivered(call, f"had a reply that reached {caller} as a reply of {kind}")
        if wrong_sender:
            self.misdelivered(call, f"had a reply from {wrong_sender}, which it did not dial")
        for bar in self.bars:
            if bar.since <= replied_at <= bar.until - scaled(SEND_SECONDS) and bar.applies(call, None):
                self.misdelivered(call, f"had a reply from {bar.text}")

    # Invariant 2: no payload crosses the network unencrypted.

    def is_outside_mesh(self, kind, sent):
        return any(strike.is_outside_mesh(kind, sent) for strike in self.strikes)

    def check_wire(self):
        for message, source, destination in self.wire.plaintext(self.lab.front.host, self.lab.back.host):
            call = Call(message)
            if call.caller.is_in_mesh and not self.is_outside_mesh(call.kind, call.sent):
                self.violations[f"unencrypted: {call} in a packet from {source} to {destination}"] += 1

    # Invariant 3: nothing is lost that the manual promises to keep, and every other loss is counted.

    def lanes(self, callers):
        return [(caller.name, kind.name, habit) for caller in callers for habit in caller.habits
                for kind in self.lab.kinds if caller.sends(kind)]

    def poll(self, missing, seconds):
        """Reads the journal until missing() is empty, and returns its last result."""
        def is_complete():
            self.read()
            return not missing()
        try:
            wait_until("completion", is_complete, seconds, POLL_SECONDS)
        except Failed:
            return missing()
        return []

    def await_attempts(self, count):
        """Waits until every caller has begun so many more calls of each kind on new connections."""
        self.read()
        wanted = {lane: self.attempts[lane] + count for lane in self.lanes(CALLERS.values())
                  if lane[2] == "short"}
        idle = self.poll(lambda: [lane for lane in wanted if self.attempts[lane] < wanted[lane]], 30)
        expect(not idle, f"these callers make no calls: {idle}")

    def await_recovery(self, strike):
        lanes = self.lanes(caller for caller in CALLERS.values() if caller.is_allowed)
        for lane in self.poll(lambda: [lane for lane in lanes if self.last_success[lane] < strike.ended], 55):
            failure = self.last_failure.get(lane, "no reply")
            self.violations["no recovery: {} -> {} ({}): {}".format(*lane, failure)] += 1
        strike.recovered = time.monotonic()

    @staticmethod
    def can_be_counted(call, strike):
        """An agent's counters end with it. A lost reply is known only to the destination's agent."""
        node = strike.node
        if call.kind.is_pinned and call.kind.has_requests and call.habit != "short" and not call.arrivals:
            return False  # the agent may have closed the idle connection before the request was sent
        counts_it = node.role == call.caller.host or (call.kind.is_udp and call.arrivals)
        return not (counts_it and node.baseline is None and call.held_since(node) <= strike.ended)

    def uncounted(self, losses):
        counts = {node.role: node.losses() - (node.baseline or collections.Counter())
                  for node in self.lab.hosts}
        for (caller, kind), lost in collections.Counter((call.caller, call.kind) for call in losses).items():
            pair, own = (caller.metric_label, kind.service), counts[caller.host]
            if kind.is_udp:
                counted = own["udp_dropped", "outbound", *pair] + sum(
                    one["udp_dropped", "inbound", *pair] for one in counts.values())
            else:
                # A WebSocket is a request until its upgrade. Other losses may be in both metrics.
                combine = sum if kind.protocol == "websocket" else max
                counted = combine(own[metric, "outbound", *pair] for metric in ("calls", "closed"))
            if kind.is_pinned and counted < lost:  # the kernel has one count for all callers of a host
                refused = min(own[REFUSED], lost - counted)
                own[REFUSED] -= refused
                counted += refused
            if counted < lost:
                failures = collections.Counter(f"{call.habit}: {call.failure}" for call in losses
                                               if (call.caller, call.kind) == (caller, kind))
                yield (f"uncounted: {caller.name} -> {kind.name} lost {lost}, and the metrics show "
                       f"{counted:g}: {dict(failures)}")

    def check_losses(self, strike, may_lose):
        """Returns the number of calls and of losses."""
        def is_excused(call):
            return strike.node.role in (call.caller.host, "back") and may_lose(call, strike)

        def failed():
            return [call for call in calls
                    if call.failure and not self.is_outside_mesh(call.kind, call.sent)]

        def unsettled():
            losses = [call for call in failed() if is_excused(call) and self.can_be_counted(call, strike)]
            return ([f"lost: {call}: no reply" for call in failed()
                     if call.ended == math.inf and not is_excused(call)]
                    or (list(self.uncounted(losses)) if losses else []))
        self.read()
        calls = [call for call in self.unjudged if call.sent <= strike.recovered]
        self.unjudged = [call for call in self.unjudged if call.sent > strike.recovered]
        self.violations.update(self.poll(unsettled, 30))
        for call in failed():
            if call.ended != math.inf and not is_excused(call):
                self.violations[f"lost: {call}: {call.failure}"] += 1
            elif call.kind.protocol == "tcp" and call.arrivals and call.failure == "EOF":
                self.violations[f"hidden loss: {call} was closed instead of reset"] += 1
        self.violations.update(f"lost: {call}: the flow's port changed" for call in calls
                               if call.has_new_port and not is_excused(call))
        return len(calls), len(failed())

    def observe(self, node, action, may_lose):
        """Runs action(strike), waits until all traffic flows again, and judges all that has happened."""
        for one in self.lab.hosts:
            one.baseline = one.losses() if one.daemon else None
        self.strikes.append(strike := Strike(node, time.monotonic()))
        packets = self.wire.packets
        action(strike)
        strike.ended = time.monotonic()
        self.await_recovery(strike)
        calls, lost = self.check_losses(strike, may_lose)
        self.check_wire()
        for one in self.lab.with_workloads:
            one.check_workloads()
        violations, self.violations = self.violations, collections.Counter()
        lines = [f"{count} x {text}" for text, count in sorted(violations.items())]
        expect(not lines, "\n        ".join([f"{len(lines)} violations", *shortened(lines)]))
        return (f"{calls} calls, {lost} lost as documented, {self.wire.packets - packets} packets, "
                f"{time.monotonic() - strike.began:.0f} s")


def shortened(lines):
    """The first lines of each sort of violation."""
    sorts = collections.defaultdict(list)
    for line in lines:
        sorts[line.split()[2]].append(line)
    return [line for same in sorts.values() for line in same[:SHOWN_MAX]]
