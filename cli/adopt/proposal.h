// From what was seen of a unit to what the mesh should know of it: a file of conf.d, with the reasons as comments. Pure; any
// thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cli/adopt/sight.h"

namespace mesh::cli {

// "postgresql-15-main" for postgresql@15-main.service: a DNS label if the unit has letters or digits.
[[nodiscard]] std::string service_name_of(std::string_view unit);

// Who has to be allowed to call whom, where the default action is deny.
struct NeededIntention {
  std::string source;
  std::string destination;
  std::string why;
  [[nodiscard]] std::string command() const;
};

// Which instance a captured connection reaches. Only the operator knows whether another one will do.
enum class Dialing : std::uint8_t { Pinned, Interchangeable };

// Whether that choice has an effect on the unit's definition.
[[nodiscard]] bool can_be_interchangeable(const Sight& sight);

struct Proposal {
  std::string yaml;
  std::vector<NeededIntention> intentions;
  std::vector<std::string> warnings;  // also in the YAML, as comments
};
// name: of the service. REQUIRES Sight::registered_as to be empty, or one of its registrations.
[[nodiscard]] Proposal propose(const Sight& sight, const std::string& name, Dialing dialing = Dialing::Pinned);

}  // namespace mesh::cli
