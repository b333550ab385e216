// A server that verifies the requests it receives, replies as the scenario says and records both in the
// history.
#pragma once

#include <memory>
#include <vector>

#include "tests/sim/proxy/history.h"

namespace mesh::proxy_sim {

class Application {
 public:
  enum class Role : std::uint8_t { Instance, Mirror, Authorizer };

  Application(const World& world, Role role, std::size_t instance = 0);
  ~Application();

  // For a trouble of this instance.
  void begin(Trouble::Kind kind);
  void end(Trouble::Kind kind);

 private:
  class Handler;

  void listen();
  void accept();
  void on_request(Wire& wire, Exchange& exchange);
  void go_away();

  const World world_;
  const Role role_;
  const std::size_t instance_;
  const Protocol protocol_;
  Socket* listener_ = nullptr;
  std::vector<std::unique_ptr<Wire>> wires_;
  std::vector<std::unique_ptr<Handler>> handlers_;
};

}  // namespace mesh::proxy_sim
