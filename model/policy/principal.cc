#include "model/policy/principal.h"

#include <algorithm>

#include "base/ascii.h"
#include "model/catalog/catalog.h"
#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(Principal, MESH_PRINCIPAL_FIELDS)
MESH_MESSAGE_TABLE(Forwarder, MESH_FORWARDER_FIELDS)

namespace {

constexpr std::size_t kNameSuffixBytes = 8;  // room for "~2" and so on

bool is_person_name_byte(char c) {
  c = to_lower(c);
  return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') ||
         std::string_view("._@+-~").find(c) != std::string_view::npos;
}

Status check_principal_text(std::string_view what, std::string_view text) {
  const std::string fault = text_fault(text, kPrincipalTextBytesMax);
  return fault.empty() ? Status() : error(Code::Invalid, "{} {}", what, fault);
}

}  // namespace

std::string person_name_for(std::string_view user) {
  std::string name = fold_name(user.substr(0, kPrincipalNameBytesMax - kNameSuffixBytes));
  std::ranges::replace_if(name, [](char c) { return !is_person_name_byte(c); }, '_');
  return std::string(kPersonPrefix) + name;
}

Status check_principal_name(std::string_view name) {
  const std::string_view rest = name.substr(name.find('/') + 1);
  const bool fits = !rest.empty() && rest != "*" && text_fault(rest, kPrincipalNameBytesMax).empty();
  if (fits &&
      (is_group_source(name) || (is_person_source(name) && std::ranges::all_of(rest, is_person_name_byte))))
    return {};
  return error(
      Code::Invalid,
      "\"{}\" is not a valid name; use group/NAME, or person/NAME with letters, digits and . _ @ + - ~, "
      "of at most {} bytes",
      name.substr(0, kServiceNameMax), kPrincipalNameBytesMax);
}

Status check_principal(const Principal& principal) {
  MESH_TRY_STATUS(check_principal_name(principal.name));
  if (principal.subject.empty()) return error(Code::Invalid, "{} needs a subject", principal.name);
  if (principal.issuer.empty() && is_group_source(principal.name))
    return error(Code::Invalid, "{} needs an issuer, because groups come from single sign-on",
                 principal.name);
  MESH_TRY_STATUS(check_principal_text("the issuer", principal.issuer));
  MESH_TRY_STATUS(check_principal_text("the subject", principal.subject));
  if (principal.groups.size() > kPersonGroupsMax)
    return error(Code::Invalid, "{} is in more than {} groups; have the provider send fewer", principal.name,
                 kPersonGroupsMax);
  for (const std::string& group : principal.groups)
    MESH_TRY_STATUS(check_principal_text("a group's name", group));
  return {};
}

bool is_member_of(const Principal& person, const Principal& group) {
  return person.issuer == group.issuer && std::ranges::binary_search(person.groups, group.subject);
}

std::vector<std::string> group_sources_of(const Catalog& catalog, std::string_view source) {
  std::vector<std::string> groups;
  const Principal* person = is_person_source(source) ? catalog.principals().find(fold_name(source)) : nullptr;
  if (person == nullptr) return groups;
  catalog.principals().each(kGroupPrefix, [&](const Bytes&, const Principal& group) {
    if (is_member_of(*person, group)) groups.push_back(group.name);
  });
  return groups;
}

}  // namespace mesh::model
