// The certificate authority over RPC, on a whole server: it is replaced while hosts live by it.
#include "server/ca/ca_service.h"

#include "base/monitor.h"
#include "net/crypto/crypto.h"
#include "server/ca/root.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::ca_service_test {

using Op = model::CaOp;

Result<model::CaResponse> ca(ServerRig& rig, Op op = Op::Status, std::string root = "", bool force = false, std::string token = "") {
  model::CaRequest request;
  request.op = op;
  request.root = std::move(root);
  request.force = force;
  request.token = std::move(token);
  return rig.call<model::CaResponse>(model::kCaPath, request);
}

std::string behind(const Result<model::CaResponse>& response) {
  if (!response.ok()) return "error: " + response.error().message;
  std::string out;
  for (const model::RootLaggard& each : response->behind) out += fmt::format("{}:{} ", each.name, each.certificates);
  return out;
}

// As the server's own agent does it.
Result<model::SignResponse> renew_server(JoinRig& rig) {
  model::SignRequest request;
  request.node_id = model::NodeId(rig.made.node_id);
  request.csr = net::make_csr(rig.made.node_key).value();
  return rig.call<model::SignResponse>(model::kSignPath, request);
}

Status believed(const std::vector<std::string>& roots, const std::string& chain) {
  const auto trust = net::TrustBundle::from_pem(roots);
  REQUIRE(trust.ok());
  const auto leaf = (*trust)->verify(chain, wall_now());
  return leaf.ok() ? Status() : Status(leaf.error());
}

TEST_CASE("in a cluster with peers, a service's chain verifies against each earlier root") {
  std::vector<NewRoot> roots{make_root("cluster", "test.mesh", wall_now()).value()};
  const auto signer = [&roots] { return net::Signer::from_pem(roots.back().row.certificate, roots.back().key_pem).value(); };
  while (roots.size() <= kEarlierRootsMax) {
    NewRoot next = make_root("cluster", "test.mesh", wall_now()).value();
    next.row.earlier = lineage(signer().cross_sign(next.row.certificate).value(), roots.back().row, wall_now()).value();
    roots.push_back(std::move(next));
  }
  const net::CsrInfo request = net::read_csr(net::make_csr(net::make_key_pem()).value()).value();
  const net::Validity validity{wall_now() - hours(1), wall_now() + hours(1)};
  const Bytes leaf = signer().sign_leaf({request.public_key, "spiffe://test.mesh/web", {}, "\x01", validity}).value();
  LeafSubject subject;
  subject.service = "web";
  EXPECT(chain_above({&roots.back().row}, subject).empty());
  const Bytes chain = leaf + chain_above({&roots.back().row}, subject, true);
  for (const NewRoot& root : roots) EXPECT(net::TrustBundle::from_pem({root.row.certificate}).value()->verify(chain, wall_now()).ok());
}

