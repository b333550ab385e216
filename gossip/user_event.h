// User events: short messages to all members, told to each process at most once (Consul's /v1/event). EventLog is the pure piece
// behind them: which events are news, in which order they happened, what was heard lately.
//
// Time is a Lamport clock that is never behind this host's wall clock in milliseconds, and travels in every packet. So an event
// that was captured and is replayed later is old news to everybody, also to a process that has just started, without anything on
// disk; events from before the process started are not told either. Values; one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/schema/message.h"
#include "base/result.h"

namespace mesh::gossip {

inline constexpr std::size_t kEventPayloadMax = 512;
inline constexpr std::size_t kEventNameMax = 128;       // and each filter
inline constexpr std::size_t kEventsKept = 256;         // by each member
inline constexpr std::size_t kEventsExchanged = 32;     // the newest, in a stream
inline constexpr std::uint64_t kEventClockAhead = 24U * 3'600'000U;  // milliseconds: who is further ahead has no clock

#define MESH_USER_EVENT_FIELDS(F)                                                                  \
  F(1, std::string, id, "ID", "UUID")                                                              \
  F(2, std::string, name, "Name", "")                                                              \
  F(3, std::string, payload, "Payload", "at most 512 bytes; base64", kBytes | kEmptyNull)          \
  F(4, std::string, node_filter, "NodeFilter", "who is meant: pattern of node names; empty: all")  \
  F(5, std::string, service_filter, "ServiceFilter", "pattern of names of services that run there") \
  F(6, std::string, tag_filter, "TagFilter", "pattern of a tag of such a service")                 \
  F(7, std::uint32_t, version, "Version", "1")                                                     \
  F(8, std::uint64_t, ltime, "LTime", "later events have higher ones")
struct UserEvent {
  MESH_MESSAGE(UserEvent, MESH_USER_EVENT_FIELDS)
};

// Invalid, with the part that is too long or missing.
[[nodiscard]] Status check_event(const UserEvent& event);

class EventLog {
 public:
  // now, here and below: this host's wall clock in milliseconds.
  explicit EventLog(std::uint64_t now) : clock_(now), floor_(now) {}

  // An event of this member: gets its time and is in the log.
  [[nodiscard]] UserEvent fire(UserEvent event, std::uint64_t now);
  // True: it is news. REQUIRES check_event.
  bool hear(const UserEvent& event, std::uint64_t now);

  [[nodiscard]] std::uint64_t clock(std::uint64_t now) const { return clock_ > now ? clock_ : now; }
  void hear_clock(std::uint64_t clock, std::uint64_t now);

  // The newest, at most so many, in order.
  [[nodiscard]] std::vector<UserEvent> newest(std::size_t most) const;

 private:
  void keep(const UserEvent& event);

  std::uint64_t clock_;
  std::uint64_t floor_;  // what happened then or before is not told any more
  std::map<std::pair<std::uint64_t, std::string>, UserEvent> events_;
};

}  // namespace mesh::gossip
