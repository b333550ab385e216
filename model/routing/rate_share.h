// A rate limit that holds over all instances of a service (ClusterLevel of RateLimits) is shared out between their hosts: the leader gives
// each a part for a short while, by how much it is asked for (server/traffic/rate_shares.h). A part is of 1, the whole limit, so that the leader
// needs to know nothing of limits. What is not given anew moves to an equal part for each instance: limits hold without servers, too.
// Plain values; any thread.
#pragma once

#include <string>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

#define MESH_RATE_NEED_FIELDS(F)                                                                             \
  F(1, std::string, service, "Service", "")                                                                  \
  F(2, std::string, limit, "Limit", "which of the service's: its paths, and the caller where each has its own") \
  F(3, double, wanted, "Wanted", "requests that come, as a part of those that the limit lets through; 0: the part is given back") \
  F(4, double, held, "Held", "the part in force")                                                            \
  F(5, double, equal, "Equal", "of the host, if each instance had the same")
struct RateNeed {
  MESH_MESSAGE(RateNeed, MESH_RATE_NEED_FIELDS)
};

#define MESH_RATE_REPORT_FIELDS(F) F(1, ListOf<RateNeed>, needs, "Needs", "of one host")
struct RateReport {
  MESH_MESSAGE(RateReport, MESH_RATE_REPORT_FIELDS)
};

#define MESH_RATE_GRANTS_FIELDS(F) F(1, ListOf<double>, parts, "Parts", "in the order of the report; from now on")
struct RateGrants {
  MESH_MESSAGE(RateGrants, MESH_RATE_GRANTS_FIELDS)
};

inline constexpr std::size_t kRateNeedsMax = 1024;        // of one host
inline constexpr Duration kRateReportEvery = seconds(1);
inline constexpr Duration kRatePartFresh = seconds(3);    // so long it holds as it was given
inline constexpr Duration kRatePartEnds = seconds(8);     // from then on it is the equal one
inline constexpr double kRateReserve = 0.05;              // of the limit: for hosts that nobody has asked yet, equally

// What is left of a part that was given so long ago.
[[nodiscard]] double part_in_force(double given, double equal, Duration age);

}  // namespace mesh::model
