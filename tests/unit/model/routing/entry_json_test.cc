#include "model/routing/entry_json.h"

#include "model/plan/config_entries.h"
#include "model/plan/entry_yaml.h"
#include "model/plan/policy_file.h"
#include "model/policy/service_intentions.h"
#include "tests/test.h"

namespace mesh::model::entry_json_test {

ConfigEntry written(std::string_view json) {
  std::vector<std::string> ignored;
  auto entry = read_entry(parse_json(json).value(), ignored);
  if (!entry.ok()) FAIL(entry.error().message);
  return std::move(entry).value();
}

ConfigEntry from_file(std::string_view text, std::string_view name) {
  auto file = read_policy_file(text, name);
  if (!file.ok()) FAIL(file.error().message);
  return file->entries.at(0);
}

constexpr std::string_view kEntries[] = {
    R"({"Kind":"service-defaults","Name":"a","Mode":"direct","MeshGateway":{"Mode":"local"},
        "TransparentProxy":{"OutboundListenerPort":15001},"Expose":{"Paths":[{"Path":"/a","ListenerPort":1}]},
        "UpstreamConfig":{"Overrides":[{"Name":"b"},{"Name":"c","Protocol":"http","Limits":{}}],
                          "Defaults":{"PassiveHealthCheck":{"Interval":"10s","BaseEjectionTime":0}}}})",
    R"({"Kind":"proxy-defaults","Name":"global","AccessLogs":{},
        "Config":{"protocol":"http","a":0,"b":"true","c":[{"D_e":false}],"max_inbound_connections":"5"}})",
    R"({"Kind":"service-splitter","Name":"a","Splits":[{"Weight":50},{"Weight":50,"RequestHeaders":{}}]})",
    R"({"Kind":"service-router","Name":"a","Routes":[{"Destination":{}},{"Destination":{"Namespace":"default"}}]})",
    R"({"Kind":"ingress-gateway","Name":"a","TLS":{"TLSMinVersion":"TLS_AUTO"},"Listeners":[{"Port":1,
        "Protocol":"http","Services":[{"Name":"b","Hosts":["b.test:80","b.test"],"MaxConnections":0}]}]})",
    R"({"Kind":"api-gateway","Name":"a","Listeners":[{"Name":"b","Port":1,"Protocol":"tcp",
        "TLS":{"MinVersion":"TLSv1_2"}}]})",
    R"({"Kind":"http-route","Name":"a","Parents":[{"Name":"b"}],"Hostnames":[],
        "Rules":[{"Filters":{"URLRewrite":{}},"Services":[{"Name":"c"}]}]})"};

TEST_CASE("an entry reads back as written, and every form of it writes the same entry") {
  for (const std::string_view json : kEntries) {
    CAPTURE(json);
    const ConfigEntry entry = written(json);
    EXPECT(config_entry_faults(entry).empty());
    EXPECT(differences(json, json_text(entry_json(entry))).empty());
    EXPECT(written(json_text(consul_entry_json(entry))) == entry);
    EXPECT(from_file(entry_yaml(consul_entry_json(entry)), "f.yaml") == entry);
  }
}

TEST_CASE("the empty members that Consul's Go client always sends are not stored") {
  EXPECT_EQ(written(R"({"Kind":"service-defaults","Name":"a","Namespace":"default","MeshGateway":{},
      "Expose":{},"TransparentProxy":{},"ExternalSNI":"","UpstreamConfig":null})")
                .written,
            "");
  EXPECT_EQ(written(R"({"Kind":"http-route","Name":"a","Hostnames":null,"Status":{"Conditions":null},
      "Rules":[{"Filters":{"Headers":null},"ResponseFilters":{},"Matches":[{"Path":{"Value":""}}]}]})")
                .written,
            "");
}

TEST_CASE("fields without effect get Consul's names and types") {
  const ConfigEntry entry = from_file(
      "kind = \"service-defaults\"\nname = \"a\"\nmesh_gateway { mode = \"local\" }\n"
      "expose {\n  checks = \"maybe\"\n  paths { listener_port = \"80\" }\n}\n",
      "f.hcl");
  EXPECT_EQ(entry.written, R"({"Expose":{"Paths":[{"ListenerPort":80}]},"MeshGateway":{"Mode":"local"}})");
}

