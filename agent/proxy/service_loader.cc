#include "agent/proxy/service_loader.h"

#include <utility>

namespace mesh::proxy {

void ServiceLoader::report_use(const std::string& service) {
  if (snapshot_->demand == nullptr || reported_.contains(service)) return;
  const bool has_mesh_name =
      snapshot_->endpoints->contains(service) || snapshot_->unloaded->contains(service);
  if (!has_mesh_name) return;
  reported_.insert(service);
  snapshot_->demand->use(service);
}

void ServiceLoader::forget_reported() {
  reported_.clear();
  for (const ServiceWait* waiter : waiters_)
    for (const std::string& service : waiter->services_) report_use(service);
}

void ServiceLoader::on_snapshot() {
  for (ServiceWait* waiter : waiters_)
    if (waiter->on_done_ && waiter->first_unloaded() == nullptr) waiter->timer_.start_after({});
}

ServiceWait::ServiceWait(net::Loop& loop, ServiceLoader& loader, std::set<std::string> services,
                         OnDone on_done)
    : loader_(loader),
      services_(std::move(services)),
      on_done_(std::move(on_done)),
      timer_(loop, [this] { finish(); }) {
  const auto& demand = loader_.snapshot_->demand;
  for (const std::string& service : services_) {
    loader_.reported_.erase(service);  // the agent may have dropped an earlier report
    loader_.report_use(service);
  }
  if (loader_.slots_.take(*services_.begin(), kServiceWaitersMax))
    position_ = loader_.waiters_.insert(loader_.waiters_.end(), this);
  const bool waits = position_ && demand != nullptr && first_unloaded() != nullptr;
  timer_.start_after(waits ? demand->timeout : Duration{});
}

ServiceWait::~ServiceWait() {
  if (!position_) return;
  loader_.waiters_.erase(*position_);
  loader_.slots_.leave(*services_.begin());
}

const std::string* ServiceWait::first_unloaded() const {
  for (const std::string& service : services_)
    if (!is_loaded(*loader_.snapshot_, service)) return &service;
  return nullptr;
}

void ServiceWait::finish() {
  OnDone done = std::exchange(on_done_, nullptr);
  const std::string* service = first_unloaded();
  if (service == nullptr) return done(std::nullopt);
  const std::string_view cause = position_ ? "no server sent them in time" : "too many clients are waiting";
  done(EndReport{model::ReasonCode::ServiceNotLoaded,
                 fmt::format("the instances of {} are not loaded: {}", *service, cause),
                 {}});
}

}  // namespace mesh::proxy
