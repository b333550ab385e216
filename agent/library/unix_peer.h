// Finds the cgroup of an HTTP/2 client on a Unix socket, without trusting a process ID that may be reused.
//
// SO_PEERCRED gives the ID of a process that may have exited since, and SO_PEERPIDFD requires Linux 6.5. So:
//   1. Open a pidfd for that ID, and read everything that the client has sent so far.
//   2. Send a SETTINGS frame. The kernel stamps the acknowledgement with its sender's ID, which must
//      be the same.
//   3. Find the ID in the cgroup.procs files, because the agent cannot see other users' entries in /proc.
//   4. Check that the pidfd's process still runs. It has then held the ID during steps 2 and 3.
//
// Thread: the stream's loop. Step 3 runs on the work queue.
#pragma once

#include <memory>

#include "agent/library/access.h"
#include "base/function.h"
#include "base/os/fd.h"
#include "net/loop/callback_scope.h"
#include "net/loop/readable.h"
#include "net/loop/work_queue.h"
#include "net/socket/tcp.h"

namespace mesh::agent {

// Removes the first SETTINGS acknowledgement from the start of a client's connection. False if it has none.
[[nodiscard]] bool remove_settings_ack(Bytes& received);

class UnixPeerProbe {
 public:
  // `early` is the client's input without the acknowledgement. The callback must not destroy the probe.
  using Done = UniqueFunction<void(Result<LibraryCaller> caller, Bytes early)>;

  // Without `find_cgroup`, step 3 is skipped.
  UnixPeerProbe(net::WorkQueue& queue, bool find_cgroup, Done done)
      : queue_(queue), find_cgroup_(find_cgroup), done_(std::move(done)) {}

  // The stream must not be reading. After an error, the callback never fires. The owner sets the deadline.
  [[nodiscard]] Status start(const net::Stream& stream, int listener);

 private:
  // Appends one message to received_. Returns its sender, or nothing if no input is waiting.
  [[nodiscard]] Result<std::optional<pid_t>> receive();
  [[nodiscard]] Status on_readable();
  void on_cgroup(std::optional<std::uint64_t> cgroup);

  net::WorkQueue& queue_;
  bool find_cgroup_;
  Done done_;
  LibraryCaller caller_;
  Bytes received_;
  UniqueFd socket_;
  UniqueFd process_;
  std::unique_ptr<net::Readable> readable_;
  net::CallbackScope callbacks_;
};

}  // namespace mesh::agent
