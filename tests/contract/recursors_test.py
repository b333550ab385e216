#!/usr/bin/env python3
"""DNS forwarding with dead recursors and with clients that send cookies."""

import socket

import targets
from cases import Suite, dig, does, expect, story


class Recording(targets.Resolver):
    queries = []

    def handle(self):
        self.queries.append(self.request[0])
        super().handle()


def forwarded_ids(agent):
    Recording.queries.clear()
    for number in range(6):
        agent.daemon.dig(f"id{agent.daemon.pid}-{number}.example.org", "A", "+qid=7")
    return [query[:2] for query in Recording.queries]


def ids_are_random(agents):
    ids = [one for agent in agents for one in forwarded_ids(agent)]
    expect(len(ids) == 12 and len(set(ids)) >= 10, ids)


def timeout_is_paid_once(agent):
    agent.daemon.dig("first.example.org", "A", "+time=10")
    for name in ("second", "third"):  # dig gives up after 2 s, which is before the recursor's timeout
        expect(agent.daemon.dig(name + ".example.org") == ["192.0.2.1"], name)


with Suite() as suite:
    live = targets.serve_udp(Recording)
    silent, closed = (suite.enter_context(socket.socket(type=socket.SOCK_DGRAM)) for _ in range(2))
    for held in (silent, closed):
        held.bind(("127.0.0.1", 0))
    closed.connect(silent.getsockname())  # any other sender gets "port unreachable"
    after_closed, after_silent = (
        suite.dev({"recursors": ["%s:%d" % first.getsockname(), live],
                   "dns_config": {"recursor_timeout": timeout}})
        for first, timeout in ((closed, "1m"), (silent, "3s")))
    suite.run(after_closed, [
        dig("a closed port is skipped without a timeout", "closed.example.org", ["192.0.2.1"]),
        story("clients with different cookies share the cache", *[
            dig("", f"{option} cookie.example.org", ["192.0.2.1"])
            for option in ("+cookie", "+cookie", "+nocookie")]),
        dig("other options do not share it", "+subnet=192.0.2.0/24 cookie.example.org", ["192.0.2.2"]),
        does("a silent recursor costs one timeout", timeout_is_paid_once, after_silent),
        does("query IDs differ between queries and agents", ids_are_random, (after_closed, after_silent)),
    ])
