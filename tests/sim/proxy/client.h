// Sends the scenario's requests to the source agent, verifies the responses and records them in the history.
// HTTP/2 requests share a connection, and HTTP/1.1 requests reuse idle ones.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "tests/sim/proxy/history.h"

namespace mesh::proxy_sim {

class Client {
 public:
  // Calls on_done when it has left the last call.
  Client(const World& world, std::function<void()> on_done);
  ~Client();

  void close_connections();

 private:
  class Caller;

  Wire& connection_for(const Request& request);

  const World world_;
  const std::function<void()> on_done_;
  std::vector<std::unique_ptr<Wire>> http1_;  // or TCP
  std::vector<std::unique_ptr<Wire>> http2_;
  std::vector<std::unique_ptr<Caller>> callers_;
  std::size_t unfinished_;
};

}  // namespace mesh::proxy_sim
