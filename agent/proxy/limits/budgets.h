// Budgets: what one caller of one service may take of this host's data plane, so that an overload is its own affair. A party =
// a caller and the service that it calls.
//
//   connections     ConnectionBudget: as many as the service may have, less a reserve for others;
//                   those that are being set up likewise (Admission)
//                   clients from outside share the host by address, and leave a reserve to the mesh
//   waiting bytes   PartyShares: as many as it leaves free; beyond that it goes at its readers' pace
//   a loop's turn   PartyShares: see net/socket/stream_share.h
//   handshakes      parties take turns: see net/tls/handshake_schedule.h
//
// The last three refuse nothing: they make those wait that ask for much.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>

#include "base/monitor.h"
#include "base/result.h"
#include "net/socket/stream_share.h"

namespace mesh::proxy {

// The limits that a connection counts against. Another agent's HTTP connection always counts against the host's,
// but against the service's only while it is in use: see HttpCalls::hold_service_slot().
// Until its first authorized request it also counts as Unauthorized, a separate limit of the same size as the service's.
enum class BudgetScope : std::uint8_t { Both, Host, Service, Unauthorized };

struct Party {
  std::string caller;   // proven name; programs that are no service by their user as well
  std::string service;  // empty: none
  bool outside = false;  // an ingress client, whose connection take_outside() has counted
  BudgetScope scope = BudgetScope::Both;
  [[nodiscard]] std::string name() const { return caller + " to " + service; }
};

inline constexpr std::size_t kReserve = 8;  // one place in so many
inline constexpr std::size_t kMeshReserve = 16;  // one connection in so many is not for clients from outside

struct OutsideHolder {
  std::string address;
  std::string listener;
};

// A bounded number of places. The last eighth is for holders that have fewer than are free: no number of greedy ones leaves
// nothing to the next. Plain value.
class Places {
 public:
  [[nodiscard]] bool take(const std::string& holder, std::size_t all);  // false: none for this holder
  void leave(const std::string& holder, std::size_t count = 1);
  [[nodiscard]] std::size_t of(const std::string& holder) const;
  // How many more take() would give to this holder. A limit that is nested in this one must count them, or its reserve is unreachable.
  [[nodiscard]] std::size_t room_for(const std::string& holder, std::size_t all) const;
  [[nodiscard]] std::size_t taken() const { return taken_; }

 private:
  std::map<std::string, std::size_t> held_;  // by holder; none is 0
  std::size_t taken_ = 0;
};

// Of all workers; any thread. A lock for each connection that comes or goes.
class ConnectionBudget {
 public:
  explicit ConnectionBudget(std::size_t connections_max) : connections_max_(connections_max) {}

  static constexpr std::size_t kAnyway = SIZE_MAX;

  // One connection, until leave(); the service may have service_max, or this one counts without a limit (kAnyway).
  // Error Overloaded: says who has too many, and what to change.
  [[nodiscard]] Status take(const Party& party, std::size_t service_max);
  void leave(const Party& party);

  struct OutsideLimit {
    std::size_t at_listener = 0;  // connections of the address; 0: none
    bool anyway = false;          // no limit applies
  };
  // One connection from outside, from its accept. Errors: Denied at the listener's limit, Overloaded at the host's.
  [[nodiscard]] Status take_outside(const OutsideHolder& holder, OutsideLimit limit);
  void leave_outside(const OutsideHolder& holder, std::size_t streams);
  // A further concurrent request on such a connection, which may need an upstream connection of its own. Error Overloaded.
  [[nodiscard]] Status take_stream(const std::string& address);
  void leave_streams(const std::string& address, std::size_t streams);

 private:
  struct State {
    Places services;   // the mesh's connections
    Places addresses;  // connections and streams from outside
    Places listeners;  // connections from outside, by address and listener
    std::unordered_map<std::string, Places> callers;  // by service; those that have connections
  };
  [[nodiscard]] Status take_for_address(State& state, const std::string& address, bool anyway) const;

  const std::size_t connections_max_;
  Monitor<State> state_;
};

// Of one worker, on its loop.
class PartyShares {
 public:
  explicit PartyShares(std::shared_ptr<net::QueueBudget> budget) : budget_(std::move(budget)) {}

  // One connection of the party, until leave().
  void join(const Party& party);
  void leave(const Party& party);
  // REQUIRES that it has one.
  [[nodiscard]] std::shared_ptr<net::StreamShare> of(const Party& party) const;

 private:
  struct Joined {
    std::size_t connections = 0;
    std::shared_ptr<net::StreamShare> share{};
  };
  std::shared_ptr<net::QueueBudget> budget_;
  std::unordered_map<std::string, Joined> parties_;
};

}  // namespace mesh::proxy
