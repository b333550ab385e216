// KvReads: answers reads of the key-value store and of sessions, and holds the blocking ones until what they ask for changes.
// A write wakes exactly the reads of that key or of a prefix of it; a session that comes or goes, those of sessions.
//
// Thread: its loop. The reply of a caller that gives up is dropped. Limit: kWaitingMax blocking reads;
// more are refused with Overloaded. A wait is at most kWaitMax. An answer above net::kRpcMessageBytesMax is refused with
// Invalid before anything of it is copied.
//
// Large answers cost milliseconds of the loop that elects leaders, so: none is made for a caller that has not taken what it
// asked for before (RpcReply::room), and after one that took long the loop is left to others for as long. Reads that come
// meanwhile wait, until their callers give up; those of one key never wait for the second reason.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>

#include "base/fair_quota.h"
#include "base/time.h"
#include "model/rpc/protocol.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "net/loop/timer.h"
#include "server/state/state.h"

namespace mesh::server {

class KvReads {
 public:
  static constexpr std::size_t kWaitingMax = 32 * 1024;
  static constexpr Duration kWaitMax = minutes(10);

  // Fills in what an answer says about its freshness.
  using Freshness = std::function<void(model::KvReadResponse&)>;

  KvReads(net::Loop& loop, std::function<const State&()> state, Freshness freshness);
  ~KvReads();
  KvReads(const KvReads&) = delete;
  KvReads& operator=(const KvReads&) = delete;

  // The state is fresh enough for the caller now. The answer has what the request's token may read when it is made (rights_of).
  // `node_id` is the caller's host, which may hold as many blocking reads as it leaves free.
  void read(model::KvReadRequest request, net::RpcReply reply, const std::string& node_id = {});
  void on_changes(const model::ChangeSet& changes);
  void on_loaded();
  // The state is not to be relied on: blocking reads end with Unavailable.
  void on_state_lost();
  // This server would not learn of changes: reads that need a leader end with Unavailable.
  void on_leader_lost();

  [[nodiscard]] std::size_t waiting() const { return waiting_.size(); }

 private:
  static constexpr Duration kLongAnswer = milliseconds(1);
  static constexpr Duration kRoomPause = milliseconds(50);  // until callers that take no answers are looked at again

  class Waiting;
  using ByKey = std::multimap<Bytes, Waiting*, std::less<>>;

  [[nodiscard]] std::uint64_t index_for(const model::KvReadRequest& request) const;
  [[nodiscard]] Result<model::KvReadResponse> answer(const model::KvReadRequest& request) const;
  Waiting& park(model::KvReadRequest request, net::RpcReply reply);
  void finish(const model::KvReadRequest& request, net::RpcReply& reply);
  void make_due(Waiting& waiting);
  void answer_due();
  void remove(Waiting& waiting);

  net::Loop& loop_;
  std::function<const State&()> state_;
  Freshness freshness_;
  FairQuota watches_{kWaitingMax};
  std::list<std::unique_ptr<Waiting>> waiting_;
  ByKey by_key_;  // waits for one key; the others are in prefixes_
  std::list<Waiting*> prefixes_;  // and of sessions
  std::list<Waiting*> due_;  // of waiting_: to be answered as soon as may be
  net::Timer turn_;          // for these
  MonoTime rest_until_{};
};

}  // namespace mesh::server
