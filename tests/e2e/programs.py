"""Programs from Debian packages that know nothing of a mesh, each with a folder of its own on a host."""

import glob
import os
import shutil
import signal

from harness import Failed, wait_until

NGINX_CONF = """
daemon off; worker_processes 1; pid {folder}/nginx.pid; error_log {folder}/error.log; {as_user}
events {{ worker_connections 512; }}
http {{ access_log off; log_format seen '$request'; default_type text/plain; keepalive_requests 100000;
  client_body_temp_path {folder}/b; proxy_temp_path {folder}/p; fastcgi_temp_path {folder}/f; uwsgi_temp_path {folder}/u; scgi_temp_path {folder}/s;
  server {{ listen 0.0.0.0:{port}; root {folder}/www; {more} location = / {{ index index.html; if (-f {folder}/www/broken) {{ return 500; }} }} }} }}
"""


def find(name, *places):
    """A program's path; Debian keeps some out of PATH."""
    found = shutil.which(name) or next((path for place in places for path in sorted(glob.glob(os.path.join(place, name)))), None)
    if not found:
        raise Failed(f"{name} is not installed (scripts/packages, sections demo and programs)")
    return found


class Program:
    """A program on a host, mostly run by a user other than root. Its port is one of the host's, bound on 0.0.0.0 or loopback."""

    def __init__(self, mesh_host, name, user, port, bind="0.0.0.0"):
        self.host = mesh_host.host
        self.name, self.user, self.port, self.bind = name, user, port, bind
        self.folder = self.host.path(name)
        os.makedirs(self.folder, mode=0o700)
        shutil.chown(self.folder, user, user)
        self.running = None

    def command(self):
        raise NotImplementedError

    stop_signal = signal.SIGTERM

    def start(self):
        self.running = self.host.start(self.command(), self.name, user=self.user, stop_signal=self.stop_signal)
        wait_until(f"{self.name} listens on {self.bind}:{self.port}", self.listens, 15)
        return self

    def listens(self):
        if self.running.process.poll() is not None:
            raise Failed(f"{self.name} ended: {self.running.log_tail()}")
        return self.host.run(["bash", "-c", f"exec 3<>/dev/tcp/127.0.0.1/{self.port}"], check=False)[0] == 0

    def stop(self):
        status = self.running.stop(self.stop_signal, 15)
        if status != 0:
            raise Failed(f"{self.name} ended with {status}: {self.running.log_tail()}")

    def write(self, path, text):
        path = os.path.join(self.folder, path)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as out:
            out.write(text)
        for made in (os.path.dirname(path), path):
            shutil.chown(made, self.user, self.user)


class Nginx(Program):
    """more: of its server's configuration."""

    def __init__(self, mesh_host, page, port=8080, user="www-data", name="nginx", more=""):
        super().__init__(mesh_host, name, user, port)
        self.write("www/index.html", page + "\n")
        self.set_healthy(True)
        self.write("nginx.conf", NGINX_CONF.format(folder=self.folder, port=port, more=more, as_user="user root;" if user == "root" else ""))

    def command(self):
        return [find("nginx", "/usr/sbin"), "-e", os.path.join(self.folder, "error.log"), "-c", os.path.join(self.folder, "nginx.conf")]

    def set_healthy(self, healthy):
        """/health answers 200 or 404; the pages are served either way."""
        if healthy:
            self.write("www/health", "ok\n")
        else:
            os.remove(os.path.join(self.folder, "www/health"))

    def break_page(self):
        """The page fails from now on, and /health says nothing of it; heal_page() ends that."""
        self.write("www/broken", "")

    def heal_page(self):
        os.remove(os.path.join(self.folder, "www/broken"))


APACHE_CONF = """
ServerName localhost
Listen 0.0.0.0:{port}
DefaultRuntimeDir {folder}
PidFile {folder}/pid
ErrorLog {folder}/error.log
LoadModule mpm_event_module {modules}/mod_mpm_event.so
LoadModule authz_core_module {modules}/mod_authz_core.so
DocumentRoot {folder}/www
MaxKeepAliveRequests 0
{more}
"""


class Apache(Program):
    """more: lines of its configuration."""

    def __init__(self, mesh_host, port, more="", name="apache"):
        super().__init__(mesh_host, name, "www-data", port)
        self.write("www/index.html", "apache\n")
        modules = os.path.dirname(find("mod_mpm_event.so", "/usr/lib/apache2/modules"))
        self.write("apache.conf", APACHE_CONF.format(folder=self.folder, port=port, modules=modules, more=more))

    def command(self):
        return [find("apache2", "/usr/sbin"), "-D", "FOREGROUND", "-f", os.path.join(self.folder, "apache.conf")]


class PostgreSQL(Program):
    stop_signal = signal.SIGINT  # ends open sessions; SIGTERM would wait for them

    def __init__(self, mesh_host, port=5432):
        super().__init__(mesh_host, "postgres", "postgres", port)
        initdb = find("initdb", "/usr/lib/postgresql/*/bin")
        self.host.run([initdb, "-D", os.path.join(self.folder, "cluster"), "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"],
                      timeout=60, user=self.user)

    def command(self):
        return [find("postgres", "/usr/lib/postgresql/*/bin"), "-D", os.path.join(self.folder, "cluster"), "-p", str(self.port),
                "-c", "listen_addresses=0.0.0.0", "-c", f"unix_socket_directories={self.folder}", "-c", "shared_buffers=16MB", "-c", "fsync=off"]


