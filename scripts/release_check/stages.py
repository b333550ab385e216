"""The stages, in the order in which they run. A stage follows those that it needs."""
from stage import Stage

TEST = 'scripts/test --journal "$JOURNAL"'
DIST = "../packages"  # has revisions 1 and 2 of the same programs, to test package upgrades
PACKAGED = "build/packaged"  # where scripts/test --packages unpacks them

STAGES = [
    Stage("build-ci", "scripts/test --sanitize --full --build-only"),
    Stage("build-quick", "scripts/test --build-only"),  # for clang's warnings
    Stage("build-amd64", f"packaging/release --arch amd64 --out {DIST}/1"
                         f" && packaging/release --arch amd64 --repack --revision 2 --out {DIST}/2"),
    Stage("build-e2e", f"scripts/test --packages {DIST}/1 --full --build-only", ("build-amd64",)),
    Stage("build-arm64", f"packaging/release --arch arm64 --out {DIST}/1"
                         f" && scripts/platforms --packages {DIST}/1 arm64-build"),
    Stage("build-releases", "scripts/upgrade --build-only"),
    Stage("build-nspawn", f"scripts/nspawn --packages {DIST} --build-only", ("build-amd64",)),
    Stage("build-fuzzers", "scripts/fuzz --build-only"),
    Stage("build-threads", "scripts/test --threads --build-only", optional=True),
    Stage("build-coverage", "scripts/test --coverage --build-only", optional=True),

    Stage("ci", f"{TEST} --sanitize", ("build-ci",)),
    Stage("slow", f"{TEST} --sanitize --full --stage other full", ("build-ci",)),
    Stage("e2e", f"{TEST} --packages {DIST}/1 --full", ("build-e2e",)),
    Stage("upgrade", f"scripts/upgrade --new-build {PACKAGED}", ("build-e2e", "build-releases")),
    Stage("vm", f"scripts/vm --build {PACKAGED}", ("build-e2e",)),
    Stage("nspawn", f"scripts/nspawn --packages {DIST}", ("build-nspawn",)),
    Stage("platforms", f"scripts/platforms --packages {DIST}/1", ("build-amd64", "build-arm64")),
    Stage("clients", f"MESH_IMAGE_FILE=$(realpath {DIST}/1/*-amd64.oci.tar)"
                     f" scripts/clients --build {PACKAGED}", ("build-e2e",)),
    Stage("fuzz", "scripts/fuzz --no-save --seconds 20", ("build-fuzzers",)),

    Stage("threads", f"{TEST} --threads", ("build-threads",), optional=True),
    Stage("coverage", "scripts/test --coverage", ("build-coverage",), optional=True),
    Stage("sanitized-e2e", f"{TEST} --sanitize --full --stage e2e full", ("build-ci",), optional=True),
    Stage("fresh", "scripts/fresh sh -c 'scripts/demo && scripts/test'", optional=True),
]
