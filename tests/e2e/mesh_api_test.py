#!/usr/bin/env python3
"""The mesh-wide API on two servers and an agent: summaries, traffic, previews, relays and sign-in.

    mesh_api_test.py BUILD-FOLDER
"""

import itertools
import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from echo_clients import connects, eventually, rejected
from harness import expect
from mesh import ECHO, MeshHost, run_steps

WEB_USER = 4001
NARROW_RULES = """service "api" { policy = "write" intentions = "write" }
key_prefix "api/" { policy = "write" }"""
ROUTES = """services:
  - name: api
    subsets: {v1: 'Service.Port == 8001', v2: 'Service.Port == 1'}
    split: {v1.api: 90, v2.api: 10}
"""
UI_SETTINGS = "ui: {hosts: ['mesh.example.com:8443'], dashboard_url: 'https://grafana.test/{{Service.Name}}'}"


def request(host, path, body=None, method=None, token=None, status=200, **headers):
    """Returns the JSON or the error text. A relative path is under /v1/mesh/."""
    if token:
        headers["X-Consul-Token"] = token
    path = path if path.startswith("/") else f"/v1/mesh/{path}"
    got, fields, text = host.http.call(method or ("GET" if body is None else "POST"), path, body, headers, 40)
    expect(got == status, f"{path}: {got} instead of {status}: {text}")
    expect(fields.get("x-content-type-options") == "nosniff", f"{path}: {fields}")
    return json.loads(text) if status == 200 else text.decode()


def intention(source, destination, action="allow"):
    return {"SourceName": source, "DestinationName": destination, "Action": action}


def by_pair(rows):
    return {(row["Source"], row["Destination"]): row for row in rows}


