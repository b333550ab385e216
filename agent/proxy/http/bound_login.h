// NTLM and Negotiate authenticate a connection, not a request. Once a request carries such credentials, its
// connection to the application serves only that client, stays on one instance, and closes with the client's
// connection. Between hosts it is carried by a dedicated connection to the other agent. Worker loop only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "agent/proxy/balancing/attempts.h"
#include "agent/proxy/transport/http_pools.h"

namespace mesh::proxy {

// The value of a first x-meshd-reason request header: the connection between the agents serves one client.
inline constexpr std::string_view kDedicatedMark = "dedicated";
// Routes can take one client to several instances. Beyond this number, the oldest login ends.
inline constexpr std::size_t kBoundInstancesMax = 16;

[[nodiscard]] bool carries_connection_login(const net::HttpHeaders& headers);

class BoundLogin {
 public:
  // sequential: the client sends one request at a time. on_closed: a dedicated connection has closed.
  BoundLogin(bool sequential, std::function<void()> on_closed)
      : sequential_(sequential), on_closed_(std::move(on_closed)) {}
  ~BoundLogin();
  BoundLogin(const BoundLogin&) = delete;
  BoundLogin& operator=(const BoundLogin&) = delete;

  // The connections that reach this destination for this client alone. Unless it has logged in there, they
  // are created only if `create` is set; otherwise the result is null.
  [[nodiscard]] HttpPools::Agent* application(HttpPools& pools, const LocalInstance& instance,
                                              std::string_view port, const Bytes& greeting,
                                              const ClientIp& client, bool create);
  [[nodiscard]] HttpPools::Agent* agent(HttpPools& pools, HttpPools::AgentKey key, const Attempts& selected,
                                        bool create);

  // Makes later requests select the same instance. REQUIRES that one was chosen.
  void keep_instance(Attempts& selected);
  [[nodiscard]] std::span<const Affinity> affinities() const { return affinities_; }
  // Returns the first number that it was given, so that a splitter chooses the same share.
  [[nodiscard]] std::uint64_t keep_draw(std::uint64_t draw) { return *(draw_ = draw_.value_or(draw)); }

 private:
  struct Binding {
    std::string destination;
    std::shared_ptr<HttpPools::Agent> connections;
  };
  [[nodiscard]] HttpPools::Agent* find(const std::string& destination, bool create);
  HttpPools::Agent* add(std::string destination, std::shared_ptr<HttpPools::Agent> connections);

  const bool sequential_;
  const std::function<void()> on_closed_;
  std::optional<std::uint64_t> draw_;
  std::vector<Binding> bindings_;
  std::vector<Affinity> affinities_;
};

}  // namespace mesh::proxy
