#include "agent/proxy/telemetry/trace_context.h"

#include <fmt/compile.h>
#include <fmt/format.h>

#include <algorithm>

namespace mesh::proxy {

namespace {

constexpr std::string_view kTraceparent = "traceparent";
constexpr std::string_view kTracestate = "tracestate";
constexpr std::string_view kB3 = "b3";
constexpr std::string_view kB3Trace = "x-b3-traceid";
constexpr std::string_view kB3Span = "x-b3-spanid";
constexpr std::string_view kB3Parent = "x-b3-parentspanid";
constexpr std::string_view kB3Sampled = "x-b3-sampled";
constexpr std::string_view kB3Flags = "x-b3-flags";

constexpr std::size_t kTraceparentBytes = 55;  // of version 00
constexpr std::uint64_t kFlagSampled = 1;
constexpr std::uint64_t kFlagRandom = 2;
constexpr std::size_t kStateMembersMax = 32;
constexpr std::size_t kStateTextMax = 256;  // of a key, of a value

// Digits and a to f in lower case, 16 at most.
std::optional<std::uint64_t> parse_hex(std::string_view text) {
  std::uint64_t value = 0;
  for (const char c : text) {
    const bool digit = c >= '0' && c <= '9';
    if (!digit && (c < 'a' || c > 'f')) return std::nullopt;
    value = value << 4 | static_cast<std::uint64_t>(digit ? c - '0' : c - 'a' + 10);
  }
  return value;
}

std::optional<std::uint64_t> parse_span_id(std::string_view text) {
  const auto id = text.size() == 16 ? parse_hex(text) : std::nullopt;
  return id && *id != 0 ? id : std::nullopt;
}

// Of 32 digits, or of 16 where B3 says it.
std::optional<TraceContext> parse_ids(std::string_view trace, std::string_view span) {
  if (trace.size() != 32 && trace.size() != 16) return std::nullopt;
  const auto high = parse_hex(trace.substr(0, trace.size() - 16));
  const auto low = parse_hex(trace.substr(trace.size() - 16));
  const auto id = parse_span_id(span);
  if (!high || !low || (*high | *low) == 0 || !id) return std::nullopt;
  return TraceContext{.trace_high = *high, .trace_low = *low, .span = *id};
}

std::optional<Sampling> parse_sampling(std::string_view text) {
  if (text == "0") return Sampling::No;
  if (text == "1") return Sampling::Yes;
  if (text == "d") return Sampling::Debug;
  return std::nullopt;
}

// Some programs write the words, from before B3 was written down.
std::optional<Sampling> parse_sampled_field(std::string_view text) {
  if (text == "0" || text == "false") return Sampling::No;
  if (text == "1" || text == "true") return Sampling::Yes;
  return std::nullopt;
}

// The fields are optional, each must be well-formed, and ids come together.
std::optional<TraceContext> parse_b3_fields(const net::HttpHeaders& headers) {
  const auto trace = headers.get(kB3Trace);
  const auto span = headers.get(kB3Span);
  const auto sampled = headers.get(kB3Sampled);
  const auto parent = headers.get(kB3Parent);
  TraceContext context;
  if (trace || span) {
    const auto ids = parse_ids(trace.value_or(""), span.value_or(""));
    if (!ids || (parent && !parse_span_id(*parent))) return std::nullopt;
    context = *ids;
  }
  if (sampled) {
    const auto told = parse_sampled_field(*sampled);
    if (!told) return std::nullopt;
    context.sampling = *told;
  }
  if (headers.get(kB3Flags) == "1") context.sampling = Sampling::Debug;
  return context;
}

bool is_state_key(std::string_view key) {
  const auto begins = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  return !key.empty() && key.size() <= kStateTextMax && begins(key.front()) &&
         std::all_of(key.begin(), key.end(), [&](char c) { return begins(c) || std::string_view("_-*/@").find(c) != std::string_view::npos; });
}

bool is_state_value(std::string_view value) {
  return !value.empty() && value.size() <= kStateTextMax && std::all_of(value.begin(), value.end(), [](char c) { return c >= ' ' && c <= '~' && c != ',' && c != '='; });
}

// All fields of that name, as one (RFC 9110 section 5.3).
std::string state_in(const net::HttpHeaders& headers) {
  std::string all;
  for (const auto& [name, value] : headers.fields()) {
    if (!net::equals_ignore_case(name, kTracestate) || value.empty()) continue;
    if (!all.empty()) all += ',';
    all += value;
  }
  return is_tracestate(all) ? all : std::string();
}

// No longer than a traceparent. Each request needs some: fmt::format() would read the format and let the text grow.
template <class Format, class... Numbers>
std::string text_of(const Format& format, Numbers... numbers) {
  char text[kTraceparentBytes];
  return {text, fmt::format_to(text, format, numbers...)};
}

std::string b3_trace_id(const TraceContext& context) { return context.trace_high == 0 ? span_id_text(context.trace_low) : trace_id_text(context); }

void set_or_remove(net::HttpHeaders& headers, std::string_view name, std::string value) {
  if (value.empty()) headers.remove(name);
  else headers.set(name, value);
}

}  // namespace

// "Vendors MUST ignore the traceparent when the parent-id is invalid"; of later versions what version 00 knows is read.
std::optional<TraceContext> parse_traceparent(std::string_view text) {
  if (text.size() < kTraceparentBytes || text[2] != '-' || text[35] != '-' || text[52] != '-') return std::nullopt;
  const auto version = parse_hex(text.substr(0, 2));
  const auto flags = parse_hex(text.substr(53, 2));
  if (!version || *version == 0xff || !flags) return std::nullopt;
  if (text.size() > kTraceparentBytes && (*version == 0 || text[kTraceparentBytes] != '-')) return std::nullopt;
  auto context = parse_ids(text.substr(3, 32), text.substr(36, 16));
  if (!context) return std::nullopt;
  context->sampling = (*flags & kFlagSampled) != 0 ? Sampling::Yes : Sampling::No;
  context->random = (*flags & kFlagRandom) != 0;
  return context;
}

// {trace}-{span}[-{sampling}[-{parent}]], or {sampling} alone.
std::optional<TraceContext> parse_b3(std::string_view text) {
  if (const auto alone = parse_sampling(text)) return TraceContext{.sampling = *alone};
  const std::size_t dash = std::min(text.find('-'), text.size());
  std::string_view rest = text.substr(std::min(dash + 1, text.size()));
  auto context = parse_ids(text.substr(0, dash), rest.substr(0, 16));
  if (!context) return std::nullopt;
  rest.remove_prefix(16);
  if (rest.empty()) return context;
  const auto sampling = rest.front() == '-' ? parse_sampling(rest.substr(1, 1)) : std::nullopt;
  if (!sampling) return std::nullopt;
  context->sampling = *sampling;
  rest.remove_prefix(2);
  if (!rest.empty() && (rest.front() != '-' || !parse_span_id(rest.substr(1)))) return std::nullopt;
  return context;
}

bool is_tracestate(std::string_view text) {
  std::size_t members = 0;
  while (!text.empty()) {
    const std::string_view member = net::take_member(text);
    if (++members > kStateMembersMax) return false;
    if (member.empty()) continue;
    const std::size_t equals = member.find('=');
    if (equals == std::string_view::npos || !is_state_key(member.substr(0, equals)) || !is_state_value(member.substr(equals + 1))) return false;
  }
  return true;
}

TraceHead read_trace(const net::HttpHeaders& headers) {
  TraceHead head;
  const auto single = headers.get(kB3);
  head.b3 = single.has_value();
  head.b3_fields = headers.get(kB3Trace) || headers.get(kB3Span) || headers.get(kB3Sampled) || headers.get(kB3Flags) || headers.get(kB3Parent);
  auto b3 = head.b3 ? parse_b3(*single) : std::nullopt;
  if (!b3 && head.b3_fields) b3 = parse_b3_fields(headers);
  const auto context = headers.count(kTraceparent) == 1 ? parse_traceparent(*headers.get(kTraceparent)) : std::nullopt;
  head.context = context ? *context : b3.value_or(TraceContext{});
  if (!context) return head;
  head.state = state_in(headers);
  const bool debug = b3 && b3->sampling == Sampling::Debug && b3->trace_high == context->trace_high && b3->trace_low == context->trace_low;
  if (debug && is_sampled(context->sampling)) head.context.sampling = Sampling::Debug;  // which traceparent cannot say
  return head;
}

void write_trace(const TraceHead& head, net::HttpHeaders& headers) {
  const TraceContext& context = head.context;
  const bool sampled = is_sampled(context.sampling);
  const bool debug = context.sampling == Sampling::Debug;
  const std::uint64_t flags = (sampled ? kFlagSampled : 0) | (context.random ? kFlagRandom : 0);
  headers.set(kTraceparent, text_of(FMT_COMPILE("00-{:016x}{:016x}-{:016x}-{:02x}"), context.trace_high, context.trace_low, context.span, flags));
  set_or_remove(headers, kTracestate, head.state);
  if (!head.b3 && !head.b3_fields) return;
  const std::string span = span_id_text(context.span);
  const std::string parent = head.parent == 0 ? std::string() : span_id_text(head.parent);
  if (head.b3)
    headers.set(kB3, fmt::format("{}-{}-{}{}{}", b3_trace_id(context), span, debug ? 'd' : sampled ? '1' : '0', parent.empty() ? "" : "-", parent));
  if (!head.b3_fields) return;
  headers.set(kB3Trace, b3_trace_id(context));
  headers.set(kB3Span, span);
  set_or_remove(headers, kB3Parent, parent);
  set_or_remove(headers, kB3Flags, debug ? "1" : "");
  set_or_remove(headers, kB3Sampled, debug ? "" : sampled ? "1" : "0");  // Debug implies it
}

std::string trace_id_text(const TraceContext& context) { return text_of(FMT_COMPILE("{:016x}{:016x}"), context.trace_high, context.trace_low); }

std::string span_id_text(std::uint64_t span) { return text_of(FMT_COMPILE("{:016x}"), span); }

}  // namespace mesh::proxy
