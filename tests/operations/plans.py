"""Action lists: generating them from a seed, printing, parsing and minimizing them."""

import collections
import dataclasses
import math
import random

SITES = ("east", "west")
KINDS = {}
Kind = collections.namedtuple("Kind", "function family weight arguments")
SIMPLEST_SETUP = {"east_servers": 1, "west_servers": 1, "gateway": "none", "partial": "none"}
TEAMS = "teams"  # the family of --teams, which has a site of its own
SIZE_ARGUMENTS = ("count", "bytes", "seconds")


def action(family, weight=1, **arguments):
    """Registers function(world, **arguments). Each argument is a tuple of choices or a function of a Draw."""
    def register(function):
        KINDS[function.__name__] = Kind(function, family, weight, arguments)
        return function
    return register


@dataclasses.dataclass
class Action:
    kind: str
    arguments: dict

    def __str__(self):
        return " ".join([self.kind, *(f"{name}={value}" for name, value in self.arguments.items())])

    def replaced(self, **arguments):
        return Action(self.kind, {**self.arguments, **arguments})


def text_of(plan):
    return "".join(f"{step}\n" for step in plan)


def parse(text):
    """The inverse of text_of. Comments start with #."""
    plan = []
    for line in text.splitlines():
        kind, *words = line.partition("#")[0].split() or [None]
        if kind is None:
            continue
        arguments = {name: int(value) if value.removeprefix("-").isdigit() else value
                     for name, _, value in (word.partition("=") for word in words)}
        if not plan and kind != "setup":
            raise ValueError(f"the first action must be setup, not {kind!r}")
        if plan and kind not in KINDS:
            raise ValueError(f"unknown action {kind!r}; the actions are {', '.join(sorted(KINDS))}")
        names = KINDS[kind].arguments if plan else SIMPLEST_SETUP
        if set(arguments) != set(names):
            raise ValueError(f"{line.strip()!r}: {kind} takes {', '.join(names) or 'no arguments'}")
        plan.append(Action(kind, arguments))
    if not plan:
        raise ValueError("the action list is empty")
    if len({KINDS[step.kind].family == TEAMS for step in plan[1:]}) > 1:
        raise ValueError("the actions of --teams cannot be mixed with others")
    return plan


class Draw:
    """Random arguments. Most concern one host and its site, because faults need troubles that meet."""

    def __init__(self, rng, small):
        self.rng, self.small = rng, small
        self.focus_site = rng.choice(SITES)
        self.focus_role = rng.choice(("a", "a", "b", "c", "leader"))
        self.focus = rng.choice((0.5, 0.8, 0.95))

    def site(self):
        return self.focus_site if self.rng.random() < self.focus else self.rng.choice(SITES)

    def host(self, roles=("a", "b", "c", "leader", "follower")):
        if self.focus_role in roles and self.rng.random() < self.focus:
            return f"{self.focus_site}-{self.focus_role}"
        return f"{self.site()}-{self.rng.choice(roles)}"

    def agent(self):
        return self.host(("a", "b"))

    def size(self, limit):
        """Usually a size of any magnitude up to the limit; sometimes the limit itself, or more."""
        if self.small or self.rng.random() < 0.2:
            return self.rng.randint(0, 8)
        if self.rng.random() < 0.88:
            return round(math.exp(self.rng.uniform(math.log(8), math.log(limit))))
        return self.rng.choice((limit, limit + 1, limit * 5 // 4))

    def step(self, name):
        return Action(name, {key: source(self) if callable(source) else self.rng.choice(source)
                             for key, source in KINDS[name].arguments.items()})


def size(limit):
    return lambda draw: draw.size(limit)


def swarm(rng):
    """The kinds of action for one seed. Omitting most families makes combinations of the rest frequent."""
    families = sorted({kind.family for kind in KINDS.values()} - {"always", TEAMS})
    troubles = [family for family in families if family.startswith("trouble/")]
    operations = [family for family in families if family not in troubles]
    chosen = {"always", *rng.sample(troubles, rng.randint(2, 4)), *rng.sample(operations, rng.randint(2, 3))}
    return [name for name in sorted(KINDS) if KINDS[name].family in chosen]


def generate(seed, length, small=False):
    rng = random.Random(seed)
    draw = Draw(rng, small)
    setup = {**SIMPLEST_SETUP, f"{draw.focus_site}_servers": rng.choice((1, 3)),
             "gateway": rng.choice(("none", "none", *SITES)), "partial": rng.choice(("none", "both", *SITES))}
    names = swarm(rng)
    weights = [KINDS[name].weight * rng.choice((0.5, 1, 2)) for name in names]
    names = rng.choices(names, weights, k=length)
    return [Action("setup", setup), *map(draw.step, names)]


def generate_teams(seed, length, small=False):
    rng = random.Random(seed)
    names = [name for name in sorted(KINDS) if KINDS[name].family == TEAMS]
    focus = rng.choices(names, [KINDS[name].weight for name in names])[0]
    weights = [KINDS[name].weight * (4 if name == focus else 1) for name in names]
    names = rng.choices(names, weights, k=length)
    return [Action("setup", SIMPLEST_SETUP), *map(Draw(rng, small).step, names)]


def removals(steps):
    """Groups of steps that may be irrelevant, the largest first."""
    for key in (lambda step: step.arguments.get("site", step.arguments.get("host", "")).partition("-")[0],
                lambda step: KINDS[step.kind].family, lambda step: step.kind):
        groups = collections.defaultdict(list)
        for step in steps:
            groups[key(step)].append(step)
        yield from sorted(groups.values(), key=len, reverse=True)
    width = len(steps)
    while width > 1:
        width = (width + 1) // 2
        yield from (steps[start:start + width] for start in range(0, len(steps), width))


def reductions(plan):
    """Pairs of a simpler plan and the IDs of the steps that it lacks, or another name for the reduction."""
    setup, steps = plan[0], plan[1:]
    if setup.arguments != SIMPLEST_SETUP:
        yield [setup.replaced(**SIMPLEST_SETUP), *steps], frozenset({"setup"})
    for group in removals(steps):
        gone = frozenset(map(id, group))
        if len(gone) < len(steps):
            yield [step for step in plan if id(step) not in gone], gone
    for name, value in SIMPLEST_SETUP.items():
        if setup.arguments[name] != value:
            yield [setup.replaced(**{name: value}), *steps], frozenset({name})
    for position, step in enumerate(steps, 1):
        for name in SIZE_ARGUMENTS:
            if step.arguments.get(name, 0) > 8:
                smaller = step.replaced(**{name: step.arguments[name] // 2})
                yield [*plan[:position], smaller, *plan[position + 1:]], frozenset({f"{position} {smaller}"})


def minimize(plan, reproduce, has_time, width=1):
    """Delta debugging. reproduce(plans) gives, for each, the part that ran if it failed alike, or else None.

    A run takes many seconds, so `width` are tried together, and no group is tried if a part of it is needed.
    """
    needed, seen = set(), list(plan)  # The copy keeps the steps alive, and so their IDs unique.
    while has_time():
        alive = set(map(id, plan))
        needed = {frozenset(one for one in name if one in alive or isinstance(one, str)) for name in needed}
        batch = {}
        for candidate, name in reductions(plan):
            if len(batch) < width and not any(group and group <= name for group in needed):
                batch[name] = candidate
        if not batch:
            break
        results = list(reproduce(list(batch.values())))
        needed.update(name for name, result in zip(batch, results) if result is None)
        plan = min(filter(None, results), key=len, default=plan)
        seen += plan
    return plan
