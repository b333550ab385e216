// A source of workloads: the configuration, a container engine or a scheduler. A runtime establishes which
// namespace may act as which service, from facts that the agent cannot forge. The helper does the rest.
// To add one, implement Runtime, and construct it in Helper::configure() or pass it to Helper. Loop thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/containers/state.h"
#include "agent/proxy/balancing/frontends.h"
#include "base/text/json.h"
#include "base/time.h"

namespace mesh::netns {

// A namespace in which mesh addresses are refused, unless a workload receives them.
struct Outsider {
  std::string name;
  std::string netns;    // empty if it has none
  bool exempt = false;  // it is labelled mesh.guard=false
  // If set, inbound TCP connections to all other ports are refused too.
  std::optional<std::vector<std::uint32_t>> open_ports{};

  // From a container engine's description.
  [[nodiscard]] static Outsider of(const JsonValue& details);
};

struct Workload {
  WallTime created;  // the oldest workload gets a shared namespace
  agent::containers::Container container;
  std::optional<model::CheckDefinition> health{};
  Outsider outsider{};           // what it is if it cannot join the mesh
  bool always_resolves = false;  // it may use the host's name servers without a default route
  bool labelled_by_job = false;  // Nomad started the container, so a job's author chose its labels
};

struct Inventory {
  std::vector<Workload> workloads;
  std::vector<Outsider> outsiders;
  agent::containers::State state;                         // a runtime sets only its own status
  std::shared_ptr<const proxy::FrontendTable> frontends;  // the same pointer while it is unchanged
  std::vector<std::string> released;  // namespaces that have left the mesh, and may still have rules
  bool wants_client_table = false;    // the agent does; set before collect()
  int client_table = -1;              // the descriptor, if the runtime has attached the BPF programs
  bool poll = false;                  // collect again in a second, even without workloads
};

class Runtime {
 public:
  virtual ~Runtime() = default;

  // False while the list may lack workloads that ran before the helper restarted.
  [[nodiscard]] virtual bool complete() const { return true; }
  // Called after each change that a runtime reports, and every second while there are workloads.
  virtual void collect(Inventory& inventory) = 0;
  // Follows collect(), with the result of attaching.
  virtual void on_attached(const agent::containers::State&) {}
};

// The services that set `netns` in the configuration.
class DeclaredNamespaces final : public Runtime {
 public:
  void configure(const std::vector<model::ServiceDefinition>& services) {
    workloads_.clear();
    for (const model::ServiceDefinition& service : services)
      if (!service.netns.empty())
        workloads_.push_back({.created = WallTime::min(),
                              .container = agent::containers::declared_container(service),
                              .always_resolves = true});
  }

  void collect(Inventory& inventory) override {
    inventory.workloads.insert(inventory.workloads.end(), workloads_.begin(), workloads_.end());
  }

 private:
  std::vector<Workload> workloads_;
};

}  // namespace mesh::netns
