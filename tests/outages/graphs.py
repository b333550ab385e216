"""The two applications in which outages are staged.

shop:  users -> web -> catalog (2) -> cache (Redis, pipelined), db (PostgreSQL)     in parallel with cart
                    -> cart        -> cache
                    -> checkout    -> payment and db, in parallel; it also polls db
       billing -> payment, db                                                       in the background

feed:  users -> gateway -> timeline -> posts (2) -> sql (MariaDB), people           in parallel with people
                                    -> people    -> posts                           a cycle
                        -> queue (Redis); it also long-polls notify
       worker -> queue (a blocking read), sql, people                               in the background

A step is ["call", service, request], ["parallel", step, step], ["sometimes", share, step], ["wait", least,
most], ["exclusive", seconds] on the instance's only worker, ["compute", seconds], ["leak", bytes] or
["log", bytes]. In a request, {} stands for a random key.
"""

from dataclasses import dataclass, field

RATE = 3  # user requests per second


@dataclass
class Role:
    hosts: str  # a has the server and the users, b and c have applications, and d has the data
    driver: str = "http"
    routes: dict = field(default_factory=dict)
    jobs: dict = field(default_factory=dict)
    calls: dict = field(default_factory=dict)  # each callee's timeout in seconds


def call(service, request):
    return ["call", service, request]


def users(front):
    job = {"rate": RATE, "measured": True, "steps": [call(front, "/home/{}")]}
    return Role("a", jobs={"browse": job}, calls={front: 8})


THINK = ["wait", 0.002, 0.008]

SHOP = {
    "users": users("web"),
    "web": Role("b", calls={"catalog": 4, "cart": 4, "checkout": 4}, routes={"/home": [
        THINK, ["parallel", call("catalog", "/products/{}"), call("cart", "/cart/{}")],
        ["sometimes", 0.7, call("checkout", "/orders")]]}),
    "catalog": Role("bc", calls={"cache": 2, "db": 5}, routes={"/products": [
        THINK, call("cache", "GET product:{}; GET price:{}; GET stock:{}"),
        ["sometimes", 0.4, call("db", "SELECT * FROM products WHERE id = {}")]]}),
    "cart": Role("c", calls={"cache": 2}, routes={"/cart": [
        THINK, call("cache", "HINCRBY cart:{} items 1; EXPIRE cart:{} 600")]}),
    "checkout": Role(
        "c", calls={"payment": 3, "db": 5},
        routes={"/orders": [THINK, ["parallel", call("payment", "/charges"), call(
            "db", "UPDATE stock SET sold = sold + 1 WHERE id = {}; "
                  "INSERT INTO orders (note) VALUES (repeat('x', 1500))")]]},
        jobs={"outbox": {"pause": 2, "steps": [call("db", "SELECT max(id) FROM orders")]}}),
    "payment": Role("b", routes={"/charges": [THINK, ["exclusive", 0.04]]}),
    "billing": Role("b", calls={"payment": 3, "db": 5}, jobs={
        "refunds": {"pause": 3, "steps": [call("payment", "/charges")]},
        "report": {"pause": 5, "steps": [call("db", "SELECT count(*) FROM products")]}}),
    "db": Role("d", "postgres"),
    "cache": Role("d", "redis"),
}

FEED = {
    "users": users("gateway"),
    "gateway": Role(
        "b", calls={"timeline": 6, "queue": 2, "notify": 40},
        routes={"/home": [THINK, call("timeline", "/timeline/{}"),
                          ["sometimes", 0.5, call("queue", "LPUSH views {}; LTRIM views 0 999")]]},
        jobs={"listen": {"pause": 0, "steps": [call("notify", "/events")]}}),
    "timeline": Role("c", calls={"posts": 4, "people": 4}, routes={"/timeline": [
        THINK, ["parallel", call("posts", "/posts/{}"), call("people", "/profiles/{}")]]}),
    "posts": Role("bc", calls={"sql": 5, "people": 3}, routes={
        "/posts": [THINK, call("sql", "SELECT id, body FROM feed.posts WHERE author = {} LIMIT 100"),
                   ["sometimes", 0.4, call("sql", "INSERT INTO feed.views (post) VALUES ({})")],
                   ["sometimes", 0.4, call("people", "/names/{}")]],
        "/counts": [THINK]}),
    "people": Role("b", calls={"posts": 3}, routes={
        "/profiles": [["exclusive", 0.03], ["sometimes", 0.5, call("posts", "/counts/{}")]],
        "/names": [THINK]}),
    "notify": Role("c", routes={"/events": [["wait", 0.5, 6]]}),
    "worker": Role("b", calls={"queue": 10, "sql": 5, "people": 3}, jobs={
        "views": {"pause": 0, "steps": [call("queue", "BRPOP views 5"),
                                        call("sql", "INSERT INTO feed.views (post) VALUES ({})")]},
        "digest": {"pause": 3, "steps": [call("people", "/profiles/{}")]}}),
    "sql": Role("d", "mariadb"),
    "queue": Role("d", "redis"),
}

GRAPHS = {"shop": SHOP, "feed": FEED}
