// Counts the replies of Redis (RESP2 and RESP3) and PostgreSQL from the types and lengths of their messages.
//
// The client's first bytes select the protocol. After anything unexpected, such as TLS, the reader stops for
// good. It stores no payload and does not allocate. No I/O; one thread.
#pragma once

#include <array>
#include <cstdint>

#include "base/bytes.h"

namespace mesh::proxy {

struct ReplyCounts {
  std::uint32_t replies = 0;
  std::uint32_t errors = 0;  // included in `replies`
};

class ReplyReader {
 public:
  using Saved = std::array<std::uint64_t, 5>;

  ReplyReader() = default;
  // Continues from save(). With invalid values, the reader has stopped.
  explicit ReplyReader(const Saved& saved);
  [[nodiscard]] Saved save() const;

  // Both take the bytes in the order of their arrival, split anywhere.
  void on_client(ByteView data) {
    if (step_ != Step::Stopped && step_ <= Step::PostgresAwaitsChoice) read_opening(data);
  }
  [[nodiscard]] ReplyCounts on_server(ByteView data);
  void stop() { step_ = Step::Stopped; }

  [[nodiscard]] bool is_postgres() const { return step_ >= Step::PostgresType && step_ < Step::RedisType; }
  [[nodiscard]] bool is_redis() const { return step_ >= Step::RedisType; }
  // Whether `data` begins with a message to which no prompt reply is due: one of Redis's blocking commands,
  // or PostgreSQL's Terminate. It sees a command whose name is within `data`, even after it has stopped.
  [[nodiscard]] bool expects_no_prompt_reply(ByteView data) const;

 private:
  // Hot restarts pass these numbers on.
  enum class Step : std::uint8_t {
    Stopped,
    Opening,
    RedisOpening,          // within "*N\r\n$"
    PostgresOpening,       // within the first eight bytes of a message
    PostgresAwaitsChoice,  // of the server, after a request for encryption
    PostgresType,
    PostgresLength,
    PostgresBody,
    RedisType,
    RedisLine,
    RedisNumber,
    RedisLineFeed,
    RedisBody,
    RedisBodyEnd,
  };

  void read_opening(ByteView data);
  [[nodiscard]] Step after_redis_opening(char byte);
  [[nodiscard]] Step after_postgres_opening(char byte);
  // These consume at least one byte of `data`, which is not empty, or advance the step.
  void read_postgres(ByteView& data, ReplyCounts& counts);
  void read_redis(ByteView& data, ReplyCounts& counts);
  void count_postgres_message(ReplyCounts& counts);
  void begin_redis_value(char type);
  void read_redis_number(ByteView& data);
  void end_redis_line(ReplyCounts& counts);
  void end_redis_value(ReplyCounts& counts);
  [[nodiscard]] bool skip_body(ByteView& data);  // true at its end

  std::uint64_t number_ = 0;   // the length or count being read, and then the bytes left to skip
  std::uint32_t pending_ = 0;  // Redis: values that the current reply still lacks
  Step step_ = Step::Opening;
  char type_ = 0;            // of the current message or value
  std::uint8_t length_ = 0;  // bytes of `number_` that were read
  bool failed_ = false;      // the current reply includes an error
  bool pushed_ = false;      // Redis: the current message is a push, which is no reply
};

}  // namespace mesh::proxy
