#include "agent/proxy_config/outside_names.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "base/telemetry/log.h"
#include "net/host/own_address.h"
#include "net/loop/loop.h"
#include "net/mesh_range.h"

namespace mesh::agent {

struct OutsideNames::Name {
  Name(net::Loop& loop, UniqueFunction<void()> on_due) : due(loop, std::move(on_due)) {}
  net::Timer due;
  std::unique_ptr<net::Resolve> question{};
  bool answered = false;
  bool told = false;  // that there was no good answer
};

OutsideNames::OutsideNames(net::Loop& loop, MetricRegistry& metrics, UniqueFunction<void()> on_change, UniqueFunction<void(HostNames)> on_host_names)
    : loop_(loop),
      on_change_(std::move(on_change)),
      unknown_(metrics.gauge({.name = "meshd_proxy_names_unknown",
                              .help = "Unresolved host names of external services."})),
      began_(loop.now()),
      report_(loop, [this, report = std::move(on_host_names)]() mutable {
        if (report) report(host_names_);
      }) {}

OutsideNames::~OutsideNames() = default;

void OutsideNames::update(const LocalState& local) {
  if (std::exchange(revision_, local.definition_revision()) == local.definition_revision()) return;
  std::set<std::string> wanted;
  for (const auto& [id, service] : local.services())
    for (const std::string& address : {service.instance.address, service.sidecar_target.value_or(model::ServiceAddress{}).address})
      if (!service.instance.ports.empty() && !dial_ip(address)) wanted.insert(address);
  node_address_ = local.node().address;
  for (const auto& [host, name] : names_)
    if (!wanted.contains(host) && host_names_.erase(host)) report_.start_after(Duration{});
  std::erase_if(names_, [&](const auto& known) { return !wanted.contains(known.first); });
  for (const std::string& host : wanted) {
    auto& name = names_[host];
    if (name != nullptr) continue;
    name = std::make_unique<Name>(loop_, [this, host, &name] { look(host, *name); });
    look(host, *name);
  }
  tell_unknown();
}

bool OutsideNames::loading() const {
  const bool waits = std::any_of(names_.begin(), names_.end(), [](const auto& name) { return !name.second->answered; });
  return waits && loop_.now() - began_ < kNameFirstWait;
}

void OutsideNames::look(const std::string& host, Name& name) {
  name.question = std::make_unique<net::Resolve>(loop_, host, loop_.now() + kNameTimeMax,
                                                 [this, host, &name](Result<std::vector<net::IpAddress>> result) { found(host, name, std::move(result)); });
}

void OutsideNames::found(const std::string& host, Name& name, Result<std::vector<net::IpAddress>> result) {
  if (result.ok()) {
    std::erase_if(*result, [](const net::IpAddress& ip) { return net::is_mesh_address(ip); });  // it would be called for ever
    if (result->empty()) result = error(Code::NotFound, "{} is in the mesh's own DNS domain", host);
    else if (result->size() > kNameAddressesMax) result->resize(kNameAddressesMax);
  }
  const auto known = addresses_->find(host);
  if (const bool told = std::exchange(name.told, !result.ok()); !result.ok() && !told)
    LOG_WARN("cannot resolve the address of an external service", {"host", host}, {"why", result.error()},
             {"meanwhile", known == addresses_->end() ? "the service is unreachable" : "using the last known address"});
  name.due.start_after(result.ok() || known != addresses_->end() ? kNameInterval : kNameRetry);
  const bool first = !std::exchange(name.answered, true);
  if (!result.ok()) return first ? on_change_() : void();
  note_host_name(host, *result);
  // Many resolvers turn their list at each question: that is no change.
  if (known != addresses_->end() && std::is_permutation(known->second.begin(), known->second.end(), result->begin(), result->end())) return;
  NamedAddresses next = *addresses_;
  next[host] = std::move(*result);
  std::erase_if(next, [this](const auto& one) { return !names_.contains(one.first); });
  addresses_ = std::make_shared<const NamedAddresses>(std::move(next));
  tell_unknown();
  on_change_();
}

// Prefers the node's address, then IPv4, whatever the resolver's order.
void OutsideNames::note_host_name(const std::string& host, const std::vector<net::IpAddress>& addresses) {
  const auto rank = [this](const net::IpAddress& ip) { return std::tuple(ip.to_string() != node_address_, ip.is_v6(), ip); };
  std::optional<net::IpAddress> best;
  for (const net::IpAddress& ip : addresses)
    if ((!best || rank(ip) < rank(*best)) && net::is_own_address(ip)) best = ip;
  const std::string own = best ? best->to_string() : std::string();
  if (const std::string* known = host_names_.find(host); known != nullptr && *known == own) return;
  host_names_.set(host, own);
  report_.start_after(Duration{});
}

void OutsideNames::tell_unknown() {
  const auto unknown = std::count_if(names_.begin(), names_.end(), [this](const auto& name) { return !addresses_->contains(name.first); });
  unknown_.set(static_cast<double>(unknown));
}

}  // namespace mesh::agent
