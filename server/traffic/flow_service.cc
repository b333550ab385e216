#include "server/traffic/flow_service.h"

#include <algorithm>
#include <utility>

#include "base/telemetry/log.h"
#include "model/policy/principal.h"
#include "model/releases.h"

namespace mesh::server {
namespace {

constexpr std::size_t kFlowReportBytesMax = std::size_t{12} << 20;
constexpr DecodeLimits kFlowReportLimits{.size_max = kFlowReportBytesMax,
                                         .memory_max = 4 * kFlowReportBytesMax};
constexpr std::size_t kFlowRequestCost = 8 << 10;  // in bytes, in addition to those of a report
constexpr std::size_t kFlowReadCost = 128 << 10;  // the same
constexpr std::size_t kFlowSavedBytesPerSecond = std::size_t{512} << 10;

Error not_flow_leader() { return error(Code::Unavailable, "this server is not the leader"); }

Result<model::FlowReport> decode_flow_report(const EncodedReport<model::FlowReport>& encoded) {
  MESH_TRY(report, encoded.decoded());
  if (const std::size_t rows = std::max(report.flows.size(), report.direct.size()); rows > model::kFlowsOfAgentMax)
    return error(Code::Invalid, "too many flows in one report ({}, limit {})", rows, model::kFlowsOfAgentMax);
  if (report.ports.size() > kReportedPortsMax) report.ports.resize(kReportedPortsMax);
  return report;
}

}  // namespace

FlowService::FlowService(ServiceParts parts, std::string folder)
    : parts_(std::move(parts)),
      copies_(parts_, std::move(folder)),
      save_timer_(parts_.loop, [this] { save(); }) {
  work_.emplace(
      parts_.loop.ref(), thread_,
      net::WorkQueueOptions{.what = "flow reports and queries", .capacity = kFlowQueuedBytesMax, .window = 4});
  if (parts_.metrics != nullptr)
    left_out_ = parts_.metrics->counter(
        {"meshd_server_flows_left_out_total",
         "Flow records from agents that this leader dropped because its table was full."});
}

FlowService::~FlowService() {
  work_.reset();
  if (ledger_ == nullptr || !is_open_ || changes_ == saved_changes_) return;
  const WallTime saved_at = next_saved_at();
  copies_.put(ledger_->save(saved_at), saved_at);
}

// A report replaces the host's earlier rows, so it may be repeated.
void FlowService::serve(RpcService& rpc) {
  rpc.add<EncodedReport<model::FlowReport>>(
      {model::kFlowReportPath, Wish::ReportTraffic, retry_safe, rpc.leader(), kFlowReportLimits}, this,
      &FlowService::report);
  rpc.add<model::FlowsRequest>({model::kFlowsPath, Wish::ReadCatalog, retry_safe, rpc.leader()}, this,
                               &FlowService::read);
  copies_.serve(rpc);
}

FlowContext FlowService::context() const {
  return {parts_.state().catalog(), parts_.state().members(), parts_.clock.now(), parts_.loop.now()};
}

void FlowService::on_role() {
  const std::pair<std::uint64_t, raft::ServerId> leadership(parts_.host.core().term().value(),
                                                            parts_.host.core().leader());
  const bool leads = parts_.host.is_leader();
  if (std::exchange(leadership_, leadership) == leadership && leads == leads_) return;
  const bool led = std::exchange(leads_, leads);
  if (led) save();
  if (!leads) {
    if (led && !is_open_) ledger_.reset();
    return copies_.follow();
  }
  ledger_ = std::make_shared<FlowLedger>();
  is_open_ = false;
  copies_.collect([this](FlowCopies::File file) { open(std::move(file)); });
}

void FlowService::open(FlowCopies::File file) {
  work_->run(
      [ledger = ledger_, content = std::move(file), now = context()] { return ledger->open(*content, now); },
      [this, ledger = std::weak_ptr(ledger_)](const Status& opened) {
        if (!opened.ok())
          LOG_WARN("cannot read the flow record; starting a new one", {"why", opened.error()});
        if (ledger_ == nullptr || ledger.lock() != ledger_) return;
        is_open_ = true;
        if (changes_ != saved_changes_) schedule_save(save_delay_);
      });
}

void FlowService::report(Request<EncodedReport<model::FlowReport>>& request, net::RpcReply reply) {
  on_role();
  if (!leads_) return reply.finish(not_flow_leader());
  const Caller& caller = request.caller;
  const std::string node_id = caller.node_id.empty() ? parts_.node_id : caller.node_id;
  auto ticket =
      work_->reserve(node_id, kFlowRequestCost + request.message.body.size());
  if (!ticket.ok()) return reply.finish(ticket.error());
  auto job = [ledger = ledger_, node_id, restricted = caller.kind == net::RpcPeer::Kind::Agent,
              encoded = std::move(request.message), now = context()]() -> Result<FlowLedger::Accepted> {
    MESH_TRY(rows, decode_flow_report(encoded));
    return ledger->report(node_id, restricted, std::move(rows), now);
  };
  work_->submit(std::move(*ticket), std::move(job),
                [this, done = std::move(reply)](const Result<FlowLedger::Accepted>& result) mutable {
                  if (!result.ok()) return done.finish(result.error());
                  const FlowLedger::Accepted& accepted = *result;
                  done.finish(encode(accepted.response));
                  left_out_.add(accepted.dropped);
                  if (!leads_ || accepted.response.wants_all) return;
                  ++changes_;
                  changed_at_ = parts_.clock.now();
                  schedule_save(accepted.has_new_rows ? save_delay_ : std::max(save_delay_, kFlowSaveEvery));
                });
}

void FlowService::read(Request<model::FlowsRequest>& request, net::RpcReply reply) {
  on_role();
  if (!leads_) return reply.finish(not_flow_leader());
  auto ticket = work_->reserve(request.caller.node_id, kFlowReadCost);
  if (!ticket.ok()) return reply.finish(ticket.error());
  // A released agent would take a person for a service, and show the name to any token.
  const model::Node* reader = parts_.state().catalog().node(request.caller.node_id);
  const bool knows_people = request.caller.node_id.empty() ||  // this server
                            (reader != nullptr && model::host_supports(*reader, model::kPeopleLevel));
  auto job = [ledger = ledger_, query = std::move(request.message), knows_people, now = context()] {
    model::FlowsResponse record = ledger->read(query, now);
    if (!knows_people) std::erase_if(record.flows, [](const model::Flow& flow) { return model::is_person_source(flow.source); });
    return encode(record);
  };
  work_->submit(std::move(*ticket), std::move(job),
                [done = std::move(reply)](Bytes response) mutable { done.finish(std::move(response)); });
}

void FlowService::schedule_save(Duration delay) {
  save_timer_.start_at(std::min(save_timer_.deadline(), parts_.loop.now() + delay));
}

// A leader that was cut off must not date its copy after those of its successor.
WallTime FlowService::next_saved_at() const {
  return std::max(changed_at_, copies_.saved_at() + Duration(1));
}

void FlowService::save() {
  save_timer_.stop();
  if (ledger_ == nullptr || !is_open_) return;
  if (changes_ == saved_changes_) {
    if (!leads_) ledger_.reset();
    return;
  }
  const WallTime saved_at = next_saved_at();
  work_->run([ledger = ledger_, saved_at] { return ledger->save(saved_at); },
             [this, saved_at, changes = changes_](Bytes file) {
               save_delay_ = kFlowSaveDelay + seconds(file.size() / kFlowSavedBytesPerSecond);
               saved_changes_ = changes;
               copies_.put(std::move(file), saved_at);
               if (!leads_ && changes_ == saved_changes_) ledger_.reset();
             });
}

}  // namespace mesh::server
