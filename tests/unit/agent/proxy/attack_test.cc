// Who should get nowhere at a host's mesh port, and what is said of it; while others are served. docs/internals/threat-model.md has the list.
#include "tests/unit/agent/proxy/by_hand.h"
#include "tests/unit/agent/proxy/auth/same_subject_roots.h"
#include "tests/unit/agent/proxy/auth/two_names.h"

namespace mesh::proxy::attack_test {

const std::string kWebUri = model::SpiffeId{model::SpiffeId::Kind::Service, kTestDomain, kTestDc, "web"}.uri();

std::shared_ptr<const net::TlsIdentity> sign(const net::Signer& signer, const std::string& uri, const net::Validity& validity) {
  const Bytes key = net::make_key_pem();
  const auto leaf = signer.sign_leaf({net::read_csr(*net::make_csr(key))->public_key, uri, {"web"}, Bytes(1, '\x55'), validity});
  REQUIRE(leaf.ok());
  return *net::TlsIdentity::from_pem(*leaf, key);
}

// An open connection through the mesh that is used while others attack.
struct Served {
  explicit Served(TwoHosts& on) : two(on), caller(on.loop, on.a.mesh_address()) { works(); }
  void works() {
    const std::size_t before = two.program.received().size();
    caller.write("x");
    REQUIRE(two.until([&] { return two.program.received().size() == before + 1; }));
    CallingProgram fresh(two.loop, two.a.mesh_address());
    fresh.write("y");
    REQUIRE(two.until([&] { return two.program.received().size() == before + 2; }));
  }
  TwoHosts& two;
  CallingProgram caller;
};

TEST_CASE("who does not prove to be of this mesh is refused with the reason, and others are served") {
  TwoHosts two({}, TestAuthority(kRootA, kRootKeyA));
  Served others(two);
  TestAuthority stranger("stranger");
  const net::Signer& signer = *two.authority.signer;
  const std::string other_domain = "5ad1e7c2-6a1c-4c0e-9a3e-0d6f0f1f8a02.mesh";
  const auto good = two.authority.service("web");
  const struct {
    std::string_view what;
    std::shared_ptr<const net::TlsIdentity> identity;
    std::string server_name;
    std::string_view reason;
  } rows[] = {
      {"no certificate", nullptr, db_name(), "PEER_UNTRUSTED"},
      {"of another authority", stranger.service("web"), db_name(), "PEER_UNTRUSTED"},
      {"of another trust domain", sign(signer, model::SpiffeId{model::SpiffeId::Kind::Service, other_domain, kTestDc, "web"}.uri(), TestAuthority::validity()), db_name(), "PEER_UNTRUSTED"},
      {"of another datacenter", sign(signer, model::SpiffeId{model::SpiffeId::Kind::Service, kTestDomain, "dc2", "web"}.uri(), TestAuthority::validity()), db_name(), "PEER_UNTRUSTED"},
      {"expired", sign(signer, kWebUri, {wall_now() - hours(48), wall_now() - hours(1)}), db_name(), "PEER_UNTRUSTED"},
      {"not yet valid", sign(signer, kWebUri, {wall_now() + hours(1), wall_now() + hours(2)}), db_name(), "PEER_UNTRUSTED"},
      {"without a URI", sign(signer, {}, TestAuthority::validity()), db_name(), "PEER_UNTRUSTED"},
      {"with two URIs", *net::TlsIdentity::from_pem(kTwoNames, kTwoNamesKey), db_name(), "PEER_UNTRUSTED"},
      {"with a URI that names nobody", sign(signer, "https://web.example/", TestAuthority::validity()), db_name(), "PEER_UNTRUSTED"},
      {"a service that is not here", good, model::service_sni("admin", kTestDc, kTestDomain), "INSTANCE_UNKNOWN"},
      {"a service of another mesh", good, model::service_sni("db", kTestDc, other_domain), "INSTANCE_UNKNOWN"},
      {"the agent itself", good, "server." + kTestDc + "." + kTestDomain, "INSTANCE_UNKNOWN"},
  };
  for (const auto& row : rows) {
    INFO(std::string(row.what));
    const double before = two.b.closed("inbound", std::string(row.reason));
    const ByHand peer(two, row.identity, row.server_name);
    REQUIRE(two.until([&] { return two.b.closed("inbound", std::string(row.reason)) == before + 1; }));
    EXPECT(peer.seen.received.empty());
    others.works();
  }
  EXPECT_EQ(two.program.calls.size(), 2 + std::size(rows));  // those of the others
  EXPECT(two.b.conserved());
}

TEST_CASE("bytes that are no TLS end their connection alone") {
  TwoHosts two;
  Served others(two);
  for (const Bytes& bytes : {Bytes("GET / HTTP/1.1\r\nHost: db\r\n\r\n"), Bytes("SSH-2.0-OpenSSH_9.2\r\n"), Bytes(5'000, '\0'), Bytes("\x16\x03\x01\xff\xff", 5) + Bytes(70'000, '\x01')}) {
    const double before = two.b.closed("inbound", "HANDSHAKE_FAILED");
    CallingProgram peer(two.loop, two.b.proxy->inbound_address());
    peer.write(bytes);
    REQUIRE(two.until([&] { return two.b.closed("inbound", "HANDSHAKE_FAILED") == before + 1; }));
    others.works();
  }
  EXPECT_EQ(two.b.metric("meshd_proxy_handshake_failures_total", {"inbound", "HANDSHAKE_FAILED"}), 4);
  EXPECT(two.b.conserved());
}

TEST_CASE("a service's certificate speaks for that service alone") {
  TwoHosts two;
  Served others(two);
  two.b.rules({intention("rule-1", "web", "db", model::IntentionAction::Allow)}, model::IntentionAction::Deny);
  two.b.publish();
  for (const auto& identity : {two.authority.service("shop", two.a.node_id), two.authority.agent(two.a.node_id)}) {
    const double before = two.b.closed("inbound", "DENIED_BY_DEFAULT");
    ByHand peer(two, identity, db_name());
    REQUIRE(peer.stream != nullptr);
    peer.stream->write(encode_preface({"db-1", "main", "127.0.0.1:1", {}}));
    REQUIRE(two.until([&] { return peer.seen.ended; }));
    peer.stream->shutdown_write();
    REQUIRE(two.until([&] { return two.b.closed("inbound", "DENIED_BY_DEFAULT") == before + 1; }));
    others.works();
  }
}

}  // namespace mesh::proxy::attack_test
