// Supplies the operator's TLS files and the JWT key sets. They are one source because fetching a key set may
// need a CA file. It also runs the token requests of logins, which a draining process needs too.
#pragma once

#include "agent/proxy/login/token_client.h"
#include "agent/proxy_config/snapshot_builder.h"
#include "agent/proxy_config/tls_files.h"
#include "agent/proxy_config/token_keys.h"
#include "agent/rpc/server_client.h"

namespace mesh::agent {

class CredentialSource final : public SnapshotSource {
 public:
  // `previous`, if set, is used until the key sets have been fetched for the first time.
  CredentialSource(net::Loop& loop, MetricRegistry& metrics, Rng rng, SnapshotBuilder& builder,
                   std::shared_ptr<const proxy::TokenProviders> previous = nullptr)
      : previous_(std::move(previous)),
        files_(loop, metrics,
               [this, &builder] {
                 if (builder.view() != nullptr) update_keys(*builder.view());
                 builder.publish();
               }),
        keys_(loop, metrics, rng, [&builder] { builder.publish(); }),
        token_client_(loop, metrics) {}

  void share_refreshes(net::Loop& loop, net::RpcChannel& servers, Rng rng) {
    servers_.emplace(loop, servers, rng);
    token_client_.share_refreshes(
        [this](model::RefreshRequest request, MonoTime deadline, proxy::TokenClient::OnLeader done) {
          request.node_id = node_id_;
          servers_->ask<model::RefreshResponse>({model::kRefreshPath}, encode(request), deadline,
                                                std::move(done));
        });
  }

  void update(const AgentView& view) override {
    node_id_ = view.local.node().id;
    update_keys(view);
    files_.update(view.local, keys_.ca_files());
  }
  [[nodiscard]] bool loading() const override { return files_.first_look() || keys_.first_look(); }
  void contribute(ProxyFeedInput& input, proxy::SourcedParts& parts) const override {
    input.files = files_.contents();
    parts.tokens = previous_ != nullptr && keys_.first_look() ? previous_ : keys_.providers();
    parts.token_requests = token_client_.requests();
  }
  void add_facts(DoctorFacts& facts) const override {
    facts.token_keys = keys_.faults();
    token_client_.add_findings(facts.logins);
  }

 private:
  void update_keys(const AgentView& view) {
    if (view.replica_ready) keys_.update(view.catalog, view.local, files_.contents());
  }

  std::shared_ptr<const proxy::TokenProviders> previous_;
  TlsFiles files_;
  TokenKeys keys_;
  proxy::TokenClient token_client_;
  model::NodeId node_id_;
  std::optional<ServerClient> servers_;  // a draining process has none
};

}  // namespace mesh::agent
