// The stage that `meshctl protect` has reached for a service. It is stored in the intention `* -> SERVICE`,
// so it has that intention's permissions, history and replication. Pure; any thread.
#pragma once

#include <optional>
#include <string>

#include "base/schema/message.h"

namespace mesh::model {

#define MESH_PROTECTION_STAGE_VALUES(E) \
  E(0, Open, "open") E(1, Observed, "observed") E(2, Protected, "protected")
MESH_ENUM(ProtectionStage, std::uint8_t, MESH_PROTECTION_STAGE_VALUES)

// The action of the intention before the observation began.
#define MESH_EARLIER_ACTION_VALUES(E) \
  E(0, None, "none") E(1, Allow, "allow") E(2, Deny, "deny") E(3, Audit, "audit")
MESH_ENUM(EarlierAction, std::uint8_t, MESH_EARLIER_ACTION_VALUES)

// Hosts count direct connections to an observed service. They refuse those to a protected service, unless it
// is public. This applies only to ports that a host's own files declare, and never loosens their `exposure`.
#define MESH_PROTECTION_FIELDS(F)                                                                     \
  F(1, ProtectionStage, stage, "Stage", "writing open removes the protection")                        \
  F(2, bool, is_public, "Public", "its ports stay open", kOmitEmpty)                                  \
  F(3, ListOf<std::string>, except, "Except", "networks that may still connect directly", kOmitEmpty) \
  F(4, WallTime, since, "Since", "when the observation began")                                        \
  F(5, EarlierAction, earlier_action, "EarlierAction", "what an undo restores", kOmitEmpty)
struct Protection {
  MESH_MESSAGE(Protection, MESH_PROTECTION_FIELDS)
};

}  // namespace mesh::model
