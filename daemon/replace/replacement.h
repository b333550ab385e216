// NodeProcess's entry point to graceful replacement, in both roles: taking over from a predecessor at startup
// and handing over to a successor later. The methods are called in the order listed. Main thread.
#pragma once

#include <memory>
#include <vector>

#include "agent/state/catalog_cache.h"
#include "daemon/commands/node.h"
#include "daemon/process/process.h"
#include "daemon/replace/policy_export.h"
#include "model/service/drain_evidence.h"

namespace mesh::net {
class PacketSocket;
}  // namespace mesh::net

namespace mesh::daemon {

class AgentServices;
class ApiLoop;
class Handover;
class MainSocket;
class Predecessor;

class Replacement {
 public:
  explicit Replacement(Process& process);
  ~Replacement();
  Replacement(const Replacement&) = delete;
  Replacement& operator=(const Replacement&) = delete;

  // Returns the configuration from `read`, or the predecessor's in a rollback.
  [[nodiscard]] Result<model::Config> initial_config(const ConfigReader& read);
  // Returns when the predecessor, if there is one, has released the data directory.
  [[nodiscard]] Status take_over(const model::Config& config);
  [[nodiscard]] agent::CatalogPredecessor catalog_predecessor() const;
  // Call when a server has loaded its state, before opening the agent.
  [[nodiscard]] Status report_loaded();
  // Gives the proxy the UDP flows of a plain restart, unless a predecessor is going to pass its own.
  void start_udp(proxy::Proxy& proxy, proxy::HandedUdp stored) const;
  // Opens main.sock. on_commit is called in a successor when it has become the main process.
  [[nodiscard]] Status serve(AgentServices& mesh, const model::Config& config,
                             UniqueFunction<void()> on_commit);
  void on_reload(const model::Config& next);
  // The calls that replaced processes still carry.
  [[nodiscard]] std::vector<model::CallActivity> watch_inherited_calls();
  // The process is stopping for another reason: abandons a replacement and rejects new ones.
  void cancel();
  // Call after the agent loop has returned. If it stopped for a successor, takes over the data plane.
  void release_agent(ApiLoop& api, const model::Config& startup_config);
  // Call after releasing the data directory. If there is a successor, blocks until this process has drained.
  [[nodiscard]] Status finish();

 private:
  [[nodiscard]] Status listen();
  [[nodiscard]] Status report_when_serving();
  [[nodiscard]] Status check_replaceable() const;
  void on_restart(std::unique_ptr<net::PacketSocket> client, UniqueFd successor);
  void on_prepared();
  [[nodiscard]] PolicyState policy() const;

  Process& process_;
  AgentServices* mesh_ = nullptr;  // from serve() to release_agent()
  model::Config config_;           // in effect
  PolicyState last_policy_;        // after release_agent()
  UniqueFunction<void()> on_commit_;
  std::unique_ptr<Predecessor> predecessor_;  // until the commit
  net::Timer serving_timer_;
  std::unique_ptr<MainSocket> main_socket_;
  std::unique_ptr<Handover> handover_;
  bool cancelled_ = false;
};

}  // namespace mesh::daemon
