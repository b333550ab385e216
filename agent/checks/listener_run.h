// A listener check asks the kernel whether the application listens, and makes no connection. Many servers
// penalize a client that connects and then leaves, and the check shares its address with the mesh's callers.
// Like a TCP check, it fails if the accept queue stays full until the deadline.
#pragma once

#include <string>

#include "agent/checks/run.h"
#include "net/loop/timer.h"

namespace mesh::agent {

class ListenerRun final : public CheckRun {
 public:
  ListenerRun(const RunParts& parts, OnDone on_done);

 private:
  void look();

  net::Loop& loop_;
  const std::string where_;
  const Status allowed_;
  const MonoTime deadline_;
  OnDone on_done_;
  net::Timer timer_;
};

}  // namespace mesh::agent
