#include "server/traffic/rate_duty.h"

#include <utility>

#include "model/names.h"
#include "model/rpc/protocol.h"

namespace mesh::server {

namespace {

constexpr DecodeLimits kNeedsMax{.size_max = 1 << 20, .memory_max = 16 << 20};
constexpr std::size_t kServicesKeptMax = 4096;
constexpr double kNoPart = -1;  // the host goes on with what it has, which becomes an equal part

}  // namespace

RateDuty::RateDuty(ServiceParts parts) : parts_(std::move(parts)) {
  if (parts_.metrics == nullptr) return;
  given_ = parts_.metrics->gauge({"meshd_rate_parts", "Shares of cluster-wide rate limits that this leader has allocated to hosts."});
}

void RateDuty::serve(RpcService& rpc) {
  rpc.add<model::RateReport>({model::kRateReportPath, Wish::ShareRates, retry_safe, rpc.leader(), kNeedsMax},
                             this, &RateDuty::take);
}

void RateDuty::on_role() {
  if (parts_.host.is_leader()) return;
  shares_ = RateShares(MonoTime{});
  services_.clear();
  given_.set(0);
}

Result<model::RateGrants> RateDuty::take(const Request<model::RateReport>& request) {
  const State& state = parts_.state();
  const model::RateReport& report = request.message;
  if (report.needs.size() > model::kRateNeedsMax) return error(Code::Invalid, "too many rate limits in one report ({}, limit {})", report.needs.size(), model::kRateNeedsMax);
  const MonoTime now = parts_.loop.now();
  if (const std::uint64_t term = parts_.host.core().term().value(); std::exchange(term_, term) != term) shares_ = RateShares(now);
  const std::string& node_id = request.peer.id.empty() ? parts_.node_id : request.peer.id;
  model::RateGrants grants;
  for (model::RateNeed need : report.needs) {
    need.equal = part_of_instances(state.catalog(), need.service, node_id);
    const Result<double> part = need.equal == 0 ? Result<double>(kNoPart) : shares_.take(node_id, need, now);
    grants.parts.push_back(part.ok() ? *part : kNoPart);
  }
  given_.set(static_cast<double>(shares_.size()));
  return grants;
}

// 0: it has none. Counted when instances of the service have changed.
double RateDuty::part_of_instances(const model::Catalog& catalog, const std::string& service, const std::string& node_id) {
  if (!catalog.has_service(service)) return 0;
  if (services_.size() >= kServicesKeptMax) services_.clear();
  Instances& known = services_[model::fold_name(service)];
  if (const std::uint64_t index = catalog.service_index(service); std::exchange(known.index, index) != index) {
    known.of_node.clear();
    known.all = 0;
    for (const model::InstanceView& view : catalog.instances_of(service)) {
      ++known.of_node[view.node->id.text()];
      ++known.all;
    }
  }
  const auto here = known.of_node.find(node_id);
  return here == known.of_node.end() ? 0 : here->second / known.all;
}

}  // namespace mesh::server
