#include "agent/checks/check_tls.h"

#include "net/tls/system_roots.h"
#include "net/tls/tls_stream.h"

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

Dial::Dial(net::Loop& loop, const Result<net::HostPort>& where, DialOptions options, OnDone on_done)
    : loop_(loop), deadline_(options.deadline), tls_(options.tls), on_done_(std::move(on_done)), fault_timer_(loop, [this] { finish(client_.error()); }) {
  if (!where.ok()) client_ = where.error();
  else if (tls_ != nullptr) client_ = tls_->options(options.check, where->host);
  if (!client_.ok()) {
    fault_timer_.start_after({});
    return;
  }
  client_->alpn = std::move(options.alpn);
  client_->deadline = deadline_;
  reach_.emplace(loop, *where, deadline_, [this](const Result<net::Endpoint>& reached) { connect(reached); });
}

void Dial::connect(const Result<net::Endpoint>& reached) {
  if (!reached.ok()) return finish(reached.error());
  connect_.emplace(loop_, *reached, net::ConnectOptions{.deadline = deadline_}, [this](Result<std::unique_ptr<net::Stream>> connected) { secure(std::move(connected)); });
}

void Dial::secure(Result<std::unique_ptr<net::Stream>> connected) {
  if (!connected.ok()) return finish(std::move(connected).error());
  if (tls_ == nullptr) return finish(std::unique_ptr<net::ByteStream>(std::move(*connected)));
  handshake_.emplace(tls_->pool(), std::move(*connected), std::move(*client_), [this](Result<std::unique_ptr<net::TlsStream>> secured) {
    secured.ok() ? finish(std::unique_ptr<net::ByteStream>(std::move(*secured))) : finish(std::move(secured).error());
  });
}

void Dial::finish(Result<std::unique_ptr<net::ByteStream>> result) { std::exchange(on_done_, nullptr)(std::move(result)); }

}  // namespace mesh::agent
