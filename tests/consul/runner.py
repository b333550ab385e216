"""Runs a sequence on both servers, checks wake-ups, and shrinks a sequence that fails."""

import itertools

from compare import Comparison, Difference, parse
from operations import ANONYMOUS_ACCESSOR, MANAGEMENT, UNKNOWN, Op, set_anonymous_policies

WAKE_SECONDS_MAX = (0.5, 20)  # for Consul, which misses some wake-ups, and for meshd
SHRINK_OPERATIONS_MAX = 6000
BUILT_IN_POLICY = "00000000-0000-0000-0000-"


def reset_acls(server):
    server.require(set_anonymous_policies([]))
    for token in server.api("GET", "/v1/acl/tokens"):
        if token["AccessorID"] not in (ANONYMOUS_ACCESSOR, server.management_accessor):
            server.api("DELETE", f"/v1/acl/token/{token['AccessorID']}")
    for policy in server.api("GET", "/v1/acl/policies"):
        if not policy["ID"].startswith(BUILT_IN_POLICY):
            server.api("DELETE", f"/v1/acl/policy/{policy['ID']}")


def rejects_unknown_token(op, response):
    if op.send or response.status < 400:
        return False
    return op.token == UNKNOWN or (op.token.startswith("<secret-") and response.body == b"ACL not found")


