#include "net/http1/parser.h"

#include <fmt/core.h>
#include <llhttp.h>

#include <algorithm>
#include <charconv>
#include <limits>

#include "base/check.h"
#include "net/http1/writer.h"

static_assert(LLHTTP_STRICT_MODE == 1, "llhttp must be compiled in strict mode: the default one can be smuggled through");

namespace mesh::net {

namespace {

constexpr std::size_t kEmptyLinesMax = 1;  // before a message; RFC 9112 section 2.2 asks for at least one
// Chunk sizes and extensions may cost this much, and so many bytes per byte of body.
constexpr std::uint64_t kChunkFramingBytes = 16 * 1024;
constexpr std::uint64_t kChunkFramingPerByte = 16;
constexpr std::uint64_t kLengthMax = std::numeric_limits<std::int64_t>::max();  // what HTTP/2 and most programs can count

constexpr auto is_control = [](char c) {  // as a function it is called for each byte
  const auto byte = static_cast<unsigned char>(c);
  return (byte < 0x20 && c != '\t') || byte == 0x7f;
};

}  // namespace

struct Http1Parser::Engine {
  static llhttp_settings_t make_settings() {
    llhttp_settings_t settings;
    llhttp_settings_init(&settings);
    settings.on_header_field = [](llhttp_t* p, const char* at, size_t size) { return of(p).field(at, size); };
    settings.on_header_value = [](llhttp_t* p, const char* at, size_t size) { return of(p).value(at, size); };
    settings.on_header_value_complete = [](llhttp_t* p) { return of(p).value_complete(); };
    settings.on_headers_complete = [](llhttp_t* p) { return of(p).headers_complete(); };
    settings.on_chunk_header = [](llhttp_t* p) { return of(p).chunk_header(); };
    settings.on_body = [](llhttp_t* p, const char* at, size_t size) { return of(p).body(at, size); };
    settings.on_message_complete = [](llhttp_t* p) { return of(p).message_complete(); };
    return settings;
  }
  explicit Engine(Kind kind) {
    static const llhttp_settings_t settings = make_settings();
    llhttp_init(&parser, kind == Kind::Request ? HTTP_REQUEST : HTTP_RESPONSE, &settings);
    parser.data = this;
  }
  static Engine& of(llhttp_t* parser) { return *static_cast<Engine*>(parser->data); }

  int field(const char* at, std::size_t size) {
    name.append(at, size);
    return 0;
  }
  int value(const char* at, std::size_t size) {
    text.append(at, size);
    return 0;
  }
  int value_complete() {
    HttpHeaders& to = head_complete ? *trailers : *headers;
    to.add(std::move(name), std::string(trim_spaces(text)));
    name.clear();
    text.clear();
    return 0;
  }
  int headers_complete() {
    head_complete = true;
    parser.upgrade = 0;  // no other protocol is spoken here; a request that offers one is served as it is
    return skip_body ? 1 : 0;
  }
  int chunk_header() {
    last_chunk = parser.content_length == 0;
    return last_chunk ? HPE_PAUSED : HPE_OK;
  }
  int body(const char* at, std::size_t size) {
    pieces->emplace_back(at, size);
    return 0;
  }
  int message_complete() {
    complete = true;
    return HPE_PAUSED;
  }
  void reset() {
    llhttp_reset(&parser);
    name.clear();
    text.clear();
    head_complete = false;
    complete = false;
    last_chunk = false;
    skip_body = false;
  }

