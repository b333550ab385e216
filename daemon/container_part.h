// The agent's connection to meshd-netns. Registers the containers that the helper reports, and passes their
// sockets to the proxy and the DNS server. It also requests the listeners of Nomad's sidecars. Idle unless
// the configuration uses containers or sidecars. Agent loop.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "agent/agent.h"
#include "agent/containers/findings.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/service.h"
#include "daemon/api_loop.h"
#include "model/config/config.h"
#include "net/socket/packet_socket.h"

namespace mesh::daemon {

inline constexpr Duration kContainerStateWaitMax = seconds(5);
// Without the helper, the agent would not notice that a container's address has passed to another one.
inline constexpr Duration kNetnsHelperAbsenceMax = seconds(15);

class ContainerPart final : public agent::SnapshotSource {
 public:
  // Call before Agent::start(). If the helper is running, this blocks until it has sent its state.
  ContainerPart(net::Loop& loop, agent::Agent& agent, ApiLoop& api, const model::Config& config,
                UniqueFunction<void()> on_listeners);

  void reload(const model::Config& config) override;
  void update(const agent::AgentView& view) override;
  void contribute(agent::ProxyFeedInput&, proxy::SourcedParts& parts) const override {
    if (listeners_ != nullptr) parts.containers = listeners_;
    parts.frontends = frontends_;
  }

  // Call when the host's allowed services have changed.
  void register_again();

  // Whether a container captures registered addresses.
  [[nodiscard]] bool captures() const;
  // Includes the agent's own rejections, and declared namespaces that the helper has not reported.
  [[nodiscard]] agent::containers::State state() const;
  [[nodiscard]] agent::doctor::Findings findings() const;
  void explain(const model::ExplainQuestion& question, agent::doctor::Findings& steps) const;

 private:
  using Descriptors = std::map<std::uint64_t, net::SharedFd>;

  void connect();
  void disconnect(const Error& reason);
  void on_readable();
  // Returns whether the packet completed a state.
  Result<bool> on_packet(net::Packet packet);
  Status read_frontends(std::uint64_t id);
  void apply(agent::containers::State next);
  void on_helper_absent();
  void send_requests();
  void follow_catalog(const agent::AgentView& view);
  void follow_client_ip(const agent::AgentView& view);
  [[nodiscard]] bool needs_helper() const;
  [[nodiscard]] bool is_requested(const agent::containers::Container& sidecar) const;
  [[nodiscard]] std::vector<agent::containers::Container> sidecars() const;
  void publish_sockets(const Descriptors& available);
  void use_sockets(const Descriptors& available);
  // Null if the descriptor is not available.
  net::SharedFd use(const Descriptors& available, std::uint64_t id);
  void add_binds(const agent::containers::Container& container, const Descriptors& available,
                 std::vector<proxy::ServiceBind>& binds);

  net::Loop& loop_;
  agent::Agent& agent_;
  ApiLoop& api_;
  std::string socket_path_;
  UniqueFunction<void()> on_listeners_;
  bool enabled_ = false;
  bool has_engines_ = false;
  bool helper_absent_ = false;  // for longer than kNetnsHelperAbsenceMax
  const bool sidecars_enabled_;
  const bool containers_only_;
  agent::LocalState::Services services_;  // from which the requests were built
  std::optional<agent::containers::SidecarRequests>
      requests_;  // empty until the agent has restored its services
  std::vector<agent::containers::Container> declared_;
  std::unique_ptr<net::PacketSocket> helper_;
  std::string helper_failure_;
  Descriptors received_;  // on the current connection
  Descriptors in_use_;
  agent::containers::State reported_;
  agent::containers::Rejections rejections_;
  std::shared_ptr<const std::vector<proxy::ServiceBind>> listeners_;
  std::shared_ptr<const proxy::FrontendTable> frontends_;
  ListOf<std::string> startable_;                                         // see SidecarRequests
  std::optional<std::pair<std::uint64_t, std::uint64_t>> listed_inputs_;  // of follow_catalog()
  std::set<std::string> preserving_;  // the IDs of instances in namespaces with preserve_client_ip
  std::optional<std::pair<std::uint64_t, std::uint64_t>> preserving_inputs_;  // local revision, defaults
  std::uint64_t frontends_id_ = 0;                                            // on the current connection
  net::Timer reconnect_timer_{loop_, [this] { connect(); }};
  net::Timer expiry_timer_{loop_, [this] { on_helper_absent(); }};
};

}  // namespace mesh::daemon
