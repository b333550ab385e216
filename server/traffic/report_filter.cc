#include "server/traffic/report_filter.h"

namespace mesh::server {
namespace {

constexpr Duration kReportSequenceKept = minutes(5);  // agents repeat a report for a minute

}  // namespace

bool TrafficReportFilter::admit(const std::string& member, const model::TrafficReport& report, MonoTime now) {
  if (report.sequence == 0) return true;
  if (report.age > now - start_) return false;
  Latest& latest = latest_[member];
  if (latest.sender == report.sender && latest.sequence >= report.sequence) return false;
  latest = {report.sender, report.sequence, now};
  return true;
}

void TrafficReportFilter::expire(MonoTime now) {
  std::erase_if(latest_,
                [now](const auto& entry) { return now - entry.second.received > kReportSequenceKept; });
}

}  // namespace mesh::server
