"""Applications that run in Apache: WebDAV, Subversion, Git and an NTLM login."""

import os
import re
import urllib.parse

from application import ODD_NAMES, Application, noise
from family import find, has, same

MODULES = "/usr/lib/apache2/modules"
APACHE = """
ServerName {name}.mesh
Listen 0.0.0.0:{port}
ServerRoot {data}
DefaultRuntimeDir {data}
PidFile apache.pid
ErrorLog "|/bin/cat"
DocumentRoot {data}/pages
KeepAliveTimeout 90
"""
BASIC_LOGIN = """
  AuthType Basic
  AuthName test
  AuthUserFile users
  Require valid-user
"""
PASSWORD = "secret"
NTLM_CLIENT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "ntlm_client.py")


class Apache(Application):
    modules = []
    site = ""

    def fill(self):
        """Creates the application's data."""
        raise NotImplementedError

    def serve(self):
        (self.data / "pages").mkdir()
        (self.data / "users").write_text("alice:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n")  # PASSWORD
        self.fill()
        modules = ["mpm_event", "authn_core", "authn_file", "authz_core", "authz_user", "auth_basic", "alias",
                   "env", "headers", *self.modules]
        text = "".join(f"LoadModule {name}_module {MODULES}/mod_{name}.so\n" for name in modules)
        text += (APACHE + self.site).format(name=self.name, port=self.port, data=self.data)
        return [find("apache2"), "-DFOREGROUND", "-f", self.write(self.data / "apache.conf", text)]


class Webdav(Apache):
    name, package, routed_prefix = "webdav", "apache2-bin", "/dav/"
    modules = ["dav", "dav_fs"]
    site = f"""
DavLockDB locks
<Location /dav/>
  Dav On
  {BASIC_LOGIN}
</Location>
"""

    def fill(self):
        (self.data / "pages/dav").mkdir()

    def scenario(self):
        output = self.client("litmus", "--keep-going", f"{self.url}/dav/", "alice", PASSWORD)
        suites = re.findall(r"of (\d+) tests run: \d+ passed, (\d+) failed", output)
        same([failed for _, failed in suites], ["0"] * 5)
        login = ["--fail", "--user", f"alice:{PASSWORD}"]
        # Directly in /dav/, the name %2e%2e is denied: decoded twice, it would leave the allowed prefix.
        self.curl(*login, "--request", "MKCOL", "--output", "created", f"{self.url}/dav/files/")
        for name in ODD_NAMES:
            url = f"{self.url}/dav/files/{urllib.parse.quote(name)}"
            self.curl(*login, "--request", "PUT", "--data-raw", name, url)
            self.intact(self.data / "pages/dav/files" / name, name.encode())
            same(self.curl(*login, url), name)
        return f"{sum(int(count) for count, _ in suites)} litmus tests and {len(ODD_NAMES)} odd file names"


class Subversion(Apache):
    name, package, routed_prefix = "subversion", "libapache2-mod-svn", "/svn/"
    modules = ["dav", "dav_svn"]
    site = f"""
<Location /svn/>
  DAV svn
  SVNParentPath {{data}}/svn
  {BASIC_LOGIN}
</Location>
"""

    def fill(self):
        (self.data / "svn").mkdir()
        self.run(find("svnadmin"), "create", str(self.data / "svn/project"))

    def svn(self, *words, **options):
        return self.client("svn", "--non-interactive", "--username=alice", f"--password={PASSWORD}", *words,
                           **options)

    def scenario(self):
        trunk, tag = f"{self.url}/svn/project/trunk", f"{self.url}/svn/project/tags/1.0%20(final)"
        files = {name: name.encode() for name in ODD_NAMES} | {"large": noise(3_000_000)}
        self.svn("mkdir", "--message=layout", trunk)
        self.svn("checkout", trunk, "first")
        for name, content in files.items():
            (self.work / "first" / name).write_bytes(content)
        self.svn("add", "--quiet", "--force", "first")
        self.svn("commit", "--quiet", "--message=files", "first")
        self.svn("copy", "--parents", "--message=tag", trunk, tag)
        # Fetches each file with a separate request, pipelined on several connections.
        self.svn("checkout", "--quiet", "--config-option=servers:global:http-bulk-updates=no", tag, "second")
        for name, content in files.items():
            self.intact(self.work / "second" / name, content)
        self.svn("lock", "first/CORP\\jo")
        has(self.svn("delete", "--message=locked", f"{trunk}/CORP%5Cjo", status=1), "lock")
        self.svn("unlock", "first/CORP\\jo")
        self.svn("move", "--message=rename", f"{trunk}/a%252Fb", f"{trunk}/a;b")
        has(self.svn("update", "first"), "revision 4")
        has(self.svn("log", "--verbose", "--quiet", trunk, varies=r"\d{4}-\d\d-\d\d .*"), "/trunk/a;b")
        return f"commit, tag, checkout, lock and move with {len(ODD_NAMES)} odd file names"


