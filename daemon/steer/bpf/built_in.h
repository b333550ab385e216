// The compiled *.bpf.c, ELF objects; embed.py writes the definitions at build time. Any thread.
#pragma once

#include <span>

namespace mesh::steer {

[[nodiscard]] std::span<const unsigned char> built_in_program();
[[nodiscard]] std::span<const unsigned char> built_in_capture();
// For kernels without bpf_set_retval(), where a blocked connect() fails with EPERM.
[[nodiscard]] std::span<const unsigned char> built_in_capture_eperm();
[[nodiscard]] std::span<const unsigned char> built_in_netns();
[[nodiscard]] std::span<const unsigned char> built_in_guard();
[[nodiscard]] std::span<const unsigned char> built_in_client();
[[nodiscard]] std::span<const unsigned char> built_in_senders();
[[nodiscard]] std::span<const unsigned char> built_in_dials();

}  // namespace mesh::steer
