// The part of Worker that reports whether direct ports are open.
#include "agent/proxy/worker.h"

namespace mesh::proxy {

void Worker::watch_direct_listeners(std::function<void(const DirectListenerStates&)> on_change) {
  on_direct_states_ = std::move(on_change);
  if (!direct_states_.empty()) on_direct_states_(direct_states_);
}

void Worker::report_direct_listeners() {
  DirectListenerStates states;
  for (const ServiceBind& bind : *snapshot_->binds)
    if (!bind.instance.empty() && !bind.conflict.empty()) states[bind.instance] = bind.conflict;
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
