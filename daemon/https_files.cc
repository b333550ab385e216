#include "daemon/https_files.h"

#include <utility>

#include "agent/proxy_config/tls_files.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "net/crypto/crypto.h"

namespace mesh::daemon {

Result<HttpsFiles::Contents> HttpsFiles::read(const model::ConfigHttps& paths) {
  constexpr ByteCount kPemBytesMax{net::kOutsidePemBytesMax};
  MESH_TRY(chain, read_file(paths.certificate, kPemBytesMax).context("https.certificate"));
  MESH_TRY(key, read_file(paths.key, kPemBytesMax).context("https.key"));
  auto identity = net::TlsIdentity::from_pem(chain, key, net::TlsWorld::Outside)
                      .context("while reading {} and {}", paths.certificate, paths.key);
  net::wipe(key);
  if (!identity.ok()) return identity.error();
  Contents contents{paths, net::sha256(chain), {}};
  contents.tls.clients = net::TlsWorld::Outside;
  contents.tls.select = [selected = *identity](std::string_view) { return selected; };
  contents.tls.alpn = {"h2", "http/1.1"};
  if (!paths.verify_clients) return contents;
  MESH_TRY(roots, read_file(paths.ca, kPemBytesMax).context("https.ca"));
  MESH_TRY(trust,
           net::TrustBundle::from_pem({roots}, net::TlsWorld::Outside).context("while reading {}", paths.ca));
  contents.tls.trust = std::move(trust);
  contents.digest += net::sha256(roots);
  return contents;
}

HttpsFiles::HttpsFiles(net::Loop& loop, Contents contents)
    : contents_(std::move(contents)),
      timer_(loop, [this] { poll(); }),
      disk_(loop.ref(), net::WorkerPool::blocking()) {
  timer_.start_after(agent::kTlsFilesInterval);
}

void HttpsFiles::replace(Contents contents) {
  if (contents.digest != contents_.digest)
    LOG_INFO("loaded new HTTPS files", {"certificate", contents.paths.certificate});
  contents_ = std::move(contents);
  logged_error_.clear();
  ++generation_;
}

void HttpsFiles::poll() {
  disk_.run([paths = contents_.paths] { return read(paths); },
            [this, generation = generation_](Result<Contents> contents) {
              timer_.start_after(agent::kTlsFilesInterval);
              if (generation == generation_) on_polled(std::move(contents));
            });
}

void HttpsFiles::on_polled(Result<Contents> contents) {
  if (contents.ok()) return replace(std::move(contents).value());
  if (logged_error_ == contents.error().message) return;
  logged_error_ = contents.error().message;
  LOG_WARN("cannot use the HTTPS files; the previous certificate stays in effect", {"why", logged_error_});
}

}  // namespace mesh::daemon
