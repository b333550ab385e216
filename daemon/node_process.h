// What `agent` and `server` share: configuration, identity on disk, one process per data directory, the agent part with its
// data plane, reload and drain. Main thread.
#pragma once

#include <optional>

#include "agent/identity/node_files.h"
#include "base/os/file.h"
#include "base/result.h"
#include "base/rng.h"
#include "daemon/address_watch.h"
#include "daemon/agent_part.h"
#include "daemon/clone_guard.h"
#include "daemon/process/crash_log.h"
#include "daemon/process/line_log.h"
#include "daemon/commands/node.h"
#include "daemon/process/parcel.h"
#include "daemon/process/process.h"
#include "daemon/process/reexec.h"
#include "daemon/replace/replacement.h"
#include "daemon/startup.h"
#include "net/tls/handshake.h"

namespace mesh::daemon {

inline constexpr Duration kDrainMax = seconds(30);  // for open connections, once the daemon is told to end
inline constexpr Duration kHandOverMax = seconds(1);   // for connections that are being set up when a successor takes over
inline constexpr Duration kCrashCopyEvery = seconds(1);   // what is bound is left for a process that follows a crash
inline constexpr Duration kKeptSocketsMax = seconds(10);  // until what the process before had open and nobody wants is closed

class NodeProcess {
 public:
  // `reexec` outlives this object; an address change requests it.
  NodeProcess(ConfigReader read_config, Reexec& reexec);
  ~NodeProcess();

  // Reads configuration and identity and takes the data directory. Errors: Invalid (all faults of the configuration),
  // Precondition (not joined), Conflict (another daemon has the directory).
  Status prepare();

  struct Hooks {
    UniqueFunction<void(const proxy::Identities&)> on_identities;
    UniqueFunction<void(const std::vector<std::string>&)> on_servers;
    UniqueFunction<void(const gossip::MemberEvent&)> on_member_event = {};
    UniqueFunction<std::string()> describe_link;
    std::shared_ptr<const Monitor<model::Catalog>> shared_catalog{};
    federation::InboundControlHandler on_peer_connection{};
  };
  // REQUIRES prepare().
  Status open(AgentPart::Connect connect, Hooks hooks);
  // Serves until the end. REQUIRES open().
  Status run();
  void stop() { agent_.stop(); }
  // Call last. If run() returned for a graceful replacement, this lets the successor start and drains.
  Status finish();
  // See AgentPart::suspect. On the agent loop.
  void suspect(std::string_view node_id) { agent_.suspect(node_id); }

  [[nodiscard]] Process& process() { return process_; }
  [[nodiscard]] ApiLoop& api() { return agent_.api(); }
  [[nodiscard]] const model::Config& config() const { return config_; }
  [[nodiscard]] const agent::NodeRecord& record() const { return identity_->record; }
  [[nodiscard]] const agent::NodeIdentity& identity() const { return *identity_; }
  // For connections between agents and servers: a flood of the mesh port takes nothing of it.
  [[nodiscard]] net::HandshakePool& pool() { return rpc_pool_; }
  [[nodiscard]] Rng fork_rng() { return rng_.fork(); }

 private:
  [[nodiscard]] agent::AgentOptions agent_options() const;
  void on_ready();
  void on_serving();
  void notify_state();
  agent::ReloadResult reload();
  [[nodiscard]] agent::ReloadResult apply_config_files();
  void drain();
  void take_over();
  void on_main_process();
  void prepare_for_crash();
  [[nodiscard]] Status store_spare_sockets();
  [[nodiscard]] Status store_sockets();
  void hand_over();
  // Takes the connections and UDP flows from the proxy.
  void fill_parcel(std::vector<UniqueFd> sockets, UniqueFunction<void(Parcel)> done);
  void give(Parcel parcel);
  void follow_address(const AddressChange& change);

  std::unique_ptr<RequestLog> request_log_;  // first: it outlives the threads that log
  ConfigReader read_config_;
  model::Config config_;
  Rng rng_;
  Reexec& reexec_;
  Process process_;
  net::HandshakePool mesh_pool_;
  net::HandshakePool rpc_pool_{{.thread_name = "rpc-tls"}};
  std::optional<FileLock> lock_;
  std::optional<CrashLog> crash_log_;  // only while lock_ is held
  std::optional<AddressWatch> address_;
  std::optional<CloneGuard> clones_;
  std::optional<agent::NodeIdentity> identity_;
  AgentPart agent_;
  std::optional<ReadinessGate> readiness_;
  bool starting_with_kept_sockets_ = false;
  bool ready_ = false;
  bool serving_ = false;
  std::string reload_status_;  // appended to the unit's status
  std::vector<proxy::HandedConnection> handed_;  // of the process before, until open()
  proxy::HandedUdp handed_udp_;                  // likewise, until run()
  net::Timer kept_sockets_;
  net::Timer crash_;
  Replacement replacement_{process_};
  std::uint64_t bound_changes_ = 0;  // as the service manager knows them
  bool ending_ = false;
};

}  // namespace mesh::daemon
