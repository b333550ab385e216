#include "agent/doctor/finding.h"

#include <unistd.h>

#include <algorithm>
#include <iterator>

#include "base/os/thread.h"
#include "base/text/message_decoder.h"
#include "base/text/time_text.h"

namespace mesh::agent::doctor {

using model::Finding;
using model::FindingLevel;

Finding ok(Place place, std::string what) {
  return {FindingLevel::Ok,        place.check, std::move(place.where), std::move(what), {}, {},
          std::move(place.subject)};
}

Finding warning(Place place, std::string what, std::string fix) {
  return {FindingLevel::Warning, place.check, std::move(place.where),  std::move(what),
          std::move(fix),        {},          std::move(place.subject)};
}

Finding fault(Place place, std::string what, std::string fix) {
  return {FindingLevel::Error, place.check, std::move(place.where),  std::move(what),
          std::move(fix),      {},          std::move(place.subject)};
}

void append(Findings& to, Findings more) { std::move(more.begin(), more.end(), std::back_inserter(to)); }

const Finding* first_error(const Findings& findings) {
  const auto found = std::find_if(findings.begin(), findings.end(), [](const Finding& finding) {
    return finding.level == FindingLevel::Error;
  });
  return found == findings.end() ? nullptr : &*found;
}

void account_for_shortage(Findings& findings, const DescriptorUsage& before, bool server) {
  const auto ran_out = [](const Finding& finding) { return has_cause(finding, ErrorCause::DescriptorLimit); };
  const auto limit = model::descriptor_finding({.open = before.open,
                                                .limit = before.limit,
                                                .pid = getpid(),
                                                .server = server,
                                                .exhausted = std::ranges::any_of(findings, ran_out)});
  const bool at_limit = limit && limit->level == FindingLevel::Error;
  for (Finding& finding : findings) {
    // These quote an application or another host, whose shortage is the fault that they report.
    const bool quotes = finding.check == "health" || finding.check == "agent";
    const bool caused = finding.check == "traffic"
                            ? at_limit
                            : !quotes && message_reports(finding.what, ErrorCause::ResourceShortage);
    if (caused) finding.fix.clear();
  }
  if (limit) findings.insert(findings.begin(), *limit);
}

Findings task_limit_findings(bool server) {
  constexpr int kSpareMin = 8;
  const bool at_limit = !check_room_for_threads("task-probe", 1).ok();
  if (!at_limit && check_room_for_threads("task-probe", kSpareMin).ok()) return {};
  const Place place{"tasks", "this host"};
  const std::string fix = fmt::format(
      "raise TasksMax= with 'systemctl edit {}', or the user's process limit (LimitNPROC=, ulimit -u)",
      server ? "meshd-server" : "meshd");
  if (at_limit) return {fault(place, "the daemon is at its task limit: no thread or script can start", fix)};
  return {warning(place, fmt::format("the daemon can start fewer than {} more tasks", kSpareMin), fix)};
}

std::string rounded(Duration duration) {
  return format_duration(std::chrono::duration_cast<seconds>(duration));
}

std::string mtu_fix(std::string_view interface) {
  return fmt::format(
      "lower the MTU with 'ip link set dev {} mtu 1280'; for a permanent fix, configure the real MTU of "
      "the path on both hosts or allow ICMP packet-too-big messages between them",
      interface.empty() ? "INTERFACE" : shell_word(interface));
}

}  // namespace mesh::agent::doctor
