#include "net/http1/parser.h"

#include <fmt/core.h>
#include <llhttp.h>

#include <algorithm>
#include <bit>
#include <charconv>
#include <limits>

#include "base/ascii.h"
#include "base/check.h"
#include "base/prefetch.h"
#include "base/recycling.h"
#include "base/text/short_text.h"
#include "net/http1/writer.h"

#if LLHTTP_VERSION_MAJOR < 9  // later versions are always strict
static_assert(LLHTTP_STRICT_MODE == 1, "llhttp must be compiled in strict mode: the default one can be smuggled through");
#endif

namespace mesh::net {

namespace {

constexpr std::size_t kEmptyLinesMax = 1;  // before a message; RFC 9112 section 2.2 asks for at least one
// Chunk sizes and extensions may cost this much, and so many bytes per byte of body.
constexpr std::uint64_t kChunkFramingBytes = 16 * 1024;
constexpr std::uint64_t kChunkFramingPerByte = 16;
constexpr std::size_t kFoldedBytesMax = 8 * 1024;  // each continuation line copies the value
constexpr std::uint64_t kLengthMax = std::numeric_limits<std::int64_t>::max();  // what HTTP/2 and most programs can count

// llhttp gets this in place of the first line, because each of its versions has a fixed list of methods.
constexpr std::string_view kEngineRequestLine = "PUT / HTTP/1.1\r\n";
// Of a response, llhttp reads only the chunks.
constexpr std::string_view kEngineChunkedHead = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

constexpr auto is_control = [](char c) {  // as a function it is called for each byte
  const auto byte = static_cast<unsigned char>(c);
  return (byte < 0x20 && c != '\t') || byte == 0x7f;
};

static_assert(std::endian::native == std::endian::little);
std::size_t bytes_before_control(ByteView text) {
  std::size_t count = 0;
  while (count + 16 <= text.size() && !any_set(control_characters(text_vector(text.data() + count)))) count += 16;
  for (; count + 8 <= text.size(); count += 8)
    if (const std::uint64_t found = TextWord::at(text.data() + count).control(); found != 0)
      return count + static_cast<std::size_t>(std::countr_zero(found)) / 8;  // only later characters can match falsely
  while (count < text.size() && !is_control(text[count])) ++count;
  return count;
}

// A header name or value: a view of the input, which is copied only if the field spans two reads.
class FieldText {
 public:
  void append(const char* at, std::size_t size) {
    save();
    view_ = {at, size};
    if (!saved_.empty()) save();
  }
  // Must be called before the input goes away.
  void save() {
    if (!view_.empty()) saved_.append(std::exchange(view_, {}));
  }
  [[nodiscard]] std::string_view get() const { return saved_.empty() ? view_ : saved_; }
  void clear() {
    view_ = {};
    if (!saved_.empty()) free_bytes(saved_);
  }

