#include "daemon/doctor_files.h"

#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "agent/identity/node_files.h"
#include "agent/identity/token_file.h"
#include "agent/proxy_config/tls_files.h"
#include "agent/state/local_config.h"
#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/configured_tls.h"
#include "daemon/https_files.h"
#include "daemon/own_paths.h"
#include "daemon/process/crash_log.h"
#include "model/config/config_reload.h"
#include "model/config/saved_tokens.h"
#include "net/host/own_address.h"
#include "net/host/port_owner.h"
#include "net/socket/socket_access.h"

namespace mesh::daemon {
namespace {

namespace doctor = agent::doctor;

constexpr std::string_view kReloadFix = "correct the file, then run 'meshctl reload'";

doctor::Place config_place() { return {"configuration", "files on disk"}; }

// Validation errors quote the offending value, and agent:read is enough to run the doctor. For a setting that
// may hold a secret, only the location is shown.
std::string first_config_error(std::string_view errors) {
  constexpr auto kSensitive = std::to_array<std::string_view>(
      {"token", "secret", "password", "encrypt", "header", "body", "args", "meta", "tags", "://", "=", "@"});
  const std::string line(errors.substr(0, errors.find('\n')));
  const std::string folded = model::fold_name(line);
  const bool sensitive = std::any_of(kSensitive.begin(), kSensitive.end(), [&](std::string_view word) {
    return folded.find(word) != std::string::npos;
  });
  const auto more = std::count(errors.begin(), errors.end(), '\n');
  return fmt::format(
      "{}{}",
      sensitive ? line.substr(0, line.find(": ")) + ": invalid setting (a reload shows the details)" : line,
      more == 0 ? "" : fmt::format(" (and {} more)", more));
}

// Only changed addresses and ports are tested: the running agent holds the others.
Status check_listeners(const FileCheck& check, const model::Config& next) {
  const model::Config& running = check.running;
  struct Listener {
    std::string_view key;
    std::int32_t model::Config::Ports::* port;
    std::string model::Config::* address;
  };
  using model::Config;
  for (const auto& [key, port, address] : {Listener{"http", &Config::Ports::http, &Config::client},
                                           Listener{"https", &Config::Ports::https, &Config::client},
                                           Listener{"dns", &Config::Ports::dns, &Config::client},
                                           Listener{"gossip", &Config::Ports::gossip, &Config::bind},
                                           Listener{"mesh", &Config::Ports::mesh, &Config::bind},
                                           Listener{"metrics", &Config::Ports::metrics, &Config::bind},
                                           Listener{"forward", &Config::Ports::forward, &Config::bind},
                                           Listener{"rpc", &Config::Ports::rpc, &Config::bind}}) {
    const std::string& list = (next.*address).empty() ? running.*address : next.*address;
    for (const std::string& text : model::split_addresses(list)) {
      const auto ip = net::IpAddress::parse(text);
      if (!ip.ok() || next.ports.*port <= 0 || (key == "rpc" && !check.server)) continue;
      if (list != running.*address && !ip->is_any() && !ip->is_loopback() && !net::is_assigned(*ip))
        return error(Code::Invalid, "{}: {} is not an address of this host",
                     address == &Config::bind ? "bind" : "client", text);
      if (next.ports.*port == running.ports.*port) continue;
      if (const auto owner =
              net::port_owner(net::PortProtocol::Tcp, {*ip, static_cast<std::uint16_t>(next.ports.*port)}))
        return error(Code::Conflict, "ports.{}: port {} is in use by {}", key, next.ports.*port, *owner);
    }
  }
  return {};
}

Status check_startable(const FileCheck& check, const model::Config& next) {
  const auto local = agent::apply_local_config({agent::LocalState(check.node), {}}, next.services,
                                               next.checks, wall_now(), next.service_settings);
  if (!local.ok()) return local.error();
  if (next.ports.need_https_files())
    if (const auto https = HttpsFiles::read(next.https); !https.ok()) return https.error();
  if (next.data_dir != check.running.data_dir)
    if (const auto record = agent::NodeFiles(next.data_dir).read_record(); !record.ok())
      return record.error().code == Code::Io
                 ? record.error()
                 : error(Code::Invalid, "data_dir: {} holds no node identity", next.data_dir);
  return check_listeners(check, next);
}

model::Finding config_finding(const FileCheck& check) {
  const auto next = check.read_config();
  const Status valid = next.ok() ? check_startable(check, *next) : Status(next.error());
  if (!valid.ok() && is_resource_shortage(valid.error()))
    return model::not_checked("configuration", config_place().where,
                              first_config_error(valid.error().message));
  if (!valid.ok())
    return doctor::fault(config_place(),
                         "the next start would fail: " + first_config_error(valid.error().message),
                         std::string(kReloadFix));
  if (const auto keys = model::keys_for_restart(check.running, *next); !keys.empty())
    return doctor::warning(
        config_place(), fmt::format("changed settings need a restart: {}", fmt::join(keys, ", ")),
        fmt::format("run 'systemctl restart {}'", check.server ? "meshd-server" : "meshd"));
  if (next->services != check.running.services || next->checks != check.running.checks)
    return doctor::warning(config_place(), "services or checks have changed since the last reload",
                           "run 'meshctl reload'");
  if (!next->skipped_files.empty())
    return doctor::warning(config_place(), fmt::format("skipped: {}", fmt::join(next->skipped_files, ", ")),
                           "set 'conf_dir_all_formats: true' in meshd.yaml, or move the files away");
  return doctor::ok(config_place(), "valid");
}

model::Finding tls_file_finding(const cli::TlsPaths& paths) {
  const agent::TlsFileNames names{
      paths.certificate.empty() ? std::string(agent::kSystemRoots) : paths.certificate, paths.key};
  const doctor::Place place{"certificates", names.certificate};
  const auto content = agent::TlsFiles::read(names);
  if (!content.ok() && is_resource_shortage(content.error()))
    return model::not_checked(place.check, place.where, content.error());
  if (!content.ok())
    return doctor::fault(place, content.error().message,
                         "install a valid PEM file that the agent can read; it is loaded automatically");
  if (content->identity == nullptr) return doctor::ok(place, "the CA certificates are readable");
  const WallTime expiry = content->identity->leaf().not_after;
  const Duration left = expiry - wall_now();
  const std::string fix = "renew the certificate; the new file is loaded automatically";
  if (left <= Duration{}) return doctor::fault(place, "expired at " + format_time(expiry), fix);
  const std::string what = "expires at " + format_time(expiry);
  // Short-lived certificates are not reported until three quarters of their lifetime have passed.
  const Duration margin =
      std::min(agent::kTlsFileExpiryWarning, (expiry - content->identity->leaf().not_before) / 4);
  return left < margin ? doctor::warning(place, what, fix) : doctor::ok(place, what);
}

doctor::Findings identity_findings(const model::Config& config) {
  const doctor::Place place{"identity", config.data_dir};
  const agent::NodeFiles files(config.data_dir);
  const auto identity = files.read();
  if (!identity.ok()) {
    const std::string& message = identity.error().message;  // "CAUSE" or "CAUSE; REMEDY"
    if (is_resource_shortage(identity.error()))
      return {model::not_checked(place.check, place.where, identity.error())};
    if (identity.error().code == Code::Io)  // the files may be intact
      return {doctor::fault(place, "the next start would fail: " + message,
                            "check the disk, and that the daemon's user can read the file")};
    const std::size_t split = message.find("; ");
    return {doctor::fault(place, "the next start would fail: " + message.substr(0, split),
                          split == std::string::npos ? files.remedy() : message.substr(split + 2))};
  }
  doctor::Findings out{doctor::ok(place, "the node's keys and certificates are intact")};
  const std::vector<std::string>& allowed = identity->record.services;
  for (const model::ServiceDefinition& service : config.services) {
    if (allowed.empty() || model::service_allowed(allowed, service.name)) continue;
    const std::string patterns = fmt::format("{}", fmt::join(allowed, ","));
    out.push_back(doctor::fault(
        {"services", service.name}, "not registered: this host may register only " + patterns,
        fmt::format("remove the service, or run 'meshctl cluster allowed-services {} {}' on a server",
                    shell_word(identity->record.name), shell_word(patterns + "," + service.name))));
  }
  return out;
}

doctor::Findings saved_token_findings(const model::Config& config) {
  if (!config.token_persistence.enabled) return {};
  const doctor::Place place{"configuration", "saved tokens"};
  if (const auto saved = agent::read_saved_tokens(config.data_dir); !saved.ok()) {
    const std::string& message = saved.error().message;
    if (is_resource_shortage(saved.error()))
      return {model::not_checked(place.check, place.where, saved.error())};
    return {doctor::fault(place, "the next start would fail: " + message,
                          "repair the file, or delete it and set the tokens again")};
  }
  const std::string path = model::consul_tokens_path(config.token_persistence.import_from);
  if (!agent::is_token_import_pending(config) || access(path.c_str(), F_OK) != 0) return {};
  return {doctor::warning(place, fmt::format("the tokens in {} are not imported", path),
                          agent::token_import_remedy(config) + "; otherwise delete that file")};
}

}  // namespace

doctor::Findings check_files(const FileCheck& check) {
  doctor::Findings out{config_finding(check)};
  doctor::append(out, identity_findings(check.running));
  doctor::append(out, saved_token_findings(check.running));
  for (const cli::TlsPaths& paths : cli::configured_tls_paths(check.running))
    out.push_back(tls_file_finding(paths));
  if (const auto crash = read_last_crash(check.running.run_dir))
    out.push_back(crash_finding(*crash, wall_now()));
  return out;
}

doctor::Findings check_upstream_sockets(const model::Config* config, const proxy::ProxySnapshot& snapshot) {
  doctor::Findings out;
  const ReservedPaths reserved = config != nullptr ? own_paths(*config) : ReservedPaths();
  for (const proxy::ServiceBind& bind : *snapshot.binds) {
    if (!bind.at.is_unix()) continue;
    Status usable = bind.check_path(reserved);
    if (usable.ok()) usable = net::check_socket_file(bind.at.unix_path());
    if (!usable.ok())
      out.push_back(doctor::fault({"services", bind.owner},
                                  "an upstream's socket is not open: " + usable.error().message,
                                  "change the upstream's bind to a free path that the agent can write"));
  }
  return out;
}

}  // namespace mesh::daemon
