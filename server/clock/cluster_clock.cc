#include "server/clock/cluster_clock.h"

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "net/crypto/crypto.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

constexpr Duration kClockPollWhileWaiting = milliseconds(20);
constexpr std::size_t kHeldProposalsMax = 4096;
// A finding must last this many polls, so that every sample is newer than the step that caused it.
constexpr int kClockPollsToAct = 3;

}  // namespace

ClusterClock::ClusterClock(Parts parts) : parts_(parts), timer_(parts.loop, [this] { on_timer(); }) {
  on_role();
}

ClockSurvey::Reading ClusterClock::read() const {
  return {.mono = mono_now(), .wall = wall_now(), .command_time = parts_.machine.state().time()};
}

std::optional<Duration> ClusterClock::error_of(raft::ServerId server) const {
  const ClockSurvey::Reading reading = read();
  const Duration ahead = server == parts_.host.core().self()
                             ? reading.wall - survey_.agreed(reading)
                             : survey_.ahead(server, reading).value_or(Duration{});
  if (std::chrono::abs(ahead) <= model::kClockErrorMin) return std::nullopt;
  return std::chrono::round<seconds>(ahead);
}

std::vector<raft::ServerId> ClusterClock::other_servers() const {
  const raft::Configuration& members = parts_.host.core().configuration();
  std::vector<raft::ServerId> servers(members.voters.begin(), members.voters.end());
  servers.insert(servers.end(), members.learners.begin(), members.learners.end());
  std::erase(servers, parts_.host.core().self());
  return servers;
}

void ClusterClock::on_role() {
  polls_time_ahead_ = polls_clock_wrong_ = 0;
  survey_.prune(mono_now(), parts_.host.core().configuration());
  const bool leads_others = parts_.host.is_leader() && !other_servers().empty();
  wait_until_ = leads_others ? mono_now() + kClockWaitMax : MonoTime{};
  timer_.start_after({});
}

bool ClusterClock::is_waiting() const { return !survey_.has_samples() && mono_now() < wait_until_; }

void ClusterClock::on_timer() {
  const raft::Configuration& members = parts_.host.core().configuration();
  survey_.prune(mono_now(), members);
  std::erase_if(polls_, [&](const auto& entry) { return !members.contains(entry.first); });
  for (const raft::ServerId server : other_servers()) poll(server);
  if (is_waiting()) return timer_.start_after(kClockPollWhileWaiting);
  timer_.start_after(kClockPollInterval);
  release();
  if (!parts_.host.serves()) return;
  lower_provisionally();
  reset_if_confirmed();
  hand_over_if_wrong();
}

void ClusterClock::poll(raft::ServerId server) {
  net::RpcChannel* channel = parts_.transport.channel_to(server);
  Poll& state = polls_[server];
  if (channel == nullptr || state.pending) return;
  state.pending = true;
  state.call = channel->call(
      {model::kStatusPath}, encode(model::StatusRequest{}), parts_.loop.now() + kClockPollInterval,
      [this, server, asked = mono_now()](const Result<Bytes>& reply) { on_status(server, asked, reply); });
}

void ClusterClock::on_status(raft::ServerId server, MonoTime asked, const Result<Bytes>& reply) {
  polls_[server].pending = false;
  const MonoTime received = mono_now();
  if (!reply.ok() || received - asked > kClockPollInterval) return;
  const auto status = decode<model::StatusResponse>(*reply);
  if (!status.ok() || status->removed) return;
  survey_.record(server, status->clock.value_or(status->time), received);
  if (!is_waiting()) release();
}

void ClusterClock::propose(model::Command command, RaftHost::OnResult on_result) {
  if (is_waiting() && held_.size() < kHeldProposalsMax) {
    held_.emplace_back(std::move(command), std::move(on_result));
    return;
  }
  release();
  if (!command.time_reset()) lower_provisionally();
  submit(std::move(command), std::move(on_result));
}

void ClusterClock::release() {
  if (held_.empty()) return;
  lower_provisionally();
  for (auto& [command, on_result] : std::exchange(held_, {}))
    submit(std::move(command), std::move(on_result));
}

void ClusterClock::submit(model::Command command, RaftHost::OnResult on_result) {
  command.level = model::level_of(command);                // an agent of another release may have set another
  command.time = std::chrono::floor<milliseconds>(now());  // so the Clock row changes once per ms at most
  if (command.time_reset()) command.time_reset()->to = command.time;
  command.random = net::random_bytes(model::kCommandRandomBytes);  // session and query IDs act as secrets
  parts_.host.propose(model::encode_command(command), std::move(on_result));
}

bool ClusterClock::may_reset() const {
  const State& state = parts_.machine.state();
  return parts_.host.serves() && state.catalog().cluster() != nullptr &&
         cluster_supports(state, model::kTimeResetLevel);
}

// Precedes other commands in the log, so that their lifetimes count from the agreed time.
void ClusterClock::lower_provisionally() {
  if (lowering_ || !may_reset()) return;
  const Duration ahead = parts_.machine.state().time() - now();
  if (ahead <= model::kClockErrorMin) return;
  LOG_WARN("the cluster's time is in the future; run 'meshctl doctor'", {"ahead", ahead});
  lowering_ = true;
  submit(model::make_command(model::TimeResetCommand{.to = {}, .provisional = true}),
         [this](const Result<Bytes>&) { lowering_ = false; });
}

void ClusterClock::reset_if_confirmed() {
  const WallTime highest = parts_.machine.state().clock().time;
  const bool due = may_reset() && highest - now() > model::kClockErrorMin &&
                   survey_.is_confirmed(read(), other_servers().size() + 1);
  polls_time_ahead_ = due ? polls_time_ahead_ + 1 : 0;
  if (polls_time_ahead_ < kClockPollsToAct) return;
  polls_time_ahead_ = 0;
  submit(model::make_command(model::TimeResetCommand{}), [highest](const Result<Bytes>& result) {
    if (status_of(result).ok())
      LOG_WARN("lowered the cluster's time to that of most servers", {"was", format_time(highest)});
  });
}

// The leader validates tokens and the certificates of peers by its own clock.
void ClusterClock::hand_over_if_wrong() {
  const raft::Core& core = parts_.host.core();
  const std::optional<Duration> wrong = error_of(core.self());
  polls_clock_wrong_ = wrong ? polls_clock_wrong_ + 1 : 0;
  if (!wrong || polls_clock_wrong_ < kClockPollsToAct) return;
  polls_clock_wrong_ = 0;
  for (const raft::ServerId server : core.configuration().voters) {
    const RaftLaneSender* lane = parts_.transport.lane_to(server, RaftLane::Urgent);
    const std::optional<Duration> ahead = survey_.ahead(server, read());
    if (lane == nullptr || !lane->connected() || !ahead || std::chrono::abs(*ahead) > kClockTolerance)
      continue;
    LOG_WARN("this server's clock is wrong; transferring leadership", {"ahead", *wrong}, {"to", server});
    return parts_.host.hand_over_to(server, [](const Status&) {});
  }
}

}  // namespace mesh::server
