// MessageLimit: finds a gRPC message that is too large by the length before it (grpc/grpc: doc/PROTOCOL-HTTP2.md,
// "Length-Prefixed-Message"), in one half of a call that passes piece by piece. It keeps no byte. Pure; one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/bytes.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

class MessageLimit {
 public:
  explicit MessageLimit(std::uint32_t bytes_max) : bytes_max_(bytes_max == 0 ? UINT32_MAX : bytes_max) {}  // 0: no limit

  // Nothing: all may pass. Else so many bytes stand before a message that is too large, and nothing more is to be given.
  [[nodiscard]] std::optional<std::size_t> take(ByteView data) {
    for (std::size_t at = 0; at < data.size();) {
      if (prefix_seen_ == net::kGrpcPrefixBytes) {
        const auto passed = static_cast<std::uint32_t>(std::min<std::size_t>(left_, data.size() - at));
        at += passed;
        left_ -= passed;
        if (left_ == 0) prefix_seen_ = 0;
        continue;
      }
      left_ = left_ << 8 | static_cast<std::uint8_t>(data[at++]);  // the first byte, a flag, falls out at the top
      if (++prefix_seen_ < net::kGrpcPrefixBytes) continue;
      if (left_ == 0) prefix_seen_ = 0;
      if (left_ <= bytes_max_) continue;
      if (at < net::kGrpcPrefixBytes) return 0;  // some of its prefix has passed
      prefix_seen_ = 0;
      return at - net::kGrpcPrefixBytes;
    }
    return std::nullopt;
  }
  // What was to pass ends with a whole message.
  [[nodiscard]] bool between_messages() const { return prefix_seen_ == 0; }
  // Of the message that take() has found.
  [[nodiscard]] std::uint32_t found_bytes() const { return left_; }

 private:
  std::uint32_t bytes_max_;
  std::uint32_t left_ = 0;  // of a message; within its prefix: the length so far
  std::uint32_t prefix_seen_ = 0;
};

}  // namespace mesh::proxy
