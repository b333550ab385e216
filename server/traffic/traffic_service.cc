#include "server/traffic/traffic_service.h"

#include "base/clock.h"
#include "base/hash.h"
#include "model/identity/token.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/policy/authorize.h"
#include "model/telemetry/flow.h"

namespace mesh::server {
namespace {

constexpr DecodeLimits kTrafficReportLimits{.size_max = std::size_t{2} << 20,
                                            .memory_max = std::size_t{8} << 20};

constexpr Duration kTrafficPullTimeout = seconds(30);  // the leader holds a pull until it has a new step
constexpr Duration kTrafficPullRetry = seconds(2);
constexpr Duration kTrafficReplayPoll = milliseconds(100);
constexpr Duration kTrafficPacePoll = milliseconds(5);
constexpr Duration kTrafficPaceMax = milliseconds(200);  // per step
constexpr std::size_t kTrafficUnpacedPairsMax = 100;

Error not_traffic_leader() { return error(Code::Unavailable, "this server is not the leader"); }

// An agent may report a pair only if it could host one of its ends.
bool may_report_pair(const Caller& caller, const model::PairCounts& pair) {
  const std::string_view source = model::to_read_endpoint(pair.source).name;
  const model::ServiceKey destination = model::ServiceKey::parse(pair.destination);
  if (!model::is_valid_caller(pair.source) || !model::is_valid_caller(pair.destination) ||
      model::is_node_source(destination.name))
    return false;
  if (caller.kind != net::RpcPeer::Kind::Agent) return true;
  if (destination.is_local() && model::service_allowed(caller.member->services, pair.destination))
    return true;
  if (model::is_peer_key(pair.source)) return false;
  return model::is_node_source(pair.source) ? model::same_name(source, caller.member->name)
                                            : model::service_allowed(caller.member->services, source);
}

}  // namespace

TrafficService::TrafficService(ServiceParts parts, std::string folder)
    : parts_(std::move(parts)),
      store_(std::make_shared<TrafficStore>(std::move(folder))),
      timer_(parts_.loop, [this] { on_timer(); }),
      pace_timer_(parts_.loop, [this] { on_pace_timer(); }) {
  auto job = [store = store_] {
    store->open();
    return true;
  };
  disk_.run(std::move(job), [this](bool) {
    const WallTime now = parts_.clock.now();
    replay(now - kTrafficReplayPeriod, now);
  });
}

// Members may read all of this data, so the viewer in a request only narrows the response.
void TrafficService::serve(RpcService& rpc) {
  rpc.add<model::TrafficQuery>({model::kTrafficHistoryPath, Wish::ReadCatalog, retry_safe, rpc.leader()},
                               this, &TrafficService::history);
  rpc.add<model::TrafficReport>(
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
  for (auto& subscriber : subscribers_) subscriber(step);
}

// A replay or catch-up waits until the subscribers release each large step. They would otherwise queue all.
void TrafficService::publish_paced(const model::TrafficStepPtr& step, UniqueFunction<void()> then) {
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
  if (std::exchange(leadership_, leadership) == leadership && leads == (table_ != nullptr)) return;
  table_ = leads ? std::make_shared<FairTrafficTable>() : nullptr;
  filter_ = {};
  queued_.clear();
  queued_rows_ = 0;
  call_.reset();
  position_ = {};
  if (leads) {
    open_step();
    until_ = open_start_;
    elected_at_ = parts_.loop.now();
    // The reports that are still due describe the previous step.
    filter_.start_at(std::max(elected_at_, close_at_ - model::kTrafficStep));
  } else {
    timer_.start_after(Duration::zero());
  }
  wake_followers();
}

void TrafficService::on_timer() {
  if (replaying_) return timer_.start_after(kTrafficReplayPoll);
  if (table_ != nullptr) return close_step();
  if (position_.after.empty()) return seek(parts_.clock.now());
  pull();
}

void TrafficService::history(Request<model::TrafficQuery>& request, net::RpcReply reply) {
  on_role();
  if (table_ == nullptr) return reply.finish(not_traffic_leader());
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

Result<model::TrafficReportResponse> TrafficService::report(Request<model::TrafficReport>& request) {
  on_role();
  if (table_ == nullptr) return not_traffic_leader();
  const Caller& caller = request.caller;
  std::vector<model::PairCounts>& pairs = request.message.pairs;
  if (pairs.size() > model::kTrafficReportPairsMax)
    return error(Code::Invalid, "too many pairs in one report ({}, limit {})", pairs.size(),
                 model::kTrafficReportPairsMax);
  QueuedReport& own = queued_[caller.node_id];
  if (queued_rows_ + own.rows >= kTrafficQueuedRowsMax)  // a member may queue as much as it leaves free
    return error(Code::Overloaded, "too many traffic reports are queued");
  if (!filter_.admit(caller.node_id, request.message, parts_.loop.now())) pairs.clear();
  for (model::PairCounts& pair : pairs) {
    if (!may_report_pair(caller, pair)) continue;
    sanitize_pair(pair,
                  caller.member == nullptr ? std::string_view() : std::string_view(caller.member->name));
    own.rows += 1 + pair.slices.size();
    queued_rows_ += 1 + pair.slices.size();
    own.report.pairs.push_back(pair);  // a copy, without the capacity of what was removed
    pair = {};
  }
  flush();
  // Align the agent with this server's steps, and spread the agents over half of the window.
  const auto spread = static_cast<std::uint64_t>(model::kTrafficReportWindow.count() / 2);
  const Duration offset(static_cast<std::int64_t>(xxh3_64(caller.node_id) % spread));
  const Duration half = model::kTrafficStep / 2;
  const Duration late = (parts_.clock.now().time_since_epoch() + half) % model::kTrafficStep - half;
  return model::TrafficReportResponse{model::kTrafficStep - late + offset};
}

void TrafficService::flush() {
  if (merging_ == 0) merge_queued();
}

void TrafficService::merge_queued() {
  if (queued_.empty()) return;
  ++merging_;
  queued_rows_ = 0;
  auto job = [table = table_, batch = std::exchange(queued_, {})] {
    for (const auto& [member, queued] : batch) table->add(member, queued.report);
    return true;
  };
  cpu_.run(std::move(job), [this](bool) {
    --merging_;
    flush();
  });
}

// The wall clock only names a step, and a monotonic timer closes it. A clock jump thus affects one step.
void TrafficService::open_step() {
  const WallTime now = parts_.clock.now();
  open_start_ = model::traffic_step_start(now);
  close_at_ = parts_.loop.now() + (open_start_ + model::kTrafficStep + model::kTrafficReportWindow - now);
  timer_.start_at(close_at_);
}

void TrafficService::close_step() {
  const MonoTime now = parts_.loop.now();
  // After a stall, the reports do not belong to this step.
  const bool stalled = now - close_at_ > model::kTrafficStep;
  const bool warming_up = close_at_ - model::kTrafficReportWindow - elected_at_ <= kTrafficWarmUp;
  const bool is_gap = stalled || (warming_up && covered_ && !covered_(open_start_));
  if (is_gap) {
    filter_.start_at(now);
    until_ = open_start_ + model::kTrafficStep;
  }
  filter_.expire(now);
  merge_queued();
  auto job = [table = table_, start = open_start_] {
    return std::make_shared<const model::TrafficStep>(table->close(start));
  };
  cpu_.run(std::move(job), [this, is_gap](const model::TrafficStepPtr& step) {
    if (is_gap) return;
    record(step);
    publish(step);
  });
  open_step();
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
  if (table_ == nullptr) return waiting.reply.finish(not_traffic_leader());
  auto job = [store = store_, position = waiting.pull, until = until_] {
    return store->next(position, until);
  };
  auto then = [this, follower, until = until_,
               held = std::move(waiting)](const std::optional<TrafficPullResponse>& next) mutable {
    if (next) return held.reply.finish(encode(*next));
    if (table_ == nullptr || until != until_) return send_next(follower, std::move(held));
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
              if (leadership != leadership_ || table_ != nullptr) return;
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
          if (leadership == leadership_ && table_ == nullptr) pull();
        });
      });
}

}  // namespace mesh::server
