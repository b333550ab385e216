#include "net/http1/writer.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <ctime>

#include "net/socket/byte_stream.h"
#include "base/text/utf8.h"

namespace mesh::net {

namespace {

constexpr std::array<std::string_view, 4> kOurs = {"Content-Length", "Transfer-Encoding", "Connection", "Keep-Alive"};
constexpr std::size_t kHostBytesMax = 253 + 7;  // a name of DNS, its last dot and a port
constexpr std::size_t kHeadReserveBytes = 512;

using ByteSet = std::array<bool, 256>;
constexpr ByteSet letters_digits_and(std::string_view marks) {
  ByteSet set{};
  for (std::size_t byte = 0; byte < set.size(); ++byte) {
    const auto c = static_cast<char>(byte);
    set[byte] = is_letter(c) || is_digit(c) || marks.find(c) != marks.npos;
  }
  return set;
}
constexpr ByteSet kTokenBytes = letters_digits_and("!#$%&'*+-.^_`|~");
constexpr ByteSet kHostBytes = letters_digits_and("-._~%!$&'()*+");
constexpr ByteSet kAddressBytes = letters_digits_and("-._~%:");  // between brackets

bool consists_of(std::string_view text, const ByteSet& set) {
  return std::all_of(text.begin(), text.end(), [&set](char c) { return set[static_cast<unsigned char>(c)]; });
}

void append(std::string& out, std::initializer_list<std::string_view> parts) {
  for (const std::string_view part : parts) out.append(part);
}

bool is_ours(std::string_view name) {
  return std::any_of(kOurs.begin(), kOurs.end(), [name](auto own) { return equals_ignore_case(own, name); });
}

void append_headers(std::string& out, const HttpHeaders& headers, std::string_view also_ours) {
  for (const auto& [name, value] : headers.fields()) {
    const bool ours = is_ours(name) || equals_ignore_case(name, also_ours);
    if (ours || !valid_header_name(name) || !valid_header_value(value)) continue;
    // Appending single characters is inlined; a short string costs two calls.
    ((out += name) += ':') += ' ';
    ((out += value) += '\r') += '\n';
  }
}

void append_framing(std::string& out, const Http1Framing& framing) {
  if (framing.content_length) append(out, {"Content-Length: ", std::to_string(*framing.content_length), "\r\n"});
  if (framing.chunked) out.append("Transfer-Encoding: chunked\r\n");
  if (framing.connection == Http1Framing::Connection::Close) out.append("Connection: close\r\n");
  if (framing.connection == Http1Framing::Connection::KeepAlive) out.append("Connection: keep-alive\r\n");
  if (!framing.upgrade.empty()) append(out, {"Connection: Upgrade", framing.te ? ", TE" : "", "\r\nUpgrade: ", framing.upgrade, "\r\n"});
  else if (framing.te) out.append("Connection: TE\r\n");
  out.append("\r\n");
}

}  // namespace

std::string write_response_head(const HttpResponse& response, const Http1Framing& framing, std::string_view date) {
  std::string out;
  out.reserve(kHeadReserveBytes);
  append(out, {"HTTP/1.1 ", std::to_string(response.status), " ", reason_phrase(response.status), "\r\n"});
  if (!date.empty()) append(out, {"Date: ", date, "\r\n"});
  append_headers(out, response.headers, date.empty() ? std::string_view() : "Date");
  append_framing(out, framing);
  return out;
}

std::string write_request_head(const HttpRequest& request, std::string_view host, const Http1Framing& framing) {
  std::string out;
  out.reserve(kHeadReserveBytes);
  append(out, {request.method_text, " ", request.target, " HTTP/1.1\r\nHost: ", host, "\r\n"});
  append_headers(out, request.headers, "Host");
  append_framing(out, framing);
  return out;
}

bool write_chunk(ByteStream& to, ByteView piece, ByteView before) {
  const std::string size = fmt::format("{:x}\r\n", piece.size());
  const ByteView pieces[] = {before, size, piece, "\r\n"};
  return to.write(pieces);
}

std::string write_last_chunk(const HttpHeaders& trailers) {
  std::string out = "0\r\n";
  append_headers(out, trailers, {});
  return out.append("\r\n");
}

bool valid_request_target(std::string_view target) {
  return !target.empty() && std::all_of(target.begin(), target.end(), [](char c) { return c > 0x20 && c < 0x7f; });
}

bool escape_utf8_target(std::string& target) {
  if (!is_utf8(target)) return false;
  for (const char c : std::exchange(target, {})) {
    const auto byte = static_cast<unsigned char>(c);
    target += byte < 0x80 ? std::string(1, c) : fmt::format("%{:02X}", byte);
  }
  return valid_request_target(target);
}

// RFC 3986 section 3.2.2, without what separates members of Forwarded. Of anything else routes and programs might take different parts for the name.
bool valid_host(std::string_view host) {
  if (host.size() > kHostBytesMax) return false;
  const bool bracket = host.starts_with('[');
  const std::size_t end = std::min(host.find(bracket ? ']' : ':'), host.size());
  if (bracket ? end == host.size() || !consists_of(host.substr(1, end - 1), kAddressBytes) : !consists_of(host.substr(0, end), kHostBytes)) return false;
  const std::string_view port = host.substr(bracket ? end + 1 : end);
  return port.empty() || (port.front() == ':' && std::all_of(port.begin() + 1, port.end(), is_digit));
}

bool valid_header_name(std::string_view name) { return !name.empty() && consists_of(name, kTokenBytes); }

bool valid_header_value(std::string_view value) {
  return std::none_of(value.begin(), value.end(), [](char c) {
    const auto byte = static_cast<unsigned char>(c);
    return (byte < 0x20 && c != '\t') || byte == 0x7f;
  });
}

std::optional<WallTime> parse_http_date(std::string_view text) {
  const std::string terminated(text);
  for (const char* form : {"%a, %d %b %Y %T GMT", "%a, %d-%b-%y %T GMT", "%a %b %e %T %Y"}) {
    std::tm utc{};
    if (strptime(terminated.c_str(), form, &utc) != terminated.c_str() + terminated.size()) continue;
    return WallTime(std::clamp(seconds(timegm(&utc)), seconds(0), std::chrono::floor<seconds>(Duration::max())));
  }
  return std::nullopt;
}

std::string http_date(WallTime when) {
  constexpr std::array<std::string_view, 7> kDays = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
  constexpr std::array<std::string_view, 12> kMonths = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                                        "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
  const std::time_t second = duration_cast<seconds>(when.time_since_epoch()).count();
  std::tm utc{};
  gmtime_r(&second, &utc);
  return fmt::format("{}, {:02} {} {} {:02}:{:02}:{:02} GMT", kDays[static_cast<std::size_t>(utc.tm_wday)], utc.tm_mday,
                     kMonths[static_cast<std::size_t>(utc.tm_mon)], utc.tm_year + 1900, utc.tm_hour, utc.tm_min,
                     utc.tm_sec);
}

std::string_view HttpDate::at(WallTime now) {
  const std::int64_t second = duration_cast<seconds>(now.time_since_epoch()).count();
  if (second != second_) text_ = http_date(now);
  second_ = second;
  return text_;
}

}  // namespace mesh::net
