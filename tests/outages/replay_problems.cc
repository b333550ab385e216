// usage: replay_problems FILE
// Feeds a recording (server/problems/problem_recorder.h) to the finder, and prints each evaluation's problem
// list as a line of JSON.
#include <fmt/format.h>

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "model/problems/problem_list.h"
#include "server/problems/problem_recorder.h"

namespace mesh::server {
namespace {

class Replay {
 public:
  Result<model::ProblemList> evaluate(RecordedEvaluation recorded) {
    MESH_TRY_STATUS(apply(recorded.changes));
    for (model::TrafficStep& step : recorded.steps) {
      // A recording may predate the last columns.
      for (model::PairCounts& pair : step.pairs) pair.counts.resize(model::TrafficColumn::End);
      finder_.add_step(std::make_shared<const model::TrafficStep>(std::move(step)));
    }
    model::ResourcesByNode resources;
    for (const RecordedResources& host : recorded.resources) resources.set(host.node, host.resources);
    return model::ProblemList{.problems = finder_.evaluate({catalog_, recorded.findings, recorded.events,
                                                            recorded.now, members_, resources}),
                              .time = recorded.now};
  }

 private:
  Status apply(const model::ChangeSet& changes) {
    MESH_TRY(next, catalog_.with_changes(changes));
    catalog_ = std::move(next);
    for (const model::RowChange& change : changes.rows) {
      if (change.table_id != model::kTableMembers) continue;
      MESH_TRY(row, model::RowTable<model::Member>::prepare(change));
      members_.put(change.key, std::move(row));
    }
    return {};
  }

  ProblemFinder finder_;
  model::Catalog catalog_;
  model::RowTable<model::Member> members_;
};

Status replay_file(const std::string& path) {
  constexpr std::size_t kLengthBytes = 4;
  MESH_TRY(content, read_input_file(path, ByteCount{std::uint64_t{1} << 30}));
  Replay replay;
  // The server may have been stopped in the middle of the last evaluation.
  for (ByteView rest = content;
       rest.size() >= kLengthBytes && rest.size() - kLengthBytes >= read_be32(rest);) {
    const ByteView payload = rest.substr(kLengthBytes, read_be32(rest));
    rest.remove_prefix(kLengthBytes + payload.size());
    MESH_TRY(recorded, decode<RecordedEvaluation>(payload));
    MESH_TRY(list, replay.evaluate(std::move(recorded)));
    fmt::print("{}\n", to_json(list));
  }
  return {};
}

}  // namespace
}  // namespace mesh::server

int main(int argc, char** argv) {
  if (argc != 2) {
    fmt::print(stderr, "usage: replay_problems FILE\n");
    return 2;
  }
  const mesh::Status status = mesh::server::replay_file(argv[1]);
  if (!status.ok()) fmt::print(stderr, "replay_problems: {}\n", status.error().message);
  return status.ok() ? 0 : 1;
}
