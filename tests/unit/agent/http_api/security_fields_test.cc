// Generated from the field tables: every path to a security field, blank or misspelled, in every syntax.
#include <set>

#include "agent/http_api/ignored_fields.h"
#include "agent/http_api/v1/bodies.h"
#include "base/schema/message_tree.h"
#include "base/schema/message_yaml.h"
#include "base/text/document.h"
#include "model/acl/acl.h"
#include "model/config/config.h"
#include "model/plan/policy_file.h"
#include "model/plan/short_form.h"
#include "model/policy/service_intentions.h"
#include "model/routing/entry_json.h"
#include "tests/test.h"

namespace mesh::agent::security_fields_test {

using Path = std::vector<const FieldRow*>;
using Reader = std::string (*)(const std::string& text);  // returns the errors
enum class Syntax : std::uint8_t { Json, Yaml, Hcl };
constexpr FieldFlags kEither = kSecurity | kConsulSecurity;
constexpr std::string_view kBlank = "cannot be blank";

std::string name_of(const FieldRow& row) { return std::string(row.json.substr(0, row.json.find('|'))); }
bool mentions(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

std::vector<Path> paths_in(const MessageTable& table) {
  std::vector<Path> paths;
  for (const FieldRow& row : table.rows) {
    if (row.has(kHidden | kOutput)) continue;
    paths.push_back({&row});
    if (row.kind != FieldKind::Message) continue;
    for (Path& path : paths_in(row.element->message())) {
      path.insert(path.begin(), &row);
      paths.push_back(std::move(path));
    }
  }
  return paths;
}

std::string document(Syntax syntax, const Path& path, const std::string& name, std::string_view value) {
  const auto member = [syntax](const std::string& key, std::string_view text) {
    if (syntax == Syntax::Json) return fmt::format("\"{}\":{}", key, text);
    return fmt::format("{}{} {}", to_snake(key), syntax == Syntax::Hcl ? " =" : ":", text);
  };
  std::string text = member(name, value);
  for (auto row = path.rbegin() + 1; row != path.rend(); ++row) {
    text = fmt::format("{{{}}}", text);
    if ((*row)->shape == FieldShape::List) text = fmt::format("[{}]", text);
    if ((*row)->shape == FieldShape::Map) text = fmt::format("{{{}}}", member("a", text));
    text = member(name_of(**row), text);
  }
  return syntax == Syntax::Json ? fmt::format("{{{}}}", text) : text;
}

template <class T>
std::string errors_of(const Result<T>& result) {
  return result.ok() ? "" : result.error().message;
}

template <class M>
std::string request(const std::string& text) {
  return errors_of(from_request_json<M>(parse_json(text).value(), {.allow_idle = true}));
}

std::string entry_request(const std::string& text) {
  std::vector<std::string> ignored;
  return errors_of(model::read_entry(parse_json(text).value(), ignored));
}

template <class M>
std::string file(const std::string& text) {
  std::vector<YamlFinding> findings;
  (void)from_yaml<M>(parse_document(text, "f", findings), "f", findings);
  return findings.empty() ? "" : findings_error(findings).message;
}

std::string policy_file(std::string_view kind, const std::string& text) {
  const std::string whole =
      looks_like_json(text) ? fmt::format(R"({{"Kind":"{}",{})", kind, text.substr(1))
                            : fmt::format("kind{} \"{}\"\n{}", looks_like_hcl(text) ? " =" : ":", kind, text);
  std::vector<YamlFinding> findings;
  return errors_of(model::read_policy_file(whole, "f", findings));
}
std::string entry_file(const std::string& text) { return policy_file("http-route", text); }
std::string intentions_file(const std::string& text) { return policy_file("service-intentions", text); }

// `from_consul`: Consul's clients can produce this input.
void check_fields(const MessageTable& table, Reader read, Syntax syntax, bool from_consul) {
  std::size_t checked = 0;
  for (const Path& path : paths_in(table)) {
    const FieldRow& row = *path.back();
    if (!row.has(kEither) || (row.has(kFilesOnly) && from_consul && syntax == Syntax::Json)) continue;
    ++checked;
    const auto expect = [&](const std::string& key, std::string_view value, std::string_view part,
                            bool wanted) {
      const std::string text = document(syntax, path, key, value), errors = read(text);
      INFO(text, " -> ", errors);
      EXPECT_EQ(mentions(errors, part), wanted);
    };
    const FieldRow& parent = *path[path.size() - std::min<std::size_t>(2, path.size())];
    const bool blanks_parent = parent.has(kSecurity) && parent.shape == FieldShape::One;
    const bool strict = !from_consul || row.has(kSecurity) || blanks_parent;
    const bool is_text =
        (row.kind == FieldKind::Text || row.kind == FieldKind::Enum) && row.shape != FieldShape::List;
    const std::string name = name_of(row), typo = name + name.back();
    expect(name, "null", kBlank, strict);
    expect(name, R"("")", kBlank, strict || !is_text);
    if (syntax == Syntax::Yaml) expect(name, "", kBlank, true);
    expect(typo, R"("x")", "unknown", true);
    if (strict && !blanks_parent) expect(typo, R"("")", "unknown", true);
  }
  EXPECT(checked > 0);
}

template <class... M>
void check_requests() {
  (check_fields(M::table(), request<M>, Syntax::Json, true), ...);
}

TEST_CASE("security fields: requests") {
  check_fields(model::ConfigEntry::table(), entry_request, Syntax::Json, true);
  check_requests<model::Intention, model::ServiceDefinition, model::AclObject, CatalogRegistration,
                 JoinTokenBody>();
}

TEST_CASE("security fields: files") {
  for (const Syntax syntax : {Syntax::Json, Syntax::Yaml, Syntax::Hcl}) {
    check_fields(model::ConfigEntry::table(), entry_file, syntax, syntax == Syntax::Json);
    check_fields(model::ServiceIntentions::table(), intentions_file, syntax, syntax == Syntax::Json);
    check_fields(model::ShortService::table(), file<model::ShortService>, syntax, false);
    check_fields(model::ConfigFile::table(), file<model::ConfigFile>, syntax, false);
  }
}

TEST_CASE("security fields: a field with a telling name has a flag") {
  const std::set<std::string> names{"APIKey",          "Allow",       "Audiences", "CORS", "ClientLimits",
                                    "EnvoyExtensions", "Exposure",    "Issuer",    "JWT",  "Login",
                                    "OpenAPI",         "Permissions", "Process",   "TLS",  "TrustedCA",
                                    "VerifyClaims"};
  for (const MessageTable* table : {&model::ConfigEntry::table(), &model::ServiceIntentions::table(),
                                    &model::Intention::table(), &model::ServiceDefinition::table()})
    for (const Path& path : paths_in(*table)) {
      const FieldRow& row = *path.back();
      INFO(name_of(row));
      EXPECT((row.has(kEither) || !names.contains(name_of(row))));
      // Otherwise meshd would reject its own output.
      if (row.has(kEither) && row.kind == FieldKind::Text) EXPECT(row.has(kOmitEmpty));
    }
}

TEST_CASE("security fields: blocks") {
  EXPECT(mentions(file<model::Ingress>("tls:\n  certificate:\n  key: ''\n"), kBlank));
  EXPECT_EQ(file<model::Ingress>("allow: []\ntls: {}"), "");
  EXPECT_EQ(file<model::ConfigFile>("tls:\nhttps:\nhttp_config:\n"), "");
}

TEST_CASE("security fields: the zero values of Consul's Go client") {
  EXPECT_EQ(entry_request(R"({"Kind":"api-gateway","Name":"a","Listeners":[{"Hostname":"","Port":80,
      "TLS":{"Certificates":null,"MinVersion":""},"Override":null,"Default":null}]})"),
            "");
  EXPECT_EQ(entry_request(R"({"Kind":"http-route","Name":"a","Hostnames":null,"Rules":[{"Matches":null,
      "Filters":{"Headers":null,"URLRewrite":null,"RetryFilter":null,"TimeoutFilter":null,"JWT":null}}]})"),
            "");
}

}  // namespace mesh::agent::security_fields_test
