#include "cli/debug/redactor.h"

#include <algorithm>
#include <array>

#include "model/names.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kSecretBytesMin = 6;  // shorter values are not searched for in free text
constexpr std::size_t kBuildIdDigits = 40;

// Field names are in lower case, without underscores, and surrounded by spaces.
constexpr std::string_view kPublicFields =
    " action addr address advertise allow altdomains bind build ca certificate cgroup check checkid client "
    "clusterid datacenter datadir defaultaction defaultsubset destination destinationname dir domain "
    "exposure "
    "exposureexcept file fix format from gateway hostname hostnames hosts id kind leader level method "
    "methods name "
    "node nodeid nodename owner peer policy portname protocol proxyprotocol recursors retryon revision role "
    "rule "
    "rundir scriptchecks service serviceid servicename servicesubset side source sourcename state status tcp "
    "to "
    "trouble trustdomain trustedproxies type udp unit upstreams user version voters what where zone ";
// Nothing below these fields is kept, whatever its own name.
constexpr std::string_view kSensitiveFields =
    " args body consumers encrypt header headers jsonwebkeyset meta nodemeta password queryparam query "
    "requestheaders responseheaders scriptargs secret servicetags token tokens ";

// The first group is removed.
constexpr auto kSecretPatterns = std::to_array<std::string_view>({
    R"((?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|$)))",
    R"((\bmesh1\.[\w.=-]{16,}))",           // join tokens
    R"((\beyJ[\w-]+\.[\w.-]+))",            // JWTs
    R"(://([^\s/"]+)@)",                    // credentials in URLs
    R"(://[^\s/"]+/([^\s"]+))",             // URL paths, as in webhooks
    R"(\?([^\s"=]+=[^\s"]+))",              // query strings
    R"(\bpath(?:=|":)("[^"\n]*"|/\S*))",    // request paths in the access log
    R"(\b(?:exec|provider)=([^\n]+))",      // discovery commands
    R"(\bexit status \d+ ([^\n]+))",        // their error output
    R"(\btokens\.([^\n]+): unknown name)",  // a token that a YAML mistake turned into a key
    R"((?i)\b(?:bearer|basic) +([\w.~+/=-]{8,}))",
    R"((?i)(?:token|secret|password|passphrase|api[_-]?key)(?:=|":)("[^"\n]*"|[^\s"]+))",
    R"(\\"([^\n]*)\\")",                                     // values quoted inside a log field
    R"((?i)([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}))",  // ACL tokens are UUIDs
    R"(([A-Za-z0-9+/]{22,}={1,2})(?:[\s",]|$))",             // keys in base64
    R"(([\w-]{40,}))",                                       // keys in base64url or hex
});

bool lists_field(std::string_view fields, const std::string& field) {
  return field.find(' ') == std::string::npos && fields.find(" " + field + " ") != std::string_view::npos;
}

std::string normal_field_name(std::string_view name) {
  std::string field = model::fold_name(name);
  std::erase(field, '_');
  return field;
}

bool is_metric_name(std::string_view word) {
  return word.starts_with("meshd_") &&
         word.find_first_not_of("abcdefghijklmnopqrstuvwxyz_") == std::string_view::npos;
}

// A crash report needs its build ID, which selects the symbol file.
bool is_build_id(std::string_view before, std::string_view word) {
  return before.ends_with("Build ID: ") && word.size() == kBuildIdDigits &&
         word.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

}  // namespace

Redactor::Redactor()
    : plain_value_(Regex::compile(
                       R"(|true|false|-?\d{1,5}(\.\d+)?|([\d.]+(h|m|s|ms|us|ns))+|\d{4}-\d\d-\d\dT[\d:.]+Z)")
                       .value()),
      plain_key_(Regex::compile(R"([\w.*/:-]*)").value()),
      quoted_value_(Regex::compile(R"re((?s)"(.*)")re").value()) {
  for (const std::string_view pattern : kSecretPatterns) patterns_.push_back(Regex::compile(pattern).value());
}

JsonValue Redactor::filter_field(const std::string& field, const JsonValue& value, bool sensitive) {
  sensitive = sensitive || lists_field(kSensitiveFields, field);
  if (value.is_list()) {
    JsonList items;
    for (const JsonValue& item : value.items()) items.push_back(filter_field(field, item, sensitive));
    return JsonValue(std::move(items));
  }
  if (value.is_object()) {
    JsonMembers members;
    for (const auto& [name, member] : value.members()) {
      // A missing colon or space in YAML makes the value part of the key.
      const bool malformed = !plain_key_.matches(name) ||
                             (member.is_null() && (sensitive || name.find(':') != std::string::npos));
      if (malformed) remember_secret(name);
      members.emplace_back(malformed ? std::string(kRedacted) : name,
                           filter_field(normal_field_name(name), member, sensitive));
    }
    return JsonValue(std::move(members));
  }
  const std::string_view text = value.string().value_or("");
  if (text.empty() || (!sensitive && plain_value_.matches(text))) return value;
  if (!sensitive && lists_field(kPublicFields, field)) {
    if (field.ends_with("id") || field.ends_with("name") || field == "service" || field == "node")
      public_.emplace(text);
    return value;
  }
  if (sensitive) remember_secret(text);
  return JsonValue(std::string(kRedacted));
}

void Redactor::remember_secret(std::string_view secret) {
  // The last word covers "Bearer SECRET" and "--password=SECRET".
  for (const std::string_view part : {secret, secret.substr(secret.find_last_of(" =") + 1)})
    if (part.size() >= kSecretBytesMin) secrets_.emplace(part);
}

std::string Redactor::replace_matches(std::string_view text, const Regex& pattern) const {
  std::string out;
  for (auto groups = pattern.groups_in(text); groups.size() > 1; groups = pattern.groups_in(text)) {
    const std::string_view match = groups[1];
    const auto begin = static_cast<std::size_t>(match.data() - text.data());
    const std::string_view before = text.substr(0, begin);
    const bool is_public = is_metric_name(match) || is_build_id(before, match) || public_.contains(match);
    out.append(before).append(is_public ? match : kRedacted);
    text.remove_prefix(begin + match.size());
  }
  return out.append(text);
}

std::string Redactor::scrub(std::string text) const {
  for (const Regex& pattern : patterns_) text = replace_matches(text, pattern);
  for (const std::string& secret : secrets_) {
    if (public_.contains(secret)) continue;  // for example, a service name repeated in metadata
    std::string out;
    std::size_t done = 0;
    for (std::size_t at = text.find(secret); at != std::string::npos; at = text.find(secret, done)) {
      out.append(text, done, at - done).append(kRedacted);
      done = at + secret.size();
    }
    if (done != 0) text = out.append(text, done);
  }
  return text;
}

JsonValue Redactor::scrub(const JsonValue& value) const {
  if (const auto text = value.string()) return JsonValue(scrub(replace_matches(*text, quoted_value_)));
  if (value.is_list()) {
    JsonList items;
    for (const JsonValue& item : value.items()) items.push_back(scrub(item));
    return JsonValue(std::move(items));
  }
  if (!value.is_object()) return value;
  JsonMembers members;
  for (const auto& [name, member] : value.members()) members.emplace_back(scrub(name), scrub(member));
  return JsonValue(std::move(members));
}

}  // namespace mesh::cli
