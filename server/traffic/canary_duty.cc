#include "server/traffic/canary_duty.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "model/names.h"

namespace mesh::server {

namespace {

constexpr DecodeLimits kReportMax{.size_max = 1 << 20, .memory_max = 16 << 20};

bool moves(const model::ConfigEntry& splitter) { return splitter.canary && (!splitter.canary_status || splitter.canary_status->state == model::CanaryState::Running); }

}  // namespace

CanaryDuty::CanaryDuty(ServiceParts parts) : parts_(std::move(parts)), timer_(parts_.loop, [this] { look(); }) {
  if (parts_.metrics == nullptr) return;
  changes_ = parts_.metrics->counters({.name = "meshd_canary_changes_total",
                                       .help = "Canary steps taken by this leader, by state: running (advanced to the next weight), done or rolled-back.",
                                       .labels = {"service", "state"}});
}

// ---- what agents count

void CanaryDuty::serve(RpcService& rpc) {
  // A repeated report would count twice.
  rpc.add<model::CanaryReport>(
      {model::kCanaryReportPath, Wish::ReportTraffic, retry_unsafe, rpc.leader(), kReportMax},
      this, &CanaryDuty::take);
}

Status CanaryDuty::take(const Request<model::CanaryReport>& request) {
  const model::CanaryReport& report = request.message;
  if (report.counts.size() > model::kCanariesToldMax) return error(Code::Invalid, "too many canaries in one report ({}, limit {})", report.counts.size(), model::kCanariesToldMax);
  for (const model::CanaryCounts& counts : report.counts) {
    const auto step = steps_.find(model::fold_name(counts.service));
    if (step == steps_.end() || (counts.index != step->second.counts.index && counts.index != step->second.step_before)) continue;
    for (model::CanaryCounts* to : {&step->second.counts, &step->second.recent}) {
      add_counts(to->canary, counts.canary);
      add_counts(to->others, counts.others);
    }
  }
  return {};
}

// ---- which there are

void CanaryDuty::on_role() {
  const bool leads = parts_.host.is_leader();
  const std::uint64_t term = parts_.host.core().term().value();
  if (leads == leads_ && term == term_) return;
  leads_ = leads;
  term_ = term;
  proposing_ = false;
  steps_.clear();
  find_canaries();
}

void CanaryDuty::on_changes(const model::ChangeSet& changes) {
  if (!leads_) return;
  for (const model::RowChange& row : changes.rows)
    if (row.table_id == model::kTableConfig && row.key.starts_with(model::config_key(model::ConfigKind::ServiceSplitter, {})))
      follow(model::config_key_name(row.key));
}

void CanaryDuty::find_canaries() {
  if (!leads_) {
    steps_.clear();
    return timer_.stop();
  }
  const model::Catalog& catalog = parts_.state().catalog();
  std::erase_if(steps_, [&](const auto& step) { return catalog.config_entry(model::ConfigKind::ServiceSplitter, step.first) == nullptr; });
  if (steps_.empty()) timer_.stop();
  for (const model::ConfigEntry* splitter : catalog.config_entries(model::ConfigKind::ServiceSplitter)) follow(model::fold_name(splitter->name));
}

void CanaryDuty::follow(const std::string& service) {
  const model::ConfigEntry* splitter = parts_.state().catalog().config_entry(model::ConfigKind::ServiceSplitter, service);
  if (splitter == nullptr || !moves(*splitter)) {
    steps_.erase(service);
  } else if (Step& step = steps_[service]; step.counts.index != splitter->modify_index) {
    step = {.began = parts_.loop.now(), .step_before = step.counts.index, .counts = {.index = splitter->modify_index}};
  }
  if (steps_.empty()) timer_.stop();
  else if (timer_.deadline() == kNever) timer_.start_after(Duration{});
}

// ---- what becomes of them

void CanaryDuty::look() {
  timer_.start_after(kLook);
  for (auto& [service, step] : steps_) consider(service, step);
}

void CanaryDuty::consider(const std::string& service, Step& step) {
  const model::ConfigEntry* splitter = parts_.state().catalog().config_entry(model::ConfigKind::ServiceSplitter, service);
  if (proposing_ || splitter == nullptr || parts_.loop.now() < step.not_before) return;
  if (const CanaryDecision decision = decide(*splitter, step); decision.verdict != CanaryVerdict::Wait) move(*splitter, decision);
}

CanaryDecision CanaryDuty::decide(const model::ConfigEntry& splitter, Step& step) const {
  if (!splitter.canary_status) return {CanaryVerdict::Advance, "it begins"};
  const model::Canary plan = model::with_defaults(*splitter.canary);
  const Duration since = parts_.loop.now() - step.began;
  if (parts_.loop.now() - step.recent_since > kRecent) {
    step.recent = {};
    step.recent_since = parts_.loop.now();
  }
  if (CanaryDecision now = judge_errors(plan, step.recent); now.verdict != CanaryVerdict::Wait) return now;
  CanaryDecision decision = judge_canary(plan, step.counts, since);
  if (decision.verdict == CanaryVerdict::Wait && since >= plan.interval && !std::exchange(step.told, true))
    LOG_INFO("canary step delayed", {"service", splitter.name}, {"weight", splitter.canary_status->weight}, {"why", decision.reason});
  return decision;
}

void CanaryDuty::move(const model::ConfigEntry& splitter, const CanaryDecision& decision) {
  model::ConfigPutCommand command;
  command.entry = splitter;
  command.entry.canary_status = next_status(model::with_defaults(*splitter.canary), splitter.canary_status.value_or(model::CanaryStatus{}), decision, wall_now());
  command.cas = true;
  command.index = splitter.modify_index;
  proposing_ = true;
  parts_.propose(model::make_command(command), [this, term = term_, entry = command.entry](const Result<Bytes>& result) {
    if (leads_ && term == term_) written(entry, result);
  });
}

// The others go on.
void CanaryDuty::retry_later(const std::string& service) {
  if (const auto step = steps_.find(service); step != steps_.end()) step->second.not_before = parts_.loop.now() + kRetry;
}

void CanaryDuty::written(const model::ConfigEntry& splitter, const Result<Bytes>& result) {
  proposing_ = false;
  if (const Status done = status_of(result); !done.ok()) {
    LOG_WARN("failed to write the next canary step", {"service", splitter.name}, {"why", done.error()});
    return retry_later(model::fold_name(splitter.name));
  }
  timer_.start_after(Duration{});  // others wait
  const auto applied = decode<model::CommandResult>(*result);
  if (!applied.ok() || !applied->applied) return;  // somebody else has written the splitter
  const model::CanaryStatus& status = *splitter.canary_status;
  const std::string& reason = status.history.back().reason;
  const std::string& name = splitter.canary->service_subset.empty() ? splitter.canary->service : splitter.canary->service_subset;
  changes_.with({splitter.name, enum_text(status.state)}).add();
  if (status.state == model::CanaryState::RolledBack) LOG_WARN("a canary was rolled back", {"service", splitter.name}, {"canary", name}, {"why", reason});
  else LOG_INFO("canary weight changed", {"service", splitter.name}, {"canary", name}, {"weight", status.weight}, {"state", enum_text(status.state)}, {"why", reason});
}

}  // namespace mesh::server
