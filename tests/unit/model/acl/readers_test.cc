#include "base/schema/message_json.h"
#include "model/acl/credentials.h"
#include "model/acl/visible_traffic.h"
#include "tests/test.h"

namespace mesh::model::readers_test {

Rights team() {
  return Rights::of_rules(parse_acl_rules(R"(service_prefix "" { policy = "read" }
      service "ant" { policy = "write" } service_prefix "pay" { policy = "deny" })")
                              .value());
}

TEST_CASE("URLs in text lose their query and user") {
  EXPECT_EQ(with_masked_urls("HTTP GET http://h/a?token=x: 200 OK"), "HTTP GET http://h/a?<hidden>: 200 OK");
  EXPECT_EQ(with_masked_urls("\"pg://u:p@ss@h/db\" /a?b"), "\"pg://<hidden>@h/db\" /a?<hidden>");
  for (const char* text : {"", "up? a/b? me@example.com", "http://h/@me", "://", "/?:"})
    EXPECT_EQ(with_masked_urls(text), text);
}

TEST_CASE("credentials are masked in every kind of entry, and a mask cannot be written") {
  for (const char* json :
       {R"({"Splits":[{"ResponseHeaders":{"Add":{"Set-Cookie":"s3cr3t"}}}]})",
        R"({"Listeners":[{"Services":[{"RequestHeaders":{"Set":{"x":"Bearer s3cr3t"}}}]}]})",
        R"({"Rules":[{"Filters":{"Headers":[{"Set":{"x-url":"/a?s3cr3t"}}]}}]})",
        R"({"Rules":[{"Matches":[{"Query":[{"Name":"api_key","Value":"s3cr3t"}]}]}]})",
        R"({"JSONWebKeySet":{"Remote":{"URI":"https://h/keys?k=s3cr3t"}}})",
        R"({"EnvoyExtensions":[{"Arguments":{"Config":{"HttpService":{"AuthorizationRequest":
               {"HeadersToAdd":[{"Key":"Authorization","Value":"s3cr3t"}]}}}}}]})"}) {
    CAPTURE(json);
    const ConfigEntry entry = from_json<ConfigEntry>(parse_json(json).value()).value();
    const ConfigEntry shown = masked(entry);
    EXPECT_EQ(to_json(shown).find("s3cr3t"), std::string::npos);
    EXPECT(check_unmasked(ConfigEntry::table(), &entry).ok());
    EXPECT_FALSE(check_unmasked(ConfigEntry::table(), &shown).ok());
  }
}

TEST_CASE("flows are filtered by service permissions") {
  std::vector<Flow> flows;
  for (const auto& [source, destination] : {std::pair{"ant", "pay-1"},
                                            {"ant", "pay-2"},
                                            {"pay-1", "ant"},
                                            {"pay-1", "pay-2"},
                                            {"peer/west/ant", "web"}})
    flows.push_back(
        {.source = source, .destination = destination, .method = "GET", .path = "/p", .count = 1});
  const auto shown = [&flows](bool broad, std::string_view service) {
    std::string text;
    for (const Flow& flow : visible_flows(team(), broad, service, flows))
      text += fmt::format("{}>{} {} {};", flow.source, flow.destination, flow.path, flow.count);
    return text;
  };
  EXPECT_EQ(shown(false, ""), "ant>(hidden) * 2;(hidden)>ant /p 1;");
  EXPECT_EQ(shown(true, ""), shown(false, "") + "peer/west/ant>web /p 1;");
  EXPECT_EQ(shown(true, "pay-1"), "");
}

TEST_CASE("tap events are filtered by service permissions") {
  const auto shown = [](bool broad, const char* source, const char* destination, const TapFilter& filter) {
    Tapped event{.side = ConnectionSide::Destination,
                 .source = source,
                 .destination = destination,
                 .path = "/p",
                 .request_headers = {"a: b"}};
    if (!redact_event(team(), broad, filter, event)) return std::string();
    return fmt::format("{}>{} {} {}", event.source, event.destination, event.path,
                       event.request_headers.size());
  };
  EXPECT_EQ(shown(false, "pay", "ant", {}), "(hidden)>ant /p 1");
  EXPECT_EQ(shown(false, "ant", "web", {}), "ant>web /p 0");
  EXPECT_EQ(shown(false, "db", "web", {}), "");
  EXPECT_EQ(shown(true, "db", "web", {}), "db>web /p 1");
  EXPECT_EQ(shown(true, "web", "pay", {}), "web>(hidden)  0");
  EXPECT_EQ(shown(true, "", "pay", {}), "");
  EXPECT_EQ(shown(true, "web", "pay", {.destination = "pay"}), "");
  EXPECT_EQ(shown(true, "web", "pay", {.path = "/p"}), "");
}

}  // namespace mesh::model::readers_test
