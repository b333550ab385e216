#include "server/traffic/traffic_intake.h"

#include "base/hash.h"
#include "model/identity/token.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/policy/authorize.h"
#include "model/telemetry/flow.h"

namespace mesh::server {
namespace {

// An agent may report a pair only if it could host one of its ends, or forwards for people.
bool may_report_pair(const TrafficIntake::Arrival& from, const model::PairCounts& pair) {
  const std::string_view source = model::to_read_endpoint(pair.source).name;
  const model::ServiceKey destination = model::ServiceKey::parse(pair.destination);
  if (!model::is_valid_caller(pair.source) || !model::is_valid_caller(pair.destination) ||
      !model::is_service_source(pair.destination))
    return false;
  if (!from.restricted) return true;
  if (destination.is_local() && model::service_allowed(from.member->services, pair.destination)) return true;
  if (model::is_peer_key(pair.source)) return false;
  if (model::is_person_source(pair.source)) return from.forwards;
  return model::is_node_source(pair.source) ? model::same_name(source, from.member->name)
                                            : model::service_allowed(from.member->services, source);
}

}  // namespace

Duration traffic_hold_range(std::size_t hosts) {
  const auto extra =
      static_cast<std::int64_t>((std::max<std::size_t>(hosts, 1) - 1) / kTrafficReportsPerSecond);
  return std::min<Duration>(seconds(extra), model::kTrafficHoldMax);
}

model::TrafficReportResponse next_traffic_report(std::string_view node_id, Duration hold_range,
                                                 WallTime now) {
  const Duration second = seconds(1);
  const auto spread = static_cast<std::uint64_t>((hold_range + second).count());
  const Duration offset(static_cast<std::int64_t>(xxh3_64(node_id) % spread));
  const Duration hold = offset - offset % second;
  // Agents wait at least half a step, and the collection must lie ahead too.
  const WallTime earliest = now + std::max(model::kTrafficStep / 2, hold + second / 2);
  return {model::traffic_step_start(earliest - offset) + model::kTrafficStep + offset - now, hold};
}

Status TrafficIntake::add(const Arrival& arrival, model::TrafficReport& report) {
  if (report.pairs.size() > model::kTrafficReportPairsMax)
    return error(Code::Invalid, "too many pairs in one report ({}, limit {})", report.pairs.size(),
                 model::kTrafficReportPairsMax);
  const bool admitted = filter_.admit(arrival.node_id, report, arrival.received);
  const bool late = report.age > arrival.received - closed_at_;
  Awaited& host = awaited_[arrival.node_id];
  if (admitted && late && !host.counted && !report.pairs.empty()) ++late_;
  // The successor of a late report is already due.
  host = {late ? arrival.received : arrival.next_due, arrival.received + kTrafficReportAwaited,
          late && host.counted};
  if (!report.continues) awaited_.erase(arrival.node_id);
  if (!admitted) return {};

  std::erase_if(report.pairs, [&arrival](const auto& pair) { return !may_report_pair(arrival, pair); });
  for (model::PairCounts& pair : report.pairs)
    sanitize_pair(pair,
                  arrival.member == nullptr ? std::string_view() : std::string_view(arrival.member->name));
  table_.add(arrival.node_id, report);
  return {};
}

model::TrafficStep TrafficIntake::close(const Closing& closing) {
  model::TrafficStep step = table_.close(closing.start);
  step.missing_reports = std::exchange(late_, 0);
  closed_at_ = closing.now;
  if (closing.is_gap) filter_.start_at(closing.now);
  filter_.expire(closing.now);
  std::erase_if(awaited_, [&closing](const auto& host) { return host.second.until < closing.now; });
  for (const std::string& node_id : closing.shed) {
    // A released agent announces nothing, but repeats the report in the next step.
    Awaited& host = awaited_.try_emplace(node_id, Awaited{.until = closing.now}).first->second;
    host.due = closing.now;
  }
  for (auto& [node_id, host] : awaited_) {
    if (host.due > closing.now || !closing.is_up(node_id)) continue;
    host.counted = true;
    ++step.missing_reports;
  }
  return step;
}

}  // namespace mesh::server
