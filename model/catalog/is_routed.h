// Whether a name's requests may go to other services, even if it has no instance of its own. Pure.
#pragma once

#include <algorithm>
#include <array>

#include "model/catalog/catalog.h"

namespace mesh::model {

[[nodiscard]] inline bool is_routed(const Catalog& catalog, std::string_view service) {
  using enum ConfigKind;
  return std::ranges::any_of(std::array{ServiceRouter, ServiceSplitter, ServiceResolver},
                             [&](ConfigKind kind) { return catalog.config_entry(kind, service) != nullptr; });
}

}  // namespace mesh::model
