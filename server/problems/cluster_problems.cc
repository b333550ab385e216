#include "server/problems/cluster_problems.h"

#include "base/text/time_text.h"
#include "model/cluster/server_health.h"
#include "model/names.h"
#include "net/tls/acme.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

model::Problem server_problem(const model::ServerStatus& server, bool down, WallTime now) {
  const std::string& name = server.name;
  const WallTime since = now - (down ? server.last_contact : server.stalled_for).value_or(Duration{});
  model::Problem problem =
      down ? cluster_problem(
                 "cluster/server/" + name, "server-down", fmt::format("Server {} is down", name),
                 "The leader has no contact with it. Its process has stopped, or its network has failed.",
                 since)
           : cluster_problem(
                 "cluster/server-behind/" + name, "server-behind",
                 fmt::format("Server {} is behind the leader", name),
                 "It lacks committed changes, so its host uses an outdated catalog and intentions. "
                 "Its disk may hang, or it is still receiving a snapshot or repairing its log.",
                 since);
  problem.node = name;
  return problem;
}

bool is_server_down(const model::ServerStatus& server) {
  // A server without a name is being removed.
  return !server.name.empty() && server.last_contact.value_or(Duration{}) > kServerDownAfter;
}

bool is_server_behind(const model::ServerStatus& server) {
  return !server.name.empty() &&
         (server.trouble == model::kTroubleStalled || server.trouble == model::kTroubleLogDamaged);
}

// A first order that is in progress is not a problem.
std::optional<model::ProblemSeverity> certificate_severity(const model::GatewayCertificate& certificate) {
  using enum model::GatewayCertificateState;
  const model::GatewayCertificateState state = certificate.state;
  if (certificate.gateways.empty() || state == Valid || (state == Pending && certificate.error.empty()))
    return std::nullopt;
  return state == Failing || state == Expiring ? model::ProblemSeverity::Warning
                                               : model::ProblemSeverity::Critical;
}

std::string certificate_evidence(const model::GatewayCertificate& certificate) {
  const bool expired = certificate.state == model::GatewayCertificateState::Expired;
  const std::string state = certificate.not_after ? fmt::format("{} on {}", expired ? "expired" : "expires",
                                                                format_time(*certificate.not_after))
                                                  : "cannot be obtained";
  return fmt::format("The certificate {} {}{}{}.", certificate.name, state,
                     certificate.error.empty() ? "" : ": ", certificate.error);
}

struct AclUsage {
  std::size_t objects = 0;
  std::size_t bytes = 0;
  std::map<std::string, std::size_t> permanent_logins{};  // by auth method

  [[nodiscard]] std::size_t percent() const {
    return std::max(100 * objects / model::kAclObjectsMax, 100 * bytes / model::kAclBytesMax);
  }
};

// Expired tokens do not count, because the next write deletes them.
AclUsage acl_usage(const model::Catalog& catalog, WallTime now) {
  AclUsage usage{.objects = catalog.acl_rows().size(), .bytes = catalog.acl_bytes()};
  if (usage.percent() < kAclWarningShare) return usage;
  catalog.acl_rows().each({}, [&](const Bytes&, const model::AclObject& row) {
    if (row.kind != model::AclKind::Token) return;
    if (!row.expires_at && !row.auth_method.empty()) ++usage.permanent_logins[row.auth_method];
    if (!row.has_expired(now)) return;
    --usage.objects;
    usage.bytes -= std::min(usage.bytes, encode(row).size());
  });
  return usage;
}

}  // namespace

void add_cluster_problems(std::vector<model::Problem>& problems, std::span<const model::ServerStatus> servers,
                          WallTime now) {
  const auto votes = [](const model::ServerStatus& server) {
    return server.role == model::ServerRole::Voter || server.role == model::ServerRole::Leader;
  };
  const auto voters = std::ranges::count_if(servers, votes);
  const auto down = std::ranges::count_if(
      servers, [&](auto& one) { return votes(one) && (is_server_down(one) || model::is_impaired(one)); });
  const auto tolerance = std::max<std::ptrdiff_t>((voters - 1) / 2 - down, 0);
  for (const model::ServerStatus& server : servers) {
    const bool is_down = is_server_down(server);
    // A server that is still joining lacks changes until its first snapshot has arrived.
    if (!is_down && !(votes(server) && is_server_behind(server))) continue;
    auto problem = std::ranges::find_if(problems, [&server](const model::Problem& other) {
      if (other.rule == "zone" && !other.node.empty())
        return std::ranges::find(other.named_nodes, server.name) != other.named_nodes.end();
      return other.rule == "agent-down" && model::same_name(other.node, server.name);
    });
    if (!is_down || problem == problems.end())
      problem = problems.insert(problems.end(), server_problem(server, is_down, now));
    if (tolerance == 0) problem->severity = model::ProblemSeverity::Critical;
    problem->evidence.push_back(
        tolerance == 0 ? "The cluster has no failure tolerance left: losing another voter stops all writes."
                       : fmt::format("The cluster's failure tolerance is now {}.", tolerance));
    problem->actions.push_back(advice_action(
        is_down
            ? fmt::format("Run 'systemctl start meshd-server' on {}, or restore its network.", server.name)
            : fmt::format("Check the disk and the server log on {}.", server.name)));
    problem->actions.push_back(command_action("Check the servers.", "cluster status"));
  }
}

