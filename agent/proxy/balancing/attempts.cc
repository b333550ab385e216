#include "agent/proxy/balancing/attempts.h"

#include <algorithm>

#include "agent/proxy/balancing/selector.h"

namespace mesh::proxy {

bool Attempts::next(EndpointSelector& selector, const Asked& asked, MonoTime now) {
  chosen_ = {};
  needs_load_ = false;
  pinned_ = asked.pinned != model::kAnyInstance;
  const std::size_t count = std::max<std::size_t>(asked.targets.size(), 1);
  for (bool used_up = failed() - tried_before_ >= selector.attempts_max(); at_ < count; ++at_, tried_before_ = tried_.size(), used_up = false) {
    more_ = at_ + 1 < count;
    if (used_up) continue;
    find_candidates(selector, asked, now);
    if (const ServiceName& name = service(asked.service); name.is_remote()) {
      const RemoteSite* site = selector.snapshot().sites->of(name);
      unknown_site_ = site == nullptr;
      // The last target is tried even without a link, because the catalog may be out of date.
      if (unknown_site_ || (!site->reachable && more_ && !reached_)) continue;
    }
    for (const Affinity& earlier : asked.affinities)
      if (earlier.among == candidates_ && tried_.empty() && !has_chosen()) chosen_ = candidates_->choose_again(earlier.id);
    if (candidates_ != nullptr && pinned_) chosen_ = candidates_->choose_pinned(asked.pinned, tried_);
    else if (candidates_ != nullptr && !has_chosen()) chosen_ = candidates_->choose(std::span(tried_).subspan(tried_before_), now, selector.rng(), asked.sticky);
    if (has_chosen()) return true;
    needs_load_ = !is_loaded(selector.snapshot(), service(asked.service));
    if (reached_ || needs_load_) return false;
  }
  return false;
}

void Attempts::find_candidates(EndpointSelector& selector, const Asked& asked, MonoTime now) {
  target_ = asked.targets.empty() ? nullptr : &asked.targets[at_];
  if (target_ != nullptr) target_service_ = ServiceName(target_->key());
  unknown_site_ = false;
  const std::string subset = target_ == nullptr || target_->subset.empty() ? std::string() : target_->text();
  const std::string& pool = subset.empty() ? service(asked.service).text() : subset;
  port_ = asked.port;
  candidates_ = selector.candidates(asked, pool, port_, now);
  if (candidates_ != nullptr || service(asked.service) == asked.service) return;
  port_.clear();  // another service names its ports otherwise: its main one
  candidates_ = selector.candidates(asked, pool, port_, now);
}

void Attempts::exclude(bool reached) {
  tried_.push_back(chosen_.id);
  reached_ = reached_ || reached;
}

void Attempts::start_over() {
  at_ = tried_before_ = 0;
  reached_ = false;
  tried_.clear();
}

Attempts Attempts::beside() const {
  Attempts out;
  out.at_ = at_;
  out.tried_ = tried_;
  out.tried_before_ = tried_before_;
  out.tried_.push_back(chosen_.id);
  out.reached_ = true;  // no next target
  return out;
}

bool Attempts::is_last(std::size_t attempts_max) const {
  const std::size_t here = failed() - tried_before_ + 1;
  return !more_ && (pinned_ || here >= attempts_max || here >= candidates_->usable());
}

EndReport Attempts::nobody() const {
  if (needs_load_) return {model::ReasonCode::ServiceNotLoaded, "the service's instances are not loaded", {}};
  const std::string_view why = unknown_site_            ? "no such peer"
                               : pinned_                ? "the instance that was dialed is no longer registered"
                               : candidates_ == nullptr ? "no instance is registered with this port"
                                                        : "no instance is healthy";
  return {model::ReasonCode::NoHealthyInstance, target_ == nullptr ? std::string(why) : fmt::format("{}: {}", target_->text(), why), {}};
}

}  // namespace mesh::proxy
