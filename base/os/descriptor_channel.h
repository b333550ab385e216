// Bytes with descriptors over a non-blocking unix stream socket (SCM_RIGHTS). Any thread, one call at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/bytes.h"
#include "base/os/fd.h"
#include "base/result.h"

namespace mesh {

inline constexpr std::size_t kDescriptorsPerFrame = 253;  // the kernel's SCM_MAX_FD

// Sends all of it, or nothing is of use any more: a frame is far smaller than a socket's buffer, so a part that does not
// fit is an error (Overloaded) and the caller hangs up. REQUIRES bytes is not empty, at most kDescriptorsPerFrame descriptors.
[[nodiscard]] Status send_frame(int socket, ByteView bytes, std::span<const int> descriptors);

enum class Received : std::uint8_t { Some, Nothing, End };

// Appends what has arrived. Code::Invalid: more than descriptors_max descriptors in all.
[[nodiscard]] Result<Received> receive_some(int socket, Bytes& bytes, std::vector<UniqueFd>& descriptors, std::size_t descriptors_max);

}  // namespace mesh
