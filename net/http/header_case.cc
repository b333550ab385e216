#include "net/http/header_case.h"

#include <algorithm>

#include "base/text/short_text.h"

namespace mesh::net {

namespace {

bool has_capitals(std::string_view name) {
  return any_word(name, [](TextWord word) { return word.upper(); });
}

}  // namespace

void record_header_case(HttpHeaders& headers, std::string_view field) {
  char names[kHeaderCaseBytesMax];
  char* end = names;
  for (const auto& [name, value] : headers.fields()) {
    if (!has_capitals(name) || std::ssize(name) >= std::end(names) - end) continue;
    if (end != names) *end++ = ',';
    end = copy_text(end, name);
  }
  // A request always has the field, to announce support. An empty one also shields an application's own.
  if (end == names && field == kResponseCaseHeader && !headers.get(field)) return;
  headers.add(field, end == names ? std::string_view() : std::string_view(names, end));
}

bool restore_header_case(HttpHeaders& headers, std::string_view field) {
  if (!headers.may_have(field)) return false;
  auto fields = headers.fields();
  const auto found =
      std::find_if(fields.rbegin(), fields.rend(), [field](const auto& one) { return one.first == field; });
  if (found == fields.rend()) return false;
  std::string_view rest = found->second.substr(0, kHeaderCaseBytesMax);
  headers.erase(static_cast<std::size_t>(fields.rend() - found - 1));
  fields = headers.fields();
  auto first = fields.begin();  // the fields before it are done
  for (std::size_t count = 0; !rest.empty() && count < kHeaderCaseNamesMax; ++count) {
    const std::string_view name = take_member(rest);
    const auto target = std::ranges::find_if(first, fields.end(), [name](const auto& one) {
      return equals_ignore_case(one.first, name) && !has_capitals(one.first);
    });
    if (target == fields.end()) continue;
    headers.respell(static_cast<std::size_t>(target - fields.begin()), name);
    if (target == first) ++first;
  }
  return true;
}

}  // namespace mesh::net
