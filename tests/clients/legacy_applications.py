"""The applications of `scripts/clients legacy`, each with its own address rules; see legacy.py."""

import functools
import glob
import os
import shutil
import signal
import time
from pathlib import Path

import programs
from deadlines import curl_timeout, dig_timeout, scaled
from family import becomes, fetched, find, has
from legacy import MARKER, SERVER, TRUSTED, UNTRUSTED, Legacy

CURL = ["curl", "--silent", "--show-error", "--noproxy", "*", curl_timeout(20)]
NEGOTIATED = "all_listeners: true"


def with_private_run(*command):
    """`ip netns exec` has created a mount namespace."""
    return ["sh", "-c", 'mount -t tmpfs tmpfs /run && mkdir /run/sshd /run/samba && exec "$@"', "-", *command]


class Postgresql(Legacy):
    """Keeps the rules of initdb, which trust localhost."""

    name, package, user, stop_signal = "postgresql", "postgresql", "postgres", signal.SIGINT
    admitted, rejected = f"{MARKER}|{TRUSTED}", f'no pg_hba.conf entry for host "{UNTRUSTED}"'

    def serve(self):
        server = programs.PostgreSQL(self.server)
        with open(f"{server.folder}/cluster/pg_hba.conf", "a") as rules:
            rules.write(f"host all all {TRUSTED}/32 trust\n")
        return server.command()

    def call(self, host):
        return self.client(host, "psql", "-h", self.target, "-U", "postgres", "-AtwX",
                           "-c", f"SELECT '{MARKER}', inet_client_addr()")


class Mariadb(Legacy):
    name, package, user = "mariadb", "mariadb-server-core", 4306
    admitted, rejected = f"{MARKER}\troot@{TRUSTED}", f"Host '{UNTRUSTED}' is not allowed to connect"

    def serve(self):
        server = programs.MariaDB(self.server)
        server.bind = SERVER
        grants = self.write("grants.sql", f"CREATE USER root@'{TRUSTED}';\n")
        return [*server.command(), f"--init-file={grants}"]

    def call(self, host):
        return self.client(host, "mariadb", "--no-defaults", "--skip-ssl", "-h", self.target, "-u", "root",
                           "-Ne", f"SELECT '{MARKER}', user()")


class Redis(Legacy):
    """Protected mode, which is the default, rejects every client except localhost."""

    name, package, user = "redis", "redis-server", "redis"
    marker = "tot-mem="  # in the response

    def serve(self):
        server = programs.Redis(self.server)
        server.bind = "0.0.0.0"
        return server.command()

    def call(self, host, protected):
        self.client(self.server, "redis-cli", "config", "set", "protected-mode", protected)
        return self.client(host, "redis-cli", "-h", self.target, "client", "info")

    def cases(self):
        return [("unprotected", lambda: self.call(self.trusted, "no"), f" addr={TRUSTED}:"),
                ("protected", lambda: self.call(self.untrusted, "yes"), "running in protected mode")]


POSTFIX = """
compatibility_level = 3.6
myhostname = mail.test
mynetworks = 127.0.0.0/8 {trusted}
inet_protocols = ipv4
smtpd_peername_lookup = no
mail_owner = mail
setgid_group = news
alias_maps =
in_flow_delay = 0
queue_directory = {data}/queue
data_directory = {data}/state
daemon_directory = {tree}/sbin
shlib_directory = {tree}
import_environment = MAIL_CONFIG LD_LIBRARY_PATH
"""
POSTFIX_SERVICES = """
smtp     inet n - n - - smtpd
cleanup  unix n - n - 0 cleanup
rewrite  unix - - n - - trivial-rewrite
anvil    unix - - n - 1 anvil
proxymap unix - - n - - proxymap
"""
SEND_MAIL = """
import smtplib, sys
with smtplib.SMTP(sys.argv[1], local_hostname="client.test", timeout=20) as server:
    print("refused:", server.sendmail("jo@mail.test", "al@elsewhere.test", sys.argv[2]))
"""


