#include "server/bootstrap/first_server.h"

#include "net/crypto/crypto.h"
#include "net/tls/certificate.h"
#include "server/ca/leaf_plan.h"

namespace mesh::server {

Result<FirstServer> issue_first_server(CreatedCluster& made, const std::vector<const model::CaRoot*>& roots,
                                       const std::string& root_key_pem, WallTime now) {
  const model::CaRoot& root = *active_root(roots);
  made.node_key = net::make_key_pem();
  MESH_TRY(csr, net::make_csr(made.node_key));
  MESH_TRY(request, net::read_csr(csr));
  model::Cluster cluster;
  cluster.id = made.cluster_id;
  cluster.datacenter = made.datacenter;
  cluster.domain = made.domain;
  LeafSubject subject;
  subject.node_id = model::NodeId(made.node_id);
  subject.kind = model::JoinKind::Server;
  const Bytes random = net::random_bytes(kSerialBytes);
  const LeafPlan plan = plan_leaf(cluster, root, subject, random, now);
  MESH_TRY(signer, net::Signer::from_pem(root.certificate, root_key_pem));
  MESH_TRY(leaf, signer.sign_leaf(leaf_spec(plan, request)));
  made.node_certificate = leaf + chain_above(roots, subject);
  FirstServer out;
  out.member.node_id = subject.node_id;
  out.member.kind = model::JoinKind::Server;
  out.member.name = made.node_name;
  out.member.key_hash = request.key_hash;
  out.member.services = {"*"};
  out.leaf = plan.row;
  return out;
}

}  // namespace mesh::server
