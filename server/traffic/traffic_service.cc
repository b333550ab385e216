#include "server/traffic/traffic_service.h"

#include "base/clock.h"
#include "server/state/members.h"
#include "server/traffic/traffic_merge.h"

namespace mesh::server {
namespace {

constexpr DecodeLimits kTrafficReportLimits{.size_max = std::size_t{2} << 20,
                                            .memory_max = std::size_t{8} << 20};
constexpr std::size_t kTrafficReportCost = 1024;  // in the queue, in addition to its bytes

constexpr Duration kTrafficPullTimeout = seconds(30);  // the leader holds a pull until it has a new step
constexpr Duration kTrafficPullRetry = seconds(2);
constexpr Duration kTrafficReplayPoll = milliseconds(100);
constexpr Duration kTrafficPacePoll = milliseconds(5);
constexpr Duration kTrafficPaceMax = milliseconds(200);  // per step
constexpr std::size_t kTrafficUnpacedPairsMax = 100;

Error not_traffic_leader() { return error(Code::Unavailable, "this server is not the leader"); }

}  // namespace

TrafficService::TrafficService(ServiceParts parts, std::string folder)
    : parts_(std::move(parts)),
      store_(std::make_shared<TrafficStore>(std::move(folder))),
      timer_(parts_.loop, [this] { on_timer(); }),
      pace_timer_(parts_.loop, [this] { on_pace_timer(); }) {
  if (parts_.metrics != nullptr)
    missing_ =
        parts_.metrics->counter({"meshd_server_traffic_reports_missing_total",
                                 "Traffic reports that this leader lacked when it closed their step."});
  auto job = [store = store_] {
    store->open();
    return true;
  };
  disk_.run(std::move(job), [this](bool) { on_role(); });
}

// Members may read all of this data, so the viewer in a request only narrows the response.
void TrafficService::serve(RpcService& rpc) {
  rpc.add<model::TrafficQuery>({model::kTrafficHistoryPath, Wish::ReadCatalog, retry_safe, rpc.leader()},
                               this, &TrafficService::history);
  rpc.add<EncodedReport<model::TrafficReport>>(
      {model::kTrafficReportPath, Wish::ReportTraffic, retry_unsafe, rpc.leader(), kTrafficReportLimits},
      this, &TrafficService::report);
  rpc.add<TrafficPull>({kTrafficPullPath, Wish::ReadCatalog, retry_safe, rpc.any_server()}, this,
                       &TrafficService::on_pull);
  rpc.add<model::ProblemsRequest>({model::kProbePermitPath, Wish::ReportTraffic, retry_unsafe, rpc.leader()},
                                  this, &TrafficService::permit_probe);
}

Status TrafficService::permit_probe(Request<model::ProblemsRequest>& request) {
  if (probes_.grant(request.message.service, parts_.loop.now())) return {};
  return error(Code::Conflict, "the budget of automatic probes is used up");
}

void TrafficService::subscribe(UniqueFunction<void(model::TrafficStepPtr)> subscriber) {
  subscribers_.push_back(std::move(subscriber));
}

void TrafficService::publish(const model::TrafficStepPtr& step) {
  const model::TrafficStepPtr of_services = without_people(step);
  for (auto& subscriber : subscribers_) subscriber(of_services);
}

// A replay or catch-up waits until the subscribers release each large step. They would otherwise queue all.
void TrafficService::publish_paced(const model::TrafficStepPtr& stored, UniqueFunction<void()> then) {
  const model::TrafficStepPtr step = stored == nullptr ? nullptr : without_people(stored);
  if (step != nullptr) publish(step);
  if (step == nullptr || step->pairs.size() <= kTrafficUnpacedPairsMax) return then();
  paced_ = {step, parts_.loop.now() + kTrafficPaceMax, std::move(then)};
  pace_timer_.start_after(kTrafficPacePoll);
}

void TrafficService::on_pace_timer() {
  if (!paced_.step.expired() && parts_.loop.now() < paced_.deadline)
    return pace_timer_.start_after(kTrafficPacePoll);
  std::exchange(paced_.then, nullptr)();
}

// Loads one step at a time to bound the memory.
void TrafficService::replay(WallTime from, WallTime to) {
  disk_.run([store = store_, from, to] { return store->first_step(from, to); },
            [this, to](const model::TrafficStepPtr& step) {
              if (step == nullptr) {
                replaying_ = false;
                return on_role();
              }
              publish_paced(step, [this, next = step->start + model::kTrafficStep, to] { replay(next, to); });
            });
}

void TrafficService::on_role() {
  const std::pair<std::uint64_t, raft::ServerId> leadership(parts_.host.core().term().value(),
                                                            parts_.host.core().leader());
  const bool leads = parts_.host.is_leader();
  // The replay takes seconds of CPU time in a large cluster, which would delay the first election.
  if (leadership.second != raft::kNoServer && !std::exchange(replay_started_, true)) {
    const WallTime now = parts_.clock.now();
    replay(now - kTrafficReplayPeriod, now);
  }
  if (std::exchange(leadership_, leadership) == leadership && leads == (intake_ != nullptr)) return;
  intake_.reset();
  shed_.clear();
  call_.reset();
  position_ = {};
  if (leads) {
    open_step(Duration::zero());
    until_ = open_start_;
    elected_at_ = parts_.loop.now();
    // The reports that are still due describe the previous step.
    intake_ = std::make_shared<TrafficIntake>(std::max(elected_at_, close_at_ - model::kTrafficStep));
  } else {
    timer_.start_after(Duration::zero());
  }
  wake_followers();
}

void TrafficService::on_timer() {
  if (!replay_started_) return;  // until on_role()
  if (replaying_) return timer_.start_after(kTrafficReplayPoll);
  if (intake_ != nullptr) return close_step();
  if (position_.after.empty()) return seek(parts_.clock.now());
  pull();
}

void TrafficService::history(Request<model::TrafficQuery>& request, net::RpcReply reply) {
  on_role();
  if (intake_ == nullptr) return reply.finish(not_traffic_leader());
  if (std::min(request.message.from, request.message.to) < WallTime())
    return reply.finish(error(Code::Invalid, "from and to must not be before 1970"));
  auto ticket = disk_.reserve(request.caller.node_id);
  if (!ticket.ok()) return reply.finish(ticket.error());
  const model::Rights rights = request.message.viewer.rights(parts_.state().catalog(), wall_now());
  auto job = [store = store_, query = std::move(request.message), rights, until = until_] {
    return encode(store->query(query, rights, until));
  };
  disk_.submit(std::move(*ticket), std::move(job),
               [reply = std::move(reply)](Bytes response) mutable { reply.finish(std::move(response)); });
}

void TrafficService::report(Request<EncodedReport<model::TrafficReport>>& request, net::RpcReply reply) {
  on_role();
  if (intake_ == nullptr) return reply.finish(not_traffic_leader());
  const Caller& caller = request.caller;
  auto ticket = cpu_.reserve(caller.node_id, kTrafficReportCost + request.message.body.size());
  if (!ticket.ok()) {
    shed_.insert(caller.node_id);
    return reply.finish(ticket.error());
  }
  shed_.erase(caller.node_id);
  const auto schedule = next_traffic_report(caller.node_id, hold_range_, parts_.clock.now());
  const MonoTime now = parts_.loop.now();
  const MonoTime due = now + schedule.next;
  TrafficIntake::Arrival arrival{
      .node_id = caller.node_id,
      .restricted = caller.kind == net::RpcPeer::Kind::Agent,
      .forwards = parts_.state().catalog().forwarders().find(caller.node_id) != nullptr,
      .received = now,
      .next_due = due};
  if (caller.member != nullptr)
    arrival.member = parts_.state().members().share(caller.member->node_id.text());
  auto job = [intake = intake_, from = std::move(arrival), encoded = std::move(request.message)]() -> Status {
    if (model::TrafficReport* traffic = intake->reader.read(encoded.body)) return intake->add(from, *traffic);
    MESH_TRY(traffic, encoded.decoded());
    return intake->add(from, traffic);
  };
  cpu_.submit(std::move(*ticket), std::move(job),
              [this, due, hold = schedule.hold, done = std::move(reply)](const Status& added) mutable {
                if (!added.ok()) return done.finish(added.error());
                done.finish(encode(model::TrafficReportResponse{due - parts_.loop.now(), hold}));
              });
}

// The wall clock only names a step, and a monotonic timer closes it. A clock jump thus affects one step.
// `lag` is that of the previous step.
void TrafficService::open_step(Duration lag) {
  const State& state = parts_.state();
  const Duration range = traffic_hold_range(std::min(state.members().size(), state.catalog().node_count()));
  close_lag_ = std::max(std::exchange(hold_range_, range), range);
  const WallTime now = parts_.clock.now();
  open_start_ = model::traffic_step_start(now - lag);
  close_at_ = parts_.loop.now() + close_lag_ +
              (open_start_ + model::kTrafficStep + model::kTrafficReportWindow - now);
  timer_.start_at(close_at_);
}

void TrafficService::close_step() {
  const MonoTime now = parts_.loop.now();
  // After a stall, the reports do not belong to this step.
  const bool stalled = now - close_at_ > model::kTrafficStep;
  const bool warming_up =
      close_at_ - close_lag_ - model::kTrafficReportWindow - elected_at_ <= kTrafficWarmUp;
  const bool is_gap = stalled || (warming_up && covered_ && !covered_(open_start_));
  if (is_gap) until_ = open_start_ + model::kTrafficStep;
  auto is_up = [state = parts_.state(), own = parts_.node_id](const std::string& node_id) {
    return !is_down(state, model::NodeId(node_id.empty() ? own : node_id));
  };
  TrafficIntake::Closing closing{open_start_, now, is_gap, std::exchange(shed_, {}), std::move(is_up)};
  auto job = [intake = intake_, how = std::move(closing)] {
    return std::make_shared<const model::TrafficStep>(intake->close(how));
  };
  cpu_.run(std::move(job), [this, is_gap](const model::TrafficStepPtr& step) {
    if (is_gap) return;
    missing_.add(step->missing_reports);
    record(step);
    publish(step);
  });
  open_step(close_lag_);
}

void TrafficService::record(const model::TrafficStepPtr& step) {
  if (recording_ >= kTrafficQueuedStepsMax) return;
  ++recording_;
  auto job = [store = store_, step] {
    store->record(*step);
    return step->start + model::kTrafficStep;
  };
  disk_.run(std::move(job), [this](WallTime end) {
    --recording_;
    until_ = end;
    wake_followers();
  });
}

void TrafficService::on_pull(Request<TrafficPull>& request, net::RpcReply reply) {
  if (request.caller.kind != net::RpcPeer::Kind::Server)
    return reply.finish(error(Code::Denied, "only servers may replicate the traffic history"));
  send_next(request.caller.node_id, {std::move(request.message), std::move(reply)});
}

void TrafficService::send_next(const std::string& follower, WaitingPull waiting) {
  if (intake_ == nullptr) return waiting.reply.finish(not_traffic_leader());
  auto job = [store = store_, position = waiting.pull, until = until_] {
    return store->next(position, until);
  };
  auto then = [this, follower, until = until_,
               held = std::move(waiting)](const std::optional<TrafficPullResponse>& next) mutable {
    if (next) return held.reply.finish(encode(*next));
    if (intake_ == nullptr || until != until_) return send_next(follower, std::move(held));
    if (auto previous = waiting_.extract(follower))
      previous.mapped().reply.finish(error(Code::Unavailable, "a newer request replaced this one"));
    waiting_.emplace(follower, std::move(held));
  };
  disk_.run(std::move(job), std::move(then));
}

void TrafficService::wake_followers() {
  for (auto& [follower, waiting] : std::exchange(waiting_, {})) send_next(follower, std::move(waiting));
}

// Continues after the stored steps, ignoring any that a wrong clock put after `until`.
void TrafficService::seek(WallTime until) {
  disk_.run([store = store_, until] { return store->position(until); },
            [this, leadership = leadership_](TrafficPull position) {
              if (leadership != leadership_ || intake_ != nullptr) return;
              position_ = std::move(position);
              pull();
            });
}

void TrafficService::pull() {
  if (leadership_.second == raft::kNoServer) return;  // until on_role()
  net::RpcChannel* channel = parts_.transport.channel_to(leadership_.second);
  if (channel == nullptr) return timer_.start_after(kTrafficPullRetry);
  call_ = channel->call({kTrafficPullPath}, encode(position_), parts_.loop.now() + kTrafficPullTimeout,
                        [this](const Result<Bytes>& reply) { on_pulled(reply); });
}

void TrafficService::on_pulled(const Result<Bytes>& reply) {
  auto response = reply.ok() ? decode<TrafficPullResponse>(*reply) : reply.error();
  if (!response.ok()) {
    const bool is_released = response.error().code == Code::Unsupported;
    return timer_.start_after(is_released ? kTrafficPullTimeout : kTrafficPullRetry);
  }
  if (response->file.empty() || response->tier >= position_.after.size())
    return seek(std::max(response->until, WallTime()));
  position_.after[response->tier] = response->start;
  disk_.run(
      [store = store_, file = std::move(*response)]() mutable { return store->accept(std::move(file)); },
      [this, leadership = leadership_](const model::TrafficStepPtr& step) {
        publish_paced(step, [this, leadership] {
          if (leadership == leadership_ && intake_ == nullptr) pull();
        });
      });
}

}  // namespace mesh::server