  llhttp_t parser;
  HttpHeaders* headers = nullptr;
  HttpHeaders* trailers = nullptr;
  std::vector<ByteView>* pieces = nullptr;
  std::string name;
  std::string text;
  bool head_complete = false;
  bool complete = false;
  bool last_chunk = false;  // trailers follow
  bool skip_body = false;
};

Http1Parser::Http1Parser(Kind kind, const Http1HeadLimits& limits)
    : limits_(limits), engine_(std::make_unique<Engine>(kind)) {
  engine_->headers = &headers_;
  engine_->trailers = &trailers_;
  engine_->pieces = &pieces_;
}

Http1Parser::~Http1Parser() = default;

void Http1Parser::start_next() {
  CHECK(phase_ == Phase::Done, "the message before is not complete");
  engine_->reset();
  headers_.clear();
  trailers_.clear();
  first_line_.clear();
  pieces_.clear();
  phase_ = Phase::Head;
  framing_ = Framing::None;
  length_ = left_ = body_bytes_ = framing_bytes_ = 0;
  head_bytes_ = line_bytes_ = lines_ = empty_lines_ = 0;
  after_cr_ = head_over_ = false;
}

Http1Parser::Advance Http1Parser::advance(ByteView input) {
  pieces_.clear();
  switch (phase_) {
    case Phase::Head:
      return advance_head(input);
    case Phase::Body:
      if (framing_ == Framing::None || (framing_ == Framing::Length && left_ == 0)) {
        phase_ = Phase::Done;
        return {Step::End, 0};
      }
      if (input.empty()) return {Step::NeedMore, 0};
      return framing_ == Framing::Chunked ? advance_chunked(input) : advance_length(input);
    case Phase::Trailers:
      return advance_trailers(input);
    case Phase::Done:
      return {Step::End, 0};
    case Phase::Failed:
      break;
  }
  return {Step::Failed, 0};
}

Http1Parser::Advance Http1Parser::finish() {
  pieces_.clear();
  if (phase_ == Phase::Done || (phase_ == Phase::Body && framing_ == Framing::UntilClose)) {
    phase_ = Phase::Done;
    return {Step::End, 0};
  }
  if (phase_ != Phase::Failed) refuse(400, "the connection closed before the message was complete");
  return failed(0);
}

bool Http1Parser::refuse(int status, std::string reason) {
  failure_ = Http1Failure{status, std::move(reason)};
  return false;
}

Http1Parser::Advance Http1Parser::failed(std::size_t consumed) {
  phase_ = Phase::Failed;
  return {Step::Failed, consumed};
}

// ---- head ----

Http1Parser::Advance Http1Parser::advance_head(ByteView input) {
  std::size_t used = 0;
  if (!scan(input, used)) return failed(used);
  if (!head_over_) return {Step::NeedMore, used};
  if (!engine_->head_complete) {
    refuse(400, "malformed head");
    return failed(used);
  }
  if (!accept_head()) return failed(used);
  left_ = length_;
  phase_ = Phase::Body;
  return {Step::Head, used};
}

// Consumes up to the end of the head; llhttp gets the same bytes, but for empty lines before the message. Where both
// refuse, the earlier byte decides, so that the answer does not depend on how the input is cut.
bool Http1Parser::scan(ByteView input, std::size_t& used) {
  std::size_t first = 0;
  while (used < input.size() && !head_over_) {
    used += scan_plain(input.substr(used));
    if (used == input.size()) break;
    if (!scan_byte(input[used])) {
      const Http1Failure ours = failure_;
      if (feed_engine(input.substr(first, used - first))) failure_ = ours;
      return false;
    }
    ++used;
    if (lines_ == 0 && line_bytes_ == 0 && !after_cr_) first = used;  // an empty line has just ended
  }
  const bool only_cr = lines_ == 0 && line_bytes_ == 0 && after_cr_;
  return only_cr || feed_engine(input.substr(first, used - first));
}

// The bytes within a line that need no look one by one; up to a limit, behind which scan_byte() refuses.
std::size_t Http1Parser::scan_plain(ByteView input) {
  if (after_cr_ || line_bytes_ == 0) return 0;
  const std::size_t room = lines_ == 0 ? limits_.first_line_bytes_max - line_bytes_ : limits_.headers_bytes_max - (head_bytes_ - first_line_.size());
  const ByteView within = input.substr(0, room);
  const auto count = static_cast<std::size_t>(std::find_if(within.begin(), within.end(), is_control) - within.begin());
  if (lines_ == 0) first_line_.append(within.substr(0, count));
  head_bytes_ += count;
  line_bytes_ += count;
  return count;
}

bool Http1Parser::scan_byte(char c) {
  ++head_bytes_;
  if (after_cr_) {
    after_cr_ = false;
    return c == '\n' ? end_line() : refuse(400, "a bare CR in the headers");
  }
  if (c == '\r') {
    after_cr_ = true;
    return true;
  }
  if (c == '\n') return refuse(400, "a bare LF in the headers");
  if (is_control(c)) return refuse(400, "a control character in the headers");
  if (lines_ == 0) {
    first_line_.push_back(c);
    if (++line_bytes_ > limits_.first_line_bytes_max) return refuse(414, "the request line is too long");
    return true;
  }
  if (line_bytes_ == 0 && (c == ' ' || c == '\t')) return refuse(400, "a folded header line");
  if (line_bytes_ == 0 && c == ':') return refuse(400, "a header without a name");
  if (line_bytes_++ == 0 && lines_ > limits_.headers_count_max) return refuse(431, "too many headers");
  if (head_bytes_ - first_line_.size() > limits_.headers_bytes_max) return refuse(431, "the headers are too long");
  return true;
}

bool Http1Parser::end_line() {
  if (line_bytes_ == 0 && lines_ == 0) {
    head_bytes_ = 0;
    return ++empty_lines_ <= kEmptyLinesMax || refuse(400, "empty lines before the message");
  }
  if (line_bytes_ == 0)
    head_over_ = true;
  else
    ++lines_;
  line_bytes_ = 0;
  return true;
}

bool Http1Parser::feed_engine(ByteView input) {
  if (input.empty()) return true;
  const llhttp_errno_t code = llhttp_execute(&engine_->parser, input.data(), input.size());
  if (code == HPE_OK || (code == HPE_PAUSED && (engine_->complete || engine_->last_chunk))) return true;
  const char* reason = llhttp_get_error_reason(&engine_->parser);
  return refuse(code == HPE_INVALID_VERSION ? 505 : 400, reason == nullptr || *reason == 0 ? "malformed" : reason);
}

bool Http1Parser::accept_framing(int version_minor, Framing other) {
  const std::size_t lengths = headers_.count("content-length");
  if (headers_.count("transfer-encoding") != 0) {
    const std::string_view coding = *headers_.get("transfer-encoding");
    if (lengths != 0) return refuse(400, "Content-Length together with Transfer-Encoding");
    if (version_minor == 0) return refuse(400, "Transfer-Encoding in HTTP/1.0");
    if (coding.empty() || headers_.count("transfer-encoding") > 1) return refuse(400, "ambiguous Transfer-Encoding");
    if (!equals_ignore_case(coding, "chunked")) return refuse(501, "only the chunked transfer coding is supported");
    framing_ = Framing::Chunked;
    return true;
  }
  if (lengths == 0) {
    framing_ = other;
    return true;
  }
  const std::string_view text = *headers_.get("content-length");
  const char* end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, length_);
  if (lengths > 1 || text.empty() || error != std::errc{} || stop != end || length_ > kLengthMax)
    return refuse(400, "malformed Content-Length");
  framing_ = length_ == 0 ? Framing::None : Framing::Length;
  return true;
}

