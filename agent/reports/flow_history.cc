#include "agent/reports/flow_history.h"

#include <algorithm>
#include <utility>

#include "agent/state/record_file.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "model/names.h"

namespace mesh::agent {

namespace {

constexpr RecordFileKind kFlowFile{.magic = "meshflow", .version = 1};
constexpr mode_t kFlowFileMode = 0600;

// Released agents read only the first record.
Status read_flows(const std::string& path, model::FlowReport& flows, StoredDirectRecord& direct) {
  MESH_TRY(bytes, read_file(path, ByteCount{2 * kRecordBytesMax}));
  MESH_TRY(reader, RecordFileReader::open(kFlowFile, bytes));
  MESH_TRY(first, reader.next());
  if (!first) return error(Code::Corrupt, "the file is empty");
  MESH_TRY(report, decode<model::FlowReport>(*first));
  MESH_TRY(second, reader.next());
  MESH_TRY(record, decode<StoredDirectRecord>(second.value_or(ByteView())));
  flows = std::move(report);
  direct = std::move(record);
  return {};
}

Status write_flows(const model::FlowReport& all, const StoredDirectRecord& direct, const std::string& path) {
  RecordFileWriter writer(kFlowFile);
  for (const Bytes& record : {encode(all), encode(direct)}) {
    if (record.size() > kRecordBytesMax) return error(Code::Invalid, "the rows take {} bytes; the limit is {}", record.size(), kRecordBytesMax);
    if (!record.empty()) writer.add(record);
  }
  MESH_TRY_STATUS(make_dirs(path.substr(0, path.rfind('/'))));
  return write_file_atomic(path, writer.finish(), {.mode = kFlowFileMode});
}

std::string flow_file_in(const std::string& data_dir) { return data_dir + "/cache/flows"; }

// The file of a released agent does not say, but its oldest row shows that it was recording then.
WallTime recording_since(const model::FlowReport& stored) {
  WallTime since = stored.since != WallTime{} ? stored.since : wall_now();
  if (stored.since == WallTime{})
    for (const model::Flow& flow : stored.flows) since = std::min(since, flow.first_seen);
  return since;
}

bool hosts_observed_service(const std::vector<model::HostPorts>& ports, const Protections& protections) {
  return !protections.empty() && std::ranges::any_of(ports, [&protections](const model::HostPorts& row) {
    const auto found = protections.find(model::fold_name(row.service));
    return found != protections.end() && found->second.stage == model::ProtectionStage::Observed;
  });
}

}  // namespace

struct FlowHistory::Stored {
  model::FlowReport flows;
  StoredDirectRecord direct;
};

FlowHistory::Stored FlowHistory::load(const std::string& data_dir) {
  Stored stored;
  const Status read = read_flows(flow_file_in(data_dir), stored.flows, stored.direct);
  if (!read.ok() && read.error().code != Code::NotFound)
    LOG_WARN("cannot load the flow history; starting without it", {"file", flow_file_in(data_dir)}, {"why", read.error()});
  return stored;
}

FlowHistory::FlowHistory(const Parts& parts) : FlowHistory(parts, load(parts.data_dir)) {}

FlowHistory::FlowHistory(Parts parts, Stored stored)
    : parts_(std::move(parts)),
      path_(flow_file_in(parts_.data_dir)),
      left_out_(parts_.metrics.counter({"meshd_flows_left_out_total", "Calls and rows dropped because the flow history was full."})),
      table_(model::kFlowsOfAgentMax, stored.flows.flows),
      direct_(std::move(stored.direct)),
      since_(recording_since(stored.flows)),
      lost_at_(stored.flows.lost_at),
      has_file_(stored.flows.since != WallTime{}),
      written_(table_.revision()),
      timer_(parts_.loop, [this] { look(); }) {
  if (!parts_.awaits_host) host_ = Host();
  if (!has_file_ && table_.size() >= model::kFlowsOfAgentMax) lost_at_ = wall_now();
  const auto family = [&](const char* name, const char* help) { return parts_.metrics.counters({.name = name, .help = help, .labels = {"file"}}).with({"flows"}); };
  writes_ = family("meshd_agent_file_writes_total", "Writes of agent state files.");
  failures_ = family("meshd_agent_file_failures_total", "Failed writes of agent state files. The log gives the cause.");
  timer_.start_after(parts_.every);
}

FlowHistory::~FlowHistory() {
  if (unwritten()) write();
}

// The leader's response lists the addresses to watch.
void FlowHistory::on_view(const AgentViewPtr& view) {
  const ProtectionsPtr& protections = view->local.protections();
  if (const ProtectionsPtr before = std::exchange(protections_, protections); before == nullptr || before == protections) return;
  host_changed_ = true;
  tell_host_changes();
}

void FlowHistory::set_host(Host host) {
  host_changed_ = host_changed_ || host != host_;
  host_ = std::move(host);
  tell_host_changes();
}

// What has to wait is sent by a later look().
void FlowHistory::tell_host_changes() {
  const MonoTime now = parts_.loop.now();
  if (telling_ || now < told_at_ + kHostReportRest) return;
  const DirectReports::Changes changes = direct_told_.compare(direct_.rows());
  const bool whole = changes.removed && now >= told_whole_at_ + kDirectCountsRest;
  if (host_changed_ || changes.urgent || whole || (changes.counts && now >= told_at_ + kDirectCountsRest)) tell(wants_all_ || whole);
}

void FlowHistory::look() {
  timer_.start_after(parts_.every);
  hold_reports_after_stall();
  const MonoTime now = looked_at_ = parts_.loop.now();
  const bool due = now >= next_told_;
  if (due) {
    next_told_ = now + kFlowsToldEvery;
    table_.forget(wall_now() - model::kFlowKept);
    direct_.forget(wall_now() - model::kFlowKept);
  }
  const bool has_new_rows = !has_file_ || table_.added_at() > written_ || direct_.added_at() > direct_written_;
  if ((due && unwritten()) || (has_new_rows && now >= written_at_ + kFlowsWriteRest)) write();
  host_changed_ = host_changed_ || due;  // in case this report has to wait
  // `meshctl protect` waits for a report even if nothing has changed, because silence is no evidence.
  if (host_ && protections_ && hosts_observed_service(host_->ports, *protections_)) host_changed_ = true;
  if (due || wants_all_ || table_.added_at() > told_) tell(wants_all_ || (due && table_.gone_at() > told_whole_));
  tell_host_changes();
  parts_.take(callbacks_.bind([this](const proxy::FlowTally::Taken& flows) { taken(flows); }));
}

// The leader takes a report as evidence for all but the last few seconds, so the calls of a stall come first.
void FlowHistory::hold_reports_after_stall() {
  const MonoTime now = parts_.loop.now();
  if (now > looked_at_ + parts_.every + kFlowsLateMax) not_before_ = std::max(not_before_, now + parts_.every);
}

void FlowHistory::taken(const proxy::FlowTally::Taken& taken) {
  const std::uint64_t full = table_.left_out();
  for (const model::Flow& flow : taken.flows) table_.add(flow);
  const std::uint64_t lost = taken.left_out + table_.left_out() - full;
  left_out_.add(lost);
  if (lost != 0) {
    host_changed_ = host_changed_ || lost_at_ < wall_now() - kDirectCountsRest;
    lost_at_ = wall_now();
    has_file_ = false;
  }
  if (!wants_all_ && table_.added_at() > told_) tell(false);
}

void FlowHistory::tell(bool all) {
  hold_reports_after_stall();
  if (telling_ || !host_ || parts_.loop.now() < not_before_) return;
  model::FlowReport report;
  report.whole = all;
  report.flows = table_.rows(all ? 0 : told_);
  report.direct = direct_told_.take(direct_.rows(), all);
  report.ports = host_->ports;
  report.since = std::max(since_, wall_now() - model::kFlowKept);
  report.lost_at = std::max(lost_at_, direct_.lost_at());
  report.watched_hash = host_->watched_hash;
  report.watch_fault = host_->watch_fault;
  telling_ = true;
  host_changed_ = false;
  told_at_ = parts_.loop.now();
  if (all) {
    told_whole_ = table_.revision();
    told_whole_at_ = told_at_;
  }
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
  if (!wants_all_) take_watched(*response);
}

// The list is omitted if the report had its hash.
void FlowHistory::take_watched(model::FlowReportResponse response) {
  if (response.watched_hash == direct_.watched_hash() || (response.watched_hash != 0 && response.watched.empty())) return;
  direct_.set_watched(std::move(response.watched), response.watched_hash);
  if (on_watched_) on_watched_();
}

void FlowHistory::write() {
  written_ = table_.revision();
  direct_written_ = direct_.revision();
  written_at_ = parts_.loop.now();
  has_file_ = true;
  model::FlowReport all;
  all.whole = true;
  all.since = since_;
  all.lost_at = lost_at_;
  all.flows = table_.rows();
  writes_.add();
  disk_.run_latest(path_, [all = std::move(all), direct = direct_.stored(), path = path_] { return write_flows(all, direct, path); },
                  [failures = failures_, path = path_](const Status& status) {
                    if (status.ok()) return;
                    failures.add();
                    LOG_WARN("cannot save the flow history", {"file", path}, {"why", status.error()});
                  });
}

}  // namespace mesh::agent
