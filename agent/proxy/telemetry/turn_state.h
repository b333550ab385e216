// A TurnMeter on its way to another process. Plain values; any thread.
#pragma once

#include "base/schema/message.h"

namespace mesh::proxy {

#define MESH_TURN_STATE_FIELDS(F)                                       \
  F(1, ListOf<std::uint64_t>, reader, "Reader", "a ReplyReader::Saved") \
  F(2, std::optional<Duration>, waited, "Waited", "the age of an open turn")
struct TurnState {
  MESH_MESSAGE(TurnState, MESH_TURN_STATE_FIELDS)
};

}  // namespace mesh::proxy
