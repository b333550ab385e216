#include "agent/http_api/catch_up.h"

#include "net/loop/loop.h"

namespace mesh::agent {

CatchUp::CatchUp(net::Loop& loop) : loop_(loop), timer_(loop, [this] { release(); }) {}

void CatchUp::await(std::uint64_t index, MonoTime deadline, Done done) {
  waiting_.push_back({index, deadline, std::move(done)});
  timer_.start_after({});
}

void CatchUp::on_view(AgentViewPtr view) {
  view_ = std::move(view);
  if (!waiting_.empty()) release();
}

void CatchUp::release() {
  timer_.stop();
  for (Waiting& one : std::exchange(waiting_, {})) {
    if (view_->catalog.index() >= one.index) {
      one.done(view_);
    } else if (one.deadline <= loop_.now()) {
      one.done(error(Code::Timeout, "this agent's catalog has not caught up with the servers (at index {}, needs {})", view_->catalog.index(), one.index));
    } else {
      timer_.start_at(std::min(timer_.deadline(), one.deadline));
      waiting_.push_back(std::move(one));
    }
  }
}

}  // namespace mesh::agent
