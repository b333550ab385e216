// Reports the services in use to the agent, and lets connections and requests wait for those that a partial
// catalog has not loaded. One per loop.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_set>

#include "agent/proxy/end_report.h"
#include "agent/proxy/limits/budgets.h"
#include "agent/proxy/snapshot.h"
#include "base/function.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

inline constexpr std::size_t kServiceWaitersMax = 2'048;  // per worker
inline constexpr Duration kUseReportInterval = minutes(5);

class ServiceWait;

class ServiceLoader {
 public:
  // `snapshot` is the owner's pointer to the current snapshot, and must outlive this object.
  explicit ServiceLoader(const ProxySnapshotPtr& snapshot) : snapshot_(snapshot) {}

  // Until forget_reported(), a repeated call takes no lock and allocates nothing.
  void report_use(const std::string& service);
  // Services that are being waited for are reported again immediately.
  void forget_reported();
  void on_snapshot();

 private:
  friend class ServiceWait;

  const ProxySnapshotPtr& snapshot_;
  std::unordered_set<std::string> reported_;
  std::list<ServiceWait*> waiters_;
  Places slots_;  // by service
};

// Destroying it cancels the wait. It must not outlive the loader.
class ServiceWait {
 public:
  // Called once, from the loop, and may destroy the wait.
  using OnDone = UniqueFunction<void(std::optional<EndReport> failure)>;

  // REQUIRES at least one service.
  ServiceWait(net::Loop& loop, ServiceLoader& loader, std::set<std::string> services, OnDone on_done);
  ~ServiceWait();
  ServiceWait(const ServiceWait&) = delete;
  ServiceWait& operator=(const ServiceWait&) = delete;

 private:
  friend class ServiceLoader;
  [[nodiscard]] const std::string* first_unloaded() const;
  void finish();

  ServiceLoader& loader_;
  std::set<std::string> services_;
  OnDone on_done_;
  std::optional<std::list<ServiceWait*>::iterator> position_;  // none if there were too many waiters
  net::Timer timer_;
};

}  // namespace mesh::proxy
