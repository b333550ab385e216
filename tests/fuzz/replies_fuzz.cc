// The readers of Redis's and PostgreSQL's replies: neither a split of the bytes nor a hot restart changes the
// counts. The input is a piece size, and then the client's and the server's bytes in turn, separated by 0xff.
#include <algorithm>
#include <cstring>

#include "agent/proxy/telemetry/reply_reader.h"
#include "base/check.h"

using namespace mesh;
using namespace mesh::proxy;

namespace {

struct Counted {
  std::size_t replies = 0;
  std::size_t errors = 0;
  bool is_redis = false;
  bool is_postgres = false;
  bool operator==(const Counted&) const = default;
};

Counted count_replies(ReplyReader reader, ByteView input, std::size_t piece) {
  Counted out;
  for (bool client = true; !input.empty(); client = !client) {
    ByteView part = input.substr(0, input.find('\xff'));
    input.remove_prefix(std::min(input.size(), part.size() + 1));
    while (!part.empty()) {
      const ByteView data = part.substr(0, piece);
      part.remove_prefix(data.size());
      if (client) reader.on_client(data);
      if (client && reader.expects_no_prompt_reply(data)) CHECK(data[0] == '*' || data[0] == 'X');
      const ReplyCounts counts = client ? ReplyCounts() : reader.on_server(data);
      CHECK(counts.errors <= counts.replies && counts.replies <= data.size());
      out.replies += counts.replies;
      out.errors += counts.errors;
      reader = ReplyReader(reader.save());
    }
  }
  out.is_redis = reader.is_redis();
  out.is_postgres = reader.is_postgres();
  return out;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const ByteView input(reinterpret_cast<const char*>(data) + 1, size - 1);
  CHECK(count_replies({}, input, ByteView::npos) == count_replies({}, input, data[0] % 32 + 1U));
  // A state from another process may have any values.
  ReplyReader::Saved saved{};
  if (input.size() < sizeof saved) return 0;
  std::memcpy(saved.data(), input.data(), sizeof saved);
  saved[0] %= 16;
  (void)count_replies(ReplyReader(saved), input.substr(sizeof saved), data[0] % 32 + 1U);
  return 0;
}
