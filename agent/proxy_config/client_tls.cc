#include "agent/proxy_config/client_tls.h"

#include "base/telemetry/log.h"
#include "net/crypto/crypto.h"
#include "net/tls/system_roots.h"

namespace mesh::agent {

const ClientTls::Credentials& ClientTls::credentials() {
  if (disk_ == nullptr) {
    disk_ = std::make_unique<net::WorkQueue>(loop_.ref(), net::WorkerPool::blocking());
    store(read({}));
  } else if (loop_.now() >= reread_at_) {
    reread_at_ = kNever;
    disk_->run([this, last = credentials_] { return read(last); },
               [this](Credentials next) { store(std::move(next)); });
  }
  return credentials_;
}

ClientTls::Credentials ClientTls::read(Credentials last) const {
  const Status ca = read_ca(last.ca);
  last.failure = ca.ok() ? "" : ca.error().message;
  if (files_.key.empty()) return last;
  if (auto pair = TlsFiles::read({files_.certificate, files_.key}, &last.certificate); pair.ok())
    last.certificate = std::move(*pair);
  else
    last.failure += (ca.ok() ? "" : "; ") + pair.error().message;
  return last;
}

Status ClientTls::read_ca(TlsFileContent& content) const {
  MESH_TRY(pem, files_.ca.empty() ? net::read_system_roots() : TlsFiles::read_roots(files_.ca));
  std::vector<std::string> pems{pem};
  if (!files_.ca.empty() && system_roots_ == SystemRoots::Always)
    if (auto system = net::read_system_roots(); system.ok()) pems.push_back(std::move(*system));
  Bytes hash = net::sha256(pem + net::sha256(pems.back()));
  if (hash == content.hash) return {};
  // Parsed alone first, so that the system's certificates do not hide an invalid file.
  auto roots = net::TrustBundle::from_pem({pem}, net::TlsWorld::Outside);
  if (roots.ok() && pems.size() > 1) roots = net::TrustBundle::from_pem(pems, net::TlsWorld::Outside);
  if (!roots.ok()) return std::move(roots).error().context("while reading the CA certificates {}", files_.ca);
  content = {std::move(hash), nullptr, std::move(*roots)};
  return {};
}

void ClientTls::store(Credentials next) {
  if (!next.failure.empty() && next.failure != credentials_.failure)
    LOG_WARN("TLS file is unusable", {"why", next.failure});
  credentials_ = std::move(next);
  reread_at_ = loop_.now() + kTlsFilesInterval;
}

}  // namespace mesh::agent
