# shellcheck shell=bash disable=SC2154  # toolchain.sh sets $clang_version
# Line coverage for scripts/test --coverage. The counters are in mapped files, so a killed daemon loses none.

configure_coverage() {
  # meson's test of the compiler would write default.profraw into the checkout.
  LLVM_PROFILE_FILE=/dev/null LDFLAGS=-fprofile-instr-generate quick "$1" \
    -Dcpp_args='-fprofile-instr-generate=/dev/null -fcoverage-mapping -mllvm -runtime-counter-relocation'
}

# start_coverage BUILD PROFILES: programs count into the folder PROFILES from now on.
start_coverage() {
  local program
  export LLVM_PROFILE_FILE=$2/%m%c.profraw
  # Tests run these as other users too, who must be able to write the files.
  chmod 755 "$2"
  for program in "$1"/{daemon/{meshd,meshd-server,steer/meshd-steer,netns/meshd-netns},cli/meshctl}; do
    [ ! -x "$program" ] || (umask 0 && "$program" --help >/dev/null) || return
  done
}

# report_coverage BUILD PROFILES: prints a table by folder, and writes BUILD/uncovered.txt.
report_coverage() {
  local objects
  mapfile -t objects < <(find "$1"/{cli,daemon,tests} -name node_modules -prune -o -type f -executable \
    \( -name 'mesh*' ! -name meshd-idle -o -name 'unit_*' -o -name sim -o -name replay \) -printf '--object\n%p\n')
  "llvm-profdata-$clang_version" merge --sparse --output="$1/coverage.profdata" "$2"/*.profraw &&
    "llvm-cov-$clang_version" export --format=lcov --skip-functions --instr-profile="$1/coverage.profdata" "${objects[@]:1}" |
    python3 -B tests/runner/line_coverage.py "$1/uncovered.txt"
}
