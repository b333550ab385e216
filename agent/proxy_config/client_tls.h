// The CA certificates and client certificate with which the agent itself connects to servers outside the
// mesh.
//
// The first use reads the files on the agent loop. A later use has them reread in the background if they were
// read more than kTlsFilesInterval ago. A file that has become unusable is logged, and its last contents stay
// in effect.
#pragma once

#include <memory>
#include <string>

#include "agent/proxy_config/tls_files.h"
#include "model/config/config.h"

namespace mesh::agent {

class ClientTls {
 public:
  enum class SystemRoots : std::uint8_t { UnlessCaIsSet, Always };
  struct Credentials {
    TlsFileContent ca{};
    TlsFileContent certificate{};
    std::string failure{};  // of the last read
  };

  ClientTls(net::Loop& loop, model::ClientTlsFiles files, SystemRoots system_roots)
      : loop_(loop), files_(std::move(files)), system_roots_(system_roots) {}

  [[nodiscard]] const Credentials& credentials();
  [[nodiscard]] const model::ClientTlsFiles& files() const { return files_; }

 private:
  [[nodiscard]] Credentials read(Credentials last) const;
  [[nodiscard]] Status read_ca(TlsFileContent& content) const;
  void store(Credentials next);

  net::Loop& loop_;
  const model::ClientTlsFiles files_;
  const SystemRoots system_roots_;
  Credentials credentials_;
  MonoTime reread_at_ = kNever;
  std::unique_ptr<net::WorkQueue> disk_;  // last, because its jobs use the constants above
};

}  // namespace mesh::agent
