// The input as CNI_ARGS, as a CNI configuration and as the bootstrap command's arguments.
#include <cstdint>
#include <sstream>

#include "base/check.h"
#include "cli/nomad/hook_messages.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  if (const auto ports = cli::cni_open_ports(text); ports.ok()) {
    for (const JsonValue& port : *ports) CHECK(port.integer().value_or(-1) >= 0 && port.integer() <= 65535);
  }
  if (const auto config = parse_json(text); config.ok()) {
    if (const auto result = cli::cni_add_result(*config); result.ok()) CHECK(result->find("dns") != nullptr);
  }
  std::vector<std::string> words;
  std::istringstream stream(text);
  for (std::string word; stream >> word;) words.push_back(word);
  if (const auto arguments = cli::parse_bootstrap_arguments(words); arguments.ok()) {
    CHECK(!arguments->proxy_id.empty());
    (void)cli::is_ambiguous_proxy_id(arguments->proxy_id, "a", "g");
  }
  return 0;
}
