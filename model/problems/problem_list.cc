#include "model/problems/problem_list.h"

#include <algorithm>

#include "base/hash.h"
#include "base/text/utf8.h"
#include "model/names.h"
#include "model/problems/problem_names.h"
#include "model/problems/resource_limits.h"
#include "model/telemetry/checks.h"
#include "model/telemetry/finding_subject.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ProblemsRequest, MESH_PROBLEMS_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(ReportedFinding, MESH_REPORTED_FINDING_FIELDS)
MESH_MESSAGE_TABLE(InstanceRestart, MESH_INSTANCE_RESTART_FIELDS)
MESH_MESSAGE_TABLE(HostReport, MESH_HOST_REPORT_FIELDS)
MESH_MESSAGE_TABLE(HostReportReceipt, MESH_HOST_REPORT_RECEIPT_FIELDS)

namespace {

constexpr Duration kReportedAgeMax = hours(24 * 365);

std::string sanitized_finding_text(std::string_view text) {
  std::string out;
  for (text = cut_text(text, kHostFindingBytesMax); !text.empty();) {
    const std::string_view character = text.substr(0, std::max<std::size_t>(utf8_length(text), 1));
    const bool control =
        character < " " || character == "\x7f" || (character >= "\u0080" && character <= "\u009f");
    out += control || !is_utf8(character) ? "?" : character;
    text.remove_prefix(character.size());
  }
  return out;
}

}  // namespace

void sanitize(HostReport& report) {
  std::erase_if(report.findings, [&report](const ReportedFinding& reported) {
    return !report.enabled || reported.finding.level == FindingLevel::Ok;
  });
  if (report.findings.size() > kHostFindingsMax) report.findings.resize(kHostFindingsMax);
  report.uptime = std::clamp(report.uptime, Duration{}, kReportedAgeMax);
  for (ReportedFinding& reported : report.findings) {
    reported.age = std::clamp(reported.age, Duration{}, report.uptime);
    Finding& finding = reported.finding;
    decode_subject(finding);
    FindingSubject& subject = finding.subject;
    finding.check = CheckName(sanitized_finding_text(finding.check));
    for (std::string* text : {&finding.where, &finding.what, &finding.fix, &finding.cause, &subject.service,
                              &subject.instance, &subject.node, &subject.source, &subject.route})
      *text = sanitized_finding_text(*text);
  }
  report.restarts.resize(report.enabled ? std::min(report.restarts.size(), kHostRestartsMax) : 0);
  for (InstanceRestart& restart : report.restarts) {
    restart.instance = sanitized_finding_text(restart.instance);
    restart.age = std::clamp(restart.age, Duration{}, kRestartReportPeriod);
  }
  if (!report.enabled) report.resources.clear();
  for (ResourceReport& place : report.resources) {
    place.instance = sanitized_finding_text(place.instance);
    for (ResourceShift& shift : place.shifts) shift.where = sanitized_finding_text(shift.where);
  }
  limit_resource_reports(report.resources, report.uptime);
}

bool affects_service(const Problem& problem, std::string_view service) {
  const auto matches = [service](const std::string& name) { return same_name(name, service); };
  return matches(problem.service) || std::ranges::any_of(problem.services, matches);
}

bool marks_service(const Problem& problem, std::string_view service) {
  const auto is_caller = [service](const AffectedCaller& caller) { return same_name(caller.name, service); };
  return !problem.denial || !same_name(problem.service, service) ||
         std::ranges::any_of(problem.callers, is_caller);
}

std::string problem_list_hash(const ProblemList& list) {
  std::vector<std::string> parts = list.unreported_nodes;
  for (const Problem& problem : list.problems) {
    const std::string name =
        fmt::format("{}\n{}\n{}\n{}", problem.id, enum_text(problem.severity), problem.rule, problem.node);
    parts.push_back(name);
    if (problem.silence) parts.push_back(problem.silence->id);
    for (const std::string& service : problem.services) parts.push_back(fmt::format("{}\n{}", name, service));
  }
  std::ranges::sort(parts);  // the order follows the figures
  std::string state = list.stale_reason;
  for (const std::string& part : parts) state.append(1, '\0').append(part);
  return fmt::format("{:016x}", xxh3_64(state));
}

ProblemList outage_problem_list(ServerOutage outage, WallTime since) {
  ProblemList list{.time = since, .stale = true};
  Problem problem{.id = "cluster/servers", .severity = ProblemSeverity::Critical, .kind = "cluster"};
  std::string advice;
  switch (outage) {
    case ServerOutage::Unreachable:
      list.stale_reason = "no server is reachable";
      problem.rule = "no-server";
      problem.title = "No server is reachable";
      problem.cause = "The servers are down, or this host cannot connect to their RPC port.";
      advice = "Run 'systemctl start meshd-server' on the servers, or open their RPC port to this host.";
      break;
    case ServerOutage::NoLeader:
      list.stale_reason = "the servers have no leader";
      problem.rule = "no-leader";
      problem.title = "The servers have no leader";
      problem.cause = "A server is reachable, but a majority of the servers is down or disconnected.";
      advice = "Run 'systemctl start meshd-server' on the servers that are down, or restore their network.";
      break;
    case ServerOutage::Rejected:
      list.stale_reason = "the servers reject this host";
      problem.rule = "rejected-host";
      problem.title = "The servers reject this host";
      problem.cause = "It is not a member: it joined after a restored backup was written, or was removed.";
      advice =  // without a leader, the rejection may come from an outdated server
          "If 'meshctl cluster status' on a server shows a leader, stop meshd on this host, run "
          "'meshctl leave --force' and join again.";
      break;
    case ServerOutage::NoResponse:
      list.stale_reason = "the leader does not respond";
      problem.rule = "unknown";
      problem.title = "The leader does not respond";
      problem.cause = "The cause is unknown. The leader may be overloaded, or an election may have begun.";
      advice = "If this lasts, check the load and the logs of the servers.";
      break;
  }
  problem.since = since;
  problem.evidence = {
      "Calls and DNS use the cached catalog. Writes may fail, and other problems are unknown."};
  problem.actions = {{.kind = "command",
                      .text = "Check this host's connection to the servers.",
                      .command = "meshctl doctor"},
                     {.kind = "advice", .text = std::move(advice)}};
  list.problems.push_back(std::move(problem));
  list.hash = problem_list_hash(list);
  return list;
}

}  // namespace mesh::model
