#include "agent/proxy/telemetry/otlp.h"

#include <algorithm>
#include <map>
#include <vector>

#include "base/text/utf8.h"
#include "base/version.h"
#include "base/schema/wire.h"

namespace mesh::proxy {

namespace {

constexpr std::uint64_t kStatusError = 2;

void add_bytes(Bytes& out, std::uint32_t number, ByteView value) {
  WireWriter wire(out);
  wire.tag(number, WireType::Length);
  wire.bytes(value);
}

// One byte that is no UTF-8 and a collector refuses the whole request.
void add_text(Bytes& out, std::uint32_t number, std::string_view text) {
  text = text.substr(0, kSpanTextBytesMax);
  if (is_utf8(text)) return add_bytes(out, number, text);
  std::string clean;
  while (!text.empty()) {
    const std::size_t good = utf8_length(text);
    clean += good == 0 ? std::string_view("?") : text.substr(0, good);
    text.remove_prefix(std::max<std::size_t>(good, 1));
  }
  add_bytes(out, number, clean);
}

void add_id(Bytes& out, std::uint32_t number, std::uint64_t id) {
  Bytes bytes;
  append_be64(bytes, id);
  add_bytes(out, number, bytes);
}

void add_time(Bytes& out, std::uint32_t number, WallTime time) {
  WireWriter wire(out);
  wire.tag(number, WireType::Fixed64);
  wire.fixed64(static_cast<std::uint64_t>(time.time_since_epoch().count()));
}

// Message KeyValue: key 1, value 2; AnyValue: text 1, integer 3.
template <class AddValue>
void add_pair(Bytes& out, std::uint32_t number, std::string_view key, AddValue add_value) {
  WireWriter wire(out);
  wire.tag(number, WireType::Length);
  const std::size_t pair = wire.begin();
  add_bytes(out, 1, key);
  wire.tag(2, WireType::Length);
  const std::size_t value = wire.begin();
  add_value(wire);
  wire.end(value);
  wire.end(pair);
}

void add_text_pair(Bytes& out, std::uint32_t number, std::string_view key, std::string_view text) {
  add_pair(out, number, key, [&](WireWriter&) { add_text(out, 1, text); });
}

}  // namespace

SpanWriter::SpanWriter(const SpanHead& head) {
  Bytes trace;
  append_be64(trace, head.context.trace_high);
  append_be64(trace, head.context.trace_low);
  add_bytes(out_, 1, trace);
  add_id(out_, 2, head.context.span);
  if (!head.state.empty() && head.state.size() <= kSpanTextBytesMax) add_bytes(out_, 3, head.state);  // half a list is none
  if (head.parent != 0) add_id(out_, 4, head.parent);
  add_text(out_, 5, head.name);
  WireWriter wire(out_);
  wire.tag(6, WireType::Varint);
  wire.varint(static_cast<std::uint64_t>(head.kind));
  add_time(out_, 7, head.began);
  add_time(out_, 8, head.ended);
  if (!head.failed) return;
  wire.tag(15, WireType::Length);
  const std::size_t status = wire.begin();
  wire.tag(3, WireType::Varint);
  wire.varint(kStatusError);
  wire.end(status);
}

void SpanWriter::add(std::string_view key, std::string_view text) {
  if (!text.empty()) add_text_pair(out_, 9, key, text);
}

void SpanWriter::add(std::string_view key, std::int64_t number) {
  add_pair(out_, 9, key, [&](WireWriter& wire) {
    wire.tag(3, WireType::Varint);
    wire.varint(static_cast<std::uint64_t>(number));
  });
}

// ResourceSpans 1: resource 1 (attributes 1), ScopeSpans 2: scope 1 (name 1, version 2), spans 2.
Bytes encode_export(std::span<const EndedSpan> spans, std::string_view node) {
  std::map<std::string_view, std::vector<ByteView>> by_service;
  for (const EndedSpan& each : spans) by_service[each.service].push_back(each.span);
  Bytes out;
  WireWriter wire(out);
  for (const auto& [service, of_service] : by_service) {
    Bytes resource;
    add_text_pair(resource, 1, "service.name", service);
    add_text_pair(resource, 1, "host.name", node);
    Bytes scope;
    add_bytes(scope, 1, "meshd");
    add_bytes(scope, 2, version());
    Bytes scoped;
    add_bytes(scoped, 1, scope);
    for (const ByteView span : of_service) add_bytes(scoped, 2, span);
    wire.tag(1, WireType::Length);
    const std::size_t mark = wire.begin();
    add_bytes(out, 1, resource);
    add_bytes(out, 2, scoped);
    wire.end(mark);
  }
  return out;
}

RejectedSpans rejected_spans(ByteView answer) {
  RejectedSpans rejected;
  std::uint32_t number = 0;
  WireType type{};
  WireReader outer(answer);
  while (outer.next(number, type)) {
    if (number != 1 || type != WireType::Length) {
      outer.skip(type);
      continue;
    }
    WireReader partial(outer.bytes());
    while (partial.next(number, type)) {
      if (number == 1 && type == WireType::Varint) rejected.count = partial.varint();
      else if (number == 2 && type == WireType::Length) rejected.why = partial.bytes();
      else partial.skip(type);
    }
  }
  return rejected;
}

}  // namespace mesh::proxy
