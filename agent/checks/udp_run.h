// A UDP check, as Consul's: a datagram goes to the host's first address. Critical if that is refused (ICMP); passing if it is answered, and
// also if nothing comes by the deadline, since many programs do not answer what they do not understand.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/checks/run.h"
#include "base/os/fd.h"
#include "net/loop/readable.h"
#include "net/socket/resolver.h"
#include "net/loop/timer.h"

namespace mesh::agent {

class UdpRun final : public CheckRun {
 public:
  UdpRun(const RunParts& parts, OnDone on_done);

 private:
  [[nodiscard]] Status send(const Result<std::vector<net::IpAddress>>& addresses, std::uint16_t port);
  void receive();
  void finish();

  net::Loop& loop_;
  const std::string where_;
  const MonoTime deadline_;
  OnDone on_done_;
  Result<std::string_view> outcome_ = std::string_view("not refused");
  net::Timer timer_;
  std::optional<net::Resolve> resolve_;
  UniqueFd socket_;
  std::unique_ptr<net::Readable> readable_;
};

}  // namespace mesh::agent
