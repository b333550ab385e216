// The command line, for scripts/sim and scripts/mutants. Seeds run in a child process, which a violation or a
// crash ends. The parent then shows the end of that seed's trace, and continues in a new child.
#include <fmt/core.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <span>

#include "base/check.h"
#include "base/mutant.h"
#include "base/telemetry/log.h"
#include "base/text/integer.h"
#include "tests/sim/proxy/invariant.h"
#include "tests/sim/proxy/run.h"
#include "tests/sim/proxy/snapshots.h"

namespace mesh::proxy_sim {
namespace {

constexpr int kUsageExit = 2;
constexpr std::size_t kTailLines = 120;
constexpr int kCpuSecondsPerSeedMax = 20;

constexpr std::string_view kUsage =
    "usage: proxy_sim [--what proxy] [--seeds N] [--first S] [--trace] [--twice] [--stop-at-failure]\n"
    "                 [--ignore INVARIANT]... [--commit ID] [--mutant NAME] [--list-mutants]\n";

struct Options {
  std::uint64_t seeds = 60;
  std::uint64_t first = 1;
  std::string_view commit = "unknown";
  bool trace = false;
  bool twice = false;
  bool stop_at_failure = false;
  bool list_mutants = false;
};

int list_mutants() {
#ifdef MESH_MUTANTS
  for (const MutantRow& row : kMutants) fmt::print("{} {}\n", row.name, row.text);
  return 0;
#else
  fmt::print(stderr, "proxy_sim: built without planted bugs (meson option mutants)\n");
  return kUsageExit;
#endif
}

bool plant_mutant([[maybe_unused]] std::string_view name) {
#ifdef MESH_MUTANTS
  for (const MutantRow& row : kMutants) {
    if (row.name != name) continue;
    planted_mutant = row.mutant;
    return true;
  }
#endif
  return false;
}

bool set_option(Options& options, std::string_view name, std::string_view value) {
  if (name == "--what") return value == "proxy";
  if (name == "--ignore") return ignore_invariant(value);
  if (name == "--mutant") return plant_mutant(value);
  if (name == "--commit") {
    options.commit = value;
    return true;
  }
  const auto number = parse_integer<std::uint64_t>(value);
  if (!number || (name != "--seeds" && name != "--first")) return false;
  (name == "--seeds" ? options.seeds : options.first) = *number;
  return true;
}

std::optional<Options> parse_options(std::span<char*> words) {
  Options options;
  for (std::size_t at = 0; at < words.size(); ++at) {
    const std::string_view word = words[at];
    if (word == "--trace") {
      options.trace = true;
    } else if (word == "--twice") {
      options.twice = true;
    } else if (word == "--stop-at-failure") {
      options.stop_at_failure = true;
    } else if (word == "--list-mutants") {
      options.list_mutants = true;
    } else if (++at == words.size() || !set_option(options, word, words[at])) {
      fmt::print(stderr, "proxy_sim: invalid option or value: {}\n{}", word, kUsage);
      return std::nullopt;
    }
  }
  return options;
}

RunReport run_checked(std::uint64_t seed, const Options& options) {
  const itimerval limit{{0, 0}, {kCpuSecondsPerSeedMax, 0}};
  setitimer(ITIMER_VIRTUAL, &limit, nullptr);
  const RunReport report = run_seed(seed);
  if (options.twice && run_seed(seed) != report)
    sim::violation("seed {} ran differently the second time", seed);
  return report;
}

// Returns the child's wait status. A normal exit lets LeakSanitizer run.
template <class Child, class Parent>
int in_child(Child child, Parent meanwhile) {
  std::fflush(nullptr);
  const pid_t pid = fork();
  CHECK(pid >= 0, "fork");
  if (pid == 0) {
    child();
    std::exit(0);
  }
  meanwhile();
  int status = 0;
  waitpid(pid, &status, 0);
  return status;
}

void show_failure(std::uint64_t seed, const Options& options) {
  fmt::print("---- seed {}, commit {}: failed\n", seed, options.commit);
  const auto rerun = [&] {
    std::signal(SIGABRT, [](int) {
      sim::trace().print_tail();
      std::fflush(nullptr);
    });
    setvbuf(stdout, nullptr, _IOLBF, 0);
    sim::trace().start(sim::Trace::Mode::Tail, kTailLines);
    (void)run_checked(seed, options);
  };
  const int status = in_child(rerun, [] {});
  if (status == 0) fmt::print("VIOLATION: seed {} held when it was run again\n", seed);
  const int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
  if (signal == SIGVTALRM)
    fmt::print("NO END: {} s of CPU\n", kCpuSecondsPerSeedMax);
  else if (signal != 0)
    fmt::print("VIOLATION: the run ended with signal {}\n", signal);
  fmt::print("---- again: scripts/sim --what proxy --first {} --seeds 1 --trace\n", seed);
}

class Campaign {
 public:
  explicit Campaign(const Options& options) : options_(options), next_(options.first) {}

