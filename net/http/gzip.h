// Gzip (RFC 1952), by zlib at its fastest level. One thread. Memory, from the first use on: 256 KiB, and the last text with its result, so
// that one answer to many is compressed once.
#pragma once

#include <memory>

#include "base/bytes.h"

struct z_stream_s;

namespace mesh::net {

class Gzip {
 public:
  Gzip();
  ~Gzip();

  // REQUIRES less than 2 GiB.
  [[nodiscard]] Bytes compress(Bytes text);

 private:
  static constexpr std::size_t kKeptBytesMax = 1024 * 1024;

  std::unique_ptr<z_stream_s> stream_;
  Bytes last_text_, last_result_;
};

// By an Accept-Encoding (RFC 9110 section 12.5.3).
[[nodiscard]] bool accepts_gzip(std::string_view codings);

}  // namespace mesh::net
