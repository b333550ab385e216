"""The configuration and the data directory."""

import os
import signal
from pathlib import Path

from faults.lab import CACHE, PATIENCE, case, printed
from harness import expect


def correct_file(lab, broken, cause, corrected):
    lab.b.add_service_file("extra", broken)
    fix = lab.doctor(lab.b, "configuration", f"the next start would fail: .*{cause}")
    lab.b.add_service_file("extra", corrected)
    lab.run_fix(lab.b, fix, "meshctl reload")


@case("files")
def misspelled_key(lab):
    correct_file(lab, "log: {levl: info}", "extra.yaml:1:7.*level", "log: {level: info}")


@case("files")
def invalid_yaml(lab):
    correct_file(lab, "log: {level: info", "extra.yaml:1", "log: {level: info}")


@case("files")
def malformed_token_setting(lab):
    correct_file(lab, "tokens: hunter2", "extra.yaml:1", "tokens: {}")
    expect("hunter2" not in lab.diagnosis, "the finding shows the secret")


@case("files")
def bind_address_of_another_host(lab):
    correct_file(lab, "bind: 10.77.0.99", "bind: 10.77.0.99 is not an address of this host", "{}")


@case("files")
def new_port_is_in_use(lab):
    correct_file(lab, "ports: {http: 6379}", "ports.http: port 6379 is in use by redis-server", "{}")


@case("files")
def https_files_missing(lab):
    path = lab.b.host.path("api.pem")
    correct_file(lab, f"ports: {{https: 8501}}\nhttps: {{certificate: {path}, key: {path}}}", "api.pem", "{}")


@case("files")
def edited_but_not_reloaded(lab):
    lab.define(lab.b, f"{CACHE}, tags: [new]", reload=False)
    lab.run_fix(lab.b, lab.doctor(lab.b, "configuration", "since the last reload"), "meshctl reload")


@case("files")
def edited_but_not_restarted(lab):
    lab.b.add_service_file("extra", "ports: {http: 8599}")
    lab.b.ctl("reload")
    lab.run_fix(lab.b, lab.doctor(lab.b, "configuration", "need a restart: ports.http"), "systemctl")


@case("files")
def key_readable_by_others(lab):
    os.chmod(lab.b.host.path("data", "gossip.key"), 0o644)
    lab.run_fix(lab.b, lab.doctor(lab.b, "identity", "gossip.key is readable by other users"), "chmod")


@case("files")
def key_deleted(lab):
    backup = Path(lab.b.host.path("data", "node.key")).rename(lab.b.host.path("backup"))
    printed("restore it", lab.doctor(lab.b, "identity", "the next start would fail"))
    backup.rename(*printed(r"(\S+) is missing", lab.diagnosis))


@case("files")
def data_directory_writable_by_all(lab):
    os.chmod(lab.b.host.path("data"), 0o777)
    lab.run_fix(lab.b, lab.doctor(lab.b, "data", "writable by all users"), "chmod")


@case("files")
def key_permissions_prevent_the_start(lab):
    lab.b.daemon.stop(signal.SIGTERM, PATIENCE)
    os.chmod(lab.b.host.path("data", "node.key"), 0o640)
    fix = lab.doctor(lab.b, "agent", "node.key is accessible to other users")
    lab.run_fix(lab.b, fix, "chmod")
    lab.run_fix(lab.b, fix, "systemctl")


@case("files")
def port_conflict_prevents_the_start(lab):
    lab.b.daemon.stop(signal.SIGTERM, PATIENCE)
    lab.start_http(8600)
    start = lab.doctor(lab.b, "agent", "this host")
    lab.stop_named_process(lab.b, lab.doctor(lab.b, "ports", "ports.dns.*in use by python"))
    lab.run_fix(lab.b, start, "systemctl")
