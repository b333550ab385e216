// The process that this one is replacing, as its successor sees it. Main thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/replace/protocol.h"
#include "model/config/config.h"

namespace mesh::daemon {

class Predecessor {
 public:
  // Null after an ordinary start.
  [[nodiscard]] static Result<std::unique_ptr<Predecessor>> find();
  Predecessor();
  // If the replacement did not complete, redirects standard error so that the predecessor learns the reason.
  ~Predecessor();
  Predecessor(const Predecessor&) = delete;
  Predecessor& operator=(const Predecessor&) = delete;

  [[nodiscard]] const PredecessorInfo& info() const { return info_; }

  // Checks what can be checked while the predecessor still runs. Then blocks until it has released the data
  // directory, and makes its listening sockets available (net/socket/kept_sockets.h).
  [[nodiscard]] Status take_over(const model::Config& config);
  // Blocks until the predecessor has stopped gossiping.
  [[nodiscard]] Status report_loaded();
  // The catalog that the predecessor enforces. Blocks; call it before this process opens its own main.sock.
  [[nodiscard]] static Result<std::vector<model::RowChange>> fetch_catalog(const std::string& run_dir);
  // Reports that this process serves. on_commit: it is the main process now; may destroy this object.
  [[nodiscard]] Status report_serving(net::Loop& loop, Duration drain_timeout,
                                      UniqueFunction<void()> on_commit);

 private:
  [[nodiscard]] Result<net::Packet> next_step(model::RestartKind completed);
  [[nodiscard]] Status check(const model::Config& config) const;
  [[nodiscard]] Status check_port(const std::string& host, std::int32_t port) const;

  net::PacketSocket socket_;
  UniqueFd output_;  // the predecessor reads it if this process exits early
  PredecessorInfo info_;
};

}  // namespace mesh::daemon
