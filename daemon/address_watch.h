// Notices when the address that the daemon uses is removed from this host, or when the advertised address
// is added after the start. It also follows advertise_ipv4 and advertise_ipv6. Agent loop.
//
// A new default route alone is ignored: a VPN or a temporary IPv6 address must not move a working node.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/doctor/facts.h"
#include "base/function.h"
#include "model/config/config.h"
#include "net/address.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kAddressPollInterval = seconds(1);
inline constexpr Duration kAddressRetryInterval = seconds(5);

struct AddressChange {
  std::string from{};  // empty if a second address is added
  std::string to{};    // empty if it is withdrawn
  friend bool operator==(const AddressChange&, const AddressChange&) = default;
};

class AddressWatch {
 public:
  using OnChange = UniqueFunction<void(const AddressChange&)>;
  using ReadConfig = UniqueFunction<Result<model::Config>()>;

  // `configured` is `completed` before complete() filled it in. Unless `bind` is a literal address,
  // on_change is called when two consecutive polls find the same replacement, and then repeatedly.
  AddressWatch(net::Loop& loop, const model::Config& configured, const model::Config& completed,
               ReadConfig read_config, OnChange on_change);

  [[nodiscard]] std::optional<agent::LostAddressFact> lost_address() const;

 private:
  void poll();
  [[nodiscard]] std::optional<net::IpAddress> replacement() const;
  [[nodiscard]] std::optional<net::IpAddress> template_replacement() const;
  [[nodiscard]] std::optional<AddressChange> find_change();
  [[nodiscard]] std::optional<AddressChange> second_address_change();
  [[nodiscard]] bool follows_route() const { return !fixed_ && advertised_ != current_; }

  net::IpAddress current_;
  std::optional<AddressChange> candidate_;
  std::optional<net::IpAddress> advertised_;  // if it is configured and local, unlike an address behind NAT
  std::optional<net::IpAddress> awaited_;     // advertised but not bound; its interface may come up late
  std::vector<std::string> servers_;          // see route_servers()
  model::Config::AddressTemplates templates_;
  bool fixed_;  // `bind` is set
  // The values of advertise_ipv4 and advertise_ipv6, by key. Empty for a template without a result.
  std::map<std::string_view, std::string> second_;
  std::vector<net::IpAddress> settled_;  // the host's addresses when the configuration last confirmed second_
  ReadConfig read_config_;
  OnChange on_change_;
  net::Timer timer_;
};

}  // namespace mesh::daemon