class Postfix(Legacy):
    """Relays for localhost and the trusted host. Without a queue manager, it delivers nothing."""

    name, package = "postfix", "postfix"
    admitted, rejected = "refused: {}", "Relay access denied"

    def version(self):
        return Path(fetched("postfix", "version")).read_text().strip()

    def serve(self):
        # The user mail must be able to read the libraries.
        tree = shutil.copytree(fetched("postfix", "usr/lib/postfix"), self.data / "programs")
        for folder in ("state", "queue/pid", "queue/public", "queue/private", "queue/incoming"):
            (self.data / folder).mkdir(parents=True)
            shutil.chown(self.data / folder, "mail")
        self.write(self.data / "main.cf", POSTFIX.format(trusted=TRUSTED, data=self.data, tree=tree))
        self.write(self.data / "master.cf", POSTFIX_SERVICES)
        return ["env", f"LD_LIBRARY_PATH={tree}", f"{tree}/sbin/master", "-d", "-c", str(self.data)]

    def call(self, host):
        return self.client(host, "python3", "-c", SEND_MAIL, self.target, MARKER)


class Openssh(Legacy):
    name, package = "openssh", "openssh-server"
    marker = "SSH-2.0-OpenSSH"  # the rest is encrypted anyway
    admitted, rejected = f"from {TRUSTED} ", "Permission denied (publickey"

    def serve(self):
        server = programs.Sshd(self.server, 22)
        self.key = server.key
        public = Path(f"{server.key}.pub")
        public.write_text(f'from="127.0.0.1,{TRUSTED}" {public.read_text()}')
        configuration = Path(server.folder, "sshd.conf")
        configuration.write_text(configuration.read_text().replace("ListenAddress 127.0.0.1:", "Port "))
        return server.command()

    def call(self, host):
        return self.client(host, "ssh", "-F", "none", "-i", self.key, "-o", "BatchMode=yes",
                           "-o", "StrictHostKeyChecking=no", "-o", f"UserKnownHostsFile={os.devnull}",
                           f"root@{self.target}", "echo from $SSH_CLIENT")


SAMBA = """
[global]
hosts allow = 127.0.0.1 {trusted}
map to guest = Bad User
load printers = no
name cache timeout = 0
log file = {data}/log
{folders}
[files]
path = {data}/files
guest ok = yes
"""


class Samba(Legacy):
    name, package = "samba", "samba"
    admitted, rejected = MARKER, "NT_STATUS_INVALID_NETWORK_RESPONSE"

    def serve(self):
        (self.data / "files").mkdir()
        self.write(self.data / "files/report", MARKER)
        kinds = ("private dir", "lock directory", "state directory", "cache directory", "pid directory")
        folders = "\n".join(f"{kind} = {self.data}" for kind in kinds)
        text = SAMBA.format(trusted=TRUSTED, data=self.data, folders=folders)
        self.configuration = self.write("smb.conf", text)
        return with_private_run(find("smbd"), "--foreground", "--debug-stdout", "-s", self.configuration)

    def call(self, host):
        return self.client(host, "smbclient", f"//{self.target}/files", "-s", self.configuration, "-N",
                           "-c", "get report -")


APACHE = """
User www-data
Group www-data
LoadModule authz_host_module /usr/lib/apache2/modules/mod_authz_host.so
LoadModule status_module /usr/lib/apache2/modules/mod_status.so
<Location /private>
  Require ip {trusted}
</Location>
<Location /server-status>
  SetHandler server-status
  Require local
</Location>
"""


class Apache(Legacy):
    name, package = "apache", "apache2-bin"
    proposed = [*Legacy.proposed, "protocol: http"]
    admitted, rejected = MARKER, "You don't have permission"

    def serve(self):
        server = programs.Apache(self.server, 80, APACHE.format(trusted=TRUSTED))
        server.write("www/private", MARKER)
        return server.command()

    def call(self, host, path="private"):
        return self.client(host, *CURL, f"http://{self.target}/{path}")

    def cases(self):
        return [*super().cases(),
                ("a local page", lambda: self.call(self.trusted, "server-status"), self.rejected)]


