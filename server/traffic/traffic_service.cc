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

// Members may read all of this data, so the viewer in a request only narrows the response.
void TrafficService::serve(RpcService& rpc) {
  rpc.add<model::TrafficQuery>({model::kTrafficHistoryPath, Wish::ReadCatalog, retry_safe, rpc.leader()},
                               this, &TrafficService::history);
  rpc.add<model::TrafficReport>(
      {model::kTrafficReportPath, Wish::ReportTraffic, retry_unsafe, rpc.leader(), kTrafficReportLimits},
      this, &TrafficService::report);
}

void TrafficService::on_role() {
  const std::uint64_t term = parts_.host.is_leader() ? parts_.host.core().term().value() : 0;
  if (std::exchange(term_, term) == term) return;
  elected_wall_ = wall_now();
  elected_ = parts_.loop.now();
  table_ = term == 0 ? nullptr : std::make_shared<FairTrafficTable>(now());
  queued_.clear();
  queued_pairs_ = 0;
}

void TrafficService::compute(const Caller& caller, UniqueFunction<Bytes()> job, net::RpcReply reply) {
  auto ticket = queue_.reserve(caller.node_id);
  if (!ticket.ok()) return reply.finish(ticket.error());
  queue_.submit(std::move(*ticket), std::move(job),
                [reply = std::move(reply)](Bytes response) mutable { reply.finish(std::move(response)); });
}

void TrafficService::history(Request<model::TrafficQuery>& request, net::RpcReply reply) {
  on_role();
  if (table_ == nullptr) return reply.finish(error(Code::Unavailable, "this server is not the leader"));
  const model::Rights rights = request.message.viewer.rights(parts_.state().catalog(), wall_now());
  auto job = [table = table_, query = std::move(request.message), rights, time = now()] {
    return encode(table->read(query, rights, time));
  };
  compute(request.caller, std::move(job), std::move(reply));
}

Result<model::TrafficReportResponse> TrafficService::report(Request<model::TrafficReport>& request) {
  on_role();
  if (table_ == nullptr) return error(Code::Unavailable, "this server is not the leader");
  std::vector<model::PairCounts>& pairs = request.message.pairs;
  if (pairs.size() > model::kTrafficReportPairsMax)
    return error(Code::Invalid, "too many pairs in one report ({}, limit {})", pairs.size(),
                 model::kTrafficReportPairsMax);
  std::vector<model::PairCounts>& own = queued_[request.caller.node_id].pairs;
  if (queued_pairs_ + own.size() >= kTrafficQueuedPairsMax)  // a member may queue as much as it leaves free
    return error(Code::Overloaded, "too many traffic reports are queued");
  for (model::PairCounts& pair : pairs) {
    pair.counts.resize(model::TrafficColumn::End);
    if (!may_report_pair(request.caller, pair)) continue;
    own.push_back(pair);
    ++queued_pairs_;
  }
  flush();
  // Align the agent with this server's steps, and spread the agents over half of the window.
  const auto spread = static_cast<std::uint64_t>(model::kTrafficReportWindow.count() / 2);
  const Duration offset(static_cast<std::int64_t>(xxh3_64(request.caller.node_id) % spread));
  const Duration half = model::kTrafficStep / 2;
  const Duration late = (now().time_since_epoch() + half) % model::kTrafficStep - half;
  return model::TrafficReportResponse{model::kTrafficStep - late + offset};
}

void TrafficService::flush() {
  if (flushing_ || queued_.empty()) return;
  flushing_ = true;
  queued_pairs_ = 0;
  auto job = [table = table_, batch = std::exchange(queued_, {}), time = now()]() mutable {
    for (auto& [member, counts] : batch) table->add(member, std::move(counts), time);
    return true;
  };
  queue_.run(std::move(job), [this](bool) {
    flushing_ = false;
    flush();
  });
}

}  // namespace mesh::server
