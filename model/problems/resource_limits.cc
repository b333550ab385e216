#include "model/problems/resource_limits.h"

#include <algorithm>
#include <limits>

namespace mesh::model {
namespace {

// Upper bounds of the encoded size, without the texts.
constexpr std::size_t kResourceReportOverhead = 12;
constexpr std::size_t kResourceShiftOverhead = 52;
constexpr double kResourceLevelMax = 1e12;

int resource_report_rank(const ResourceReport& report) {
  if (report.instance.empty()) return 0;
  if (std::ranges::count(report.shifts, Duration{}, &ResourceShift::ended) != 0) return 1;
  return report.shifts.empty() ? 3 : 2;
}

bool is_resource_level(double value) { return value >= 0 && value <= kResourceLevelMax; }  // not NaN

}  // namespace

void limit_resource_reports(ListOf<ResourceReport>& reports, Duration uptime) {
  if (!std::ranges::is_sorted(reports, {}, resource_report_rank))
    std::ranges::stable_sort(reports, {}, resource_report_rank);
  std::size_t count = 0, shifts = 0, bytes = 0;
  for (ResourceReport& report : reports) {
    bytes += kResourceReportOverhead + report.instance.size();
    for (ResourceShift& shift : std::exchange(report.shifts, {})) {
      if (shift.resource >= std::numeric_limits<decltype(report.measured)>::digits) continue;
      if (shifts == kResourceShiftsMax || !is_resource_level(shift.before) || !is_resource_level(shift.now)) {
        report.measured &= ~(std::uint32_t{1} << shift.resource);
        continue;
      }
      ++shifts;
      bytes += kResourceShiftOverhead + shift.where.size();
      shift.age = std::clamp(shift.age, Duration{}, uptime);
      shift.ended = std::clamp(shift.ended, Duration{}, shift.age);
      report.shifts.push_back(std::move(shift));
    }
    if (count == kResourceReportsMax || bytes > kResourceReportBytesMax) break;
    ++count;
  }
  reports.resize(count);
}

}  // namespace mesh::model
