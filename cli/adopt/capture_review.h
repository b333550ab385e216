// Decides whether capturing an adopted unit would cut off any of its calls.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "cli/adopt/sight.h"
#include "model/telemetry/flow.h"

namespace mesh::cli {

class Client;

// Denying services beyond these are listed without a check of whether they have a port.
inline constexpr std::size_t kDenialsInspectedMax = 32;

// A registered service, from the point of view of the unit.
struct Callee {
  std::string service;
  std::string evidence{};  // why the unit is known to call it; empty: it is not
  bool allowed = false;    // or audited
  bool denied_by_rule = false;
  bool unavailable = false;     // captured calls would be balanced, and no instance is healthy
  bool called_by_host = false;  // the record has direct calls from this host, but not their unit
};

struct CaptureFacts {
  std::vector<Callee> callees{};           // those that the unit calls, and those that would deny it
  bool in_record = false;                  // the record of callers has connections of this unit
  std::vector<std::string> gaps{};         // in the check of the other services
  std::vector<std::string> record_gaps{};  // why the record may lack calls of this unit
};
// Errors: the agent's, except for the record of callers, whose failure is a gap. Main thread; blocks.
[[nodiscard]] Result<CaptureFacts> read_capture_facts(Client& client, const Sight& sight,
                                                      const std::string& name);

// Those through which callers may be missing. Pure.
[[nodiscard]] std::vector<std::string> caller_gaps(const Result<model::FlowsResponse>& record);

struct CaptureReview {
  std::vector<std::string> blockers{};  // each with its remedy
  std::vector<std::string> denying{};   // services that would deny calls which have not been seen
  std::vector<std::string> warnings{};
};
// Pure.
[[nodiscard]] CaptureReview review_capture(const Sight& sight, const std::string& name,
                                           const CaptureFacts& facts);

// False for loopback and mesh addresses, on which capture has no effect. Pure.
[[nodiscard]] bool is_affected_by_capture(const SeenCall& call);

}  // namespace mesh::cli
