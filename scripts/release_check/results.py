"""The attempts at each stage of one commit, and the table that shows them."""
import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

from stage import Stage


@dataclass
class Attempt:
    outcome: Literal["unfinished", "passed", "failed"] = "unfinished"
    summary: str = ""
    seconds: float = 0
    starts: int = 0  # more than one if it was interrupted


class Results:
    def __init__(self, folder: Path) -> None:
        self.path = folder / "results.json"
        stored = json.loads(self.path.read_text()) if self.path.exists() else {}
        self.attempts = {name: [Attempt(**each) for each in attempts] for name, attempts in stored.items()}

    def save(self) -> None:
        temporary = self.path.with_suffix(".new")
        with temporary.open("w") as file:
            json.dump(self.attempts, file, default=asdict, indent=1)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self.path)

    def outcome(self, name: str) -> str:
        return self.attempts[name][-1].outcome if name in self.attempts else "not run"

    def unmet_needs(self, stage: Stage) -> list[str]:
        return [name for name in stage.needs if self.outcome(name) != "passed"]

    def reopen(self, stages: list[Stage]) -> None:
        """Adds an attempt to each finished stage. A passed build stays, because stages have tested it."""
        for stage in stages:
            outcome = self.outcome(stage.name)
            if outcome == "failed" or (outcome == "passed" and not stage.is_build):
                self.attempts[stage.name].append(Attempt())
        self.save()

    def start(self, name: str) -> Attempt:
        attempt = self.attempts.setdefault(name, [Attempt()])[-1]
        attempt.starts += 1
        self.save()
        return attempt

    def log(self, name: str) -> Path:
        return self.path.with_name(f"{name}.{len(self.attempts[name])}.log")

    def row(self, stage: Stage) -> tuple[str, str, str, str]:
        if stage.name not in self.attempts:
            notes = ["optional"] * stage.optional + [f"needs {name}" for name in self.unmet_needs(stage)]
            return stage.name, "not run", "", "; ".join(notes)
        *earlier, last = self.attempts[stage.name]
        notes = [last.summary] if last.summary else []
        notes += [f"attempt {number} {each.outcome}" for number, each in enumerate(earlier, 1)]
        if last.starts > 1:
            notes.append(f"interruptions: {last.starts - 1}")
        if last.starts and last.outcome != "passed":
            notes.append(f"see {self.log(stage.name).name}")
        return stage.name, last.outcome, f"{last.seconds / 60:.0f}", "; ".join(notes)

    def table(self, stages: list[Stage]) -> str:
        rows = [("Stage", "Result", "Minutes", "Details"), *map(self.row, stages)]
        return "\n".join("{:16}{:11}{:>7}  {}".format(*row).rstrip() for row in rows)