// ---- body ----

Http1Parser::Advance Http1Parser::advance_length(ByteView input) {
  if (framing_ == Framing::Length) {
    input = input.substr(0, static_cast<std::size_t>(std::min<std::uint64_t>(left_, input.size())));
    left_ -= input.size();
  }
  pieces_.push_back(input);
  return {Step::Body, input.size()};
}

Http1Parser::Advance Http1Parser::advance_chunked(ByteView input) {
  std::size_t used = input.size();
  if (!feed_engine(input)) {
    const auto refused = failed(used);
    return pieces_.empty() ? refused : Advance{Step::Body, used};  // what came before; then Failed
  }
  if (engine_->last_chunk) used = static_cast<std::size_t>(llhttp_get_error_pos(&engine_->parser) - input.data());
  std::size_t body = 0;
  for (const ByteView& piece : pieces_) body += piece.size();
  body_bytes_ += body;
  framing_bytes_ += used - std::min(used, body);
  if (framing_bytes_ > kChunkFramingBytes + kChunkFramingPerByte * body_bytes_) {
    refuse(400, "chunk extensions are too long");
    return failed(used);
  }
  if (engine_->last_chunk) start_trailers();
  if (!pieces_.empty()) return {Step::Body, used};
  if (phase_ != Phase::Trailers) return {Step::NeedMore, used};
  const Advance rest = advance_trailers(input.substr(used));
  return {rest.step, used + rest.consumed};
}

