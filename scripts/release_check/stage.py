"""A stage of the release check, and selection among stages."""
import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Stage:
    name: str
    command: str  # for bash, in the copy; $JOURNAL is a file that lasts for one attempt
    needs: tuple[str, ...] = ()
    optional: bool = False

    @property
    def is_build(self) -> bool:
        return self.name.startswith("build-")

    def has_passed(self, status: int, last_line: str) -> bool:
        """A test stage must also report that something ran, and that nothing failed or was skipped."""
        summary = re.fullmatch(r"[1-9]\d* (passed, 0|runs, 0 targets) failed", last_line)
        return status == 0 and (self.is_build or summary is not None)


def select(stages: list[Stage], names: list[str], with_optional: bool) -> list[Stage]:
    """Adds what the named stages need. Raises ValueError for an unknown name."""
    known = [stage.name for stage in stages]
    if unknown := [name for name in names if name not in known]:
        raise ValueError(f"unknown stage {unknown[0]}; the stages are {', '.join(known)}")
    wanted = set(names) or {stage.name for stage in stages if with_optional or not stage.optional}
    for stage in reversed(stages):
        if stage.name in wanted:
            wanted.update(stage.needs)
    return [stage for stage in stages if stage.name in wanted]