VSFTPD = """
background=NO
listen=YES
tcp_wrappers=YES
anonymous_enable=YES
anon_root={data}
secure_chroot_dir=/run/sshd
"""


class Vsftpd(Legacy):
    """Each transfer uses a random port. The server requires both connections to come from one address."""

    name, package = "vsftpd", "vsftpd"
    proposed = [*Legacy.proposed, NEGOTIATED]
    admitted, rejected = MARKER, "< 421 "

    def serve(self):
        self.write(self.data / "report", MARKER)
        self.write(Path(self.server.host.etc, "hosts.deny"), f"vsftpd: ALL EXCEPT 127.0.0.1 {TRUSTED}\n")
        return with_private_run(find("vsftpd"), self.write("vsftpd.conf", VSFTPD.format(data=self.data)))

    def steps(self):
        return [*super().steps(), self.announced_addresses]

    def announced_addresses(self):
        """Under capture. In active mode, the server connects to the client, which bypasses the mesh."""
        for options in (["--disable-epsv", "--no-ftp-skip-pasv-ip"], ["--ftp-port", "-"]):
            has(self.call(self.trusted, *options), MARKER)

    def call(self, host, *options):
        return self.client(host, *CURL, "--verbose", *options, f"ftp://{self.target}/report")

    def cases(self):
        return [*super().cases(), ("PASV", lambda: self.call(self.trusted, "--disable-epsv"), self.admitted)]


