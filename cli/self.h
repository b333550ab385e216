// Who the agent is that is asked. Main thread; blocks.
#pragma once

#include <string>

#include "base/result.h"

namespace mesh::cli {

class Client;

struct Self {
  std::string node;
  std::string node_id;
  std::string address;
  std::string domain;
  std::string alt_domains{};  // separated by spaces
};
// Errors: the client's; Unsupported, an agent of another release that does not tell.
[[nodiscard]] Result<Self> read_self(Client& client);

}  // namespace mesh::cli
