// Connects to the first of several gateways that accepts a header.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "federation/tunnel_header.h"
#include "net/loop/timer.h"
#include "net/socket/tcp.h"

namespace mesh::federation {

inline constexpr Duration kGatewayDialStagger = milliseconds(150);

class GatewayDial {
 public:
  // Runs once and may destroy the dial. The stream is paused and has no observer.
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<net::Stream>>)>;

  struct Target {
    std::vector<std::string> addresses{};  // HOST:PORT
    std::size_t preferred = 0;             // this many leading addresses are tried from a random start
    TunnelHeader header{};
    Bytes key{};                 // empty: the header is not signed
    std::string lookup_group{};  // keeps one peer's slow hostnames from delaying another's
  };

  GatewayDial(net::Loop& loop, Target target, MonoTime deadline, OnDone on_done);
  ~GatewayDial();

  // The latest response of a preferred gateway, or of any gateway if none is preferred.
  [[nodiscard]] std::optional<TunnelStatus> status() const { return status_; }

 private:
  class Attempt;
  void advance();
  void start_attempt();
  void on_attempt_failed(Error why, bool preferred);
  void finish(Result<std::unique_ptr<net::Stream>> result);

  net::Loop& loop_;
  Target target_;
  MonoTime deadline_;
  OnDone on_done_;
  std::vector<std::unique_ptr<Attempt>> attempts_;
  std::size_t failures_ = 0;
  std::optional<Error> error_;
  std::optional<TunnelStatus> status_;
  net::Timer timer_;
};

}  // namespace mesh::federation
