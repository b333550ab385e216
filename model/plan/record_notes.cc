#include "model/plan/record_notes.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "base/text/time_text.h"
#include "model/policy/authorize.h"
#include "model/policy/principal.h"

namespace mesh::model {
namespace {

constexpr std::size_t kUncountedNamedMax = 5;

std::string record_time_text(WallTime time) { return format_time(floor<seconds>(time)); }

std::string uncounted_note(std::vector<std::string> services) {
  const std::size_t more = services.size() - std::min(services.size(), kUncountedNamedMax);
  services.resize(services.size() - more);
  return fmt::format(
      "Direct connections to {}{} are not being counted, so callers that bypass the mesh may be missing. "
      "'meshctl protect --observe SERVICE' counts them.",
      fmt::join(services, ", "), more == 0 ? "" : fmt::format(" and {} more", more));
}

}  // namespace

RecordCoverage coverage_of(const FlowsResponse& record) {
  if (record.coverage) return *record.coverage;
  RecordCoverage unknown;
  unknown.gaps.push_back({.text =
                              "the leader or this agent runs an older release, which reports neither direct "
                              "connections nor missing hosts"});
  if (record.left_out != 0)
    unknown.gaps.push_back({.text = fmt::format("{} flows exceed the response limit", record.left_out)});
  return unknown;
}

bool includes(const Destinations& destinations, std::string_view service) {
  return destinations.contains(kAnyService) || destinations.contains(service);
}

std::string_view RecordNotes::qualifier() const {
  return is_complete() ? "" : ", but the record is incomplete";
}

RecordNotes describe_record(const FlowsResponse& record, const Destinations& destinations) {
  RecordCoverage coverage = coverage_of(record);
  RecordNotes notes;
  notes.scope.push_back(coverage.until == WallTime()
                            ? "The period of the record is unknown."
                            : fmt::format("The record covers {} to {} ({}).",
                                          record_time_text(coverage.since), record_time_text(coverage.until),
                                          format_duration(floor<seconds>(coverage.until - coverage.since))));
  if (!destinations.empty() && coverage.direct_since > coverage.since)
    notes.scope.push_back(
        fmt::format("Direct connections are included from {}.", record_time_text(coverage.direct_since)));
  std::erase_if(coverage.uncounted,
                [&](const std::string& service) { return !includes(destinations, service); });
  if (!coverage.uncounted.empty()) notes.scope.push_back(uncounted_note(std::move(coverage.uncounted)));
  const auto unidentified = std::ranges::count_if(record.direct, [&](const DirectFlow& flow) {
    return flow.source.empty() && includes(destinations, flow.destination);
  });
  if (unidentified != 0)
    notes.scope.push_back(fmt::format(
        "Direct callers that are known only by address, so no intention can name them: {}.", unidentified));
  const auto is_unnamed = [&](const Flow& flow) {
    return flow.source == kAnyPerson && includes(destinations, flow.destination);
  };
  if (std::ranges::any_of(record.flows, is_unnamed))
    notes.gaps.emplace_back(
        "ACLs hide people's names, so their calls appear as person/* and cannot be tested");
  for (const RecordGap& gap : coverage.gaps) notes.gaps.push_back("the record is incomplete: " + gap.text);
  return notes;
}

std::string origin_of(const DirectFlow& flow) {
  const std::string& place = flow.unit.empty() ? flow.address : flow.unit;
  if (place.empty() || flow.node.empty()) return place + flow.node;
  return fmt::format("{} on {}{}", place, flow.node, flow.same_host ? " (same host)" : "");
}

}  // namespace mesh::model
