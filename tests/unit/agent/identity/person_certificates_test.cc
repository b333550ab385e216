#include "agent/identity/person_certificates.h"

#include "agent/proxy_config/proxy_feed.h"
#include "net/tls/identity.h"
#include "tests/unit/agent/identity/authority.h"
#include "tests/unit/agent/rpc/fake_channel.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::person_certificates_test {

const std::string kAlice = "person/alice";

// A forwarding host whose servers are the test.
struct Rig {
  Rig() {
    const model::AclObject token{.id = "accessor"};
    change({model::kTableAcl, model::acl_key(token.kind, token.id), encode(token)});
    put_person("id-1");
    put_root(authority.root());
  }
  void change(model::RowChange row) {
    model::ChangeSet changes;
    changes.index = ++index;
    changes.rows.push_back(std::move(row));
    catalog = catalog.with_changes(changes).value();
    certificates.on_view(std::make_shared<const AgentView>(
        AgentView{.datacenter = "dc1", .domain = "mesh", .local = local, .catalog = catalog, .leader = {}}));
  }
  void put_person(const std::string& id) {
    const model::Principal person{.name = kAlice, .id = id, .tokens = {"accessor"}};
    change({model::kTablePrincipals, kAlice, encode(person)});
  }
  void put_root(const model::CaRoot& root) { change({model::kTableRoots, root.id, encode(root)}); }
  void obtain() {
    certificates.obtain(kAlice, "secret", [this](const Status& status) { outcomes.push_back(status.ok()); });
  }
  FakeChannel::Call& request(std::size_t count) {
    REQUIRE(net::wait_for(loop, [&] { return channel.calls(model::kPersonSignPath).size() == count; }));
    return *channel.calls(model::kPersonSignPath).back();
  }
  void sign(std::size_t count, Authority& signer) {
    FakeChannel::Call& call = request(count);
    const auto asked = decode<model::PersonSignRequest>(call.request).value();
    EXPECT_EQ(asked.secret, "secret");
    const auto before = held();
    const std::string chain = signer.sign(asked.csr, "spiffe://test/person/dc/dc1/id/id-1");
    FakeChannel::answer(call, encode(model::PersonSignResponse{chain, signer.root().id}));
    REQUIRE(net::wait_for(loop, [&] { return held() != before; }));
  }
  [[nodiscard]] std::shared_ptr<const net::TlsIdentity> held() const {
    proxy::ProxySnapshot snapshot;
    ProxyFeedInput input{.catalog = catalog, .local = local, .datacenter = "dc1", .trust_domain = "test"};
    certificates.contribute(input, snapshot);
    return proxy::identity_for(snapshot, model::CallerName::parse(kAlice));
  }

  Authority authority;
  net::Loop loop{"test"};
  FakeChannel channel;
  LocalState local{model::Node()};
  model::Catalog catalog;
  std::uint64_t index = 1;
  std::vector<bool> outcomes;
  PersonCertificates certificates{loop, channel, Rng(1), [] {}};
};

TEST_CASE("a person's connections share one request and its certificate") {
  Rig rig;
  rig.obtain();
  rig.obtain();
  EXPECT(rig.outcomes.empty());
  rig.sign(1, rig.authority);
  rig.obtain();
  EXPECT_EQ(rig.outcomes, std::vector<bool>(3, true));
  EXPECT_EQ(rig.channel.calls(model::kPersonSignPath).size(), 1U);
}

TEST_CASE("a refused request fails its connections, and the next one asks again") {
  Rig rig;
  rig.obtain();
  FakeChannel::answer(rig.request(1), error(Code::Denied, "no"));
  REQUIRE(net::wait_for(rig.loop, [&] { return !rig.outcomes.empty(); }));
  rig.obtain();
  rig.sign(2, rig.authority);
  EXPECT_EQ(rig.outcomes, (std::vector<bool>{false, true}));
}

TEST_CASE("a person's certificate stays in use while it is renewed under a new root") {
  Rig rig;
  rig.obtain();
  rig.sign(1, rig.authority);
  Authority next;
  model::CaRoot previous = rig.authority.root();
  previous.active = false;
  rig.put_root(previous);
  rig.put_root(next.root());
  rig.obtain();
  EXPECT_EQ(rig.outcomes, std::vector<bool>(2, true));
  rig.sign(2, next);
}

TEST_CASE("a person's certificate is dropped with its root") {
  Rig rig;
  rig.obtain();
  rig.sign(1, rig.authority);
  rig.change({model::kTableRoots, rig.authority.root().id, std::nullopt});
  EXPECT(net::wait_for(rig.loop, [&] { return rig.held() == nullptr; }));
}

TEST_CASE("another person with the same name does not get the previous certificate") {
  Rig rig;
  rig.obtain();
  rig.sign(1, rig.authority);
  rig.put_person("id-2");
  rig.obtain();
  EXPECT_EQ(rig.outcomes.size(), 1U);
  rig.sign(2, rig.authority);
  EXPECT_EQ(rig.outcomes, std::vector<bool>(2, true));
}

}  // namespace mesh::agent::person_certificates_test
