// Writes the finder's input to a file, so that tests/outages can replay an incident. The file has a 32-bit
// length and a RecordedEvaluation for each evaluation. Blocking; one thread at a time.
#pragma once

#include "base/os/open_file.h"
#include "server/problems/problem_finder.h"

namespace mesh::server {

#define MESH_RECORDED_RESOURCES_FIELDS(F) \
  F(1, std::string, node, "Node", "")     \
  F(2, model::HostResources, resources, "Resources", "")
struct RecordedResources {
  MESH_MESSAGE(RecordedResources, MESH_RECORDED_RESOURCES_FIELDS)
};

#define MESH_RECORDED_EVALUATION_FIELDS(F)                                                         \
  F(1, WallTime, now, "Now", "")                                                                   \
  F(2, model::ChangeSet, changes, "Changes", "of the catalog and members, since the previous one") \
  F(3, ListOf<model::TrafficStep>, steps, "Steps", "")                                             \
  F(4, ListOf<HostFinding>, findings, "Findings", "")                                              \
  F(5, ListOf<model::ProblemEvent>, events, "Events", "")                                          \
  F(6, ListOf<RecordedResources>, resources, "Resources", "")
struct RecordedEvaluation {
  MESH_MESSAGE(RecordedEvaluation, MESH_RECORDED_EVALUATION_FIELDS)
};

class ProblemRecorder {
 public:
  // Records nothing if `path` is empty. An error is logged, and ends the recording.
  explicit ProblemRecorder(const std::string& path);
  void record(std::span<const model::TrafficStepPtr> steps, const ProblemInput& input);

 private:
  std::optional<OpenFile> file_;
  std::size_t bytes_ = 0;
  model::Catalog catalog_;
  model::RowTable<model::Member> members_;
};

}  // namespace mesh::server
