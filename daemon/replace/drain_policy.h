// Turns the main process's policy updates into snapshots for a draining proxy. Local services and this host's
// certificates stay as they were at the replacement. Nothing is written to the data directory. One loop.
#pragma once

#include <memory>

#include "agent/proxy/proxy.h"
#include "agent/proxy_config/api_contracts.h"
#include "agent/proxy_config/credential_source.h"
#include "agent/reports/trace_exporter.h"
#include "daemon/replace/policy_export.h"
#include "daemon/replace/protocol.h"
#include "model/config/config.h"

namespace mesh::daemon {

class DrainPolicy final : private agent::SnapshotSource {
 public:
  // REQUIRES last.snapshot. The proxy must outlive this object.
  DrainPolicy(net::Loop& loop, proxy::Proxy& proxy, PolicyState last, const model::Config::Traces& traces);

  // After an error the policy cannot be enforced, and the caller must close all connections.
  [[nodiscard]] Status apply(const PolicyUpdate& update);
  // Call this regularly as well, because grants expire.
  void publish() { builder_.publish(); }
  // Call this once the successor serves. After a restart of meshd-netns, listeners left open here would share
  // their ports with the new ones and receive connections that no process accepts.
  void release_containers();
  // The next few services that this proxy uses, which the main process must load.
  [[nodiscard]] std::vector<std::string> take_used_services();
  [[nodiscard]] const model::Catalog& catalog() const { return catalog_; }
  void flush_traces(MonoTime deadline, UniqueFunction<void()> done) {
    traces_.finish(deadline, std::move(done));
  }

 private:
  [[nodiscard]] Status apply_roots(const PolicyUpdate& update);
  void update_builder();
  void contribute(agent::ProxyFeedInput& input, proxy::SourcedParts& parts) const override;
  void on_snapshot(const proxy::ProxySnapshotPtr& built);

  proxy::Proxy& proxy_;
  PolicyState last_;
  model::Catalog catalog_;
  std::shared_ptr<const proxy::Identities> identities_;
  MetricRegistry metrics_;  // not exported
  agent::SnapshotBuilder builder_;
  agent::CredentialSource credentials_;
  agent::ApiContracts contracts_;
  agent::TraceExporter traces_;
  std::shared_ptr<agent::CatalogDemand> demand_ = std::make_shared<agent::CatalogDemand>([] {});  // polled
  std::vector<model::Topic> unreported_;
};

}  // namespace mesh::daemon
