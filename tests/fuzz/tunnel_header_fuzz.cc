// An accepted gateway header has one encoding and no accepted prefix. An incomplete one is short.
#include <cstdint>

#include "base/check.h"
#include "federation/tunnel_header.h"

using namespace mesh;
using namespace mesh::federation;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView bytes(reinterpret_cast<const char*>(data), size);
  const auto header = parse_tunnel_header(bytes);
  if (!header.ok()) return 0;
  CHECK(size <= 1 + 3 * (1 + kTunnelFieldBytesMax));
  if (header->has_value()) CHECK(encode_tunnel_header(**header) == bytes);
  for (std::size_t length = 0; length < size; ++length) {
    const auto prefix = parse_tunnel_header(bytes.substr(0, length));
    CHECK(prefix.ok() && !prefix->has_value());
  }
  return 0;
}
