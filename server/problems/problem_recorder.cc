#include "server/problems/problem_recorder.h"

#include <fcntl.h>

#include "base/telemetry/log.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(HostFinding, MESH_HOST_FINDING_FIELDS)
MESH_MESSAGE_TABLE(RecordedResources, MESH_RECORDED_RESOURCES_FIELDS)
MESH_MESSAGE_TABLE(RecordedEvaluation, MESH_RECORDED_EVALUATION_FIELDS)

constexpr std::size_t kRecordingBytesMax = std::size_t{256} << 20;
// Recordings are shared, so they omit the tables of tokens, certificates, gateways and peerings.
constexpr std::array kRecordedTables = {model::kTableNodes,  model::kTableInstances,     model::kTableChecks,
                                        model::kTableNames,  model::kTableIntentions,    model::kTableGrants,
                                        model::kTableConfig, model::kTableExtendedConfig};

ProblemRecorder::ProblemRecorder(const std::string& path) {
  if (path.empty()) return;
  Result<OpenFile> file = OpenFile::open(path, O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (file.ok()) file_ = std::move(*file);
  if (!file.ok()) LOG_WARN("cannot record the input of the problem finder", {"why", file.error()});
}

void ProblemRecorder::record(std::span<const model::TrafficStepPtr> steps, const ProblemInput& input) {
  if (!file_) return;
  RecordedEvaluation recorded{.now = input.now, .events = {input.events.begin(), input.events.end()}};
  recorded.changes.index = input.catalog.index();
  for (model::RowChange& row : input.catalog.changes_since(catalog_))
    if (std::ranges::count(kRecordedTables, row.table_id) > 0)
      recorded.changes.rows.push_back(std::move(row));
  for (const auto& [id, member] : input.members.rows())
    if (member.hash != members_.hash_of(id))
      recorded.changes.rows.push_back({model::kTableMembers, id, encode(*member.value)});
  catalog_ = input.catalog;
  members_ = input.members;
  for (const model::TrafficStepPtr& step : steps) recorded.steps.push_back(*step);
  recorded.findings.assign(input.findings.begin(), input.findings.end());
  for (const auto& [node, resources] : input.resources) recorded.resources.push_back({node, resources});

  const Bytes payload = encode(recorded);
  Bytes frame;
  append_be32(frame, static_cast<std::uint32_t>(payload.size()));
  bytes_ += payload.size();
  const Status written = bytes_ <= kRecordingBytesMax
                             ? file_->write(frame + payload)
                             : error(Code::Overloaded, "the file has reached its limit");
  if (written.ok()) return;
  LOG_WARN("stopped recording the input of the problem finder", {"why", written.error()});
  file_.reset();
}

}  // namespace mesh::server