std::optional<model::Problem> reap_pause_problem(const ReapPause& pause, WallTime now) {
  if (pause.lasted < kReapPauseReportedAfter || pause.waiting == 0) return std::nullopt;
  model::Problem problem = cluster_problem(
      "cluster/reaping-paused", "reaping-paused", "Reaping is paused",
      fmt::format(
          "The leader cannot reach {} of {} hosts, which could be a network partition. Until at least "
          "half are reachable, it reaps only hosts that stopped cleanly.",
          pause.unreachable, pause.unreachable + pause.reachable),
      now - pause.lasted);
  problem.actions = {
      command_action("See which hosts have failed. If they still run, restore their network.", "members"),
      advice_action(
          fmt::format("If they are permanently gone, remove at least {} of them with 'meshctl cluster "
                      "remove NODE'. The leader then reaps the others.",
                      pause.unreachable - pause.reachable))};
  return problem;
}

std::vector<model::GatewayCertificate> certificate_states(const model::Catalog& catalog, WallTime now) {
  return model::gateway_certificates(catalog, now, [](ByteView chain, model::GatewayCertificate& out) {
    if (const auto leaf = net::read_outside_leaf(chain); leaf.ok())
      std::tie(out.not_before, out.not_after) = std::tie(leaf->info.not_before, leaf->info.not_after);
  });
}

void add_certificate_problems(std::vector<model::Problem>& problems,
                              std::span<const model::GatewayCertificate> certificates, WallTime now) {
  for (const auto severity : {model::ProblemSeverity::Critical, model::ProblemSeverity::Warning}) {
    const bool unusable = severity == model::ProblemSeverity::Critical;
    model::Problem problem = cluster_problem(unusable ? "certificates/unusable" : "certificates/expiring",
                                             "certificate", "", "", now);
    problem.severity = severity;
    std::vector<std::string> names;
    for (const model::GatewayCertificate& certificate : certificates) {
      if (certificate_severity(certificate) != severity) continue;
      names.push_back(certificate.name);
      (names.size() == 1 ? problem.cause : problem.evidence.emplace_back()) =
          certificate_evidence(certificate);
      for (const std::string& gateway : certificate.gateways) add_name(problem.services, gateway);
    }
    if (names.empty()) continue;
    problem.title =
        fmt::format("No {} gateway certificate for {}", unusable ? "usable" : "renewed", name_list(names));
    problem.actions = {command_action("Check the certificates.", "https list"),
                       advice_action("Fix the cause of a failed order and run 'meshctl https renew HOST', or "
                                     "replace an inline certificate.")};
    trim_problem(problem);
    problems.push_back(std::move(problem));
  }
}

void add_acl_capacity_problem(std::vector<model::Problem>& problems, const model::Catalog& catalog,
                              WallTime now) {
  const AclUsage usage = acl_usage(catalog, now);
  if (usage.percent() < kAclWarningShare) return;
  model::Problem& problem = problems.emplace_back(cluster_problem(
      "cluster/acl-capacity", "acl-capacity",
      fmt::format("ACL objects use {}% of their capacity", usage.percent()),
      fmt::format(
          "The limit is {} tokens, policies and roles, or {} MiB. At {}%, logins without MaxTokenTTL fail.",
          model::kAclObjectsMax, model::kAclBytesMax >> 20, model::kAclLoginsShare),
      now));
  // The last login that fits may leave the total just below its share.
  if (usage.percent() + 1 >= model::kAclLoginsShare && !usage.permanent_logins.empty())
    problem.severity = model::ProblemSeverity::Critical;
  problem.actions.push_back(command_action("Find unused tokens, and delete them.", "acl token list"));
  const auto most =
      std::ranges::max_element(usage.permanent_logins, {}, [](const auto& entry) { return entry.second; });
  if (most == usage.permanent_logins.end()) return;
  problem.evidence.push_back(
      fmt::format("The auth method {} has issued {} tokens that never expire.", most->first, most->second));
  problem.actions.push_back(advice_action(
      fmt::format("Set MaxTokenTTL on the auth method {}, or make its clients log out.", most->first)));
}

void keep_starts(std::span<model::Problem> problems, ProblemStarts& starts) {
  ProblemStarts earlier = std::exchange(starts, {});
  for (model::Problem& problem : problems)
    starts[problem.id] = problem.since = earlier.try_emplace(problem.id, problem.since).first->second;
}

}  // namespace mesh::server
