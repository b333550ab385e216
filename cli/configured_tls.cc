#include "cli/configured_tls.h"

#include <fmt/ranges.h>

#include "base/os/file.h"
#include "net/crypto/crypto.h"
#include "net/crypto/file_formats.h"
#include "net/tls/identity.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kTlsFileBytesMax{net::kOutsidePemBytesMax};

Status load_readable_files(const TlsPaths& paths) {
  const auto chain = read_file(paths.certificate, kTlsFileBytesMax);
  if (!chain.ok()) return {};
  if (paths.key.empty()) {
    MESH_TRY_STATUS(
        net::TrustBundle::from_pem({*chain}, net::TlsWorld::Outside).context("{}", paths.certificate));
    return {};
  }
  auto key = read_file(paths.key, kTlsFileBytesMax);
  if (!key.ok()) return {};
  const auto identity = net::TlsIdentity::from_pem(*chain, *key, net::TlsWorld::Outside)
                            .context("{} and {}", paths.certificate, paths.key);
  net::wipe(*key);
  return identity.ok() ? Status() : identity.error();
}

}  // namespace

std::set<TlsPaths> configured_tls_paths(const model::Config& config) {
  std::set<TlsPaths> files;
  const auto add = [&files](const model::IngressTls& tls) {
    if (tls != model::IngressTls{}) files.insert({tls.certificate, tls.key});
  };
  if (config.ports.need_https_files()) files.insert({config.https.certificate, config.https.key});
  for (const model::ClientTlsFiles& client : {config.check_tls.files, config.traces.tls}) {
    if (!client.ca.empty()) files.insert({client.ca, {}});
    if (!client.key.empty()) files.insert({client.certificate, client.key});
  }
  std::vector<model::ServiceDefinition> services = config.services;
  services.insert(services.end(), config.service_settings.begin(), config.service_settings.end());
  for (const model::ServiceDefinition& service : services) {
    if (service.tls != model::ServiceTls{}) files.insert({service.tls.ca, {}});
    for (const model::Ingress& ingress : service.ingress) {
      add(ingress.tls);
      for (const auto& [name, tls] : ingress.certificates) add(tls);
    }
  }
  return files;
}

Status check_tls_formats(const model::Config& config) {
  std::set<std::string> errors;
  const auto check = [&errors](const std::string& path, auto format_error) {
    auto content = read_file(path, kTlsFileBytesMax);
    if (!content.ok()) return;
    if (const std::string_view cause = format_error(*content); !cause.empty())
      errors.insert(fmt::format("{}: {}", path, cause));
    net::wipe(*content);
  };
  for (const TlsPaths& paths : configured_tls_paths(config)) {
    check(paths.certificate, net::certificate_format_error);
    check(paths.key, net::key_format_error);
  }
  return errors.empty() ? Status() : error(Code::Invalid, "{}", fmt::join(errors, "\n"));
}

Result<std::vector<std::string>> validation_warnings(const model::Config& config) {
  MESH_TRY_STATUS(check_tls_formats(config));
  std::vector<std::string> warnings = model::config_warnings(config);
  for (const TlsPaths& paths : configured_tls_paths(config))
    if (const Status loaded = load_readable_files(paths); !loaded.ok())
      warnings.push_back(loaded.error().message);
  return warnings;
}

}  // namespace mesh::cli
