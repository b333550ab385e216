// The folder where a server keeps saved states: one file each, named by the time it was made, so that the names are in order
// of age. Files of other names are left alone.
//
// Blocking; a thread of its own. The file is whole under its name or not there: it is written as NAME.partial, synced, renamed.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "server/state/state.h"

namespace mesh::server {

struct SnapshotFolder {
  std::string path;
  std::uint32_t keep = 24;  // newest ones that stay, at least 1
  // Left free on the disk, which may be the one of the Raft log, for ever.
  std::uint64_t bytes_free_min = std::uint64_t{256} << 20;
};

struct KeptState {
  std::string path;
  std::uint64_t bytes = 0;
};

// Writes the state and removes the oldest files beyond `keep`. Errors: Unavailable (too little room: nothing is written), Io.
[[nodiscard]] Result<KeptState> keep_state(const SnapshotFolder& folder, const State& state, WallTime now);

// Names of the saved states there, the oldest first; none if there is no such folder.
[[nodiscard]] Result<std::vector<std::string>> kept_states(const std::string& folder);

}  // namespace mesh::server
