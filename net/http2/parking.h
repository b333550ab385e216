// Keeps idle connections between agents open within a budget. A parked connection sends no pings and relies
// on TCP keepalives, so its client must wake it before use. See docs/internals/formats/http.md. One per loop.
#pragma once

#include <cstddef>
#include <list>

#include "base/time.h"

namespace mesh::net {

struct Http2Core;

struct Http2Parking {
  std::size_t connections_max = 0;  // of those that have been parked for `grace`; the oldest ones are closed
  Duration after = seconds(5);      // without a stream, rounded down; pings need as long to notice silence
  Duration grace = seconds(55);
  Duration idle_time_max = minutes(50);       // raises Http2Options::idle_time_max; below that of a server
  Duration wake_timeout = milliseconds(500);  // plus two round trips
  std::list<Http2Core*> parked{};             // oldest first
};

}  // namespace mesh::net
