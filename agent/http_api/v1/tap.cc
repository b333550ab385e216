// Handler of /v1/mesh/tap: what the data plane carries, as it ends, until the client goes or has what it asked for.
#include "agent/http_api/line_stream.h"
#include "agent/http_api/mesh/relay.h"
#include "agent/http_api/routes.h"
#include "base/text/time_text.h"
#include "model/acl/visible_traffic.h"
#include "model/names.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kTapLook = milliseconds(50);

// What comes while the client does not read waits at the tap, and is lost when there is no room.
LineStream::Next lines_of(std::unique_ptr<proxy::Taps::Tap> tap, const TapQuestion& asked, std::string node) {
  return [tap = std::move(tap), filter = asked.filter, left = asked.limit, lost = std::uint64_t{0}, node = std::move(node)](const model::Rights& rights, std::string& out) mutable {
    std::vector<model::Tapped> seen;
    (void)tap->take(seen);
    const bool broad = taps_whole_node(rights, node);
    for (std::size_t n = 0; n < seen.size() && left != 0; ++n) {
      seen[n].set_origin(node);
      lost += seen[n].lost;
      if (!model::redact_event(rights, broad, filter, seen[n])) continue;
      seen[n].lost = std::exchange(lost, 0);
      --left;
      out += to_json(seen[n]);
      out += '\n';
    }
    return left != 0;
  };
}

}  // namespace

Result<TapQuestion> tap_question(const Target& target) {
  const auto text = [&](std::string_view name) { return std::string(target.query.get(name).value_or("")); };
  TapQuestion asked;
  asked.filter.source = model::fold_name(text("source"));
  asked.filter.destination = model::fold_name(text("destination"));
  asked.filter.method = text("method");
  asked.filter.path = text("path");
  asked.filter.headers = target.flag("headers");
  if (const std::string status = text("status"); !status.empty()) MESH_TRY_STATUS(asked.filter.take_status(status));
  MESH_TRY(limit, target.number("limit"));
  asked.limit = limit.value_or(UINT64_MAX);
  if (const std::string time = text("for"); !time.empty()) {
    const auto parsed = parse_duration(time);
    if (!parsed || *parsed <= Duration{} || *parsed > kTapTimeMax) return error(Code::Invalid, "for: \"{}\" is not a duration such as 30s, at most {}", time, format_duration(kTapTimeMax)).because(ErrorCause::InvalidDuration);
    asked.time = *parsed;
  }
  if (asked.limit == 0) return error(Code::Invalid, "limit: 0 shows nothing");
  return asked;
}

bool taps_whole_node(const model::Rights& rights, std::string_view node) { return rights.allows(*need_of(Access::AgentSecrets, node)); }

Result<LineStream::Permitted> admit_tap(Call& call, std::vector<std::string> nodes) {
  auto is_broad = [tapped = std::move(nodes)](const model::Rights& rights) {
    return std::ranges::any_of(tapped, [&rights](const std::string& node) { return taps_whole_node(rights, node); });
  };
  if (is_broad(call.rights())) return LineStream::Permitted(std::move(is_broad));
  const FairQuota::Slot slot = call.parts().mesh->owner_tap_quota.acquire(call.target().bearer.accessor);
  if (slot == nullptr) return error(Code::Overloaded, "too many taps without 'agent:write' are open on this agent; close one first");
  // A tap of one service ends with the access to it, even if the caller still owns others.
  MESH_TRY(asked, tap_question(call.target()));
  std::string service = model::owns_service(call.rights(), asked.filter.destination) ? asked.filter.destination : asked.filter.source;
  if (!model::owns_service(call.rights(), service)) service.clear();
  return LineStream::Permitted([slot, service](const model::Rights& rights) {
    return service.empty() ? rights.allows(model::kOwnsSomeService) : model::owns_service(rights, service);
  });
}

void open_tap(std::unique_ptr<Call> call, TapOpened opened) {
  auto& open = call->parts().host.tap;
  if (!open) return call->fail(error(Code::Unsupported, "this agent has no proxy"));
  auto asked = tap_question(call->target());
  if (!asked.ok()) return call->fail(asked.error());
  auto admitted = admit_tap(*call, {call->view().local.node().name});
  if (!admitted.ok()) return call->fail(admitted.error());
  model::TapFilter filter = asked->filter;
  open(std::move(filter), [call = std::move(call), opened = std::move(opened), permitted = std::move(*admitted),
                           asked = std::move(*asked)](Result<std::unique_ptr<proxy::Taps::Tap>> tap) mutable {
    if (!tap.ok()) return call->fail(tap.error());
    const MonoTime ends_at = call->parts().loop.now() + asked.time;
    std::string node = call->view().local.node().name;
    opened(std::move(call), {.content_type = "application/x-ndjson", .every = kTapLook, .ends_at = ends_at, .permitted = std::move(permitted)},
           lines_of(std::move(*tap), asked, std::move(node)));
  });
}

// Who calls what is not for everybody on the host: route_list.h.
void handlers::mesh_tap(std::unique_ptr<Call> call) { open_tap(std::move(call), &LineStream::start); }

}  // namespace mesh::agent
