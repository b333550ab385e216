// HCL, and what is read from it: rules of ACL, and Consul's configuration. What is refused is told why; what is a tree of Consul's becomes one
// that our own reader can judge.
#include <cstdint>

#include "base/check.h"
#include "base/text/hcl.h"
#include "base/schema/message_yaml.h"
#include "model/acl/acl.h"
#include "model/config/config.h"
#include "model/config/consul_config.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  std::vector<YamlFinding> findings;
  model::ConsulSettings config;
  config.add(text, "f", findings);
  if (!findings.empty()) {
    CHECK(findings[0].mark.line >= 1 && !findings[0].message.empty());
    return 0;
  }
  const YamlNode root = model::combine_translated_files(model::translate_consul_config(config, findings));
  (void)from_yaml<model::ConfigFile>(root, "f", findings);
  for (const YamlFinding& finding : findings) CHECK(!finding.message.ends_with(": unknown name"), "Consul's key was not left out: {}", finding.message);
  const auto rules = model::parse_acl_rules(text);
  for (std::size_t i = 0; rules.ok() && i < rules->size(); ++i) CHECK(has_names((*rules)[i].resource) || (!(*rules)[i].prefix && (*rules)[i].name.empty()));
  return 0;
}
