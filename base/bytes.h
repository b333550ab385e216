// Byte strings. Owned bytes are std::string, borrowed bytes std::string_view: both are 8-bit clean, grow cheaply and
// serve as map keys, so text, keys and wire data share one vocabulary. The two names below say "not text".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace mesh {

using Bytes = std::string;           // owned, any content
using ByteView = std::string_view;   // borrowed until the call returns, any content

[[nodiscard]] std::string to_hex(ByteView bytes);  // lower case, two digits a byte

// Empties it and frees its memory. Neither clear() nor the assignment of an empty string does the second.
inline void free_bytes(Bytes& bytes) { Bytes().swap(bytes); }

// Fixed-width big-endian integers: order of bytes = order of numbers, for keys and for on-disk headers.
void append_be32(Bytes& out, std::uint32_t value);
void append_be64(Bytes& out, std::uint64_t value);
// REQUIRES in.size() >= 4 (8).
[[nodiscard]] std::uint32_t read_be32(ByteView in);
[[nodiscard]] std::uint64_t read_be64(ByteView in);

// The 16-bit forms are inline and unchecked, for packet code. Writers take the low 16 bits of the value.
inline void append_be16(Bytes& out, std::size_t value) {
  out += static_cast<char>(value >> 8);
  out += static_cast<char>(value);
}
// REQUIRES two writable bytes at out.
inline void store_be16(char* out, std::size_t value) {
  out[0] = static_cast<char>(value >> 8);
  out[1] = static_cast<char>(value);
}
// REQUIRES in.size() >= 2.
[[nodiscard]] inline std::uint16_t read_be16(ByteView in) {
  return static_cast<std::uint16_t>(static_cast<std::uint8_t>(in[0]) << 8 | static_cast<std::uint8_t>(in[1]));
}

}  // namespace mesh
