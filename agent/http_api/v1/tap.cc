// Handler of /v1/mesh/tap: what the data plane carries, as it ends, until the client goes or has what it asked for.
#include "agent/http_api/line_stream.h"
#include "agent/http_api/mesh/relay.h"
#include "agent/http_api/routes.h"
#include "base/text/time_text.h"
#include "model/names.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kTapLook = milliseconds(50);

// What comes while the client does not read waits at the tap, and is lost when there is no room.
LineStream::Next lines_of(std::unique_ptr<proxy::Taps::Tap> tap, std::uint64_t limit, std::string node) {
  return [tap = std::move(tap), left = limit, node = std::move(node)](std::string& out) mutable {
    std::vector<model::Tapped> seen;
    (void)tap->take(seen);
    for (std::size_t n = 0; n < seen.size() && left != 0; ++n, --left) {
      seen[n].set_origin(node);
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
    if (!parsed || *parsed <= Duration{} || *parsed > kTapTimeMax) return error(Code::Invalid, "for: \"{}\" is not a duration such as 30s, at most {}", time, format_duration(kTapTimeMax));
    asked.time = *parsed;
  }
  if (asked.limit == 0) return error(Code::Invalid, "limit: 0 shows nothing");
  return asked;
}

void open_tap(std::unique_ptr<Call> call, TapOpened opened) {
  auto& open = call->parts().host.tap;
  if (!open) return call->fail(error(Code::Unsupported, "this agent has no proxy"));
  auto asked = tap_question(call->target());
  if (!asked.ok()) return call->fail(asked.error());
  model::TapFilter filter = asked->filter;
  open(std::move(filter), [call = std::move(call), opened = std::move(opened),
                           asked = std::move(*asked)](Result<std::unique_ptr<proxy::Taps::Tap>> tap) mutable {
    if (!tap.ok()) return call->fail(tap.error());
    const MonoTime ends_at = call->parts().loop.now() + asked.time;
    std::string node = call->view().local.node().name;
    opened(std::move(call), {.content_type = "application/x-ndjson", .every = kTapLook, .ends_at = ends_at},
           lines_of(std::move(*tap), asked.limit, std::move(node)));
  });
}

// Who calls what is not for everybody on the host: route_list.h.
void handlers::mesh_tap(std::unique_ptr<Call> call) { open_tap(std::move(call), &LineStream::start); }

}  // namespace mesh::agent
