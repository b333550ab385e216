#!/usr/bin/env python3
"""The fuzzer's model, generator and minimizer, without daemons."""

import types
import unittest
from pathlib import Path
from unittest import mock

import episode  # noqa: F401 (first, because it extends the module path)
import checks
import green
import plans
from model import Finding, Ledger, Outcome, Timeline, verdicts

SHOP, SECRET = ("export", "shop"), ("export", "secret")


def ledger_of(values):
    ledger = Ledger()
    ledger.record(values, Outcome.ACKNOWLEDGED)
    return ledger


class LedgerTest(unittest.TestCase):
    def test_an_acknowledged_change_must_be_stored_and_a_rejected_one_must_not(self):
        ledger = ledger_of({SHOP: True})
        ledger.record({SECRET: True}, Outcome.REJECTED)
        ledger.verify({SHOP: True}, "east")
        for wrong in ({}, {SHOP: True, SECRET: True}):
            self.assertRaises(Finding, ledger.verify, wrong, "east")

    def test_a_write_in_doubt_may_arrive_after_a_later_one(self):
        ledger = Ledger()
        ledger.record({SHOP: 1}, Outcome.UNKNOWN)
        ledger.record({SHOP: 2}, Outcome.ACKNOWLEDGED)
        self.assertEqual(ledger.possible(SHOP), {1, 2})
        ledger.resolve({SHOP: 1})
        self.assertEqual(ledger.possible(SHOP), {1})

    def test_undo_leaves_later_changes(self):
        ledger = ledger_of({SHOP: 1, SECRET: 1})
        delta = ledger.delta({SHOP: None, SECRET: 2})
        ledger.record({SHOP: None, SECRET: 3}, Outcome.ACKNOWLEDGED)
        ledger.undo(delta, Outcome.ACKNOWLEDGED)
        self.assertEqual(ledger.values, {SHOP: 1, SECRET: 3})

    def test_a_restore_rewinds(self):
        ledger = ledger_of({SHOP: True})
        saved = ledger.saved()
        ledger.record({SHOP: None, SECRET: True}, Outcome.ACKNOWLEDGED)
        undecided = ledger.saved()
        undecided.rewind(saved, Outcome.UNKNOWN)
        self.assertEqual(undecided.possible(SECRET), {True, None})
        ledger.rewind(saved, Outcome.ACKNOWLEDGED)
        self.assertEqual((ledger.values, ledger.doubts), ({SHOP: True}, {}))


class PolicyTest(unittest.TestCase):
    def test_precedence_and_exports(self):
        ledger = ledger_of({("intention", "web", "*"): "allow", ("intention", "*", "db"): "deny",
                            ("intention", "peer/west/*", "*"): "allow", ("export", "db"): True})
        for source, service, allowed in (("web", "api", True), ("web", "db", False),
                                         ("peer/west/web", "db", True), ("peer/west/web", "api", False)):
            self.assertEqual(verdicts(ledger.possible, source, service), {allowed}, (source, service))

    def test_a_host_may_lag_but_not_go_back(self):
        timeline = Timeline()
        for allowed in (True, False, True, False):
            timeline.extend({allowed})
        seen = [timeline.observe(allowed) for allowed in (True, True, False, True, False, True)]
        self.assertEqual(seen, [True] * 5 + [False])


class GreenTest(unittest.TestCase):
    """The verdicts of the invariant, for reports and failures that are functions of a simulated time."""

    def verify(self, clean, calls_work=lambda now: True, tolerates=lambda now: True):
        clock = types.SimpleNamespace(now=0, monotonic=lambda: clock.now)
        clock.sleep = lambda seconds: setattr(clock, "now", clock.now + seconds)

        def check(holds):
            def run(_world):
                if not holds(clock.now):
                    raise checks.NotRecovered("area", "it fails")
            return run
        with mock.patch.multiple(green, time=clock, is_clean=lambda _world: clean(clock.now),
                                 check_tolerance=check(tolerates)), \
                mock.patch.object(checks, "check_calls", check(calls_work)):
            try:
                return green.verify(None)
            except Finding as finding:
                return finding.signature

    def test_calls_may_fail_only_until_the_reports_are_due(self):
        self.assertIs(self.verify(lambda now: True, calls_work=lambda now: now > 40), True)
        self.assertIs(self.verify(lambda now: now < 40, calls_work=lambda now: False), False)
        self.assertEqual(self.verify(lambda now: now < 60, calls_work=lambda now: False),
                         "green but broken (calls)")

    def test_the_alarms_that_a_stopped_server_leaves_excuse_no_false_claim(self):
        self.assertEqual(self.verify(lambda now: not 0 < now < 20, tolerates=lambda now: False),
                         "green but broken (fault tolerance)")
        self.assertIs(self.verify(lambda now: now == 0, tolerates=lambda now: False), False)
        self.assertIs(self.verify(lambda now: True, tolerates=lambda now: now > 40), True)


class PlanTest(unittest.TestCase):
    def test_a_printed_plan_is_read_back(self):
        for seed in range(50):
            self.assertEqual(plans.parse(plans.text_of(plans.generate(seed, 40))), plans.generate(seed, 40))

    def test_seeds_reach_every_kind(self):
        kinds = {step.kind for generate in (plans.generate, plans.generate_teams)
                 for seed in range(50) for step in generate(seed, 40)[1:]}
        self.assertEqual(kinds, set(plans.KINDS))

    def test_the_stored_lists_are_valid(self):
        plans_read = [plans.parse(path.read_text()) for path in Path(__file__).with_name("lists").iterdir()]
        self.assertTrue(plans_read)

    def test_a_wrong_list_is_rejected(self):
        setup = plans.text_of(plans.generate(1, 0))
        for text in ("", "settle", setup + "explode", setup + "wait minutes=1"):
            self.assertRaises(ValueError, plans.parse, text)

    def test_minimizing_keeps_only_the_cause(self):
        plan = plans.generate(1, 40)
        cause = [plan[7], plan[30]]
        for step in cause:
            step.arguments.update({name: 1 for name in plans.SIZE_ARGUMENTS if name in step.arguments})

        def reproduce(candidate):
            return candidate if all(any(step is needed for step in candidate) for needed in cause) else None
        minimized = plans.minimize(plan, lambda batch: map(reproduce, batch), lambda: True, width=3)
        self.assertEqual(minimized, [plans.Action("setup", plans.SIMPLEST_SETUP), *cause])


if __name__ == "__main__":
    unittest.main()
