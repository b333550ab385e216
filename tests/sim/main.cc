// The simulator's command line; scripts/sim and scripts/mutants are its callers. Seeds run in a child process, which a
// violation, a failed CHECK or a run without end simply ends: the parent then runs the seed again with its trace on,
// shows the last part of it, and goes on behind it in a new child.
#include <fmt/core.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/mutant.h"
#include "tests/sim/minimise.h"
#include "tests/sim/outcome.h"
#include "tests/sim/subjects.h"

namespace mesh::sim {
namespace {

constexpr int kUsageExit = 2;
constexpr std::size_t kTailLines = 120;
constexpr int kCpuSecondsPerSeedMax = 120;

struct Options {
  std::uint64_t seeds = 60;
  std::uint64_t first = 1;
  std::string_view what = "raft";
  std::string_view commit = "unknown";
  std::string_view mutant;
  bool trace = false;
  bool twice = false;
  bool stop_at_failure = false;
  bool list_mutants = false;
  Cuts cuts;
  std::optional<std::uint64_t> minimise;
};

constexpr std::string_view kUsage =
    "usage: sim [--seeds N] [--first S] [--what raft|members|locks|gossip|mesh|peering|all] [--trace] [--twice] [--stop-at-failure]\n"
    "           [--minimise SEED] [--cuts CUTS] [--commit ID] [--mutant NAME] [--list-mutants]\n";

std::optional<std::uint64_t> parse_number(std::string_view text) {
  std::uint64_t out = 0;
  const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (failed != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return out;
}

std::optional<Options> parse(const std::vector<std::string_view>& words) {
  Options out;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    if (word == "--trace") out.trace = true;
    else if (word == "--twice") out.twice = true;
    else if (word == "--stop-at-failure") out.stop_at_failure = true;
    else if (word == "--list-mutants") out.list_mutants = true;
    else if (i + 1 == words.size()) return std::nullopt;
    else if (word == "--what") out.what = words[++i];
    else if (word == "--commit") out.commit = words[++i];
    else if (word == "--mutant") out.mutant = words[++i];
    else if (word == "--cuts") {
      const auto cuts = parse_cuts(words[++i]);
      if (!cuts) return std::nullopt;
      out.cuts = *cuts;
    } else if (word == "--seeds" || word == "--first" || word == "--minimise") {
      const auto number = parse_number(words[++i]);
      if (!number) return std::nullopt;
      if (word == "--minimise") out.minimise = number;
      else (word == "--seeds" ? out.seeds : out.first) = *number;
    } else return std::nullopt;
  }
  return out;
}

bool plant(std::string_view name) {
  if (name.empty()) return true;
#ifdef MESH_MUTANTS
  for (const MutantRow& row : kMutants) {
    if (row.name != name) continue;
    planted_mutant = row.mutant;
    return true;
  }
#endif
  return false;
}

int list_mutants() {
#ifdef MESH_MUTANTS
  for (const MutantRow& row : kMutants) fmt::print("{} {}\n", row.name, row.text);
  return 0;
#else
  fmt::print(stderr, "sim: built without planted bugs (meson option mutants)\n");
  return kUsageExit;
#endif
}

void limit_cpu_time() {
  const itimerval limit{{0, 0}, {kCpuSecondsPerSeedMax, 0}};
  setitimer(ITIMER_VIRTUAL, &limit, nullptr);
}

void on_abort(int) {
  trace().print_tail();
  fmt::print("ABORTED: the failed check is above or on the standard error\n");
  std::fflush(nullptr);
}

// Every peer of a simulated server is correct: a message that is contained as "no correct peer sends this" is a bug.
void on_contained(const CheckSite& site, std::string_view message) {
  violation("contained at {}:{}: {}: {}", site.file, site.line, site.condition, message);
}

template <class Subject>
typename Subject::Report run_seed(std::uint64_t seed, const Cuts& cuts) {
  limit_cpu_time();
  return Subject::run(seed, cuts);
}

template <class Subject>
typename Subject::Report run_checked(std::uint64_t seed, const Options& options) {
  const auto report = run_seed<Subject>(seed, options.cuts);
  if (options.twice && run_seed<Subject>(seed, options.cuts) != report) violation("seed {} ran differently the second time", seed);
  return report;
}

// The child of a campaign: silent, a report per seed that held.
template <class Subject>
[[noreturn]] void campaign_child(int reports, std::uint64_t from, std::uint64_t end, const Options& options) {
  if (std::freopen("/dev/null", "w", stdout) == nullptr || std::freopen("/dev/null", "w", stderr) == nullptr) _exit(1);
  for (std::uint64_t seed = from; seed < end; ++seed) {
    const auto report = run_checked<Subject>(seed, options);
    if (write(reports, &report, sizeof(report)) != static_cast<ssize_t>(sizeof(report))) _exit(1);
  }
  _exit(0);
}

template <class Subject>
struct Totals {
  std::uint64_t held = 0;
  std::uint64_t failed = 0;
  Duration virtual_time{};
  Subject subject;

