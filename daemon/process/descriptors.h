// How many descriptors this process may have, and how many connections of the data plane fit in.
#pragma once

#include <cstddef>

namespace mesh::daemon {

inline constexpr std::size_t kDescriptorsKept = 4'096;  // at most, and no more than a quarter: for all but the data plane

inline constexpr std::size_t kDescriptorsPrepared = 65'536;  // the kernel's table is grown to so many at the start: 512 KiB

// Takes as many as the hard limit allows, and returns that. Its first call should come before any thread is started.
std::size_t allow_descriptors();

// Each connection takes two. More are refused with a reason (OVERLOADED); without this bound they would find no descriptor, and be
// closed without a word, and so would calls of meshctl.
[[nodiscard]] std::size_t connections_within(std::size_t descriptors);

}  // namespace mesh::daemon
