// The keys and certificates with which a forwarding host calls as people. They are held only in memory, one
// for each person who is signed in and has connected. A new connection renews the certificate, because only
// it has the person's token. Agent loop.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/rpc/server_client.h"
#include "agent/service.h"
#include "model/identity/person_certificate.h"
#include "net/loop/timer.h"

namespace mesh::agent {

class PersonCertificates final : public SnapshotSource {
 public:
  using Done = UniqueFunction<void(Status)>;

  // `publish` has the snapshot rebuilt.
  PersonCertificates(net::Loop& loop, net::RpcChannel& servers, Rng rng, UniqueFunction<void()> publish);

  // `done` runs once the person has a usable certificate, which may be inside this call. `name` is folded,
  // and the caller has checked that the token is that person's. Errors: those of model::kPersonSignPath.
  void obtain(const std::string& name, const std::string& secret, Done done);

  void on_view(const AgentViewPtr& view) override;
  void contribute(ProxyFeedInput& input, proxy::SourcedParts& parts) const override;

 private:
  struct Certificate {
    std::string person_id;
    std::string root_id;
    std::shared_ptr<const net::TlsIdentity> identity{};
    MonoTime renew_at{};
    MonoTime retry_at{};
  };

  [[nodiscard]] bool is_usable(const std::string& name, const Certificate& certificate) const;
  [[nodiscard]] bool is_due(const Certificate& certificate) const;
  void request(const std::string& name, const std::string& secret);
  [[nodiscard]] Status store(const std::string& name, std::string person_id, ByteView key,
                             const Result<model::PersonSignResponse>& response);
  void prune();

  net::Loop& loop_;
  UniqueFunction<void()> publish_;
  AgentViewPtr view_;
  std::map<std::string, Certificate> certificates_;    // by name
  std::map<std::string, std::vector<Done>> requests_;  // by name, while one is in flight
  proxy::PersonIdentities identities_;
  std::shared_ptr<const proxy::PersonIdentities> published_;
  net::Timer prune_timer_{loop_, [this] { prune(); }};
  ServerClient servers_;
};

}  // namespace mesh::agent
