// Renders large responses on the CPU pool, so that DNS does not wait for them. Equal reads that are queued
// together share one body. API loop only.
#pragma once

#include <map>

#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "base/byte_quota.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

inline constexpr std::size_t kRenderJobsMax = 20'000;

// Equal for reads that get the same response from one view.
[[nodiscard]] std::string read_key(const Route& route, const Target& target);
[[nodiscard]] Error too_many_unread_responses(std::string_view client);

class RenderQueue {
 public:
  struct Waiter {
    std::string client;
    UniqueFunction<bool()> is_waiting;
    UniqueFunction<void(const Result<Rendered>&)> done;  // may be called before add() returns
  };

  RenderQueue(net::Loop& loop, ByteQuota& bodies)
      : bodies_(bodies), queue_(loop.ref(), net::WorkerPool::cpu(), {.capacity = kRenderJobsMax}) {}

  // The response comes from this view or a later one.
  void add(const Route& route, const Target& target, AgentViewPtr view, Waiter waiter);

 private:
  using Waiters = std::map<std::string, std::vector<Waiter>>;  // by read_key()

  [[nodiscard]] bool start(Waiters::iterator read);
  void finish(Result<Rendered> rendered, Bytes body);

  ByteQuota& bodies_;
  Waiters queued_;
  Waiters::node_type running_;
  AgentViewPtr running_view_;  // constant while a job runs, which reads it
  AgentViewPtr newest_view_;
  net::WorkQueue queue_;
};

}  // namespace mesh::agent
