#include "agent/checks/runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>

#include "agent/checks/delegated_run.h"
#include "agent/checks/docker_run.h"
#include "agent/checks/grpc_run.h"
#include "agent/checks/http_run.h"
#include "agent/checks/listener_run.h"
#include "agent/checks/status.h"
#include "agent/checks/tcp_run.h"
#include "agent/checks/udp_run.h"
#include "base/clock.h"
#include "base/os/resources.h"
#include "base/os/thread.h"
#include "base/telemetry/log.h"
#include "base/text/message_decoder.h"
#include "base/text/time_text.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::agent {
namespace {

constexpr Duration kRecheckPause = milliseconds(200);

bool is_scheduled(const model::CheckDefinition& definition) {
  const std::string_view type = model::check_type(definition);
  return !type.empty() && type != "alias";
}

// The output alone proves nothing, because it can quote the application.
bool lacked_descriptors(const CheckResult& result) {
  constexpr std::size_t kRunDescriptorsMax = 8;
  if (result.status != model::CheckStatus::Critical || !message_reports(result.output, ErrorCause::ResourceShortage)) return false;
  const DescriptorUsage usage = own_descriptor_usage();
  return usage.open + kRunDescriptorsMax > usage.limit;
}

// Whether the check's program could not start, or could not fork. Its own output alone proves nothing.
bool lacked_tasks(const model::CheckDefinition& definition, const CheckResult& result) {
  constexpr int kRunTasksMax = 8;
  if (result.status == model::CheckStatus::Passing || (definition.args.empty() && definition.os_service.empty())) return false;
  if (message_reports(result.output, ErrorCause::TaskLimit)) return true;
  const auto mentions = [&result](std::string_view text) { return result.output.find(text) != std::string::npos; };
  // EAGAIN in either case, and the messages of dash and Python, which omit it.
  return (mentions("esource temporarily unavailable") || mentions("Cannot fork") || mentions("can't start new thread")) &&
         !check_room_for_threads("task-probe", kRunTasksMax).ok();
}

// Checks that are due at about the same time run together: to wake costs more than a check does.
MonoTime next_run_at(MonoTime started, Duration interval) {
  using Tick = std::chrono::duration<std::int64_t, std::ratio<1, 5>>;
  constexpr Duration kOnTicksFrom = seconds(5);
  return interval < kOnTicksFrom ? started + interval : MonoTime(std::chrono::round<Tick>(started + interval));
}

Duration run_time_of(const model::CheckDefinition& definition) {
  const Duration wanted = definition.timeout != Duration{} ? definition.timeout : definition.args.empty() ? model::kCheckTimeoutDefault : model::kScriptTimeoutDefault;
  return std::min(wanted, kCheckRunTimeMax);
}

// Consul raises a short time to deregistration, and its clients rely on that. The stored definition stays as it was registered.
model::CheckDefinition with_consul_minimum(model::CheckDefinition definition, Source source) {
  if (source == Source::Api && definition.deregister_after != Duration{})
    definition.deregister_after = std::max(definition.deregister_after, model::kDeregisterAfterMin);
  return definition;
}

}  // namespace

// One check: idle until its timer, then perhaps waiting for a turn, then running, then idle again. A TTL check is only
// ever idle; its timer means that no report came.
class CheckRunner::Scheduled {
 public:
  Scheduled(CheckRunner& runner, const LocalCheck& check)
      : runner_(runner),
        definition_(check.definition),
        source_(check.source),
        status_(with_consul_minimum(check.definition, check.source), check.row.status, runner.loop_.now()),
        timer_(runner.loop_, [this] { is_ttl() ? ttl_missed() : run_ ? runner_.options_.on_slow(definition_) : runner_.due(*this); }),
        expiry_(runner.loop_, [this] { expired(); }) {
    start();
    if (is_ttl() && check.reported_at) timer_.start_after(definition_.ttl - std::clamp(wall_now() - *check.reported_at, Duration{}, definition_.ttl));
  }

  [[nodiscard]] const model::CheckDefinition& definition() const { return definition_; }
  [[nodiscard]] bool is_ttl() const { return definition_.ttl != Duration{}; }

