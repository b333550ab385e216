#include "server/peering/peer_join.h"

#include "federation/tunnel_dial.h"
#include "model/peering/peer_messages.h"
#include "model/peering/site_validation.h"
#include "server/peering/site.h"

namespace mesh::server {

PeerJoin::PeerJoin(PeeringContext& context, const net::RpcRequest& request, net::RpcReply reply)
    : context_(context), reply_(std::move(reply)), deadline_(request.deadline) {
  if (const Status started = start(request.body); !started.ok()) finish(started.error());
}

Status PeerJoin::start(ByteView request) {
  MESH_TRY(message, decode<model::PeeringWriteRequest>(request));
  MESH_TRY(token, model::parse_peering_token(message.peering_token));
  token_ = std::move(token);
  peering_.name = message.name;
  peering_.settings = message.settings.value_or(model::PeeringSettings{});
  peering_.remote = token_.site;
  MESH_TRY(trust, federation::PeerTrust::of(peering_));
  const auto dial = [this](MonoTime deadline, PeerConnection::OnStream on_stream) {
    std::vector<std::string> addresses = peering_.settings.remote_addresses;
    addresses.insert(addresses.end(), token_.site.gateways.begin(), token_.site.gateways.end());
    const federation::TunnelDial::Establish target{std::move(addresses), token_.peering_id};
    return std::make_shared<federation::TunnelDial>(context_.loop, target, deadline, std::move(on_stream));
  };
  connection_ = std::make_unique<PeerConnection>(context_, std::move(trust), dial, true);
  connection_->with_channel(std::bind_front(&PeerJoin::send, this));
  return {};
}

void PeerJoin::send(const Result<net::RpcChannel*>& channel) {
  // Not Unavailable, which would make the agent retry with another local server.
  if (!channel.ok())
    return finish(Error(Code::Precondition, channel.error().message).because(channel.error().cause));
  const model::PeerEstablishRequest request{token_.secret,
                                            brief_site(context_.view.catalog, peering_.settings)};
  call_ = (*channel)->call({model::kPeerEstablishPath}, encode(request), deadline_,
                           [this](const Result<Bytes>& response) { finish(check_response(response)); });
}

Result<Bytes> PeerJoin::check_response(const Result<Bytes>& response) const {
  if (!response.ok())
    return error(Code::Precondition, "peer {} did not accept the request: {}", peering_.name,
                 model::printable_peer_text(response.error().message));
  MESH_TRY(site, decode<model::PeerSite>(*response, model::kPeerDecodeLimits));
  if (site.trust_domain != token_.site.trust_domain)
    return error(Code::Invalid, "the peer's trust domain differs from the one in the token");
  MESH_TRY(keyed, keyed_site(context_.view.catalog, std::move(site)));
  return encode(keyed);
}

void PeerJoin::finish(Result<Bytes> result) {
  reply_.finish(std::move(result));
  context_.wake();
}

}  // namespace mesh::server
