// Reads gzip (RFC 1952) of any number of members, no faster than it is asked to. One thread. Memory: 40 KiB, and what is fed and not read.
#pragma once

#include <memory>

#include "base/bytes.h"
#include "base/result.h"

struct z_stream_s;

namespace mesh::net {

class Gunzip {
 public:
  Gunzip();
  ~Gunzip();

  void feed(ByteView bytes) { fed_.append(bytes); }
  // The next 1 to `max` bytes of the text; empty: more must be fed. REQUIRES 0 < max < 2 GiB. Invalid: it is no gzip, or damaged.
  [[nodiscard]] Result<Bytes> read(std::size_t max);
  // What was read ends with a member, whose checksum has held.
  [[nodiscard]] bool is_whole() const;

 private:
  std::unique_ptr<z_stream_s> stream_;
  Bytes fed_;
  std::size_t used_ = 0;  // of fed_
};

}  // namespace mesh::net
