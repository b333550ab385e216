// Gives a connection of a hostile peer its bytes, and the loop its turns between them.
#pragma once

#include <algorithm>

#include "net/loop/loop.h"
#include "tests/unit/net/memory_stream.h"

namespace mesh::net {

inline void turn(Loop& loop) {
  int turns = 0;
  loop.run_until([&] { return ++turns > 2; }, seconds(1));
}

// All of `data`, `step` bytes at a time, then the end; it stops when the stream is gone or reads no more.
inline void feed(Loop& loop, MemoryStream& stream, ByteView data, std::size_t step) {
  bool gone = false;
  stream.gone = &gone;
  turn(loop);
  while (!data.empty() && !gone) {
    if (!stream.reading()) turn(loop);  // what is fed meanwhile is lost
    if (gone || !stream.reading()) break;
    stream.feed(data.substr(0, step));
    data.remove_prefix(std::min(step, data.size()));
    if (data.size() < 4 * step) turn(loop);
  }
  turn(loop);
  if (!gone) stream.feed_end();
  turn(loop);
  if (!gone) stream.gone = nullptr;
}

}  // namespace mesh::net
