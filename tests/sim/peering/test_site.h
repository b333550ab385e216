// One cluster without I/O: the real state machine and a real CA. Copying it takes a backup.
#pragma once

#include "model/peering/peer_messages.h"
#include "net/tls/certificate.h"
#include "server/fsm/state_machine.h"

namespace mesh::sim {

inline constexpr WallTime kSiteEpoch{hours(57 * 365 * 24)};

class TestSite {
 public:
  // Every site is called dc1 and uses the same node IDs and addresses.
  explicit TestSite(std::size_t number);

  [[nodiscard]] const std::string& name() const { return name_; }  // its alias at other sites
  [[nodiscard]] const model::Catalog& catalog() const { return machine_.state().catalog(); }
  [[nodiscard]] const model::Peering& peering(const TestSite& other) const;
  void set_time(WallTime now) { now_ = now; }

  [[nodiscard]] Status apply(model::Command command);
  void must_apply(model::Command command);
  // Issues a token and returns its secret.
  Bytes invite(const TestSite& other, const model::PeeringSettings& settings = {});
  void join(TestSite& inviter, const Bytes& secret, const model::PeeringSettings& settings = {});
  void configure(const TestSite& other, const model::PeeringSettings& settings);

  void rotate_root();
  void revoke_old_root();
  // A certificate chain; an empty service gives a server's.
  [[nodiscard]] std::string issue(const std::string& service) const;

  void reload();                                 // from its rows, as after a cold boot
  void restore_snapshot(const TestSite& saved);  // into the running cluster
  void restore_backup(const TestSite& saved);    // replaces the whole state

 private:
  [[nodiscard]] std::vector<model::RowChange> rows() const;

  std::string name_;
  server::StateMachine machine_;
  std::uint64_t index_ = 0;
  WallTime now_ = kSiteEpoch;
  std::shared_ptr<const net::Signer> signer_;
};

// Registers services s<first> and following on one node, each with a check of the same name.
[[nodiscard]] model::RegisterCommand site_services(std::size_t node, std::size_t first, std::size_t count);
[[nodiscard]] model::Command export_services(const TestSite& consumer,
                                             const std::vector<std::string>& services);

}  // namespace mesh::sim
