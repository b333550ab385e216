#include "tests/sim/peering/test_site.h"

#include "model/catalog/snapshot_file.h"
#include "model/identity/spiffe.h"
#include "net/crypto/crypto.h"
#include "server/ca/leaf_plan.h"
#include "server/ca/root.h"
#include "server/peering/site.h"

namespace mesh::sim {

namespace {

std::string site_uuid(std::size_t number) { return fmt::format("{:08}-0000-4000-8000-000000000001", number); }

std::shared_ptr<const net::Signer> site_signer(const server::NewRoot& root) {
  return std::make_shared<const net::Signer>(
      net::Signer::from_pem(root.row.certificate, root.key_pem).value());
}

server::NewRoot site_root(const std::string& cluster_id, WallTime now) {
  return server::make_root(cluster_id, model::trust_domain(cluster_id, "mesh"), now).value();
}

}  // namespace

TestSite::TestSite(std::size_t number) : name_(fmt::format("site{}", number)) {
  model::InitCommand init;
  init.cluster_id = site_uuid(number);
  init.datacenter = "dc1";
  init.domain = "mesh";
  init.level = model::kCommandLevel;
  const server::NewRoot root = site_root(init.cluster_id, now_);
  signer_ = site_signer(root);
  init.root = root.row;
  init.sealed_key.emplace().root_id = root.row.id;
  must_apply(make_command(init));
}

const model::Peering& TestSite::peering(const TestSite& other) const {
  const model::Peering* found = catalog().peering(other.name());
  CHECK(found != nullptr, "{} has no peering with {}", name_, other.name());
  return *found;
}

Status TestSite::apply(model::Command command) {
  command.time = now_;
  command.random = net::sha256(fmt::format("{} {}", name_, ++index_));
  return server::status_of(
      Result<Bytes>(machine_.apply(raft::Index(index_), encode_command(command)).result));
}

void TestSite::must_apply(model::Command command) {
  const Status status = apply(std::move(command));
  CHECK(status.ok(), "{}: {}", name_, status.error().message);
}

Bytes TestSite::invite(const TestSite& other, const model::PeeringSettings& settings) {
  Bytes secret = net::sha256(other.name());
  must_apply(
      make_command(model::PeeringPutCommand{other.name(), "", settings, net::sha256(secret), hours(1), {}}));
  return secret;
}

void TestSite::join(TestSite& inviter, const Bytes& secret, const model::PeeringSettings& settings) {
  const model::PeerEstablishRequest request{secret, server::brief_site(catalog(), settings)};
  inviter.must_apply(make_command(
      server::establish_command(inviter.catalog(), inviter.peering(*this), mesh::encode(request)).value()));
  const model::PeerSite response = server::local_site(inviter.catalog(), inviter.peering(*this).settings);
  must_apply(make_command(model::PeeringPutCommand{
      inviter.name(), "", settings, {}, {}, server::keyed_site(catalog(), response).value()}));
}

void TestSite::configure(const TestSite& other, const model::PeeringSettings& settings) {
  must_apply(make_command(model::PeeringPutCommand{other.name(), peering(other).id, settings, {}, {}, {}}));
}

void TestSite::rotate_root() {
  const model::CaRoot old = *server::active_root(catalog().roots());
  const server::NewRoot root = site_root(catalog().cluster()->id, now_);
  model::RootReplaceCommand replace{root.row, {}, old.id};
  replace.root.earlier =
      server::lineage(signer_->cross_sign(root.row.certificate).value(), old, now_).value();
  replace.sealed_key.root_id = root.row.id;
  must_apply(make_command(replace));
  signer_ = site_signer(root);
}

void TestSite::revoke_old_root() {
  const model::Catalog before = catalog();
  for (const model::CaRoot* root : before.roots())
    if (!root->active) must_apply(make_command(model::RootRevokeCommand{root->id}));
}

std::string TestSite::issue(const std::string& service) const {
  static const net::CsrInfo key = net::read_csr(net::make_csr(net::make_key_pem()).value()).value();
  const server::LeafSubject subject{model::NodeId(site_uuid(0)), model::JoinKind::Server, service};
  const auto roots = catalog().roots();
  const server::LeafPlan plan = server::plan_leaf(*catalog().cluster(), *server::active_root(roots), subject,
                                                  Bytes(server::kSerialBytes, 's'), now_);
  return signer_->sign_leaf(server::leaf_spec(plan, key)).value() + server::chain_above(roots, subject, true);
}

std::vector<model::RowChange> TestSite::rows() const {
  std::vector<model::RowChange> all;
  for (model::RowCursor cursor; !cursor.done;)
    std::ranges::move(machine_.state().next_rows(cursor, model::kPeerMessageBytesMax),
                      std::back_inserter(all));
  return all;
}

void TestSite::reload() {
  const std::uint64_t hash = machine_.state_hash();
  const std::vector<model::RowChange> saved = rows();
  machine_.begin_load();
  for (const model::RowChange& row : saved)
    CHECK(machine_.load({static_cast<raft::TableId>(row.table_id.value()), row.key, row.value.value_or("")})
              .ok());
  CHECK(machine_.end_load(raft::Index(index_)).ok() && machine_.state_hash() == hash);
}

void TestSite::restore_snapshot(const TestSite& saved) {
  const model::ChangeSet changes{0, saved.rows()};
  model::RestoreCommand restore{model::RestoreOp::Rows, Bytes(16, 'r'),          0,
                                mesh::encode(changes),  catalog().cluster()->id, {}};
  must_apply(make_command(restore));
  model::SnapshotTally tally;
  for (const model::RowChange& row : changes.rows) tally.add(row);
  for (const model::SnapshotTable& table : tally.end().tables)
    restore.hashes.push_back({table.table_id, table.hash});
  restore.op = model::RestoreOp::Commit;
  restore.sequence = 1;
  restore.rows.clear();
  must_apply(make_command(restore));
}

void TestSite::restore_backup(const TestSite& saved) {
  machine_ = saved.machine_;
  signer_ = saved.signer_;
  reload();
}

model::RegisterCommand site_services(std::size_t node, std::size_t first, std::size_t count) {
  model::RegisterCommand body;
  body.node.id = model::NodeId(site_uuid(node));
  body.node.name = fmt::format("node{}", node);
  body.node.address = fmt::format("10.0.0.{}", node + 1);
  body.node.mesh_port = 8303;
  for (std::size_t number = first; number < first + count; ++number) {
    model::ServiceDefinition definition;
    definition.name = fmt::format("s{}", number);
    definition.port = 80;
    body.services.push_back(instance_of(definition, body.node.id));
    model::Check& check = body.checks.emplace_back();
    check.node_id = body.node.id;
    check.check_id = check.service_id = check.service_name = definition.name;
    check.status = model::CheckStatus::Passing;
  }
  return body;
}

model::Command export_services(const TestSite& consumer, const std::vector<std::string>& services) {
  model::ConfigPutCommand put;
  put.entry.kind = model::ConfigKind::ExportedServices;
  put.entry.name = model::kExportedServicesName;
  for (const std::string& service : services) {
    model::GatewayBackend& exported = put.entry.services.emplace_back();
    exported.name = service;
    exported.consumers.push_back({consumer.name(), ""});
  }
  return make_command(put);
}

}  // namespace mesh::sim