  void update(MonoTime now, const LocalCheck& check);
  void restart_ttl();
  // Unless it is running or waits for its turn. Returns whether its status lets traffic through.
  bool run_soon() {
    if (run_ == nullptr && timer_.deadline() != kNever) timer_.start_after({});
    return status_.status() != model::CheckStatus::Critical;
  }
  void run();
  void stop();

 private:
  void start();
  void schedule_first_run();
  void ttl_missed();
  void finished(const CheckResult& result);
  void expired();
  [[nodiscard]] bool postponed_by_pause(net::Timer& timer, Duration grace, bool& excused);
  void watch_expiry() {
    if (status_.expires_at() == kNever) expiry_excused_ = false;
    if (!expiry_excused_ || expiry_.deadline() == kNever) expiry_.start_at(status_.expires_at());
  }

  CheckRunner& runner_;
  model::CheckDefinition definition_;
  Source source_;
  StatusCore status_;
  MonoTime started_{};  // the last run
  MonoTime result_at_{};  // of the last run that counted
  std::optional<MonoTime> first_regular_run_;  // set until the early run has finished
  // A pause excuses each timeout only once, so that an agent that stalls all the time still reports failures.
  bool result_excused_ = false;
  bool expiry_excused_ = false;
  net::Timer timer_;
  net::Timer expiry_;
  std::unique_ptr<CheckRun> run_;
};

void CheckRunner::Scheduled::start() {
  if (with_consul_minimum(definition_, source_).deregister_after != definition_.deregister_after)
    LOG_WARN("DeregisterCriticalServiceAfter is raised to the minimum, as in Consul", {"check", definition_.check_id}, {"minimum", model::kDeregisterAfterMin});
  is_ttl() ? timer_.start_after(definition_.ttl) : schedule_first_run();
  watch_expiry();
}

// An early run could only take traffic away from an instance that has it, perhaps because the application or the proxy is still
// opening its port. It would also shorten the probation that success_before_passing asks for.
void CheckRunner::Scheduled::schedule_first_run() {
  timer_.start_after(runner_.rng_.between(Duration{}, interval_of(definition_)));
  first_regular_run_.reset();
  const MonoTime early = std::max(runner_.loop_.now(), runner_.next_early_run_);
  if (status_.status() != model::CheckStatus::Critical || definition_.success_before_passing > 1 || early >= timer_.deadline()) return;
  runner_.next_early_run_ = early + kEarlyRunSpacing;
  first_regular_run_ = timer_.deadline();
  timer_.start_at(early);
}

void CheckRunner::Scheduled::update(MonoTime now, const LocalCheck& check) {
  status_.set_status(now, check.row.status);
  if (check.definition == definition_ && check.source == source_) return watch_expiry();
  stop();
  source_ = check.source;
  definition_ = check.definition;
  status_.redefine(with_consul_minimum(definition_, source_));
  start();
}

void CheckRunner::Scheduled::restart_ttl() {
  result_excused_ = false;
  if (!is_ttl()) return;
  timer_.start_after(definition_.ttl);
  status_.confirm(runner_.loop_.now());
  watch_expiry();
}

// Cancels what is under way and gives its place to another check.
void CheckRunner::Scheduled::stop() {
  timer_.stop();
  expiry_.stop();
  runner_.forget_waiting(*this);
  runner_.settle_rechecks(definition_.check_id);
  if (run_ == nullptr) return;
  run_.reset();
  runner_.run_ended();
}

// A paused agent could neither receive reports nor run checks.
bool CheckRunner::Scheduled::postponed_by_pause(net::Timer& timer, Duration grace, bool& excused) {
  const MonoTime from = runner_.pauses_.resumed_at() + grace;
  if (runner_.loop_.now() >= from || std::exchange(excused, true)) return false;
  timer.start_at(from);
  return true;
}

void CheckRunner::Scheduled::ttl_missed() {
  if (postponed_by_pause(timer_, std::min(definition_.ttl, net::kPauseGrace), result_excused_)) return;
  ++runner_.counts_.ttl_missed_total;
  status_.confirm(runner_.loop_.now());
  status_.set_status(runner_.loop_.now(), model::CheckStatus::Critical);
  watch_expiry();
  runner_.options_.on_result(definition_.check_id, model::CheckStatus::Critical,
                             fmt::format("no report within the TTL of {}", format_duration(definition_.ttl)));
}

