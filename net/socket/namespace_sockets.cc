#include "net/socket/namespace_sockets.h"

#include <algorithm>

#include "base/hash.h"
#include "base/monitor.h"
#include "base/os/descriptor_channel.h"

namespace mesh::net {
namespace {

using NamespaceQueues = std::map<IpAddress, SharedFd>;

constexpr std::array<std::uint8_t, 16> kDiscardPrefix{1};  // 100::/64
constexpr std::size_t kDiscardPrefixBytes = 8;

Monitor<NamespaceQueues>& namespace_queues() {
  static Monitor<NamespaceQueues> queues;
  return queues;
}

}  // namespace

IpAddress namespace_alias(std::string_view key) {
  auto bytes = kDiscardPrefix;
  std::uint64_t hash = xxh3_64(key);
  for (std::size_t i = kDiscardPrefixBytes; i < bytes.size(); ++i, hash >>= 8)
    bytes[i] = static_cast<std::uint8_t>(hash);
  return IpAddress::v6(bytes);
}

bool is_namespace_alias(const IpAddress& ip) {
  return ip.is_v6() &&
         std::equal(kDiscardPrefix.begin(), kDiscardPrefix.begin() + kDiscardPrefixBytes, ip.bytes().begin());
}

void set_namespace_queues(std::map<IpAddress, SharedFd> queues) {
  namespace_queues().change([&](NamespaceQueues& current) { current.swap(queues); });
}

Result<UniqueFd> take_namespace_socket(const IpAddress& alias) {
  const SharedFd queue = namespace_queues().change([&](const NamespaceQueues& queues) {
    const auto found = queues.find(alias);
    return found == queues.end() ? nullptr : found->second;
  });
  if (queue == nullptr) return error(Code::NotFound, "the network namespace is not attached");
  Bytes ignored;
  std::vector<UniqueFd> sockets;
  (void)receive_some(queue->get(), ignored, sockets, 1);
  (void)send_frame(queue->get(), "r", {});  // if the buffer is full, a refill is already pending
  if (sockets.empty()) return error(Code::Unavailable, "no socket is available in the network namespace");
  return std::move(sockets.front());
}

}  // namespace mesh::net
