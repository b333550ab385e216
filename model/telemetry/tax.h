// Tax: what the mesh costs those who call each other through a host, from two readings of its agent's metrics (docs/observability.md says
// how it is measured). Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/schema/message.h"

namespace mesh::model {

#define MESH_PAIR_TAX_FIELDS(F)                                                                                                \
  F(1, std::string, direction, "Direction", "outbound: of programs of this host; inbound: of other hosts, whose agents know the times") \
  F(2, std::string, source, "Source", "who calls")                                                                             \
  F(3, std::string, destination, "Destination", "the service")                                                                 \
  F(4, double, requests, "Requests", "of HTTP that ended")                                                                     \
  F(5, double, mesh_median, "MeshMedian", "seconds of a request in the agents of both hosts")                                  \
  F(6, double, mesh_p99, "MeshP99", "one in a hundred took longer")                                                            \
  F(7, double, application_median, "ApplicationMedian", "seconds in the program called")                                       \
  F(8, double, application_p99, "ApplicationP99", "likewise")                                                                  \
  F(9, double, network_median, "NetworkMedian", "the rest")                                                                    \
  F(10, double, network_p99, "NetworkP99", "likewise")                                                                         \
  F(11, double, cpu, "Cpu", "seconds of this host's data plane, by the pair's part of what it carried")                        \
  F(12, double, cpu_per_thousand, "CpuPerThousand", "seconds, of a thousand requests; 0: there were none")
struct PairTax {
  MESH_MESSAGE(PairTax, MESH_PAIR_TAX_FIELDS)
};

#define MESH_TAX_FIELDS(F)                                                                                                     \
  F(1, double, cpu, "Cpu", "seconds that the data plane of this host took")                                                    \
  F(2, double, connections, "Connections", "open now")                                                                         \
  F(3, double, memory_per_connection, "MemoryPerConnection", "bytes; 0: too few are open to tell")                             \
  F(4, ListOf<PairTax>, pairs, "Pairs", "the dearest first")
struct Tax {
  MESH_MESSAGE(Tax, MESH_TAX_FIELDS)
};

// So many connections have to be open before their memory can be told from all else.
inline constexpr double kConnectionsTold = 100;

// Of two readings in the Prometheus text format. before: empty for all since the agent began. service: only pairs with it; empty: all.
[[nodiscard]] Tax tax_between(std::string_view before, std::string_view after, std::string_view service = {});

}  // namespace mesh::model
