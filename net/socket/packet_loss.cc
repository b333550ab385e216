#include "net/socket/packet_loss.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>

namespace mesh::net {
namespace {

constexpr Duration kLossPollInterval = milliseconds(250);
// A stray retransmission says nothing about the path, so it takes a few, and one segment in a thousand.
constexpr std::int32_t kDisturbedSegmentsMin = 4;
constexpr std::uint32_t kSegmentsPerDisturbedMax = 1000;

// Linux's struct tcp_info in 32-bit words. The C library's copy ends before these fields, and the kernel's
// header cannot be included together with it.
using TcpInfoWords = std::array<std::uint32_t, 57>;
enum TcpInfoWord : std::uint8_t {
  TotalRetrans = 25,
  SegsOut = 34,
  SegsIn = 35,
  DsackDups = 54,
  RcvOooPack = 56,
};

}  // namespace

bool PacketLoss::update(const Counters& counters) {
  const std::uint64_t segments = counters.segments - baseline_.segments;
  const auto disturbed = static_cast<std::int32_t>(counters.disturbed - baseline_.disturbed);
  const bool enough = disturbed >= kDisturbedSegmentsMin;
  if (enough || segments > std::uint64_t{kDisturbedSegmentsMin} * kSegmentsPerDisturbedMax)
    baseline_ = counters;
  return enough && static_cast<std::uint64_t>(disturbed) * kSegmentsPerDisturbedMax >= segments;
}

bool PacketLoss::sample(int socket, MonoTime now) {
  next_poll_ = now + kLossPollInterval;
  TcpInfoWords info{};
  socklen_t size = sizeof info;
  if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, info.data(), &size) != 0) return false;
  return update({.segments = info[SegsOut] + info[SegsIn],
                 .disturbed = info[TotalRetrans] - info[DsackDups] + info[RcvOooPack]});
}

}  // namespace mesh::net
