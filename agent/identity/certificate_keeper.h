// Keeps this node's certificate and one for each service that runs here: asks the servers for them, renews them in time
// (renewal.h), keeps them on disk (node_files.h), follows the trusted roots, and publishes all of it as one immutable value.
//
//   the catalog shows a service here -> make a key and a request (CPU pool) -> Sign (server) -> checked (CPU pool)
//   -> published, and saved in the background
//
// The files of the services that exist at the start are read first.
//
// A node's certificate that has expired, or that no server takes any more (its root was revoked while this host was away), is replaced by the
// Join call, which knows the node by its key.
//
// A service's key is new with every certificate, the node's is the one it joined with. While no server answers, everything
// goes on from what is there, and from the disk after a restart. Services whose name is no mesh name get no certificate.
//
// The certificate of a gateway is renewed when its entry has other hosts (model/routing/gateway.h). A revoked one is replaced immediately.
//
// When another root signs, certificates of the one before are renewed early, at random within kRootChangePerNode for each node of the mesh:
// servers have the same to do at a time, however many there are. So are service certificates when their lifetime is shortened.
//
// Thread: the agent loop; on_change is called from the loop, never from inside a call to the keeper, and may not destroy
// it. Ownership: loop, channel and registry must outlive it; destroying it waits for unsaved files and cancels
// everything else.
//
// Limits: RenewalPlan bounds what is asked for at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <vector>

#include "agent/doctor/facts.h"
#include "agent/identity/identity_writer.h"
#include "agent/identity/node_files.h"
#include "agent/identity/renewal.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/rpc/server_client.h"
#include "agent/service.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/rng.h"
#include "model/rpc/protocol.h"
#include "net/loop/timer.h"

namespace mesh::net {
class Loop;
}  // namespace mesh::net

namespace mesh::agent {

inline constexpr Duration kIdentitiesPublishPause = milliseconds(250);  // while many certificates arrive
inline constexpr Duration kSignTimeout = seconds(10);
inline constexpr Duration kRootChangePerNode = milliseconds(100);  // so long for each node all renew when their root is replaced
inline constexpr Duration kRenewalOverdue = hours(48);  // a node's certificate gets so old only while no server signs
inline constexpr Duration kGraceAfterRenewal = 3 * kRenewalBackoffMax;  // for other hosts to renew, too

// A new certificate for the node by the Join call (join.h). Blocks.
[[nodiscard]] Result<std::shared_ptr<const net::TlsIdentity>> renew_by_join(const NodeFiles& files, const std::vector<std::string>& candidates,
                                                                            const std::stop_token& stop);

using IdentitiesPtr = std::shared_ptr<const proxy::Identities>;

class CertificateKeeper final : public SnapshotSource {
 public:
  using Loaded = Result<std::shared_ptr<const net::TlsIdentity>>;

  struct Options {
    NodeFiles files;
    NodeIdentity node;  // NodeFiles::read()
    UniqueFunction<void(IdentitiesPtr)> on_change;
    // The servers have told other addresses than before (they are in node.json already).
    UniqueFunction<void(const std::vector<std::string>&)> on_servers;
    // On the blocking pool, when the node's certificate has expired and the channel is of no use.
    std::function<Loaded(const NodeFiles&, const std::vector<std::string>&, const std::stop_token&)> renew = renew_by_join;
    // The channel leads to a server in this process, which asks for no certificate: it is tried first also with an expired
    // one, and `renew` in turn with it. Were there no other server, nobody could serve a Join call.
    bool own_server = false;
    // For so long the data plane accepts leaves that ended while this node's own renewal was overdue.
    Duration grace{};
  };

  CertificateKeeper(net::Loop& loop, net::RpcChannel& channel, MetricRegistry& metrics, Rng rng,
                    Options options);
  ~CertificateKeeper() override;
  CertificateKeeper(const CertificateKeeper&) = delete;
  CertificateKeeper& operator=(const CertificateKeeper&) = delete;

  // With each new view of the agent.
  void update(const AgentView& view) override;
  void contribute(ProxyFeedInput& input, proxy::SourcedParts& parts) const override;
  void add_facts(DoctorFacts& facts) const override;

  // Never null; before the first update with the node's certificate and the roots of the disk.
  [[nodiscard]] const IdentitiesPtr& identities() const { return published_; }
  // Certificates of services are still being read from the disk, or about to be told: on_change follows.
  [[nodiscard]] bool loading() const override { return loading_ || publish_due_; }
  // Server addresses from gossip and discovery, for renewing an expired certificate after the servers have moved.
  void set_server_candidates(std::vector<std::string> servers) { server_candidates_ = std::move(servers); }
  // Saves them in node.json, for the next start.
  void set_allowed_services(std::vector<std::string> patterns);
  // Of the node, then of each service, with what hinders its renewal.
  [[nodiscard]] std::vector<CertificateFact> certificates() const;
  // ADDRESS:PORT each, as last told.
  [[nodiscard]] const std::vector<std::string>& servers() const { return options_.node.record.servers; }