void CheckRunner::Scheduled::run() {
  started_ = runner_.loop_.now();
  run_ = runner_.start_run(definition_, source_, [this](const CheckResult& result) { finished(result); });
  if (runner_.options_.on_slow) timer_.start_after(std::min(kSlowRunTime, run_time_of(definition_) / 2));
}

void CheckRunner::Scheduled::finished(const CheckResult& result) {
  const MonoTime now = runner_.loop_.now();
  runner_.loop_.destroy_later(std::move(run_));
  timer_.start_at(std::exchange(first_regular_run_, std::nullopt).value_or(next_run_at(started_, interval_of(definition_))));
  const bool timed_out = result.status == model::CheckStatus::Critical && now - started_ >= run_time_of(definition_);
  result_excused_ = timed_out && !result_excused_ && runner_.pauses_.resumed_at() > started_;
  if (result_excused_) {
    timer_.start_at(now);  // it timed out while this process was paused, so it runs again
    return runner_.run_ended();
  }
  if (const bool descriptors = lacked_descriptors(result); descriptors || lacked_tasks(definition_, result)) {
    // The run says nothing about the application, so it must not change the status or deregister the service.
    runner_.run_ended();
    expiry_.stop();
    return runner_.options_.on_result(definition_.check_id, status_.status(),
                                      descriptors ? "not checked: the agent is at its file descriptor limit"
                                                  : "not checked: the agent is at its task limit; raise TasksMax in the systemd unit, or ulimit -u");
  }
  result_at_ = now;
  ++runner_.counts_.runs_total;
  if (result.status == model::CheckStatus::Critical) ++runner_.counts_.failures_total;
  runner_.run_ended();
  const bool was_held = status_.held();
  const auto status = status_.on_result(now, result.status, [this] { return !runner_.options_.may_hold || runner_.options_.may_hold(definition_); });
  if (result.status != model::CheckStatus::Critical || status_.status() == model::CheckStatus::Critical)
    runner_.settle_rechecks(definition_.check_id);
  else if (std::ranges::any_of(runner_.rechecks_, [this](const Recheck& one) { return one.pending.contains(definition_.check_id); }))
    timer_.start_after(kRecheckPause);  // failures_before_critical has not been reached
  if (status_.held() && !was_held) ++runner_.counts_.holds_total;
  watch_expiry();
  std::string note = status_.held() ? fmt::format("flapping: held critical until it has not failed for {}. ", format_duration(status_.hold())) : "";
  if (definition_.timeout > kCheckRunTimeMax && now - started_ >= kCheckRunTimeMax)
    note += fmt::format("the timeout {} was reduced to the limit of {}. ", format_duration(definition_.timeout), format_duration(kCheckRunTimeMax));
  if (status) runner_.options_.on_result(definition_.check_id, *status, note + result.output);
}

void CheckRunner::Scheduled::expired() {
  if (!is_ttl() && result_at_ < status_.expires_at()) {
    run_soon();  // the application may have recovered since the last run; another failure leads back here
    return;
  }
  if (postponed_by_pause(expiry_, net::kPauseGrace, expiry_excused_)) return;
  ++runner_.counts_.services_expired_total;
  runner_.options_.on_expired(with_consul_minimum(definition_, source_));
}

Status check_script(const model::CheckDefinition& definition, Source source, model::ScriptChecks allowed) {
  const auto needed = source == Source::File ? model::ScriptChecks::Local : model::ScriptChecks::All;
  if (definition.args.empty() || allowed >= needed) return {};
  return error(Code::Denied, "Scripts are disabled on this agent: without script_socket they would run as the agent's user, which can read its keys; set 'script_checks: {}' in meshd.yaml to allow this one", enum_text(needed));
}

CheckRunner::CheckRunner(net::Loop& loop, Rng rng, Options options)
    : loop_(loop), rng_(std::move(rng)), options_(std::move(options)), http_(loop), pauses_(loop) {
  CHECK(options_.runs_max > 0, "a runner that runs nothing");
}

CheckRunner::~CheckRunner() = default;