ERLANG_OPTIONS = "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none"
RABBITMQ = {"users": [{"name": name, "password": name, "tags": []} for name in ("guest", "app")],
            "vhosts": [{"name": "/"}],
            "permissions": [{"user": name, "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}
                            for name in ("guest", "app")]}
PUBLISH = """
import pika, sys
host, user, body = sys.argv[1:]
with pika.BlockingConnection(pika.URLParameters(f"amqp://{user}:{user}@{host}")) as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.basic_publish("", queue, body)
    print("received", channel.basic_get(queue)[2].decode())
"""


class Rabbitmq(Legacy):
    """By default, guest can log in only from localhost."""

    name, package, user = "rabbitmq", "rabbitmq-server", "nobody"

    def serve(self):
        shutil.chown(self.data, self.user)
        definitions = self.write("definitions.json", RABBITMQ)
        settings = {"CONFIG_FILE": self.write("rabbitmq.conf", f"load_definitions = {definitions}\n"),
                    "ENABLED_PLUGINS_FILE": self.write("plugins", "[]."), "MNESIA_BASE": self.data,
                    "LOG_BASE": self.data, "NODENAME": "rabbit@localhost",
                    "SERVER_ADDITIONAL_ERL_ARGS": ERLANG_OPTIONS}
        return ["env", f"HOME={self.data}", *(f"RABBITMQ_{name}={value}" for name, value in settings.items()),
                "/usr/lib/rabbitmq/bin/rabbitmq-server"]

    def call(self, host, user):
        return self.client(host, "python3", "-c", PUBLISH, self.target, user, MARKER)

    def cases(self):
        return [("app", lambda: self.call(self.trusted, "app"), f"received {MARKER}"),
                ("guest", lambda: self.call(self.trusted, "guest"), "ACCESS_REFUSED")]


class Erlang(Legacy):
    """The client gets the node's random port from epmd. There are no address rules, only a cookie."""

    name, package = "erlang", "erlang-base"
    proposed = [*Legacy.proposed, NEGOTIATED]

    def serve(self):
        return [find("erl"), *ERLANG_OPTIONS.split(), "-noinput", "-name", f"app@{self.target}",
                "-setcookie", "good"]

    def call(self, host, cookie):
        call = f"rpc:call('app@{self.target}', string, uppercase, [\"{MARKER}\"], 20000)"
        return self.client(host, "erl", *ERLANG_OPTIONS.split(), "-noinput", "-name", f"{cookie}@client.test",
                           "-dist_listen", "false", "-start_epmd", "false", "-setcookie", cookie,
                           "-eval", f"io:format(\"~p\", [{call}]), halt().")

    def cases(self):
        return [("the cookie", lambda: self.call(self.trusted, "good"), MARKER.upper()),
                ("another cookie", lambda: self.call(self.untrusted, "bad"), "nodedown")]


JAVA_OPTIONS = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
JMX = """
import java.util.Map;
import javax.management.ObjectName;
import javax.management.remote.*;

public class Jmx {
  public static void main(String[] words) throws Exception {
    if (words.length == 0) Thread.sleep(Long.MAX_VALUE);
    var url = new JMXServiceURL("service:jmx:rmi:///jndi/rmi://" + words[0] + "/jmxrmi");
    var login = Map.of(JMXConnector.CREDENTIALS, new String[] {"monitor", words[1]});
    try (var connector = JMXConnectorFactory.connect(url, login)) {
      var runtime = new ObjectName("java.lang:type=Runtime");
      var arguments = connector.getMBeanServerConnection().getAttribute(runtime, "InputArguments");
      System.out.println(String.join(" ", (String[]) arguments));
    }
  }
}
"""


class Jmx(Legacy):
    """The RMI registry refers the client to a random port. There are no address rules, only a password."""

    name, package = "jmx", "default-jdk-headless"
    proposed = [*Legacy.proposed, NEGOTIATED]

    def serve(self):
        self.run(find("javac"), "-d", str(self.data), self.write("Jmx.java", JMX))
        settings = {"port": 9010, "ssl": "false", "access.file": self.write("access", "monitor readonly\n"),
                    "password.file": self.write("passwords", "monitor good\n")}
        os.chmod(settings["password.file"], 0o600)
        return [find("java"), *JAVA_OPTIONS, f"-Djava.rmi.server.hostname={self.target}", f"-Dnote={MARKER}",
                *(f"-Dcom.sun.management.jmxremote.{name}={value}" for name, value in settings.items()),
                "-cp", str(self.data), "Jmx"]

    def call(self, host, password):
        return self.client(host, "java", *JAVA_OPTIONS, "-cp", str(self.data), "Jmx", f"{self.target}:9010",
                           password)

    def cases(self):
        return [("the password", lambda: self.call(self.trusted, "good"), MARKER),
                ("another password", lambda: self.call(self.untrusted, "bad"), "Authentication failed")]


PHP_FPM = """
error_log = {data}/log
[www]
user = www-data
pm = static
pm.max_children = 2
catch_workers_output = yes
{listen}
"""


class PhpFpm(Legacy):
    name, package = "php", "php-fpm"
    admitted, rejected = MARKER, f"Connection disallowed: IP address '{UNTRUSTED}' has been dropped"
    listen = f"listen = 0.0.0.0:9000\nlisten.allowed_clients = 127.0.0.1,{TRUSTED}"

    def serve(self):
        self.script = self.write("index.php", f"<?php echo '{MARKER}';")
        configuration = PHP_FPM.format(data=self.data, listen=self.listen.format(data=self.data))
        return [max(glob.glob("/usr/sbin/php-fpm*")), "--nodaemonize", "-n",
                "-y", self.write("fpm.conf", configuration)]

    def call(self, host, address=None):
        return self.client(host, "env", "REQUEST_METHOD=GET", f"SCRIPT_FILENAME={self.script}",
                           find("cgi-fcgi"), "-bind", "-connect", address or f"{self.target}:9000")

    def cases(self):
        def logged():
            """The server closes the connection without a response."""
            log = self.data / "log"
            before = log.read_text().count(self.rejected)
            output = self.call(self.untrusted)
            becomes("the rejection", lambda: log.read_text().count(self.rejected) > before, True)
            return output if MARKER in output else log.read_text()
        return [super().cases()[0], ("the other host", logged, self.rejected)]


class PhpFpmSocket(PhpFpm):
    """Debian's default. Other hosts can reach it only by its mesh name."""

    listen = "listen = {data}/fpm.sock\nlisten.owner = www-data\nlisten.group = www-data"
    proposed = ["socket_path:"]

    def steps(self):
        return [self.locally, self.adopt_socket, self.default_deny, self.by_name]

    def locally(self):
        becomes("a response", lambda: MARKER in self.call(self.server, f"{self.data}/fpm.sock"), True)

    def adopt_socket(self):
        self.adopt()

    def cases(self):
        return super().cases()[:1]


RSYSLOG = """
module(load="imudp")
input(type="imudp" port="514" ruleset="remote")
template(name="admitted" type="string" string="%msg% admitted from %fromhost-ip%\\n")
template(name="rejected" type="string" string="%msg% rejected from %fromhost-ip%\\n")
ruleset(name="remote") {{
  if $fromhost-ip == ["127.0.0.1", "{trusted}"] then action(type="omfile" file="{log}" template="admitted")
  else action(type="omfile" file="{log}" template="rejected")
  action(type="omfwd" target="127.0.0.1" port="5140" protocol="udp")
}}
"""


class Rsyslog(Legacy):
    """It also forwards, so it has an outgoing UDP socket. Each sender exits after one datagram."""

    name, package = "logs", "rsyslog"
    proposed = [*Legacy.proposed, "udp_ports: [514]"]
    admitted, rejected = f"admitted from {TRUSTED}", f"rejected from {UNTRUSTED}"

    def serve(self):
        self.log = Path(self.write("messages", ""))
        configuration = self.write("rsyslog.conf", RSYSLOG.format(trusted=TRUSTED, log=self.log))
        return with_private_run(find("rsyslogd"), "-n", "-iNONE", "-f", configuration)

    def call(self, host):
        """Returns the message's line in the log, or nothing if it does not arrive."""
        message = f"{MARKER}-{os.urandom(4).hex()}"
        self.client(host, "logger", "--udp", "--server", self.target, "--port", "514", message)
        deadline = time.monotonic() + scaled(5)
        while message not in self.log.read_text() and time.monotonic() < deadline:
            time.sleep(0.05)
        return "".join(line for line in self.log.read_text().splitlines() if message in line)


BIND = """
options {{ directory "{data}"; pid-file none; session-keyfile none; recursion no; dnssec-validation no;
  allow-query {{ localhost; {trusted}; }}; }};
controls {{ }};
zone "site.test" {{ type primary; file "zone"; }};
"""
ZONE = f"""$TTL 60
@ SOA ns admin 1 60 60 60 60
@ NS ns
ns A {SERVER}
note TXT {MARKER}
"""


class Bind(Legacy):
    """Listens on each of the host's addresses separately, with UDP and TCP."""

    name, package = "names", "bind9"
    proposed = [*Legacy.proposed, "port: 53", "udp_ports: [53]"]

    def serve(self):
        self.write(self.data / "zone", ZONE)
        configuration = self.write("named.conf", BIND.format(data=self.data, trusted=TRUSTED))
        return [find("named"), "-g", "-n", "1", "-c", configuration]

    def call(self, host, transport):
        return self.client(host, "dig", f"@{self.target}", transport, "+tries=1", dig_timeout(5),
                           "note.site.test", "TXT")

    def cases(self):
        clients = ((self.trusted, f'"{MARKER}"'), (self.untrusted, "status: REFUSED"))
        return [(f"{host.name} {transport}", functools.partial(self.call, host, transport), wanted)
                for transport in ("+notcp", "+tcp") for host, wanted in clients]
