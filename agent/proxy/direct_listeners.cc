// The part of Worker that opens direct ports and the listeners of exposed paths on the host.
#include <algorithm>

#include "agent/proxy/worker.h"
#include "base/telemetry/log.h"

namespace mesh::proxy {
namespace {

// The kernel would not reject an overlap, because the workers' listeners use SO_REUSEPORT.
class TakenAddresses {
 public:
  void add(const net::Endpoint& endpoint) {
    if (!endpoint.is_unix()) by_port_[endpoint.address().port].push_back(endpoint.address().ip);
  }
  [[nodiscard]] bool overlap(const net::Address& wanted) const {
    const auto found = by_port_.find(wanted.port);
    return found != by_port_.end() && std::ranges::any_of(found->second, [&](const net::IpAddress& ip) {
             return ip == wanted.ip || ip.is_any() || wanted.ip.is_any();
           });
  }

 private:
  std::map<std::uint16_t, std::vector<net::IpAddress>> by_port_;
};

}  // namespace

// API clients can request these listeners, so they yield to all others, and a new one yields to an open one.
void Worker::add_direct_binds(std::map<net::Endpoint, Bind>& wanted) {
  const DirectListenerStates logged = std::exchange(direct_conflicts_, {});
  TakenAddresses taken;
  for (const net::Endpoint& own : own_listeners()) taken.add(own);
  for (const auto& [at, bind] : wanted) taken.add(at);
  std::vector<const ServiceBind*> direct;
  for (const ServiceBind& bind : *snapshot_->binds)
    if (!bind.instance.empty()) direct.push_back(&bind);
  std::stable_partition(direct.begin(), direct.end(), [this](const ServiceBind* bind) {
    const auto old = binds_.find(bind->at);
    return old != binds_.end() && old->second.what == *bind;
  });
  for (const ServiceBind* bind : direct) {
    if (taken.overlap(bind->at.address())) {
      direct_conflicts_[bind->instance] = bind->at.to_string() + " is used by another listener of this agent";
      if (options_.makes_binds && !logged.contains(bind->instance))
        LOG_WARN("cannot open service listener: this agent already uses its address",
                 {"service", bind->instance}, {"address", bind->at.to_string()},
                 {"try", "choose another port"});
      continue;
    }
    taken.add(bind->at);
    const auto old = binds_.find(bind->at);
    if (old != binds_.end() && old->second.what.is_public())
      wanted.insert(binds_.extract(old)).position->second.what = *bind;
    else
      wanted.emplace(bind->at, Bind{*bind, nullptr});
  }
}

void Worker::watch_direct_listeners(std::function<void(const DirectListenerStates&)> on_change) {
  on_direct_states_ = std::move(on_change);
  if (!direct_states_.empty()) on_direct_states_(direct_states_);
}

void Worker::report_direct_listeners() {
  DirectListenerStates states = direct_conflicts_;
  for (const auto& [at, bind] : binds_) {
    if (bind.what.instance.empty()) continue;
    std::string& failure = states[bind.what.instance];
    if (bind.listener == nullptr) failure = bind.failure;
  }
  if (states == direct_states_) return;
  direct_states_ = std::move(states);
  if (on_direct_states_) on_direct_states_(direct_states_);
}

void Proxy::watch_direct_listeners(net::LoopRef where,
                                   std::function<void(DirectListenerStates)> on_change) const {
  post(workers_.front(), [loop = std::move(where), report = std::move(on_change)](Worker& worker) {
    worker.watch_direct_listeners([loop, report](const DirectListenerStates& states) {
      (void)loop.post([report, states] { report(states); });
    });
  });
}

}  // namespace mesh::proxy
