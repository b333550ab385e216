"""The rows of the tables: a request, a question to DNS or a command, each with what has to come of it."""

import base64
import contextlib
import http.client
import json
import os
import re
import shlex
import signal
import sys
import tempfile
import urllib.parse

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))
import harness  # noqa: E402
from deadlines import dig_timeout, scaled  # noqa: E402
from harness import DevDaemon, Failed, Steps, expect, run, wait_until  # noqa: E402, F401
from patterns import ANY, brief, fault, fill  # noqa: E402

MESHD = os.path.abspath(os.path.join(sys.argv[1], "daemon", "meshd"))
MESHCTL = os.path.abspath(os.path.join(sys.argv[1], "cli", "meshctl"))
HTTP2 = "--http2" in sys.argv[2:]
PATIENCE_SECONDS = 10  # for what has to come, on a machine that is busy


def b64(text):
    return base64.b64encode(text.encode()).decode()


def write(path, text, mode=0o644):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as out:
        out.write(text)
    os.chmod(path, mode)
    return path


class Http(harness.Http):
    """Uses HTTP/2 if the test was started with --http2."""

    def transport(self, timeout):
        return super().connection(timeout)

    def connection(self, timeout):
        if not HTTP2:
            return self.transport(timeout)
        from http2_client import Http2Connection  # needs h2
        return Http2Connection(self.transport(timeout))


class Agent:
    """Where cases ask, and what they have kept. token: sent where a case names none."""

    def __init__(self, daemon, address, dns, kept, token=None):
        self.daemon, self.http, self.dns, self.kept, self.token = daemon, Http(address), dns, kept, token

    def send(self, method, path, body=None, token=None, send=None):
        """The connection on which the answer will come. path: below /v1/. token "": none."""
        token = fill(self.token if token is None else token, self.kept)
        headers = {**({"X-Consul-Token": token} if token else {}), **fill(send or {}, self.kept)}
        body = fill(body, self.kept)
        connection = self.http.connection(PATIENCE_SECONDS)
        target = urllib.parse.quote("/v1/" + fill(path, self.kept), safe="/?&=:%*,")
        connection.request(method, target, json.dumps(body) if isinstance(body, (dict, list)) else body, headers)
        return connection

    def judge(self, connection, want=ANY, status=200, headers=None):
        """Returns the body: as JSON where it says so, else as text."""
        with contextlib.closing(connection):
            answer = connection.getresponse()
            text = answer.read().decode(errors="replace")
        expect(answer.status == status, f"{answer.status}, not {status}: {text[:300]}")
        came = {name.lower(): value for name, value in answer.getheaders()}
        body = json.loads(text) if text and "json" in came.get("content-type", "") else text
        self.require(headers or ANY, came, "headers")
        return self.require(want, body)

    def require(self, want, got, where="answer"):
        difference = fault(want, got, self.kept, where)
        expect(not difference, difference)
        return got


class Case:
    def __init__(self, name, function):
        self.name, self.function = name, function

    def __call__(self, agent):
        return self.function(agent)


def ask(name, method, path, body=None, want=ANY, status=200, headers=None, **how):
    """headers: of the answer, in lower case. how: of Agent.send."""
    return Case(name or f"{method} {path}", lambda agent: agent.judge(agent.send(method, path, body, **how), want, status, headers))


def get(name, path, want=ANY, status=200, **how):
    return ask(name, "GET", path, None, want, status, **how)


def put(name, path, body=None, want=ANY, status=200, **how):
    return ask(name, "PUT", path, body, want, status, **how)


def post(name, path, body=None, want=ANY, status=200, **how):
    return ask(name, "POST", path, body, want, status, **how)


def delete(name, path, want=ANY, status=200, **how):
    return ask(name, "DELETE", path, None, want, status, **how)


def story(name, *cases):
    """Several that count as one."""
    def all_of(agent):
        for case in cases:
            try:
                last = case(agent)
            except Failed as failure:
                raise Failed(f"{name_of(case)}: {failure}") from None
        return last
    return Case(name, all_of)


def on(agent, case):
    """Asked of this one, whomever the other rows ask."""
    return Case(name_of(case), lambda _: case(agent))


def does(name, action, *arguments):
    """A row that acts, and asks nothing."""
    return Case(name, lambda _: action(*arguments) and None)


def soon(case, seconds=PATIENCE_SECONDS):
    """Asked until it holds."""
    def again(agent):
        return wait_until("it", lambda: [case(agent)], seconds, tolerate=(Failed, ConnectionError, FileNotFoundError))[0]
    return Case(name_of(case), again)


