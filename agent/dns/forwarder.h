// Asks recursors about names that are not ours, and relays what they say.
//
// One question in flight has one socket of its own (a port of the kernel's choice) and a random id; an answer counts
// only if it comes from the recursor asked, with that id and that question (RFC 5452). Recursors are tried in order or, by the
// strategy, in any; with Parallel the others are begun with, too, when the first takes kForwardHedgeTime. Answers are kept (reply_cache.h).
// Each has `attempt_time`; one that answers SERVFAIL or REFUSED is passed over while another is left. For a client that
// came over TCP a truncated answer is asked for again over TCP; a UDP client gets it as it is and comes back itself.
// Under any strategy, a recursor that has timed out gets only a head start of kForwardHedgeTime until it responds again. It keeps its
// position, because it may be the only one that knows the site's names.
//
// Loops: a packet equal to one in flight (but for its id) is not sent again, it waits for the same answer. A question
// that comes back to us over any number of hops so costs a bounded number of packets and ends by the time limit; it is
// then counted and reported as a likely loop. Recursors that are ourselves are refused at the start.
//
// When all slots are taken, a new question evicts the one with the highest product of age and zone load. Local clients share one
// address, so the zone is what tells a flood from other lookups.
//
// Everything belongs to one loop. Limits: the constants below; beyond them ask() says Overloaded.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "agent/dns/message.h"
#include "agent/dns/reply_cache.h"
#include "base/bytes.h"
#include "base/fair_quota.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/rng.h"
#include "base/time.h"
#include "model/config/config.h"
#include "net/address.h"
#include "net/loop/callback_scope.h"
#include "net/loop/timer.h"

namespace mesh::net {
class Loop;
}

namespace mesh::dns {

inline constexpr std::size_t kForwardsInFlightMax = 256;   // different questions
inline constexpr std::size_t kForwardWaitersMax = 64;      // clients that wait for the same one
inline constexpr Duration kForwardTimeMax = seconds(8);    // no further recursor is tried after this
inline constexpr Duration kForwardHedgeTime = milliseconds(100);
inline constexpr Duration kForwardEvictionAge = milliseconds(500);  // a younger question yields only to a much lighter zone
inline constexpr std::size_t kRecursorsMax = 8;            // more are ignored, with a warning

struct ForwarderOptions {
  std::vector<net::Address> recursors;  // REQUIRES at least one
  Duration attempt_time{seconds(2)};
  bool only_this_host = false;          // the server refuses questions of others
  model::RecursorStrategy strategy = model::RecursorStrategy::Sequential;
  std::size_t partial_recursors = 0;    // so many of the first know only some names; their NXDOMAIN is passed over
  bool cache = true;
  std::vector<net::Address> host_resolvers{};  // for containers, if there are no recursors (container_recursion.h)
  std::vector<net::Address> local_resolvers{};  // for the host's queries to 127.128.0.53, if the first one runs on this host
  // The alias of a queue of UDP sockets (net/socket/namespace_sockets.h), from which the partial recursors are queried.
  std::optional<net::IpAddress> socket_queue{};

  friend bool operator==(const ForwarderOptions&, const ForwarderOptions&) = default;
};

class Relay;

class Forwarder {
 public:
  // `seed` is for the Random strategy. The registry, if any, outlives this object.
  Forwarder(net::Loop& loop, ForwarderOptions options, std::uint64_t seed, MetricRegistry* metrics);
  ~Forwarder();  // waiting completions are dropped, not called
  Forwarder(const Forwarder&) = delete;
  Forwarder& operator=(const Forwarder&) = delete;

  // The reply, with the id of `query`; or Timeout, Unavailable, Overloaded. Never from inside ask().
  using OnReply = UniqueFunction<void(Result<Bytes>)>;
  // REQUIRES `query` was parsed without fault. `over_tcp`: how the client asked.
  void ask(ByteView query, bool over_tcp, OnReply on_reply);
  // What ask() would return if no recursor responded.
  [[nodiscard]] std::optional<Bytes> stale_reply(ByteView query, bool over_tcp);

  // Whether a query with the same question is in flight.
  [[nodiscard]] bool is_asking(ByteView query) const;

  [[nodiscard]] const ForwarderOptions& options() const { return options_; }

 private:
  friend class Relay;
  struct Waiter {
    std::uint16_t id;
    OnReply on_reply;
  };
  // The domains of two to four labels that contain a name. Each is shared by the questions in flight below it.
  using Zones = std::vector<std::shared_ptr<std::monostate>>;
  struct Pending {
    Zones zones;
    MonoTime started{};
    std::vector<std::unique_ptr<Relay>> relays;  // two, once it was hedged
    std::size_t failed = 0;                      // of these
    std::unique_ptr<net::Timer> hedge;
    std::vector<Waiter> waiters;
  };
  [[nodiscard]] Zones zones_of(ByteView query);
  [[nodiscard]] bool evict_for(const Zones& newcomer);
  void refuse(OnReply on_reply, std::string_view why);
  void start(const std::string& key, ByteView query, bool over_tcp);
  void relay(const std::string& key, std::vector<net::Address> recursors, ByteView query, bool over_tcp);
  void later(OnReply on_reply, Result<Bytes> reply);
  void finished(const std::string& key, Result<Bytes> reply);

  net::Loop& loop_;
  ForwarderOptions options_;
  Rng rng_;
  std::set<net::Address> silent_;          // recursors that timed out and have not responded since
  std::map<net::Address, MonoTime> answered_at_;  // by recursor
  ClientTable<std::monostate> zones_;
  std::map<std::string, Pending> relays_;  // by packet without its id, and transport
  net::CallbackScope callbacks_;
  CounterFamily failures_;
  Counter asked_;
  ReplyCache cache_;
  CounterFamily cached_;
  Counter shared_;
  Counter loops_;
  Histogram time_;
};

// Whether `reply` answers `query` under the id `id`: the same question (case of letters apart), a response, the id.
// A format error may come without the question.
[[nodiscard]] bool is_reply_to(ByteView reply, std::uint16_t id, const Question& question);

}  // namespace mesh::dns