class Redis(Program):
    def __init__(self, mesh_host, port=6379):
        super().__init__(mesh_host, "redis", "redis", port, bind="127.0.0.1")

    def command(self):
        return [find("redis-server"), "--port", str(self.port), "--bind", self.bind, "--save", "", "--dir", self.folder]


class MariaDB(Program):
    """As a user that the machine need not have: Debian's mariadb-server-core makes none."""

    options = ["--innodb-log-file-size=8M", "--innodb-flush-log-at-trx-commit=0", "--innodb-buffer-pool-size=32M"]

    def __init__(self, mesh_host, port=3306):
        super().__init__(mesh_host, "mariadb", 4306, port, bind="127.0.0.1")
        self.host.run([find("mariadb-install-db"), "--no-defaults", "--force", "--skip-test-db", "--auth-root-authentication-method=normal",
                       f"--datadir={self.folder}/data", *self.options], timeout=60, user=self.user)

    def command(self):
        return [find("mariadbd", "/usr/sbin"), "--no-defaults", f"--datadir={self.folder}/data", f"--socket={self.folder}/socket", f"--port={self.port}",
                f"--bind-address={self.bind}", f"--pid-file={self.folder}/pid", "--skip-name-resolve", "--max-allowed-packet=256M", *self.options]


class OfRoot(Program):
    """A program that starts as root and wants folders of the machine: it gets its own in their places."""

    own_folders = ("/run",)

    def __init__(self, mesh_host, name, port):
        super().__init__(mesh_host, name, "root", port, bind="127.0.0.1")
        os.chmod(self.folder, 0o755)

    def own(self, folder):
        path = os.path.join(self.folder, "own", folder.strip("/").replace("/", "-"))
        os.makedirs(path, exist_ok=True)
        return path

    def with_own_folders(self, command):
        mounts = " && ".join(f"mount --bind {self.own(folder)} {folder}" for folder in self.own_folders)  # `ip netns exec` made a mount namespace
        return ["sh", "-c", f'{mounts} && exec "$@"', "--", *command]


SMTPD_CONF = """
listen on 127.0.0.1 port {port} hostname mail.test
action "keep" maildir "{mail}"
match from any for domain "mail.test" action "keep"
"""


class OpenSMTPD(OfRoot):
    """Keeps what comes for daemon@mail.test in the folder mail."""

    own_folders = ("/run", "/var/spool")

    def __init__(self, mesh_host, port=2525):
        super().__init__(mesh_host, "smtpd", port)
        self.mail = os.path.join(self.folder, "mail")
        os.makedirs(self.mail)
        shutil.chown(self.mail, "daemon", "daemon")
        self.write("smtpd.conf", SMTPD_CONF.format(port=port, mail=self.mail))

    def command(self):
        return self.with_own_folders([find("smtpd", "/usr/sbin"), "-d", "-f", os.path.join(self.folder, "smtpd.conf")])


VSFTPD_CONF = """
background=NO
listen=YES
listen_address=127.0.0.1
listen_port={port}
pasv_min_port={data_port}
pasv_max_port={data_port}
anonymous_enable=YES
no_anon_password=YES
anon_root={root}
anon_upload_enable=YES
anon_umask=022
write_enable=YES
secure_chroot_dir={empty}
"""


class Vsftpd(OfRoot):
    """Takes files of anybody in the folder in; all transfers go by one port."""

    def __init__(self, mesh_host, port=2121, data_port=2122):
        super().__init__(mesh_host, "vsftpd", port)
        self.files = os.path.join(self.folder, "files", "in")
        os.makedirs(self.files)
        shutil.chown(self.files, "ftp", "ftp")
        self.write("vsftpd.conf", VSFTPD_CONF.format(port=port, data_port=data_port, root=os.path.dirname(self.files), empty=self.own("/empty")))

    def command(self):
        return self.with_own_folders([find("vsftpd", "/usr/sbin"), os.path.join(self.folder, "vsftpd.conf")])


class Iperf3(Program):
    stop_signal = signal.SIGINT  # it ends by it with status 1

    def __init__(self, mesh_host, port=5201):
        super().__init__(mesh_host, "iperf3", 4520, port, bind="127.0.0.1")

    def command(self):
        return [find("iperf3"), "--server", "--bind", self.bind, "--port", str(self.port)]


SSHD_CONF = """
ListenAddress {bind}:{port}
HostKey {folder}/host
AuthorizedKeysFile {folder}/key.pub
PermitRootLogin prohibit-password
StrictModes no
UsePAM no
PidFile none
Subsystem sftp internal-sftp
"""


class Sshd(OfRoot):
    """Lets in whoever has its file key, as root."""

    def __init__(self, mesh_host, port=2222, bind="127.0.0.1"):
        super().__init__(mesh_host, "sshd", port)
        os.makedirs(os.path.join(self.own("/run"), "sshd"))
        self.key = os.path.join(self.folder, "key")
        for name in ("host", "key"):
            self.host.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", os.path.join(self.folder, name)])
        self.write("sshd.conf", SSHD_CONF.format(bind=bind, port=port, folder=self.folder))

    def command(self):
        return self.with_own_folders([find("sshd", "/usr/sbin"), "-D", "-e", "-f", os.path.join(self.folder, "sshd.conf")])
