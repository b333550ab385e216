// Attempts: the instances that are asked for one connection or request, one after the other: those of the service, or of the targets
// that its routes give it, of the next target once all of one were tried. Worker loop only.
//
// A call leaves a silent instance only for another one. If that fails too, it returns to wait for the silent one. If no target has a usable
// instance, those on hosts that gossip reports as failed are the last resort.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "agent/proxy/balancing/candidates.h"
#include "agent/proxy/end_report.h"
#include "model/routing/route_chain.h"

namespace mesh::proxy {

class EndpointSelector;

// An earlier choice that the first attempt repeats if it selects among the same candidates.
struct Affinity {
  const Candidates* among = nullptr;
  std::uint32_t id = 0;
};

// What was asked for. The targets outlive the attempts; none: the service itself.
struct Asked {
  const ServiceName& service;  // to which the connection is admitted
  const std::string& port;
  std::span<const model::RouteTarget> targets{};
  std::optional<std::uint64_t> sticky{};  // see Candidates::choose
  const CallerName* caller = nullptr;     // with upstream
  const model::UpstreamSettings* upstream = nullptr;  // what it says of the service; null: nothing
  std::span<const Affinity> affinities{};
  model::InstanceHash pinned = model::kAnyInstance;    // only this instance may be chosen; REQUIRES no targets
  model::InstanceHash preferred = model::kAnyInstance;  // gets the first attempt if it is usable
  bool udp = false;  // `port` is one of ServiceEndpoints::udp_ports
};

class Attempts {
 public:
  // Chooses another instance. False: everybody who can be asked has been; nobody() says why.
  [[nodiscard]] bool next(EndpointSelector& selector, const Asked& asked, MonoTime now);
  // The one that was chosen is not chosen again. reached: it can be had, so the next target does not stand in for this one.
  void exclude(bool reached = false);
  // Instead of exclude(), for an instance that did not respond in time. It is chosen again once no other is left.
  void postpone();
  // Instead of exclude(), if only its connection was at fault: it may be chosen again.
  void keep() {
    if (returned_) postponed_id_ = chosen_.id;
  }
  void start_over();
  // For a try of the same request at the same time, at another instance of the target. REQUIRES that one was chosen. Once next() has
  // chosen the other one, set_reached() says whether this one can be had.
  [[nodiscard]] Attempts beside() const;
  void set_reached(bool reached) { reached_ = reached; }
  // What was chosen there is not chosen here again.
  void exclude_too(const Attempts& other) { tried_.push_back(other.chosen_.id); }

  [[nodiscard]] std::size_t failed() const { return tried_.size(); }
  // attempts_max: of each target.
  [[nodiscard]] bool may_go_on(std::size_t attempts_max) const { return failed() - tried_before_ < attempts_max || (more_ && !reached_) || postponed_id_ != 0; }
  // Whether a healthy instance would follow the chosen one. If not, the call should wait for this one.
  [[nodiscard]] bool has_other(EndpointSelector& selector, const Asked& asked, MonoTime now) const;
  // The chosen instance had been postponed.
  [[nodiscard]] bool has_returned() const { return returned_; }
  [[nodiscard]] EndReport nobody() const;
  // next() stopped at service(), which is not loaded. Another call continues with that target.
  [[nodiscard]] bool needs_load() const { return needs_load_; }

  // These REQUIRE that next() has chosen one.
  [[nodiscard]] const MeshEndpoint& endpoint() const { return *chosen_.endpoint; }
  [[nodiscard]] Candidates& candidates() const { return *candidates_; }
  [[nodiscard]] Candidate& chosen() { return chosen_; }
  [[nodiscard]] bool relies_on_checks() const { return endpoint().checked && !endpoint().by_panic && !pinned_; }

  [[nodiscard]] bool has_chosen() const { return chosen_.endpoint != nullptr; }
  // Its target is not the first one.
  [[nodiscard]] bool stands_in() const { return has_chosen() && at_ != 0; }
  // Of the instance; `asked` if no route says otherwise.
  [[nodiscard]] const ServiceName& service(const ServiceName& asked) const { return target_ == nullptr ? asked : target_service_; }
  [[nodiscard]] std::string_view subset() const { return target_ == nullptr ? std::string_view() : std::string_view(target_->subset); }
  [[nodiscard]] const std::string& port() const { return port_; }

 private:
  [[nodiscard]] bool next_usable(EndpointSelector& selector, const Asked& asked, MonoTime now);
  [[nodiscard]] bool next_last_resort(EndpointSelector& selector, const Asked& asked, MonoTime now);
  [[nodiscard]] bool lacks_link(const EndpointSelector& selector, const Asked& asked);
  // An ejected instance gets an attempt, but the call waits for one that is not.
  [[nodiscard]] bool prefers_postponed() const { return postponed_id_ != 0 && !postponed_ejected_ && chosen_.use.ejected(); }
  void find_candidates(EndpointSelector& selector, const Asked& asked, MonoTime now);

  std::size_t at_ = 0;                         // of the targets
  const model::RouteTarget* target_ = nullptr;
  ServiceName target_service_;
  std::string port_;
  Candidates* candidates_ = nullptr;           // the selector's
  Candidate chosen_;
  std::vector<std::uint32_t> tried_;
  std::size_t tried_before_ = 0;               // of other targets
  std::uint32_t postponed_at_ = 0;             // of the targets
  std::uint32_t postponed_id_ = 0;             // 0: none
  std::uint8_t last_resorts_ = 0;              // chosen so far
  bool is_last_resort_ = false;
  bool returned_ = false;
  bool postponed_ejected_ = false;
  bool more_ = false;                          // targets behind this one
  bool reached_ = false;                       // an instance of this one
  bool needs_load_ = false;
  bool unknown_site_ = false;
  bool pinned_ = false;
  std::shared_ptr<const std::string> closed_to_person_;  // why instances were omitted; null if none was
};

}  // namespace mesh::proxy
