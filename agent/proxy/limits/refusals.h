// Refusals: resets the connections that are over a budget, one every kRefusalPause. A program that dials again at once thereby costs
// a worker some hundred connections a second instead of as many as it can make. The first one is reset at once, and so are those for
// which there is no room. Worker loop only.
#pragma once

#include <cstddef>
#include <deque>
#include <memory>

#include "base/time.h"
#include "net/socket/byte_stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

inline constexpr Duration kRefusalPause = milliseconds(2);
inline constexpr std::size_t kRefusalsWaitingMax = 512;  // of a worker; their descriptors are none of those for connections

class Refusals {
 public:
  Refusals(net::Loop& loop, std::size_t waiting_max) : waiting_max_(waiting_max), timer_(loop, [this] { reset_next(); }) {}

  // What still waits is reset when this is destroyed.
  void add(std::unique_ptr<net::ByteStream> client);

 private:
  void reset_next();

  const std::size_t waiting_max_;
  std::deque<std::unique_ptr<net::ByteStream>> waiting_;
  net::Timer timer_;  // runs until a pause after the last one
};

}  // namespace mesh::proxy