void CheckRunner::update(const LocalState::Checks& checks) {
  for (auto it = scheduled_.begin(); it != scheduled_.end();) {
    if (checks.contains(it->first) && is_scheduled(checks.find(it->first)->definition)) {
      ++it;
      continue;
    }
    it->second->stop();
    loop_.destroy_later(std::move(it->second));  // this may be inside one of its callbacks
    it = scheduled_.erase(it);
  }
  const MonoTime now = loop_.now();
  for (const auto& [id, check] : checks) {
    if (const auto found = scheduled_.find(id); found != scheduled_.end()) {
      found->second->update(now, check);
    } else if (is_scheduled(check.definition)) {
      scheduled_.emplace(id, std::make_unique<Scheduled>(*this, check));
    }
  }
  pauses_.set_active(!scheduled_.empty());
}

void CheckRunner::set_tls(const model::Config::CheckTls& settings) {
  tls_.configure(loop_, settings.files);
  certificate_for_api_checks_ = settings.api_checks;
}

void CheckRunner::recheck(const std::vector<std::string>& check_ids, UniqueFunction<void(Status)> done) {
  if (rechecks_.size() == kRechecksMax) return done(error(Code::Overloaded, "too many requests wait for health checks; retry later"));
  Recheck added{{}, loop_.now() + kRecheckTimeMax, std::move(done)};
  for (const std::string& id : check_ids)
    if (const auto found = scheduled_.find(id); found != scheduled_.end() && !found->second->is_ttl() && found->second->run_soon())
      added.pending.insert(id);
  rechecks_.push_back(std::move(added));
  recheck_timer_.start_after({});
}

void CheckRunner::settle_rechecks(const std::string& check_id) {
  for (Recheck& one : rechecks_)
    if (one.pending.erase(check_id) != 0) recheck_timer_.start_after({});
}

void CheckRunner::finish_rechecks() {
  std::vector<Recheck> finished;
  for (Recheck& one : std::exchange(rechecks_, {})) {
    if (one.pending.empty() || one.deadline <= loop_.now()) finished.push_back(std::move(one));
    else rechecks_.push_back(std::move(one));
  }
  if (!rechecks_.empty()) recheck_timer_.start_at(rechecks_.front().deadline);
  for (Recheck& one : finished)
    one.done(one.pending.empty() ? Status() : error(Code::Timeout, "check \"{}\" has no result after {}", *one.pending.begin(), format_duration(kRecheckTimeMax)));
}

void CheckRunner::take_status(const LocalCheck& check) {
  if (const auto found = scheduled_.find(check.row.check_id); found != scheduled_.end()) found->second->update(loop_.now(), check);
}

void CheckRunner::ttl_reported(std::string_view check_id) {
  if (const auto found = scheduled_.find(check_id); found != scheduled_.end()) found->second->restart_ttl();
}

std::unique_ptr<CheckRun> CheckRunner::start_run(const model::CheckDefinition& definition, Source source, CheckRun::OnDone on_done) {
  const RunParts parts{loop_, http_, tls_, definition, loop_.now() + run_time_of(definition), source == Source::File || certificate_for_api_checks_,
                       options_.namespace_of ? options_.namespace_of(definition) : std::nullopt, options_.may_probe, options_.sockets};
  if (!definition.http.empty()) return std::make_unique<HttpRun>(parts, std::move(on_done));
  if (!definition.tcp.empty() || !definition.h2ping.empty()) return std::make_unique<TcpRun>(parts, std::move(on_done));
  if (!definition.grpc.empty()) return std::make_unique<GrpcRun>(parts, std::move(on_done));
  if (!definition.udp.empty()) return std::make_unique<UdpRun>(parts, std::move(on_done));
  if (!definition.listener.empty()) return std::make_unique<ListenerRun>(parts, std::move(on_done));
  const Status allowed = check_script(definition, source, options_.scripts);
  if (allowed.ok() && !definition.args.empty() && !options_.script_socket.empty()) return std::make_unique<DelegatedRun>(parts, options_.script_socket, std::move(on_done));
  return start_script(loop_, definition, parts.deadline, killed_, allowed, std::move(on_done));
}

void CheckRunner::due(Scheduled& check) {
  if (active_ >= options_.runs_max) {
    ++counts_.waits_total;
    waiting_.push_back(&check);
    return;
  }
  ++active_;
  check.run();
}

void CheckRunner::run_ended() {
  --active_;
  if (waiting_.empty()) return;
  Scheduled* const next = waiting_.front();
  waiting_.pop_front();
  ++active_;
  next->run();
}

void CheckRunner::forget_waiting(const Scheduled& check) { std::erase(waiting_, &check); }

}  // namespace mesh::agent