TEST_CASE("a new root signs at once, hosts follow, and the old one is revoked when all have") {
  TempDir dir = TempDir::make().value();
  const CreatedCluster made = make_cluster(dir.file("server"), false);
  std::string old_leaf, old_root = made.root.certificate, new_root;
  Bytes csr;  // of host-a's key
  {
    JoinRig rig(dir.file("server"), made);
    REQUIRE(rig.join(rig.join_request(rig.ticket())).ok());
    REQUIRE(rig.register_as_agent("web").ok());
    csr = rig.csr;
    old_leaf = rig.sign("web")->certificate;
    const auto before = ca(rig);
    REQUIRE(before.ok());
    REQUIRE_EQ(before->roots.size(), 1);
    EXPECT_EQ(before->roots[0].nodes, 2);
    EXPECT_EQ(before->roots[0].services, 1);

    const auto rotated = ca(rig, Op::Rotate);
    EXPECT_EQ(behind(rotated), "host-a:2 server-1:1 ");
    REQUIRE_EQ(rotated->roots.size(), 2);
    EXPECT(rotated->roots[0].state == model::RootState::Signing);
    EXPECT_EQ(rotated->roots[1].id, made.root.id);
    EXPECT(rotated->roots[1].trusted_until.has_value());
    EXPECT_EQ(outcome_of(ca(rig, Op::Rotate)), Code::Precondition);
    EXPECT_EQ(outcome_of(ca(rig, Op::Revoke, rotated->roots[0].id)), Code::Precondition);
    EXPECT_EQ(outcome_of(ca(rig, Op::Revoke, "xyz")), Code::NotFound);
    EXPECT_EQ(outcome_of(ca(rig, Op::Revoke, "")), Code::NotFound);
  }
  // A restart in the middle: the state says where it is.
  JoinRig rig(dir.file("server"), made);
  rig.csr = csr;
  EXPECT_EQ(behind(ca(rig)), "host-a:2 server-1:1 ");
  const auto web = rig.sign("web");
  REQUIRE(web.ok());
  REQUIRE_EQ(web->roots.size(), 2);
  for (const model::CaRoot& root : web->roots)
    if (root.active) new_root = root.certificate;
  EXPECT(believed({new_root}, web->certificate).ok());
  EXPECT(believed({old_root}, web->certificate).ok());  // by a host that has not heard of it
  EXPECT(believed({old_root, new_root}, old_leaf).ok());
  const auto server = renew_server(rig);
  REQUIRE(server.ok());
  const auto refused = ca(rig, Op::Revoke, made.root.id.substr(0, 12));
  REQUIRE_FALSE(refused.ok());
  EXPECT(refused.error().message.find("1 of 2 hosts") != std::string::npos);
  REQUIRE(rig.sign("").ok());
  EXPECT_EQ(net::read_certificates(server->certificate)->size(), 4);  // leaf, new by old, old, new: for every join token
  const auto revoked = ca(rig, Op::Revoke, made.root.id.substr(0, 12));
  EXPECT_EQ(behind(revoked), "");
  REQUIRE_EQ(revoked->roots.size(), 1);
  EXPECT_EQ(revoked->roots[0].nodes, 2);
  EXPECT_EQ(revoked->roots[0].services, 1);
  EXPECT_FALSE(believed({new_root}, old_leaf).ok());
  EXPECT_EQ(net::read_certificates(rig.sign("web")->certificate)->size(), 1);
  EXPECT(ca(rig, Op::Rotate).ok());
}

TEST_CASE("members see the roots, operators change them") {
  Fixture f;
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  f.rig.act_as({Kind::Joining, ""});
  EXPECT_EQ(outcome_of(ca(f.rig)), Code::Denied);
  f.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT(ca(f.rig).ok());
  EXPECT_EQ(outcome_of(ca(f.rig, Op::Rotate)), Code::Denied);
  const auto rotated = ca(f.rig, Op::Rotate, "", false, f.made.management_token);
  REQUIRE(rotated.ok());
  EXPECT_EQ(outcome_of(ca(f.rig, Op::Revoke, f.made.root.id, true)), Code::Denied);
  const auto cut_off = ca(f.rig, Op::Revoke, f.made.root.id, true, f.made.management_token);
  REQUIRE_FALSE(cut_off.ok());  // nobody would be left to sign another certificate for the server
  EXPECT(cut_off.error().message.find("no certificate from the new root has been presented by server-1") != std::string::npos);
  f.rig.act_as({});
  REQUIRE(renew_server(f.rig).ok());
  f.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT_EQ(behind(ca(f.rig, Op::Revoke, f.made.root.id, true, f.made.management_token)), "host-a:1 ");
}

TEST_CASE("certificate queries wait for the CPU pool, up to a limit, while writes continue") {
  Fixture f;
  const auto gate = std::make_shared<Monitor<MonoTime>>(mono_now() + 3 * kPatience);  // when it opens
  const auto block = [gate] { gate->wait([](MonoTime opens, MonoTime now) { return now < opens ? std::optional(opens) : std::nullopt; }); };
  for (std::size_t i = 0; i < net::kCpuThreadsMax; ++i) net::WorkerPool::cpu().start(block);
  std::size_t answered = 0, rejected = 0;
  const auto count = [&](const Result<Bytes>& result) {
    if (result.ok()) ++answered;
    if (outcome_of(result) == Code::Overloaded) ++rejected;
  };
  std::vector<std::unique_ptr<net::RpcCall>> calls;
  for (std::size_t i = 0; i < kCaReadsPendingMax / 2; ++i) {
    calls.push_back(f.rig.channel->call({model::kCaPath}, encode(model::CaRequest{}), f.rig.loop.now() + kPatience, count));
    calls.push_back(f.rig.channel->call({model::kCertificatesPath}, encode(model::CertificatesRequest{}), f.rig.loop.now() + kPatience, count));
  }
  REQUIRE(f.rig.wait([&] { return answered + rejected >= kCaReadsPendingMax / 2; }));
  EXPECT(f.rig.apply(registration("external", "web")).ok());
  EXPECT_EQ(answered, 0);
  gate->change([](MonoTime& opens) { opens = mono_now(); });
  REQUIRE(f.rig.wait([&] { return answered + rejected == kCaReadsPendingMax; }));
  EXPECT_EQ(answered, kCaReadsPendingMax / 2);
}

