#include "cli/problems/status_report.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "base/schema/message_json.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/names.h"
#include "model/problems/problem_list.h"

namespace mesh::cli {
namespace {

constexpr auto kVerdictWords = std::to_array<std::string_view>({"healthy", "unknown", "warning", "critical"});
constexpr auto kVerdictTones = std::to_array({Tone::Good, Tone::Warning, Tone::Warning, Tone::Bad});

std::string verdict_word(MeshVerdict verdict) {
  return std::string(kVerdictWords.at(static_cast<std::size_t>(verdict)));
}

MeshVerdict problem_verdict(const model::Problem& problem) {
  return problem.severity == model::ProblemSeverity::Critical ? MeshVerdict::Critical : MeshVerdict::Warning;
}

// Why the report may miss an outage.
std::vector<std::string> status_gaps(const StatusReport& report) {
  std::vector<std::string> gaps;
  if (!report.summary.ok())
    gaps.push_back("health checks are unknown: " + report.summary.error().message);
  else if (report.summary->stale)
    gaps.push_back(fmt::format("health checks are {} s old: {}", report.summary->age_seconds,
                               report.summary->stale_reason));
  if (!report.problems.ok()) {
    gaps.push_back("problems are unknown: " + report.problems.error().message);
  } else {
    if (report.problems->stale) gaps.push_back("problems may be missing: " + report.problems->stale_reason);
    if (const auto& nodes = report.problems->unreported_nodes; !nodes.empty())
      gaps.push_back(fmt::format("calls from {}{} are not counted", nodes.front(),
                                 nodes.size() == 1 ? "" : fmt::format(" and {} more", nodes.size() - 1)));
  }
  if ((report.summary.ok() && report.summary->filtered) ||
      (report.problems.ok() && report.problems->filtered))
    gaps.emplace_back("ACLs hide a part of the mesh from this token");
  return gaps;
}

// The worst of the problems that name a service or host.
class ProblemVerdicts {
 public:
  explicit ProblemVerdicts(const StatusReport& report)
      : floor_(status_gaps(report).empty() ? MeshVerdict::Healthy : MeshVerdict::Unknown) {
    if (!report.problems.ok()) return;
    for (const model::Problem& problem : report.problems->problems) {
      raise(nodes_[problem.node], problem);
      if (!problem.denial) raise(services_[problem.service], problem);
      for (const std::string& service : problem.services)
        if (model::marks_service(problem, service)) raise(services_[service], problem);
    }
  }

  [[nodiscard]] MeshVerdict of(const model::ServiceCounts& row) const {
    MeshVerdict checks = row.warning != 0 || row.critical > row.drained ? MeshVerdict::Warning : floor_;
    if (row.instances != 0 && row.critical == row.instances) checks = MeshVerdict::Critical;
    return std::max(checks, find(services_, row.name));
  }

  [[nodiscard]] MeshVerdict of(const model::NodeCounts& row) const {
    const model::CheckStatus own = row.check_status.value_or(row.status);
    const bool fails = own != model::CheckStatus::Passing && !row.maintenance;
    return std::max(fails ? MeshVerdict::Warning : floor_, find(nodes_, row.name));
  }

 private:
  using ByName = std::map<std::string, MeshVerdict, model::NameLess>;
  static void raise(MeshVerdict& verdict, const model::Problem& problem) {
    verdict = std::max(verdict, problem_verdict(problem));
  }
  static MeshVerdict find(const ByName& verdicts, const std::string& name) {
    const auto found = verdicts.find(name);
    return found == verdicts.end() ? MeshVerdict::Healthy : found->second;
  }

