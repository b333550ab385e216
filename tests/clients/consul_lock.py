"""`consul lock`: the Go client's lock and semaphore, with several who want them."""

import itertools

from consul_cli import WithConsul, field
from family import SECONDS_MAX, becomes, has, same

CONTENDERS = 5


class ConsulLock(WithConsul):
    def contender(self, name, number, options):
        """Writes when it is in and out; it stays in until the file NAME.go is there."""
        log = self.path(name)
        script = f"echo in >> {log}; until [ -e {log}.go ]; do sleep 0.1; done; sleep 0.1; echo out >> {log}"
        return self.start(f"{name}-{number}", [self.program, "lock", f"-name={name}", *options, name, script])

    def sessions(self, name):
        return [session["ID"] for session in self.api("GET", "/v1/session/list") if session["Name"] == name]

    def contend(self, name, places, *options):
        contenders = [self.contender(name, number, options) for number in range(CONTENDERS)]
        becomes("those who wait and those who are in", lambda: (len(self.sessions(name)), self.lines(name)), (CONTENDERS, ["in"] * places))
        self.write(f"{name}.go", "")
        same([contender.process.wait(SECONDS_MAX) for contender in contenders], [0] * CONTENDERS)
        inside = list(itertools.accumulate(1 if line == "in" else -1 for line in self.lines(name)))
        same((len(inside), max(inside)), (2 * CONTENDERS, places))
        return f"all {CONTENDERS} have had their turn, {places} at a time"

    def lock(self):
        return self.contend("lock", 1)

    def semaphore(self):
        return self.contend("semaphore", 2, "-n=2")

    def lost_lock(self):
        holder = self.contender("lost", 0, ["-verbose"])
        becomes("the holder", lambda: self.lines("lost"), ["in"])
        has(self.consul("lock -timeout 100ms lost true", status=1), "timeout")
        self.api("PUT", "/v1/session/destroy/" + field(self.consul("kv get -detailed lost/.lock"), "Session"))
        holder.process.wait(SECONDS_MAX)
        has(holder.log_text(), "Lock lost, killing child")
        return "another one gives up; the holder hears that its session is gone, and ends its program"

    def steps(self):
        return [self.lock, self.semaphore, self.lost_lock]
