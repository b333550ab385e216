#include "model/openapi/contract.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "base/ascii.h"
#include "base/text/scan.h"
#include "model/json_schema/cost.h"
#include "model/routing/path_readings.h"
#include "model/routing/route_chain.h"

namespace mesh::model::openapi {
namespace {

constexpr std::size_t kCandidatesMax = 512;      // operations with the same method and path
constexpr std::int64_t kStepsPerQueryByte = 15;  // each of them parses the query again

bool has_header(HeaderSpan headers, std::string_view wanted) {
  for (const auto [name, value] : headers)
    if (same_text(name, wanted)) return true;
  return false;
}

bool is_preflight(const HttpFacts& request) {
  return request.method == "OPTIONS" && has_header(request.headers, "origin") &&
         has_header(request.headers, "access-control-request-method");
}

Violation no_operation(std::set<std::string_view> allowed) {
  if (allowed.empty()) return {.status = 404, .detail = "the API has no such path"};
  if (allowed.contains("GET")) allowed.insert("HEAD");
  const std::string allow = fmt::format("{}", fmt::join(allowed, ", "));
  return {.status = 405, .detail = "this path allows only " + allow, .allow = allow};
}

bool has_dot_segment(std::string_view path) {
  while (!path.empty())
    if (const std::string_view segment = take_until(path, '/'); segment == "." || segment == "..")
      return true;
  return false;
}

// Rails and others would run another operation than the one that was validated.
Outcome check_method_override(const Operation& operation, const HttpFacts& request) {
  for (const auto [name, value] : request.headers) {
    for (const std::string_view header : {"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"}) {
      if (!same_to_programs(name, header) || value == request.method) continue;
      const auto is_it = [header](const Parameter& parameter) { return same_text(parameter.name, header); };
      if (std::ranges::none_of(operation.parameters, is_it))
        return Violation{.detail = fmt::format("the API does not declare the header {}", header),
                         .in = "header",
                         .name = std::string(header)};
    }
  }
  return std::nullopt;
}

Outcome check_parameters(const Router::Target& target, const Router::Match& match, const HttpFacts& request,
                         const ValueChecker& checker) {
  const Operation& operation = *target.operation;
  if (Outcome violation = checker.path(operation, target.variables, match.values)) return violation;
  if (Outcome violation = checker.query(operation, request.query)) return violation;
  if (Outcome violation = checker.headers(operation, request.headers)) return violation;
  if (Outcome violation = checker.cookies(operation, request.headers)) return violation;
  return check_method_override(operation, request);
}

// The most specific one: text/plain, then text/*, then */*.
const MediaType* find_media_type(const Operation& operation, const std::string& name) {
  for (const std::string& range : {name, name.substr(0, name.find('/')) + "/*", std::string("*/*")})
    for (const MediaType& type : operation.content)
      if (type.name == range) return &type;
  return nullptr;
}

// In UTF-16 or UTF-7, the application would read other text than the validator.
bool has_foreign_charset(std::string_view content_type) {
  while (!content_type.empty()) {
    std::string_view value = take_until(content_type, ';');
    if (!same_text(trimmed(take_until(value, '=')), "charset")) continue;
    value = trimmed(value);
    if (value.size() >= 2 && value.starts_with('"')) value = value.substr(1, value.size() - 2);
    const auto is_it = [value](std::string_view known) { return same_text(value, known); };
    constexpr std::string_view kKnown[] = {"utf-8", "utf8", "us-ascii", "iso-8859-1"};
    if (std::ranges::none_of(kKnown, is_it)) return true;
  }
  return false;
}

BodyRule unsupported_body(std::string detail, std::string header = "Content-Type") {
  return {Violation{.status = 415, .detail = std::move(detail), .in = "header", .name = std::move(header)}};
}

}  // namespace

Result<std::shared_ptr<const Contract>> Contract::compile(ByteView data, std::size_t bytes_max) {
  MESH_TRY(description, unpack(data, bytes_max));
  MESH_TRY(json, parse_json(description.schemas,
                            {.size_max = kDescriptionBytesMax, .depth_max = json_schema::kBundleDepthMax}));
  if (bytes_max < kDescriptionBytesMax && json_schema::is_costly(json, bytes_max))
    return error(Code::Overloaded, "the schemas take too long to compile");
  MESH_TRY(schemas, json_schema::SchemaSet::load(json));
  auto contract = std::make_shared<Contract>(Bytes(data), std::move(description), std::move(schemas));
  MESH_TRY_STATUS(contract->index_operations());
  return std::shared_ptr<const Contract>(std::move(contract));
}

Status Contract::index_operations() {
  const auto has_schema = [this](const auto& part) { return !part.schema || *part.schema < schemas_.size(); };
  std::set<std::string_view> base_paths;
  for (const Operation& operation : operations_) {
    base_paths.insert(operation.base_paths.begin(), operation.base_paths.end());
    // The method appears in the Allow header.
    const bool is_valid = std::ranges::all_of(operation.method, is_upper) &&
                          operation.id.size() <= kContractTextBytesMax &&
                          std::max(base_paths.size(), operation.base_paths.size()) <= kContractBasePathsMax &&
                          std::max(operation.parameters.size(), operation.content.size()) <= kParametersMax &&
                          std::ranges::all_of(operation.parameters, has_schema) &&
                          std::ranges::all_of(operation.content, has_schema);
    if (!is_valid) return error(Code::Invalid, "an operation is malformed");
    MESH_TRY_STATUS(router_.add(operation));
  }
  return {};
}

std::optional<std::string_view> Contract::base_path_for(const RouteWay& way) const {
  if (const std::string& own = way.acts->openapi->base_path; !own.empty()) return without_final_slashes(own);
  const std::string_view replaced = without_final_slashes(way.prefix);
  if (way.prefix_rewrite.empty() || replaced.empty() || !router_.has_base_path(replaced)) return std::nullopt;
  return without_final_slashes(way.prefix_rewrite);
}

HeadCheck Contract::check_head(const HttpFacts& request, const RouteWay& way,
                               json_schema::Budget& budget) const {
  Router::Match match = router_.find(request.method, request.sent_path(), base_path_for(way));
  const bool has_path = !match.targets.empty() || !match.allowed.empty();
  const auto stays_inside = [](std::string_view reading) { return !has_dot_segment(reading); };
  if (has_path && is_preflight(request) && match.targets.empty() &&
      every_reading(request.sent_path(), stays_inside))
    return {};
  if (match.targets.empty()) return {nullptr, no_operation(std::move(match.allowed))};
  const ValueChecker checker(schemas_, budget);
  HeadCheck first;
  for (const Router::Target* target :
       std::span(match.targets).first(std::min(match.targets.size(), kCandidatesMax))) {
    // A browser sends a preflight without the headers and cookies of the actual request.
    Outcome violation = is_preflight(request)
                            ? checker.path(*target->operation, target->variables, match.values)
                            : check_parameters(*target, match, request, checker);
    if (!violation) return {target->operation, check_readings(request, way, *target, checker)};
    if (first.operation == nullptr) first = {target->operation, std::move(violation)};
    if ((budget.steps -= kStepsPerQueryByte * static_cast<std::int64_t>(request.query.size())) < 0) break;
  }
  return first;
}

// Every way to read the path must select the same operation, with valid parameters.
Outcome Contract::check_readings(const HttpFacts& request, const RouteWay& way, const Router::Target& target,
                                 const ValueChecker& checker) const {
  const std::string_view sent = request.sent_path();
  const Operation& operation = *target.operation;
  const bool has_matrix = std::ranges::count(operation.parameters, Style::Matrix, &Parameter::style) != 0;
  const bool allow_slashes = way.acts->openapi->allow_encoded_slashes;
  const auto agrees = [&](std::string_view reading) {
    if (has_dot_segment(reading)) return false;
    if (reading == sent) return true;
    if (has_matrix && reading.find(';') == std::string_view::npos) return true;
    const Router::Match match = router_.find(request.method, reading, base_path_for(way));
    if (match.targets.empty())
      return allow_slashes && std::ranges::count(reading, '/') > std::ranges::count(sent, '/');
    return std::ranges::count(match.targets, &target) != 0 &&
           !checker.path(operation, target.variables, match.values);
  };
  if (every_reading(sent, agrees)) return std::nullopt;
  return Violation{.detail =
                       "applications could read this path in different ways; it may have an encoded "
                       "slash, a dot segment or a semicolon",
                   .in = "path"};
}

BodyRule Contract::body_rule(const Operation& operation, HeaderSpan headers) {
  if (operation.content.empty()) return {};
  std::optional<std::string_view> content_type;
  bool is_encoded = false;
  for (const auto [name, value] : headers) {
    if (same_to_programs(name, "content-encoding") && !value.empty() && !same_text(value, "identity"))
      is_encoded = true;
    if (!same_to_programs(name, "content-type")) continue;
    if (content_type || !same_text(name, "content-type"))
      return unsupported_body("Content-Type must not be repeated");
    content_type = value;
  }
  const std::string name = media_type_name(content_type.value_or(""));
  const std::string_view unquoted = content_type.value_or("").substr(0, content_type.value_or("").find('"'));
  const bool is_list =
      unquoted.find(',') != std::string_view::npos || name.find_first_of(" \t") != std::string::npos;
  const MediaType* type = is_list ? nullptr : find_media_type(operation, name);
  if (type == nullptr) {
    std::vector<std::string_view> names;
    for (const MediaType& known : operation.content) names.emplace_back(known.name);
    return unsupported_body(fmt::format("Content-Type must be {}", fmt::join(names, " or ")));
  }
  if (!type->schema || (name != kFormType && !is_json_type(name))) return {};
  if (is_encoded) return unsupported_body("the request body must not be compressed", "Content-Encoding");
  if (has_foreign_charset(*content_type)) return unsupported_body("the charset must be UTF-8");
  return {std::nullopt, type, name == kFormType};
}

Outcome Contract::check_body(const Operation& operation, const BodyRule& rule, ByteView body,
                             json_schema::Budget& budget) const {
  const ValueChecker checker(schemas_, budget);
  // A form without fields is empty.
  if (body.empty() && operation.body_required && !rule.is_form)
    return Violation{.detail = "the request body is required", .in = "body"};
  if (body.empty() && !operation.body_required) return std::nullopt;
  if (rule.type == nullptr) return rule.violation;
  return rule.is_form ? checker.form_body(*rule.type, body) : checker.json_body(*rule.type, body);
}

std::string problem_json(const Violation& violation, std::string_view title) {
  JsonMembers problem{{"title", JsonValue(std::string(title))},
                      {"status", JsonValue(std::int64_t{violation.status})},
                      {"detail", JsonValue(violation.detail)}};
  if (!violation.in.empty()) problem.emplace_back("in", JsonValue(std::string(violation.in)));
  if (!violation.name.empty()) problem.emplace_back("name", JsonValue(violation.name));
  if (!violation.pointer.empty()) problem.emplace_back("pointer", JsonValue(violation.pointer));
  return json_text(JsonValue(std::move(problem))) + '\n';
}

}  // namespace mesh::model::openapi