  void add(const typename Subject::Report& report) {
    ++held;
    virtual_time += report.virtual_time;
    subject.add(report);
  }
};

// Runs [from, end) until a seed fails; returns it, or `end`.
template <class Subject>
std::uint64_t run_range(std::uint64_t from, std::uint64_t end, const Options& options, Totals<Subject>& totals) {
  int ends[2];
  CHECK(pipe(ends) == 0, "pipe");
  std::fflush(nullptr);
  const pid_t child = fork();
  CHECK(child >= 0, "fork");
  if (child == 0) {
    close(ends[0]);
    campaign_child<Subject>(ends[1], from, end, options);
  }
  close(ends[1]);
  std::uint64_t done = from;
  for (typename Subject::Report report; read(ends[0], &report, sizeof(report)) == static_cast<ssize_t>(sizeof(report)); ++done) {
    totals.add(report);
  }
  close(ends[0]);
  int status = 0;
  waitpid(child, &status, 0);
  return done;
}

// Shows what the failing seed does; 0 if it does not fail this time.
template <class Subject>
int show_failure(std::uint64_t seed, const Options& options) {
  std::fflush(nullptr);
  const pid_t child = fork();
  CHECK(child >= 0, "fork");
  if (child == 0) {
    std::signal(SIGABRT, on_abort);
    trace().start(Trace::Mode::Tail, kTailLines);
    run_checked<Subject>(seed, options);
    std::fflush(nullptr);
    _exit(0);
  }
  int status = 0;
  waitpid(child, &status, 0);
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGVTALRM) fmt::print("NO END: {} s of CPU\n", kCpuSecondsPerSeedMax);
  return status;
}

struct Outcome {
  std::uint64_t seeds = 0;
  std::uint64_t failed = 0;
};

template <class Subject>
Outcome run_campaign(const Options& options) {
  Totals<Subject> totals;
  const MonoTime began = mono_now();
  const std::uint64_t end = options.first + options.seeds;
  for (std::uint64_t from = options.first; from < end;) {
    const std::uint64_t failed = run_range(from, end, options, totals);
    from = failed + 1;
    if (failed == end) break;
    ++totals.failed;
    fmt::print("---- seed {}, commit {}: failed\n", failed, options.commit);
    const int status = show_failure<Subject>(failed, options);
    if (status == 0) fmt::print("VIOLATION: seed {} held when it was run again: the run is not deterministic\n", failed);
    fmt::print("---- again: scripts/sim --what {} --first {} --seeds 1 --trace; what matters: --minimise {}\n", Subject::kName, failed, failed);
    if (options.stop_at_failure) break;
  }
  const std::chrono::duration<double> took = mono_now() - began;
  const double virtual_seconds = std::chrono::duration<double>(totals.virtual_time).count();
  totals.subject.print();
  const std::uint64_t seeds = totals.held + totals.failed;
  fmt::print("{:.2f} virtual cluster-hours in {:.1f} s: {:.0f} per wall hour, {:.0f} seeds per second\n", virtual_seconds / 3600,
             took.count(), virtual_seconds / took.count(), static_cast<double>(seeds) / took.count());
  return {seeds, totals.failed};
}

template <class Subject>
Outcome run_traced(const Options& options) {
  std::signal(SIGABRT, on_abort);
  for (std::uint64_t seed = options.first; seed < options.first + options.seeds; ++seed) {
    trace().start(Trace::Mode::All, 0);
    run_checked<Subject>(seed, options);
  }
  return {options.seeds, 0};
}

// Whether it was asked for; adds what came out.
template <class Subject>
bool run_subject(const Options& options, Outcome& sum) {
  if (options.what != Subject::kName && options.what != "all") return false;
  if (options.minimise) {
    const auto again = fmt::format("scripts/sim --what {}", Subject::kName);
    const int status = minimise(*options.minimise, [](std::uint64_t seed, const Cuts& cuts) { (void)Subject::run(seed, cuts); }, again);
    std::exit(status);
  }
  const Outcome outcome = options.trace ? run_traced<Subject>(options) : run_campaign<Subject>(options);
  sum.seeds += outcome.seeds;
  sum.failed += outcome.failed;
  return true;
}

int run(const std::vector<std::string_view>& words) {
  const auto options = parse(words);
  if (!options) {
    fmt::print(stderr, "{}", kUsage);
    return kUsageExit;
  }
  if (options->list_mutants) return list_mutants();
  if (!plant(options->mutant)) {
    fmt::print(stderr, "sim: no planted bug '{}' in this build; see --list-mutants\n", options->mutant);
    return kUsageExit;
  }
  set_contain_sink(&on_contained);
  Outcome sum;
  const std::array asked{run_subject<RaftSubject>(*options, sum), run_subject<MemberSubject>(*options, sum),
                         run_subject<LockSubject>(*options, sum), run_subject<GossipSubject>(*options, sum),
                         run_subject<MeshSubject>(*options, sum), run_subject<PeeringSubject>(*options, sum)};
  if (std::find(asked.begin(), asked.end(), true) == asked.end()) {
    fmt::print(stderr, "{}", kUsage);
    return kUsageExit;
  }
  fmt::print("{} seeds, {} failed\n", sum.seeds, sum.failed);
  return sum.failed == 0 ? 0 : 1;
}

}  // namespace
}  // namespace mesh::sim

int main(int argc, char** argv) { return mesh::sim::run({argv + 1, argv + argc}); }
