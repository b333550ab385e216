#include "agent/checks/check_tls.h"

#include "agent/proxy_config/client_tls.h"
#include "net/socket/namespace_sockets.h"
#include "net/tls/system_roots.h"

namespace mesh::agent {

void CheckTls::configure(net::Loop& loop, const model::ClientTlsFiles& files) {
  if (files_ != nullptr && files_->files() == files) return;
  files_ = files == model::ClientTlsFiles{} ? nullptr : std::make_shared<ClientTls>(loop, files, ClientTls::SystemRoots::Always);
}

// An unusable file fails only the checks whose servers need it.
Result<net::TlsClientOptions> CheckTls::options(const model::CheckDefinition& check, const std::string& host, bool client_certificate) {
  const ClientTls::Credentials own = files_ == nullptr ? ClientTls::Credentials{} : files_->credentials();
  if (own.ca.roots == nullptr && roots_ == nullptr && !check.tls_skip_verify) {
    MESH_TRY(roots, net::load_system_roots());  // holds the agent loop up, once
    roots_ = std::move(roots);
  }
  const std::string& name = check.tls_server_name.empty() ? host : check.tls_server_name;
  if (name.size() > net::kServerNameBytesMax) return error(Code::Invalid, "the server name exceeds {} bytes", net::kServerNameBytesMax);
  const auto& trusted = own.ca.roots != nullptr ? own.ca.roots : roots_;
  return net::TlsClientOptions{.identity = client_certificate ? own.certificate.identity : nullptr,
                               .trust = check.tls_skip_verify ? nullptr : trusted, .unchecked = check.tls_skip_verify, .server_name = name,
                               .party = "health checks"};
}

Result<net::DialTarget> dial_target(const Result<net::HostPort>& where, DialOptions options) {
  if (!where.ok()) return where.error();
  if (const auto ip = net::IpAddress::parse(where->host); ip.ok() && net::is_namespace_alias(*ip) && options.own_namespace != *ip)
    return error(Code::Denied, "{} is reserved for another instance's network namespace; use the application's address", where->host);
  if (const auto ip = net::IpAddress::parse(where->host == "localhost" ? "127.0.0.1" : where->host); ip.ok() && options.may_probe)
    MESH_TRY_STATUS(options.may_probe(options.check.check_id, {*ip, where->port}));
  net::DialTarget target{*where, options.deadline};
  if (!options.check.socket_path.empty()) target.endpoint = net::UnixPath{options.check.socket_path};
  if (options.tls == nullptr) return target;
  MESH_TRY(tls, options.tls->options(options.check, where->host, options.client_certificate));
  tls.alpn = std::move(options.alpn);
  target.tls = std::move(tls);
  return target;
}

}  // namespace mesh::agent
