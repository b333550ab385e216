// OutsideNames: the addresses of machines without an agent that services of this host name by host name (`address:
// db.example.com`), as the host's own resolver tells them, asked again every kNameInterval.
//
// What was known last stays while the resolver does not answer, or knows the name no more: whether the service answers is the
// business of its checks. Agent loop.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/service.h"
#include "agent/state/local_state.h"
#include "agent/proxy_config/proxy_feed.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "net/socket/resolver.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr Duration kNameInterval = seconds(10);
inline constexpr Duration kNameRetry = seconds(2);      // while nothing is known of a name
inline constexpr Duration kNameTimeMax = seconds(5);    // for one answer
inline constexpr Duration kNameFirstWait = seconds(1);  // for all first answers
inline constexpr std::size_t kNameAddressesMax = 16;    // used of one name

class OutsideNames final : public SnapshotSource {
 public:
  // on_change: after addresses() or loading() has changed; never from inside update(). Likewise on_host_names.
  OutsideNames(net::Loop& loop, MetricRegistry& metrics, UniqueFunction<void()> on_change, UniqueFunction<void(HostNames)> on_host_names = {});
  ~OutsideNames() override;
  OutsideNames(const OutsideNames&) = delete;
  OutsideNames& operator=(const OutsideNames&) = delete;

  // The services may have changed.
  void update(const LocalState& local);
  // Never null.
  [[nodiscard]] const std::shared_ptr<const NamedAddresses>& addresses() const { return addresses_; }
  // Just begun, and a name has not been answered yet.
  [[nodiscard]] bool loading() const override;

  void update(const AgentView& view) override { update(view.local); }
  void contribute(ProxyFeedInput& input, proxy::SourcedParts&) const override { input.names = addresses_; }

 private:
  struct Name;
  void look(const std::string& host, Name& name);
  void found(const std::string& host, Name& name, Result<std::vector<net::IpAddress>> result);
  void note_host_name(const std::string& host, const std::vector<net::IpAddress>& addresses);
  void tell_unknown();

  net::Loop& loop_;
  UniqueFunction<void()> on_change_;
  Gauge unknown_;
  const MonoTime began_;
  std::uint64_t revision_ = ~std::uint64_t{0};
  std::map<std::string, std::unique_ptr<Name>> names_;
  std::shared_ptr<const NamedAddresses> addresses_ = std::make_shared<const NamedAddresses>();
  std::string node_address_;
  HostNames host_names_;
  net::Timer report_;  // of host_names_
};

}  // namespace mesh::agent
