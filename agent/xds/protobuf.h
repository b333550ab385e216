// Builds a protobuf message field by field. Zero values are written too, as a oneof requires.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/bytes.h"

namespace mesh::agent::xds {

class Proto {
 public:
  Proto& number(std::uint32_t field, std::uint64_t value);
  Proto& text(std::uint32_t field, ByteView value);
  Proto& message(std::uint32_t field, const Proto& value) { return text(field, value.bytes_); }
  // google.protobuf.UInt32Value or BoolValue.
  Proto& wrapped(std::uint32_t field, std::uint32_t value);
  // google.protobuf.Any.
  Proto& any(std::uint32_t field, std::string_view type_url, ByteView value);

  [[nodiscard]] const Bytes& bytes() const { return bytes_; }

 private:
  Bytes bytes_;
};

}  // namespace mesh::agent::xds
