// A configuration file in any syntax and encoding, with address templates. An accepted one has usable
// addresses. The text is also read as the standard input of `meshctl apply`.
#include <cstdint>

#include "base/check.h"
#include "cli/policy/policy_files.h"
#include "model/config/config.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using Interfaces = std::vector<mesh::model::InterfaceAddress>;
  const std::string text(reinterpret_cast<const char*>(data), size);
  const auto policy = mesh::cli::parse_policy_text(text, "-");
  CHECK(policy.ok() || !policy.error().message.empty());
  mesh::model::ConfigTexts texts;
  texts.yaml.push_back({"f", text});
  texts.list_interfaces = []() -> mesh::Result<Interfaces> {
    return Interfaces{{"eth0", "10.0.0.5", 24, 1, true}, {"eth1", "fd00::5", 64, 1, false}};
  };
  const auto config = mesh::model::parse_config({}, texts);
  if (!config.ok()) return 0;
  CHECK(!config->http_addresses().empty() && !config->dns_addresses().empty());
  (void)mesh::model::config_warnings(*config);
  return 0;
}
