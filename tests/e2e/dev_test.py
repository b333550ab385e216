#!/usr/bin/env python3
"""meshd dev end to end: a real daemon, clients over HTTP, DNS and meshctl. Arguments: the build's meshd and meshctl."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Daemon, DevDaemon, Failed, Steps, expect, run, wait_until  # noqa: E402
from processes import Process, run_process  # noqa: E402

meshd, meshctl = sys.argv[1:3]


def register_and_resolve(dev):
    dev.http.put("/v1/agent/service/register", {"Name": "web", "Port": 8080, "Tags": ["v1"]})
    answer = dev.dig("web.service.mesh", "SRV")
    expect(len(answer) == 1 and answer[0].split()[2] == "8080", f"SRV gave {answer}")
    expect(dev.dig("web.service.mesh") == ["127.0.0.1"], "the A record of the instance is not the node's address")
    expect(dev.dig("v1.web.service.mesh") == ["127.0.0.1"], "the tag form gives no record")
    expect(dev.dig_status("other.service.mesh") == "NXDOMAIN", "an unknown service is not NXDOMAIN")
    return f"web.service.mesh SRV {answer[0]}"


def mesh_address(dev):
    first = dev.dig("web.mesh")
    expect(len(first) == 1 and first[0].startswith("127."), f"web.mesh gave {first}")
    expect(dev.dig_status("web.mesh", "AAAA") == "NOERROR", "AAAA of a mesh name is not NODATA")
    return f"web.mesh A {first[0]}"


def catalog_and_health(dev):
    services = dev.http.json("/v1/catalog/services")
    expect(services.get("web") == ["v1"], f"catalog/services gave {services}")
    rows = dev.http.json("/v1/health/service/web", passing=1)
    expect(len(rows) == 1 and rows[0]["Service"]["Port"] == 8080, f"health/service gave {rows}")
    return f"{len(services)} services, web is passing"


def failing_check_leaves_dns(dev):
    dev.http.put("/v1/agent/check/register", {"Name": "ready", "ServiceID": "web", "TTL": "60s", "Status": "passing"})
    dev.http.put("/v1/agent/check/fail/ready?note=down")
    expect(dev.dig("web.service.mesh") == [], "a critical instance is still in DNS")
    expect(dev.http.json("/v1/health/service/web", passing=1) == [], "a critical instance still counts as passing")
    dev.http.put("/v1/agent/check/pass/ready")
    expect(dev.dig("web.service.mesh") == ["127.0.0.1"], "a passing instance is not back in DNS")
    return "left DNS when critical, came back when passing"


def maintenance_is_seen_in_dns(dev):
    dev.http.put("/v1/agent/service/maintenance/web?enable=true&reason=disk")
    expect(dev.dig("web.service.mesh") == [], "a service in maintenance is still in DNS")
    expect(dev.http.call("GET", "/v1/agent/health/service/id/web?format=text")[::2] == (503, b"maintenance"), "its health is another")
    dev.http.put("/v1/agent/service/maintenance/web?enable=false")
    expect(dev.dig("web.service.mesh") == ["127.0.0.1"], "after maintenance it is not back in DNS")
    status, _, body = dev.http.call("PUT", "/v1/agent/reload")
    expect(status == 501, f"an agent without a configuration read it again: {status} {body!r}")
    return "left DNS, and came back"


def blocking_query_wakes(dev):
    _, headers, _ = dev.http.call("GET", "/v1/health/service/web")
    index = headers["x-consul-index"]
    woke = []

    def wait():
        woke.append(dev.http.call("GET", f"/v1/health/service/web?index={index}&wait=20s", timeout=30))

    waiter = threading.Thread(target=wait)
    waiter.start()
    time.sleep(0.2)
    expect(not woke, "the query did not block")
    started = time.monotonic()
    dev.http.put("/v1/agent/service/register", {"Name": "web", "Port": 8081})
    waiter.join(10)
    expect(bool(woke), "the query did not wake")
    status, headers, body = woke[0]
    expect(status == 200 and int(headers["x-consul-index"]) > int(index), f"woke with {status} {headers}")
    expect(json.loads(body)[0]["Service"]["Port"] == 8081, "woke without the change")
    return f"woke {1000 * (time.monotonic() - started):.0f} ms after the change"


def key_values(dev):
    dev.http.put("/v1/kv/app/color", b"blue")
    status, headers, body = dev.http.call("GET", "/v1/kv/app/color?raw")
    expect((status, body) == (200, b"blue"), f"kv get gave {status} {body!r}")
    index = dev.http.json("/v1/kv/app/color")[0]["ModifyIndex"]
    expect(dev.http.put(f"/v1/kv/app/color?cas={index}", b"red").strip() == b"true", "cas with the right index failed")
    expect(dev.http.put(f"/v1/kv/app/color?cas={index}", b"green").strip() == b"false", "cas with an old index won")
    expect(dev.http.json("/v1/kv/app?keys") == ["app/color"], "keys")
    dev.http.call("DELETE", "/v1/kv/app?recurse")
    status, headers, body = dev.http.call("GET", "/v1/kv/app/color")
    expect((status, body) == (404, b""), f"a deleted key gave {status} {body!r}")
    return "put, get, cas, keys, delete"


def sessions_and_locks(dev):
    wait_until("the node's health", lambda: any(c["CheckID"] == "serfHealth" for c in dev.http.json("/v1/health/state/passing")))
    one, two = (json.loads(dev.http.put("/v1/session/create", {"Name": name, "TTL": "10s"}))["ID"] for name in ("one", "two"))
    put = dev.http.put
    expect(put(f"/v1/kv/leader?acquire={one}", b"one").strip() == b"true", "a free lock was not given")
    expect(put(f"/v1/kv/leader?acquire={two}", b"two").strip() == b"false", "a lock was given twice")
    entry = dev.http.json("/v1/kv/leader")[0]
    expect((entry["Session"], entry["LockIndex"]) == (one, 1), f"the entry is {entry}")
    expect(json.loads(put(f"/v1/session/renew/{one}"))[0]["TTL"] == "10s", "renew")
    expect(put(f"/v1/kv/leader?release={one}").strip() == b"true", "release")
    expect(put(f"/v1/kv/leader?acquire={two}", b"two").strip() == b"true", "a lock that was released was not given at once")
    put(f"/v1/session/destroy/{two}")
    expect("Session" not in dev.http.json("/v1/kv/leader")[0], "a session that ended has the lock")
    expect(put(f"/v1/kv/leader?acquire={one}").strip() == b"false", "there is no delay on the lock of a session that ended")
    status, _, body = dev.http.call("PUT", f"/v1/kv/leader?acquire={two}")
    expect(status == 500 and body.startswith(b"invalid session"), f"a session that ended gave {status} {body!r}")
    status, _, body = dev.http.call("PUT", "/v1/session/create", {"TTL": "5s"})
    expect(status == 500 and body.startswith(b"Invalid Session TTL"), f"a short TTL gave {status} {body!r}")
    expect([s["ID"] for s in dev.http.json("/v1/session/list")] == [one], "session/list")
    put(f"/v1/session/destroy/{one}")
    return "acquire, renew, release, destroy, delay"


def a_program_runs_under_a_lock(dev):
    def lock(key, *words):
        command = [meshctl, "lock", key, "--address", dev.http_address, *words]
        return Process(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    first = lock("jobs/a", "--", "sh", "-c", "echo in; exit 7")
    out, err = first.communicate(timeout=10)
    expect((first.returncode, out) == (7, "in\n"), f"it ended with {first.returncode}: {out!r} {err!r}")
    expect(dev.http.call("GET", "/v1/kv/jobs/a/.lock")[0] == 404, "the key of a lock that nobody has is still there")
    holder = lock("jobs/a", "--", "sh", "-c", "echo in; sleep 60; echo on")
    expect(holder.stdout.readline() == "in\n", "the second program did not run")
    late = lock("jobs/a", "--wait", "300ms", "--", "true")
    _, err = late.communicate(timeout=20)
    expect(late.returncode == 6 and "could not acquire" in err, f"a lock that is held gave {late.returncode}: {err!r}")
    session = next(s["ID"] for s in json.loads(ctl(dev, "sessions", "list", "--json")))
    ctl(dev, "sessions", "destroy", session)
    out, err = holder.communicate(timeout=10)  # returns when all that has its output has ended
    expect((holder.returncode, out) == (128 + signal.SIGTERM, "") and "is lost" in err, f"a lost lock gave {holder.returncode}: {out!r} {err!r}")
    missing = lock("jobs/b", "--", "/no/such/program")
    expect("not found" in missing.communicate(timeout=10)[1] and missing.returncode == 127, f"a program that is not there gave {missing.returncode}")
    for key, words, status in (  # the parent is the guard
            ("jobs/b", "sleep 60 & exit 3", 3),
            ("jobs/b", "for i in $(seq 100); do sleep 60 & [ $i = 5 ] && kill -KILL $PPID; done; wait", 128 + signal.SIGKILL),
            ("jobs/f", f"trap 'exit 0' TERM; sleep 0.2; kill -STOP $PPID; {meshctl} kv delete jobs/f/.lock --address {dev.http_address}; sleep 60 & wait", 1)):
        leaving = lock(key, "--", "sh", "-c", words)
        leaving.communicate(timeout=20)
        expect(leaving.returncode == status, f"'{words}' gave {leaving.returncode}")
    for key, before, words, said in (("jobs/g", "(sleep 1; echo spared) &", "kill -KILL $PPID", "spared\n"), ("jobs/h", "trap '' HUP;", "kill -HUP $$; echo on", "on\n")):
        out = run_process(["sh", "-c", f"{before} exec {meshctl} lock {key} --address {dev.http_address} -- sh -c '{words}'"], capture_output=True, text=True, timeout=20).stdout
        expect(out == said, f"'{words}' behind '{before}' gave {out!r}")
    expect(run_process(["sh", "-c", f"{meshctl} lock jobs/i --address {dev.http_address} -- echo <&- >&- 2>&-"], timeout=20).returncode == 0, "it needs its input and output")
    expect(ctl(dev, "sessions", "list").count("\n") == 1, "sessions are left")
    kept = lock("jobs/e", "--", "sh", "-c", "echo in; exec sleep 100")
    expect(kept.stdout.readline() == "in\n", "a program did not run")
    stubborn = lock("jobs/c", "--", "sh", "-c", "trap '' TERM; (setsid sleep 60 &); echo $CONSUL_LOCK_HELD; sleep 60")
    expect(stubborn.stdout.readline() == "true\n", "a program did not run, or was not told of its lock")
    stubborn.kill()
    stubborn.communicate(timeout=30)
    stopped = lock("jobs/d", "--", "sh", "-c", "trap 'echo out' TERM; echo in; sleep 60 & wait")
    expect(stopped.stdout.readline() == "in\n", "a program did not run")
    stopped.send_signal(signal.SIGSTOP)
    told = stopped.stdout.readline()
    stopped.kill()
    stopped.communicate(timeout=10)
    expect(told == "out\n", "a program ran on while its lock was not renewed")
    expect(kept.poll() is None, "a program was ended although its lock was renewed")
    kept.terminate()
    kept.communicate(timeout=10)
    for left in json.loads(ctl(dev, "sessions", "list", "--json")):
        ctl(dev, "sessions", "destroy", left["ID"])
    return err.strip()


def wrong_requests(dev):
    cases = [
        ("GET", "/v1/nothing", None, 404),
        ("POST", "/v1/catalog/nodes", None, 405),
        ("PUT", "/v1/agent/service/register", b"{", 400),
        ("PUT", "/v1/agent/service/register", b'{"Port":1}', 400),
        ("PUT", "/v1/agent/service/register", b'{"Name":"a","Port":"x"}', 400),
        ("PUT", "/v1/agent/service/register", b'{"Name":".."}', 400),
        ("PUT", "/v1/agent/service/register", b'{"Name":"a","Tags":["\\u0007"]}', 400),
        ("PUT", "/v1/kv/%ff", b"x", 400),
        ("GET", "/v1/kv/a%0ab?recurse", None, 400),
        ("PUT", "/v1/kv/big", b"x" * (512 * 1024 + 1), 413),
        ("GET", "/v1/health/service/web?index=x", None, 400),
        ("GET", "/v1/catalog/nodes?dc=elsewhere", None, 500),
    ]
    for method, path, body, want in cases:
        status, headers, answer = dev.http.call(method, path, body)
        expect(status == want, f"{method} {path} gave {status}, not {want}: {answer[:100]!r}")
        if want == 405:
            expect("allow" in headers, "405 without Allow")
    return f"{len(cases)} wrong requests answered with what is wrong"


def a_page_of_another_site_writes_nothing(dev):
    foreign = {"Origin": "https://shop.example", "Content-Type": "text/plain"}
    status, _, body = dev.http.call("PUT", "/v1/agent/service/register", {"Name": "planted", "Port": 1}, foreign)
    expect(status == 403 and b"Origin" in body, f"a foreign page's write gave {status} {body!r}")
    expect("planted" not in dev.http.json("/v1/agent/services"), "a foreign page's write took effect")
    return body.decode().strip()


def metric(dev, name):
    text = dev.http.call("GET", "/metrics")[2].decode()
    return float(re.search(rf"^{name} (\S+)$", text, re.M).group(1))


def a_client_in_a_loop_is_slowed_and_reads_its_writes(dev):
    dev.http.put("/v1/agent/check/register", {"Name": "loop", "TTL": "1h"})
    for count in range(1000):
        status = ("passing", "warning")[count % 2]
        dev.http.put("/v1/agent/check/update/loop", {"Status": status})
        listed = [row["CheckID"] for row in dev.http.json(f"/v1/health/state/{status}")]
        expect("loop" in listed, f"update {count} is not in the catalog")
        if metric(dev, "meshd_agent_sync_delays_total") >= 2:
            dev.http.put("/v1/agent/check/deregister/loop")
            return f"delayed after {count - 1} updates"
    raise Failed("no update was delayed")


def clients_that_read_nothing_are_bounded(dev):
    """Each asks for nearly 16 MiB of keys and takes none of it. They stay until the daemon has ended."""
    for number in range(31):
        dev.http.put(f"/v1/kv/large/{number}", b"x" * (510 * 1024))
    host, port = dev.http_address.rsplit(":", 1)
    dev.silent, answers = [], []
    while len(answers) < 10 and b"429" not in answers:
        client = socket.create_connection((host, int(port)), timeout=20)
        client.sendall(b"GET /v1/kv/large?recurse HTTP/1.1\r\nHost: localhost\r\n\r\n")
        answers.append(client.recv(12)[9:])
        dev.silent.append(client)
    expect(answers[0] == b"200" and answers[-1] == b"429", f"clients that read nothing got {answers}")
    held = metric(dev, "meshd_http_held_bytes") / 2**20
    expect(held < 128, f"{held:.0f} MiB are held for clients that read nothing")
    expect(dev.http.json("/v1/status/leader") != "", "others are not served")
    return f"{len(answers) - 1} got an answer, the next one 429; {held:.0f} MiB held; others are served"


def ctl(dev, *arguments, status=0):
    code, out, err = run([meshctl, *arguments, "--address", dev.http_address], check=False)
    expect(code == status, f"meshctl {' '.join(arguments)} ended with {code}, not {status}: {err or out}")
    return out if status == 0 else err


def meshctl_verbs(dev):
    expect("web" in ctl(dev, "services", "list"), "services list shows no web")
    rows = json.loads(ctl(dev, "services", "list", "--json"))
    expect(any(row["Name"] == "web" for row in rows), f"services list --json gave {rows}")
    ctl(dev, "kv", "put", "a/b", "1")
    expect(ctl(dev, "kv", "get", "a/b").strip() == "1", "kv get")
    expect("did you mean 'list'" in ctl(dev, "services", "lits", status=2), "a mistyped verb gets no near miss")
    expect("did you mean '--json'" in ctl(dev, "nodes", "--jsn", status=2), "a mistyped flag gets no near miss")
    expect("no key 'nothing/here'" in ctl(dev, "kv", "get", "nothing/here", status=3), "a key that is not there is not named")
    expect("services show" in ctl(dev, "services", "--help"), "a noun's help does not show its verbs")
    expect("no mesh" in ctl(dev, "leave", status=1), "an agent in no mesh left one")
    expect("web" in ctl(dev, "services", "list"), "a refused leave took web out of the catalog")
    code, _, _ = run([meshctl, "nodes", "--address", "127.0.0.1:1"], check=False)
    expect(code == 5, f"an agent that is not there gives exit status {code}, not 5")
    return "services, kv, near misses, exit status 2, 3 and 5"


def exit_statuses(dev):
    """0, 2 to 6, each from a real cause; 1 below, by an agent that answers 500."""
    expect(run([meshctl, "version"])[0] == 0, "version")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        started = time.monotonic()
        status, _, err = run([meshctl, "nodes", "--timeout", "300ms", "--address", address], check=False)
        expect(status == 6 and time.monotonic() - started < 5, f"an agent that does not answer gave {status}: {err}")
    cases = [
        (2, ["nodes", "--timeout", "soon"]),
        (2, ["kv", "put"]),
        (2, ["intentions", "allow", "web"]),
        (3, ["services", "show", "nobody"]),
        (3, ["intentions", "show", "web", "db"]),
    ]
    for want, words in cases:
        ctl(dev, *words, status=want)
    ctl(dev, "intentions", "deny", "web", "db")
    ctl(dev, "intentions", "check", "web", "db", status=4)
    ctl(dev, "intentions", "delete", "web", "db")
    expect(run([meshctl, "doctor", "--address", "unix:/nowhere/agent.sock"], check=False)[0] == 5, "doctor without an agent")
    return "0, 2 to 6"


def doctor(dev):
    found = json.loads(ctl(dev, "doctor", "--json"))
    checks = {finding["Check"] for finding in found["Findings"]}
    expect({"ports", "servers"} <= checks, f"doctor looked at {checks}")
    expect(all(finding["Level"] == "ok" or finding["Fix"] for finding in found["Findings"]), f"a finding without a fix: {found}")
    return f"{len(found['Findings'])} findings on {found['Node']}"


def ctl_refused(headers, text):
    """Exit status and words of meshctl when an agent answers 500."""
    with socket.create_server(("127.0.0.1", 0)) as agent:
        def answer():
            connection, _ = agent.accept()
            with connection:
                connection.recv(65536)
                connection.sendall(b"HTTP/1.1 500 No\r\n%sContent-Length: %d\r\n\r\n%s" % (headers, len(text), text))
        thread = threading.Thread(target=answer)
        thread.start()
        status, _, err = run([meshctl, "nodes", "--address", f"127.0.0.1:{agent.getsockname()[1]}"], check=False)
        thread.join()
    return status, err


def meshctl_shows_no_control_characters_of_an_agent(_):
    status, err = ctl_refused(b"", b"\x1b[31mred")
    expect(status == 1, f"an agent's 500 gave exit status {status}")
    expect("?[31mred" in err and "\x1b" not in err, f"it shows {err!r}")
    return err.strip()


def meshctl_tells_missing_servers_by_its_exit_status(_):
    for kind, want in ((b"unavailable", 5), (b"timeout", 6), (b"precondition", 1)):
        status, err = ctl_refused(b"X-Mesh-Error: %s\r\n" % kind, b"there is no leader")
        expect(status == want and "there is no leader" in err, f"{kind} gave exit status {status}: {err}")
    return "no leader: 5, no answer of the servers in time: 6"


def second_daemon_is_told_who_has_the_port(dev):
    port = dev.http_address.rsplit(":", 1)[1]
    done = run_process([meshd, "dev", "--http-port", port, "--dns-port", "0"], capture_output=True, text=True,
                       timeout=10)
    expect(done.returncode != 0, "a second daemon on the same port started")
    expect(port in done.stderr and str(dev.pid) in done.stderr, f"the message does not say by whom: {done.stderr!r}")
    return done.stderr.strip().split("\n")[-1][:120]


def dev_listens_on_loopback_only(_):
    for flags, variables in ((["--client", "0.0.0.0"], {}), ([], {"MESHD_CLIENT": "192.0.2.1"})):
        done = run_process([meshd, "dev", "--http-port", "0", "--dns-port", "0", *flags], capture_output=True,
                           text=True, timeout=10, env={**os.environ, **variables})
        expect(done.returncode == 2, f"{flags} {variables} ended with {done.returncode}, not 2")
        expect("not a loopback address" in done.stderr, f"the message does not say why: {done.stderr!r}")
    return "other addresses are refused, by flag and by environment"


def deregister(dev):
    dev.http.put("/v1/agent/service/deregister/web")
    expect(dev.dig_status("web.service.mesh") == "NXDOMAIN", "a deregistered service still has a name")
    return "web.service.mesh is NXDOMAIN"


def ends_without_a_trace(dev):
    data = dev.data_dir
    expect(os.path.isdir(data), f"{data} is not there while the daemon runs")
    status = dev.stop()
    expect(status == 0, f"ended with {status}")
    expect(not os.path.exists(data), f"{data} is still there")
    return f"exit status 0, {data} is gone"


def ends_at_any_signal_without_a_trace(folder):
    data = os.path.join(folder, "data")
    os.mkdir(data)
    environment = dict(os.environ, TMPDIR=data)
    for number, ready in ((signal.SIGHUP, True), (signal.SIGTERM, False)):
        dev = DevDaemon(meshd, os.path.join(folder, "signals.log"), env=environment) if ready else Daemon(
            [meshd, "dev", "--http-port", "0", "--dns-port", "0"], os.path.join(folder, "signals.log"), env=environment)
        wait_until("the data folder", lambda: os.listdir(data))  # so early a signal finds the start unfinished
        status = dev.stop(number)
        expect(status == 0, f"{number.name} gives exit status {status}")
        expect(not os.listdir(data), f"{number.name} leaves {os.listdir(data)}")
    return "SIGHUP, and SIGTERM while it starts"


def main():
    steps = Steps()
    with tempfile.TemporaryDirectory() as folder:
        try:
            dev = DevDaemon(meshd, os.path.join(folder, "meshd.log"))
        except Failed as failure:
            steps.step("meshd dev starts", lambda: expect(False, str(failure)))
            steps.finish()
        steps.daemons.append(dev)
        for test in (register_and_resolve, mesh_address, catalog_and_health, failing_check_leaves_dns, maintenance_is_seen_in_dns,
                     blocking_query_wakes, key_values, sessions_and_locks, a_program_runs_under_a_lock, wrong_requests, meshctl_verbs, exit_statuses, doctor,
                     meshctl_shows_no_control_characters_of_an_agent, meshctl_tells_missing_servers_by_its_exit_status,
                     second_daemon_is_told_who_has_the_port, dev_listens_on_loopback_only, deregister,
                     a_page_of_another_site_writes_nothing, a_client_in_a_loop_is_slowed_and_reads_its_writes, clients_that_read_nothing_are_bounded):
            steps.step(test.__name__.replace("_", " "), lambda test=test: test(dev))
        steps.daemons.clear()
        steps.step("ends without a trace", lambda: ends_without_a_trace(dev))
        steps.step("ends at any signal without a trace", lambda: ends_at_any_signal_without_a_trace(folder))
    steps.finish()


main()
