#include "server/rpc/retry_window.h"

#include "server/state/request_table.h"

namespace mesh::server {

namespace {

constexpr Duration kMarkEvery = seconds(1);
constexpr std::size_t kMarksMax = 64;
constexpr std::uint64_t kRequestsQueued = 1024;  // more than a leader adds to its log in one turn

}  // namespace

void RetryWindow::note(MonoTime now, std::uint64_t applied) {
  if (!marks_.empty() && now - marks_.back().at < kMarkEvery) return;
  marks_.push_back({now, applied});
  if (marks_.size() > kMarksMax) marks_.pop_front();
}

Status RetryWindow::check(MonoTime now, Duration tried_for, std::uint64_t last_index) const {
  if (tried_for == Duration{} || marks_.empty()) return {};
  std::uint64_t before = marks_.front().applied;
  for (const Mark& mark : marks_)
    if (mark.at <= now - tried_for) before = mark.applied;
  if (last_index < before + kRequestsKept - kRequestsQueued) return {};
  return error(Code::Timeout, "the outcome of this write is unknown because {} changes were applied since the first attempt; check the current state before retrying",
               last_index - before);
}

}  // namespace mesh::server
