// The names by which a filter may select in the API's lists, and in subsets. They are those of all lists together: a slip of the pen is refused, the field
// of another list is not. Pure; any thread.
#pragma once

#include "base/text/filter.h"

namespace mesh::model {

// A Filter::Schema. It looks at the first name, and behind Node, Service and Checks at the second. Invalid offers the near miss.
[[nodiscard]] Result<Filter::Named> what_selector_names(std::span<const std::string> selector);

}  // namespace mesh::model
