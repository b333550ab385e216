// Renders large responses on a thread that starts on first use, so that DNS does not wait for them. Clients
// are served round-robin, and equal reads that are queued together share one body. API loop only.
#pragma once

#include <deque>

#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "base/byte_quota.h"
#include "net/loop/blocking_worker.h"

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

  RenderQueue(net::Loop& loop, ByteQuota& bodies) : loop_(loop), bodies_(bodies) {}

  // The response comes from this view or a later one.
  void add(const Route& route, const Target& target, AgentViewPtr view, Waiter waiter);

 private:
  struct Job {
    const Route* route = nullptr;
    Target target;
    FairQuota::Slot slot;
    std::vector<Waiter> waiters{};
  };
  using Jobs = std::map<std::string, Job>;  // by read_key()

  [[nodiscard]] Jobs::node_type take_next();
  void start_next();
  void finish(Result<Rendered> rendered, Bytes body);

  net::Loop& loop_;
  ByteQuota& bodies_;
  FairQuota quota_{kRenderJobsMax};
  Jobs queued_;
  std::map<std::string, std::deque<Jobs::iterator>> by_client_;
  std::string last_client_;
  Jobs::node_type running_;
  AgentViewPtr running_view_, newest_view_;
  std::unique_ptr<net::BlockingWorker> worker_;
};

}  // namespace mesh::agent