// A host that was away since the first of these roots signed, and join tokens from then.
TEST_CASE("who knows only a root that was replaced long ago believes a server, by itself or by its key's hash") {
  Fixture f;
  std::vector<std::string> roots{f.made.root.certificate};
  Result<model::SignResponse> signed_now = renew_server(f.rig);
  for (std::size_t i = 0; i < kEarlierRootsMax + 1; ++i) {
    const std::string before = f.rig.server->state().catalog().roots().front()->id;
    REQUIRE(ca(f.rig, Op::Rotate).ok());
    signed_now = renew_server(f.rig);
    REQUIRE(signed_now.ok());
    for (const model::CaRoot& root : signed_now->roots)
      if (root.active) roots.push_back(root.certificate);
    for (std::size_t age = 0; age < roots.size(); ++age) {
      CAPTURE(i);
      CAPTURE(age);
      EXPECT_EQ(believed({roots[roots.size() - 1 - age]}, signed_now->certificate).ok(), age <= kEarlierRootsMax);
    }
    REQUIRE(ca(f.rig, Op::Revoke, before).ok());
  }
  EXPECT_EQ(net::read_certificates(signed_now->certificate)->size(), 2 * kEarlierRootsMax + 2);
}

TEST_CASE("an expired root is replaced too, and signs its successor") {
  net::Loop loop("test");
  const CaKey key = CaKey::make();
  Ca authority(loop.ref(), key);
  for (const bool ended : {false, true}) {
    const auto root = make_root(std::string(kCluster), "test.mesh", wall_now() - (ended ? kRootLife + hours(1) : Duration{}));
    REQUIRE(root.ok());
    std::optional<Result<model::RootReplaceCommand>> made;
    authority.make_root({root->row, key.seal(root->row.id, root->key_pem), "test.mesh"}, [&](Result<model::RootReplaceCommand> result) { made = std::move(result); });
    REQUIRE(loop.run_until([&] { return made.has_value(); }, kPatience));
    if (!made->ok()) FAIL(made->error().message);
    EXPECT_EQ(split_certificates((*made)->root.earlier).size(), 2u);
    EXPECT_EQ((*made)->replaces, root->row.id);
  }
}

TEST_CASE("a certificate that was asked for while the root was replaced counts by the root that has signed it") {
  Fixture f;
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  model::SignRequest request;
  request.node_id = model::NodeId(std::string(kNode));
  request.csr = f.rig.csr;
  model::CaRequest rotate;
  rotate.op = Op::Rotate;
  std::optional<Result<Bytes>> certificate, rotated;
  const MonoTime deadline = f.rig.loop.now() + kPatience;
  const auto sign_call = f.rig.channel->call({model::kSignPath}, encode(request), deadline, [&](Result<Bytes> result) { certificate = std::move(result); });
  const auto rotate_call = f.rig.channel->call({model::kCaPath}, encode(rotate), deadline, [&](Result<Bytes> result) { rotated = std::move(result); });
  REQUIRE(f.rig.wait([&] { return certificate && rotated; }));
  REQUIRE((certificate->ok() && rotated->ok()));
  const auto leaf = net::read_certificates(decode<model::SignResponse>(**certificate)->certificate)->front();
  const bool late = leaf.issuer == net::read_certificates(f.made.root.certificate)->front().subject;
  EXPECT_EQ(behind(ca(f.rig)), late ? "host-a:1 server-1:1 " : "server-1:1 ");
}

