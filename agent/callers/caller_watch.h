// CallerWatch: keeps the rules about this host's processes true: looks at each change of the services and every
// kLookInterval while there are services, since programs come and go without telling anybody.
//
// Agent loop; what may block runs on a thread of its own, one look at a time. Says once in the log which processes act as a
// service, or why none can, and again when that changes.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/callers/rule_finder.h"
#include "agent/service.h"
#include "agent/state/local_state.h"
#include "base/function.h"
#include "base/os/fd.h"
#include "base/telemetry/metrics.h"
#include "net/loop/readable.h"
#include "net/loop/work_queue.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr Duration kLookInterval = seconds(2);

// Whether the definition leaves open which loopback address the application listens on.
[[nodiscard]] bool may_listen_on_ipv6_loopback(const LocalService& service);

class CallerWatch final : public SnapshotSource {
 public:
  // on_change: after the rules or accounts have changed.
  CallerWatch(net::Loop& loop, std::unique_ptr<HostView> host, MetricRegistry& metrics, UniqueFunction<void()> on_change);
  CallerWatch(const CallerWatch&) = delete;
  CallerWatch& operator=(const CallerWatch&) = delete;

  // Uses only explicit `process` rules. Call it before update().
  void disable_inference() { infer_ = false; }
  // Accepts a listener on ::1 only if it matches an explicit `process` rule. Call it before update().
  void require_rule_for_ipv6() { ipv6_needs_rule_ = true; }
  // `on_addresses` runs when they have changed. It may call update(). Call this before update().
  void report_addresses(UniqueFunction<void(AddressesByInstance)> on_addresses) { on_addresses_ = std::move(on_addresses); }
  // The services may have changed.
  void update(const LocalState& local, const model::Catalog& catalog = {});
  void update(const AgentView& view) override { update(view.local, view.catalog); }
  void contribute(ProxyFeedInput& input, proxy::SourcedParts& parts) const override;

  // Never null.
  [[nodiscard]] const std::shared_ptr<const proxy::ProcessRules>& rules() const { return rules_; }
  // The first look is under way: on_change follows.
  [[nodiscard]] bool loading() const override { return !looked_ && !services_.empty(); }

  // For `meshctl run`. Errors: NotFound; Unavailable until the first look at the service.
  [[nodiscard]] Result<model::RunOrigin> origin_of(const std::string& service) const;
  // Looks now, or after the look that is in progress.
  void look();

 private:
  void follow_host_addresses();
  void found(FoundRules found);
  void tell(const std::map<std::string, CallerNote>& notes);
  void tell_rules(const proxy::ProcessRules& before) const;

  std::shared_ptr<RuleFinder> finder_;  // used on the worker's thread alone
  UniqueFunction<void()> on_change_;
  UniqueFunction<void(AddressesByInstance)> on_addresses_;
  AddressesByInstance addresses_;  // as reported
  std::uint64_t revision_ = ~std::uint64_t{0};
  model::AclMode acl_mode_ = model::AclMode::Deny;  // see ClosedPorts
  std::vector<ServiceProcess> services_;
  std::shared_ptr<const proxy::ProcessRules> rules_ = std::make_shared<const proxy::ProcessRules>();
  std::map<std::string, CallerNote> notes_;
  std::map<std::string, model::RunOrigin> origins_;
  Accounts accounts_;
  std::set<std::string> account_failures_;  // as logged
  Gauge unknown_;  // services whose processes cannot be told until somebody does something
  bool infer_ = true;
  bool ipv6_needs_rule_ = false;
  bool looked_ = false;
  bool looking_ = false;
  bool again_ = false;
  net::Loop& loop_;
  UniqueFd address_events_;  // netlink; open once a service tracks addresses
  std::unique_ptr<net::Readable> address_watch_;
  net::Timer timer_;
  net::WorkQueue worker_;  // last: its end waits for the look under way
};

}  // namespace mesh::agent
