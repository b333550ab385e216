#include "agent/proxy_config/tls_files.h"

#include <filesystem>
#include <utility>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/text/encoding.h"
#include "base/text/time_text.h"
#include "net/crypto/crypto.h"
#include "net/tls/identity.h"
#include "net/tls/system_roots.h"

namespace mesh::agent {

namespace {

constexpr ByteCount kFileBytesMax{net::kOutsidePemBytesMax};

}  // namespace

// What the disk thread is asked and answers.
struct TlsFiles::Look {
  std::set<TlsFileNames> wanted;
  std::shared_ptr<const OutsideTls> before;
  OutsideTls now{};
  std::map<TlsFileNames, std::string> faults{};

  void go() {
    for (const TlsFileNames& names : wanted) {
      const auto known = before->find(names);
      const TlsFileContent* const old = known == before->end() ? nullptr : &known->second;
      const auto read = TlsFiles::read(names, old);
      if (read.ok()) now[names] = *read;
      else if (old != nullptr) now[names] = *old;
      if (!read.ok()) faults[names] = read.error().message;
      else if (read->identity != nullptr && read->identity->leaf().not_after <= wall_now())
        faults[names] = fmt::format("the certificate in {} expired on {}", names.certificate, format_time(read->identity->leaf().not_after));
    }
  }

  static Result<TlsFileContent> identity(const TlsFileNames& names, const TlsFileContent* before) {
    MESH_TRY(chain, read_file(names.certificate, kFileBytesMax));
    MESH_TRY(key, read_file(names.key, kFileBytesMax));
    Bytes hash = net::sha256(chain + net::sha256(key));
    if (before != nullptr && before->hash == hash) {
      net::wipe(key);
      return *before;
    }
    auto made = net::TlsIdentity::from_pem(chain, key, net::TlsWorld::Outside).context("while reading {} and {}", names.certificate, names.key);
    net::wipe(key);
    if (!made.ok()) return made.error();
    TlsFileContent content{std::move(hash), std::move(*made), nullptr};
    if (const auto parsed = net::read_certificates(chain); parsed.ok()) content.uris = parsed->front().uris;
    return content;
  }

