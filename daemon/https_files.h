// The certificate, key and client CA of the HTTPS API. The files are polled, so renewal needs no reload.
// While they are unusable, the last good contents stay in effect. API loop, except for read().
#pragma once

#include <cstdint>
#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "model/config/config.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"
#include "net/tls/handshake.h"

namespace mesh::daemon {

class HttpsFiles {
 public:
  struct Contents {
    model::ConfigHttps paths;
    Bytes digest;  // of the certificates; a key cannot change without its certificate
    net::TlsServerOptions tls;
  };

  // Blocks; any thread.
  [[nodiscard]] static Result<Contents> read(const model::ConfigHttps& paths);

  HttpsFiles(net::Loop& loop, Contents contents);

  void replace(Contents contents);
  [[nodiscard]] const net::TlsServerOptions& tls() const { return contents_.tls; }

 private:
  void poll();
  void on_polled(Result<Contents> contents);

  Contents contents_;
  std::uint64_t generation_ = 0;  // identifies a poll that a reload has overtaken
  std::string logged_error_;
  net::Timer timer_;
  net::WorkQueue disk_;
};

}  // namespace mesh::daemon
