"""Small blocking clients for the staged applications. PostgreSQL and MariaDB use their own C libraries.

An address is a port on 127.0.0.1, or the path of a Unix socket. `Rejected` leaves the connection usable,
and any other OSError does not.
"""

import ctypes
import functools
import socket
from ctypes import c_char_p, c_int, c_uint, c_ulong, c_void_p

DATABASE_SECONDS = 5


class Rejected(OSError):
    """The server responded with an error."""


class Stream:
    def __init__(self, address, seconds):
        if isinstance(address, str):
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.connect(address)
        else:
            self.socket = socket.socket()
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.socket.settimeout(seconds)
            self.socket.connect(("127.0.0.1", address))
        self.input = self.socket.makefile("rb")

    def line(self):
        line = self.input.readline()
        if not line:
            raise ConnectionResetError("the server closed the connection")
        return line.rstrip()

    def close(self):
        self.input.close()
        self.socket.close()


class Http(Stream):
    def call(self, path):
        self.socket.sendall(b"GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n" % path.encode())
        status, length = int(self.line().split()[1]), 0
        while line := self.line().lower():
            if line.startswith(b"content-length:"):
                length = int(line[15:])
        self.input.read(length)
        if status >= 400:
            raise Rejected(f"status {status}")


class Redis(Stream):
    def call(self, commands):
        """Sends all commands before it reads a reply."""
        data = ""
        for words in map(str.split, commands.split(";")):
            data += f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        self.socket.sendall(data.encode())
        errors = [error for _ in commands.split(";") if (error := self.read_reply())]
        if errors:
            raise Rejected(errors[0])

    def read_reply(self):
        line = self.line()
        if line[:1] == b"$" and line != b"$-1":
            self.input.read(int(line[1:]) + 2)
        elif line[:1] == b"*":
            for _ in range(int(line[1:])):
                self.read_reply()
        return line.decode() if line[:1] == b"-" else None


def load(name, **signatures):
    library = ctypes.CDLL(name)
    for function, (result, *arguments) in signatures.items():
        getattr(library, function).restype, getattr(library, function).argtypes = result, arguments
    return library


@functools.cache
def libpq():
    return load("libpq.so.5", PQconnectdb=(c_void_p, c_char_p), PQstatus=(c_int, c_void_p),
                PQexec=(c_void_p, c_void_p, c_char_p), PQresultStatus=(c_int, c_void_p),
                PQclear=(None, c_void_p), PQerrorMessage=(c_char_p, c_void_p), PQfinish=(None, c_void_p))


class Postgres:
    SUCCESS = (1, 2)  # PGRES_COMMAND_OK, PGRES_TUPLES_OK

    def __init__(self, address, seconds, user="app"):
        place = f"host={address}" if isinstance(address, str) else f"host=127.0.0.1 port={address}"
        self.handle = libpq().PQconnectdb(
            f"{place} user={user} dbname=postgres connect_timeout={seconds} gssencmode=disable".encode())
        if libpq().PQstatus(self.handle):
            error = libpq().PQerrorMessage(self.handle).decode()
            self.close()
            raise ConnectionError(error)

    def call(self, statement):
        result = libpq().PQexec(self.handle, statement.encode())
        status = libpq().PQresultStatus(result)
        libpq().PQclear(result)
        if status not in self.SUCCESS:
            kind = ConnectionError if libpq().PQstatus(self.handle) else Rejected
            raise kind(libpq().PQerrorMessage(self.handle).decode())

    def close(self):
        libpq().PQfinish(self.handle)


@functools.cache
def libmariadb():
    connect = (c_void_p, c_void_p, c_char_p, c_char_p, c_char_p, c_char_p, c_uint, c_char_p, c_ulong)
    return load("libmariadb.so.3", mysql_init=(c_void_p, c_void_p), mysql_real_connect=connect,
                mysql_options=(c_int, c_void_p, c_int, c_void_p), mysql_query=(c_int, c_void_p, c_char_p),
                mysql_store_result=(c_void_p, c_void_p), mysql_free_result=(None, c_void_p),
                mysql_errno=(c_uint, c_void_p), mysql_error=(c_char_p, c_void_p),
                mysql_close=(None, c_void_p))


class Mariadb:
    TIMEOUT_OPTIONS = (0, 11)  # MYSQL_OPT_CONNECT_TIMEOUT, MYSQL_OPT_READ_TIMEOUT
    CLIENT_ERRORS = range(2000, 3000)

    def __init__(self, address, seconds, user="app"):
        library = libmariadb()
        self.handle = library.mysql_init(None)
        for option in self.TIMEOUT_OPTIONS:
            library.mysql_options(self.handle, option, ctypes.byref(c_uint(seconds)))
        local = isinstance(address, str)
        host, port, path = (None, 0, address.encode()) if local else (b"127.0.0.1", address, None)
        if not library.mysql_real_connect(self.handle, host, user.encode(), None, None, port, path, 0):
            error = library.mysql_error(self.handle).decode()
            self.close()
            raise ConnectionError(error)

    def call(self, statement):
        library = libmariadb()
        if not library.mysql_query(self.handle, statement.encode()):
            library.mysql_free_result(library.mysql_store_result(self.handle))
        if number := library.mysql_errno(self.handle):
            kind = ConnectionError if number in self.CLIENT_ERRORS else Rejected
            raise kind(library.mysql_error(self.handle).decode())

    def close(self):
        libmariadb().mysql_close(self.handle)


DRIVERS = {"http": Http, "redis": Redis, "postgres": Postgres, "mariadb": Mariadb}
