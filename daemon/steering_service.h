// Passes the proxy's listeners and the registered addresses to meshd-steer, and logs its egress reports.
#pragma once

#include "agent/callers/datagram_queue.h"
#include "agent/capture/protected_exposure.h"
#include "agent/capture/registered_writer.h"
#include "agent/dns/server.h"
#include "agent/doctor/facts.h"
#include "agent/proxy/proxy.h"
#include "agent/proxy_config/snapshot_builder.h"
#include "daemon/steer/client/egress_log.h"
#include "daemon/steer/client/steer_client.h"
#include "model/config/config.h"

namespace mesh::daemon {

inline constexpr Duration kFirstHelperWaitMax = seconds(1);

class SteeringService final : public agent::SnapshotSource {
 public:
  struct Dns {
    dns::Server::SteeredSockets sockets{};  // open for as long as this object exists
    SteerClient::OnDnsAnswers on_answers{};
  };
  // REQUIRES that the proxy's workers have not started.
  SteeringService(net::Loop& loop, MetricRegistry& metrics, const model::Config& config, proxy::Proxy& proxy,
                  agent::DatagramQueue& datagrams, agent::SnapshotBuilder& builder, Dns dns);

  // The first call must come before the loop runs, or the rules would be written without the protections.
  void on_view(const agent::AgentViewPtr& view) override;
  void update(const agent::AgentView& view) override {
    set_found_addresses(view.local.found_addresses());
    if (view.replica_ready) registered_.update(view);
    request_client_table(view);
    prepare_for_people(view);
  }
  // Connections may be queued from before a restart, and only the helper has the records of their callers.
  [[nodiscard]] bool loading() const override { return helper_wait_.deadline() != kNever; }
  void contribute(agent::ProxyFeedInput&, proxy::SourcedParts& parts) const override {
    parts.registered = registered_.addresses();
  }
  void reload(const model::Config& config) override;
  void add_facts(agent::DoctorFacts& facts) const override {
    facts.udp_senders = udp_sender_fact();
    facts.captures = helper_has_rules_ || containers_capture_;
    facts.redirects = (helper_has_rules_ && !egress().no_captures) || containers_capture_;
  }

  // Call this before the listeners close, so that a restarted helper does not get their reused descriptors.
  void withdraw_listeners() {
    if (uses_helper_) client_.hand_over({.listeners = {}, .dns_udp = dns_.udp, .dns_tcp = dns_.tcp});
  }
  // For a hot restart: the sockets live on in the next process, so the helper's state stays as it is.
  void forget_sockets() { client_.forget(); }

  // Whether a container captures registered addresses, which meshd-netns then reads from the same file.
  void set_container_capture(bool captures);

  [[nodiscard]] bool has_guard_override(const net::Address& at) const { return registered_.has_override(at); }
  [[nodiscard]] const proxy::RegisteredTable& registered() const { return *registered_.addresses(); }
  // False with containers_only.
  [[nodiscard]] bool uses_helper() const { return uses_helper_; }
  [[nodiscard]] const SteerState& state() const { return client_.state(); }
  [[nodiscard]] bool helper_runs() const { return state().link == SteerState::Link::Answered; }
  // Empty until the helper has reported.
  [[nodiscard]] const steer::EgressReport& egress() const { return egress_.last(); }

 private:
  void set_found_addresses(const std::shared_ptr<const agent::AddressesByInstance>& found);
  void update_guards();
  void end_helper_wait();
  void update_rules();
  void take_senders(std::vector<UniqueFd> descriptors);
  void count_lost_datagrams(const steer::EgressReport& report);
  [[nodiscard]] agent::UdpSenderFact udp_sender_fact() const;
  void request_client_table(const agent::AgentView& view);
  void prepare_for_people(const agent::AgentView& view);

  agent::DatagramQueue& datagrams_;
  agent::SnapshotBuilder& builder_;
  const bool uses_helper_;
  bool helper_has_rules_ = false;
  bool containers_capture_ = false;
  // The local revision and the hash of the defaults at which no service had preserve_client_ip.
  std::optional<std::pair<std::uint64_t, std::uint64_t>> without_client_ip_;
  dns::Server::SteeredSockets dns_;
  EgressLog egress_;
  SteerClient client_;
  RegisteredWriter registered_;
  net::Timer helper_wait_;
  agent::DeclaredServices declared_;
  agent::ProtectionsPtr protections_ = std::make_shared<const agent::Protections>();
  agent::LocalAddressesPtr local_addresses_ = std::make_shared<const agent::LocalAddresses>();
  agent::DeclaredServices in_effect_;  // declared_ with the protections
  std::shared_ptr<const agent::AddressesByInstance> found_ =
      std::make_shared<const agent::AddressesByInstance>();
};

}  // namespace mesh::daemon
