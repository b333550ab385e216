#include "server/rpc/notice_service.h"

#include <algorithm>

#include "net/loop/loop.h"
#include "server/membership/server_status.h"

namespace mesh::server {
namespace {

constexpr Duration kLeaderAddressRetry = milliseconds(100);
constexpr Duration kRolloutRequestTimeout = seconds(2);

}  // namespace

void NoticeService::serve(RpcService& rpc) {
  rpc.add<model::RolloutReport>({model::kRolloutRequestPath, Wish::Forward, retry_safe, rpc.any_server()},
                                this, &NoticeService::on_rollout_request);
}

void NoticeService::on_changes(const model::ChangeSet& changes) {
  const auto is_server = [](const model::RowChange& row) { return row.table_id == model::kTableServers; };
  if (std::ranges::any_of(changes.rows, is_server)) update_leader();
}

std::function<model::ServerNotice()> NoticeService::source() const {
  return
      [notice = notice_] { return notice->read([](const model::ServerNotice& current) { return current; }); };
}

void NoticeService::update_leader() {
  const raft::Core& core = parts_.host.core();
  std::string leader = server_address(parts_.state(), core.leader());
  if (leader.empty()) leader = parts_.transport.address_of(core.leader());
  if (leader.empty() && core.leader() != raft::kNoServer) address_timer_.start_after(kLeaderAddressRetry);
  notice_->change([&](model::ServerNotice& notice) {
    notice.leader = std::move(leader);
    notice.term = core.term().value();
  });
}

void NoticeService::request_rollout_reports(std::uint64_t index) {
  raise_rollout_index(index);
  const raft::Configuration& members = parts_.host.core().configuration();
  std::erase_if(calls_, [&](const auto& entry) { return !members.contains(entry.first); });
  std::vector<raft::ServerId> servers(members.voters.begin(), members.voters.end());
  servers.insert(servers.end(), members.learners.begin(), members.learners.end());
  for (const raft::ServerId server : servers) {
    net::RpcChannel* channel =
        server == parts_.host.core().self() ? nullptr : parts_.transport.channel_to(server);
    if (channel == nullptr || std::exchange(calls_[server].pending, true)) continue;
    // An older server rejects the call, and its agents report every change.
    calls_[server].call =
        channel->call({model::kRolloutRequestPath}, encode(model::RolloutReport{.index = index}),
                      parts_.loop.now() + kRolloutRequestTimeout,
                      [this, server](const Result<Bytes>&) { calls_[server].pending = false; });
  }
}

Status NoticeService::on_rollout_request(const Request<model::RolloutReport>& request) {
  raise_rollout_index(request.message.index);
  return {};
}

void NoticeService::raise_rollout_index(std::uint64_t index) {
  notice_->change(
      [index](model::ServerNotice& notice) { notice.rollout_index = std::max(notice.rollout_index, index); });
}

}  // namespace mesh::server
