"""application.py PLAN: one instance of a staged HTTP service. SIGHUP makes it read the plan again.

The plan is JSON. graphs.py describes the steps in `routes` and `jobs`, and `Application.misbehave` the flaws.
"""

import contextlib
import json
import os
import random
import signal
import socket
import sys
import threading
import time

from drivers import DRIVERS, Rejected

POOL_SIZES = {"http": 32, "redis": 4, "postgres": 4, "mariadb": 4}
POOL_WAIT_SECONDS = 2
BODY = b"x" * 600


def spawn(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


class Pool:
    def __init__(self, driver, port, seconds):
        self.connect = lambda: DRIVERS[driver](port, seconds)
        self.slots, self.idle = threading.Semaphore(POOL_SIZES[driver]), []

    def call(self, request):
        if not self.slots.acquire(timeout=POOL_WAIT_SECONDS):
            raise TimeoutError("the pool is exhausted")
        try:
            try:
                self.use(self.idle.pop(), request)
            except (IndexError, ConnectionResetError, BrokenPipeError):  # none was idle, or it was stale
                self.use(self.connect(), request)
        finally:
            self.slots.release()

    def use(self, connection, request):
        try:
            connection.call(request)
        except Rejected:
            self.idle.append(connection)
            raise
        except OSError:
            connection.close()
            raise
        self.idle.append(connection)


class Application:
    def __init__(self, path):
        self.path, self.jobs, self.leaked = path, set(), []
        self.worker = threading.Lock()
        self.read_plan()
        self.pools = {name: Pool(*upstream) for name, upstream in self.plan["upstreams"].items()}

    def read_plan(self):
        with open(self.path) as text:
            self.plan = json.load(text)

    def start_jobs(self):
        for name in self.plan["jobs"].keys() - self.jobs:
            self.jobs.add(name)
            spawn(self.repeat, name)

    def repeat(self, name):
        """A job with a `rate` does not wait for its previous run. Any other job pauses between runs."""
        time.sleep(random.random())
        while job := self.plan["jobs"].get(name):
            if "rate" in job:
                spawn(self.run_job, job)
                time.sleep(random.uniform(0.5, 1.5) / job["rate"])
            else:
                time.sleep(job["pause"] if self.run_job(job) else max(job["pause"], 0.5))

    def run_job(self, job):
        start, error = time.time(), ""
        try:
            self.run(job["steps"])
        except (OSError, RuntimeError) as failure:
            error = repr(failure)
        if job.get("measured"):
            os.write(2, (json.dumps([start, time.time() - start, error]) + "\n").encode())
        return not error

    def run(self, steps):
        for name, *arguments in steps:
            getattr(self, "step_" + name)(*arguments)

    def step_call(self, service, request):
        self.pools[service].call(request.replace("{}", str(random.randrange(1, 1000))))

    def step_parallel(self, first, second):
        results = []
        thread = spawn(lambda: results.append(self.run_job({"steps": [first]})))
        try:
            self.run([second])
        finally:
            thread.join()
        if results != [True]:
            raise Rejected("a parallel call failed")

    def step_sometimes(self, share, step):
        if random.random() < share:
            self.run([step])

    def step_wait(self, least, most):
        time.sleep(random.uniform(least, most))

    def step_exclusive(self, seconds):
        if not self.worker.acquire(timeout=POOL_WAIT_SECONDS):
            raise TimeoutError("the worker is busy")
        time.sleep(seconds)
        self.worker.release()

    def step_compute(self, seconds):
        end = time.thread_time() + seconds
        while time.thread_time() < end:
            pass

    def step_leak(self, size):
        self.leaked.append(b"x" * size)

    def step_log(self, size):
        with open(self.path.removesuffix(".json") + "/log", "ab", buffering=0) as log:
            log.write(bytes(size))

    def misbehave(self, steps=(), share=0, status=500):
        """Runs additional steps before each request, and fails a share of the requests."""
        self.run(steps)
        return status if random.random() < share else None

    def respond(self, path):
        if path == "/health":
            return 200
        steps = self.plan["routes"].get("/" + path.split("/")[1])
        if steps is None:
            return 404
        try:
            return self.misbehave(**self.plan["flaw"]) or self.run(steps) or 200
        except (OSError, RuntimeError):
            return 500

    def serve(self, connection):
        with connection, connection.makefile("rb") as lines, contextlib.suppress(OSError):
            while request := lines.readline():
                while lines.readline().strip():
                    pass
                status = self.respond(request.split()[1].decode())
                body = BODY if status == 200 else b"failed\n"
                connection.sendall(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n" % (status,
                                                                                     len(body)) + body)

    def main(self):
        signal.signal(signal.SIGHUP, lambda *_: (self.read_plan(), self.start_jobs()))
        listener = socket.create_server(("127.0.0.1", self.plan["port"]))
        self.start_jobs()
        print("ready", flush=True)
        while True:
            connection, _ = listener.accept()
            try:
                spawn(self.serve, connection)
            except RuntimeError:
                connection.close()


if __name__ == "__main__":
    Application(sys.argv[1]).main()
