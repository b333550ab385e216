#include "net/http/header_case.h"

#include <algorithm>
#include <bitset>

#include "base/os/uninitialized.h"
#include "base/text/scan.h"
#include "base/text/short_text.h"

namespace mesh::net {

namespace {

// These follow the names, in this order. Agents of release 0.2.0 take them for names that no header has.
constexpr std::string_view kCloseMember = ",:close";
constexpr std::string_view kReasonMember = ",:reason=";

bool has_capitals(std::string_view name) {
  return any_word(name, [](TextWord word) { return word.upper(); });
}

// A comma-separated list of the names that contain capitals. A name in lower case is listed only if the same
// name follows with capitals.
class CapitalizedNames {
 public:
  explicit CapitalizedNames(const HttpHeaders& headers) {
    const auto fields = headers.fields();
    std::uint64_t lower_case_sizes = 0;  // a filter that avoids most searches
    for (const HttpHeaders::Field& field : fields) {
      const std::uint64_t size_bit = std::uint64_t{1} << (field.first.size() % 64);
      if (!has_capitals(field.first)) {
        lower_case_sizes |= size_bit;
        continue;
      }
      if ((lower_case_sizes & size_bit) != 0) append_lower_case({fields.data(), &field}, field.first);
      append(field.first);
    }
  }
  [[nodiscard]] std::string_view text() const {
    return end_ == names_ ? std::string_view() : std::string_view(names_, end_);
  }

 private:
  void append(std::string_view name) {
    if (std::ssize(name) >= std::end(names_) - end_) return;
    if (end_ != names_) *end_++ = ',';
    end_ = copy_text(end_, name);
  }
  void append_lower_case(std::span<const HttpHeaders::Field> earlier, std::string_view name) {
    for (auto field = earlier.rbegin(); field != earlier.rend(); ++field) {
      if (!equals_ignore_case(field->first, name)) continue;
      if (has_capitals(field->first)) return;
      append(field->first);
    }
  }

  char names_[kHeaderCaseBytesMax];
  char* end_ = names_;
};

// An empty field shields an application's own.
void add_unless_empty(HttpHeaders& headers, std::string_view names) {
  if (!names.empty() || headers.get(kResponseCaseHeader)) headers.add(kResponseCaseHeader, names);
}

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
  std::bitset<2 * kHeaderCaseNamesMax> done;  // routes and agents add fields
  const auto fields = headers.fields().first(std::min(headers.fields().size(), done.size()));
  std::size_t first = 0;  // the fields before it are done
  for (std::size_t count = 0; !names.empty() && count < kHeaderCaseNamesMax; ++count) {
    const std::string_view name = take_until(names, ',');
    std::size_t at = first;
    while (at < fields.size() && (done[at] || !equals_ignore_case(fields[at].first, name))) ++at;
    if (at == fields.size()) continue;
    headers.respell(at, name);
    done[at] = true;
    if (at == first) ++first;
  }
}

}  // namespace

// A request always has the field, to announce support.
void record_header_case(HttpRequest& request) {
  MESH_UNINITIALIZED const CapitalizedNames names(request.headers);
  request.headers.add(kRequestCaseHeader, names.text());
}

void record_response_form(HttpResponse& response) {
  MESH_UNINITIALIZED const CapitalizedNames names(response.headers);
  if (response.closes || response.reason) {
    std::string value(names.text());
    if (response.closes) value.append(kCloseMember);
    if (response.reason) value.append(kReasonMember).append(trim_spaces(*response.reason));
    return response.headers.add(kResponseCaseHeader, value);
  }
  add_unless_empty(response.headers, names.text());
}

void record_trailer_case(HttpHeaders& trailers) {
  MESH_UNINITIALIZED const CapitalizedNames names(trailers);
  add_unless_empty(trailers, names.text());
}

void restore_trailer_case(HttpHeaders& trailers) {
  if (const auto names = take_last_field(trailers, kResponseCaseHeader)) respell_names(trailers, *names);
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
