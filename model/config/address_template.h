// Address templates in go-sockaddr's syntax, such as {{ GetInterfaceIP "eth0" }}. Only pipelines are
// supported (docs/reference/input-files.md). Pure; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace mesh::model {

inline constexpr std::size_t kAddressTemplateBytesMax = 4096;

struct InterfaceAddress {
  std::string name;
  std::string address;
  unsigned prefix_bits = 0;
  unsigned flags = 0;  // IFF_*
  bool has_default_route = false;
};

[[nodiscard]] inline bool is_address_template(std::string_view text) { return text.find("{{") != text.npos; }

// Replaces each {{ ... }} by its result, which may be empty. Errors: Invalid. They do not depend on
// `interfaces`, so an empty list checks the syntax.
[[nodiscard]] Result<std::string> expand_address_template(std::string_view text,
                                                          const std::vector<InterfaceAddress>& interfaces);

// Splits at whitespace outside of templates, removes the brackets of [IPV6], and drops duplicates.
[[nodiscard]] std::vector<std::string> split_addresses(std::string_view text);

}  // namespace mesh::model
