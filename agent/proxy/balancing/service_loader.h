// Reports the services in use to the agent, and lets connections and requests wait for those that a partial
// catalog has not loaded, or for the first certificate of a local service. One per loop.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_set>

#include "agent/proxy/end_report.h"
#include "agent/proxy/limits/budgets.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "base/function.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

inline constexpr std::size_t kServiceWaitersMax = 2'048;  // per worker
inline constexpr Duration kUseReportInterval = minutes(5);
inline constexpr Duration kCertificateWaitMax = seconds(3);
inline constexpr Duration kRegexWaitMax = seconds(30);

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
  // Whether a call from or to this service should wait for its certificate. Only calls within
  // kCertificateWaitMax of the first one do, so a service that is denied a certificate fails promptly
  // afterwards.
  [[nodiscard]] bool expects_certificate(const std::string& service, MonoTime now);

 private:
  friend class ServiceWait;

  const ProxySnapshotPtr& snapshot_;
  std::unordered_set<std::string> reported_;
  std::list<ServiceWait*> waiters_;
  Places slots_;                                           // by service
  std::map<std::string, MonoTime> certificate_deadlines_;  // of local services without a certificate
};

// Destroying it cancels the wait. It must not outlive the loader.
class ServiceWait {
 public:
  // Called once, from the loop, and may destroy the wait.
  using OnDone = UniqueFunction<void(std::optional<EndReport> failure)>;

  enum class For : std::uint8_t { Instances, Certificate, Regexes, Condition };

  // REQUIRES at least one service. A wait for a certificate follows ServiceLoader::expects_certificate().
  // A wait for instances lasts until the servers have been silent for `silence_timeout`, if that is later.
  ServiceWait(net::Loop& loop, ServiceLoader& loader, std::set<std::string> services, OnDone on_done,
              For what = For::Instances, Duration silence_timeout = {});
  // Waits up to `timeout` for a snapshot that meets the condition, which concerns this service.
  ServiceWait(net::Loop& loop, ServiceLoader& loader, const std::string& service,
              std::function<bool(const ProxySnapshot&)> condition, Duration timeout, OnDone on_done);
  ~ServiceWait();
  ServiceWait(const ServiceWait&) = delete;
  ServiceWait& operator=(const ServiceWait&) = delete;

 private:
  friend class ServiceLoader;
  [[nodiscard]] const std::string* first_missing() const;
  [[nodiscard]] Duration time_to_wait(MonoTime now, Duration silence_timeout) const;
  [[nodiscard]] bool enlist();
  void finish();

  ServiceLoader& loader_;
  std::set<std::string> services_;
  OnDone on_done_;
  For what_;
  std::function<bool(const ProxySnapshot&)> condition_;
  std::optional<std::list<ServiceWait*>::iterator> position_;  // none if there were too many waiters
  net::Timer timer_;
};

}  // namespace mesh::proxy
