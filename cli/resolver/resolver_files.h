// Carries out what resolver_plan.h says, one file at a time, and takes it back. The former file waits beside the new one, as
// PATH.before-meshd: the very file, or link, so that it comes back with all that belongs to it. Every step is one rename or
// unlink; an interrupted run is finished by the next one, in either direction. Blocking; main thread.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace mesh::cli {

struct Place;

// Empty if there is none.
[[nodiscard]] std::string file_text(const std::string& path);

// Whether it says already what 'enable' would have it say, whoever wrote it.
[[nodiscard]] bool is_wired(const Place& place, std::string_view lines);
// Whether there is something to take back: what a person wrote is not ours.
[[nodiscard]] bool is_ours(const Place& place);

// Errors: Precondition, a file of that name is somebody else's; Io. restore() then takes back what was done of it.
[[nodiscard]] Status wire(const Place& place, std::string_view lines);

enum class Restored { AsBefore, OursOnly };  // OursOnly: others changed the file since, which stays

// REQUIRES is_ours().
[[nodiscard]] Result<Restored> restore(const Place& place);

}  // namespace mesh::cli
