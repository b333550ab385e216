#include "server/frontend/frontend.h"

#include <algorithm>
#include <array>

#include "model/policy/rollout.h"
#include "model/problems/problem_list.h"
#include "model/telemetry/flow.h"
#include "model/telemetry/traffic_history.h"
#include "model/usage/api_traffic.h"
#include "server/membership/expired_servers.h"
#include "server/server.h"

namespace mesh::server {
namespace {

// Heartbeats, and renewals of what would otherwise expire.
constexpr std::array kHighPriorityPaths = {model::kStatusPath,       model::kHostReportPath, model::kSignPath,
                                           model::kSessionRenewPath, model::kGossipKeysPath, kWitnessPath};
// Agents repeat these, and no call depends on them.
constexpr std::array kLowPriorityPaths = {model::kTrafficReportPath, model::kFlowReportPath,
                                          model::kApiTrafficReportPath};

net::RpcPriority priority_of_method(std::string_view path) {
  if (std::ranges::count(kHighPriorityPaths, path) != 0) return net::RpcPriority::High;
  if (path == model::kRolloutReportPath) return net::RpcPriority::Paced;
  return std::ranges::count(kLowPriorityPaths, path) != 0 ? net::RpcPriority::Low : net::RpcPriority::Normal;
}

}  // namespace

Frontend::Frontend(net::Loop& loop, Server& server, const net::LocalRpcListener& raft_calls,
                   MetricRegistry* metrics)
    : server_(server),
      replica_(loop, server.loop().ref()),
      dispatch_(rpc_, replica_),
      reads_(loop, replica_, metrics,
             [&server, raft_loop = server.loop().ref()](const std::string& node_id) {
               (void)raft_loop.post([&server, node_id] { server.on_stream_end(node_id); });
             }),
      lookups_(loop, replica_),
      bridge_(loop, server.loop().ref(), raft_calls) {}

void Frontend::relay_reads(std::unique_ptr<net::RpcChannel> local_agent) {
  api_reads_.emplace(replica_, server_.identity().node_id, std::move(local_agent));
  api_reads_->serve(dispatch_);
  replica_.add_observer(*api_reads_);
}

void Frontend::start() {
  reads_.watches().set_notice_source(server_.notice_source());
  reads_.serve(dispatch_);
  lookups_.serve(dispatch_);
  replica_.connect(server_.start_feed(replica_.queue()), reads_);
  for (const std::string_view path : server_.rpc().paths())
    if (rpc_.shape(path) == net::RpcServer::Shape::None)
      bridge_.serve(rpc_, {path}, server_.rpc().shape(path), priority_of_method(path));
}

}  // namespace mesh::server
