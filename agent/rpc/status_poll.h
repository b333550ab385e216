// StatusPoll: knows the leader, and decides when an agent calls Status.
//
// While the watch stream carries notices, they name the leader. Status is then needed only for the clock, the
// size of the KV store and this node's member row. Otherwise it is also polled for the leader, with backoff.
//
// Thread: the client's loop. The client is destroyed with this object, or its loop does not run afterwards.
#pragma once

#include <optional>
#include <string>

#include "agent/rpc/server_client.h"
#include "agent/rpc/watch_news.h"
#include "base/backoff.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr Duration kStatusInterval = seconds(5);
// On a server that has slowed its heartbeats, Status is called once in this many of them.
inline constexpr int kHeartbeatsPerStatus = 12;
inline constexpr Duration kStatusRetry = milliseconds(100);  // the first; it doubles
inline constexpr Duration kStatusRetryMax = seconds(2);

struct StatusSample {
  model::StatusResponse response;
  Duration took{};          // by the whole call, retries included
  bool is_current = false;  // the server had applied everything that the agent knew before the call
};

class StatusPoll {
 public:
  // Called after each call, with null if it failed. leader() and term() are up to date by then.
  using OnStatus = UniqueFunction<void(const StatusSample*)>;

  StatusPoll(net::Loop& loop, ServerClient& servers, Rng rng, OnStatus on_status);

  // Makes the first call.
  void start();
  // Call it with Replica::news() after each change of the replica. It never calls on_status itself.
  void follow(const WatchNews& news);

  // ADDRESS:PORT of the leader's RPC; empty if none is known.
  [[nodiscard]] const std::string& leader() const { return leader_; }
  [[nodiscard]] std::uint64_t term() const { return term_; }

 private:
  void ask();
  void on_response(const StatusSample* sample, std::uint64_t revision);
  void ask_within(Duration delay);
  [[nodiscard]] Duration regular_interval();

  net::Loop& loop_;
  ServerClient& servers_;
  Rng rng_;
  OnStatus on_status_;
  WatchNews news_;
  std::string leader_;
  std::uint64_t term_ = 0;
  std::uint64_t read_revision_ = 0;  // the member revision that a response has covered
  Duration clock_offset_{};          // between the wall clock and the monotonic clock, at the last call
  Backoff backoff_{kStatusRetry, kStatusRetryMax};
  net::Timer timer_;  // stopped before start() and during a call
};

}  // namespace mesh::agent
