// The runtime for a node's pods. The API server supplies a pod's identity, and the container runtime its
// network namespace, so the pod can forge neither. Loop thread.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "daemon/kubernetes/cni_messages.h"
#include "daemon/kubernetes/plan.h"
#include "daemon/netns/runtime.h"
#include "daemon/steer/bpf/client_hooks.h"

namespace mesh::kubernetes {

class Pods final : public netns::Runtime {
 public:
  struct Options {
    std::string state_dir;
    std::string cni_cache_dir;
    std::vector<std::string> resolvers;  // the cluster's
    bool preserve_client_ip = false;     // for pods without the annotation
    std::string bpf_dir{};               // the node's BPF file system
    std::string cgroup_dir{};            // and its control groups
    bool all_listeners = false;          // mesh pods can call each other's undeclared ports
  };

  // Loads the stored sandboxes. `options` outlives this object.
  explicit Pods(const Options& options);

  // Call before the first collect().
  void set_plan(Plan plan);
  void set_findings(std::vector<model::Finding> findings) { findings_ = std::move(findings); }
  // Whether the pods' forwarded DNS queries leave from their own network namespaces.
  void set_own_queries(bool enabled) { own_queries_ = enabled; }
  // Records the sandbox for the next collect(). Returns false if the pod has opted out. Error Unavailable if
  // the watch has not delivered the pod yet.
  [[nodiscard]] Result<bool> add(const Sandbox& sandbox, const std::vector<std::string>& allowed_services);
  [[nodiscard]] bool has(const Sandbox& sandbox) const {
    const auto found = sandboxes_.by_uid.find(sandbox.uid);
    return found != sandboxes_.by_uid.end() && found->second == sandbox;
  }
  // The result of the last attempt to attach the pod.
  [[nodiscard]] Status outcome(const std::string& pod) const;

  // The network namespaces that may have rules.
  [[nodiscard]] std::set<std::string> known_namespaces() const;
  void remove_client_hooks();

  void collect(netns::Inventory& inventory) override;
  void on_attached(const agent::containers::State& state) override;

 private:
  [[nodiscard]] bool has_left_mesh(const std::string& key, const std::string& uid) const;
  void find_running_pods();
  void attach_client_hooks(netns::Inventory& inventory);
  [[nodiscard]] Status store() const;

  const Options& options_;
  MapOf<std::string> namespaces_;
  MapOf<bool> counted_;
  std::string split_services_;
  MapOf<Pod> opted_out_;
  MapOf<LocalPod> pods_;
  std::shared_ptr<const proxy::FrontendTable> frontends_;
  Sandboxes sandboxes_;
  std::vector<model::Finding> findings_;
  std::map<std::string, std::string> failures_;  // by container name; empty if it is attached
  bool own_queries_ = false;
  MonoTime next_search_{};
  std::optional<Result<steer::ClientHooks>> client_hooks_;  // set once a pod has preserve_client_ip
  MonoTime next_attach_{};
};

}  // namespace mesh::kubernetes
