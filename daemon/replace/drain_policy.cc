#include "daemon/replace/drain_policy.h"

#include <algorithm>

#include "base/clock.h"
#include "daemon/process/seed.h"
#include "net/tls/identity.h"

namespace mesh::daemon {
namespace {

constexpr std::size_t kServicesPerPoll = 32;  // so that a poll fits in one packet

// The main process may be a newer release. A rule with a field that this release skips cannot be enforced.
Status check_rules_understood(const model::Catalog& catalog, const PolicyUpdate& update) {
  for (const model::RowChange& row : update.rows) {
    const bool is_rule = row.table_id == model::kTableIntentions || row.table_id == model::kTableGrants ||
                         row.table_id == model::kTableRemovals || row.table_id == model::kTableConfig ||
                         row.table_id == model::kTableRevocations || row.table_id == model::kTablePeerings ||
                         row.table_id == model::kTableExtendedConfig;
    if (is_rule && catalog.row(row.table_id, row.key) != row.value)
      return error(Code::Unsupported, "the policy uses a feature of a newer release");
  }
  return {};
}

}  // namespace

DrainPolicy::DrainPolicy(net::Loop& loop, net::HandshakePool& pool, proxy::Proxy& proxy, PolicyState last,
                         const model::Config::Traces& traces)
    : proxy_(proxy),
      last_(std::move(last)),
      catalog_(last_.view->catalog),
      identities_(last_.snapshot->identities),
      tls_files_(loop, metrics_, [this] { update_token_keys(); }),
      token_keys_(loop, pool, metrics_, random_rng(), [this] { publish(); }),
      traces_(loop, pool, metrics_, last_.snapshot->node_name, random_rng()) {
  (void)traces_.configure(traces);  // an invalid address was logged when it was configured
  update_token_keys();
  publish();
}

Status DrainPolicy::apply(const PolicyUpdate& update) {
  // The index only has to grow, so that TokenKeys notices changed tables.
  MESH_TRY(next, catalog_.with_snapshot(catalog_.index() + 1, update.rows));
  MESH_TRY_STATUS(check_rules_understood(next, update));
  catalog_ = std::move(next);
  MESH_TRY_STATUS(apply_roots(update));
  update_token_keys();
  publish();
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

void DrainPolicy::update_token_keys() {
  token_keys_.update(catalog_, last_.view->local, tls_files_.contents());
  tls_files_.update(last_.view->local, token_keys_.ca_files());
}

void DrainPolicy::release_containers() {
  last_.release_containers();
  built_.reset();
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

void DrainPolicy::publish() {
  const proxy::ProxySnapshot& before = *last_.snapshot;
  auto built = feed_.update({.catalog = catalog_,
                             .local = last_.view->local,
                             .datacenter = before.datacenter,
                             .trust_domain = before.trust_domain,
                             .identities = identities_,
                             .processes = before.processes,
                             .time = wall_now() - last_.view->clock_ahead.value_or(Duration{}),
                             .tokens = token_keys_.first_look() ? before.tokens : token_keys_.providers(),
                             .tracing = traces_.tracing(),
                             .registered = before.registered,
                             .demand = demand_,
                             .offline = !last_.view->connected});
  if (built == built_) return;
  built_ = std::move(built);
  auto next = std::make_shared<proxy::ProxySnapshot>(*built_);
  next->instances = before.instances;
  next->binds = before.binds;
  next->containers = before.containers;
  proxy_.publish(std::move(next));
}

}  // namespace mesh::daemon
