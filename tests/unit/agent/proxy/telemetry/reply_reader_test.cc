#include "agent/proxy/telemetry/reply_reader.h"

#include <fmt/format.h>

#include <vector>

#include "tests/test.h"

namespace mesh::proxy::reply_reader_test {

using Dialogue = std::vector<Bytes>;  // the client's and the server's bytes alternate

const Bytes kPing = "*1\r\n$4\r\nPING\r\n";

Bytes opening(std::uint32_t code, ByteView rest = {}) {
  Bytes out;
  append_be32(out, static_cast<std::uint32_t>(8 + rest.size()));
  append_be32(out, code);
  return out.append(rest);
}

Bytes message(char type, ByteView body = {}) {
  Bytes out(1, type);
  append_be32(out, static_cast<std::uint32_t>(4 + body.size()));
  return out.append(body);
}

const Bytes kStartup = opening(3 << 16, "user postgres");
const Bytes kSslRequest = opening(80877103);
const Bytes kReady = message('Z', "I");
const Bytes kLogin = message('R', "1234") + message('S', "a b") + message('K', "12345678") + kReady;

// Splits every part at `first`, and then into pieces of `piece` bytes, with a hot restart after each.
std::string read_split(const Dialogue& dialogue, std::size_t first, std::size_t piece) {
  ReplyReader reader;
  ReplyCounts sum;
  for (std::size_t i = 0; i < dialogue.size(); ++i) {
    ByteView rest = dialogue[i];
    for (std::size_t size = first; !rest.empty(); size = piece) {
      const ByteView data = rest.substr(0, size);
      rest.remove_prefix(data.size());
      if (i % 2 == 0) reader.on_client(data);
      const ReplyCounts counts = i % 2 == 0 ? ReplyCounts() : reader.on_server(data);
      sum = {sum.replies + counts.replies, sum.errors + counts.errors};
      reader = ReplyReader(reader.save());
    }
  }
  const char* protocol = reader.is_redis() ? "redis" : reader.is_postgres() ? "postgres" : "none";
  return fmt::format("{} {} {}", protocol, sum.replies, sum.errors);
}

// "PROTOCOL REPLIES ERRORS", which must not depend on the split.
std::string outcome(const Dialogue& dialogue) {
  const std::string whole = read_split(dialogue, ByteView::npos, ByteView::npos);
  std::size_t longest = 0;
  for (const Bytes& part : dialogue) longest = std::max(longest, part.size());
  for (std::size_t first = 0; first <= longest; ++first)
    for (std::size_t piece = 1; piece <= longest; ++piece)
      REQUIRE_EQ(read_split(dialogue, first, piece), whole);
  return whole;
}

TEST_CASE("replies: every RESP2 and RESP3 type is one reply") {
  for (const char* reply :
       {"+OK\r\n", ":-12\r\n", "$-1\r\n", "*-1\r\n", "*0\r\n", "$0\r\n\r\n", "$8\r\n-ERR\r\n-x\r\n", "_\r\n",
        "#t\r\n", ",-1.5\r\n", "(123456789012345678901234567890\r\n", "=8\r\ntxt:-ERR\r\n",
        "~2\r\n:1\r\n:2\r\n", "%1\r\n+k\r\n*2\r\n*0\r\n$1\r\nv\r\n", "|1\r\n+ttl\r\n:3\r\n+OK\r\n",
        "*2\r\n|1\r\n+a\r\n:1\r\n:2\r\n:3\r\n"}) {
    CAPTURE(reply);
    EXPECT_EQ(outcome({kPing, reply}), "redis 1 0");
    EXPECT_EQ(outcome({kPing, Bytes(reply) + "-ERR\r\n" + reply}), "redis 3 1");
  }
}

TEST_CASE("replies: a Redis reply with any error counts once, and a push does not count") {
  EXPECT_EQ(outcome({kPing, "-READONLY You can't write\r\n!3\r\nBAD\r\n+OK\r\n"}), "redis 3 2");
  EXPECT_EQ(outcome({kPing, "*3\r\n-ERR a\r\n+OK\r\n-ERR b\r\n"}), "redis 1 1");
  EXPECT_EQ(outcome({kPing, ">2\r\n$7\r\nmessage\r\n*1\r\n+x\r\n+OK\r\n"}), "redis 1 0");
}

TEST_CASE("replies: a Redis array ends after its last string, and each of them is checked") {
  const Bytes strings = "$12\r\n-ERR\r\n-ERR\r\n\r\n$0\r\n\r\n$000003\r\nabc\r\n$2\r\nab\r\n";
  EXPECT_EQ(outcome({kPing, "*4\r\n" + strings + strings}), "redis 5 0");
  EXPECT_EQ(outcome({kPing, "*6\r\n$2\r\nabc\n" + strings + "+OK\r\n"}), "none 0 0");
}

TEST_CASE("replies: anything unexpected from Redis ends the count") {
  for (const char* wrong : {"hello\r\n", "$?\r\n", "$\r\n", "$-2\r\n", "%-1\r\n", "$1\r\nab\r\n", "+OK\rx",
                            "*12345678901\r\n", "%4000000000\r\n", "$1x\r\n"}) {
    CAPTURE(wrong);
    EXPECT_EQ(outcome({kPing, Bytes("+OK\r\n") + wrong + "-ERR\r\n"}), "none 1 0");
  }
}

TEST_CASE("replies: other protocols are not measured, whatever the server sends") {
  for (const Bytes& first :
       {Bytes("PING\r\n"), Bytes("\x16\x03\x01"), Bytes("*\r\n$"), Bytes("* OK\r\n"), Bytes("*1\r\n+"),
        Bytes(), opening(2 << 16, "old"), opening(80877102, "12345678")}) {
    EXPECT_EQ(outcome({first, "-ERR\r\n", kPing, "-ERR\r\n"}), "none 0 0");
    EXPECT_EQ(outcome({first, message('E') + kReady}), "none 0 0");
  }
}

TEST_CASE("replies: a PostgreSQL reply ends with ReadyForQuery, and an error counts immediately") {
  const Bytes rows = message('T', "E") + message('D', message('E')) + message('N', "x") + message('C', "x");
  EXPECT_EQ(outcome({kStartup, kLogin, message('Q'), rows + kReady}), "postgres 2 0");
  EXPECT_EQ(outcome({kStartup, kLogin, message('Q'), rows + message('E', "x") + kReady + rows + kReady}),
            "postgres 3 1");
  EXPECT_EQ(outcome({kStartup, message('E', "too many clients")}), "postgres 1 1");
}

TEST_CASE("replies: PostgreSQL is measured only if the server declines encryption") {
  EXPECT_EQ(outcome({kSslRequest, "N", kStartup, kLogin}), "postgres 1 0");
  EXPECT_EQ(outcome({opening(80877104), "N", kSslRequest, "N", kStartup, kLogin}), "postgres 1 0");
  EXPECT_EQ(outcome({kSslRequest, "S", kStartup, kLogin}), "none 0 0");
  EXPECT_EQ(outcome({kSslRequest, "NN", kStartup, kLogin}), "none 0 0");
  EXPECT_EQ(outcome({kSslRequest + kStartup, "N" + kLogin}), "none 0 0");
}

TEST_CASE("replies: anything unexpected from PostgreSQL ends the count") {
  for (const Bytes& wrong :
       {message('W', "123"), message('?'), message('Z'), Bytes("E\0\0\0\3", 5), Bytes("Ecould not fork")})
    EXPECT_EQ(outcome({kStartup, kLogin + wrong + message('E')}), "none 1 0");
}

TEST_CASE("replies: blocking commands and Terminate expect no prompt reply") {
  ReplyReader redis;
  redis.on_client(kPing);
  EXPECT(redis.expects_no_prompt_reply("*3\r\n$5\r\nBRPOP\r\n$1\r\nq\r\n$1\r\n0\r\n"));
  EXPECT(redis.expects_no_prompt_reply("*11\r\n$10\r\nxreadgroup\r\n"));
  for (const char* other :
       {"*2\r\n$8\r\nBITCOUNT\r\n", "*2\r\n$3\r\nGET\r\n$5\r\nBRPOP\r\n", "*3\r\n$5\r\n", ""})
    EXPECT(!redis.expects_no_prompt_reply(other));
  EXPECT(redis.expects_no_prompt_reply("*3\r\n$6\r\nCLIENT\r\n$5\r\nREPLY\r\n$3\r\nOFF\r\n"));
  redis.stop();  // as a replica's full sync does
  EXPECT(redis.expects_no_prompt_reply("*3\r\n$8\r\nREPLCONF\r\n"));
  ReplyReader postgres;
  EXPECT(!postgres.expects_no_prompt_reply(message('X')));
  postgres.on_client(kStartup);
  EXPECT(postgres.expects_no_prompt_reply(message('X')));
  EXPECT(!postgres.expects_no_prompt_reply(message('S')));
}

}  // namespace mesh::proxy::reply_reader_test
