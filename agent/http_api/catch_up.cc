#include "agent/http_api/catch_up.h"

#include "net/loop/loop.h"

namespace mesh::agent {

Error not_loaded(const AgentView& view, const model::Topic& topic) {
  return error(Code::Unavailable, "{} \"{}\" is not in this agent's partial catalog, and {}; retry later",
               topic.is_node() ? "node" : "service", topic.is_node() ? view.catalog.node_name_of(topic.name()) : topic.name(),
               view.connected ? "the server did not send it in time" : "no server is reachable");
}

CatchUp::CatchUp(net::Loop& loop) : loop_(loop), timer_(loop, [this] { release(); }) {}

void CatchUp::await(std::uint64_t index, MonoTime deadline, Done done) {
  waiting_.push_back({index, deadline, std::move(done)});
  timer_.start_after({});
}

void CatchUp::load(model::TopicSet topics, Done done) {
  waiting_.push_back({0, loop_.now() + kTopicLoadTimeout, std::move(done), std::move(topics)});
  timer_.start_after({});
}

void CatchUp::on_view(AgentViewPtr view) {
  view_ = std::move(view);
  if (!waiting_.empty()) release();
}

void CatchUp::release() {
  timer_.stop();
  for (Waiting& one : std::exchange(waiting_, {})) {
    const model::Topic* missing = nullptr;
    for (const model::Topic& topic : one.topics)
      if (!view_->use(topic)) missing = &topic;
    view_->await_index(one.index);
    if (view_->catalog.index() >= one.index && missing == nullptr) {
      one.done(view_);
    } else if (one.deadline <= loop_.now() && missing != nullptr) {
      one.done(not_loaded(*view_, *missing));
    } else if (one.deadline <= loop_.now()) {
      one.done(error(Code::Timeout, "this agent's catalog has not caught up with the servers (at index {}, needs {})", view_->catalog.index(), one.index));
    } else {
      timer_.start_at(std::min(timer_.deadline(), one.deadline));
      waiting_.push_back(std::move(one));
    }
  }
}

}  // namespace mesh::agent
