#include "agent/rpc/status_poll.h"

#include <algorithm>

#include "base/clock.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kClockStepMin = seconds(1);
// A lost stream is usually replaced within this time, and needs no poll.
constexpr Duration kStreamLossGrace = seconds(1);

Duration wall_clock_offset() { return wall_now().time_since_epoch() - mono_now().time_since_epoch(); }

}  // namespace

StatusPoll::StatusPoll(net::Loop& loop, ServerClient& servers, Rng rng, OnStatus on_status)
    : loop_(loop),
      servers_(servers),
      rng_(std::move(rng)),
      on_status_(std::move(on_status)),
      timer_(loop, [this] { ask(); }) {}

void StatusPoll::start() { ask(); }

void StatusPoll::follow(const WatchNews& news) {
  const bool lost_notices = news_.notice && !news.notice;
  const bool member_changed = news.member_revision != news_.member_revision;
  news_ = news;
  if (lost_notices) ask_within(rng_.between(kStreamLossGrace / 2, kStreamLossGrace));
  if (!news.notice) return;
  leader_ = news.notice->leader;
  term_ = news.notice->term;
  const bool clock_stepped = std::chrono::abs(wall_clock_offset() - clock_offset_) > kClockStepMin;
  if (member_changed || clock_stepped) ask_within(Duration{});
}

void StatusPoll::ask_within(Duration delay) {
  if (timer_.deadline() != kNever) timer_.start_at(std::min(timer_.deadline(), loop_.now() + delay));
}

void StatusPoll::ask() {
  clock_offset_ = wall_clock_offset();
  auto done = [this, asked = mono_now(), index = news_.index,
               revision = news_.member_revision](Result<model::StatusResponse> response) {
    if (!response.ok()) return on_response(nullptr, revision);
    const bool is_current = response->applied_index >= index;
    const StatusSample sample{std::move(response).value(), mono_now() - asked, is_current};
    on_response(&sample, revision);
  };
  servers_.status(loop_.now() + kStatusInterval, std::move(done));
}

void StatusPoll::on_response(const StatusSample* sample, std::uint64_t revision) {
  const bool removed = sample != nullptr && sample->response.removed;
  if (sample != nullptr && sample->is_current) read_revision_ = revision;
  if (!news_.notice) {
    leader_ = sample != nullptr ? sample->response.leader : std::string();
    if (sample != nullptr && !removed) term_ = sample->response.term;
  }
  const bool incomplete = news_.notice ? read_revision_ != news_.member_revision : leader_.empty();
  if (incomplete && !removed) {
    timer_.start_after(backoff_.next_jittered(rng_));
  } else {
    backoff_.reset();
    timer_.start_after(regular_interval());
  }
  on_status_(sample);
}

Duration StatusPoll::regular_interval() {
  if (!news_.notice || news_.notice->heartbeat_interval <= model::kWatchHeartbeatMin) return kStatusInterval;
  const Duration longest =
      kHeartbeatsPerStatus * std::min(news_.notice->heartbeat_interval, model::kWatchHeartbeatMax);
  return rng_.between(longest * 3 / 4, longest);
}

}  // namespace mesh::agent
