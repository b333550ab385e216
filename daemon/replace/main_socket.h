// RUN_DIR/main.sock, where the main process serves `meshctl restart` and the draining processes. Only root
// and the daemon's user may connect. Main thread.
#pragma once

#include <cstddef>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "agent/proxy/proxy.h"
#include "daemon/replace/policy_export.h"
#include "daemon/replace/protocol.h"
#include "model/service/drain_evidence.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr std::size_t kMainSocketClientsMax = 128;

class MainSocket {
 public:
  struct Options {
    proxy::Proxy& proxy;  // must outlive the socket
    std::size_t draining_max;
    UniqueFunction<PolicyState()> policy;
    // Takes the client, which waits for Done or Failed, and the socket of a successor that it has started.
    UniqueFunction<void(std::unique_ptr<net::PacketSocket>, UniqueFd)> on_restart;
  };
  MainSocket(UniqueFd listener, Options options)
      : listener_(std::move(listener)), options_(std::move(options)) {}

  // Serves on this loop from now on. The loop must outlive the socket.
  [[nodiscard]] Status serve_on(net::Loop& loop);
  // Disconnects all clients, without losing connections that draining processes have already sent.
  void disconnect_clients();
  [[nodiscard]] model::DaemonProcesses processes() const;
  // The calls of the draining processes. They describe them only while this is called regularly.
  [[nodiscard]] std::vector<model::CallActivity> watch_inherited_calls();

 private:
  struct Client {
    std::unique_ptr<net::PacketSocket> socket;
    std::optional<model::DaemonProcess> draining{};
    MonoTime draining_since{};
    model::CallActivities calls{};
    std::optional<MonoTime> calls_reported_at{};
  };
  using Clients = std::list<Client>;

  [[nodiscard]] Status watch_listener();
  void accept_clients();
  void on_readable(Clients::iterator client);
  [[nodiscard]] Status handle(Client& client, RestartPacket packet);
  [[nodiscard]] Status answer_poll(Client& client, const model::RestartMessage& poll);

  UniqueFd listener_;
  Options options_;
  net::Loop* loop_ = nullptr;
  std::unique_ptr<net::Readable> acceptable_;
  std::unique_ptr<net::Timer> accept_retry_;
  Clients clients_;
  PolicyExport export_;
  MonoTime calls_wanted_until_{};
};

}  // namespace mesh::daemon
