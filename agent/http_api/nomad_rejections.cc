#include "agent/http_api/nomad_rejections.h"

#include <algorithm>

#include "agent/http_api/call.h"
#include "model/telemetry/checks.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kNomadTokenFix =
    "set token in the consul block of Nomad's configuration to an ACL token with agent:read, node:write and "
    "service:write, and restart Nomad; see /usr/share/doc/meshd/docs/nomad.md";
constexpr std::string_view kNomadJobFix =
    "correct this in the job and run it again; if the cause is on this host, Nomad retries automatically; "
    "see /usr/share/doc/meshd/docs/reference/nomad.md";

std::string rejection_text(std::string_view text) {
  std::string out(text.substr(0, kNomadRejectionBytesMax));
  std::ranges::replace_if(out, [](char c) { return c < ' ' || c > '~'; }, '?');
  return out;
}

}  // namespace

void NomadRejections::record(std::string_view request_body, Cause cause, std::string_view reason,
                             MonoTime now) {
  const auto json = parse_json(request_body, {.size_max = kBodyBytesMax, .values_max = kBodyValuesMax});
  const JsonValue* id = json.ok() && json->is_object() ? json->find("ID") : nullptr;
  if (id != nullptr) record_id(id->string().value_or(""), cause, reason, now);
}

void NomadRejections::record_id(std::string_view service_id, Cause cause, std::string_view reason,
                                MonoTime now) {
  if (!service_id.starts_with("_nomad-")) return;
  forget(service_id);
  if (rejections_.size() == kNomadRejectionsMax) rejections_.erase(rejections_.begin());
  rejections_.push_back({rejection_text(service_id), cause, rejection_text(reason), now});
}

void NomadRejections::forget(std::string_view service_id) {
  const std::string stored_id = rejection_text(service_id);
  std::erase_if(rejections_, [&](const Rejection& rejection) { return rejection.service_id == stored_id; });
}

std::vector<model::Finding> NomadRejections::findings(MonoTime now) const {
  std::vector<model::Finding> out;
  for (const Rejection& rejection : rejections_) {
    const Duration age = now - rejection.time;
    if (age > kNomadRejectionAge) continue;
    out.push_back({model::FindingLevel::Warning, "nomad", rejection.service_id,
                   fmt::format("its registration was rejected {} s ago: {}",
                               std::chrono::floor<seconds>(age).count(), rejection.reason),
                   std::string(rejection.cause == Cause::Token ? kNomadTokenFix : kNomadJobFix)});
  }
  return out;
}

}  // namespace mesh::agent
