"""Debian's MediaWiki on five hosts, configured with host names and without any knowledge of the mesh.

    front (nginx) -> app1, app2 (Apache) -> db (MariaDB, memcached) <- jobs (job runner)
"""

import glob
import re
import shlex
from pathlib import Path

from family import becomes, find
from harness import expect

JOB_RUNNER = "mediawiki-jobrunner"
SETTINGS = "/etc/mediawiki/LocalSettings.php"
MARIADB_OPTIONS = ["--no-defaults", "--datadir=/var/lib/mysql", "--innodb-log-file-size=8M",
                   "--innodb-flush-log-at-trx-commit=0", "--innodb-buffer-pool-size=32M"]
# MediaWiki hides a failure of its cache from visitors, so it must be logged.
MORE_SETTINGS = """
$wgMainCacheType = CACHE_MEMCACHED;
$wgMemCachedServers = ['db:11211'];
$wgMemCachedTimeout = 30e6;
$wgDebugLogGroups['memcached'] = ['destination' => '/var/log/mediawiki/memcached.log', 'level' => 'error'];
$wgJobRunRate = 0;
$wgRateLimits = [];
"""
ERROR_LOGS = ("dberror", "exception", "fatal", "memcached")
APACHE_MODULES = ("mpm_prefork", "authz_core", "alias", "dir", "env")
APACHE = """
ServerName wiki
Listen 80
User www-data
Group www-data
DefaultRuntimeDir /run
PidFile /run/apache2.pid
ErrorLog /var/log/apache2.log
CustomLog /var/log/access.log "%r"
StartServers 2
MinSpareServers 1
DocumentRoot /var/lib/www
Include /etc/apache2/conf-available/mediawiki.conf
<FilesMatch "\\.php$">
  SetHandler application/x-httpd-php
</FilesMatch>
"""
NGINX = """
daemon off;
user www-data;
pid /run/nginx.pid;
events {}
http {
  access_log off;
  upstream wiki { server app1:80; server app2:80; }
  server {
    listen 80;
    location / { proxy_pass http://wiki; proxy_set_header Host $host; }
  }
}
"""


def wait_listening(machine, port):
    def listens():
        machine.check_units()
        return bool(machine.run("ss", "-Hltn", f"sport = {port}")[1])
    becomes(f"port {port} on {machine.name}", listens, True)


def job_runner_command():
    """The packaged unit's, without its limit of jobs, so that it holds its connections until a restart."""
    unit = Path(f"/lib/systemd/system/{JOB_RUNNER}.service").read_text()
    words = shlex.split(re.search(r"^ExecStart=(.*)", unit, re.MULTILINE)[1])
    return [word for word in words if not word.startswith("--maxjobs")]


class Fleet:
    def __init__(self, machines):
        self.front, self.db, self.jobs = (machines[name] for name in ("front", "db", "jobs"))
        self.apps = [machines["app1"], machines["app2"]]
        self.php_hosts = [*self.apps, self.jobs]

    def start(self):
        self.start_storage()
        self.install_mediawiki()
        for app in self.apps:
            self.start_apache(app)
        self.jobs.add_unit(JOB_RUNNER, job_runner_command(), "www-data")
        self.front.make_folder("/var/lib/nginx")
        config = self.front.write("/etc/nginx/nginx.conf", NGINX)
        self.front.add_unit("nginx", [find("nginx"), "-e", "stderr", "-c", config])
        wait_listening(self.front, 80)

    def start_storage(self):
        """The grants are by client address, which the mesh must therefore preserve."""
        self.db.make_folder("/var/lib/mysql", "mysql")
        self.db.make_folder("/run/mysqld", "mysql")
        self.db.run(find("mariadb-install-db"), *MARIADB_OPTIONS, "--force", "--skip-test-db", user="mysql")
        grants = [f"GRANT ALL ON wiki.* TO wiki@'{host.address}' IDENTIFIED BY 'secret';\n"
                  for host in self.php_hosts]
        script = self.db.write("/etc/mysql/init.sql", "".join(["CREATE DATABASE wiki;\n", *grants]))
        self.db.add_unit("mariadb", [find("mariadbd"), *MARIADB_OPTIONS, "--bind-address=0.0.0.0",
                                     "--skip-name-resolve", f"--init-file={script}"], "mysql")
        self.db.add_unit("memcached", [find("memcached"), "-l", "0.0.0.0"], "memcache")
        wait_listening(self.db, 3306)
        wait_listening(self.db, 11211)

    def install_mediawiki(self):
        for host in self.php_hosts:
            for folder in ("/etc/mediawiki", "/var/cache/mediawiki", "/var/log/mediawiki"):
                host.make_folder(folder, "www-data")
        self.jobs.run("php", "/var/lib/mediawiki/maintenance/install.php", "--confpath=/etc/mediawiki",
                      "--dbserver=db", "--dbname=wiki", "--dbuser=wiki", "--dbpass=secret",
                      "--server=http://front", "--scriptpath=/mediawiki", "--skins=Vector",
                      "--pass=a test password", "Wiki", "Admin", user="www-data")
        settings = self.jobs.path(SETTINGS).read_text() + MORE_SETTINGS
        for host in self.php_hosts:
            host.write(SETTINGS, settings)

    def start_apache(self, app):
        folder = "/usr/lib/apache2/modules"
        modules = [f"LoadModule {name}_module {folder}/mod_{name}.so\n" for name in APACHE_MODULES]
        modules.append(f"LoadModule php_module {max(glob.glob(f'{folder}/libphp*.so'))}\n")
        app.write("/var/lib/www/index.html", "It works!\n")
        config = app.write("/etc/apache2/apache2.conf", "".join(modules) + APACHE)
        app.add_unit("apache2", [find("apache2"), "-DFOREGROUND", "-f", config])
        wait_listening(app, 80)

    def requests_served(self, app):
        return app.path("/var/log/access.log").read_text().count(" /mediawiki/")

    def job_log(self):
        return Path(self.jobs.host.path(f"{JOB_RUNNER}.log")).read_text()

    def jobs_done(self):
        return len(re.findall(r" t=\d+ good$", self.job_log(), re.MULTILINE))

    def jobs_waiting(self):
        """Omits a job that a restart of the runner interrupted, which stays claimed."""
        query = "SELECT COUNT(*) FROM wiki.job WHERE job_token = ''"
        return int(self.db.run(find("mariadb"), "--no-defaults", "-Ne", query)[1])

    def check(self):
        """Fails if a unit has exited, a job has failed, or MediaWiki has logged an error."""
        for machine in (self.front, self.db, *self.php_hosts):
            machine.check_units()
        failed = re.findall(r"^.* t=\d+ error=.*", self.job_log(), re.MULTILINE)
        expect(not failed, f"jobs failed: {failed[:3]}")
        for host in self.php_hosts:
            for name in ERROR_LOGS:
                log = host.path(f"/var/log/mediawiki/{name}.log")
                errors = log.read_text() if log.exists() else ""
                expect(not errors, f"{name}.log on {host.name}: {errors[:2000]}")
