#include "model/routing/header_changes.h"

#include <algorithm>

#include "base/ascii.h"
#include "model/faults.h"

namespace mesh::model {

namespace {

constexpr std::string_view kAddressVariable = "%DOWNSTREAM_REMOTE_ADDRESS%";
constexpr std::string_view kIpVariable = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%";
constexpr std::string_view kPercentEscape = "%%";
constexpr std::size_t kHeaderValuesBytesMax = 32 * 1024;  // of one HeaderChanges

// The variable or escape at the start of `text`, or else its first character.
std::string_view first_token(std::string_view text) {
  for (const std::string_view token : {kPercentEscape, kAddressVariable, kIpVariable})
    if (text.starts_with(token)) return token;
  return text.substr(0, 1);
}

// The first thing that looks like another of Envoy's variables, such as %HOSTNAME% or %REQ(name)%.
std::string_view unknown_variable(std::string_view value) {
  for (std::size_t at = value.find('%'); at != value.npos; at = value.find('%')) {
    value.remove_prefix(at);
    const std::size_t known = first_token(value).size();
    const std::size_t name_end = value.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789", 1);
    const std::size_t end = value.find('%', 1);
    if (known == 1 && end != value.npos && is_letter(value[1]) && name_end > 3 && std::string_view("%(:").find(value[name_end]) != value.npos) {
      const bool url_encoded = hex_value(value[1]) >= 0 && hex_value(value[2]) >= 0;
      if (!url_encoded || value.starts_with("%CEL(") || value.starts_with("%ACCESS_LOG_TYPE%")) return value.substr(0, end + 1);
    }
    value.remove_prefix(known);
  }
  return {};
}

bool uses_templates(const void* /*entry*/, const void* changes) { return has_templates(*static_cast<const HeaderChanges*>(changes)); }

bool was_rejected_at_level_3(const void* /*entry*/, const void* message) {
  const auto rejected = [](const auto& header) { return header.second.size() > kServiceMetaValueMax || header.second.find('%') != header.second.rfind('%'); };
  const auto& changes = *static_cast<const HeaderChanges*>(message);
  return std::ranges::any_of(changes.set, rejected) || std::ranges::any_of(changes.add, rejected);
}

constexpr Feature kRelaxedHeaderValues{.level = 4, .applies = was_rejected_at_level_3};
constexpr Feature kHeaderTemplates{4, OlderAgents::Excluded, "header variables or %%", uses_templates, &kRelaxedHeaderValues};

}  // namespace

MESH_MESSAGE_TABLE(HeaderChanges, MESH_HEADER_CHANGES_FIELDS)

bool is_header_template(std::string_view value) {
  for (std::size_t at = value.find('%'); at != value.npos; at = value.find('%', at + 1))
    if (first_token(value.substr(at)).size() > 1) return true;
  return false;
}

std::string expand_header_value(std::string_view value, const HeaderVariables& variables) {
  const std::string& ip = variables.client_ip;
  std::string out;
  for (std::size_t at = value.find('%'); at != value.npos; at = value.find('%')) {
    const std::string_view token = first_token(value.substr(at));
    out += value.substr(0, at);
    if (token == kIpVariable) out += ip;
    else if (token != kAddressVariable) out += '%';
    else if (ip.find(':') == ip.npos) out += fmt::format("{}:{}", ip, variables.client_port);
    else out += fmt::format("[{}]:{}", ip, variables.client_port);
    value.remove_prefix(at + token.size());
  }
  return out.append(value);
}

bool has_templates(const HeaderChanges& changes) {
  const auto is_template = [](const auto& header) { return is_header_template(header.second); };
  return std::ranges::any_of(changes.set, is_template) || std::ranges::any_of(changes.add, is_template);
}

bool is_header_name(std::string_view name) {
  constexpr std::string_view kMarks = "!#$%&'*+-.^_`|~";  // RFC 9110 section 5.6.2
  const auto good = [&](char c) { return is_letter(c) || is_digit(c) || kMarks.find(c) != kMarks.npos; };
  return !name.empty() && std::all_of(name.begin(), name.end(), good);
}

bool is_framing_header(std::string_view name) {
  const std::string folded = fold_name(name);
  constexpr std::string_view kFraming[] = {"connection", "content-length", "keep-alive", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade"};
  return folded.starts_with("x-meshd-") || std::find(std::begin(kFraming), std::end(kFraming), folded) != std::end(kFraming);
}

bool is_authority(std::string_view host) {
  const auto in_host = [](char c) { return is_letter(c) || is_digit(c) || std::string_view("-._:[]").find(c) != std::string_view::npos; };
  return host.size() <= kDnsNameMax && std::all_of(host.begin(), host.end(), in_host);
}

void header_faults(std::string_view field, const HeaderChanges& changes, Faults& faults) {
  const auto name = [&](const std::string& header) {
    if (!is_header_name(header)) faults.add("{}: '{}' is not a valid header name", field, header.substr(0, 64));
    else if (is_framing_header(header)) faults.add("{}: a route cannot modify {}", field, header);
  };
  faults.at_most(field, changes.add.size() + changes.set.size() + changes.remove.size(), kHeaderChangesMax);
  for (const std::string& header : changes.remove) name(header);
  const auto is_host = [](const std::string& header) { return same_name(header, "host"); };
  if (std::any_of(changes.remove.begin(), changes.remove.end(), is_host) || std::any_of(changes.add.begin(), changes.add.end(), [&](const auto& one) { return is_host(one.first); }))
    faults.add("{}: a request has exactly one Host header; use Set to replace it", field);
  std::size_t bytes = 0;
  for (const MapOf<std::string>* values : {&changes.set, &changes.add}) {
    for (const auto& [header, value] : *values) {
      name(header);
      if (const std::string fault = text_fault(value, kHeaderValueBytesMax); !fault.empty()) faults.add("{}: the value of {} {}", field, header, fault);
      if (is_host(header) && (value.empty() || !is_authority(value))) faults.add("{}: Host {} is not a valid host name or address", field, value.substr(0, 64));
      if (const std::string_view variable = unknown_variable(value); !variable.empty())
        faults.add("{}: {} contains the Envoy variable {}, which is not supported; use {} or {}, or %% for a percent sign", field, header,
                   variable.substr(0, 64), kAddressVariable, kIpVariable);
      bytes += value.size();
    }
  }
  if (bytes > kHeaderValuesBytesMax) faults.add("{}: the values have {} bytes together; the limit is {}", field, bytes, kHeaderValuesBytesMax);
}

}  // namespace mesh::model