TEST_CASE("the written form cannot show a setting that is not in effect") {
  ConfigEntry entry = written(R"({"Kind":"ingress-gateway","Name":"a",
      "Listeners":[{"Port":1,"Protocol":"http","Services":[{"Name":"b","Hosts":["b.test"]}]}]})");
  const std::string plain = json_text(entry_json(entry));
  entry.written = R"({"Name":"x","Issuer":"x","ExternalSNI":"x","Listeners":[{"Port":2,
      "Services":[{"Hosts":["c.test:80"]},{"Name":"c"}]},{"Port":3}]})";
  EXPECT_EQ(json_text(entry_json(entry)), plain);
  entry.written = "{";
  EXPECT_EQ(json_text(entry_json(entry)), plain);
  EXPECT_FALSE(config_entry_faults(entry).empty());
}

TEST_CASE("durations stay numbers for Consul's Go client, but are text in YAML") {
  const ConfigEntry entry = written(R"({"Kind":"service-defaults","Name":"a",
      "UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"Interval":10000000000}}}})");
  const std::string json = json_text(consul_entry_json(entry));
  EXPECT(json.find(R"("Interval":10000000000)") != std::string::npos);
  EXPECT(from_file(json, "f.json") == entry);
  const std::string yaml = entry_yaml(consul_entry_json(entry));
  EXPECT(yaml.find(R"(interval: "10s")") != std::string::npos);
  EXPECT(whole_entries(read_policy_file(yaml, "f.yaml").value(), {entry}).at(0) == entry);
}

TEST_CASE("a plan shows fields without effect, but not empty objects") {
  const auto change = [](std::string_view before, std::string_view after) {
    return plan_changes(catalog_of({written(before)}, "dc1"), {written(after)}).value().at(0);
  };
  const std::string_view plain = R"({"Kind":"proxy-defaults","Name":"global"})";
  EXPECT(change(plain, R"({"Kind":"proxy-defaults","Name":"global","AccessLogs":{}})").kind ==
         PolicyChange::Kind::Same);
  EXPECT(change(plain, R"({"Kind":"proxy-defaults","Name":"global","Config":{"a":0}})").lines ==
         std::vector<std::string>{"+ Config.a: 0"});
}

// Writes sources named by single letters, as the servers would. Returns how many stored ones moved.
int write_sources(std::map<char, Intention>& table, std::string_view names) {
  std::vector<Intention> rules(names.size());
  std::vector<const Intention*> stored;
  for (const char name : names) stored.push_back(table.contains(name) ? &table.at(name) : nullptr);
  assign_positions(rules, stored);
  int moved = 0;
  std::map<char, Intention> next;
  for (std::size_t i = 0; i < names.size(); ++i) {
    rules[i].id = std::string(1, names[i]);
    if (stored[i] != nullptr && rules[i].position == 0) rules[i].position = stored[i]->position;
    if (stored[i] != nullptr && rules[i].position != stored[i]->position) ++moved;
    next[names[i]] = rules[i];
  }
  EXPECT(std::ranges::is_sorted(rules, is_listed_before));
  table = std::move(next);
  return moved;
}

TEST_CASE("sources keep their written order, and inserting one does not move the others") {
  std::map<char, Intention> table{{'a', {.id = "a"}}, {'b', {.id = "b"}}};  // from an earlier release
  EXPECT_EQ(write_sources(table, "ab"), 0);
  EXPECT_EQ(write_sources(table, "ba"), 2);
  EXPECT_EQ(write_sources(table, "zbyxac"), 0);
  EXPECT_EQ(write_sources(table, "zxc"), 0);
  EXPECT_EQ(write_sources(table, "xcz"), 1);
  std::string names = "xcz";
  int moved = 0;
  for (char name = 'A'; name <= 'Z'; ++name) moved += write_sources(table, names.insert(0, 1, name));
  EXPECT(moved > 0);  // the gap was used up
}

}  // namespace mesh::model::entry_json_test