def blocks(name, path, meanwhile, want=ANY, status=200, by="index", **how):
    """A blocking query is sent, then the cases of `meanwhile` run. One that wakes too early lacks what the last of them did."""
    def watch(agent):
        with contextlib.closing(agent.send("GET", path, **how)) as first:
            seen = first.getresponse().getheader("X-Consul-Index" if by == "index" else "X-Consul-ContentHash")
        expect(seen, f"{path} tells no {by}")
        waiting = agent.send("GET", f"{path}{'&' if '?' in path else '?'}{by}={seen}&wait={scaled(1):.0f}m0s", **how)
        story("", get("", "status/leader"), get("", "catalog/nodes?consistent"), *meanwhile)(agent)
        return agent.judge(waiting, want, status)
    return Case(name, watch)


def dig(name, question, want=ANY, status="NOERROR", **more):
    """want: the data of the answer's records. more: of ttls, owners, types, flags, authority, additional (whole records)."""
    def resolve(agent):
        host, port = agent.dns.rsplit(":", 1)
        out = run(["dig", f"@{host}", "-p", port, "+tries=1", dig_timeout(PATIENCE_SECONDS), *fill(question, agent.kept).split()], 30)[1]
        answer = [record.split(" ", 4) for record in section(out, "ANSWER")]
        got = {"status": re.search(r"status: (\w+)", out)[1], "flags": re.search(r"flags: ([^;]*);", out)[1].split(),
               "data": [record[4] for record in answer], "ttls": [int(record[1]) for record in answer],
               "owners": [record[0] for record in answer], "types": [record[3] for record in answer],
               "authority": section(out, "AUTHORITY"), "additional": section(out, "ADDITIONAL")}
        return agent.require({"status": status, "data": want, **more}, got)["data"]
    return Case(name or question, resolve)


def section(out, name):
    found = re.search(rf";; {name} SECTION:\n(.*?)\n\n", out, re.S)
    return [" ".join(line.split()) for line in found[1].split("\n")] if found else []


def ctl(name, words, want=ANY, status=0):
    """want: of what meshctl prints, parsed if it is asked for --json; of its complaint if it fails."""
    def command(agent):
        code, out, err = run([MESHCTL, *shlex.split(fill(words, agent.kept))], 30, False, {**os.environ, "MESHD_HTTP_ADDR": agent.http.address})
        expect(code == status, f"exit status {code}, not {status}: {err or out}")
        return agent.require(want, err + out if code else json.loads(out) if "--json" in words else out)
    return Case(name or f"meshctl {words}", command)


def logged(name, want):
    return Case(name, lambda agent: len(agent.require(want, agent.daemon.log_text(), "the log")))


def name_of(case):
    return case.name if isinstance(case, Case) else case.__name__.replace("_", " ")


class Suite(contextlib.ExitStack):
    """One test program: its folder, its daemons and its count. Leaving the block ends all three."""

    def __enter__(self):
        super().__enter__()
        self.steps = Steps()
        self.folder = self.enter_context(tempfile.TemporaryDirectory(prefix="contract-"))
        self.kept = {"folder": self.folder}
        self.started = 0
        return self

    def __exit__(self, kind, failure, trace):
        super().__exit__(kind, failure, trace)
        if isinstance(failure, Failed):
            self.steps.step("setting up", lambda: expect(False, str(failure)))
        if failure is None or isinstance(failure, Failed):
            self.steps.finish()

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def log_path(self):
        self.started += 1
        return self.path(f"meshd-{self.started}.log")

    def own(self, daemon):
        """Stops it before the suite's folder is deleted."""
        def end():
            was_running = daemon.process.poll() is None
            status = daemon.stop()
            expect(status == 0 or (status == -signal.SIGKILL and not was_running), f"exit status {status}")
            return f"exit status {status}"
        self.callback(self.steps.step, "the daemon ends in order", end)
        return daemon

    def dev(self, consul=None, files=None, env=None):
        """`meshd dev` as the node n1, with these settings in Consul's words; or as such files say."""
        files = files or write(self.path(f"consul-{self.started}.json"), json.dumps({"node_name": "n1", **(consul or {})}))
        daemon = self.own(DevDaemon(MESHD, self.log_path(), ["--consul-config", files], env))
        agent = Agent(daemon, daemon.http_address, daemon.dns_address, self.kept)
        soon(get("", "health/state/passing", lambda checks: any(check["CheckID"] == "serfHealth" for check in checks)))(agent)
        return agent

    def run(self, agent, cases):
        for case in cases:
            self.steps.step(name_of(case), lambda case=case: outcome(case, agent))


def outcome(case, agent):
    try:
        return brief(case(agent))[:60]
    except (LookupError, TypeError, ValueError, http.client.HTTPException) as failure:
        raise Failed(f"the answer has another form: {failure!r}") from None
