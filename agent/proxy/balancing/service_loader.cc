#include "agent/proxy/balancing/service_loader.h"

#include <algorithm>
#include <utility>

#include "net/loop/loop.h"

namespace mesh::proxy {
namespace {

// A container's listener can reach the snapshot before its instance does.
bool lacks_certificate(const ProxySnapshot& snapshot, const std::string& service) {
  if (snapshot.identities->services.contains(service)) return false;
  const auto is_its_instance = [&service](const auto& entry) { return entry.second.service == service; };
  return std::ranges::any_of(*snapshot.instances, is_its_instance) ||
         std::ranges::count(*snapshot.containers, service, &ServiceBind::owner) != 0;
}

}  // namespace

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
  for (const ServiceWait* waiter : waiters_) {
    if (waiter->what_ != ServiceWait::For::Instances) continue;
    for (const std::string& service : waiter->services_) report_use(service);
  }
}

void ServiceLoader::on_snapshot() {
  for (ServiceWait* waiter : waiters_)
    if (waiter->on_done_ && waiter->first_missing() == nullptr) waiter->timer_.start_after({});
  std::erase_if(certificate_deadlines_,
                [this](const auto& entry) { return !lacks_certificate(*snapshot_, entry.first); });
}

bool ServiceLoader::expects_certificate(const std::string& service, MonoTime now) {
  if (!lacks_certificate(*snapshot_, service)) return false;
  return now < certificate_deadlines_.try_emplace(service, now + kCertificateWaitMax).first->second;
}

ServiceWait::ServiceWait(net::Loop& loop, ServiceLoader& loader, std::set<std::string> services,
                         OnDone on_done, For what, Duration silence_timeout)
    : loader_(loader),
      services_(std::move(services)),
      on_done_(std::move(on_done)),
      what_(what),
      timer_(loop, [this] { finish(); }) {
  if (what_ == For::Instances) {
    for (const std::string& service : services_) {
      loader_.reported_.erase(service);  // the agent may have dropped an earlier report
      loader_.report_use(service);
    }
  }
  timer_.start_after(enlist() ? time_to_wait(loop.now(), silence_timeout) : Duration{});
}

ServiceWait::ServiceWait(net::Loop& loop, ServiceLoader& loader, const std::string& service,
                         std::function<bool(const ProxySnapshot&)> condition, Duration timeout,
                         OnDone on_done)
    : loader_(loader),
      services_({service}),
      on_done_(std::move(on_done)),
      what_(For::Condition),
      condition_(std::move(condition)),
      timer_(loop, [this] { finish(); }) {
  timer_.start_after(enlist() ? timeout : Duration{});
}

// Returns whether there is something to wait for, and room to do so.
bool ServiceWait::enlist() {
  if (loader_.slots_.take(*services_.begin(), kServiceWaitersMax))
    position_ = loader_.waiters_.insert(loader_.waiters_.end(), this);
  return position_ && first_missing() != nullptr;
}

Duration ServiceWait::time_to_wait(MonoTime now, Duration silence_timeout) const {
  const std::string& missing = *first_missing();
  if (what_ != For::Certificate && is_compiling(*loader_.snapshot_, missing)) return kRegexWaitMax;
  const auto& demand = loader_.snapshot_->demand;
  if (what_ == For::Instances && demand != nullptr && demand->connected_until)
    return std::max(demand->timeout, silence_timeout - (now - std::min(now, *demand->connected_until)));
  if (what_ == For::Instances) return demand == nullptr ? Duration{} : demand->timeout;
  const auto deadline = loader_.certificate_deadlines_.find(*services_.begin());
  return deadline == loader_.certificate_deadlines_.end() ? Duration{}
                                                          : std::max(deadline->second - now, Duration{});
}

ServiceWait::~ServiceWait() {
  if (!position_) return;
  loader_.waiters_.erase(*position_);
  loader_.slots_.leave(*services_.begin());
}

const std::string* ServiceWait::first_missing() const {
  const ProxySnapshot& snapshot = *loader_.snapshot_;
  if (what_ == For::Condition) return condition_(snapshot) ? nullptr : &*services_.begin();
  for (const std::string& service : services_)
    if (what_ == For::Instances ? !is_loaded(snapshot, service)
        : what_ == For::Regexes ? is_compiling(snapshot, service)
                                : identity_for(snapshot, CallerName::of_service(service)) == nullptr)
      return &service;
  return nullptr;
}

void ServiceWait::finish() {
  OnDone done = std::exchange(on_done_, nullptr);
  const std::string* service = first_missing();
  if (service == nullptr) return done(std::nullopt);
  if (what_ == For::Certificate)
    return done(
        EndReport{model::ReasonCode::NoIdentity, fmt::format("{} has no certificate yet", *service), {}});
  if (is_compiling(*loader_.snapshot_, *service))
    return done(EndReport{model::ReasonCode::ServiceNotLoaded,
                          fmt::format("the regular expressions of {} are still being compiled", *service),
                          {}});
  const std::string_view cause = position_ ? "no server sent them in time" : "too many clients are waiting";
  done(EndReport{model::ReasonCode::ServiceNotLoaded,
                 fmt::format("the instances of {} are not loaded: {}", *service, cause),
                 {}});
}

}  // namespace mesh::proxy