 private:
  class Order;
  struct Entry {
    bool loading = false;  // its file is being read
    std::shared_ptr<const net::TlsIdentity> identity{};
    std::string failure{};  // of the last request, if that failed
    std::optional<std::vector<std::string>> hosts{};  // of its gateway, which its certificate is to name; none: not known yet
    std::optional<std::vector<std::string>> ordered_hosts{};  // those, when the last one was asked for
  };

  void take_services(const AgentView& view);
  void take_placement(const AgentView& view);
  void take_gateway_hosts(const AgentView& view);
  void renew_for_hosts(const std::string& subject, const Entry& entry);
  [[nodiscard]] bool has_newer_roots(const model::Catalog& cached) const;
  void take_roots(const AgentView& view);
  void take_leaf_ttl(const AgentView& view);
  void take_revocations(const AgentView& view);
  void renew_if_revoked(const std::string& subject, const Entry& entry);
  void take_server_rows(const AgentView& view);
  void add(const std::string& service);
  void drop(const std::string& service);
  void load(std::set<std::string> services);
  void on_loaded(const std::string& service, Loaded loaded);

  void on_timer();
  void on_grace_timer();
  void look_after_refusal();
  void order(const std::string& subject);
  void on_ordered(const std::string& subject, Loaded result, const model::SignResponse& response);
  void save(const std::string& what, std::function<Status()> write);
  void start_save(const std::string& what);
  void retry_saves();
  void take_servers(const std::vector<std::string>& servers);
  void replace_root(const AgentView& view);
  void note_authority_end(WallTime end);
  void note_replaced_roots(const AgentView& view);
  void hurry(const std::string& subject, const Entry& entry);
  void hold(const std::string& subject, std::shared_ptr<const net::TlsIdentity> identity);
  void changed();
  void arm();
  void publish();
  [[nodiscard]] MonoTime publish_time() const;
  [[nodiscard]] IdentityFile file_of(const std::string& subject) const;
  [[nodiscard]] TwoClocks now() const;
  [[nodiscard]] net::Grace grace_by_node_leaf() const;
  [[nodiscard]] bool node_is_useless() const;
  [[nodiscard]] bool needs_join();
  [[nodiscard]] std::string uri_of(const std::string& subject) const;

  net::Loop& loop_;
  net::RpcChannel& channel_;
  net::WorkQueue cpu_;
  net::WorkQueue disk_;  // all access to the node's files, in order
  IdentityWriter writer_;
  Options options_;
  ServerClient servers_;
  RenewalPlan plan_;
  std::map<std::string, Entry> entries_;  // by folded service name; "" is the node
  std::set<std::string> reserved_;        // by service_settings: they need no instance in the catalog
  std::set<std::string> unplaced_;        // loaded without a certificate, not yet in the catalog
  std::map<std::string, std::unique_ptr<Order>> orders_;
  std::shared_ptr<const net::TrustBundle> trust_;
  std::string signing_;                   // subject of the root that signs; empty: not told yet
  std::vector<std::string> server_candidates_;
  Duration renewal_spread_{};             // of certificates that are not of it
  Duration leaf_ttl_{};                   // of service certificates; zero: the default
  WallTime authority_ends_{};  // of the root that signs; until a catalog says which, of the trusted one that lasts longest
  net::Grace grace_{};
  Duration clock_ahead_{};                // of the servers' time; zero without a connection
  bool connected_ = true;                 // as the last view said
  IdentitiesPtr published_;
  bool publish_due_ = false;
  MonoTime published_at_{};
  bool loading_ = false;
  std::uint64_t local_revision_;  // of the services that were taken; the others likewise
  std::uint64_t roots_index_ = 0;
  std::uint64_t revocations_index_ = 0;
  model::RowTable<model::Revocation> revocations_;
  std::uint64_t servers_index_ = 0;
  std::optional<std::uint64_t> config_index_;
  bool own_server_next_ = true;  // see Options::own_server
  Counter requests_;
  Counter failures_;
  GaugeFamily issued_at_;
  GaugeFamily expires_at_;
  Gauge authority_expires_at_;
  net::Timer timer_;
  net::Timer grace_timer_;
  std::map<std::string, std::shared_ptr<const std::function<Status()>>> unsaved_;  // by file; null once it is written
  Backoff save_backoff_{seconds(1), minutes(1)};
  net::Timer save_timer_;
};

}  // namespace mesh::agent
