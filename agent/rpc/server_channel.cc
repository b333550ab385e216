#include "agent/rpc/server_channel.h"

#include <algorithm>

#include "model/rpc/protocol.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc_tls.h"

namespace mesh::agent {

Status verify_server(const net::CertificateInfo& certificate, const model::ClusterName& cluster) {
  MESH_TRY(id, model::identity_in(certificate.uris, cluster));
  if (id.kind == model::SpiffeId::Kind::Server) return {};
  return error(Code::Denied, "{} is not a server", certificate.uris.front());
}

// Long enough for a restarted server to settle, and to spread the handshakes of a large fleet.
constexpr Duration kHomeServerReturn = minutes(2);

struct ServerChannel::Parts {
  Parts(net::Loop& on_loop, net::HandshakePool& pool, Rng rng, ServerChannelOptions with)
      : loop(on_loop),
        options(hurried(std::move(with))),
        dialer(loop, pool, [this] { return tls(); }, options.source),
        wrapped_dialer(options.wrap_dialer ? options.wrap_dialer(dialer) : nullptr),
        redial(loop, wrapped_dialer != nullptr ? *wrapped_dialer : dialer, rng, options.redial) {}

  [[nodiscard]] static ServerChannelOptions hurried(ServerChannelOptions options) {
    options.redial.channel.request_silence_max = kServerSilenceMax;
    if (options.redial.return_after == Duration{}) options.redial.return_after = kHomeServerReturn;
    options.redial.probe = {model::kBarrierPath};  // needs a leader, and a state that is current
    return options;
  }

  [[nodiscard]] net::TlsClientOptions tls() const {
    net::TlsClientOptions tls;
    tls.identity = identity;
    tls.trust = trust;
    tls.server_name = model::server_sni(options.datacenter, options.trust_domain);
    tls.verify = [cluster = model::ClusterName{options.trust_domain, options.datacenter}](const net::CertificateInfo& peer) {
      return verify_server(peer, cluster);
    };
    return tls;
  }
  // Something to dial with has changed.
  void changed() {
    if (identity == nullptr || trust == nullptr) return;
    if (!std::exchange(started, true)) redial.set_endpoints(servers);
    else redial.renew();
  }
  // The full backoff would add seconds to a gap. In a longer outage, it protects the servers.
  void hasten_for(std::string_view path) {
    constexpr Duration kGapMax = seconds(20);
    const MonoTime next = redial.state().next_attempt;
    if (next == kNever || next <= loop.now() + kAwaitedRedialMax || redial.refused()) return;
    if (loop.now() - redial.state().since > kGapMax) return;
    if (path == model::kKvReadPath || path == model::kSessionRenewPath || path == model::kApplyPath) redial.dial_at_once();
  }

  net::Loop& loop;
  ServerChannelOptions options;
  std::shared_ptr<const net::TlsIdentity> identity;
  std::shared_ptr<const net::TrustBundle> trust;
  std::vector<net::Endpoint> servers;
  bool started = false;
  net::TlsDialer dialer;
  std::unique_ptr<net::RpcDialer> wrapped_dialer;
  net::RpcRedialChannel redial;
};

ServerChannel::ServerChannel(net::Loop& loop, net::HandshakePool& pool, Rng rng, ServerChannelOptions options)
    : parts_(std::make_unique<Parts>(loop, pool, rng, std::move(options))) {}

ServerChannel::~ServerChannel() = default;

std::unique_ptr<net::RpcCall> ServerChannel::call(net::RpcMethod method, Bytes request, MonoTime deadline, OnReply on_reply) {
  parts_->hasten_for(method.path);
  return parts_->redial.call(method, std::move(request), deadline, std::move(on_reply));
}

std::unique_ptr<net::RpcStream> ServerChannel::open(net::RpcMethod method, Bytes request, net::RpcStreamObserver& observer) {
  return parts_->redial.open(method, std::move(request), observer);
}

bool ServerChannel::refused() const { return parts_->redial.refused(); }
std::uint64_t ServerChannel::generation() const { return parts_->redial.generation(); }
void ServerChannel::set_ping_intervals(net::RpcPingIntervals intervals) { parts_->redial.set_ping_intervals(intervals); }

void ServerChannel::set_servers(std::vector<net::Endpoint> servers) {
  parts_->servers = std::move(servers);
  if (parts_->started) parts_->redial.set_endpoints(parts_->servers);
}

void ServerChannel::set_identity(std::shared_ptr<const net::TlsIdentity> identity) {
  if (parts_->identity == identity) return;
  parts_->identity = std::move(identity);
  parts_->changed();
}

void ServerChannel::set_trust(std::shared_ptr<const net::TrustBundle> trust) {
  if (parts_->trust == trust) return;
  // At every start, an agent reads the same roots from its file and then from the catalog.
  const bool same_roots = parts_->trust != nullptr && trust != nullptr && std::ranges::is_permutation(parts_->trust->roots(), trust->roots());
  parts_->trust = std::move(trust);
  if (!same_roots) parts_->changed();
}

const net::RpcLinkState& ServerChannel::state() const { return parts_->redial.state(); }
std::string ServerChannel::describe() const { return parts_->redial.describe(); }

}  // namespace mesh::agent
