// A TurnMeter on its way to another process. Plain values; any thread.
#pragma once

#include "base/schema/message.h"

namespace mesh::proxy {

#define MESH_TURN_STATE_FIELDS(F)                                            \
  F(1, ListOf<std::uint64_t>, reader, "Reader", "a ReplyReader::Saved")      \
  F(2, std::optional<Duration>, waited, "Waited", "the age of an open turn") \
  F(3, bool, responds, "Responds", "as in TurnHabits")                       \
  F(4, Duration, one_way, "OneWay", "the time until TurnHabits::one_way_until")
struct TurnState {
  MESH_MESSAGE(TurnState, MESH_TURN_STATE_FIELDS)
};

}  // namespace mesh::proxy
