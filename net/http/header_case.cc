#include "net/http/header_case.h"

#include <algorithm>

#include "base/ascii.h"

namespace mesh::net {

void record_header_case(HttpHeaders& headers, std::string_view field) {
  std::string names;
  for (const auto& [name, value] : headers.fields()) {
    if (std::ranges::none_of(name, is_upper) || names.size() + name.size() >= kHeaderCaseBytesMax) continue;
    if (!names.empty()) names += ',';
    names += name;
  }
  headers.add(std::string(field), std::move(names));
}

bool restore_header_case(HttpHeaders& headers, std::string_view field) {
  auto& fields = headers.fields();
  const auto found =
      std::find_if(fields.rbegin(), fields.rend(), [field](const auto& one) { return one.first == field; });
  if (found == fields.rend()) return false;
  const std::string names = std::move(found->second);
  fields.erase(std::next(found).base());
  std::string_view rest = std::string_view(names).substr(0, kHeaderCaseBytesMax);
  for (std::size_t count = 0; !rest.empty() && count < kHeaderCaseNamesMax; ++count) {
    const std::string_view name = take_member(rest);
    const auto target = std::ranges::find_if(fields, [name](const auto& one) {
      return one.first.size() == name.size() && equals_ignore_case(one.first, name) &&
             std::ranges::none_of(one.first, is_upper);
    });
    if (target != fields.end()) target->first = name;
  }
  return true;
}

}  // namespace mesh::net
