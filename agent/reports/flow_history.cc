#include "agent/reports/flow_history.h"

#include <utility>

#include "agent/state/record_file.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"

namespace mesh::agent {

namespace {

constexpr RecordFileKind kFlowFile{.magic = "meshflow", .version = 1};
constexpr mode_t kFlowFileMode = 0600;

Result<std::vector<model::Flow>> read_flows(const std::string& path) {
  MESH_TRY(bytes, read_file(path, ByteCount{kRecordBytesMax}));
  MESH_TRY(reader, RecordFileReader::open(kFlowFile, bytes));
  MESH_TRY(record, reader.next());
  if (!record) return error(Code::Corrupt, "the file is empty");
  MESH_TRY(report, decode<model::FlowReport>(*record));
  return std::move(report.flows);
}

std::vector<model::Flow> flows_kept(const std::string& path) {
  auto flows = read_flows(path);
  if (flows.ok()) return std::move(*flows);
  if (flows.error().code != Code::NotFound) LOG_WARN("cannot load the flow history; starting without it", {"file", path}, {"why", flows.error()});
  return {};
}

Status write_flows(const model::FlowReport& all, const std::string& path) {
  const Bytes record = encode(all);
  if (record.size() > kRecordBytesMax) return error(Code::Invalid, "{} rows take {} bytes; the limit is {}", all.flows.size(), record.size(), kRecordBytesMax);
  RecordFileWriter writer(kFlowFile);
  writer.add(record);
  MESH_TRY_STATUS(make_dirs(path.substr(0, path.rfind('/'))));
  return write_file_atomic(path, writer.finish(), {.mode = kFlowFileMode});
}

}  // namespace

FlowHistory::FlowHistory(Parts parts)
    : parts_(std::move(parts)),
      path_(parts_.data_dir + "/cache/flows"),
      left_out_(parts_.metrics.counter({"meshd_flows_left_out_total", "Calls and rows dropped because the flow history was full."})),
      table_(model::kFlowsOfAgentMax, flows_kept(path_)),
      written_(table_.revision()),
      timer_(parts_.loop, [this] { look(); }) {
  const auto family = [&](const char* name, const char* help) { return parts_.metrics.counters({.name = name, .help = help, .labels = {"file"}}).with({"flows"}); };
  writes_ = family("meshd_agent_file_writes_total", "Writes of agent state files.");
  failures_ = family("meshd_agent_file_failures_total", "Failed writes of agent state files. The log gives the cause.");
  timer_.start_after(parts_.every);
}

FlowHistory::~FlowHistory() {
  if (table_.revision() > written_) write();
}

void FlowHistory::look() {
  timer_.start_after(parts_.every);
  const MonoTime now = parts_.loop.now();
  const bool due = now >= next_told_;
  if (due) {
    next_told_ = now + kFlowsToldEvery;
    table_.forget(wall_now() - model::kFlowKept);
    if (table_.revision() > written_) write();
  }
  if (due || wants_all_ || table_.added_at() > told_) tell(wants_all_ || (due && table_.gone_at() > told_whole_));
  parts_.take(callbacks_.bind([this](const proxy::FlowTally::Taken& flows) { taken(flows); }));
}

void FlowHistory::taken(const proxy::FlowTally::Taken& taken) {
  const std::uint64_t full = table_.left_out();
  for (const model::Flow& flow : taken.flows) table_.add(flow);
  left_out_.add(taken.left_out + table_.left_out() - full);
  if (!wants_all_ && table_.added_at() > told_) tell(false);
}

void FlowHistory::tell(bool all) {
  if (telling_ || parts_.loop.now() < not_before_) return;
  model::FlowReport report;
  report.whole = all;
  report.flows = table_.rows(all ? 0 : told_);
  telling_ = true;
  if (all) told_whole_ = table_.revision();
  call_ = parts_.servers.call({model::kFlowReportPath}, encode(report), parts_.loop.now() + kFlowsToldTime,
                              [this, revision = table_.revision()](const Result<Bytes>& answer) { told(revision, answer); });
}

// What did not arrive is told again: a row says what there was in all.
void FlowHistory::told(std::uint64_t revision, const Result<Bytes>& answer) {
  telling_ = false;
  const auto response = answer.ok() ? decode<model::FlowReportResponse>(*answer) : Result<model::FlowReportResponse>(answer.error());
  if (!response.ok()) {
    wants_all_ = true;
    not_before_ = parts_.loop.now() + kFlowsRetry;
    LOG_DEBUG("cannot report flows to the leader", {"why", response.error()});
    return;
  }
  wants_all_ = response->wants_all;
  told_ = revision;
}

void FlowHistory::write() {
  written_ = table_.revision();
  model::FlowReport all;
  all.whole = true;
  all.flows = table_.rows();
  writes_.add();
  disk_.run_latest(path_, [all = std::move(all), path = path_] { return write_flows(all, path); },
                  [failures = failures_, path = path_](const Status& status) {
                    if (status.ok()) return;
                    failures.add();
                    LOG_WARN("cannot save the flow history", {"file", path}, {"why", status.error()});
                  });
}

}  // namespace mesh::agent
