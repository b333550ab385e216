#include "model/policy/ext_authz.h"

#include <algorithm>

#include "base/text/integer.h"
#include "base/text/time_text.h"
#include "model/routing/config_entry.h"
#include "model/faults.h"
#include "model/routing/http_match.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(HeaderNameMatch, MESH_HEADER_NAME_MATCH_FIELDS)
MESH_MESSAGE_TABLE(HeaderValue, MESH_HEADER_VALUE_FIELDS)
MESH_MESSAGE_TABLE(AuthorizationRequest, MESH_AUTHORIZATION_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(AuthorizationResponse, MESH_AUTHORIZATION_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(AuthorizerService, MESH_AUTHORIZER_SERVICE_FIELDS)
MESH_MESSAGE_TABLE(AuthorizerTarget, MESH_AUTHORIZER_TARGET_FIELDS)
MESH_MESSAGE_TABLE(HttpAuthorizer, MESH_HTTP_AUTHORIZER_FIELDS)
MESH_MESSAGE_TABLE(ExtAuthz, MESH_EXT_AUTHZ_FIELDS)
MESH_MESSAGE_TABLE(ExtAuthzArguments, MESH_EXT_AUTHZ_ARGUMENTS_FIELDS)
MESH_MESSAGE_TABLE(EnvoyExtension, MESH_ENVOY_EXTENSION_FIELDS)

namespace {

constexpr std::string_view kHttpService = "EnvoyExtensions[0].Arguments.Config.HttpService";

void match_faults(std::string_view field, const ListOf<HeaderNameMatch>& matches, Faults& faults) {
  faults.at_most(fmt::format("{}.{}", kHttpService, field), matches.size(), kAuthorizerHeadersMax);
  for (const HeaderNameMatch& one : matches) {
    const std::string* const parts[] = {&one.exact, &one.prefix, &one.suffix, &one.contains};
    const auto given = std::count_if(std::begin(parts), std::end(parts), [](const std::string* part) { return !part->empty(); });
    if (given != 1) return faults.add("{}.{}: each needs one of Exact, Prefix, Suffix and Contains", kHttpService, field);
    for (const std::string* part : parts)
      if (!part->empty() && !is_header_name(*part)) faults.add("{}.{}: '{}' cannot occur in a header name", kHttpService, field, part->substr(0, 64));
  }
}

void target_faults(const ConfigEntry& entry, const AuthorizerTarget& target, Faults& faults) {
  if (target.service.name.empty() == target.uri.empty()) return faults.add("{}.Target needs one of Service and URI", kHttpService);
  if (target.uri.empty()) faults.name(fmt::format("{}.Target.Service.Name", kHttpService), target.service.name);
  else if (const auto port = authorizer_port(target.uri); !port.ok()) faults.add("{}.Target.URI: {}", kHttpService, port.error().message);
  if (same_name(target.service.name, entry.name)) faults.add("{}.Target.Service: {} cannot authorize requests to itself", kHttpService, entry.name.substr(0, 64));
  faults.duration(fmt::format("{}.Target.Timeout", kHttpService), target.timeout, kHttpTimeoutMin, kAuthorizerTimeMax);
}

void http_faults(const ConfigEntry& entry, const HttpAuthorizer& http, Faults& faults) {
  target_faults(entry, http.target, faults);
  if (!http.path_prefix.empty()) {
    const auto path = normal_path(http.path_prefix);
    if (!path.ok() || *path != http.path_prefix) faults.add("{}.PathPrefix {} is not a normalized path", kHttpService, http.path_prefix.substr(0, 64));
  }
  match_faults("AuthorizationRequest.AllowedHeaders", http.authorization_request.allowed_headers, faults);
  const auto& add = http.authorization_request.headers_to_add;
  faults.at_most(fmt::format("{}.AuthorizationRequest.HeadersToAdd", kHttpService), add.size(), kAuthorizerHeadersMax);
  for (const HeaderValue& one : add)
    if (!is_header_name(one.key) || is_framing_header(one.key) || !text_fault(one.value, kServiceMetaValueMax).empty())
      faults.add("{}.AuthorizationRequest.HeadersToAdd: header '{}' is reserved or has an invalid name or value", kHttpService, one.key.substr(0, 64));
  match_faults("AuthorizationResponse.AllowedUpstreamHeaders", http.authorization_response.allowed_upstream_headers, faults);
  match_faults("AuthorizationResponse.AllowedUpstreamHeadersToAppend", http.authorization_response.allowed_upstream_headers_to_append, faults);
  match_faults("AuthorizationResponse.AllowedClientHeaders", http.authorization_response.allowed_client_headers, faults);
}

}  // namespace

void ext_authz_faults(const ConfigEntry& entry, Faults& faults) {
  if (entry.envoy_extensions.empty()) return;
  const EnvoyExtension& one = entry.envoy_extensions.front();
  if (entry.envoy_extensions.size() > 1 || one.name != kExtAuthzName) return faults.add("EnvoyExtensions: only a single {} is supported", kExtAuthzName);
  const ExtAuthzArguments& arguments = one.arguments;
  if (!arguments.proxy_type.empty() && arguments.proxy_type != "connect-proxy") faults.add("EnvoyExtensions[0].Arguments.ProxyType must be connect-proxy or omitted");
  if (!arguments.listener_type.empty() && arguments.listener_type != "inbound") faults.add("EnvoyExtensions[0].Arguments.ListenerType must be inbound or omitted");
  const std::uint32_t status = arguments.config.status_on_error;
  if (status != 0 && (status < 400 || status > 599)) faults.add("EnvoyExtensions[0].Arguments.Config.StatusOnError {} is not an error status; use 400 to 599", status);
  if (!arguments.config.http_service) return faults.add("{} is missing: only HTTP authorizers are supported", kHttpService);
  http_faults(entry, *arguments.config.http_service, faults);
}

const ExtAuthz* ext_authz_of(const ConfigEntry& entry) {
  if (entry.envoy_extensions.empty() || !entry.envoy_extensions.front().arguments.config.http_service) return nullptr;
  return &entry.envoy_extensions.front().arguments.config;
}

Result<std::uint16_t> authorizer_port(std::string_view uri) {
  std::string_view rest = uri.starts_with("http://") ? uri.substr(7) : uri;
  for (const std::string_view host : {"localhost:", "127.0.0.1:"}) {
    if (!rest.starts_with(host)) continue;
    rest.remove_prefix(host.size());
    if (const std::uint16_t port = parse_integer<std::uint16_t>(rest).value_or(0); port != 0) return port;
  }
  return error(Code::Invalid, "'{}' is not localhost:PORT or 127.0.0.1:PORT; use Service for an authorizer on another host", uri.substr(0, 64));
}

std::string describe(const AuthorizerTarget& target) { return target.uri.empty() ? target.service.name : target.uri; }

bool names_header(const ListOf<HeaderNameMatch>& matches, std::string_view header) {
  if (matches.empty()) return false;
  const std::string name = as_programs_read(header);
  return std::any_of(matches.begin(), matches.end(), [&name](const HeaderNameMatch& one) {
    if (!one.exact.empty()) return name == as_programs_read(one.exact);
    if (!one.prefix.empty()) return name.starts_with(as_programs_read(one.prefix));
    if (!one.suffix.empty()) return name.ends_with(as_programs_read(one.suffix));
    return name.find(as_programs_read(one.contains)) != std::string::npos;
  });
}

}  // namespace mesh::model
