// What routes, splits and gateways do to headers, and what they may not. Plain values; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/schema/message.h"

namespace mesh::model {

class Faults;

// What is done to the headers of a request or an answer, in this order.
#define MESH_HEADER_CHANGES_FIELDS(F)                                                                        \
  F(1, ListOf<std::string>, remove, "Remove", "names", kOmitEmpty | kConsulSecurity, kSince<2>)              \
  F(2, MapOf<std::string>, set, "Set", "value by name, in place of what is there", kOmitEmpty, kHeaderTemplates) \
  F(3, MapOf<std::string>, add, "Add", "value by name, beside what is there", kOmitEmpty, kHeaderTemplates)
struct HeaderChanges {
  MESH_VERSIONED_MESSAGE(HeaderChanges, MESH_HEADER_CHANGES_FIELDS)
};

inline constexpr std::size_t kHeaderChangesMax = 64;  // of a route or split, each way
inline constexpr std::size_t kHeaderValueBytesMax = 16 * 1024;

// The values of the variables for one request.
struct HeaderVariables {
  std::string client_ip;
  std::uint16_t client_port = 0;  // 0 if a proxy reported the client without one
};

// Whether the value has a variable or a %% escape. Any other percent sign stands for itself.
[[nodiscard]] bool is_header_template(std::string_view value);
[[nodiscard]] std::string expand_header_value(std::string_view value, const HeaderVariables& variables);
[[nodiscard]] bool has_templates(const HeaderChanges& changes);

void header_faults(std::string_view field, const HeaderChanges& changes, Faults& faults);

// Whether a header can have this name (RFC 9110 section 5.6.2), and whether it frames a message or is said between agents.
[[nodiscard]] bool is_header_name(std::string_view name);
[[nodiscard]] bool is_framing_header(std::string_view name);
// A name or address, with its port or without.
[[nodiscard]] bool is_authority(std::string_view host);

}  // namespace mesh::model
