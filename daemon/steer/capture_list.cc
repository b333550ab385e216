#include "daemon/steer/capture_list.h"

#include <algorithm>

#include <fmt/core.h>

#include "base/text/unit_name.h"

namespace mesh::steer {

namespace {

constexpr std::string_view kUser = "user:";
constexpr std::string_view kExcept = "except ";
constexpr std::string_view kEgress = "egress ";
constexpr std::size_t kNameBytesMax = 1024;

bool is_plain(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c != 127; });
}

Result<CaptureTarget> parse_cgroup(std::string_view path) {
  while (path.ends_with('/')) path.remove_suffix(1);
  if (path.empty()) return error(Code::Invalid, "'/' matches every process on this host; specify a unit, a control group or a user");
  if ((std::string(path) + "/").find("/../") != std::string::npos) return error(Code::Invalid, "'{}' must not contain '..'", path);
  return CaptureTarget{CaptureTarget::Kind::Cgroup, std::string(path.substr(1))};
}

std::string_view trimmed(std::string_view line) {
  while (line.starts_with(' ') || line.starts_with('\t')) line.remove_prefix(1);
  while (line.ends_with(' ') || line.ends_with('\t') || line.ends_with('\r')) line.remove_suffix(1);
  return line;
}

std::string_view take_word(std::string_view& line) {
  const std::string_view word = line.substr(0, line.find(' '));
  line = trimmed(line.substr(word.size()));
  return word;
}

// count|mesh TARGET [NETWORK...]
Result<EgressPolicy> parse_egress(std::string_view line) {
  const auto egress = enum_from_text<Egress>(take_word(line));
  if (!egress || *egress == Egress::Open) return error(Code::Invalid, "expected 'egress mesh TARGET' or 'egress count TARGET'");
  MESH_TRY(target, CaptureTarget::parse(take_word(line)));
  EgressPolicy policy{std::move(target), *egress};
  while (!line.empty()) {
    MESH_TRY(network, net::IpNetwork::parse(take_word(line)));
    if (policy.networks.size() == kEgressNetworksMax) return error(Code::Invalid, "more than {} networks", kEgressNetworksMax);
    policy.networks.push_back(network);
  }
  return policy;
}

Status take_egress(std::string_view line, CaptureList& list) {
  MESH_TRY(policy, parse_egress(line));
  const auto same = [&](const EgressPolicy& other) { return other.target == policy.target; };
  if (const auto first = std::find_if(list.egress.begin(), list.egress.end(), same); first != list.egress.end()) {
    if (!policy.target.is_template()) return error(Code::Invalid, "duplicate policy for {}", policy.target.to_string());
    if (policy.egress > first->egress) *first = std::move(policy);  // a released list may have both spellings of a template
    return {};
  }
  if (list.egress.size() == kEgressPoliciesMax) return error(Code::Invalid, "more than {} 'egress' lines", kEgressPoliciesMax);
  list.egress.push_back(std::move(policy));
  return {};
}

Status take_line(std::string_view line, CaptureList& list) {
  if (line.empty() || line.starts_with('#')) return {};
  if (line.starts_with(kEgress)) return take_egress(trimmed(line.substr(kEgress.size())), list);
  if (line.starts_with(kExcept)) {
    MESH_TRY(network, net::IpNetwork::parse(trimmed(line.substr(kExcept.size()))));
    if (list.exceptions.size() == kExceptionsMax) return error(Code::Invalid, "more than {} 'except' lines", kExceptionsMax);
    list.exceptions.push_back(network);
    return {};
  }
  MESH_TRY(target, CaptureTarget::parse(line));
  if (list.targets.size() == kCapturesMax) return error(Code::Invalid, "more than {} captures", kCapturesMax);
  list.targets.push_back(std::move(target));
  return {};
}

}  // namespace

Result<CaptureTarget> CaptureTarget::parse(std::string_view text) {
  if (text.empty() || text.size() > kNameBytesMax || !is_plain(text))
    return error(Code::Invalid, "the target must be a unit (legacy.service), a control group (/system.slice/legacy) or a user (user:shop)");
  if (text.starts_with('/')) return parse_cgroup(text);
  if (text.starts_with(kUser) && text.size() > kUser.size()) return CaptureTarget{Kind::User, std::string(text.substr(kUser.size()))};
  if (text.find('/') != std::string_view::npos || text.starts_with(kUser) || text.ends_with(".slice"))
    return error(Code::Invalid, "'{0}' is not a service or scope; write a control group as /PATH, as in /system.slice", text);
  const bool whole = text.ends_with(".service") || text.ends_with(".scope");
  return CaptureTarget{Kind::Unit, canonical_unit(whole ? std::string(text) : fmt::format("{}.service", text))};
}

bool CaptureTarget::is_template() const { return kind == Kind::Unit && is_template_unit(name); }

std::string CaptureTarget::to_string() const {
  switch (kind) {
    case Kind::Unit: return name;
    case Kind::Cgroup: return "/" + name;
    case Kind::User: return std::string(kUser) + name;
  }
  return "?";
}

Result<CaptureList> CaptureList::parse(std::string_view text) {
  CaptureList list;
  for (std::size_t number = 1; !text.empty(); ++number) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    MESH_TRY_STATUS(take_line(trimmed(text.substr(0, end)), list).context("while reading line {}", number));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return list;
}

std::vector<CaptureTarget> CaptureList::all_targets() const {
  std::vector<CaptureTarget> all = targets;
  for (const EgressPolicy& policy : egress) all.push_back(policy.target);
  return all;
}

std::string CaptureList::to_text() const {
  std::string out = "# Programs whose connections to registered addresses go through the mesh, and those that may not leave it;\n"
                    "# see 'meshctl capture on --help' and 'meshctl egress mesh --help'.\n";
  for (const CaptureTarget& target : targets) out += target.to_string() + "\n";
  for (const net::IpNetwork& network : exceptions) out += fmt::format("{}{}\n", kExcept, network.to_string());
  for (const EgressPolicy& policy : egress) {
    out += fmt::format("{}{} {}", kEgress, enum_text(policy.egress), policy.target.to_string());
    for (const net::IpNetwork& network : policy.networks) out += " " + network.to_string();
    out += "\n";
  }
  return out;
}

}  // namespace mesh::steer
