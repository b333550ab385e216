"""A visitor outside the mesh, who edits pages and reads them back. No request is retried."""

import http.client
import itertools
import json
import threading
import urllib.parse

from deadlines import scaled
from family import SECONDS_MAX
from harness import Failed, expect

PAUSE_SECONDS = 0.5
PAGES = 3


class Visitor:
    def __init__(self, host, address):
        self.host, self.address = host, address
        self.edits = self.views = 0
        self.failures = []
        self.between_requests = threading.Lock()  # hold it to suspend the load
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.browse, daemon=True)
        self.thread.start()

    def stop(self):
        self.stopped.set()
        self.thread.join(scaled(SECONDS_MAX))

    def browse(self):
        self.host.enter()
        for number in itertools.count():
            for action in (self.edit, self.view):
                if self.stopped.wait(PAUSE_SECONDS):
                    return
                try:
                    with self.between_requests:
                        action(f"Page_{number % PAGES}", f"revision-{number}-text")
                except (Failed, OSError, ValueError, http.client.HTTPException) as failure:
                    self.failures.append(f"{action.__name__} {number}: {failure!r}")

    def request(self, method, path, body=None):
        connection = http.client.HTTPConnection(self.address, timeout=scaled(SECONDS_MAX))
        try:
            form = {"Content-Type": "application/x-www-form-urlencoded"} if body else {}
            connection.request(method, f"/mediawiki/{path}", body, {"Host": "front", **form})
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        expect(response.status == 200, f"{method} {path} returned {response.status}: {text[:300]}")
        return text

    def edit(self, title, marker):
        """The new category queues a job."""
        form = {"action": "edit", "format": "json", "token": "+\\", "title": title,
                "text": f"{marker} [[Category:{marker[::-1]}]]"}
        result = json.loads(self.request("POST", "api.php", urllib.parse.urlencode(form)))
        expect(result.get("edit", {}).get("result") == "Success", f"the edit of {title} returned {result}")
        self.edits += 1

    def view(self, title, marker):
        expect(marker in self.request("GET", f"index.php/{title}"), f"{title} lacks its last edit")
        self.views += 1
