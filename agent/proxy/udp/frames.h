// The frames of a UDP tunnel between two agents (docs/internals/formats/udp.md). No I/O; any thread.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpFrameHeaderBytes = 7;
inline constexpr std::size_t kUdpNameBytes = 8;

struct UdpFrame {
  // A receiver skips other values.
  enum class Kind : std::uint8_t {
    Datagram,  // value: the flow
    Received,  // value: how many more datagrams the destination has taken from the tunnel
    Dropped,   // value: how many it has dropped; payload: one byte, the reason code
    GoAway,    // the source should end the tunnel; value: the milliseconds that it may wait for replies
    Name,      // value: the flow; payload: its name, which is the same in every tunnel and process
  };
  Kind kind = Kind::Datagram;
  std::uint32_t value = 0;
  ByteView payload{};
};

// REQUIRES a payload of at most 65,535 bytes.
inline void append_udp_frame(Bytes& out, const UdpFrame& frame) {
  out.push_back(static_cast<char>(frame.kind));
  append_be32(out, frame.value);
  append_be16(out, frame.payload.size());
  out.append(frame.payload);
}

// Removes the first frame from `data`, unless it is incomplete. Any bytes are valid.
[[nodiscard]] inline std::optional<UdpFrame> take_udp_frame(ByteView& data) {
  if (data.size() < kUdpFrameHeaderBytes) return std::nullopt;
  const std::size_t length = read_be16(data.substr(5));
  if (data.size() < kUdpFrameHeaderBytes + length) return std::nullopt;
  const UdpFrame frame{static_cast<UdpFrame::Kind>(data[0]), read_be32(data.substr(1)),
                       data.substr(kUdpFrameHeaderBytes, length)};
  data.remove_prefix(kUdpFrameHeaderBytes + length);
  return frame;
}

// Removes bytes that were processed. An idle tunnel holds no large buffer.
inline void consume_udp_bytes(Bytes& buffer, std::size_t count) {
  buffer.erase(0, count);
  if (buffer.empty() && buffer.capacity() > 4096) buffer.shrink_to_fit();
}

}  // namespace mesh::proxy
