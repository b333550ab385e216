// Owns a worker's open connections: checks them against new snapshots, and drains or holds them when the
// process exits. Worker loop only.
#pragma once

#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "agent/proxy/limits/refusals.h"
#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/probe/port_watch.h"
#include "agent/proxy/udp/context.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {

// Of a stop: for the connections that were accepted while the old ones drained.
inline constexpr Duration kYoungDrainMax = seconds(2);
// Of a stop: for those that were accepted during that wait, once the listeners have closed.
inline constexpr Duration kLastDrainMax = seconds(1);

class ConnectionTable {
 public:
  explicit ConnectionTable(WorkerContext& worker) : worker_(worker) {}

  [[nodiscard]] WorkerContext& worker() { return worker_; }
  [[nodiscard]] Rounds& rounds() { return rounds_; }
  [[nodiscard]] Refusals& refusals() { return refusals_; }
  [[nodiscard]] UdpContext& udp() { return udp_; }
  [[nodiscard]] PortPolls& port_polls() { return port_polls_; }
  // Inbound connections that have not named a service yet, by remote host.
  [[nodiscard]] Places& pending() { return pending_; }
  // A slot of pending() for a connection that is already counted as open.
  [[nodiscard]] bool take_pending(const std::string& holder);

  // Registers the connection before it starts, so that it cannot miss a policy change.
  Connection& add(std::unique_ptr<Connection> connection);
  // Destroys the connection after the current callback.
  void remove(Connection& connection);
  // Resets all connections. REQUIRED before destruction.
  void close_all();
  // A copy, so that the caller may close connections while it iterates.
  [[nodiscard]] std::vector<Connection*> all() const;
  [[nodiscard]] std::size_t size() const { return connections_.size(); }

  // Has up to kTalliedConnectionsMax connections add their state to the CallTally. Further ones are next.
  void tally_in_flight();

  // Closes the connections to agents that the snapshot no longer trusts, and those of people whose access has
  // ended.
  void recheck_peers(const ProxySnapshot& before);
  // Only the latter. Each login leads here, on every host.
  void recheck_people();
  // For a connection from another process, whose policy and roots may have been older.
  void recheck_adopted(Connection& connection) const;

  // The steps of a stop, in order. Local applications can connect until the last one, because an application
  // that keeps a connection takes on work for which it needs new ones. So Old and Young reset nothing.
  enum class Scope : std::uint8_t {
    FromElsewhere,  // resets those that remain at the deadline
    Old,            // waits until the deadline for those that are open now
    Young,          // waits for those that are open now, until at most kYoungDrainMax past the deadline
    All,            // resets those that have had their time, and the others after kLastDrainMax
  };
  // Asks the connections to close. Without the earlier steps, All gives them until the deadline.
  void drain(Scope scope, MonoTime deadline, UniqueFunction<void()> on_drained);
  // No new request starts in this process, and those in flight have until the deadline.
  void hold(MonoTime deadline);
  [[nodiscard]] bool is_held() const { return held_until_.has_value(); }
  [[nodiscard]] bool is_ending() const;  // drain() or hold() has been called
  [[nodiscard]] bool hold_expired() const { return held_until_ && worker_.loop().now() >= *held_until_; }
  // Until when a UDP tunnel that begins to close now may wait for replies.
  [[nodiscard]] MonoTime udp_reply_deadline() const;
  // Applies a running drain() or hold() to a connection that has just changed protocol.
  void tell_if_ending(Connection& connection) const;

 private:
  [[nodiscard]] std::vector<Bytes> unknown_roots(const std::vector<Connection*>& connections) const;
  [[nodiscard]] bool drains(Connection& connection) const;
  [[nodiscard]] bool is_old(Connection& connection) const;
  [[nodiscard]] std::size_t awaited() const;
  void mark_old();
  void on_drain_timeout();
  void check_drained();

  WorkerContext& worker_;
  Rounds rounds_{worker_.loop()};
  Refusals refusals_{worker_.loop(), std::min(kRefusalsWaitingMax, worker_.limits().connections_max / 16)};
  Places pending_;
  UdpContext udp_{worker_};
  PortPolls port_polls_;
  struct Entry {
    std::unique_ptr<Connection> connection;
    std::uint64_t number;  // in the order of add()
  };
  std::unordered_map<Connection*, Entry> connections_;
  std::uint64_t added_ = 0;
  Connection* next_tallied_ = nullptr;        // only a key: it may have been destroyed
  std::size_t from_elsewhere_ = 0;            // of connections_
  std::optional<std::uint64_t> first_young_;  // a number; set from the step Old on
  std::size_t old_ = 0;                       // of connections_, those before first_young_
  Scope scope_ = Scope::All;
  MonoTime close_by_ = kNever;  // what the connections are told; drain_timer_ may end the step sooner
  net::Timer drain_timer_{worker_.loop(), [this] { on_drain_timeout(); }};
  UniqueFunction<void()> on_drained_;
  std::optional<MonoTime> held_until_;
};

}  // namespace mesh::proxy
