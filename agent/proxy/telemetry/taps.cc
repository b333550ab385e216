#include "agent/proxy/telemetry/taps.h"

#include <algorithm>
#include <iterator>

#include "base/clock.h"
#include "base/text/utf8.h"
#include "model/acl/credentials.h"
#include "model/names.h"

namespace mesh::proxy {

namespace {

std::string_view cut(std::string_view text) { return cut_text(text, kTapTextBytesMax); }

// Of addresses (Referer, Location, Link, X-Original-URL, ...) no query, fragment or parameters, and none with a password.
std::string shown_value(std::string_view name, std::string_view value) {
  const std::size_t address = value.starts_with('/') ? 0 : value.find("://");
  if (model::is_credential_name(name) || value.find('@', address) != value.npos) return "***";
  const std::size_t end = std::min(value.find_first_of("?#"), value.find(';', address));
  return end == value.npos ? std::string(value) : fmt::format("{}***", value.substr(0, end + 1));
}

model::Tapped begin(const Taps::Ended& ended, model::TapEvent event) {
  model::Tapped one;
  one.time = wall_now();
  one.event = event;
  one.side = side_of(ended.direction);
  one.source = ended.source;
  one.destination = ended.destination;
  one.took = ended.took;
  one.reason = enum_text(ended.report.reason);
  one.endpoint = ended.report.endpoint;
  one.instance = ended.instance;
  one.listener = ended.listener;
  return one;
}

}  // namespace

std::vector<std::string> headers_without_credentials(const net::HttpHeaders& headers, std::span<const std::string> token_headers) {
  std::vector<std::string> out;
  for (const auto& [name, value] : headers.fields()) {
    if (out.size() == kTapHeadersMax) break;
    const bool token = std::any_of(token_headers.begin(), token_headers.end(), [&given = name](const std::string& one) { return model::same_to_programs(one, given); });
    if (!name.starts_with("x-meshd-")) out.emplace_back(cut(fmt::format("{}: {}", name, token ? "***" : shown_value(name, value))));
  }
  return out;
}

Result<std::unique_ptr<Taps::Tap>> Taps::open(model::TapFilter wanted) {
  auto queue = std::make_shared<Queue>(std::move(wanted));
  const bool taken = queues_.change([&](Queues& all) {
    if (all.size() >= kTapsMax) return false;
    all.push_back(queue);
    count(all);
    return true;
  });
  if (!taken) return error(Code::Overloaded, "{} taps are already open on this agent; close one first", kTapsMax);
  return std::make_unique<Tap>(shared_from_this(), std::move(queue));
}

void Taps::close(const std::shared_ptr<Queue>& queue) {
  queues_.change([&](Queues& all) {
    std::erase(all, queue);
    count(all);
  });
}

void Taps::count(const Queues& all) {
  open_.store(all.size(), std::memory_order_relaxed);
  for_headers_.store(static_cast<std::size_t>(std::count_if(all.begin(), all.end(), [](const auto& queue) { return queue->filter.headers; })), std::memory_order_relaxed);
}

Taps::Tap::~Tap() { taps_->close(queue_); }

bool Taps::Tap::take(std::vector<model::Tapped>& out) {
  if (!queue_->box.drain(out)) return false;
  out.front().lost = queue_->lost.exchange(0, std::memory_order_relaxed);
  return true;
}

Taps::Queues Taps::wanting(const model::TapFacts& one) const {
  return queues_.read([&](const Queues& all) {
    Queues wanting;
    std::copy_if(all.begin(), all.end(), std::back_inserter(wanting), [&](const auto& queue) { return queue->filter.matches(one); });
    return wanting;
  });
}

void Taps::put(const Queues& queues, const model::Tapped& one) {
  for (const auto& queue : queues) {
    model::Tapped shown = one;
    if (!queue->filter.headers) {
      shown.request_headers.clear();
      shown.answer_headers.clear();
    }
    if (!queue->box.push(std::move(shown))) queue->lost.fetch_add(1, std::memory_order_relaxed);
  }
}

void Taps::show(const Ended& ended, const Request& request, std::span<const std::string> token_headers) const {
  const Queues queues = wanting({model::TapEvent::Request, ended.source, ended.destination, request.head.method_text, request.path, request.status, ended.listener});
  if (queues.empty()) return;
  model::Tapped one = begin(ended, model::TapEvent::Request);
  one.method = request.head.method_text;
  one.path = cut(request.path);
  one.status = request.status;
  one.tries = request.tries;
  one.endpoint = request.endpoint;
  one.sent = request.sent;
  one.received = request.received;
  if (std::any_of(queues.begin(), queues.end(), [](const auto& queue) { return queue->filter.headers; })) {
    one.request_headers = headers_without_credentials(request.head.headers, token_headers);
    if (request.response_headers) one.answer_headers = headers_without_credentials(*request.response_headers);
  }
  put(queues, one);
}

void Taps::show(const Ended& ended, model::TapEvent event, std::uint64_t sent, std::uint64_t received) const {
  const Queues queues = wanting({event, ended.source, ended.destination});
  if (queues.empty()) return;
  model::Tapped one = begin(ended, event);
  one.sent = sent;
  one.received = received;
  put(queues, one);
}

}  // namespace mesh::proxy
