// Netlink requests and notifications. One thread; never blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/os/fd.h"

namespace mesh::steer {

// Sends one message. Returns 0 or an errno, and copies the start of the response to `into`.
[[nodiscard]] int netlink_request(int protocol, std::span<const std::byte> message,
                                  std::span<std::byte> into = {});

// Reports that another program changed the firewall or the host's addresses.
class NetlinkWatch {
 public:
  static NetlinkWatch deleted_nft_tables();
  static NetlinkWatch addresses();

  // For poll(2). It is -1 if the kernel does not offer these notifications to this process.
  [[nodiscard]] int descriptor() const { return socket_.get(); }
  // Reads the pending notifications. True if one was relevant or some were lost.
  [[nodiscard]] bool changed() const;

 private:
  struct Subscription {
    int protocol = 0;
    std::uint32_t groups = 0;
    std::uint16_t message_type = 0;  // 0: all
  };
  explicit NetlinkWatch(const Subscription& subscription);

  UniqueFd socket_;
  std::uint16_t message_type_;
};

}  // namespace mesh::steer
