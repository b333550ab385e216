// A route's gzip compression of responses.
#include <algorithm>
#include <array>

#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/worker_context.h"
#include "base/clock.h"
#include "model/telemetry/checks.h"
#include "net/http/gzip.h"
#include "net/http/headers.h"

namespace mesh::proxy {
namespace {

bool wants_gzip(const net::HttpRequest& request) {
  const auto accepts = [](const net::HttpHeaders::Field& field) {
    return net::equals_ignore_case(field.first, "accept-encoding") && net::accepts_gzip(field.second);
  };
  // Without a Content-Length, an HTTP/1.0 client could not detect a truncated response.
  return request.version_minor != 0 && std::ranges::any_of(request.headers.fields(), accepts) &&
         !request.headers.has_token("cache-control", "no-transform");
}

bool is_compressible(const model::Compression& settings, const net::HttpResponse& response) {
  // Each of these describes the exact bytes of the body.
  constexpr std::array kBindingHeaders{"content-encoding", "content-range", "content-digest",
                                       "repr-digest",      "digest",        "content-md5"};
  const net::HttpHeaders& headers = response.headers;
  const auto binds = [&headers](std::string_view name) {
    return headers.get(name) || headers.has_token("trailer", name);
  };
  if (response.status == 204 || response.status == 205 || response.status == 206) return false;
  const std::uint64_t bytes_min = std::max(settings.min_bytes.value_or(model::kCompressionBytesMin), 1U);
  return compresses_type(settings, headers.get("content-type").value_or("")) &&
         net::content_length_of(headers).value_or(bytes_min) >= bytes_min &&
         !headers.has_token("cache-control", "no-transform") && std::ranges::none_of(kBindingHeaders, binds);
}

// Tells a tag that was weakened here from an application's own weak tag.
constexpr std::string_view kGzipTagMark = "meshd-gzip-";

// Empty if the response has no strong ETag, which would promise identical bytes (RFC 9110 section 8.8.1).
std::string weakened_etag(const net::HttpHeaders& headers, std::string_view mark = kGzipTagMark) {
  const std::string_view etag = headers.get("etag").value_or("");
  if (etag.empty() || etag.starts_with("W/")) return {};
  const std::size_t quote = etag.starts_with('"') ? 1 : 0;
  return fmt::format("W/{}{}{}", etag.substr(0, quote), mark, etag.substr(quote));
}

// Reverses weakened_etag() for each tag in the text. Some clients drop the W/ themselves.
std::string original_etags(std::string_view text) {
  std::string out;
  for (std::size_t at = 0; (at = text.find(kGzipTagMark)) != std::string_view::npos;) {
    std::string_view before = text.substr(0, at);
    const bool is_quoted = before.ends_with('"');
    before.remove_suffix(is_quoted ? 1 : 0);
    before.remove_suffix(before.ends_with("W/") ? 2 : 0);
    out.append(before).append(is_quoted ? "\"" : "");
    text.remove_prefix(at + kGzipTagMark.size());
  }
  return out.append(text);
}

// All lines of a header, as one list.
std::string tag_list(const net::HttpHeaders& headers, std::string_view name) {
  std::string list;
  for (const auto& [field, value] : headers.fields())
    if (net::equals_ignore_case(field, name)) list.append(list.empty() ? "" : ", ").append(value);
  return list;
}

class ResponseCompression final : public StreamFilter {
 public:
  explicit ResponseCompression(std::string cached) : cached_(std::move(cached)) {}

 private:
  Verdict on_start(StageContext& context) override {
    call_ = &context.call;
    compressor_ = &context.worker.compressor();
    return std::nullopt;
  }

  void on_response_headers(net::HttpResponse& response, const EndReport* local) override {
    if (local != nullptr) return;
    if (response.status == 304) return revalidated(response.headers);
    if (!is_compressible(*call_->way()->acts->compression, response)) return;
    add_vary(response.headers, "Accept-Encoding");
    const net::HttpRequest& request = call_->request().head;
    const bool is_head = request.method == net::HttpMethod::Head;
    if (!wants_gzip(request) || (call_->response_has_ended() && !is_head)) return;
    response.headers.remove("content-length");
    response.headers.remove("accept-ranges");
    response.headers.add("content-encoding", "gzip");
    if (const std::string etag = weakened_etag(response.headers); !etag.empty())
      response.headers.set("etag", etag);
    active_ = !is_head;
  }

  // A 304 updates the cached headers, so it must repeat the ETag in the form that the cache has.
  void revalidated(net::HttpHeaders& headers) const {
    add_vary(headers, "Accept-Encoding");
    // Release 0.3.0 added no mark.
    for (const std::string& etag : {weakened_etag(headers), weakened_etag(headers, "")}) {
      if (etag.empty() || cached_.find(etag) == std::string::npos) continue;
      headers.set("etag", etag);
      headers.remove("content-length");
      return;
    }
  }

  Verdict on_response_body(ByteView& data) override {
    if (!active_) return std::nullopt;
    const MonoTime began = mono_now();
    if (!compressor_->budget.has_time(began)) {
      data = compressor_->streams.store(stream_, data);
      return std::nullopt;
    }
    data = compressor_->streams.compress(stream_, data);
    compressor_->budget.spend(mono_now() - began);
    return std::nullopt;
  }

  ByteView response_suffix() override { return active_ ? compressor_->streams.finish(stream_) : ByteView(); }

  const std::string cached_;  // If-None-Match, as the client sent it
  const HttpCall* call_ = nullptr;
  Compressor* compressor_ = nullptr;
  net::GzipStreams::Stream stream_;
  bool active_ = false;
};

void restore_etags(net::HttpHeaders& headers, std::string_view name) {
  if (const std::string tags = tag_list(headers, name); tags.find(kGzipTagMark) != std::string::npos)
    headers.set(name, original_etags(tags));
}

// If-Range stays, because a range of the original cannot continue a compressed body.
Verdict compress_response(FilterContext& context) {
  net::HttpHeaders& headers = context.request.head.headers;
  // A write may take another rule than the read that supplied its tag. WebDAV has If.
  if (headers.may_have("If-Match")) restore_etags(headers, "If-Match");
  if (headers.may_have("If")) restore_etags(headers, "If");
  if (context.way == nullptr || !context.way->acts || !context.way->acts->compression) return std::nullopt;
  context.chain->push_back(std::make_unique<ResponseCompression>(tag_list(headers, "if-none-match")));
  restore_etags(headers, "If-None-Match");
  return std::nullopt;
}

std::optional<model::Finding> explain_compression(const model::RouteWay& way,
                                                  const std::string& /*service*/) {
  if (!way.acts || !way.acts->compression) return std::nullopt;
  return model::Finding{model::FindingLevel::Ok, "compression", {}, describe(*way.acts->compression), {}};
}

}  // namespace

extern const HttpFilter kCompressionFilter{FilterPhase::Route, compress_response, explain_compression};

}  // namespace mesh::proxy
