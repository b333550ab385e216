#include "agent/reports/canary_reports.h"

#include <algorithm>
#include <utility>

#include "base/telemetry/log.h"
#include "model/rpc/protocol.h"

namespace mesh::agent {

CanaryReports::CanaryReports(net::Loop& loop, net::RpcChannel& servers, std::function<model::CanaryReport()> take)
    : loop_(loop), servers_(servers), take_(std::move(take)), timer_(loop, [this] { report(); }) {}

void CanaryReports::update(const model::Catalog& catalog) {
  if (std::exchange(seen_, catalog.config_index()) == catalog.config_index()) return;
  const auto splitters = catalog.config_entries(model::ConfigKind::ServiceSplitter);
  const bool any = std::any_of(splitters.begin(), splitters.end(),
                               [](const model::ConfigEntry* one) { return one->canary_status && one->canary_status->state == model::CanaryState::Running; });
  if (!any) timer_.stop();
  else if (timer_.deadline() == kNever) timer_.start_after(kCanaryReportEvery);
}

void CanaryReports::report() {
  timer_.start_after(kCanaryReportEvery);
  const model::CanaryReport report = take_();
  if (report.counts.empty()) return;
  call_ = servers_.call({model::kCanaryReportPath}, encode(report), loop_.now() + kCanaryReportEvery, [](const Result<Bytes>& answer) {
    if (!answer.ok()) LOG_DEBUG("cannot report canary statistics to the leader", {"why", answer.error()});
  });
}

}  // namespace mesh::agent
