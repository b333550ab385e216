#include "agent/proxy/balancing/attempts.h"

#include <algorithm>
#include <utility>

#include "agent/proxy/balancing/selector.h"

namespace mesh::proxy {

bool Attempts::next(EndpointSelector& selector, const Asked& asked, MonoTime now) {
  chosen_ = {};
  needs_load_ = false;
  pinned_ = asked.pinned != model::kAnyInstance;
  if (std::exchange(is_last_resort_, false)) {  // an instance may have become healthy
    at_ = 0;
    tried_before_ = tried_.size();
  }
  if (!returned_ && next_usable(selector, asked, now)) return true;
  if (needs_load_) return false;
  if (postponed_id_ == 0) return !pinned_ && !returned_ && tried_.size() <= last_resorts_ && next_last_resort(selector, asked, now);
  at_ = postponed_at_;
  returned_ = true;
  find_candidates(selector, asked, now);
  const std::uint32_t id = std::exchange(postponed_id_, 0);
  if (candidates_ != nullptr) chosen_ = pinned_ ? candidates_->choose_pinned(asked.pinned, {}, now) : candidates_->choose_again(id, now, /*or_silent=*/true);
  return has_chosen();
}

bool Attempts::next_usable(EndpointSelector& selector, const Asked& asked, MonoTime now) {
  const std::size_t count = std::max<std::size_t>(asked.targets.size(), 1);
  for (bool used_up = failed() - tried_before_ >= selector.attempts_max(); at_ < count; ++at_, tried_before_ = tried_.size(), used_up = false) {
    more_ = at_ + 1 < count;
    if (used_up) continue;
    find_candidates(selector, asked, now);
    if (lacks_link(selector, asked)) continue;
    for (const Affinity& earlier : asked.affinities)
      if (earlier.among == candidates_ && tried_.empty() && !has_chosen()) chosen_ = candidates_->choose_again(earlier.id, now);
    if (candidates_ != nullptr && asked.preferred != model::kAnyInstance) {
      Candidate preferred = candidates_->choose_pinned(asked.preferred, tried_, now);
      if (preferred.endpoint != nullptr && preferred.endpoint->usable() && !preferred.use.ejected()) chosen_ = std::move(preferred);
    }
    if (candidates_ != nullptr && pinned_) chosen_ = candidates_->choose_pinned(asked.pinned, tried_, now);
    else if (candidates_ != nullptr && !has_chosen()) chosen_ = candidates_->choose(std::span(tried_).subspan(tried_before_), now, selector.rng(), asked.sticky);
    if (has_chosen()) return true;
    needs_load_ = !is_loaded(selector.snapshot(), service(asked.service));
    if (reached_ || needs_load_) return false;
  }
  return false;
}

// The last target is tried even without a link, because the catalog may be out of date.
bool Attempts::lacks_link(const EndpointSelector& selector, const Asked& asked) {
  const ServiceName& name = service(asked.service);
  if (!name.is_remote()) return false;
  const RemoteSite* site = selector.snapshot().sites->of(name);
  unknown_site_ = site == nullptr;
  return unknown_site_ || (!site->reachable && more_ && !reached_);
}

bool Attempts::next_last_resort(EndpointSelector& selector, const Asked& asked, MonoTime now) {
  if (failed() >= selector.attempts_max()) return false;
  more_ = false;
  for (at_ = 0; at_ < std::max<std::size_t>(asked.targets.size(), 1); ++at_) {
    find_candidates(selector, asked, now);
    if (!lacks_link(selector, asked) && candidates_ != nullptr) chosen_ = candidates_->choose_last_resort(failed(), now, selector.silence_timeout());
    if (!has_chosen()) continue;
    last_resorts_ = static_cast<std::uint8_t>(failed() + 1);
    return is_last_resort_ = true;
  }
  return false;
}

bool Attempts::has_other(EndpointSelector& selector, const Asked& asked, MonoTime now) const {
  if (pinned_ || returned_) return false;
  if (prefers_postponed()) return true;
  Attempts probe;  // also applies the current snapshot to the candidates
  const std::size_t count = std::max<std::size_t>(asked.targets.size(), 1);
  for (probe.at_ = is_last_resort_ ? 0 : at_; probe.at_ < count; ++probe.at_) {
    const bool own = probe.at_ == at_;
    if (!own && reached_) return false;
    if (own && !is_last_resort_ && failed() - tried_before_ + 1 >= selector.attempts_max()) continue;
    probe.more_ = probe.at_ + 1 < count;
    probe.find_candidates(selector, asked, now);
    if (probe.lacks_link(selector, asked)) continue;
    if (!is_loaded(selector.snapshot(), probe.service(asked.service))) return true;
    const auto tried = own && !is_last_resort_ ? std::span(tried_).subspan(tried_before_) : std::span<const std::uint32_t>();
    if (probe.candidates_ != nullptr && probe.candidates_->has_other(own ? chosen_.id : 0, tried)) return true;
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
  if (candidates_ == nullptr && service(asked.service) != asked.service && port_ != kAnyPort) {
    port_.clear();  // another service names its ports otherwise: its main one
    candidates_ = selector.candidates(asked, pool, port_, now);
  }
  if (asked.caller == nullptr || !asked.caller->is_person() || closed_to_person_) return;
  if (std::string why = selector.why_closed_to_people(service(asked.service), pool, port_); !why.empty())
    closed_to_person_ = std::make_shared<const std::string>(std::move(why));
}

void Attempts::exclude(bool reached) {
  tried_.push_back(chosen_.id);
  reached_ = reached_ || reached;
}

void Attempts::postpone() {
  if (!prefers_postponed()) {
    postponed_at_ = static_cast<std::uint32_t>(at_);
    postponed_id_ = chosen_.id;
    postponed_ejected_ = chosen_.use.ejected();
  }
  exclude();
}

void Attempts::start_over() {
  at_ = tried_before_ = postponed_id_ = last_resorts_ = 0;
  reached_ = returned_ = is_last_resort_ = false;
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

EndReport Attempts::nobody() const {
  if (needs_load_) return {model::ReasonCode::ServiceNotLoaded, "the service's instances are not loaded", {}};
  if (closed_to_person_) return {model::ReasonCode::NoHealthyInstance, *closed_to_person_, {}};
  const std::string_view why = unknown_site_            ? "no such peer"
                               : pinned_                ? "the instance that was dialed is no longer registered"
                               : candidates_ == nullptr ? "no instance is registered with this port"
                                                        : "no instance is healthy";
  return {model::ReasonCode::NoHealthyInstance, target_ == nullptr ? std::string(why) : fmt::format("{}: {}", target_->text(), why), {}};
}

}  // namespace mesh::proxy
