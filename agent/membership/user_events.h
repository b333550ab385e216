// User events as an agent's clients see them (/v1/event): which are meant for this node, and the index that a blocking query waits
// by. Pure; any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "agent/state/local_state.h"
#include "base/result.h"
#include "gossip/user_event.h"

namespace mesh::agent {

// Those that this node was meant by, in the order in which they came; at most gossip::kEventsKept.
using UserEventsPtr = std::shared_ptr<const std::vector<gossip::UserEvent>>;

// Filters are Consul's regular expressions as far as letters, '.', '*', '^' and '$' go, so that no pattern costs more than
// a moment on any host. Unsupported: something else in it, or more than two '*'.
[[nodiscard]] Status check_event_filter(std::string_view filter);
// REQUIRES check_event_filter; another filter matches nothing.
[[nodiscard]] bool filter_matches(std::string_view filter, std::string_view text);

[[nodiscard]] bool is_meant(const gossip::UserEvent& event, const LocalState& node);

// The LTime that the API shows. Java clients read it into 32 bits, which gossip's milliseconds exceed. It is above
// `previous`, that of the last listed event, and it keeps growing across restarts.
[[nodiscard]] std::uint64_t listed_event_time(const gossip::UserEvent& event, std::uint64_t previous);

// Consul's: its clients compute it from the event's id, too.
[[nodiscard]] std::uint64_t event_index(const gossip::UserEvent& event);

}  // namespace mesh::agent
