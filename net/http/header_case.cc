#include "net/http/header_case.h"

#include <algorithm>

#include "base/text/short_text.h"

namespace mesh::net {

namespace {

// These follow the names, in this order. Agents of release 0.2.0 take them for names that no header has.
constexpr std::string_view kCloseMember = ",:close";
constexpr std::string_view kReasonMember = ",:reason=";

bool has_capitals(std::string_view name) {
  return any_word(name, [](TextWord word) { return word.upper(); });
}

// A comma-separated list of the names that contain capitals.
class CapitalizedNames {
 public:
  explicit CapitalizedNames(const HttpHeaders& headers) {
    for (const auto& [name, value] : headers.fields()) {
      if (!has_capitals(name) || std::ssize(name) >= std::end(names_) - end_) continue;
      if (end_ != names_) *end_++ = ',';
      end_ = copy_text(end_, name);
    }
  }
  [[nodiscard]] std::string_view text() const {
    return end_ == names_ ? std::string_view() : std::string_view(names_, end_);
  }

 private:
  char names_[kHeaderCaseBytesMax];
  char* end_ = names_;
};

std::optional<std::string_view> take_last_field(HttpHeaders& headers, std::string_view field) {
  if (!headers.may_have(field)) return std::nullopt;
  const auto fields = headers.fields();
  const auto found =
      std::find_if(fields.rbegin(), fields.rend(), [field](const auto& one) { return one.first == field; });
  if (found == fields.rend()) return std::nullopt;
  const std::string_view value = found->second;
  headers.erase(static_cast<std::size_t>(fields.rend() - found - 1));
  return value;
}

void respell_names(HttpHeaders& headers, std::string_view names) {
  names = names.substr(0, kHeaderCaseBytesMax);
  const auto fields = headers.fields();
  auto first = fields.begin();  // the fields before it are done
  for (std::size_t count = 0; !names.empty() && count < kHeaderCaseNamesMax; ++count) {
    const std::string_view name = take_member(names);
    const auto target = std::ranges::find_if(first, fields.end(), [name](const auto& one) {
      return equals_ignore_case(one.first, name) && !has_capitals(one.first);
    });
    if (target == fields.end()) continue;
    headers.respell(static_cast<std::size_t>(target - fields.begin()), name);
    if (target == first) ++first;
  }
}

}  // namespace

// A request always has the field, to announce support.
void record_header_case(HttpRequest& request) {
  request.headers.add(kRequestCaseHeader, CapitalizedNames(request.headers).text());
}

void record_response_form(HttpResponse& response) {
  const CapitalizedNames names(response.headers);
  if (response.closes || response.reason) {
    std::string value(names.text());
    if (response.closes) value.append(kCloseMember);
    if (response.reason) value.append(kReasonMember).append(trim_spaces(*response.reason));
    return response.headers.add(kResponseCaseHeader, value);
  }
  // An empty field shields an application's own.
  if (!names.text().empty() || response.headers.get(kResponseCaseHeader))
    response.headers.add(kResponseCaseHeader, names.text());
}

bool restore_header_case(HttpRequest& request) {
  const auto names = take_last_field(request.headers, kRequestCaseHeader);
  if (names) respell_names(request.headers, *names);
  return names.has_value();
}

void restore_response_form(HttpResponse& response) {
  const auto value = take_last_field(response.headers, kResponseCaseHeader);
  if (!value) return;
  const std::size_t colon = value->find(':');
  const std::size_t names_end = colon == std::string_view::npos || colon == 0 ? value->size() : colon - 1;
  respell_names(response.headers, value->substr(0, names_end));
  std::string_view rest = value->substr(names_end);
  response.closes = rest.starts_with(kCloseMember);
  if (response.closes) rest.remove_prefix(kCloseMember.size());
  if (rest.starts_with(kReasonMember)) response.reason = rest.substr(kReasonMember.size());
}

}  // namespace mesh::net
