#!/usr/bin/env python3
"""Runs the one-host quickstart, the examples, the entries of the reference and the hints of `meshd dev`.

Each step has its own network, processes and /run. Root is needed only to create those namespaces.
nspawn_quickstart_test.py runs the two-host quickstart.
Argument: the tar archive of a release, or a build folder, whose programs are packed in the same layout.
"""

import json
import os
import pathlib
import re
import shlex
import shutil
import sys
import tarfile
import tempfile

from harness import PYTHON, Steps, as_user, expect, run
from mesh import Programs
from program_copies import bundled_libraries
from transcript import QUICKSTART, ROOT, Command, Shell, read_commands

RELEASE = "meshd-0-1-linux-any"
EXAMPLES = "usr/share/doc/meshd/examples"
ISOLATE = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "sh", "-ec",
           'ip link set lo up; mount -t tmpfs none /run; mount -t tmpfs none /var/lib; "$@"; exit', "sh"]


class Session(Shell):
    def __init__(self, folder, user="nobody", installed=True):
        path = f"{folder}/usr/bin:{folder}/usr/sbin:" if installed else ""
        self.home = pathlib.Path(tempfile.mkdtemp(dir=folder))
        shutil.chown(self.home, user)
        sanitizers = [f"{name}={value}" for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")]
        super().__init__([*ISOLATE, *as_user(user), "env", "-i", f"--chdir={self.home}", *sanitizers,
                          f"TMPDIR={self.home}", f"PATH={path}{os.path.dirname(PYTHON)}:/usr/bin:/bin",
                          "bash"])

    def check(self, text, output=""):
        return Command("", text, output).check(self.execute)

    def write_services(self, *services):
        self.check(f"echo {shlex.quote(json.dumps({'services': services}))} >services.yaml")

    def start_mesh(self, *services):
        self.write_services({"name": "api", "port": 8080, "protocol": "http"}, *services)
        self.check("meshd dev --services services.yaml >out 2>log & mesh=$!")
        self.check("python3 ../examples/app.py api 8080 &")
        self.check("meshctl wait")

    def register(self, **service):
        self.write_services(service)
        self.check("meshctl services register services.yaml")

    def wait_for_log(self, pattern, log="log"):
        self.check(f"until grep -qs {shlex.quote(pattern)} {log}; do sleep 0.05; done")


def run_page(folder, page):
    commands = [command for command in read_commands(page) if not command.host]
    expect(any(command.output for command in commands), "the page shows no output")
    with Session(folder, installed=page != QUICKSTART) as shell:
        if page == QUICKSTART:
            shell.check(f"mkdir 'my downloads' && cd 'my downloads' && ln -s {folder}/{RELEASE}.tar.gz")
        else:
            shell.check(f"cd ../examples/{page.parent.name}")
        for command in commands:
            command.check(shell.execute)
        shell.check("wait")
        expect(not list(shell.home.glob("meshd-dev*")), "meshd dev left its data behind")
    return f"{len(commands)} commands"


def entry_examples_work(folder):
    """Runs the reference of configuration entries. A YAML block that starts with a file name is that file."""
    page = ROOT / "docs/reference/config-entries.md"
    with Session(folder) as shell:
        for name, text in re.findall(r"^```yaml\n# (\S+)\n(.*?)^```", page.read_text(), re.M | re.S):
            (shell.home / name).write_text(text)
        shell.check("cp ../examples/public-api/openapi.yaml .")
        shell.check("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
                    "-subj /CN=shop.example.com -out shop.crt -keyout shop.key")
        shell.check("meshd dev --services ../examples/canary/services.yaml >out 2>log &")
        shell.check("python3 ../examples/app.py v1 8081 & python3 ../examples/app.py v2 8082 &")
        shell.check("meshctl wait")
        for port in (8081, 8082):
            shell.check(f"curl -s 127.0.0.1:{port}", "hello from ...")
        for command in read_commands(page):
            command.check(shell.execute)


def printed_hints_work(folder):
    with Session(folder) as shell:
        shell.check("meshd dev --http-port 0 >out 2>log &")
        shell.wait_for_log("quickstart.md")
        shell.check("wc -l <out", "1")
        hints = shell.check("sed -n 's/^  //p' log").replace("\n ", " ").splitlines()
        for hint in hints[:-1]:
            shell.check(hint, "...Directory listing..." if hint.startswith("curl") else "")
        shell.check(hints[-1] + " # exit status 4", "...DENIED_BY_INTENTION...")


def listeners_identify_callers(folder):
    with Session(folder) as shell:
        shell.start_mesh()
        shell.register(name="web", upstreams=[{"name": "api", "bind": "127.0.0.1:9080"}])
        shell.register(name="batch", upstreams=[{"name": "api", "bind": f"{shell.home}/api.sock"}])
        shell.check("curl -s --unix-socket api.sock localhost", "hello from api")
        shell.check("meshctl wait && meshctl explain --probe web api && meshctl doctor")
        shell.check("meshctl intentions deny batch api")
        shell.check("curl -s --unix-socket api.sock localhost", "...DENIED_BY_INTENTION...")
        shell.check("curl -s 127.0.0.1:9080", "hello from api")
        shell.register(name="web", process={"user": "root"},
                       upstreams=[{"name": "api", "bind": "127.0.0.1:9080"}])
        shell.check("curl -s 127.0.0.1:9080 || grep CALLER_NOT_ALLOWED log", "...CALLER_NOT_ALLOWED...")
        shell.register(name="job", upstreams=[{"name": "api", "bind": f"{shell.home}/services.yaml"}])
        shell.wait_for_log("is not a socket")
        shell.check("meshctl doctor --json | cat", "...exists and is not a socket...")


def root_leaves_the_host_alone(folder):
    with Session(folder, "root") as shell:
        shell.check("mkdir /run/meshd /var/lib/meshd && ip address add 10.77.0.1/32 dev lo")
        shell.check("python3 -c \"import socket; s = socket.socket(socket.AF_UNIX); "
                    "s.bind('/run/meshd/steer.sock'); s.listen(); print('listening', flush=True); "
                    "s.accept(); print('contacted')\" >steer &")
        shell.wait_for_log("listening", "steer")
        shell.check("export MESHD_BIND=10.77.0.1 MESHD_DATA_DIR=/var/lib/meshd MESHD_RUN_DIR=/run/meshd")
        shell.start_mesh({"name": "edge", "ingress": [{"service": "api", "bind": bind}
                                                      for bind in ("0.0.0.0:8000", "10.77.0.1:8001")]})
        shell.register(name="web", upstreams=[{"name": "api", "bind": "/run/meshd/api.sock"}])
        shell.wait_for_log("does not open.*api.sock")
        shell.check("curl -s 127.0.0.1:8000", "hello from api")
        shell.wait_for_log("does not open.*10.77.0.1:8001")
        listeners = shell.check("ss -Hlntu | awk '{print $5}'").split()
        expect(all(one.startswith("127.0.0.1:") and ":830" not in one for one in listeners), listeners)
        shell.check("find /run/meshd /var/lib/meshd -mindepth 1", "/run/meshd/steer.sock")
        shell.check("kill $mesh && wait $mesh")
        shell.check("cat steer", "listening")


def two_meshes_do_not_share_an_ingress(folder):
    edge = {"name": "edge", "ingress": [{"service": "api", "bind": "127.0.0.1:8000"}]}
    with Session(folder) as shell:
        shell.start_mesh(edge)
        shell.check("curl -s 127.0.0.1:8000", "hello from api")
        shell.check("meshd dev --services services.yaml --http-port 0 --dns-port 0 >second 2>&1 &")
        shell.wait_for_log("127.0.0.1:8000", "second")
        shell.check("ss -Hlnt sport 8000 | wc -l", "1")


def bad_service_files_are_rejected(folder):
    with Session(folder) as shell:
        shell.check("meshd dev --services missing.yaml # exit status 1", "...missing.yaml...")
        shell.write_services({"name": "api", "prot": 80})
        shell.check("meshd dev --services services.yaml # exit status 2", "...services.yaml:1...prot...")


def pack(build, archive):
    """The programs' paths come from packaging/debian, as in a release."""
    lists = ROOT.glob("packaging/debian/*.install")
    paths = {os.path.basename(path): path for file in lists for path in file.read_text().split()
             if "bin/" in path}
    programs = Programs(build)
    with tarfile.open(archive, "w:gz", compresslevel=0, dereference=True) as tar:
        for program in (programs.meshctl, programs.meshd, programs.server, programs.steer):
            tar.add(program, f"{RELEASE}/{paths[os.path.basename(program)]}")
        if bundled_libraries(programs.meshd).is_dir():
            tar.add(bundled_libraries(programs.meshd), f"{RELEASE}/usr/lib/meshd")
        tar.add(ROOT / "examples", f"{RELEASE}/{EXAMPLES}")


def install(source, folder):
    archive = f"{folder}/{RELEASE}.tar.gz"
    if os.path.isdir(source):
        pack(source, archive)
    else:
        shutil.copyfile(source, archive)
    run(["tar", "-xf", archive, "-C", folder, "--strip-components=1"], timeout=120)
    os.symlink(EXAMPLES, f"{folder}/examples")


def main():
    steps = Steps()
    with tempfile.TemporaryDirectory(prefix="quickstart-") as folder:
        os.chmod(folder, 0o755)
        install(sys.argv[1], folder)
        # scripts/clients runs the Kubernetes, language and Nomad examples, and public_api_test.py the last.
        examples = [page for page in ROOT.glob("examples/*/README.md")
                    if page.parent.name not in ("kubernetes", "languages", "nomad", "public-api")]
        for page in [QUICKSTART, *sorted(examples)]:
            steps.step(str(page.relative_to(ROOT)), lambda: run_page(folder, page))
        for test in (entry_examples_work, printed_hints_work, listeners_identify_callers,
                     root_leaves_the_host_alone, two_meshes_do_not_share_an_ingress,
                     bad_service_files_are_rejected):
            steps.step(test.__name__.replace("_", " "), lambda: test(folder))
    steps.finish()


main()
