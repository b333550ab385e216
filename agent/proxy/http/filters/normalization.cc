// The mesh entry's RequestNormalization. It runs before intentions, which must see the final request.
#include <algorithm>

#include "agent/proxy/http/filters/filter.h"

namespace mesh::proxy {
namespace {

Verdict normalize_request(FilterContext& context) {
  const model::RequestNormalization& settings = context.snapshot.mesh_http.incoming.normalization;
  if (settings == model::RequestNormalization{}) return std::nullopt;
  net::HttpRequest& head = context.request.head;
  const auto has_underscore = [](const auto& field) { return field.first.find('_') != std::string::npos; };
  if (settings.underscore_headers == model::UnderscoreHeaders::Drop) head.headers.remove_if(has_underscore);
  if (settings.underscore_headers == model::UnderscoreHeaders::Reject &&
      std::ranges::any_of(head.headers.fields(), has_underscore))
    return bad_request("the mesh entry rejects header names with underscores");
  if (!head.path().starts_with('/')) return std::nullopt;
  const bool keep = settings.escaped_slashes <= model::EscapedSlashes::Keep;
  const std::string path = keep ? std::string(head.path()) : model::unescape_slashes(head.path());
  const bool unescaped = path != head.path();
  if (unescaped && settings.escaped_slashes == model::EscapedSlashes::Reject)
    return bad_request("the mesh entry rejects escaped slashes in the path");
  context.request.set_path(model::normalize_segments(path, settings));
  if (!unescaped || settings.escaped_slashes != model::EscapedSlashes::Redirect) return std::nullopt;
  if (head.target.starts_with("//") || head.target.starts_with("/\\"))
    return bad_request("the mesh entry rejects a redirect to another host");
  OwnAnswer redirect{.status = 307};
  redirect.headers.add("location", head.target);
  return answered_with(std::move(redirect), model::ReasonCode::NoRoute, "the path has escaped slashes");
}

}  // namespace

extern const HttpFilter kNormalizationFilter{FilterPhase::Destination, normalize_request};

}  // namespace mesh::proxy
