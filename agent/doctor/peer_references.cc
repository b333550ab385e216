#include "agent/doctor/peer_references.h"

#include <set>

#include "model/names.h"
#include "model/policy/rule_source.h"

namespace mesh::agent::doctor {
namespace {

constexpr std::size_t kPeerReferencesShown = 16;

class PeerReferenceCheck {
 public:
  explicit PeerReferenceCheck(const model::Catalog& catalog) : catalog_(catalog) {}

  void check(const model::ConfigEntry& entry) {
    owner_ = fmt::format("{}/{}", enum_text(entry.kind), entry.name);
    check_target(entry.redirect);
    for (const auto& [subset, failover] : entry.failover) {
      check_group(failover.sameness_group);
      for (const std::string& name : failover.datacenters) check_datacenter(name);
      for (const model::ServiceTarget& target : failover.targets) check_target(target);
    }
    for (const model::UpstreamSettings& upstream : entry.upstream_config.overrides) check_peer(upstream.peer);
    for (const model::SamenessMember& member : entry.members) check_peer(member.peer);
    for (const model::GatewayBackend& service : entry.services)
      for (const model::ServiceConsumer& consumer : service.consumers) check_peer_and_group(consumer);
  }

  void check(const model::Intention& rule) {
    owner_ = "intentions";  // the reader may lack permission to see the rule
    check_peer_and_group(model::RuleSource::parse(rule.source));
  }

  void check(const model::PreparedQuery& query) {
    owner_ = "prepared queries";
    check_peer_and_group(query.selection);
    for (const std::string& name : query.selection.failover.datacenters) check_datacenter(name);
    for (const model::QueryTarget& target : query.selection.failover.targets) check_datacenter(target.site());
  }

  Findings take_findings() { return std::move(findings_); }

 private:
  void check_target(const model::ServiceTarget& target) {
    check_datacenter(target.datacenter);
    check_peer_and_group(target);
  }

  void check_peer_and_group(const auto& fields) {
    check_peer(fields.peer);
    check_group(fields.sameness_group);
  }

  void check_datacenter(std::string_view name) {
    const model::Cluster* cluster = catalog_.cluster();
    if (cluster == nullptr || !model::same_name(name, cluster->datacenter)) check_peer(name);
  }

  void check_peer(std::string_view name) {
    if (is_literal(name) && catalog_.peering(model::fold_name(name)) == nullptr)
      report(fmt::format("there is no peer '{}'", name),
             "correct the name or create the peering; 'meshctl peer list' shows the peers");
  }

  void check_group(std::string_view name) {
    if (is_literal(name) && catalog_.config_entry(model::ConfigKind::SamenessGroup, name) == nullptr)
      report(fmt::format("there is no sameness group '{}'", name), "correct the name or create the group");
  }

  // A query template may compute a name.
  static bool is_literal(std::string_view name) {
    return !name.empty() && name.find("${") == std::string_view::npos;
  }

  // Each missing name is reported once, at its first use.
  void report(const std::string& what, const std::string& fix) {
    if (findings_.size() < kPeerReferencesShown && reported_.insert(what).second)
      findings_.push_back(warning({"peering", owner_}, what, fix));
  }

  const model::Catalog& catalog_;
  std::string owner_;
  std::set<std::string, model::NameLess> reported_;
  Findings findings_;
};

}  // namespace

Findings peer_reference_findings(const model::Catalog& catalog) {
  if (catalog.peering_rows().size() == 0) return {};
  PeerReferenceCheck references(catalog);
  for (const model::ConfigEntry* entry : catalog.config_entries()) references.check(*entry);
  for (const model::Intention* rule : catalog.intentions()) references.check(*rule);
  catalog.queries().each({},
                         [&](const Bytes&, const model::PreparedQuery& query) { references.check(query); });
  return references.take_findings();
}

}  // namespace mesh::agent::doctor