 private:
  std::string_view view_;
  std::string saved_;
};

// Lowercase is rejected because some applications ignore case, whereas intentions do not. PRI starts HTTP/2.
bool is_method_name(std::string_view text) {
  return valid_header_name(text) && is_letter(text.front()) && text != "PRI" &&
         std::none_of(text.begin(), text.end(), [](char c) { return c >= 'a' && c <= 'z'; });
}

// The origin, asterisk or absolute form (RFC 9112 section 3.2).
bool has_target_form(std::string_view target) {
  if (target.starts_with('/') || target == "*") return true;
  const auto* const scheme_end = std::find_if_not(target.begin(), target.end(), is_letter);
  return scheme_end != target.begin() && std::string_view(scheme_end, target.end()).starts_with("://");
}

// The position in a chunk's size line. From Start on, it is in an extension (RFC 9112 section 7.1.1).
enum class SizeLine : std::uint8_t { Size, AfterCr, Padding, Start, Name, Value, Quoted, Escaped, Closed, Invalid };

SizeLine next_in_size_line(SizeLine state, char c) {
  using enum SizeLine;
  if (state == AfterCr) return c == '\n' ? Size : Invalid;
  if (state == Quoted || state == Escaped) {
    if (is_control(c)) return Invalid;
    if (state == Quoted && c == '"') return Closed;
    return state == Quoted && c == '\\' ? Escaped : Quoted;
  }
  if (c == ';') return Start;
  if (c == '\r') return state == Start ? Invalid : AfterCr;
  if ((state == Size || state == Padding) && (c == ' ' || c == '\t')) return Padding;
  if (state == Padding) return Invalid;
  if (state == Size) return hex_value(c) >= 0 ? Size : Invalid;
  if (state == Closed) return Invalid;
  if (c == '=') return state == Value ? Invalid : Value;
  if (c == '"') return state == Value ? Quoted : Invalid;
  if (!valid_header_name({&c, 1})) return Invalid;
  return state == Value ? Value : Name;
}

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
  // A request parser starts after the first line. It is a copy, so that llhttp reads kEngineRequestLine only once.
  static llhttp_t make_initial(llhttp_type_t type) {
    static const llhttp_settings_t settings = make_settings();
    llhttp_t made;
    llhttp_init(&made, type, &settings);
    if (type == HTTP_REQUEST) {
      const llhttp_errno_t code = llhttp_execute(&made, kEngineRequestLine.data(), kEngineRequestLine.size());
      CHECK(code == HPE_OK);
    }
    return made;
  }
  static const llhttp_t& initial_for(Kind kind) {
    static const llhttp_t request = make_initial(HTTP_REQUEST);
    static const llhttp_t response = make_initial(HTTP_RESPONSE);
    return kind == Kind::Request ? request : response;
  }
  explicit Engine(Kind kind) : initial(initial_for(kind)) { reset(); }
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
    to.add(name.get(), trim_spaces(text.get()));
    name.clear();
    text.clear();
    return 0;
  }
  int headers_complete() {
    head_complete = true;
    parser.upgrade = 0;  // no other protocol is spoken here; a request that offers one is served as it is
    return 0;
  }
  int chunk_header() {
    in_size_line = false;
    chunk_left = std::min(parser.content_length, kLengthMax) + 2;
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
    parser = initial;
    parser.data = this;
    name.clear();
    text.clear();
    head_complete = false;
    complete = false;
    last_chunk = false;
    chunk_left = 0;
  }

  const llhttp_t& initial;
  llhttp_t parser{};
  HttpHeaders* headers = nullptr;
  HttpHeaders* trailers = nullptr;
  std::vector<ByteView>* pieces = nullptr;
  FieldText name;
  FieldText text;
  std::uint64_t chunk_left = 0;  // data and its CRLF; 0 in a size line
  SizeLine line = SizeLine::Size;
  bool head_complete = false;
  bool complete = false;
  bool last_chunk = false;  // trailers follow
  bool in_size_line = false;
};

