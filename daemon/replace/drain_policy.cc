#include "daemon/replace/drain_policy.h"

#include <algorithm>
#include <functional>

#include "daemon/process/seed.h"
#include "net/tls/identity.h"

namespace mesh::daemon {
namespace {

constexpr std::size_t kServicesPerPoll = 32;  // so that a poll fits in one packet

// The main process may be a newer release. A rule with a field that this release skips cannot be enforced.
Status check_rules_understood(const model::Catalog& catalog, const PolicyUpdate& update) {
  for (const model::RowChange& row : update.rows) {
    const bool is_rule = row.table_id == model::kTableIntentions || row.table_id == model::kTableGrants ||
                         row.table_id == model::kTableRemovals || model::is_config_table(row.table_id) ||
                         row.table_id == model::kTableRevocations || row.table_id == model::kTablePeerings ||
                         row.table_id == model::kTablePrincipals || row.table_id == model::kTableForwarders;
    if (is_rule && catalog.row(row.table_id, row.key) != row.value)
      return error(Code::Unsupported, "the policy uses a feature of a newer release");
  }
  return {};
}

}  // namespace

DrainPolicy::DrainPolicy(net::Loop& loop, proxy::Proxy& proxy, PolicyState last,
                         const model::Config::Traces& traces)
    : proxy_(proxy),
      last_(std::move(last)),
      catalog_(last_.view->catalog),
      identities_(last_.snapshot->identities),
      builder_(loop, {.datacenter = last_.snapshot->datacenter,
                      .trust_domain = last_.snapshot->trust_domain,
                      .on_snapshot = std::bind_front(&DrainPolicy::on_snapshot, this),
                      .parts = *last_.snapshot,
                      .immediate = true}),
      credentials_(loop, metrics_, random_rng(), builder_, last_.snapshot->tokens),
      contracts_(
          loop, [this] { publish(); }, last_.snapshot->contracts),
      traces_(loop, metrics_, last_.snapshot->node_name, random_rng()) {
  (void)traces_.configure(traces);  // an invalid address was logged when it was configured
  builder_.add(*this);
  builder_.add(credentials_);
  builder_.add(contracts_);
  builder_.add(traces_);
  update_builder();
}

Status DrainPolicy::apply(const PolicyUpdate& update) {
  // The index only has to grow, so that TokenKeys notices changed tables.
  MESH_TRY(next, catalog_.with_snapshot(catalog_.index() + 1, update.rows));
  MESH_TRY_STATUS(check_rules_understood(next, update));
  catalog_ = std::move(next);
  MESH_TRY_STATUS(apply_roots(update));
  update_builder();
  return {};
}

// A stale catalog may list a root that the main process knows to be revoked.
Status DrainPolicy::apply_roots(const PolicyUpdate& update) {
  std::vector<Bytes> current;
  for (const net::CertificateInfo& root : identities_->trust->roots()) current.push_back(root.key_hash);
  if (current == update.trusted_roots) return {};
  std::vector<std::string> pems;
  for (const model::CaRoot* root : catalog_.roots()) {
    MESH_TRY(parsed, net::TrustBundle::from_pem({root->certificate}));
    if (std::count(update.trusted_roots.begin(), update.trusted_roots.end(),
                   parsed->roots().front().key_hash) != 0)
      pems.push_back(root->certificate);
  }
  MESH_TRY(trust, net::TrustBundle::from_pem(pems));
  auto next = std::make_shared<proxy::Identities>(*identities_);
  next->trust = std::move(trust);
  next->ended_roots = update.expired_roots;
  identities_ = std::move(next);
  return {};
}

void DrainPolicy::update_builder() {
  auto view = std::make_shared<agent::AgentView>(*last_.view);
  view->catalog = catalog_;
  view->demand = demand_;
  builder_.update(std::move(view));
}

void DrainPolicy::release_containers() {
  last_.release_containers();
  publish();
}

std::vector<std::string> DrainPolicy::take_used_services() {
  if (unreported_.empty()) {
    unreported_ = demand_->take().topics;
    demand_->reset_reported();
  }
  std::vector<std::string> services;
  for (; !unreported_.empty() && services.size() < kServicesPerPoll; unreported_.pop_back())
    services.emplace_back(unreported_.back().name());
  return services;
}

void DrainPolicy::contribute(agent::ProxyFeedInput& input, proxy::SourcedParts& parts) const {
  input.identities = identities_;
  parts.containers = last_.snapshot->containers;
  parts.frontends = last_.snapshot->frontends;
}

// The feed cannot rebuild local instances and listeners here, because most of their sources have stopped.
void DrainPolicy::on_snapshot(const proxy::ProxySnapshotPtr& built) {
  auto next = std::make_shared<proxy::ProxySnapshot>(*built);
  next->instances = last_.snapshot->instances;
  next->range_owners = last_.snapshot->range_owners;
  next->application_sockets = last_.snapshot->application_sockets;
  next->binds = last_.snapshot->binds;
  proxy_.publish(std::move(next));
}

}  // namespace mesh::daemon
