// What a preview must say about the record of callers that it rests on. Every preview takes its wording from
// here. Pure; any thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "model/names.h"
#include "model/telemetry/flow.h"

namespace mesh::model {

// The record's coverage. An older leader or agent reports none, which is itself a gap.
[[nodiscard]] RecordCoverage coverage_of(const FlowsResponse& record);

// The destinations that a preview is about. "*" stands for all.
using Destinations = std::set<std::string, NameLess>;
[[nodiscard]] bool includes(const Destinations& destinations, std::string_view service);

struct RecordNotes {
  std::vector<std::string> scope;  // sentences about the period and about direct connections
  std::vector<std::string> gaps;   // one warning for each gap

  [[nodiscard]] bool is_complete() const { return gaps.empty(); }
  // To append to a count such as "affects 0 of 5 flows". Empty if the record is complete.
  [[nodiscard]] std::string_view qualifier() const;
};
[[nodiscard]] RecordNotes describe_record(const FlowsResponse& record, const Destinations& destinations);

// "jobs.service on app1", or as much of that as is known.
[[nodiscard]] std::string origin_of(const DirectFlow& flow);

}  // namespace mesh::model