  static Result<TlsFileContent> roots(const TlsFileNames& names, const TlsFileContent* before) {
    MESH_TRY(text, read_roots(names.certificate));
    Bytes hash = net::sha256(text);
    if (before != nullptr && before->hash == hash) return *before;
    MESH_TRY(made, net::TrustBundle::from_pem({text}, net::TlsWorld::Outside).context("while reading {}", names.certificate));
    return TlsFileContent{std::move(hash), nullptr, std::move(made)};
  }
};

Result<TlsFileContent> TlsFiles::read(const TlsFileNames& names, const TlsFileContent* before) {
  return names.key.empty() ? Look::roots(names, before) : Look::identity(names, before);
}

Result<Bytes> TlsFiles::read_roots(const std::string& path) {
  if (path == kSystemRoots) return net::read_system_roots().context("tls.ca is not set");
  std::error_code failure;
  if (!std::filesystem::is_directory(path, failure)) return read_file(path, kFileBytesMax);
  Bytes all;
  std::size_t count = 0;
  for (std::filesystem::directory_iterator entry(path, failure), end; !failure && entry != end; entry.increment(failure)) {
    const auto text = read_file(entry->path(), kFileBytesMax);  // keys in the directory may be unreadable
    const Bytes pem = text.ok() ? decode_text(*text) : Bytes();
    if (pem.find("-----BEGIN CERTIFICATE") != Bytes::npos) all += pem + '\n';
    if (++count > net::kOutsideListMax || all.size() > net::kOutsidePemBytesMax)
      return error(Code::Overloaded, "{} has more than {} files or {} bytes of certificates", path, net::kOutsideListMax, net::kOutsidePemBytesMax);
  }
  if (failure) return io_error("while listing " + path, failure.value());
  return all;
}

TlsFiles::TlsFiles(net::Loop& loop, MetricRegistry& metrics, UniqueFunction<void()> on_change)
    : disk_(loop.ref(), net::WorkerPool::blocking()),
      on_change_(std::move(on_change)),
      unusable_(metrics.gauge({.name = "meshd_proxy_tls_files_unusable",
                               .help = "Configured certificates, keys and CA files that are unusable or expired."})),
      expires_at_(metrics.gauges({.name = "meshd_proxy_tls_file_expires_seconds",
                                  .help = "Unix time at which an ingress certificate expires, by file.",
                                  .labels = {"file"}})),
      again_(loop, [this] { look(); }) {}

void TlsFiles::update(const LocalState& local, const std::set<TlsFileNames>& extra) {
  const bool same = std::exchange(extra_, extra) == extra;
  if (std::exchange(revision_, local.definition_revision()) == local.definition_revision() && same) return;
  std::set<TlsFileNames> wanted = extra;
  for (const auto& [id, service] : local.services()) {
    for (const model::Ingress& ingress : service.instance.ingress) {
      if (const auto names = files_of(ingress.tls)) wanted.insert(*names);
      for (const auto& [name, files] : ingress.certificates) wanted.insert(*files_of(files));
    }
    if (const auto names = files_of(service.instance.tls)) wanted.insert(*names);
    if (service.link && !service.link->key_file.empty()) wanted.insert({service.link->cert_file, service.link->key_file});
  }
  if (wanted.empty() && wanted_.empty()) return;
  wanted_ = std::move(wanted);
  look();
}

void TlsFiles::look() {
  if (looking_) return again_.start_after(seconds(1));
  looking_ = true;
  disk_.run([look = Look{wanted_, contents_}]() mutable {
    look.go();
    return std::move(look);
  },
            [this](Look look) { looked(std::move(look)); });
}

void TlsFiles::looked(Look look) {
  looking_ = false;
  if (!wanted_.empty()) again_.start_after(kTlsFilesInterval);
  for (const auto& [names, fault] : look.faults)
    if (const auto told = faults_.find(names); told == faults_.end() || told->second != fault)
      LOG_WARN("TLS file is unusable", {"why", fault}, {"meanwhile", look.now.contains(names) ? "using the last loaded version" : "connections that need it fail"});
  for (const auto& [names, fault] : faults_)
    if (!look.faults.contains(names) && look.now.contains(names)) LOG_INFO("TLS file is usable again", {"file", names.certificate});
  faults_ = std::move(look.faults);
  unusable_.set(static_cast<double>(faults_.size()));
  const bool first = !std::exchange(looked_, true);
  const bool changed = look.now != *contents_;
  if (changed) contents_ = std::make_shared<const OutsideTls>(std::move(look.now));
  note_ends();
  if (changed || first) on_change_();
}

// The warning comes once for each certificate, when its time has come.
void TlsFiles::note_ends() {
  std::map<std::string, WallTime> now;
  for (const auto& [names, content] : *contents_)
    if (content.identity != nullptr) now[names.certificate] = content.identity->leaf().not_after;
  for (const auto& [file, end] : now) {
    const auto before = ends_.find(file);
    if (before == ends_.end() || before->second != end) expires_at_.with({file}).set(static_cast<double>(to_millis(end.time_since_epoch())) / 1000);
    const Duration left = end - wall_now();
    const bool renews_itself = file.find("/gateway-keys/acme-certificate/") != std::string::npos;
    if (renews_itself || left <= Duration{} || left > kTlsFileExpiryWarning || !warned_.insert({file, end}).second) continue;
    LOG_WARN("ingress certificate expires soon", {"file", file}, {"at", format_time(end)}, {"try", "replace the file; it is reloaded automatically"});
  }
  for (const auto& [file, end] : ends_)
    if (!now.contains(file)) expires_at_.remove({file});
  std::erase_if(warned_, [&now](const auto& one) { return !now.contains(one.first); });
  ends_ = std::move(now);
}

}  // namespace mesh::agent
