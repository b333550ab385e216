"""The outages that were known while the finder was written. They test for regressions, not accuracy."""

from faults import (MIB, crash, degrade_link, deploy, execute, flaw, hold_lock, job, limit_cpu, limit_memory,
                    nothing, route, slow, starve, throttle, together)
from graphs import call
from staging import Situation


def misroute(copy):
    """Sends the requests for cart to checkout, which does not know their path."""
    route("cart", Service=copy.service("checkout"))(copy)


MESHES = {
    "causes": [
        Situation("row-locks", "shop",
                  hold_lock("db", "SELECT FROM stock WHERE id % 2 = 0 FOR UPDATE", seconds=6, pause=1),
                  "A job locks half of a table's rows for 6 s in every 7.", ("db",)),
        Situation("distant-data", "shop", degrade_link(round_trip=0.2),
                  "The round trip to the data host grows by 200 ms.", ("d",), ("network",), own_host="d"),
        Situation("leaking-catalog", "shop", flaw("catalog", steps=[["leak", 2 * MIB]]),
                  "catalog leaks memory under a limit of 64 MiB.", ("catalog",), ("memory",),
                  prepare=limit_memory("catalog", 64)),
        Situation("tight-quota", "shop", throttle("payment", 0.8),
                  "payment gets a CPU quota just under its need.", ("payment",), ("cpu",),
                  prepare=flaw("payment", steps=[["compute", 0.004]])),
        Situation("replica-cache", "shop", execute("cache", "REPLICAOF 127.0.0.1 1"),
                  "Redis becomes a read-only replica.", ("cache",)),
        Situation("tenth-fails", "shop", deploy("payment", share=0.15),
                  "A new version of payment fails a few of its calls.", ("payment",), ("deployment",)),
        Situation("plain-errors", "feed", flaw("timeline", share=0.4),
                  "timeline fails 40% of its requests.", ("timeline",)),
        Situation("plain-slow", "feed", flaw("posts", steps=slow(0.5)), "posts takes 500 ms longer.",
                  ("posts",)),
        Situation("plain-crash", "shop", crash("cart"), "cart exits.", ("cart",), ("down",)),
    ],
    "together": [
        Situation("bad-route", "shop", route("checkout", PrefixRewrite="/v2/"),
                  "A route rewrites checkout's paths, just as a service on the same host fails.",
                  ("checkout",), ("change",), delay=0),
        Situation("bad-neighbor", "feed", flaw("timeline", share=0.5),
                  "timeline fails, just as a route breaks a service on the same host.", ("timeline",),
                  delay=0),
    ],
    "canaries": [
        Situation("canary-catalog", "shop", deploy("catalog", only_one=True, share=1, status=401),
                  "Two services are deployed to one host first. This one returns 401.",
                  ("catalog",), ("deployment",), delay=0),
        Situation("canary-posts", "feed", deploy("posts", only_one=True, share=1, status=401),
                  "Two services are deployed to one host first. This one returns 401 too.",
                  ("posts",), ("deployment",), delay=0),
    ],
    "sequence": [
        Situation("failing-instance", "shop", flaw("catalog", only_one=True, share=0.6),
                  "One instance of catalog returns 500.", ("catalog",), delay=0),
        Situation("later-route", "shop", misroute,
                  "30 s later, a route sends cart's requests to an instance on that host, which returns 404.",
                  ("cart", "checkout"), ("change",), delay=30),
    ],
    "starved": [
        Situation("starved-hosts", "shop", starve("abcd", 0.03), "All hosts lack CPU.", tuple("abcd"),
                  ("cpu",)),
    ],
    "harmless": [
        Situation("calm", "feed", nothing, "Nothing happens."),
        Situation("good-release", "feed", deploy("posts"), "A rolling deployment of a good version."),
        Situation("busier", "shop", job("users", "browse", rate=5), "The traffic grows by two thirds."),
        Situation("throttled-job", "shop",
                  together(limit_cpu("billing", 0.01),
                           job("billing", "sums", pause=1,
                               steps=[["compute", 0.02], call("db", "SELECT 1")])),
                  "A background job runs into its CPU quota."),
    ],
}
