"""Steps about who may call whom. The kernel says who calls: the user that runs nginx on host d is the service web."""

import time

from harness import expect, wait_until
from world import BOUND_PORT, WEB_USER

STRANGER = "games"  # another user of the same host
BOUND = ("-h", "127.0.0.1", "-p", str(BOUND_PORT))
SLEEP = "select pg_sleep(600)"


class PolicySteps:
    def __init__(self, world):
        self.w = world

    def steps(self):
        return [("Caller identity", self.callers),
                ("Upstream listener", self.bound_upstream),
                ("Deny web access to db", self.intention)]

    def callers(self):
        w = self.w
        expect(w.sql(w.d, "select 1", user=WEB_USER) == "1", "web may not call db")
        status, _, err = w.sql(w.d, "select 1", user=STRANGER, check=False)
        expect(status != 0, f"user {STRANGER}, which is no service, may call db")
        return "the user that runs nginx can reach db, and another user cannot"

    def bound_upstream(self):
        w = self.w
        expect(w.sql(w.d, "select 1", user=WEB_USER, at=BOUND) == "1", "web may not use its own upstream")
        refused = {}
        for user in (STRANGER, None):
            status, _, err = w.sql(w.d, "select 1", user=user, check=False, at=BOUND)
            expect(status != 0, f"user {user or 'root'} may use an upstream of web")
            refused[user or "root"] = err
        reason = "CALLER_NOT_ALLOWED"
        wait_until(f"{reason} in the agent's log", lambda: w.d.daemon.log_text().count(reason) >= len(refused))
        return "only web's processes can use it, not even root"

    def intention(self):
        w = self.w
        opened = w.d.host.start([w.psql, "-h", "db.mesh", "-U", "postgres", "-Atc", SLEEP], "psql-open", user=WEB_USER)
        running = f"select count(*) from pg_stat_activity where state = 'active' and query = '{SLEEP}'"
        wait_until("the query runs", lambda: w.sql(w.a, running) == "1")
        began = time.monotonic()
        w.a.ctl("intentions", "deny", "web", "db")
        wait_until("the open connection ends", lambda: opened.process.poll() is not None)
        ended = time.monotonic() - began
        status, _, err = w.sql(w.d, "select 1", user=WEB_USER, check=False)
        expect(status != 0, "the next connection is not refused")
        expect(w.sql(w.a, "select 1") == "1", "another caller is refused too")
        w.a.ctl("intentions", "allow", "web", "db")
        wait_until("allowed again", lambda: w.sql(w.d, "select 1", user=WEB_USER, check=False)[1] == "1")
        return f"its open connection closed{self.w.figures.took(ended)}"
