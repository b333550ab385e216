// Runs the health checks of this node and reports what they find.
//
// A check runs first after a random share of its interval (so that the checks of a host do not all run at
// once), then an interval after each start. A critical check also gets an early run, so that a healthy instance does not wait
// for traffic. Runs never overlap: one that outlasts the interval delays the next. A TTL check
// becomes critical when nobody reports in time. A check of a service that has been critical for deregister_after, and
// then fails once more, is told to on_expired.
//
// Thread: the agent loop. Callbacks come from timers and sockets, never from inside a call to the runner; they may call
// update(), and may not destroy the runner.
//
// Limits (docs/reference/limits.md): kCheckRunsMax runs at a time, further ones wait their turn, first come first served;
// kCheckRunTimeMax for one run, whatever its definition says.
// To add a kind of check, start in run.h.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "agent/checks/check_tls.h"
#include "agent/checks/program_run.h"
#include "agent/checks/run.h"
#include "agent/state/local_state.h"
#include "base/function.h"
#include "base/rng.h"
#include "model/service/check.h"
#include "model/names.h"
#include "net/http/client.h"
#include "net/loop/pause_watch.h"
#include "net/loop/timer.h"

namespace mesh::net {
class Loop;
}

namespace mesh::agent {

inline constexpr std::size_t kCheckRunsMax = 256;
inline constexpr Duration kCheckRunTimeMax = minutes(5);
inline constexpr Duration kEarlyRunSpacing = milliseconds(10);  // between the early runs of checks that start together
inline constexpr Duration kRecheckTimeMax = seconds(20);  // less than a relayed request may take
inline constexpr Duration kSlowRunTime = seconds(1);      // or half of the check's timeout, if that is less
inline constexpr std::size_t kRechecksMax = 64;

struct CheckCounts {
  std::uint64_t runs_total = 0;              // finished
  std::uint64_t failures_total = 0;          // of these, with a critical result
  std::uint64_t waits_total = 0;             // runs that had to wait for their turn
  std::uint64_t ttl_missed_total = 0;        // TTL checks that became critical for want of a report
  std::uint64_t holds_total = 0;             // times that a check was held critical for flapping
  std::uint64_t services_expired_total = 0;  // calls of on_expired
};

// Denied, with what to set: it runs a program, which checks from there may not.
[[nodiscard]] Status check_script(const model::CheckDefinition& definition, Source source, model::ScriptChecks allowed);

class CheckRunner {
 public:
  // A result that counts: the thresholds of the definition are applied. The text is borrowed until return.
  using OnResult = UniqueFunction<void(const std::string& check_id, model::CheckStatus status, std::string_view output)>;
  // The service of this check is to be deregistered. The definition is borrowed until return.
  using OnExpired = UniqueFunction<void(const model::CheckDefinition& check)>;

  struct Options {
    OnResult on_result;
    OnExpired on_expired;
    std::size_t runs_max = kCheckRunsMax;  // REQUIRES > 0
    model::ScriptChecks scripts = model::ScriptChecks::Off;
    std::string script_socket{};  // of who runs them (delegated_run.h); empty: this process
    // Whether the instance of a check that flaps may be kept out. Null: yes.
    std::function<bool(const model::CheckDefinition&)> may_hold = nullptr;
    // The alias of the network namespace that a check may enter, if any. Null: none.
    std::function<std::optional<net::IpAddress>(const model::CheckDefinition&)> namespace_of = nullptr;
    MayProbe may_probe = nullptr;
    SocketRules sockets{};
    // A run is taking long, but can still pass. May be null.
    std::function<void(const model::CheckDefinition&)> on_slow = nullptr;
  };

  CheckRunner(net::Loop& loop, Rng rng, Options options);
  ~CheckRunner();
  CheckRunner(const CheckRunner&) = delete;
  CheckRunner& operator=(const CheckRunner&) = delete;

  // Starts checks that are new, stops those that are gone, restarts those whose definition changed, and takes over each
  // status. A restarted check keeps its status and the time for which it has been critical.
  void update(const LocalState::Checks& checks);
  // Applies from each check's next run.
  void set_scripts(model::ScriptChecks scripts) { options_.scripts = scripts; }
  void set_tls(const model::Config::CheckTls& settings);
  // Like update(), for one check whose status was set from outside.
  void take_status(const LocalCheck& check);
  // A report of a TTL check has come: its time starts anew.
  void ttl_reported(std::string_view check_id);
  // Runs these checks now, and calls `done` once none of them passes only because of an earlier run. Skips those that
  // the runner does not run. Errors: Timeout after kRecheckTimeMax; Overloaded, from inside the call.
  void recheck(const std::vector<std::string>& check_ids, UniqueFunction<void(Status)> done);

  [[nodiscard]] std::size_t checks() const { return scheduled_.size(); }
  [[nodiscard]] std::size_t runs_active() const { return active_; }
  [[nodiscard]] std::size_t runs_waiting() const { return waiting_.size(); }
  [[nodiscard]] const CheckCounts& counts() const { return counts_; }

 private:
  class Scheduled;
  struct Recheck {
    std::set<std::string, model::NameLess> pending;
    MonoTime deadline;
    UniqueFunction<void(Status)> done;
  };

  [[nodiscard]] std::unique_ptr<CheckRun> start_run(const model::CheckDefinition& definition, Source source, CheckRun::OnDone on_done);
  void due(Scheduled& check);
  void run_ended();
  void forget_waiting(const Scheduled& check);
  void settle_rechecks(const std::string& check_id);
  void finish_rechecks();

  net::Loop& loop_;
  Rng rng_;
  Options options_;
  net::Http1Client http_;
  CheckTls tls_;
  net::PauseWatch pauses_;
  bool certificate_for_api_checks_ = false;
  Killed killed_;
  CheckCounts counts_;
  std::size_t active_ = 0;
  MonoTime next_early_run_{};
  std::deque<Scheduled*> waiting_;
  std::deque<Recheck> rechecks_;  // oldest first
  net::Timer recheck_timer_{loop_, [this] { finish_rechecks(); }};
  std::map<std::string, std::unique_ptr<Scheduled>, model::NameLess> scheduled_;
};

}  // namespace mesh::agent