class Runner:
    def __init__(self, servers, domains, trace=False):
        self.servers, self.domains, self.trace = servers, domains, trace
        self.run_numbers = itertools.count(1)
        self.comparison, self.seen = None, {}
        self.resets = 0
        self.position = 0
        self.delayed = []  # (position, op, Consul's response, the connection that awaits meshd's)

    def reset(self, setup):
        number = next(self.run_numbers)
        for server in self.servers:
            for domain in self.domains:
                if hasattr(domain, "reset"):
                    domain.reset(server)
            reset_acls(server)
            server.forget(number)
            for op in setup:
                server.require(op)
        self.comparison, self.seen = Comparison(self.servers), {}

    def run(self, sequence):
        """Yields (position, difference), including the listed differences."""
        for *_, connection in self.delayed:  # of a run that was abandoned
            connection.close()
        self.delayed = []
        yield from self.run_steps(sequence)
        yield from self.compare_delayed(self.delayed)

    def compare_delayed(self, delayed):
        for position, op, consul, connection in delayed:
            found = Comparison(self.servers).responses(op, consul, connection.receive())
            connection.close()
            yield from ((position, difference) for difference in found)

    def run_steps(self, sequence):
        setup = [op for op in sequence if op.setup]
        self.reset(setup)
        for self.position, op in enumerate(sequence):
            if op.setup:
                continue
            found, responses = self.write_while_parked(op) if op.parked else self.step(op)
            yield from ((self.position, difference) for difference in found)
            if op.writes and responses[0].accepted != responses[1].accepted:
                self.repair(op, setup)

    def repair(self, op, setup):
        if op.repair is None:
            self.resets += 1
            return self.reset(setup)
        for step in op.repair:
            step.token = MANAGEMENT
            self.send(step)
        self.comparison, self.seen = Comparison(self.servers), {}

    def send(self, op):
        if op.method == "DNS" or "stale" in op.path:
            # These use the agent's copy of the catalog, which may lag. A default read waits for it.
            self.servers[1].require(Op("GET", "/v1/catalog/node/nowhere", token=MANAGEMENT))
        for server in self.servers:
            server.start(op)
        consul, meshd = self.servers
        responses = [consul.finish(op)]
        if rejects_unknown_token(op, responses[0]):
            # meshd delays this response by a second to slow down guessing. It is compared at the end.
            self.delayed.append((self.position, op, responses[0], meshd.detach()))
        else:
            responses.append(meshd.finish(op))
        if self.trace:
            print(op, *(f"    {server.name}: {r.status} index {r.index} {b' '.join(r.body.split())[:600]}"
                        for server, r in zip(self.servers, responses)), sep="\n", flush=True)
        return responses

    def step(self, op):
        responses = self.send(op)
        if len(responses) == 1:
            return [], responses * 2
        if op.writes and op.path.startswith("/v1/acl/"):  # permissions change results, but not their indexes
            self.seen = {key: value for key, value in self.seen.items() if key[1] == MANAGEMENT}
        if op.settle and all(response.accepted for response in responses):
            op.settle(*self.servers)
        if op.method != "GET" or not op.watch:
            return self.compare(op, responses), responses
        before, self.seen[op.path, op.token] = self.seen.get((op.path, op.token)), responses
        if before and all(old.body == new.body and old.status == new.status
                          for old, new in zip(before, responses)):
            found = []
        else:
            found = self.compare(op, responses)
        if before and all(response.index for response in (*before, *responses)):
            found += self.wake_by_index(op, before, responses)
        return found, responses

    def compare(self, op, responses):
        found = self.comparison.responses(op, *responses)
        if op.arbitrary:
            found = [difference for difference in found if not op.arbitrary(self.servers[0], difference)]
        if op.state and any(not difference.where.startswith("header.") for difference in found):
            state = op.state(*self.servers)
            for difference in found:
                difference.state = state
        return found

    def changed(self, op, before, after):
        """For each server, whether the result of a read has changed."""
        return [old.body != new.body and parse(server, op, old) != parse(server, op, new)
                for server, old, new in zip(self.servers, before, after)]

    def wake_by_index(self, op, before, after):
        """A blocking query returns once the index exceeds that of the previous response."""
        woke = [new.index > old.index for old, new in zip(before, after)]
        words = ["wakes" if one else "blocks" for one in woke]
        changed = self.changed(op, before, after)
        if changed[1] and not woke[1]:
            return [Difference(op, "missed-wake", *words)]
        if woke[0] != woke[1] and not any(changed):
            return [Difference(op, "wake", *words, after[1].status)]
        return []

    def write_while_parked(self, op):
        """Checks that real blocking queries behave as their indexes predict."""
        found, before = self.step(op.parked)
        blocks = all(response.index for response in before) and not op.path.startswith("/v1/acl/")
        parked = [server.park(op.parked, r.index) for server, r in zip(self.servers, before) if blocks]
        of_write, responses = self.step(op)
        found += of_write
        if parked and responses[0].accepted == responses[1].accepted:
            of_read, after = self.step(op.parked)
            found += of_read + self.wake_of_parked(op, parked, before, after)
        for connection in parked:
            connection.close()
        return found, responses

    def wake_of_parked(self, op, parked, before, after):
        due = [changed and new.index > old.index
               for changed, old, new in zip(self.changed(op.parked, before, after), before, after)]
        woke = [one.readable(seconds * wait) for one, seconds, wait in zip(parked, WAKE_SECONDS_MAX, due)]
        words = ["wakes" if one else "blocks" for one in woke]
        if due[1] and not woke[1]:
            return [Difference(op, "missed-wake", *words)]
        # The error after a deletion is a new result, but need not have an index.
        response = parked[1].receive() if woke[1] else None
        is_new_error = response and before[1].status != response.status == after[1].status >= 400
        if response and response.index <= before[1].index and not is_new_error:
            return [Difference(op, "wake", words[0], "returns without a new index")]
        return []

    def shrink(self, sequence, signature):
        """Removes ever smaller runs of operations, as long as the difference remains."""
        setup = [op for op in sequence if op.setup]
        rest = [op for op in sequence if not op.setup]
        budget, size = SHRINK_OPERATIONS_MAX, len(rest)
        while size > 1 and budget > 0:
            size, start = (min(size, len(rest)) + 1) // 2, 0
            while start < len(rest) - 1 and budget > 0:
                shorter = rest[:start] + rest[min(start + size, len(rest) - 1):]
                budget -= len(shorter) + 30  # the reset
                if any(found.signature() == signature for _, found in self.run(setup + shorter)):
                    rest = shorter
                else:
                    start += size
        return setup + rest if any(op.token_name in ("restricted", "anonymous") for op in rest) else rest
