// Which instance of a service is tried for a connection. A core: time and random numbers are arguments. One thread.
//
// The connection goes to the instance whose turn it is, by weight, unless another one, drawn at random, is clearly less
// loaded: the power of two choices (Mitzenmacher, IEEE TPDS 12(10), 2001). Load is the peak-sensitive moving average of the
// time that the instance takes to answer a request, times its calls in flight, as Finagle's PeakEwma has it
// (tower-rs/tower: tower/src/load/peak_ewma.rs), divided by the share of requests with which it succeeds: who fails at once is not fast.
// One that asks to be left alone for a while (Retry-After) counts as many times as loaded until then.
//
// - Time on the network and in connection setup is not load, unless the instance has stopped responding.
// - Speed is no proof of health. Each turn of its own entitles an instance to a bounded part of another one's, and to none while it returns
//   far more error statuses. The bound does not protect an instance that is in trouble: stalled, much slower than it was, or failing.
// - The policies round_robin and random ignore load and error statuses; least_request compares only the calls in flight.
// - An instance that does not connect, or that fails with five HTTP requests in a row while others do not, is ejected: it gets no connection
//   until its time is over. Then one connection tries it; if that fails it is ejected for twice as long. At most half of the instances
//   (rounded up) are ejected, and never all. The same becomes of one that does clearly worse than the others (outliers.h).
// - One that appears, is healthy again or comes back from an ejection takes its full share only after a while (slow start).
// - Instances of the own zone come first. Those of others take over what the own zone lacks: it has all connections while
//   at least 5 in 7 of its instances can be had, as with Envoy's priorities (overprovisioning factor 1.4).
// - Where requests stick to an instance, the highest random weight decides (Thaler and Ravishankar, IEEE/ACM ToN 6(1), 1998), at the
//   cost of a look at each; zones, ejections and weights count as above. Such a request is a trial only for its own instance.
// - After a failure the least loaded instance that was not tried yet follows; ejected ones come last.
//
// Glossary: usable = healthy, with a weight; member = usable and not ejected. Cost of a choice: no allocation, no look at
// more than two instances. A change of the list, an ejection or a return costs a walk over all of them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "agent/proxy/limits/proxy_limits.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "base/rng.h"
#include "base/time.h"

namespace mesh::proxy {

// The options as the caller wants them.
[[nodiscard]] CandidateOptions options_with(CandidateOptions options, const model::PassiveHealthCheck& wanted);

// What a worker knows of an instance. Only Candidates looks inside.
// How long other instances are preferred to one that has reached its connection limit.
inline constexpr Duration kFullInstanceRest = seconds(1);

struct InstanceState;

// A connection that an instance has, or is being asked for: it counts as open there until this is destroyed.
class InstanceUse {
 public:
  InstanceUse() = default;
  explicit InstanceUse(std::shared_ptr<InstanceState> state);
  InstanceUse(InstanceUse&& other) noexcept = default;
  InstanceUse& operator=(InstanceUse&& other) noexcept;
  ~InstanceUse();

  [[nodiscard]] bool ejected() const;

 private:
  friend class Candidates;
  void stop_waiting() const;
  void leave();

  std::shared_ptr<InstanceState> state_;
  mutable bool waits_ = true;  // for the connection or the response
};

struct Candidate {
  std::shared_ptr<const MeshEndpoint> endpoint;  // null: none is left
  std::uint32_t id = 0;                          // of the instance, while it is in the list
  InstanceUse use;
};

using EndpointList = std::shared_ptr<const std::vector<MeshEndpoint>>;

// The instances behind one port of a service.
class Candidates {
 public:
  explicit Candidates(const CandidateOptions& options) : options_(options) {}

  // The list from now on; nothing happens if it is the one in force. What is known of an instance that stays is kept.
  void take(EndpointList list, MonoTime now);
  [[nodiscard]] bool has_list(const std::vector<MeshEndpoint>& list) const { return list_.get() == &list; }
  void set_options(const CandidateOptions& options) { options_ = options; }
  void set_policy(model::Balancer policy) { policy_ = policy; }
  [[nodiscard]] std::size_t usable() const { return usable_; }

