#include "agent/proxy/telemetry/reply_reader.h"

#include <endian.h>

#include <algorithm>
#include <cstring>

namespace mesh::proxy {
namespace {

constexpr std::uint32_t kPostgresSslRequest = 80877103;
constexpr std::uint32_t kPostgresGssRequest = 80877104;
constexpr std::uint32_t kPostgresMajorVersion = 3;
constexpr std::uint32_t kPostgresStartupBytesMax = 10'000;
constexpr std::uint64_t kPostgresMessageBytesMax = std::uint64_t{1} << 30;
// Without CopyBothResponse, which begins replication.
constexpr std::string_view kPostgresServerTypes = "DZCT12tnEINSKRA3sdcGHVv";
constexpr std::string_view kPostgresTerminate("X\0\0\0\4", 5);

constexpr std::uint8_t kRedisDigitsMax = 10;
constexpr std::uint8_t kRedisNegative = 0x80;  // in length_, for the "-1" of RESP2's null
// A replica acknowledges with REPLCONF, which gets no reply, and CLIENT can turn replies off.
constexpr auto kRedisBlockingCommands = std::to_array<std::string_view>(
    {"blpop", "brpop", "brpoplpush", "blmove", "blmpop", "bzpopmin", "bzpopmax", "bzmpop", "xread",
     "xreadgroup", "wait", "waitaof", "replconf", "client"});

bool is_decimal_digit(char byte) { return byte >= '0' && byte <= '9'; }

char take_first_byte(ByteView& data) {
  const char byte = data.front();
  data.remove_prefix(1);
  return byte;
}

// The next two skip the bulk of a large reply, as far as it is complete and well formed. The steps read the
// rest.

// Returns how many strings it skipped, which is at most `count_max`.
std::uint32_t skip_redis_strings(ByteView& data, std::uint32_t count_max) {
  constexpr std::ptrdiff_t kHeaderBytesMax = 8;  // "$12345\r\n"
  const char* at = data.data();
  const char* const end = at + data.size();
  std::uint32_t count = 0;
  for (; count < count_max && end - at >= kHeaderBytesMax && at[0] == '$' && is_decimal_digit(at[1]);
       ++count) {
    std::ptrdiff_t length = at[1] - '0';
    const char* line_end = at + 2;
    for (; line_end < at + kHeaderBytesMax - 2 && is_decimal_digit(*line_end); ++line_end)
      length = length * 10 + (*line_end - '0');
    if (end - line_end < length + 4 || std::memcmp(line_end, "\r\n", 2) != 0 ||
        std::memcmp(line_end + 2 + length, "\r\n", 2) != 0)
      break;
    at = line_end + length + 4;
  }
  data = ByteView(at, static_cast<std::size_t>(end - at));
  return count;
}

// Leaves at least one byte.
void skip_postgres_rows(ByteView& data) {
  while (data.size() > 5 && data[0] == 'D') {
    std::uint32_t length = 0;
    std::memcpy(&length, data.data() + 1, sizeof length);
    length = be32toh(length);
    if (length < 4 || length > kPostgresMessageBytesMax || length >= data.size() - 1) return;
    data.remove_prefix(1 + std::size_t{length});
  }
}

// "*3\r\n$5\r\nBLPOP\r\n"
bool begins_blocking_command(ByteView data) {
  if (!data.starts_with('*')) return false;
  std::size_t at = 0;
  const std::size_t end = std::min<std::size_t>(data.size(), 16);
  for (int lines = 0; lines < 2 && at < end; ++at) lines += data[at] == '\n' ? 1 : 0;
  if (at == end) return false;
  data.remove_prefix(at);
  const auto same_letter = [](char lower, char byte) { return lower == (byte | 0x20); };
  const int first = data[0] | 0x20;
  if (first != 'b' && first != 'x' && first != 'w' && first != 'r' && first != 'c') return false;
  return std::ranges::any_of(kRedisBlockingCommands, [&](std::string_view name) {
    return data.size() > name.size() && data[name.size()] == '\r' &&
           std::equal(name.begin(), name.end(), data.begin(), same_letter);
  });
}

}  // namespace

ReplyReader::ReplyReader(const Saved& saved)
    : number_(saved[1]),
      pending_(static_cast<std::uint32_t>(saved[2])),
      step_(saved[0] <= static_cast<std::uint64_t>(Step::RedisBodyEnd) ? static_cast<Step>(saved[0])
                                                                       : Step::Stopped),
      type_(static_cast<char>(saved[3] >> 8)),
      length_(static_cast<std::uint8_t>(saved[3])),
      failed_((saved[4] & 1) != 0),
      pushed_((saved[4] & 2) != 0) {}

ReplyReader::Saved ReplyReader::save() const {
  return {static_cast<std::uint64_t>(step_), number_, pending_,
          std::uint64_t{static_cast<std::uint8_t>(type_)} << 8 | length_,
          (failed_ ? 1U : 0U) | (pushed_ ? 2U : 0U)};
}

bool ReplyReader::expects_no_prompt_reply(ByteView data) const {
  return is_postgres() ? data == kPostgresTerminate : begins_blocking_command(data);
}

// ---- recognizing the protocol ----

void ReplyReader::read_opening(ByteView data) {
  for (const char byte : data) {
    switch (step_) {
      case Step::Opening:
        number_ = 0;
        length_ = byte == 0 ? 1 : 0;
        step_ = byte == '*' ? Step::RedisOpening : byte == 0 ? Step::PostgresOpening : Step::Stopped;
        break;
      case Step::RedisOpening:
        step_ = after_redis_opening(byte);
        break;
      case Step::PostgresOpening:
        step_ = after_postgres_opening(byte);
        break;
      case Step::PostgresAwaitsChoice:
        return stop();
      default:
        return;
    }
  }
}

// length_ counts the digits, and number_ the bytes after them.
ReplyReader::Step ReplyReader::after_redis_opening(char byte) {
  constexpr std::string_view kRest = "\r\n$";
  if (number_ == 0 && is_decimal_digit(byte))
    return ++length_ <= kRedisDigitsMax ? Step::RedisOpening : Step::Stopped;
  if (length_ == 0 || number_ >= kRest.size() || byte != kRest[number_]) return Step::Stopped;
  return ++number_ == kRest.size() ? Step::RedisType : Step::RedisOpening;
}

ReplyReader::Step ReplyReader::after_postgres_opening(char byte) {
  number_ = number_ << 8 | static_cast<std::uint8_t>(byte);
  if (++length_ < 8) return Step::PostgresOpening;
  const auto bytes = static_cast<std::uint32_t>(number_ >> 32);
  const auto code = static_cast<std::uint32_t>(number_);
  if (bytes == 8 && (code == kPostgresSslRequest || code == kPostgresGssRequest))
    return Step::PostgresAwaitsChoice;
  const bool is_startup =
      bytes > 8 && bytes <= kPostgresStartupBytesMax && code >> 16 == kPostgresMajorVersion;
  return is_startup ? Step::PostgresType : Step::Stopped;
}

ReplyCounts ReplyReader::on_server(ByteView data) {
  ReplyCounts counts;
  while (!data.empty() && step_ != Step::Stopped) {
    if (is_redis())
      read_redis(data, counts);
    else if (is_postgres())
      read_postgres(data, counts);
    else if (step_ == Step::PostgresAwaitsChoice && take_first_byte(data) == 'N')
      step_ = Step::Opening;  // the client starts again, without encryption
    else
      stop();
  }
  return counts;
}

bool ReplyReader::skip_body(ByteView& data) {
  const auto skipped = static_cast<std::size_t>(std::min<std::uint64_t>(number_, data.size()));
  data.remove_prefix(skipped);
  number_ -= skipped;
  return number_ == 0;
}

// ---- PostgreSQL: a type, a length that includes its own four bytes, and a body ----

void ReplyReader::read_postgres(ByteView& data, ReplyCounts& counts) {
  if (step_ == Step::PostgresType) {
    skip_postgres_rows(data);
    type_ = take_first_byte(data);
    if (std::ranges::find(kPostgresServerTypes, type_) == kPostgresServerTypes.end()) return stop();
    number_ = length_ = 0;
    step_ = Step::PostgresLength;
  }
  if (step_ == Step::PostgresLength) {
    for (; length_ < 4 && !data.empty(); ++length_)
      number_ = number_ << 8 | static_cast<std::uint8_t>(take_first_byte(data));
    if (length_ < 4) return;
    if (number_ < 4 || number_ > kPostgresMessageBytesMax || (type_ == 'Z' && number_ != 5)) return stop();
    number_ -= 4;
    count_postgres_message(counts);
    step_ = Step::PostgresBody;
  }
  if (skip_body(data)) step_ = Step::PostgresType;
}

// A reply ends with ReadyForQuery. An ErrorResponse counts immediately, because nothing follows a fatal one.
void ReplyReader::count_postgres_message(ReplyCounts& counts) {
  if (type_ != 'E' && type_ != 'Z') return;
  if (!failed_) {
    ++counts.replies;
    counts.errors += type_ == 'E' ? 1U : 0U;
  }
  failed_ = type_ == 'E';
}

// ---- Redis: nested values, of which only the number that is still due matters ----

void ReplyReader::read_redis(ByteView& data, ReplyCounts& counts) {
  if (step_ == Step::RedisType && pending_ > 1) pending_ -= skip_redis_strings(data, pending_ - 1);
  if (step_ == Step::RedisType && !data.empty()) begin_redis_value(take_first_byte(data));
  if (step_ == Step::RedisNumber) read_redis_number(data);
  if (step_ == Step::RedisLine) {
    const std::size_t end = data.find('\r');
    data.remove_prefix(end == ByteView::npos ? data.size() : end + 1);
    if (end != ByteView::npos) step_ = Step::RedisLineFeed;
  }
  if (step_ == Step::RedisLineFeed && !data.empty())
    take_first_byte(data) == '\n' ? end_redis_line(counts) : stop();
  if (step_ == Step::RedisBody && skip_body(data)) step_ = Step::RedisBodyEnd;
  if (step_ == Step::RedisBodyEnd && !data.empty()) {
    type_ = '+';  // the rest is like the end of a simple string
    step_ = take_first_byte(data) == '\r' ? Step::RedisLineFeed : Step::Stopped;
  }
}

void ReplyReader::begin_redis_value(char type) {
  if (pending_ == 0) {
    pending_ = 1;
    failed_ = pushed_ = false;
  }
  type_ = type;
  number_ = length_ = 0;
  failed_ = failed_ || type == '-' || type == '!';
  pushed_ = pushed_ || type == '>';
  switch (type) {
    case '+':
    case '-':
    case ':':
    case '_':
    case '#':
    case ',':
    case '(':
      step_ = Step::RedisLine;
      return;
    case '$':
    case '=':
    case '!':
    case '*':
    case '~':
    case '>':
    case '%':
    case '|':
      step_ = Step::RedisNumber;
      return;
    default:
      stop();
  }
}

void ReplyReader::read_redis_number(ByteView& data) {
  while (!data.empty()) {
    const char byte = take_first_byte(data);
    const int digits = length_ & ~kRedisNegative;
    if (is_decimal_digit(byte) && digits < kRedisDigitsMax) {
      number_ = number_ * 10 + static_cast<std::uint64_t>(byte - '0');
      ++length_;
    } else if (byte == '-' && length_ == 0 && (type_ == '$' || type_ == '*')) {
      length_ = kRedisNegative;
    } else {
      const bool negative = (length_ & kRedisNegative) != 0;
      if (byte != '\r' || digits == 0 || (negative && number_ != 1)) return stop();
      if (negative) type_ = '_';
      step_ = Step::RedisLineFeed;
      return;
    }
  }
}

void ReplyReader::end_redis_line(ReplyCounts& counts) {
  if (type_ == '$' || type_ == '=' || type_ == '!') {
    step_ = Step::RedisBody;
    return;
  }
  std::uint64_t more = 0;
  if (type_ == '*' || type_ == '~' || type_ == '>') more = number_;
  if (type_ == '%') more = 2 * number_;
  if (type_ == '|') more = 2 * number_ + 1;  // attributes precede the value that they describe
  if (more > UINT32_MAX - pending_) return stop();
  pending_ += static_cast<std::uint32_t>(more);
  end_redis_value(counts);
}

void ReplyReader::end_redis_value(ReplyCounts& counts) {
  step_ = Step::RedisType;
  if (--pending_ != 0 || pushed_) return;
  ++counts.replies;
  counts.errors += failed_ ? 1U : 0U;
}

}  // namespace mesh::proxy