// They are lines as those of a head, with the same limits.
void Http1Parser::start_trailers() {
  llhttp_resume(&engine_->parser);
  phase_ = Phase::Trailers;
  first_line_.clear();
  head_bytes_ = line_bytes_ = 0;
  lines_ = 1;
  head_over_ = false;
}

Http1Parser::Advance Http1Parser::advance_trailers(ByteView input) {
  std::size_t used = 0;
  if (!scan(input, used)) return failed(used);
  if (!head_over_) return {Step::NeedMore, used};
  if (!engine_->complete) {
    refuse(400, "malformed trailers");
    return failed(used);
  }
  framing_ = Framing::None;
  phase_ = Phase::Done;
  return {Step::End, used};
}

// ---- requests ----

Http1RequestParser::Http1RequestParser(const Http1HeadLimits& limits, Methods methods) : Http1Parser(Kind::Request, limits), methods_(methods) {}

HttpRequest Http1RequestParser::take_head() { return std::exchange(request_, {}); }

bool Http1RequestParser::accept_head() {
  if (!accept_request_line() || !accept_host() || !accept_framing(request_.version_minor, Framing::None)) return false;
  keep_alive_ = request_.version_minor == 1 ? !headers_.has_token("connection", "close")
                                            : headers_.has_token("connection", "keep-alive");
  request_.headers = std::move(headers_);
  headers_.clear();
  return true;
}

// RFC 9112 section 3: method SP request-target SP HTTP-version, with single spaces.
bool Http1RequestParser::accept_request_line() {
  const std::string_view line = first_line_;
  const std::size_t first = line.find(' ');
  const std::size_t last = line.rfind(' ');
  if (first == line.npos || last == first || line.find(' ', first + 1) != last)
    return refuse(400, "malformed request line");
  const std::string_view version = line.substr(last + 1);
  if (version != "HTTP/1.1" && version != "HTTP/1.0") return refuse(505, "unsupported HTTP version in the request line; expected HTTP/1.1 or HTTP/1.0");
  request_.version_minor = version.back() - '0';
  request_.method_text = line.substr(0, first);
  request_.target = line.substr(first + 1, last - first - 1);
  if (request_.target.empty()) return refuse(400, "empty request target");
  request_.method = method_of(request_.method_text);
  if ((request_.method == HttpMethod::Other && methods_ == Methods::Own) || request_.method == HttpMethod::Connect)
    return refuse(501, "the request method is not supported");
  return true;
}

// RFC 9112 section 3.2: exactly one Host in HTTP/1.1, else 400.
bool Http1RequestParser::accept_host() {
  const std::size_t hosts = headers_.count("host");
  if (hosts > 1) return refuse(400, "more than one Host");
  if (hosts == 0) return request_.version_minor == 0 || refuse(400, "no Host");
  return valid_host(*headers_.get("host")) || refuse(400, "malformed Host");
}

// ---- responses ----

Http1ResponseParser::Http1ResponseParser(const Http1HeadLimits& limits) : Http1Parser(Kind::Response, limits) {}

HttpResponse Http1ResponseParser::take_head() { return std::exchange(response_, {}); }

// RFC 9112 section 4: HTTP-version SP 3DIGIT SP [reason]. Body length by section 6.3.
bool Http1ResponseParser::accept_head() {
  const std::string_view line = first_line_;
  if (line.size() < 12 || !(line.starts_with("HTTP/1.1 ") || line.starts_with("HTTP/1.0 ")) ||
      (line.size() > 12 && line[12] != ' '))
    return refuse(400, "malformed status line");
  const int minor = line[7] - '0';
  const auto [stop, error] = std::from_chars(line.data() + 9, line.data() + 12, response_.status);
  if (error != std::errc{} || stop != line.data() + 12 || response_.status < 100) return refuse(400, "malformed status");
  if (!accept_framing(minor, Framing::UntilClose)) return false;
  const bool bodiless = no_body_ || response_.status < 200 || response_.status == 204 || response_.status == 304;
  if (bodiless) framing_ = Framing::None;
  keep_alive_ = framing_ != Framing::UntilClose && (minor == 1 ? !headers_.has_token("connection", "close")
                                                               : headers_.has_token("connection", "keep-alive"));
  response_.headers = std::move(headers_);
  headers_.clear();
  return true;
}

}  // namespace mesh::net
