"""Rule "calls": what our code does not call or name, and where.

CORES is the list of protocol cores: no clock, no I/O, no thread, no log. Whoever adds a core adds its
files here. CLOCKLESS code does blocking I/O through an interface that the simulator replaces, and must not see time.
"""
import fnmatch
import re

from functions import functions
from tree import CODE, Finding, code_with_directives, includes, line_of

CORES = [
    "raft/*",
    "federation/link_schedule.*",
    "net/http2/drain_state.*", "net/http2/flood_limit.*", "net/http2/heartbeats.*", "net/http2/held_pings.*", "net/http2/idle_state.*",
    "net/http2/input_windows.*", "net/http2/keepalive.*", "net/http2/peer_settings.*", "net/http2/receive_window.*",
    "net/http2/sent_probes.*", "net/http2/write_pacer.*",
    "gossip/*",
    "model/*",
    # The log runs in the simulator on a simulated disk: it reaches the real one through storage/disk.h only.
    "storage/log_*", "storage/segment_*", "storage/hard_state*", "storage/base_format*",
    "server/fsm/apply*", "server/fsm/state*", "server/state/state*", "server/state/history_table*", "server/state/kv_row*", "server/state/kv_table*", "server/membership/reap_plan*", "server/state/transaction*",
    "agent/identity/renewal*", "agent/state/local_state*", "agent/state/record_file*", "agent/state/sync*", "agent/checks/alias*", "agent/checks/status*", "agent/checks/target*",
    "agent/state/catalog_format*", "agent/state/output_schedule*", "agent/state/policy_log*",
    "agent/dns/answer*", "agent/dns/locate*", "agent/dns/message*", "agent/dns/name*", "agent/dns/resolve[._]*",
    "agent/dns/reply_cache*", "agent/dns/writer*", "agent/dns/*zone*",
    "agent/proxy/limits/retry*", "agent/proxy/limits/breaker*", "agent/proxy/http/local_response*",
    "agent/proxy/balancing/retry_policy*", "agent/proxy/http/call/call_record*", "agent/proxy/http/call/call_timeouts*",
    "agent/proxy/http/request.*", "agent/proxy/http/request_terms*",
    "agent/proxy/auth/admission*", "agent/proxy/balancing/selector*", "agent/proxy/balancing/attempts*",
    "agent/proxy/balancing/outliers*", "agent/proxy/balancing/sticky*", "agent/proxy/telemetry/flow_tally*",
    "agent/proxy/balancing/candidates*", "agent/proxy/telemetry/mesh_tax*", "agent/proxy/transport/peer*", "agent/proxy/transport/preface*", "agent/proxy/telemetry/trace_context*", "agent/proxy/telemetry/otlp*",
    "agent/proxy/limits/adaptive_limit*", "agent/proxy/balancing/answer_times*", "agent/proxy/limits/cluster_rates*", "server/traffic/rate_shares*",
    "agent/state/local_config*", "agent/proxy_config/publish_schedule*", "agent/proxy_config/proxy_feed*", "agent/reports/span_delivery*",
    "server/peering/exporter*", "server/peering/import*", "server/peering/projection*", "server/peering/public_rows*", "server/peering/site*",
    "server/clock/clock_survey*",
    "agent/proxy/balancing/frontends*", "daemon/kubernetes/frontends*",
    "daemon/kubernetes/objects*", "daemon/kubernetes/plan*", "daemon/kubernetes/reflector*",
    "net/http1/parse*", "net/tls/handshake_schedule*",
    "server/rpc/topic_router*", "server/rpc/watch_snapshot*", "agent/state/used_topics*", "agent/state/required_topics*",
]
EXCEPT = ["gossip/driver*",
          "model/config/config.cc",     # includes base/telemetry/log.h for the names of log levels
          "tests/sim/main.cc"]   # tells how long a run took
CLOCKLESS = ["storage/*", "tests/sim/*"]
# Where names reach the proxy as text: API requests, hand-over from another process, and metric labels.
NAME_INPUTS = ["agent/proxy/explain*", "agent/proxy/probe/path_probe.cc", "agent/proxy/listeners/connection.cc",
               "agent/proxy/probe/refusal_tracker.cc", "agent/proxy/telemetry/metrics.cc", "agent/proxy/udp/context.cc",
               "agent/proxy/transport/peer.cc"]

CORE_INCLUDES = re.compile(
    r"base/(clock|mailbox|os/\w+|telemetry/(log|metrics))\.h|thread|mutex|condition_variable|random|future|iostream|fstream|"
    r"filesystem|unistd\.h|fcntl\.h|poll\.h|sys/socket\.h|sys/file\.h|uv\.h|ctime|time\.h|clocale|locale")

_CALL = r"(?<![\w.>:])(?:(?:std)?::)?"  # a free function, not a member and not part of a longer name


def _call(names):
    return re.compile(_CALL + r"(?:" + names + r")\s*\(")


def in_product(path):
    return not path.startswith(("tests/", "bench/"))


def anywhere(_path):
    return True


def outside_base(path):
    return not path.startswith("base/")


def in_proxy(path):
    return path.startswith("agent/proxy/")


def matches_any(path, patterns):
    return any(fnmatch.fnmatch(path, pattern) for pattern in patterns)


def is_core(path):
    return matches_any(path, CORES) and not matches_any(path, EXCEPT)


def sees_no_clock(path):
    return matches_any(path, CORES + CLOCKLESS) and not matches_any(path, EXCEPT)


