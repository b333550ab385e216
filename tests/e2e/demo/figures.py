"""The demo's measurements. Those of the quick build would mislead, so it prints none."""

from harness import run


class Figures(list):
    """The rows of the final table."""

    def __init__(self, programs):
        self.shown = "+quick" not in run([programs.meshctl, "version"])[1]

    def took(self, seconds):
        """The end of a step's sentence."""
        if not self.shown:
            return ""
        return f" in {1000 * seconds:.0f} ms" if seconds < 1 else f" in {seconds:.1f} s"

    def print(self):
        if not self.shown:
            print("\nThis is the quick, mostly unoptimized build. To measure speed: scripts/demo --release")
        elif self:
            width = max(len(what) for what, _ in self)
            print("\nMeasurements")
            for what, figure in self:
                print(f"  {what:<{width}}  {figure}")
        print(flush=True)
