#include "agent/proxy/tcp/going_away.h"

#include <algorithm>

namespace mesh::proxy {

MESH_MESSAGE_TABLE(FramePlace, MESH_FRAME_PLACE_FIELDS)

namespace {

constexpr ByteView kCloseGoingAway{"\x88\x02\x03\xe9", 4};
constexpr unsigned kCloseOpcode = 8;
constexpr std::size_t kMaskBytes = 4;

}  // namespace

GoingAway::Passing GoingAway::pass(ByteView from_program) {
  if (said_) return {};
  std::size_t at = 0;
  while (at < from_program.size() && !is_due()) {
    const auto payload = static_cast<std::size_t>(std::min<std::uint64_t>(place_.left, from_program.size() - at));
    place_.left -= payload;
    at += payload;
    if (payload == 0) take_head_byte(from_program[at++]);
  }
  said_ = is_due();
  place_.closed = place_.closed || said_;
  return {from_program.substr(0, at), said_ ? kCloseGoingAway : ByteView()};
}

ByteView GoingAway::leave() {
  leaving_ = true;
  return pass({}).close;
}

void GoingAway::take_head_byte(char byte) {
  std::string& head = place_.head;
  head += byte;
  if (head.size() < 2) return;
  const auto at = [&head](std::size_t n) { return static_cast<std::uint8_t>(head[n]); };
  const unsigned short_length = at(1) & 0x7fU;
  const std::size_t length_bytes = short_length == 127 ? 8 : short_length == 126 ? 2 : 0;
  if (head.size() < 2 + length_bytes + ((at(1) & 0x80U) != 0 ? kMaskBytes : 0)) return;
  place_.left = length_bytes == 0 ? short_length : 0;
  for (std::size_t n = 0; n < length_bytes; ++n) place_.left = place_.left << 8 | at(2 + n);
  place_.closed = place_.closed || (at(0) & 0x0fU) == kCloseOpcode;
  head.clear();
}

}  // namespace mesh::proxy
