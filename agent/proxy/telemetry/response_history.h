// Remembers which instances respond to a caller's TCP connections, to tell a hung application from a protocol
// without responses. Worker loop only.
#pragma once

#include <cstdint>
#include <vector>

#include "base/time.h"

namespace mesh::proxy {

inline constexpr std::uint8_t kResponsesInARow = 5;
inline constexpr std::size_t kResponseHistorySlots = 4096;

// A key is a hash of the caller, the instance and the port. Keys that share a slot displace each other, which
// can hide a failure but cannot invent one.
class ResponseHistory {
 public:
  // The instance sent data while the caller's side was still open.
  void responded(std::uint64_t key, MonoTime now);
  // The caller sent data and closed its side before it received any.
  void left_unanswered(std::uint64_t key);

  // Whether the instance used to respond to every connection.
  [[nodiscard]] bool expects_response(std::uint64_t key) const;
  // Whether it used to, and has responded to none since `time`.
  [[nodiscard]] bool is_silent_since(std::uint64_t key, MonoTime time) const;

 private:
  struct Slot {
    std::uint64_t key = 0;
    MonoTime last_response{};
    std::uint8_t responses = 0;  // in a row, up to the last one
    bool unanswered = false;     // a connection since the last response
  };

  std::vector<Slot> slots_;  // empty until the first response
};

}  // namespace mesh::proxy
