#include "agent/xds/protobuf.h"

#include "base/schema/wire.h"

namespace mesh::agent::xds {

Proto& Proto::number(std::uint32_t field, std::uint64_t value) {
  WireWriter writer(bytes_);
  writer.tag(field, WireType::Varint);
  writer.varint(value);
  return *this;
}

Proto& Proto::text(std::uint32_t field, ByteView value) {
  WireWriter writer(bytes_);
  writer.tag(field, WireType::Length);
  writer.bytes(value);
  return *this;
}

Proto& Proto::wrapped(std::uint32_t field, std::uint32_t value) {
  return message(field, Proto().number(1, value));
}

Proto& Proto::any(std::uint32_t field, std::string_view type_url, ByteView value) {
  return message(field, Proto().text(1, type_url).text(2, value));
}

}  // namespace mesh::agent::xds