class Git(Apache):
    name, package, routed_prefix = "git", "git", "/git/"
    modules = ["cgid"]
    site = f"""
ScriptSock cgi.sock
SetEnv GIT_PROJECT_ROOT {{data}}/git
SetEnv GIT_HTTP_EXPORT_ALL 1
ScriptAlias /git/ /usr/lib/git-core/git-http-backend/
<Location /git/>
  {BASIC_LOGIN}
</Location>
"""
    repository = "team/c++ tools.git"

    def fill(self):
        self.run(find("git"), "init", "--bare", "--initial-branch=main", f"{self.data}/git/{self.repository}")

    def git(self, *words, **options):
        return self.client("git", "-c", "user.name=Alice", "-c", "user.email=alice@example.com", *words,
                           **options)

    def scenario(self):
        self.env |= dict.fromkeys(["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"], "2024-01-01T00:00:00Z")
        remote = f"http://alice:{PASSWORD}@{self.authority}/git/{urllib.parse.quote(self.repository)}"
        large = noise(4_000_000)  # Git sends a pack above 1 MiB in chunks
        self.git("init", "--initial-branch=main", "first")
        for content in (b"small", large):
            (self.work / "first/file").write_bytes(content)
            self.git("-C", "first", "add", "file")
            self.git("-C", "first", "commit", f"--message={len(content)} bytes")
            self.git("-C", "first", "push", remote, "main")
        for version in "02":
            self.git("-c", f"protocol.version={version}", "clone", remote, f"version{version}")
            self.intact(self.work / f"version{version}/file", large)
        self.git("clone", "--depth=1", remote, "shallow")
        self.git("-C", "shallow", "fetch", "--unshallow")
        same(self.git("-C", "shallow", "log", "--oneline"), self.git("-C", "first", "log", "--oneline"))
        has(self.git("ls-remote", remote.replace(PASSWORD, "wrong"), status=128), "Authentication failed")
        return "a chunked push of 4 MB, and full and shallow clones"


class Ntlm(Apache):
    name, package, routed_prefix = "ntlm", "libapache2-mod-auth-gssapi", "/account/"
    modules = ["auth_gssapi"]
    site = """
<Location /account/>
  AuthType GSSAPI
  AuthName test
  GssapiAllowedMech ntlmssp
  GssapiConnectionBound On
  Require valid-user
  Header set X-User "expr=%{{REMOTE_USER}}"
</Location>
"""

    def fill(self):
        (self.data / "pages/account").mkdir()
        (self.data / "pages/account/page").write_text("private\n")
        users = f"CORP:alice:{PASSWORD}\nCORP:bob:{PASSWORD}\n"
        self.env["NTLM_USER_FILE"] = self.write(self.data / "ntlm", users)

    def scenario(self):
        page, denied = f"{self.url}/account/page", "401 - 0"
        # A connection logs in once, with two challenges. Its later requests carry no credentials.
        visits = [("alice", "200 CORP\\alice 2"), *[("anonymous", denied)] * 4, ("bob", "200 CORP\\bob 2"),
                  ("alice", "200 CORP\\alice 0"), ("mallory", "401 - 2"), ("bob", "200 CORP\\bob 0")]
        output = self.client("python3", NTLM_CLIENT, page, *(user for user, _ in visits))
        same(output.splitlines(), [result for _, result in visits])
        # curl wraps NTLM in Negotiate, and logs in as the first user in NTLM_USER_FILE.
        report = ["--output", "page", "--write-out", "%{http_code} %header{x-user}\\n", page]
        same(self.curl("--negotiate", "--user", ":", *report), "200 CORP\\alice\n")
        for _ in range(4):
            same(self.curl(*report), "401 \n")
        return "NTLM and Negotiate logins last for their connection, and no other client inherits them"
