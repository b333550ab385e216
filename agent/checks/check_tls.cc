#include "agent/checks/check_tls.h"

#include "net/tls/system_roots.h"

namespace mesh::agent {

net::HandshakePool& CheckTls::pool() { return pool_ ? *pool_ : pool_.emplace(net::HandshakePoolOptions{.threads = 1, .thread_name = "check-tls"}); }

Result<net::TlsClientOptions> CheckTls::options(const model::CheckDefinition& check, const std::string& host) {
  if (roots_ == nullptr && !check.tls_skip_verify) {
    MESH_TRY(roots, net::load_system_roots());  // holds the agent loop up, once
    roots_ = std::move(roots);
  }
  const std::string& name = check.tls_server_name.empty() ? host : check.tls_server_name;
  if (name.size() > net::kServerNameBytesMax) return error(Code::Invalid, "the server name exceeds {} bytes", net::kServerNameBytesMax);
  return net::TlsClientOptions{.trust = check.tls_skip_verify ? nullptr : roots_, .unchecked = check.tls_skip_verify, .server_name = name};
}

Result<net::DialTarget> dial_target(const Result<net::HostPort>& where, DialOptions options) {
  if (!where.ok()) return where.error();
  if (options.tls == nullptr) return net::DialTarget{*where, options.deadline};
  MESH_TRY(tls, options.tls->options(options.check, where->host));
  tls.alpn = std::move(options.alpn);
  return net::DialTarget{*where, options.deadline, &options.tls->pool(), std::move(tls)};
}

}  // namespace mesh::agent