class MeshApi:
    def __init__(self, network, programs):
        self.a, self.b, self.c = self.hosts = [MeshHost(host, programs) for host in network.hosts]

    def steps(self):
        return [self.start, self.summary_and_changes, self.preview_intentions, self.preview_entries,
                self.history, self.other_nodes, self.sign_in, self.traffic, self.narrow_token,
                self.summary_omits_hidden_nodes, self.clear_description, self.conditional_writes,
                self.concurrent_queries, self.remote_tap, self.service_owner, self.slow_tap_reader,
                self.opt_in_and_out, self.servers_down]

    def token(self, name, rules):
        request(self.a, "/v1/acl/policy", {"Name": name, "Rules": rules}, "PUT")
        token = request(self.a, "/v1/acl/token", {"Policies": [{"Name": name}]}, "PUT")
        for host in self.hosts:
            request(host, "rights", token=token["SecretID"])
        return token["SecretID"], token["AccessorID"]

    def save(self, preview, token=None):
        results = [request(self.a, change["Path"], change["Body"].encode(), change["Method"], token)
                   for change in preview["Changes"]]
        self.a.ctl("rollout", "--wait")
        return results

    def call_api(self, user=WEB_USER):
        return self.a.curl("http://api.mesh/", check=False, user=user)[0] == 0

    def start(self):
        self.a.add_service_file("web", f"services: [{{name: web, process: {{user: '{WEB_USER}'}}}}]")
        self.a.add_service_file("ui", UI_SETTINGS)
        self.b.add_service_file("ui", "ui: {enabled: false}\n"
                                      "http_config: {block_endpoints: [/v1/mesh/tax, /v1/agent/maintenance]}")
        self.c.add_service_file("all", "services: [{name: api, port: 8001, protocol: http},"
                                       " {name: vault, port: 5432}]")
        self.c.host.start(["python3", "-m", "http.server", "8001", "-d", self.c.conf_dir], "api")
        self.c.host.start(["python3", "-c", ECHO, "127.0.0.1", "5432"], "vault")
        self.a.be_first()
        self.c.enter(self.a)
        self.b.join(self.a.ctl("token", "join", "--server").strip())
        self.b.start_steer()
        self.b.start_daemon("server")
        eventually("three nodes", lambda: len(request(self.a, "summary")["Nodes"]) == 3)
        self.a.ctl("intentions", "allow", "web", "api")
        eventually("web reaches api", self.call_api)
        for _ in range(3):
            expect(not self.call_api(None), "a host process reached api")
            expect(not connects(self.a, "vault", 5432, WEB_USER), "web reached vault")
        return "one allowed pair and two denied pairs"

    def summary_and_changes(self):
        before = request(self.a, "changes")
        with ThreadPoolExecutor() as pool:
            poll = pool.submit(request, self.a, f"changes?hash={before['Hash']}")
            checks = [{"CheckID": name, "TTL": "1h"} for name in ("one", "two")]
            self.c.http.put("/v1/agent/service/register",
                            {"ID": "vault-2", "Name": "vault", "Port": 5432, "Checks": checks})
            expect(poll.result()["Tables"] != before["Tables"], "the poll returned without a change")
        eventually("two failing checks", lambda: request(self.c, "summary")["FailingTotal"] == 2)
        summary = request(self.c, "summary")
        worst = summary["Services"][0]
        counts = [worst[key] for key in ("Name", "Instances", "Passing", "Critical")]
        expect(counts == ["vault", 2, 1, 1] and not summary["Stale"], summary)
        expect(summary["Nodes"][0]["Name"] == self.c.name and summary["Nodes"][0]["Instances"] == 3, summary)
        eventually("meshctl agrees",
                   lambda: self.a.ctl_json("summary")["Services"] == request(self.c, "summary")["Services"])
        eventually("traffic is known", lambda: request(self.c, "summary")["TrafficKnown"])
        request(self.c, "problems?wait=soon", status=400)
        request(self.a, "summary?only=pods", status=400)
        return "two failing checks count as one failing instance"

    def preview_intentions(self):
        eventually("flows", lambda: len(by_pair(request(self.a, "flows")["Flows"])) == 3)
        suggested = request(self.a, "suggest")
        expect(suggested["Intentions"] == self.a.ctl_json("intentions", "suggest") != [], suggested)
        allow = request(self.a, "preview", {"Intentions": [intention("web", "vault")]})
        expect([row["Result"] for row in allow["Flows"]] == ["newly allowed"], allow)
        expect(self.save(allow) == [True] and self.save(allow) == [False], "cas=0 must only create")
        eventually("web reaches vault", lambda: connects(self.a, "vault", 5432, WEB_USER))
        delete = request(self.a, "preview", {"DeleteIntentions": [intention("web", "api")]})
        expect([row["Result"] for row in delete["Flows"]] == ["denied"], delete)
        edit = {"Intentions": [{**intention("web", "api"), "Description": "edited"}]}
        expect(self.save(request(self.a, "preview", edit)) == [True], "the edit failed")
        expect(self.save(delete) == [False], "an outdated delete succeeded")
        text = request(self.a, "config/service-intentions/vault")["Text"]
        renamed = request(self.a, "preview", {"Text": text.replace("web", "shop"), "Prune": "vault"})
        expect([change["Change"] for change in renamed["Changes"]] == ["new", "deleted"], renamed)
        expect(self.save(renamed) == [True, True], renamed)
        opened = request(self.c, "preview", {"DefaultAction": "allow"})
        expect(len(opened["Flows"]) == 2 and "lacks permission" in opened["Changes"][0]["Denied"], opened)
        expect(request(self.a, "preview", {"Intentions": [intention("we*", "api")]})["Errors"], "no error")
        request(self.a, "preview", {}, status=400)
        return allow["Changes"][0]["Effects"][0]

    def preview_entries(self):
        invalid = request(self.a, "preview", {"Text": "kind: service-splitter\nname: api\nsplitz: [1]\n"})
        expect([error["Line"] for error in invalid["Errors"]] == [3] and not invalid["Changes"], invalid)
        path = Path(self.a.host.path("routes.yaml"))
        path.write_text(ROUTES)
        preview = request(self.a, "preview", {"Text": ROUTES})
        plans = [[(change["Change"], change["Lines"], change["Effects"]) for change in changes]
                 for changes in (preview["Changes"], self.a.ctl_json("apply", "-f", str(path), "--diff"))]
        expect(plans[0] == plans[1], plans)
        expect(self.save(preview) == [True, True], preview)
        entries = request(self.a, "config")
        expect(len(entries) == 4, entries)
        for entry in entries:
            text = request(self.a, f"config/{entry['Kind']}/{entry['Name']}")["Text"]
            again = request(self.a, "preview", {"Text": text})
            expect([change["Change"] for change in again["Changes"]] == ["same"], f"{text}{again}")
        return "the plan matches meshctl's, and YAML round-trips"

    def history(self):
        entries = request(self.a, "history?undoable")["Entries"]
        expect(all(entry["Undoable"] for entry in entries), entries)
        expect(["+ Description: edited"] in [entry["Lines"] for entry in entries], entries)
        request(self.a, f"history/rollback?change={entries[-1]['Index']}&undo&reason=test", {})
        return request(self.a, "config/service-splitter/api", status=404)

    def other_nodes(self):
        # Each server holds its own agent's stream, so these paths cross one and two servers.
        for origin, target in ((self.a, self.b), (self.b, self.a), (self.a, self.c), (self.b, self.c)):
            path = f"/v1/mesh/explain?source=web&destination=api&method=GET&path=/a%2Bb&node={target.name}"
            eventually(f"{origin.name} relays to {target.name}",
                       lambda: origin.http.call("GET", path)[::2] == (200, target.http.call("GET", path)[2]))
        expect(self.c.host.path("") in self.a.ctl("doctor", "--node", self.c.name, check=False), "wrong host")
        tax = self.b.ctl_json("tax", "--node", self.a.name)
        expect(("web", "api") in by_pair(tax["Pairs"]), tax)
        expect(self.a.ctl_json("top", "--node", self.b.name, "--for", "100ms") == [], "an idle host is busy")
        token, _ = self.token("one-agent", f'agent "{self.b.name}" {{ policy = "read" }}')
        request(self.c, f"connections?node={self.b.name}", token=token)
        request(self.c, f"connections?node={self.a.name}", token=token, status=403)
        request(self.c, f"tap?node={self.b.name}", token=token, status=403)
        expect("blocked" in request(self.a, f"tax?node={self.b.name}", status=403), "http_config is ignored")
        denial = request(self.a, f"drain?node={self.b.name}&force", method="POST", status=403)
        expect("blocked" in denial, f"a drain bypasses the blocked maintenance endpoint: {denial}")
        request(self.a, "doctor?node=nowhere", status=404)
        request(self.a, f"explain?node={self.c.name}", status=400)
        request(self.c, f"tap?node={self.a.name}", status=403)  # root on an agent is not root elsewhere
        return rejected(self.c, "connections", "--node", self.a.name).strip()

    def sign_in(self):
        url, code = self.a.ctl("ui").strip().split("#code=")
        expect(url == "http://127.0.0.1:8500/ui/", url)
        session = request(self.a, "ui/session", {"Code": code})["Token"]
        request(self.a, "ui/session", {"Code": code}, status=403)
        request(self.a, "/v1/kv/vault/key", b"x", "PUT", session, Origin="https://mesh.example.com:8443")
        request(self.a, "/v1/kv/vault/key", b"x", "PUT", session, 403, Origin="https://mesh.example.com")
        request(self.a, "ui/codes", {}, token=session, status=403)
        request(self.c, "rights", token=session, status=403)
        request(self.a, "ui/session", method="DELETE", token=session)
        request(self.a, "rights", token=session, status=403)
        expect(request(self.a, "ui/codes", {}, token="anonymous")["Code"] == "", "an anonymous code")

        token, accessor = self.token("parent", NARROW_RULES)
        session = request(self.a, "ui/session", request(self.a, "ui/codes", {}, token=token))["Token"]
        own = request(self.a, "/v1/acl/token/self", token=session)
        expect(own["AccessorID"] == accessor and token not in json.dumps(own), own)
        request(self.a, "/v1/kv/vault/key", token=session, status=403)
        request(self.a, f"/v1/acl/token/{accessor}", method="DELETE")
        request(self.a, "rights", token=session, status=403)

        for name, expected in (("mesh.example.com", "grafana.test"), ("other.example.com", "ui.hosts")):
            output = self.a.curl("http://127.0.0.1:8500/v1/mesh/ui", "-H", f"Host: {name}", check=False)[1]
            expect(expected in output, output)
        request(self.b, "/ui/", status=404)
        expect("ui.enabled" in rejected(self.b, "ui"), "the disabled UI issued a code")
        return "a code works once, and a session ends with its creator's token"

    def traffic(self):
        def denials():
            history = request(self.c, "traffic/history")
            seconds = history["StepSeconds"] * len(history["Series"])
            return {pair: round(row["Denied"] * seconds) for pair, row in by_pair(history["Pairs"]).items()}
        host_pair = (f"node/{self.a.name}", "api")
        eventually("both agents report", lambda: min(denials().get(pair, 0)
                                                     for pair in (host_pair, ("web", "vault"))) >= 3)
        expect(denials()[host_pair] == 3, denials())
        row = by_pair(self.c.ctl_json("top", "--all", "--for", "1h"))["web", "api"]
        expect(row["Requests"] > 0 and row["Received"] > 0 and 0 < row["Median"] <= row["P99"], row)
        metrics = self.b.http.call("GET", "/metrics")[2]
        expect(b"\nmeshd_traffic_reports_total 0\n" in metrics, "a host without traffic sent a report")
        request(self.a, "traffic/history?since=25h", status=400)
        return "each denial counts once, and the idle host sent nothing"

    def narrow_token(self):
        token, _ = self.token("narrow", NARROW_RULES)
        seen = {path: request(self.c, path, token=token)
                for path in ("summary", "problems", "traffic/history", "changes", "config", "rights")}
        request(self.c, "api-usage", token=token, status=403)
        seen["preview"] = request(self.a, "preview", {"Intentions": [intention("shop", "api")]}, token=token)
        for name in ("web", "vault", *(host.name for host in self.hosts)):
            expect(name not in json.dumps(seen), f"{name} is visible in {seen}")
        expect([row["Name"] for row in seen["summary"]["Services"]] == ["api"], seen)
        expect(list(by_pair(seen["traffic/history"]["Pairs"])) == [("(hidden)", "api")], seen)
        expect(not request(self.c, "traffic/history?source=web", token=token)["Pairs"], "a filter leaks")
        expect(seen["rights"]["KeyPrefixes"] == ["api/"] and seen["preview"]["FlowsError"], seen)
        expect(self.save(seen["preview"], token) == [True], "cannot write its own intention")
        request(self.c, "/v1/kv/api/key", b"x", "PUT", token)
        expect(request(self.c, "/v1/kv/api/?keys", token=token) == ["api/key"], "cannot list its own keys")
        for path in ("suggest", "config/service-intentions/vault", f"doctor?node={self.a.name}"):
            request(self.c, path, token=token, status=403)
        for body in ({"DeleteIntentions": [intention("shop", "vault")]}, {"Prune": "vault"},
                     {"Text": "kind: service-defaults\nname: vault"}):
            request(self.c, "preview", body, token=token, status=403)
        checks = request(self.c, "rights?check=key:write:api/x&check=intention:write:vault", token=token)
        expect([check["Allowed"] for check in checks["Checks"]] == [True, False], checks)
        request(self.c, "rights?check=key", status=400)
        return checks["Checks"][1]["Reason"]

    def summary_omits_hidden_nodes(self):
        self.a.http.put("/v1/catalog/register", {
            "Node": "spare", "Address": "127.0.0.1", "Service": {"Service": "vault", "Port": 5432}})
        for node, expected in (("spare", ["passing", 1, 1, 0]), (self.c.name, ["critical", 2, 1, 1]),
                               ("absent", [None, 0, 0, 0])):
            token, _ = self.token(node, f'service "vault" {{ policy = "read" }}\n'
                                        f'node "{node}" {{ policy = "read" }}')
            for path in ("summary", "summary?only=services"):
                row, = request(self.c, path, token=token)["Services"]
                counts = [row.get(key) for key in ("CheckStatus", "Instances", "Passing", "Critical")]
                expect(counts == expected, row)
        # The denied calls to vault make it critical once the leader has counted them.
        self.a.http.put("/v1/catalog/register", {
            "Node": "spare", "Address": "127.0.0.1", "Service": {"Service": "idle", "Port": 5433}})
        token, _ = self.token("idle", 'service "idle" { policy = "read" }')
        secret = Path(self.c.host.path("secret"))
        secret.write_text(token)
        table = self.c.ctl("summary", "--secret-file", str(secret))
        expect(table.split()[-6:] == ["idle", "unknown", "0", "0", "0", "0"], table)
        return "only instances on readable nodes count"

    def clear_description(self):
        path = "/v1/connect/intentions/exact?source=web&destination=notes"
        text = "kind: service-intentions\nname: notes\nsources: [{name: web, action: allow}]"
        for draft, expected in (({"Intentions": [intention("web", "notes")]}, ""),
                                ({"Text": text, "Prune": "notes"}, ""), ({"Text": text}, "old")):
            request(self.a, path, {"Action": "allow", "Description": "old"}, "PUT")
            request(self.a, path)  # waits for the agent's replica
            change, = request(self.a, "preview", draft)["Changes"]
            expect(json.loads(change["Body"]).get("Description", "") == expected, change)
        return "a complete rule clears it, and a file for meshctl apply keeps it"

    def conditional_writes(self):
        def undo(change, cas):
            return request(self.a, f"history/rollback?change={change}&undo&reason=test&cas={cas}", {})

        def check_undo(path, write_path, body):
            created = request(self.a, path)["ModifyIndex"]
            request(self.a, write_path, body, "PUT")
            stored = request(self.a, path)
            changed = stored["ModifyIndex"]
            expect([undo(created, created), undo(changed, created), undo(changed, 0)] == [False] * 3, path)
            expect(request(self.a, path) == stored, f"an outdated undo changed {path}")
            deleted = undo(created, undo(changed, changed)["Index"])["Index"]
            request(self.a, path, status=404)
            expect(undo(deleted, 0)["Index"] == request(self.a, path)["ModifyIndex"], path)

        path = "/v1/connect/intentions/exact?source=web&destination=cas"
        request(self.a, path, {"Action": "allow"}, "PUT")
        check_undo(path, path, {"Action": "deny"})
        entry = {"Kind": "service-defaults", "Name": "cas"}
        request(self.a, "/v1/config", entry, "PUT")
        check_undo("/v1/config/service-defaults/cas", "/v1/config", {**entry, "Protocol": "http"})
        for kind, body in (("policy", {"Name": "cas"}), ("role", {"Name": "cas"}), ("token", {})):
            new = request(self.a, f"/v1/acl/{kind}", body, "PUT")
            path = f"/v1/acl/{kind}/{new.get('AccessorID') or new['ID']}"
            if kind != "token":
                check_undo(path, path, {**body, "Description": "edited"})
            once = f"{path}?cas={request(self.a, path)['ModifyIndex']}"
            stored = request(self.a, once, {**body, "Description": "first"}, "PUT")
            expect(request(self.a, once, body, "PUT") is False, f"an outdated {kind} was saved")
            expect(request(self.a, once, method="DELETE") is False, f"a changed {kind} was deleted")
            request(self.a, f"{path}?cas=", method="DELETE", status=400)
            expect(request(self.a, path) == stored, f"the {kind} changed")
            expect(request(self.a, f"{path}?cas={stored['ModifyIndex']}", method="DELETE") is True, kind)
        return "an outdated undo, ACL edit or ACL deletion changes nothing"

    def concurrent_queries(self):
        fields = {"summary": "Failing", "traffic/history": "Series", "suggest": "Notes",
                  f"connections?node={self.c.name}": "Connections"}
        paths = list(fields) * 50
        with ThreadPoolExecutor(12) as pool:
            for path, response in zip(paths, pool.map(lambda path: request(self.b, path), paths)):
                expect(fields[path] in response, f"{path}: {response}")
        return f"{len(paths)} overlapping requests from one client"

    def remote_tap(self):
        with ThreadPoolExecutor() as pool:
            tap = pool.submit(self.b.ctl, "tap", "--node", self.c.name, "--to", "api", "--limit", "3")
            eventually("the tap finishes", lambda: self.call_api() and tap.done())
        expect(tap.result().count("web -> api  GET /  200") == 3, tap.result())
        with ThreadPoolExecutor() as pool:
            tap = pool.submit(self.b.ctl, "tap", "--hosts", "api", "--to", "api", "--limit", "3")
            eventually("the merged tap finishes", lambda: self.call_api() and tap.done())
        expect(tap.result().count(f"node={self.c.name} instance=api") == 3, tap.result())
        return "three requests, relayed from another node"

    def service_owner(self):
        secret, _ = self.token("owner", NARROW_RULES + ' node_prefix "" { policy = "read" }')
        file = Path(self.b.conf_dir) / "owner.token"
        file.touch(0o600)
        file.write_text(secret)
        owner = ("--secret-file", str(file))
        for where in (("--node", self.c.name), ("--hosts", "api")):
            with ThreadPoolExecutor() as pool:
                tap = pool.submit(self.b.ctl, "tap", *where, "--limit", "1", *owner)
                eventually("the tap finishes", lambda: self.call_api() and tap.done())
            expect("(hidden) -> api  GET /  200" in tap.result(), tap.result())
        for command in ("flows", "history"):
            shown = self.b.ctl(command, *owner)
            expect("api" in shown and "vault" not in shown, shown)
        status, _, denied = self.b.host.run([self.b.programs.meshctl, "intentions", "suggest", "--service",
                                             "api", *owner, "--address", self.b.socket], check=False)
        expect(status == 4 and "callers that ACLs hide" in denied, denied)
        previews = [self.b.ctl("intentions", "default", action, "--dry-run", *owner)
                    for action in ("allow", "deny")]
        expect("ACLs hide were not checked" in "".join(previews), previews)
        return "taps, flows and history of one service"

    def slow_tap_reader(self):
        connection = self.b.http.connection(30)
        connection.request("GET", "/v1/mesh/tap?hosts=api&destination=api&headers&for=1m")
        stream = connection.getresponse()

        def read_up_to(path):
            """Returns the events before the first request for `path`, and how many of those were sent."""
            sent = []
            with ThreadPoolExecutor() as pool:
                events = pool.submit(list, itertools.takewhile(lambda event: event.get("Path") != path,
                                                               map(json.loads, stream)))
                eventually(f"the tap shows {path}", lambda: sent.append(
                    self.a.curl(f"http://api.mesh{path}", check=False, user=WEB_USER)) or events.done())
            return events.result(), len(sent)

        read_up_to("/first")
        headers = [f"-HX-Filler-{number}: {'x' * 480}" for number in range(28)]
        self.a.curl("http://api.mesh/?[1-150]", "--rate", "75/s", *headers, user=WEB_USER)
        time.sleep(5)  # a relayed tap expires if nothing polls it for this long
        events, last_requests = read_up_to("/last")
        connection.close()
        expect(not any("Error" in event for event in events), events[-1:])
        shown = sum(event["Path"] == "/" for event in events)
        lost = sum(event.get("Lost", 0) for event in events)
        expect(shown < 150 and 150 <= shown + lost < 150 + last_requests, f"{shown} shown, {lost} lost")
        return f"{shown} events were queued and {lost} reported as dropped"

    def opt_in_and_out(self):
        def restart(settings, status):
            self.c.add_service_file("remote", settings)
            self.c.daemon.stop(signal.SIGTERM, 40)
            self.c.start_daemon("agent")
            path = f"/v1/mesh/connections?node={self.c.name}"
            eventually(f"{status} with {settings}", lambda: self.a.http.call("GET", path)[0] == status)
            request(self.c, path)  # local requests are not affected
        restart("http_config: {remote_diagnostics: false}", 403)
        Path(self.c.host.path("data", "remote-diagnostics")).unlink()  # as on a host upgraded from 0.1.0
        restart("{}", 403)
        error = rejected(self.a, "connections", "--node", self.c.name)
        expect("remote_diagnostics: true" in error, error)
        restart("http_config: {remote_diagnostics: true}", 200)
        return error.strip()

    def servers_down(self):
        self.b.daemon.stop(signal.SIGTERM, 40)
        expect("cannot reach" in request(self.a, f"doctor?node={self.b.name}", status=500), "no reason given")
        self.a.daemon.stop(signal.SIGTERM, 40)
        eventually("the agent disconnects", lambda: not request(self.c, "changes")["Connected"])
        eventually("the data ages", lambda: request(self.c, "summary")["AgeSeconds"] > 0)
        summary = request(self.c, "summary")
        expect(summary["Stale"] and "api" in [row["Name"] for row in summary["Services"]], summary)
        outage = request(self.c, "problems")
        rules = [problem["Rule"] for problem in outage["Problems"]]
        expect(outage["Stale"] and rules == ["no-server"], outage)
        unchanged = request(self.c, f"problems?hash={outage['Hash']}&wait=1500ms")
        expect(unchanged["Hash"] == outage["Hash"] and unchanged["Problems"], unchanged)
        expect(not summary["TrafficKnown"], summary)
        expect(request(self.c, "preview", {"Text": ROUTES})["FlowsError"], "flows without servers")
        return summary["StaleReason"]


if __name__ == "__main__":
    run_steps("meshapi", 3, MeshApi)
