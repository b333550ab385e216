#include "agent/doctor/clocks.h"

#include <fmt/format.h>

#include "base/text/message_decoder.h"
#include "base/text/time_text.h"

namespace mesh::agent::doctor {
namespace {

std::string to_the_second(WallTime time) { return format_time(std::chrono::floor<seconds>(time)); }

}  // namespace

Findings cluster_time_findings(const model::StatusResponse& status) {
  Findings out;
  for (const model::ServerStatus& server : status.servers) {
    if (!server.clock_ahead) continue;
    out.push_back(warning(
        {"clock", "server " + server.name},
        fmt::format("its clock is {} {} the other servers'", rounded(std::chrono::abs(*server.clock_ahead)),
                    *server.clock_ahead < Duration{} ? "behind" : "ahead of"),
        fmt::format("run 'timedatectl set-ntp true' on {}", server.name)));
  }
  const Duration ahead = status.cluster_time - status.time;
  if (ahead <= model::kClockErrorMin) return out;
  out.push_back(warning(
      {"clock", "the cluster"},
      fmt::format("the cluster's time is {} in the future ({}), because a server's clock was ahead",
                  rounded(ahead), to_the_second(status.cluster_time)),
      fmt::format(
          "run 'meshctl cluster reset-time' if {} is the correct time; otherwise correct the servers' "
          "clocks",
          to_the_second(status.time))));
  return out;
}

std::optional<model::Finding> clock_blocks_connection(const DoctorFacts& facts) {
  if (!facts.servers || facts.servers->connected) return std::nullopt;
  const std::string& link = facts.servers->link;
  const bool expired = message_reports(link, ErrorCause::CertificateExpired);
  if (!expired && !message_reports(link, ErrorCause::CertificateNotYetValid)) return std::nullopt;
  return fault({"clock", "this host"},
               fmt::format("the servers' certificates {} by this host's clock, which shows {} ({})",
                           expired ? "have expired" : "are not valid yet", to_the_second(facts.now), link),
               "if that time is wrong, correct this clock with 'timedatectl set-ntp true', and the agent "
               "reconnects; otherwise run 'meshctl doctor' on a server");
}

}  // namespace mesh::agent::doctor
