// What a disk that lies does to the log's files. Each function changes the disk and says what it did; none: there was nothing
// to damage. One thread.
#pragma once

#include <optional>
#include <string>

#include "base/rng.h"
#include "tests/sim/sim_disk.h"

namespace mesh::sim {

// Some bit of some file flips.
std::optional<std::string> flip_some_bit(SimDisk& disk, Rng& rng);
// A bit in the head of the record that tells of the last truncation flips.
std::optional<std::string> flip_last_truncation(SimDisk& disk, Rng& rng);
// A sector was written to the place of another one: that one is gone, and its own place shows zeros. Not one of the last two
// batches, since no disk alone can tell the loss of the last one (docs/internals/formats/raft-log.md, "What remains impossible").
std::optional<std::string> misdirect_old_write(SimDisk& disk, Rng& rng);
// Up to 16 sectors, in a row or here and there, show zeros or noise; the same exception.
std::optional<std::string> wreck_old_sectors(SimDisk& disk, Rng& rng);

}  // namespace mesh::sim
