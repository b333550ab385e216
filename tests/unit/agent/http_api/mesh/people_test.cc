// Requests about people, in a cluster whose servers run an older release.
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::people_test {

TEST_CASE("older servers get no command about people, because they would drop a token's person") {
  ApiFixture at;
  at.put_example();
  at.open_like_dev();
  at.set_command_level(model::kPeopleLevel - 1);
  at.publish();
  for (
      const net::HttpResponse& response :
      {at.get("/v1/mesh/people"), at.put("/v1/mesh/person-token?name=dave"),
       at.put("/v1/mesh/people/dave", R"({"Subject":"1"})"), at.del("/v1/mesh/people/dave"),
       at.put("/v1/mesh/forwarding-hosts/host-a"),
       at.put("/v1/mesh/grants?source=person/dave&destination=db", R"({"For":"1h","Why":"test"})"),
       at.put("/v1/connect/intentions/exact?source=group/dba&destination=db", R"({"Action":"allow"})"),
       at.put(
           "/v1/config",
           R"({"Kind":"service-intentions","Name":"db","Sources":[{"Name":"person/*","Action":"allow"}]})")}) {
    CAPTURE(response.body);
    EXPECT_EQ(response.status, 501);
    EXPECT(response.body.find("upgrade every server") != std::string::npos);
  }
  EXPECT(at.commands.empty());
}

}  // namespace mesh::agent::people_test
