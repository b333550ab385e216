// How readers on any thread tell the replica what they need. The result arrives in a later AgentView.
#pragma once

#include <functional>

#include "base/monitor.h"
#include "model/catalog/topic.h"

namespace mesh::agent {

inline constexpr Duration kTopicLoadTimeout = seconds(2);  // how long a reader waits for a topic

class CatalogDemand {
 public:
  struct Requests {
    std::vector<model::Topic> topics;
    std::uint64_t index = 0;
  };

  // `wake` is called on the reader's thread when take() has something new.
  explicit CatalogDemand(std::function<void()> wake) : wake_(std::move(wake)) {}

  // Loads the topic, or keeps it loaded. Call it with a complete catalog too, so that a switch to
  // subscriptions keeps what is in use. A repeated call costs one lookup under a lock.
  void use(const model::Topic& topic);
  // Requests a view of at least this index. Unrelated changes otherwise advance a partial catalog's index
  // only with the next heartbeat.
  void await_index(std::uint64_t index);

  [[nodiscard]] Requests take();
  // Each topic is reported once between two calls of this.
  void reset_reported();

 private:
  struct State {
    Requests pending;
    model::TopicSet reported;
    bool woken = false;
  };

  std::function<void()> wake_;
  Monitor<State> state_;
};

}  // namespace mesh::agent
