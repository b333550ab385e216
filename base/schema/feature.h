// The last column of a row in a MESH_VERSIONED_MESSAGE: the command level that added the field, and how
// agents below that level are handled. model/rpc/entry_level.h derives the version checks from it.
#pragma once

#include <cstdint>
#include <string_view>

namespace mesh {

enum class OlderAgents : std::uint8_t {
  Compatible,    // They apply the field correctly. Only the servers need the level.
  Excluded,      // They would ignore or misapply it, so they cannot be members while it is in use.
  FieldDropped,  // They can do without it, so the leader removes it from writes while one is a member.
};

struct Feature {
  std::uint32_t level = 0;
  OlderAgents older_agents = OlderAgents::Compatible;
  std::string_view name = {};  // in errors; the default is the field's JSON name
  // For a feature that only some values use. `message` contains the field and is part of `root`.
  bool (*applies)(const void* root, const void* message) = nullptr;
  const Feature* fallback = nullptr;  // if `applies` returns false
  bool security = false;              // its fields have the flag kSecurity
};

inline constexpr Feature kUnversioned;
template <std::uint32_t Level>
inline constexpr Feature kSince{Level};
template <std::uint32_t Level>
  requires(Level > 3)  // the checks of the earlier levels are frozen
inline constexpr Feature kSecuritySince{
    .level = Level, .older_agents = OlderAgents::Excluded, .security = true};
inline constexpr Feature kOptionalSince4{4, OlderAgents::FieldDropped};
inline constexpr Feature kLimitSince4{4, OlderAgents::FieldDropped};  // the writer is warned if it is dropped

}  // namespace mesh
