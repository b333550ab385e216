// SaveStreams: the whole state to those who may save it, as fast as each stream drains, while writes go on.
//
// Thread: its loop. It owns the streams; the loop outlives it; destroying it ends them all. Limits: kSavesMax at a time. Each
// keeps its version of the state in memory, so one whose client takes nothing for kStalledMax is ended.
#pragma once

#include <list>
#include <memory>

#include "model/rpc/protocol.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "server/state/state.h"

namespace mesh::server {

class SaveStreams {
 public:
  static constexpr std::size_t kSavesMax = 4;
  static constexpr Duration kStalledMax = minutes(2);

  explicit SaveStreams(net::Loop& loop, Duration stalled_max = kStalledMax);
  ~SaveStreams();
  SaveStreams(const SaveStreams&) = delete;
  SaveStreams& operator=(const SaveStreams&) = delete;

  // Refused by ending the stream: Overloaded, Precondition (there is no cluster yet).
  void begin(const State& state, const model::SaveOpening& opening, std::unique_ptr<net::RpcServerStream> stream);

 private:
  class Save;
  void remove(Save& save);

  net::Loop& loop_;
  Duration stalled_max_;
  std::list<std::unique_ptr<Save>> saves_;
};

}  // namespace mesh::server
