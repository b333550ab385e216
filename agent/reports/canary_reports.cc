#include "agent/reports/canary_reports.h"

#include <utility>

#include "base/telemetry/log.h"
#include "model/rpc/protocol.h"

namespace mesh::agent {

CanaryReports::CanaryReports(net::Loop& loop, net::RpcChannel& servers, std::function<model::CanaryReport()> take)
    : loop_(loop), servers_(servers), take_(std::move(take)), timer_(loop, [this] { report(); }) {}

void CanaryReports::on_view(const AgentViewPtr& view) {
  for (model::ConfigChange& change : config_.update(view->catalog)) {
    if (change.kind != model::ConfigKind::ServiceSplitter) continue;
    running_.erase(change.name);
    if (change.entry != nullptr && change.entry->canary_status && change.entry->canary_status->state == model::CanaryState::Running)
      running_.insert(std::move(change.name));
  }
  if (running_.empty()) timer_.stop();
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
