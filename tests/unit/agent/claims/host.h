// The local state of one agent, with registrations by restricted writers.
#pragma once

#include "agent/claims/admission.h"
#include "agent/state/sync.h"
#include "base/schema/message_json.h"
#include "base/schema/message_yaml.h"
#include "tests/test.h"

namespace mesh::agent::claims_test {

inline const model::Node kNode{.id = model::NodeId("aaaaaaaa-0000-4000-8000-000000000001"),
                               .name = "a",
                               .address = "198.51.100.1",
                               .version = "1"};

struct Host {
  AgentView view{
      .datacenter = "dc1", .domain = "mesh", .local = LocalState(kNode), .catalog = {}, .leader = {}};

  static model::ServiceDefinition define(const std::string& name, const std::string& fields) {
    return from_json<model::ServiceDefinition>(
               parse_json(fmt::format(R"({{"Name":"{}",{}}})", name, fields)).value())
        .value();
  }
  // As in a file; `fields` is YAML.
  static model::ServiceDefinition write(const std::string& name, const std::string& fields) {
    std::vector<YamlFinding> findings;
    const YamlNode node = parse_yaml(fmt::format("{{name: {}, {}}}", name, fields), "test", findings);
    auto definition = from_yaml<model::ServiceDefinition>(node, "test", findings);
    REQUIRE(findings.empty());
    return definition;
  }
  void configure(const std::string& name, const std::string& fields) {
    REQUIRE(view.local.add_service(write(name, fields), {.source = Source::File}).ok());
  }
  // Without checks, as an older release did.
  void store(const std::string& name, const std::string& fields) {
    REQUIRE(view.local.add_service(define(name, fields), {}).ok());
  }
  Result<ClaimRecord> admit(const std::string& name, const std::string& fields) const {
    LocalState next = view.local;
    REQUIRE(next.add_service(define(name, fields), {}).ok());
    const auto writer =
        model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Write, name}});
    return ClaimAdmission(view, writer, nullptr, *next.services().find(name)).admit_service({}, {}, {});
  }
};

inline ListOf<model::ServiceInstance> published(const LocalState& local, const model::Catalog& catalog) {
  return diff(local, catalog).registration.value_or(model::RegisterCommand{}).services;
}

}  // namespace mesh::agent::claims_test
