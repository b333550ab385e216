// Frames of HTTP/2 as bytes, and what answers to them, for tests that choose the bytes of the peer.
#pragma once

#include <string>
#include <vector>

#include "base/bytes.h"

namespace mesh::net::http2_frames {

inline constexpr int kData = 0, kHeaders = 1, kPriority = 2, kReset = 3, kSettings = 4, kPush = 5, kPing = 6, kGoaway = 7, kWindow = 8, kContinuation = 9;
inline constexpr int kEnd = 1, kAck = 1, kEndHeaders = 4, kPadded = 8;
inline const Bytes kPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

inline Bytes number(std::uint32_t value) {
  Bytes out;
  append_be32(out, value);
  return out;
}

inline Bytes frame(int type, int flags, std::uint32_t stream, const Bytes& payload) {
  return number(static_cast<std::uint32_t>(payload.size() << 8 | static_cast<unsigned>(type))) + static_cast<char>(flags) + number(stream) + payload;
}

// A field that HPACK neither compresses nor remembers.
inline Bytes literal(const Bytes& name, const Bytes& value) {
  return Bytes(1, '\0') + static_cast<char>(name.size()) + name + static_cast<char>(value.size()) + value;
}

inline Bytes get() { return literal(":method", "GET") + literal(":scheme", "http") + literal(":path", "/") + literal(":authority", "x"); }

struct Frame {
  int type;
  int flags;
  std::uint32_t stream;
  Bytes payload;
};

inline std::vector<Frame> frames_in(ByteView bytes) {
  const auto at = [&bytes](std::size_t n) { return static_cast<std::uint32_t>(static_cast<unsigned char>(bytes[n])); };
  const auto four = [&at](std::size_t n) { return at(n) << 24 | at(n + 1) << 16 | at(n + 2) << 8 | at(n + 3); };
  std::vector<Frame> out;
  while (bytes.size() >= 9) {
    const std::size_t size = four(0) >> 8;
    if (bytes.size() < 9 + size) break;
    out.push_back({static_cast<int>(at(3)), static_cast<int>(at(4)), four(5) & 0x7fffffff, Bytes(bytes.substr(9, size))});
    bytes.remove_prefix(9 + size);
  }
  return out;
}

// "reset 1" for a stream, "goaway 1" for the connection, with the code of RFC 9113 section 7; the first one. Empty: none.
inline std::string refusal_in(ByteView bytes) {
  for (const Frame& one : frames_in(bytes)) {
    if (one.type == kReset) return "reset " + std::to_string(static_cast<int>(one.payload[3]));
    if (one.type == kGoaway) return "goaway " + std::to_string(static_cast<int>(one.payload[7]));
  }
  return {};
}

}  // namespace mesh::net::http2_frames
