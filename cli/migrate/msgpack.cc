#include "cli/migrate/msgpack.h"

#include <bit>
#include <cstdlib>

namespace mesh::cli {
namespace {

class MsgpackReader {
 public:
  MsgpackReader(ByteView& input, std::size_t& budget) : input_(input), budget_(budget) {}

  Result<JsonValue> value(int depth) {
    if (depth > kMsgpackDepthMax) return error(Code::Corrupt, "values are nested too deeply");
    if (budget_ == 0) return error(Code::Corrupt, "too many values");
    --budget_;
    MESH_TRY(tag, number(1));
    if (tag <= 0x7f || tag >= 0xe0) return signed_value(tag, 1);
    if (tag <= 0x8f) return map(tag & 0x0f, depth);
    if (tag <= 0x9f) return list(tag & 0x0f, depth);
    if (tag <= 0xbf) return bytes(tag & 0x1f);
    if (tag == 0xc0) return JsonValue();
    if (tag == 0xc1) return error(Code::Corrupt, "invalid MessagePack type");
    if (tag <= 0xc3) return JsonValue(tag == 0xc3);
    return sized_value(tag, depth);
  }

 private:
  // The types 0xc4 to 0xdf, whose tag is followed by a length or a number.
  Result<JsonValue> sized_value(std::uint64_t tag, int depth) {
    constexpr std::uint8_t kWidths[] = {1, 2, 4, 1, 2, 4, 4, 8, 1, 2, 4, 8, 1, 2,
                                        4, 8, 1, 1, 1, 1, 1, 1, 2, 4, 2, 4, 2, 4};
    const std::size_t width = kWidths[tag - 0xc4];
    MESH_TRY(n, number(width));
    if (tag <= 0xc6) return bytes(n);
    if (tag <= 0xc9) return bytes(n + 1);  // an extension with its type
    if (tag == 0xca) return float_value(std::bit_cast<float>(static_cast<std::uint32_t>(n)));
    if (tag == 0xcb) return JsonValue(std::bit_cast<double>(n));
    if (tag <= 0xcf) return JsonValue(n);
    if (tag <= 0xd3) return signed_value(n, width);
    if (tag <= 0xd8) return bytes(std::uint64_t{1} << (tag - 0xd4));  // a fixed-size extension
    if (tag <= 0xdb) return bytes(n);
    return tag <= 0xdd ? list(n, depth) : map(n, depth);
  }

  // Converts through the shortest decimal form, so that a weight of 33.3 does not become 33.29999924.
  static JsonValue float_value(float narrow) {
    return JsonValue(std::strtod(fmt::format("{}", narrow).c_str(), nullptr));
  }

  static JsonValue signed_value(std::uint64_t bits, std::size_t width) {
    const std::size_t shift = 64 - 8 * width;
    return JsonValue(static_cast<std::int64_t>(bits << shift) >> shift);
  }

  Result<ByteView> take(std::uint64_t size) {
    if (size > input_.size()) return error(Code::Corrupt, "a value is truncated");
    const ByteView taken = input_.substr(0, size);
    input_.remove_prefix(size);
    return taken;
  }

  Result<std::uint64_t> number(std::size_t width) {
    MESH_TRY(taken, take(width));
    std::uint64_t n = 0;
    for (const char byte : taken) n = n << 8 | static_cast<unsigned char>(byte);
    return n;
  }

  Result<JsonValue> bytes(std::uint64_t size) {
    MESH_TRY(taken, take(size));
    return JsonValue(std::string(taken));
  }

  Result<JsonValue> list(std::uint64_t size, int depth) {
    JsonList items;
    while (items.size() < size) {
      MESH_TRY(item, value(depth + 1));
      items.push_back(std::move(item));
    }
    return JsonValue(std::move(items));
  }

  Result<JsonValue> map(std::uint64_t size, int depth) {
    JsonMembers members;
    while (members.size() < size) {
      MESH_TRY(key, value(depth + 1));
      MESH_TRY(item, value(depth + 1));
      members.emplace_back(key.string().value_or(""), std::move(item));
    }
    return JsonValue(std::move(members));
  }

  ByteView& input_;
  std::size_t& budget_;
};

}  // namespace

Result<JsonValue> read_msgpack(ByteView& input, std::size_t& budget) {
  return MsgpackReader(input, budget).value(0);
}

}  // namespace mesh::cli
