#include "tests/sim/proxy/scenario.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <array>

namespace mesh::proxy_sim {
namespace {

// Collects the parts of a line that apply.
class Line {
 public:
  explicit Line(std::string start) : text_(std::move(start)) {}

  Line& add(bool applies, std::string_view part) {
    if (applies) text_.append(", ").append(part);
    return *this;
  }
  Line& add_time(std::string_view name, Duration time) {
    return add(time != Duration{} && time != kNoTime, fmt::format("{} {:.3f} s", name, in_seconds(time)));
  }
  Line& add_count(std::string_view name, std::uint64_t count) {
    return add(count != 0, fmt::format("{} {}", name, count));
  }
  [[nodiscard]] const std::string& text() const { return text_; }

 private:
  std::string text_;
};

std::string describe_body(const Body& body) {
  std::vector<std::string> parts;
  const auto add_pause = [&parts](Duration delay) {
    if (delay != Duration{}) parts.push_back(fmt::format("{:.3f} s", in_seconds(delay)));
  };
  for (const Body::Piece& piece : body.pieces) {
    add_pause(piece.delay);
    parts.push_back(fmt::format("{} B", piece.bytes));
  }
  add_pause(body.end_delay);
  return fmt::format("body [{}]{}{}", fmt::join(parts, ", "), body.has_length ? " with length" : "",
                     body.has_trailers ? " and trailers" : "");
}

std::string describe_reply(const Reply& reply) {
  constexpr std::array kEndings{"",        "closes",      "resets the connection", "resets the stream",
                                "refuses", "sends GOAWAY"};
  return Line(reply.status == 0 ? "  no response" : fmt::format("  response {}", reply.status))
      .add_count("gRPC status", reply.grpc_status)
      .add_time("reads after", reply.read_pause)
      .add(!reply.sends_continue, "no 100")
      .add(reply.after_bytes != Reply::kWholeRequest, fmt::format("after {} B", reply.after_bytes))
      .add_time("delay", reply.delay)
      .add(reply.status != 0 && reply.has_body, describe_body(reply.body))
      .add(reply.ending != Reply::Ending::Complete, kEndings[static_cast<std::size_t>(reply.ending)])
      .add(reply.ending == Reply::Ending::ResetStream, fmt::format("code {}", static_cast<int>(reply.code)))
      .add(reply.ends_at_deadline, "at the deadline")
      .add(reply.forges_reason, "forges a reason")
      .add_time("drops the upload after", reply.drops_upload_after)
      .add(reply.closes, "closes")
      .text();
}

std::string describe_request(const Request& request, std::size_t id) {
  return Line(fmt::format("request {} at {:.3f}: {}", id, in_seconds(request.start), request.method))
      .add(request.http2, "HTTP/2")
      .add(request.has_idempotency_key, "Idempotency-Key")
      .add(request.expects_continue, "Expect")
      .add(request.has_body, describe_body(request.body))
      .add_time("timeout", request.timeout)
      .add(request.retries.has_value(), fmt::format("{} retries", request.retries.value_or(0)))
      .add_count("user", request.user)
      .add_time("reads after", request.read_pause)
      .add(request.half_closes, "half-closes")
      .add_time(request.aborts_with_fin ? "closes after" : "aborts after", request.abort_after)
      .add_time("authorizer takes", request.authorizer_delay)
      .add(!request.authorized, "not authorized")
      .text();
}

std::string describe_settings(const Settings& settings) {
  return Line(fmt::format("retries {} on {}", settings.retries, settings.retry_on))
      .add_time("timeout", settings.timeout)
      .add_time("try timeout", settings.try_timeout)
      .add_time("idle timeout", settings.idle_timeout)
      .add_time("hedge after", settings.hedge_after)
      .add(settings.allows_overrides, "overrides")
      .add(settings.sticky, "sticky")
      .add(!settings.retains_bodies, "no memory for large bodies")
      .add_count("max requests", settings.requests_max)
      .add_count("max pending", settings.pending_max)
      .add_time("injected delay", settings.injected_delay)
      .add_count("max request bytes", settings.request_bytes_max)
      .add(settings.collects_bodies, "contract")
      .add(settings.mirrors, "mirror")
      .add(settings.has_authorizer, "authorizer")
      .add_count("instance's max connections", settings.instance_connections_max)
      .add_time("instance's connect timeout", settings.instance_connect_timeout)
      .add_time("instance's request timeout", settings.instance_request_timeout)
      .add_time("instance's idle timeout", settings.instance_idle_timeout)
      .text();
}

}  // namespace

std::size_t Body::size() const {
  std::size_t bytes = 0;
  for (const Piece& piece : pieces) bytes += piece.bytes;
  return bytes;
}

Duration Body::longest_delay() const {
  Duration longest = end_delay;
  for (const Piece& piece : pieces) longest = std::max(longest, piece.delay);
  return longest;
}

bool Scenario::affects(const Trouble& trouble, std::size_t instance) const {
  if (trouble.is_of_instance()) return trouble.target == instance;
  return trouble.target == 0 || trouble.target == instances[instance];
}

bool Scenario::has_trouble(Trouble::Kind kind, std::size_t instance, Time time) const {
  return std::ranges::any_of(troubles, [&](const Trouble& trouble) {
    return trouble.kind == kind && trouble.during.contains(time) && affects(trouble, instance);
  });
}

std::string describe(const Trouble& trouble) {
  constexpr std::array kTexts{"instance {} refuses connections",
                              "instance {} has a full listen queue",
                              "instance {} returns errors",
                              "instance {} closes idle connections",
                              "instance {} is unhealthy",
                              "host {} has a gap",
                              "host {} is lost",
                              "host {} has its connections reset",
                              "host {} drains",
                              "an intention denies the caller"};
  return fmt::format(fmt::runtime(kTexts[static_cast<std::size_t>(trouble.kind)]), trouble.target);
}

void delay_scenario(Scenario& scenario, Duration delay) {
  for (Request& request : scenario.requests) request.start += delay;
  for (Trouble& trouble : scenario.troubles) {
    trouble.during.from += delay;
    if (trouble.during.until != kNoTime) trouble.during.until += delay;
  }
}

std::vector<std::string> describe(const Scenario& scenario) {
  constexpr std::array kProtocols{"HTTP/1.1", "HTTP/2", "gRPC", "TCP"};
  std::vector<std::string> lines{
      fmt::format("{} instances on hosts {}, network delay {} us, turns up to {} us, socket buffers {} B{}",
                  kProtocols[static_cast<std::size_t>(scenario.protocol)], scenario.instances,
                  scenario.network_delay / microseconds(1), scenario.turn_max / microseconds(1),
                  scenario.socket_buffer_bytes, scenario.batches_sends ? ", batched sends" : ""),
      describe_settings(scenario.settings)};
  if (scenario.keep_alive_timeout != Duration{})
    lines.push_back(fmt::format("instances close idle connections after {} s{}",
                                scenario.keep_alive_timeout / seconds(1),
                                scenario.announces_keep_alive ? ", as announced" : ""));
  for (const Trouble& trouble : scenario.troubles)
    lines.push_back(Line(describe(trouble))
                        .add_time("from", trouble.during.from)
                        .add_time("until", trouble.during.until)
                        .text());
  for (std::size_t id = 0; id < scenario.requests.size(); ++id) {
    lines.push_back(describe_request(scenario.requests[id], id));
    for (const Reply& reply : scenario.requests[id].replies) lines.push_back(describe_reply(reply));
  }
  return lines;
}

}  // namespace mesh::proxy_sim