  MeshVerdict floor_;
  ByName services_, nodes_;
};

// Worst first, and then the drained ones.
template <class Counts>
std::vector<std::pair<MeshVerdict, const Counts*>> judged_rows(const std::vector<Counts>& rows,
                                                               const ProblemVerdicts& verdicts) {
  std::vector<std::pair<MeshVerdict, const Counts*>> judged;
  judged.reserve(rows.size());
  for (const Counts& row : rows) judged.emplace_back(verdicts.of(row), &row);
  std::ranges::stable_sort(judged, std::greater(),
                           [](const auto& row) { return std::pair(row.first, row.second->drained != 0); });
  return judged;
}

template <class Counts>
std::string instances_cell(const Counts& row) {
  return fmt::format("{}/{}{}", row.passing, row.instances,
                     row.drained == 0 ? "" : fmt::format(", {} drained", row.drained));
}

std::string omitted_rows_line(std::size_t rows, std::size_t rows_max) {
  return rows <= rows_max ? "" : fmt::format("and {} more; --all lists them\n", rows - rows_max);
}

std::string status_tables(const StatusReport& report, std::size_t rows_max) {
  const ProblemVerdicts verdicts(report);
  const model::HealthSummary& summary = *report.summary;
  Table services({"SERVICE", "STATUS", "PASSING"});
  std::size_t shown = 0;
  for (const auto& [verdict, row] : judged_rows(summary.services, verdicts))
    if (shown++ < rows_max) services.add({row->name, verdict_word(verdict), instances_cell(*row)});
  Table hosts({"HOST", "STATUS", "ADDRESS", "ROLE", "VERSION", "PASSING"});
  hosts.allow_hiding({"ADDRESS"});
  shown = 0;
  for (const auto& [verdict, row] : judged_rows(summary.nodes, verdicts)) {
    if (shown++ >= rows_max) break;
    std::string role = row->version.empty() ? "-" : "agent";
    if (row->server) role = row->name == report.leader ? "leader" : "server";
    hosts.add({row->name,
               row->maintenance && verdict < MeshVerdict::Warning ? "drained" : verdict_word(verdict),
               row->address, role, row->version.empty() ? "-" : row->version, instances_cell(*row)});
  }
  return (summary.services.empty() ? "" : "\n" + services.text()) +
         omitted_rows_line(summary.services.size(), rows_max) + "\n" + hosts.text() +
         omitted_rows_line(summary.nodes.size(), rows_max);
}

template <class Counts>
JsonValue judged_rows_json(const std::vector<Counts>& rows, const ProblemVerdicts& verdicts) {
  JsonList list;
  for (const auto& [verdict, row] : judged_rows(rows, verdicts)) {
    JsonMembers members{{"Name", JsonValue(row->name)},
                        {"Status", JsonValue(verdict_word(verdict))},
                        {"Instances", JsonValue(std::uint64_t{row->instances})},
                        {"Passing", JsonValue(std::uint64_t{row->passing})},
                        {"Drained", JsonValue(std::uint64_t{row->drained})}};
    if constexpr (std::is_same_v<Counts, model::NodeCounts>) {
      members.emplace_back("Address", JsonValue(row->address));
      members.emplace_back("Server", JsonValue(row->server));
      members.emplace_back("Version", JsonValue(row->version));
      members.emplace_back("Maintenance", JsonValue(row->maintenance));
    }
    list.emplace_back(std::move(members));
  }
  return JsonValue(std::move(list));
}

}  // namespace

MeshVerdict verdict_of(const StatusReport& report) {
  MeshVerdict worst = status_gaps(report).empty() ? MeshVerdict::Healthy : MeshVerdict::Unknown;
  if (report.problems.ok())
    for (const model::Problem& problem : report.problems->problems)
      worst = std::max(worst, problem_verdict(problem));
  if (!report.summary.ok()) return worst;
  const ProblemVerdicts verdicts(report);
  for (const model::ServiceCounts& row : report.summary->services) worst = std::max(worst, verdicts.of(row));
  for (const model::NodeCounts& row : report.summary->nodes) worst = std::max(worst, verdicts.of(row));
  return worst;
}

Exit verdict_exit(MeshVerdict verdict) {
  constexpr auto kExits = std::to_array({Exit::Ok, Exit::Unknown, Exit::Warning, Exit::Error});
  return kExits.at(static_cast<std::size_t>(verdict));
}

std::string status_report_text(const StatusReport& report, std::size_t rows_max) {
  const auto painted = [](MeshVerdict verdict) {
    return paint(kVerdictTones.at(static_cast<std::size_t>(verdict)), verdict_word(verdict));
  };
  std::string text = fmt::format("{}: {}", report.datacenter.empty() ? "mesh" : printable(report.datacenter),
                                 painted(verdict_of(report)));
  if (report.summary.ok())
    text += fmt::format(" (services: {}, hosts: {})", report.summary->services.size(),
                        report.summary->nodes.size());
  text += '\n';
  for (const std::string& gap : status_gaps(report)) text += fmt::format("  {}\n", printable(gap));
  if (report.problems.ok() && !report.problems->problems.empty()) {
    const auto& problems = report.problems->problems;
    text += '\n';
    for (std::size_t i = 0; i < std::min(problems.size(), rows_max); ++i)
      text += fmt::format("{}{}: {}\n", painted(problem_verdict(problems[i])),
                          problems[i].silence ? " (silenced)" : "", printable(problems[i].title));
    text += omitted_rows_line(problems.size(), rows_max) + "run 'meshctl problems' for the causes\n";
  }
  return report.summary.ok() ? text + status_tables(report, rows_max) : text;
}

JsonValue status_report_json(const StatusReport& report) {
  JsonList problems;
  if (report.problems.ok())
    for (const model::Problem& problem : report.problems->problems)
      problems.emplace_back(JsonMembers{{"ID", JsonValue(problem.id)},
                                        {"Severity", JsonValue(verdict_word(problem_verdict(problem)))},
                                        {"Title", JsonValue(problem.title)}});
  const ProblemVerdicts verdicts(report);
  const model::HealthSummary none;
  const model::HealthSummary& summary = report.summary.ok() ? *report.summary : none;
  return JsonValue(JsonMembers{{"Status", JsonValue(verdict_word(verdict_of(report)))},
                               {"Datacenter", JsonValue(report.datacenter)},
                               {"Leader", JsonValue(report.leader)},
                               {"Unknown", json_list(status_gaps(report))},
                               {"Problems", JsonValue(std::move(problems))},
                               {"Services", judged_rows_json(summary.services, verdicts)},
                               {"Hosts", judged_rows_json(summary.nodes, verdicts)}});
}

}  // namespace mesh::cli
