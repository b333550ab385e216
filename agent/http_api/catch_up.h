// Holds requests until this agent's catalog shows a write: of one that answers with what it has written, or whose token is new.
// API loop. Limit: as many as the API has requests.
#pragma once

#include <cstdint>
#include <list>

#include "agent/view.h"
#include "base/function.h"
#include "net/loop/timer.h"

namespace mesh::agent {

[[nodiscard]] Error not_loaded(const AgentView& view, const model::Topic& topic);

class CatchUp {
 public:
  using Done = UniqueFunction<void(Result<AgentViewPtr>)>;

  explicit CatchUp(net::Loop& loop);

  // `done` fires once, later, with a view of that index or a later one; or with Timeout.
  void await(std::uint64_t index, MonoTime deadline, Done done);
  // Likewise with a view that has these topics; or with not_loaded() after kTopicLoadTimeout.
  void load(model::TopicSet topics, Done done);
  void on_view(AgentViewPtr view);
  // The latest view; that of a call is as old as the call.
  [[nodiscard]] const AgentViewPtr& view() const { return view_; }

 private:
  struct Waiting {
    std::uint64_t index;
    MonoTime deadline;
    Done done;
    model::TopicSet topics{};
  };

  void release();

  net::Loop& loop_;
  AgentViewPtr view_;
  std::list<Waiting> waiting_;
  net::Timer timer_;
};

}  // namespace mesh::agent