  // Returns the number of failures.
  std::uint64_t run() {
    while (next_ < end() && !(failed_ != 0 && options_.stop_at_failure)) {
      if (run_until_failure()) continue;
      ++failed_;
      if (next_ < end())
        show_failure(next_++, options_);
      else
        fmt::print("VIOLATION: the process failed at its exit; see the standard error\n");
    }
    print_summary();
    return failed_;
  }

 private:
  [[nodiscard]] std::uint64_t end() const { return options_.first + options_.seeds; }

  bool run_until_failure() {
    int ends[2];
    CHECK(pipe(ends) == 0, "pipe");
    const auto run_seeds = [&] {
      CHECK(std::freopen("/dev/null", "w", stdout) != nullptr);
      for (std::uint64_t seed = next_; seed < end(); ++seed) {
        const RunReport report = run_checked(seed, options_);
        CHECK(write(ends[1], &report, sizeof report) == sizeof report);
      }
    };
    const auto collect = [&] {
      close(ends[1]);
      for (RunReport report; read(ends[0], &report, sizeof report) == sizeof report; ++next_) {
        total_.virtual_time += report.virtual_time;
        total_.requests += report.requests;
        total_.failures += report.failures;
        total_.repeats += report.repeats;
      }
      close(ends[0]);
    };
    return in_child(run_seeds, collect) == 0;
  }

  void print_summary() const {
    rusage usage{};
    getrusage(RUSAGE_CHILDREN, &usage);
    const Duration cpu = seconds(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                         microseconds(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
    fmt::print("{} requests, {} failed with a cause, {} repeats\n", total_.requests, total_.failures,
               total_.repeats);
    fmt::print("{:.2f} virtual hours in {:.1f} s of CPU\n", in_seconds(total_.virtual_time) / 3600,
               in_seconds(cpu));
    fmt::print("{} seeds, {} failed\n", next_ - options_.first, failed_);
  }

  const Options options_;
  std::uint64_t next_;
  std::uint64_t failed_ = 0;
  RunReport total_;
};

int run_program(std::span<char*> words) {
  const std::optional<Options> options = parse_options(words);
  if (!options) return kUsageExit;
  if (options->list_mutants) return list_mutants();
  set_log_level(LogLevel::Error);
  set_contain_sink([](const CheckSite& site, std::string_view message) {
    sim::violation("contained at {}:{}: {}: {}", site.file, site.line, site.condition, message);
  });
  prepare_snapshots();
  if (!options->trace) return Campaign(*options).run() == 0 ? 0 : 1;
  setvbuf(stdout, nullptr, _IOLBF, 0);
  sim::trace().start(sim::Trace::Mode::All, 0);
  for (std::uint64_t seed = options->first; seed < options->first + options->seeds; ++seed)
    fmt::print("seed {}: fingerprint {:016x}\n", seed, run_checked(seed, *options).fingerprint);
  fmt::print("{} seeds, 0 failed\n", options->seeds);
  return 0;
}

}  // namespace
}  // namespace mesh::proxy_sim

int main(int argc, char** argv) { return mesh::proxy_sim::run_program({argv + 1, argv + argc}); }
