#include "model/telemetry/finding_subject.h"

#include <string>

#include "model/peering/service_key.h"
#include "model/telemetry/checks.h"

namespace mesh::model {
namespace {

// "tcp 0.0.0.0:443 (ingress of edge)". A direct port names an instance, and the agent's own ports nothing.
FindingSubject listener_subject(std::string_view where) {
  const std::size_t open = where.find(" (");
  if (open == std::string_view::npos || !where.ends_with(')')) return {};
  const std::string_view key = where.substr(open + 2, where.size() - open - 3);
  const std::size_t of = key.find(" of ");
  if (of == std::string_view::npos) return {};
  const std::string owner(key.substr(of + 4));
  if (key.substr(0, of) == "direct_port") return {.instance = owner};
  return {.service = owner};
}

// "web -> db", which a method and a path may follow.
FindingSubject pair_subject(std::string_view where) {
  const std::size_t arrow = where.find(" -> ");
  if (arrow == std::string_view::npos) return {};
  const std::string_view rest = where.substr(arrow + 4);
  return {.service = std::string(rest.substr(0, rest.find(' '))),
          .source = std::string(where.substr(0, arrow))};
}

}  // namespace

FindingSubject instance_subject(std::string_view value) {
  constexpr std::string_view kNodePart = "/node/";
  std::size_t slash = value.find('/');
  const std::size_t node = is_peer_key(value) ? value.find(kNodePart, slash + 1) : std::string_view::npos;
  if (node != std::string_view::npos) slash = value.find('/', node + kNodePart.size());
  if (slash == std::string_view::npos) return {.node = std::string(value)};
  return {.instance = std::string(value.substr(slash + 1)), .node = std::string(value.substr(0, slash))};
}

void decode_subject(Finding& finding) {
  FindingSubject& subject = finding.subject;
  if (subject != FindingSubject{}) return;
  const CheckName& check = finding.check;
  if (check == "services") subject.instance = finding.where;
  if (check.in({"firewall", "service-tls"})) subject.service = finding.where;
  if (check == "mtu") subject.node = finding.where;
  if (check.in({"ports", "ingress"})) subject = listener_subject(finding.where);
  if (check == "traffic") subject = instance_subject(finding.where);
  if (check == "policy") subject = pair_subject(finding.where);
}

}  // namespace mesh::model
