"""The code and data that each stage of a request touches, in both agents: stages.py BUILD.

Callgrind simulates caches that are too small to keep much from one request to the next, so their misses
approximate the cache lines that a request touches. A function counts with the code that was inlined into it.
"""

import re
import sys
from collections import Counter, defaultdict

from callgrind import REQUESTS, CountedAgents
from hosts import Network
from table import print_table

OPTIONS = ("--cache-sim=yes", "--I1=16384,8,64", "--D1=8192,8,64", "--collect-bus=yes",
           "--compress-strings=no")
COLUMNS = {"Instructions": ["Ir"], "Code lines": ["I1mr"], "Data lines": ["D1mr", "D1mw"],
           "Atomic operations": ["Ge"]}
# The first pattern that matches "OBJECT FUNCTION" names the stage.
STAGES = {
    "Encryption": r"IPSec|^meshd 0x|Ipsec|Record(Reader|Writer)|TlsStream",  # assembly has no symbols
    "nghttp2": r"^libnghttp2|^meshd (nghttp2_|decode_length|submit_|session_|hd_|emit_)",
    "Telemetry": r"Histogram|Counter::|metric_detail|Tally|HttpHandles|::(tally|publish|count)\b|_times",
    "Routing, policy and pools": r"proxy::|model::|HttpClientPool|Persistent",
    "HTTP/1.1": r"llhttp|Http1|ServerCore|ClientCore|_head\b.*Framing|HeadBuffer|append_headers",
    "HTTP/2 sessions": r"Http2|nghttp2|WriteBatch|SendQueue|namespace\)::(Stream|\w+Session)::|ResponseCheck",
    "Event loop and sockets": r"libuv| uv_|Loop|Timer|net::Stream|SendBatch|epoll|clock|mono_now",
    "Headers": r"net::",
    "C library and memory": r"",
}


def costs_by_stage(profile: str) -> dict[str, Counter[str]]:
    """See "Callgrind Format Specification" in Valgrind's manual."""
    costs: dict[str, Counter[str]] = defaultdict(Counter)
    events: list[str] = []
    library = stage = previous = ""
    for line in profile.splitlines():
        if line.startswith("events:"):
            events = line.split()[1:]
        elif line.startswith("ob="):
            library = line.rsplit("/")[-1]
        elif line.startswith("fn="):
            name = f"{library} {line[3:]}"
            stage = next(stage for stage, pattern in STAGES.items() if re.search(pattern, name))
        elif re.match(r"[\d+*-]", line) and not previous.startswith("calls="):  # or it is a callee's cost
            costs[stage].update(dict(zip(events, map(int, line.split()[1:]))))
        previous = line
    return costs


def report(workload: str, profiles: list[str]) -> None:
    agents = [costs_by_stage(profile) for profile in profiles]
    rows = {stage: sum((agent[stage] for agent in agents), Counter[str]()) for stage in STAGES}
    rows["All"] = sum(rows.values(), Counter[str]())
    print_table(f"{workload}: per request", ["Stage", *COLUMNS], [
        [stage, *(f"{sum(costs[event] for event in events) / REQUESTS:,.0f}" for events in COLUMNS.values())]
        for stage, costs in rows.items()])


def main(build: str) -> None:
    with Network("stages", 3) as network:
        agents = CountedAgents(network, build, *OPTIONS)
        for workload in agents.workloads:
            report(workload, agents.profile(workload))


if __name__ == "__main__":
    main(sys.argv[1])