TEST_CASE("a drill tells who would not follow, and changes nothing") {
  Fixture f;
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  const std::uint64_t before = f.rig.server->state().hash();
  const auto drilled = ca(f.rig, Op::Drill);
  if (!drilled.ok()) FAIL(drilled.error().message);
  EXPECT(drilled->risks.empty());
  EXPECT_EQ(drilled->roots.size(), 1);
  EXPECT_EQ(f.rig.server->state().hash(), before);
  EXPECT(f.rig.sign("").ok());  // by the root of before
  f.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT_EQ(outcome_of(ca(f.rig, Op::Drill)), Code::Denied);
}

// Certificates that openssl issues, good and bad, are tried in tests/e2e/ca_test.py.
net::Signer::Root own_root(int first_day, int last_day) {
  const WallTime now = wall_now();
  return net::Signer::make_root({"own", "example.org", {now + hours(24 * first_day), now + hours(24 * last_day)}}).value();
}

Result<model::CaResponse> adopt(ServerRig& rig, const net::Signer::Root& given) {
  model::CaRequest request;
  request.op = Op::Adopt;
  request.certificate = given.certificate_pem;
  request.key = given.key_pem;
  return rig.call<model::CaResponse>(model::kCaPath, request);
}

TEST_CASE("a given authority signs, ends when its certificate does, and is taken only once") {
  Fixture f;
  const net::Signer::Root given = own_root(0, 20);
  const net::CertificateInfo info = net::read_certificates(given.certificate_pem)->front();
  const auto adopted = adopt(f.rig, given);
  REQUIRE_EQ(behind(adopted), "server-1:1 ");
  EXPECT_EQ(adopted->roots[0].issuer, info.issuer);
  EXPECT(adopted->roots[0].not_after == info.not_after);
  EXPECT(adopted->roots[0].not_before < info.not_before);  // as leaves are backdated
  const std::string chain = renew_server(f.rig)->certificate;
  EXPECT(believed({given.certificate_pem}, chain).ok());
  EXPECT(believed({f.made.root.certificate}, chain).ok());
  REQUIRE(ca(f.rig, Op::Revoke, f.made.root.id).ok());
  EXPECT(behind(adopt(f.rig, given)).find("already used this key") != std::string::npos);
  REQUIRE(ca(f.rig, Op::Rotate).ok());
  REQUIRE(renew_server(f.rig).ok());
  REQUIRE(ca(f.rig, Op::Revoke, adopted->roots[0].id).ok());
  EXPECT(behind(adopt(f.rig, given)).find("already used this key") != std::string::npos);
}

TEST_CASE("a request, and an authority that is refused, change nothing") {
  Fixture f;
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  const std::uint64_t before = f.rig.server->state().hash();
  const auto request = ca(f.rig, Op::Request);
  REQUIRE(request.ok());
  EXPECT(request->csr.starts_with("-----BEGIN CERTIFICATE REQUEST-----"));
  const net::Signer::Root good = own_root(0, 20);
  const std::vector<std::pair<net::Signer::Root, std::string>> cases{
      {own_root(-9, -1), "expired on"},
      {own_root(0, 13), "less than 14 days"},
      {own_root(1, 99), "not valid before"},
      {{"", ""}, "no certificate in PEM"},
      {{request->csr, request->sealed_key}, "no certificate in PEM"},
      {{good.certificate_pem, ""}, "not an unencrypted P-256 key"},
      {{good.certificate_pem, net::make_key_pem()}, "does not belong"},
      {{good.certificate_pem, request->sealed_key}, "does not belong"},
      {{good.certificate_pem, request->sealed_key.substr(0, 20)}, "corrupt"},
      {{good.certificate_pem, CaKey::make().seal_for_request(good.key_pem)}, "another cluster"}};
  for (const auto& each : cases) {
    const std::string told = behind(adopt(f.rig, each.first));
    CAPTURE(told);
    EXPECT(told.find(each.second) != std::string::npos);
  }
  f.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT_EQ(outcome_of(ca(f.rig, Op::Request)), Code::Denied);
  EXPECT_EQ(outcome_of(adopt(f.rig, good)), Code::Denied);
  EXPECT_EQ(f.rig.server->state().hash(), before);
}

}  // namespace mesh::server::ca_service_test
