#include "model/policy/jwt_provider.h"
#include "tests/test.h"

namespace mesh::model::verified_claims_test {

bool holds(std::string_view claims, const JwtClaim& wanted) {
  const JwtAccepted accepted{"corp", {wanted}};
  return missing_claim(parse_json(claims).value(), accepted) == nullptr;
}

TEST_CASE("an unverified address satisfies no intention") {
  for (const std::string name : {"email", "https://x.test/email", "phone_number"}) {
    EXPECT(holds(fmt::format(R"({{"{}":"a"}})", name), {{name}, "a"}));
    for (const std::string_view flag : {"true", R"("true")", "false", R"("false")", "null", "0"}) {
      const std::string claims = fmt::format(R"({{"{0}":"a","{0}_verified":{1}}})", name, flag);
      const bool verified = flag.find("true") != flag.npos;
      EXPECT_EQ(holds(claims, {{name}, "a"}), verified);
      EXPECT_EQ(holds(R"({"user":)" + claims + '}', {{"user", name}, "a"}), verified);
    }
  }
  const JwtClaim user{{"preferred_username"}, "a"};
  EXPECT_FALSE(holds(R"({"preferred_username":"a","email":"a","email_verified":false})", user));
  EXPECT(holds(R"({"preferred_username":"a","email":"b","email_verified":false})", user));
}

TEST_CASE("an intention can require a boolean claim") {
  EXPECT(holds(R"({"email_verified":true})", {{"email_verified"}, "true"}));
  EXPECT(holds(R"({"guest":false})", {{"guest"}, "false"}));
  EXPECT_FALSE(holds(R"({"guest":true})", {{"guest"}, "false"}));
  EXPECT_FALSE(holds("{}", {{"guest"}, "false"}));
}

}  // namespace mesh::model::verified_claims_test
