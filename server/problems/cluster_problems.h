// The problems of the kind "cluster", which traffic cannot show: servers, reaping, gateway certificates and
// ACL capacity. No I/O; one thread at a time.
#pragma once

#include <span>

#include "model/acme/status.h"
#include "model/problems/problem.h"
#include "model/rpc/protocol.h"
#include "server/membership/reap_pause.h"

namespace mesh::server {

inline constexpr Duration kServerDownAfter = seconds(15);  // longer than a restart takes

// Adds a problem for each server that is down or behind. If its host is down, that problem is extended
// instead. The existing problems keep their positions.
void add_cluster_problems(std::vector<model::Problem>& problems, std::span<const model::ServerStatus> servers,
                          WallTime now);

// A new leader's gossip may need this long to learn that the hosts are alive.
inline constexpr Duration kReapPauseReportedAfter = seconds(20);

// Empty if the pause is recent, or delays the reaping of no host.
[[nodiscard]] std::optional<model::Problem> reap_pause_problem(const ReapPause& pause, WallTime now);

// As in /v1/mesh/gateway-certificates, without issuers and serial numbers.
[[nodiscard]] std::vector<model::GatewayCertificate> certificate_states(const model::Catalog& catalog,
                                                                        WallTime now);

// Adds one problem for all unusable certificates, and one for those that are about to become so.
void add_certificate_problems(std::vector<model::Problem>& problems,
                              std::span<const model::GatewayCertificate> certificates, WallTime now);

inline constexpr std::size_t kAclWarningShare = 75;  // percent of either limit

void add_acl_capacity_problem(std::vector<model::Problem>& problems, const model::Catalog& catalog,
                              WallTime now);

// A condition has no start of its own, so each problem keeps the one with which it was first listed.
using ProblemStarts = std::map<std::string, WallTime>;  // by ID
void keep_starts(std::span<model::Problem> problems, ProblemStarts& starts);

}  // namespace mesh::server
