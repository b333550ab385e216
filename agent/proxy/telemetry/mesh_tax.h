// Mesh tax: what the mesh costs a request. The time from a request's last byte to the head of its answer is split into that of the agents,
// that of the program and the rest, the network's. The caller's agent knows all of it: the called one tells its part with the answer
// (docs/internals/formats/http.md). Of requests that go well at once; the others cost what failed.
//
// Each agent looks at its own clock only. What an agent sends at the end of its loop's turn, TLS and system call, is the network's.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/recycling.h"
#include "base/time.h"

namespace mesh::proxy {

struct TimeShares {
  Duration mesh{};
  Duration application{};
  Duration network{};
};

// When one agent had what.
struct RequestTimes {
  MonoTime received;   // the request's last byte
  MonoTime sent_on;
  MonoTime answered;   // the answer's first byte
  MonoTime passed_on;
};

// there: what the other agent told of its part; none: the program was asked from here. What others tell counts for no more than was
// waited for them.
[[nodiscard]] TimeShares split_time(const RequestTimes& here, const std::optional<TimeShares>& there);

// Without the network, which only the caller's agent knows.
[[nodiscard]] RecycledBytes times_text(const TimeShares& shares);
[[nodiscard]] std::optional<TimeShares> parse_times(std::string_view text);

}  // namespace mesh::proxy
