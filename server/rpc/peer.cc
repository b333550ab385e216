#include "server/rpc/peer.h"

namespace mesh::server {

Result<net::RpcPeer> peer_of(const model::ClusterName& cluster, const net::CertificateInfo* certificate) {
  using Id = model::SpiffeId::Kind;
  if (certificate == nullptr) return net::RpcPeer{net::RpcPeer::Kind::Joining, ""};
  MESH_TRY(id, model::identity_in(certificate->uris, cluster));
  if (id.kind == Id::Service) return error(Code::Denied, "a service certificate cannot be used to connect to a server; use the node certificate");
  return net::RpcPeer{id.kind == Id::Agent ? net::RpcPeer::Kind::Agent : net::RpcPeer::Kind::Server, std::move(id.name)};
}

}  // namespace mesh::server
