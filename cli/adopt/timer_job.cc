#include "cli/adopt/timer_job.h"

#include <fmt/core.h>

#include <map>
#include <sstream>
#include <utility>

#include "base/text/unit_name.h"
#include "cli/program.h"

namespace mesh::cli {
namespace {

// Empty unless systemd can load the unit.
Result<std::map<std::string, std::string>> unit_properties(const std::string& unit) {
  const auto shown = run_program("/usr/bin/systemctl",
                                 {"show", "--property=LoadState,Triggers,TriggeredBy,Slice", "--", unit});
  if (!shown.ok()) return error(Code::Io, "'systemctl show {}' failed: {}", unit, shown.error().message);
  if (shown->exit_status != 0)
    return error(Code::Io, "'systemctl show {}' failed with status {}{}", unit, shown->exit_status,
                 shown->err.empty() ? "" : ": " + shown->err);
  std::map<std::string, std::string> properties;
  std::istringstream lines(shown->out);
  for (std::string line; std::getline(lines, line);)
    if (const std::size_t equals = line.find('='); equals != std::string::npos)
      properties[line.substr(0, equals)] = line.substr(equals + 1);
  if (properties["LoadState"] != "loaded") properties.clear();
  return properties;
}

std::string first_unit_of_type(const std::string& units, std::string_view suffix) {
  std::istringstream words(units);
  for (std::string unit; words >> unit;)
    if (unit.ends_with(suffix)) return unit;
  return {};
}

}  // namespace

std::string cgroup_in_slice(std::string_view slice, std::string_view unit) {
  if (slice == "-.slice") return std::string(unit);
  std::string path;
  for (std::size_t dash = slice.find('-'); dash != std::string_view::npos; dash = slice.find('-', dash + 1))
    path += fmt::format("{}.slice/", slice.substr(0, dash));
  return fmt::format("{}{}/{}", path, slice, unit);
}

Result<std::optional<TimerJob>> find_timer_job(const std::string& unit) {
  TimerJob job{.service = unit, .timer = {}, .cgroup = {}};
  if (unit.ends_with(".timer")) {
    job.timer = unit;
    MESH_TRY(timer, unit_properties(unit));
    job.service = first_unit_of_type(timer["Triggers"], ".service");
  }
  if (!job.service.ends_with(".service") || is_template_unit(job.service)) return std::optional<TimerJob>();
  MESH_TRY(properties, unit_properties(job.service));
  if (properties.empty()) return std::optional<TimerJob>();
  if (job.timer.empty()) job.timer = first_unit_of_type(properties["TriggeredBy"], ".timer");
  if (job.timer.empty()) return std::optional<TimerJob>();
  if (const std::string& slice = properties["Slice"]; !slice.empty())
    job.cgroup = cgroup_in_slice(slice, job.service);
  if (job.cgroup == default_cgroup_of(job.service)) job.cgroup.clear();
  return std::optional(std::move(job));
}

}  // namespace mesh::cli
