// What went wrong in the kernel, in the words of the protocol. Values; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"
#include "daemon/steer/protocol.h"

namespace mesh::steer {

struct Trouble {
  Fault fault = Fault::None;
  std::string message{};
  std::string hint{};
  [[nodiscard]] bool any() const { return fault != Fault::None; }
};

// What an errno of loading, attaching or pinning means.
[[nodiscard]] Trouble kernel_trouble(std::string_view what, int errno_value);
// The verifier rejected a program. The message quotes the last lines of its log.
[[nodiscard]] Trouble verifier_trouble(std::string_view what, std::string_view log);
[[nodiscard]] std::string kernel_release();
// As a person on the command line reads it: the hint behind the message.
[[nodiscard]] Status status_of(const Trouble& trouble);

}  // namespace mesh::steer