# (pattern, where it is banned, what to use)
BANNED = [
    (_call("assert"), anywhere, "assert: use CHECK, CONTAIN or DCHECK"),
    (_call("s?rand|s?random|drand48|rand_r"), anywhere, "unseeded random numbers: take an Rng&"),
    (re.compile(r"\bstd::(random_device|mt19937(_64)?|default_random_engine)\b"), anywhere, "take an Rng& (net/crypto for secrets)"),
    (_call("sleep|usleep|nanosleep|clock_nanosleep|(this_thread::)?sleep_(for|until)"), anywhere, "sleeping: wait for an event or a timer"),
    (re.compile(r"\bsleep_(for|until)\b"), anywhere, "sleeping: wait for an event or a timer"),
    (re.compile(r"\b(system|steady|high_resolution)_clock\b"), anywhere, "clocks: base/clock.h has the two we use"),
    (re.compile(_CALL + r"(?:clock_gettime\s*\((?!CLOCK_THREAD_CPUTIME_ID)|gettimeofday\s*\(|time\s*\(\s*(?:nullptr|NULL|0|&))"), lambda path: path not in ("base/clock.cc", "tests/e2e/late_clock.c", "tests/e2e/link_relay.c"), "clocks: base/clock.h has the two we use"),
    (re.compile(r"\b(mono|wall)_now\s*\("), sees_no_clock, "a core receives time as a value"),
    (re.compile(r"\bLOG_(DEBUG|INFO|WARN|ERROR)\b"), is_core, "a core does not log: its driver does"),
    (re.compile(r"\bstd::(jthread|thread|(recursive_|shared_|timed_)?mutex|condition_variable(_any)?|lock_guard|unique_lock|"
                r"scoped_lock|shared_lock|async|future|promise|counting_semaphore|binary_semaphore|latch|barrier)\b"),
     outside_base, "threads and locks stay in base/: Thread, Mailbox, Monitor"),
    (re.compile(r"\.detach\s*\(\s*\)"), anywhere, "detached threads: a Thread has an owner that joins it"),
    (re.compile(r"\w = (Bytes|std::string)\(\);"), in_product, "this keeps the memory: free_bytes(), or clear() if that is meant"),
    (re.compile(r"\bmake_shared<[\w:]+\s*\*>\s*\(this\)|\bweak_ptr<(bool|char)>|"
                r"\b(shared_ptr<(bool|char)>|bool\s*\*)\s*(alive|destroyed|gone)_?\b"),
     lambda path: in_product(path) and path != "net/loop/callback_scope.h", "a private lifetime token: use net::CallbackScope"),
    (re.compile(r"\bco_(await|return|yield)\b"), anywhere, "coroutines: use a completion callback (base/function.h)"),
    (re.compile(r"\bstd::(cout|cerr|clog)\b"), in_product, "streams: log, or fmt::print in cli/"),
    (re.compile(r"\b(is_peer_key|is_node_source|(ServiceKey|RuleSource)::parse|kPeerPrefix|kNodeSourcePrefix)\b"),
     in_proxy, "a name tested as text: use CallerName or ServiceName"),
    (re.compile(r"\b(Caller|Service)Name::parse\b"), lambda path: in_proxy(path) and not matches_any(path, NAME_INPUTS),
     "a name parsed again: pass on the CallerName or ServiceName"),
]
_BANNED_INCLUDES = [
    (re.compile(r"cassert|assert\.h"), anywhere, "assert: use base/check.h"),
    (re.compile(r"iostream"), in_product, "<iostream>: log, or fmt::print in cli/"),
    (CORE_INCLUDES, is_core, "a core does no I/O and knows no clock, thread or log"),
    (re.compile(r"base/clock\.h"), sees_no_clock, "a core receives time as a value"),
]

_NAME_PREFIX = re.compile(r'"(?:peer|node)/"')
_THROW = re.compile(r"\bthrow\b")
_TODO = re.compile(r"\b(?:TO" r"DO|FIX" r"ME|X" r"XX)\b")
_TODO_WITH_KIND = re.compile(r"\bTO" r"DO\((?:soon|someday|perf|security|cleanup)\)")


def _check_calls(path, text):
    code = code_with_directives(text)
    for pattern, applies, advice in BANNED:
        if applies(path):
            for match in pattern.finditer(code):
                yield Finding(path, line_of(code, match.start()), "calls", advice)


def _check_throw(path, text):
    """A throw in a consteval function never runs: it is how such a function refuses to compile."""
    code = code_with_directives(text)
    lines = [line_of(code, match.start()) for match in _THROW.finditer(code)]
    if not lines or not in_product(path):
        return
    compile_time = [f for f in functions(path, text) if re.search(r"\bconsteval\b", f.head)]
    for line in lines:
        if not any(f.holds(line) for f in compile_time):
            yield Finding(path, line, "calls", "our code does not throw: return a Result")


def _check_name_prefixes(path, text):
    if in_proxy(path):
        for match in _NAME_PREFIX.finditer(text):
            yield Finding(path, line_of(text, match.start()), "calls", "a name prefix: use CallerName or ServiceName")


def _check_includes(path, text):
    for line, _, name in includes(text):
        for pattern, applies, advice in _BANNED_INCLUDES:
            if applies(path) and pattern.fullmatch(name):
                yield Finding(path, line, "calls", f"{name}: {advice}")


def _check_todo(path, text):
    for match in _TODO.finditer(text):
        if not _TODO_WITH_KIND.match(text, match.start()):
            yield Finding(path, line_of(text, match.start()), "calls",
                          "a note for later carries a kind: soon, someday, perf, security, cleanup")


def check(tree):
    findings = []
    for path, text in tree.cpp().items():
        findings += _check_calls(path, text)
        findings += _check_throw(path, text)
        findings += _check_name_prefixes(path, text)
        findings += _check_includes(path, text)
    for path, text in sorted(tree.items()):
        if path.endswith(CODE) or path.startswith("scripts/"):
            findings += _check_todo(path, text)
    return findings
