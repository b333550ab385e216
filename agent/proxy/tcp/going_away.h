// GoingAway: follows the frames that the program of a WebSocket sends (RFC 6455 section 5.2), so that an agent which cannot go on with the
// connection can tell the client between two of them: a Close frame with the status 1001 (section 7.4.1). The client answers with its own,
// which reaches the program, and both end in order. What the program sends after it is dropped. Pure; one thread.
#pragma once

#include <cstdint>
#include <string>

#include "base/bytes.h"
#include "base/schema/message.h"

namespace mesh::proxy {

#define MESH_FRAME_PLACE_FIELDS(F)                                              \
  F(1, std::string, head, "Head", "of a frame, as far as it has come", kBytes)  \
  F(2, std::uint64_t, left, "Left", "bytes of a frame's payload")               \
  F(3, bool, closed, "Closed", "a Close frame has passed: no other one follows")
struct FramePlace {
  MESH_MESSAGE(FramePlace, MESH_FRAME_PLACE_FIELDS)
};

class GoingAway {
 public:
  explicit GoingAway(FramePlace place = {}) : place_(std::move(place)) {}

  // For the client, in this order.
  struct Passing {
    ByteView data;     // the first of what was given
    ByteView close{};  // static; mostly empty
  };
  [[nodiscard]] Passing pass(ByteView from_program);
  // The Close frame if the client is to get it now; else pass() gives it with the end of the frame that is under way.
  [[nodiscard]] ByteView leave();
  [[nodiscard]] const FramePlace& place() const { return place_; }

 private:
  [[nodiscard]] bool is_due() const { return leaving_ && !place_.closed && place_.left == 0 && place_.head.empty(); }
  void take_head_byte(char byte);

  FramePlace place_;
  bool leaving_ = false;
  bool said_ = false;
};

}  // namespace mesh::proxy
