#include "model/identity/person_certificate.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::person_service_test {

// host-a and host-b have joined. The token "alice's" is a person's, and "plain" is not.
struct Office : Fixture {
  Office() {
    REQUIRE(rig.join(rig.join_request(rig.ticket())).ok());
    rig.csr = net::make_csr(net::make_key_pem()).value();
    REQUIRE(rig.join(rig.join_request(rig.ticket(), kOther, "host-b")).ok());
    const model::Principal alice{.name = "person/Alice", .issuer = "https://id.example.com", .subject = "1"};
    token =
        rig.apply(model::AclPutCommand{.object = {.secret_hash = net::sha256("alice's")}, .person = alice})
            .value()
            .id;
    REQUIRE_EQ(rig.apply(model::AclPutCommand{.object = {.secret_hash = net::sha256("plain")}}).value().code,
               0);
  }
  Result<model::PersonSignResponse> sign(const std::string& secret, std::string_view node = kNode) {
    rig.act_as({Kind::Agent, std::string(node)});
    auto response = rig.call<model::PersonSignResponse>(model::kPersonSignPath,
                                                        model::PersonSignRequest{secret, rig.csr});
    rig.act_as({});
    return response;
  }
  Status enable(bool enabled) {
    return status_of(rig.apply(model::ForwarderPutCommand{"host-a", enabled}).value());
  }
  [[nodiscard]] const model::Catalog& catalog() const { return rig.server->state().catalog(); }

  std::string token;
};

TEST_CASE("a person's certificate needs that person's live token and an enabled host") {
  Office office;
  EXPECT_EQ(outcome_of(office.sign("alice's")), Code::Denied);
  REQUIRE(office.enable(true).ok());
  for (const char* secret : {"", "anonymous", "plain", "unknown"})
    EXPECT_EQ(outcome_of(office.sign(secret)), Code::Denied);
  EXPECT_EQ(outcome_of(office.sign("alice's", kOther)), Code::Denied);

  const net::CertificateInfo leaf = office.rig.verified(office.sign("alice's").value().certificate).value();
  const model::ClusterName cluster{office.domain, "dc1"};
  EXPECT_EQ(model::person_in(leaf.uris, cluster), office.catalog().principals().find("person/alice")->id);
  EXPECT_EQ(model::node_in(leaf.dns_names, cluster), kNode);

  REQUIRE(office.enable(false).ok());
  EXPECT_EQ(outcome_of(office.sign("alice's")), Code::Denied);
  REQUIRE(office.enable(true).ok());
  REQUIRE(office.rig.apply(model::AclDeleteCommand{.kind = model::AclKind::Token, .id = office.token}).ok());
  EXPECT_EQ(outcome_of(office.sign("alice's")), Code::Denied);
}

TEST_CASE("an operator's token cannot claim a provider's subject") {
  const Office office;
  EXPECT_EQ(office.catalog().principals().find("person/alice")->issuer, "");
}

TEST_CASE("a host cannot enable itself, and its removal disables it") {
  Office office;
  office.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT_EQ(outcome_of(office.rig.apply(model::ForwarderPutCommand{"host-a", true})), Code::Denied);
  office.rig.act_as({});
  REQUIRE(office.enable(true).ok());
  REQUIRE(office.rig.apply(model::MemberRevokeCommand{.node_id = model::NodeId(std::string(kNode))}).ok());
  EXPECT_EQ(office.catalog().forwarders().size(), 0U);
}

}  // namespace mesh::server::person_service_test