Http1Parser::Http1Parser(Kind kind, const Http1HeadLimits& limits)
    : limits_(limits), kind_(kind), engine_(std::make_unique<Engine>(kind)) {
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

bool Http1Parser::within_chunk() const {
  return phase_ == Phase::Trailers || (chunked() && (engine_->chunk_left != 0 || engine_->in_size_line));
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
  prefetch(engine_.get(), sizeof(Engine));
  std::size_t used = 0;
  if (!scan(input, used)) return failed(used);
  if (!head_over_) return {Step::NeedMore, used};
  if (kind_ == Kind::Request && !engine_->head_complete) {
    refuse(400, "malformed head");
    return failed(used);
  }
  if (!accept_head()) return failed(used);
  if (kind_ == Kind::Response && framing_ == Framing::Chunked && !feed_engine(kEngineChunkedHead)) return failed(used);
  if (framing_ == Framing::Chunked && (engine_->parser.flags & F_CHUNKED) == 0) {  // as with a tab after "chunked"
    refuse(400, "ambiguous Transfer-Encoding");
    return failed(used);
  }
  left_ = length_;
  phase_ = Phase::Body;
  return {Step::Head, used};
}

bool Http1Parser::scan(ByteView input, std::size_t& used) {
  return kind_ == Kind::Request ? scan_request(input, used) : scan_response(input, used);
}

// Consumes up to the end of the head; llhttp gets the same bytes, from the second line on. Where both
// refuse, the earlier byte decides, so that the answer does not depend on how the input is cut.
bool Http1Parser::scan_request(ByteView input, std::size_t& used) {
  std::size_t first = 0;
  while (used < input.size() && !head_over_) {
    if (const std::size_t size = scan_whole_line(input.substr(used)); size != 0) {
      used += size;
      continue;
    }
    used += scan_plain(input.substr(used));
    if (used == input.size()) break;
    const bool in_first_line = lines_ == 0;
    if (!scan_byte(input[used])) {
      if (in_first_line) return false;
      const Http1Failure ours = failure_;
      if (feed_engine(input.substr(first, used - first))) failure_ = ours;
      return false;
    }
    ++used;
    if (in_first_line) first = used;
  }
  return lines_ == 0 || feed_engine(input.substr(first, used - first));
}

bool Http1Parser::scan_response(ByteView input, std::size_t& used) {
  std::size_t line_begins = 0;
  while (used < input.size() && !head_over_) {
    if (const std::size_t size = scan_whole_line(input.substr(used)); size != 0) {
      used += size;
      if (!add_response_field(input.substr(std::exchange(line_begins, used), size - 1))) return false;
      continue;
    }
    used += scan_plain(input.substr(used));
    if (used == input.size()) break;
    const bool in_first_line = lines_ == 0;
    const char c = input[used++];
    if (!scan_byte(c)) return false;
    if (c != '\n') continue;
    ByteView line = input.substr(line_begins, used - 1 - line_begins);
    if (!partial_line_.empty()) line = partial_line_.append(line);
    if (!in_first_line && !head_over_ && !add_response_field(line)) return false;
    if (!partial_line_.empty()) free_bytes(partial_line_);
    line_begins = used;
  }
  if (lines_ != 0 && line_begins != used) partial_line_.append(input.substr(line_begins, used - line_begins));
  return true;
}

// REQUIRES a line that is not empty and has no control characters, apart from a final CR.
bool Http1Parser::add_response_field(std::string_view line) {
  HttpHeaders& fields = phase_ == Phase::Head ? headers_ : trailers_;
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (line.front() == ' ' || line.front() == '\t') return continue_field(fields, line);
  const std::size_t colon = line.find(':');
  std::string_view name = line.substr(0, colon);
  if (colon == line.npos || !valid_header_name(name)) {
    untidy_ = true;
    name = trim_spaces(name);  // RFC 9112 section 5.1
    if (colon == line.npos || !valid_header_name(name)) return refuse(400, "malformed header name");
  }
  fields.add(name, trim_spaces(line.substr(colon + 1)));
  return true;
}

// Replaces an obs-fold with a space (RFC 9112 section 5.2).
bool Http1Parser::continue_field(HttpHeaders& fields, std::string_view line) {
  untidy_ = true;
  const auto [name, value] = fields.fields().back();
  const std::string joined = fmt::format("{} {}", value, trim_spaces(line));
  if (joined.size() > kFoldedBytesMax) return refuse(431, "a folded header is too long");
  fields.erase(fields.fields().size() - 1);
  fields.add(name, trim_spaces(joined));
  return true;
}

// Consumes a complete header line with its CRLF in one step, and returns its size. Returns 0 for anything unusual,
// which is left to scan_byte(). REQUIRES input that is not empty.
std::size_t Http1Parser::scan_whole_line(ByteView input) {
  if (line_bytes_ != 0 || after_cr_ || lines_ == 0 || lines_ > limits_.headers_count_max) return 0;
  if (static_cast<unsigned char>(input.front()) <= ' ' || input.front() == ':') return 0;
  const std::size_t count = bytes_before_control(input);
  if (count + 2 > input.size() || input[count] != '\r' || input[count + 1] != '\n') return 0;
  if (count > kHttpFieldBytesMax || head_bytes_ + count - first_line_.size() > limits_.headers_bytes_max) return 0;
  head_bytes_ += count + 2;
  ++lines_;
  return count + 2;
}

// The bytes within a line that need no look one by one; up to a limit, behind which scan_byte() refuses.
std::size_t Http1Parser::scan_plain(ByteView input) {
  if (after_cr_ || line_bytes_ == 0) return 0;
  const std::size_t room = lines_ == 0 ? limits_.first_line_bytes_max - line_bytes_ : limits_.headers_bytes_max - (head_bytes_ - first_line_.size());
  const ByteView within = input.substr(0, room);
  const std::size_t count = bytes_before_control(within);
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
  if (c == '\n') {
    untidy_ = true;
    return kind_ == Kind::Response ? end_line() : refuse(400, "a bare LF in the headers");
  }
  if (is_control(c)) return refuse(400, "a control character in the headers");
  if (lines_ == 0) {
    first_line_.push_back(c);
    if (++line_bytes_ > limits_.first_line_bytes_max) return refuse(414, "the request line is too long");
    return true;
  }
  if (line_bytes_ == 0 && (c == ' ' || c == '\t') && (kind_ == Kind::Request || lines_ == 1)) return refuse(400, "a folded header line");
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
  if (lines_ == 0 && !accept_first_line()) return false;
  if (line_bytes_ > kHttpFieldBytesMax) return refuse(431, "a header is too long");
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
  engine_->name.save();
  engine_->text.save();
  if (code == HPE_OK || (code == HPE_PAUSED && (engine_->complete || engine_->last_chunk))) return true;
  const char* reason = llhttp_get_error_reason(&engine_->parser);
  return refuse(400, reason == nullptr || *reason == 0 ? "malformed" : reason);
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

// Consumes up to the trailers. Extensions are checked here and withheld from llhttp, whose versions disagree about them.
bool Http1Parser::feed_chunks(ByteView input, std::size_t& used) {
  while (used < input.size() && !engine_->last_chunk) {
    ByteView piece = input.substr(used);
    if (engine_->chunk_left != 0) {
      piece = piece.substr(0, engine_->chunk_left);
      engine_->chunk_left -= piece.size();
    } else {
      std::size_t size = 0;
      bool withheld = false;
      engine_->in_size_line = true;
      while (size < piece.size() && !withheld && (size == 0 || piece[size - 1] != '\n')) {
        // BWS within an extension (RFC 9112 section 7.1.1).
        const bool space = kind_ == Kind::Response && engine_->line >= SizeLine::Start && engine_->line != SizeLine::Escaped && piece[size] == ' ';
        if (!space) engine_->line = next_in_size_line(engine_->line, piece[size]);
        withheld = engine_->line > SizeLine::AfterCr;
        ++(withheld ? used : size);
      }
      untidy_ = untidy_ || engine_->line == SizeLine::Padding;
      if (engine_->line == SizeLine::Invalid || (untidy_ && kind_ == Kind::Request)) return refuse(400, "malformed chunk size line");
      piece = piece.substr(0, size);
    }
    if (!feed_engine(piece)) return false;
    used += piece.size();
  }
  return true;
}

Http1Parser::Advance Http1Parser::advance_chunked(ByteView input) {
  std::size_t used = 0;
  if (!feed_chunks(input, used)) {
    used = input.size();
    const auto refused = failed(used);
    return pieces_.empty() ? refused : Advance{Step::Body, used};  // what came before; then Failed
  }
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
  // Only llhttp 9 would reject a Content-Length trailer. It frames nothing and is never forwarded.
  engine_->parser.flags &= static_cast<std::uint16_t>(~F_TRANSFER_ENCODING);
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
  if (kind_ == Kind::Request && !engine_->complete) {
    refuse(400, "malformed trailers");
    return failed(used);
  }
  framing_ = Framing::None;
  phase_ = Phase::Done;
  return {Step::End, used};
}

// ---- requests ----

Http1RequestParser::Http1RequestParser(const Http1HeadLimits& limits, Methods methods) : Http1Parser(Kind::Request, limits), methods_(methods) {}

HttpRequest Http1RequestParser::take_head() { return std::move(request_); }

bool Http1RequestParser::accept_head() {
  if (request_.method == HttpMethod::Other && methods_ == Methods::Own) return refuse(501, "the request method is not supported");
  if (!accept_host() || !accept_framing(request_.version_minor, Framing::None)) return false;
  keep_alive_ = request_.version_minor == 1 ? !headers_.has_token("connection", "close")
                                            : headers_.has_token("connection", "keep-alive");
  request_.headers = std::move(headers_);
  headers_.clear();
  return true;
}

// RFC 9112 section 3: method SP request-target SP HTTP-version, with single spaces.
bool Http1RequestParser::accept_first_line() {
  const std::string_view line = first_line_;
  const std::size_t first = line.find(' ');
  const std::size_t second = line.find(' ', first + 1);
  const std::string_view version = second == line.npos ? "" : line.substr(second + 1);
  if (!version.starts_with("HTTP/")) return refuse(400, "malformed request line");
  request_.method_text = line.substr(0, first);
  request_.method = method_of(request_.method_text);
  if (request_.method == HttpMethod::Other && !is_method_name(request_.method_text)) return refuse(400, "malformed method");
  if (version != "HTTP/1.1" && version != "HTTP/1.0") return refuse(505, "unsupported HTTP version in the request line; expected HTTP/1.1 or HTTP/1.0");
  request_.version_minor = version.back() - '0';
  if (request_.method == HttpMethod::Connect) return refuse(501, "the request method is not supported");
  assign_recycled(request_.target, line.substr(first + 1, second - first - 1));
  if (!has_target_form(request_.target) || !(valid_request_target(request_.target) || escape_utf8_target(request_.target)))
    return refuse(400, "malformed request target");
  return request_.target.size() <= limits_.first_line_bytes_max || refuse(414, "the request line is too long");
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

HttpResponse Http1ResponseParser::take_head() { return std::move(response_); }

// RFC 9112 section 4: HTTP-version SP 3DIGIT SP [reason].
bool Http1ResponseParser::accept_first_line() {
  const std::string_view line = first_line_;
  if (line.size() < 12 || !(line.starts_with("HTTP/1.1 ") || line.starts_with("HTTP/1.0 ")) ||
      (line.size() > 12 && line[12] != ' '))
    return refuse(400, "malformed status line");
  const auto [stop, error] = std::from_chars(line.data() + 9, line.data() + 12, response_.status);
  if (error != std::errc{} || stop != line.data() + 12 || response_.status < 100) return refuse(400, "malformed status");
  const std::string_view reason = line.substr(std::min<std::size_t>(line.size(), 13));
  response_.reason.reset();
  if (reason != reason_phrase(response_.status)) response_.reason = reason;
  return true;
}

// RFC 9110 section 8.6. Values that differ stay as they are, for accept_framing() to reject.
void Http1ResponseParser::merge_equal_values(std::string_view header) {
  std::optional<std::string_view> only;
  for (const auto& [name, value] : headers_.fields()) {
    if (!equals_ignore_case(name, header)) continue;
    std::string_view list = value;
    do {
      const std::string_view member = take_member(list);
      if (only && !equals_ignore_case(*only, member)) return;
      only = member;
    } while (!list.empty());
  }
  if (only) headers_.set(header, *only);
}

// Body length by RFC 9112 section 6.3.
bool Http1ResponseParser::accept_head() {
  const int minor = first_line_[7] - '0';
  if (!accept_framing(minor, Framing::UntilClose)) {
    untidy_ = true;
    merge_equal_values("Content-Length");
    merge_equal_values("Transfer-Encoding");  // Tomcat adds its own to one that the application has copied
    const bool repaired = accept_framing(minor, Framing::UntilClose);
    if (!repaired && !lenient_) return false;
    if (!repaired) framing_ = Framing::UntilClose;
  }
  const bool bodiless = no_body_ || response_.status < 200 || response_.status == 204 || response_.status == 304;
  if (bodiless) framing_ = Framing::None;
  keep_alive_ = framing_ != Framing::UntilClose && (minor == 1 ? !headers_.has_token("connection", "close")
                                                               : headers_.has_token("connection", "keep-alive"));
  response_.closes = !keep_alive_;
  response_.headers = std::move(headers_);
  headers_.clear();
  return true;
}

}  // namespace mesh::net