  // tried: ids of the instances that this connection has tried, which are not chosen again. sticky: of equal numbers comes the same
  // instance, on every host, and a change of the list moves no more of them than it must.
  [[nodiscard]] Candidate choose(std::span<const std::uint32_t> tried, MonoTime now, Rng& rng, std::optional<std::uint64_t> sticky = std::nullopt);
  // The instance with this id, if it is still healthy or, with or_silent, only its host is not.
  [[nodiscard]] Candidate choose_again(std::uint32_t id, MonoTime now, bool or_silent = false);
  // Usable instances, then those on silent hosts, the most recently heard first. Omits the first `skip`, and those that take() has
  // known as silent for silence_timeout.
  [[nodiscard]] Candidate choose_last_resort(std::size_t skip, MonoTime now, Duration silence_timeout);
  // Whether a usable instance is neither `own` nor in `tried`.
  [[nodiscard]] bool has_other(std::uint32_t own, std::span<const std::uint32_t> tried) const;
  // The given instance, whatever its health, weight and ejection. None if it is not listed or was tried.
  [[nodiscard]] Candidate choose_pinned(model::InstanceHash instance, std::span<const std::uint32_t> tried, MonoTime now);

  // How an attempt went, and how long the instance took for it. True: it is ejected for that; it comes back from an ejection.
  bool failed(const InstanceUse& use, Duration took, MonoTime now);
  bool connected(const InstanceUse& use, Duration took, MonoTime now);
  // The same of a request, which it had; took: until its answer began. Of an ejected instance only the one that tries it counts.
  bool failed_request(const InstanceUse& use, Duration took, MonoTime now);
  // travel: the part of `took` that the request and its response spent on the network.
  bool answered(const InstanceUse& use, Duration took, MonoTime now, Duration travel = {});
  // The response has an error status that is no reason for an ejection, such as 404.
  static void returned_error(const InstanceUse& use);
  // It had a request for so long and did not answer yet: that is load, and no failure, since callers decide how long they wait.
  static void waited(const InstanceUse& use, Duration took, MonoTime now);
  // It has asked for no requests until then. It gets some if the others are much more loaded.
  static void rest(const InstanceUse& use, MonoTime until);

  // Instances that were ejected because they do worse than the others. After each request; there is one comparison in an interval.
  struct Ejected {
    std::string instance_id;
    std::string why;  // for people
  };
  [[nodiscard]] std::vector<Ejected> compare(MonoTime now);

 private:
  struct Member {
    std::uint32_t at = 0;           // position in the list
    std::uint64_t weights_end = 0;  // sum of the weights up to and with this one
  };
  struct Zone {
    std::vector<Member> members;
    bool equal = true;  // all weights are the same
    [[nodiscard]] std::uint64_t weights() const { return members.empty() ? 0 : members.back().weights_end; }
  };

  [[nodiscard]] std::vector<std::shared_ptr<InstanceState>> states_for(const EndpointList& list);
  void regroup();
  void add_member(Zone& zone, std::uint32_t at);
  [[nodiscard]] Candidate give(std::uint32_t at, MonoTime now);
  [[nodiscard]] std::size_t due_for_a_try(MonoTime now, std::optional<std::uint64_t> sticky);
  [[nodiscard]] std::uint32_t better_of_two(const Zone& zone, MonoTime now, Rng& rng);
  [[nodiscard]] bool yields_turn(const InstanceState& own, InstanceState& other, MonoTime now, Rng& rng) const;
  bool responded(const InstanceUse& use, Duration took, Duration travel, MonoTime now);
  [[nodiscard]] std::size_t home_of(std::uint64_t sticky) const;
  [[nodiscard]] std::size_t stickiest(std::span<const std::uint32_t> tried, std::uint64_t sticky) const;
  [[nodiscard]] std::size_t next_untried(std::span<const std::uint32_t> tried, MonoTime now) const;
  [[nodiscard]] bool may_eject() const;
  [[nodiscard]] bool most_fail(const InstanceState& but) const;
  bool eject(InstanceState& state, MonoTime now);

  CandidateOptions options_;
  model::Balancer policy_ = model::Balancer::Default;
  EndpointList list_;
  std::vector<std::shared_ptr<InstanceState>> states_;  // as in list_
  std::size_t usable_ = 0;
  Zone own_;
  Zone others_;
  std::uint32_t own_ppm_ = 0;  // share of the connections that stay in the own zone
  std::uint64_t turn_ = 0;
  std::uint32_t next_id_ = 1;
  MonoTime next_try_ = kNever;  // of an ejected instance
  MonoTime compare_at_{};
  std::uint64_t ejections_due_ = 0;  // carried out or not
};

}  // namespace mesh::proxy
