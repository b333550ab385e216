// The process that is to replace this one, as its predecessor sees it. Main thread.
//
// A small monitor process stands between the two and passes on the successor's exit status. disown() removes
// the monitor, which makes the successor a child of the service manager. systemd would not notice the crash
// of a main process whose parent is still draining.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "daemon/replace/protocol.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

class Successor {
 public:
  enum class Binary : std::uint8_t {
    Installed,  // the file that argv[0] names now
    Running,    // this process's executable, even if it has been deleted
  };
  using OnResponse = UniqueFunction<void(Result<model::RestartMessage>)>;

  // Runs this process's command line again. `variables` (NAME=VALUE) are added to the environment.
  [[nodiscard]] static Result<std::unique_ptr<Successor>> launch(Binary binary,
                                                                 std::vector<std::string> variables);
  // Without a monitor and an output, it stands for a process that another one has started.
  Successor(pid_t monitor, UniqueFd socket, UniqueFd output);
  // Kills the process and waits for it, unless it was disowned.
  ~Successor();
  Successor(const Successor&) = delete;
  Successor& operator=(const Successor&) = delete;

  // Sends one step of the protocol. on_response is called once, from `loop`, and may destroy this object. An
  // error holds what the process printed before it exited, or reports a timeout.
  void request(net::Loop& loop, model::RestartKind kind, const Result<UniqueFd>& attachment,
               OnResponse on_response);
  [[nodiscard]] bool was_launched() const { return static_cast<bool>(output_); }
  void disown();
  // Tells the process that it is the main process now.
  void commit();

 private:
  void on_readable();
  void respond(Result<model::RestartMessage> response);
  [[nodiscard]] Error exit_reason();
  int end_monitor(int signal);

  pid_t monitor_;  // 0: reaped
  net::PacketSocket socket_;
  UniqueFd output_;
  std::unique_ptr<net::Timer> timeout_;
  OnResponse on_response_;
};

}  // namespace mesh::daemon
