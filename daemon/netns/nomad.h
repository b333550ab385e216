// Nomad's allocations. Nomad's client runs the bootstrap command and the CNI plugin as root, and they confirm
// over a root-only socket what an allocation runs. A sidecar request from the agent is attached only if it
// matches a confirmation. Nothing is read from a directory that a job can write. Loop thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "agent/containers/allocation.h"
#include "daemon/netns/attachment.h"
#include "daemon/netns/engine_client.h"
#include "daemon/netns/request_socket.h"
#include "daemon/netns/runtime.h"
#include "net/loop/loop.h"

namespace mesh::netns {

class Nomad final : public Runtime {
 public:
  // `requests` is empty until an agent has sent them, and must outlive this object.
  Nomad(const Attachment::Context& context, const std::string& state_dir,
        const std::optional<agent::containers::SidecarRequests>& requests, UniqueFunction<void()> on_change);

  // Loads the stored confirmations, and accepts new ones.
  [[nodiscard]] Status open(const std::string& socket_path);

  void collect(Inventory& inventory) override;
  void on_attached(const agent::containers::State& state) override;

 private:
  // A request to Docker for an allocation's pause container.
  struct Lookup {
    Lookup(net::Loop& loop, const std::string& engine) : client(loop, engine), started(loop.now()) {}
    EngineClient client;
    MonoTime started;
    std::optional<Result<std::string>> sandbox;
  };

  void load();
  // These return Unavailable if the client should repeat the request.
  Status confirm(std::string_view json);
  Result<std::string> find_namespace(const agent::containers::Confirmation& confirmation);
  Result<std::string> find_sandbox(const agent::containers::Confirmation& confirmation);
  Status check_namespace(const std::string& allocation, const std::string& path) const;
  Status store(const std::string& id, const agent::containers::Allocation& allocation);

  const Attachment::Context& context_;
  std::string folder_;
  const std::optional<agent::containers::SidecarRequests>& requests_;
  UniqueFunction<void()> on_change_;
  std::map<std::string, agent::containers::Allocation, std::less<>> allocations_;
  std::map<std::string, Lookup> lookups_;        // by allocation ID
  std::map<std::string, std::string> outcomes_;  // by instance or allocation ID: the failure, or empty
  RequestSocket socket_{context_.loop, [this](std::string_view json) { return confirm(json); }};
};

}  // namespace mesh::netns
