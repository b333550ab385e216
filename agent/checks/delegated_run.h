// Scripts that another process runs, as another user and within its limits: the unit meshd-check@.service, of which systemd starts one for
// each connection to its socket. So a script cannot read the agent's keys.
//
// On the connection: the agent sends the check as one line of JSON, and closes if it stops waiting, which ends the script. The other end
// answers the status as a line, then the output, and closes.
#pragma once

#include <memory>
#include <string>

#include "agent/checks/run.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"

namespace mesh::agent {

class DelegatedRun final : public CheckRun, net::StreamObserver {
 public:
  DelegatedRun(const RunParts& parts, const std::string& socket_path, OnDone on_done);

 private:
  void connected(Result<std::unique_ptr<net::Stream>> stream);
  void on_data(ByteView data) override;
  void on_end() override;
  void on_failed(const Error& error) override { fail(error.message); }
  void fail(std::string_view why);
  void finish(CheckResult result);

  std::string request_;
  std::string answer_;
  OnDone on_done_;
  net::Timer timer_;
  std::unique_ptr<net::StreamConnect> connect_;
  std::unique_ptr<net::Stream> stream_;
};

// The other end, whose standard input is the connection; returns when the check is over. Errors: Invalid, it is no such request; Io.
[[nodiscard]] Status serve_delegated_run();

}  // namespace mesh::agent
