#include "daemon/process/line_log.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/os/file.h"
#include "tests/test.h"

namespace mesh::daemon::line_log_test {

// By a log of its own, whose end waits for them.
void log_requests(const std::string& to, int first, int count, std::uint64_t file_bytes_max = kLineLogFileBytesMax) {
  const RequestLog log(to, file_bytes_max);
  for (int number = first; number < first + count; ++number) LOG_EVENT("request", {"number", number});
}

std::string text_of(const std::string& path) {
  const auto text = read_file(path, ByteCount{1 << 20});
  return text.ok() ? *text : "none";
}

TEST_CASE("every request has a line of JSON in its file, whatever the level and rate of the log") {
  const TempDir dir = TempDir::make().value();
  set_log_level(LogLevel::Error);
  log_requests(dir.file("log"), 0, 2000);
  set_log_level(LogLevel::Info);
  const std::string text = text_of(dir.file("log"));
  EXPECT_EQ(std::count(text.begin(), text.end(), '\n'), 2000);
  EXPECT(text.starts_with("{\"ts\":"));
  EXPECT(text.ends_with("\"msg\":\"request\",\"number\":1999}\n"));
}

TEST_CASE("full files move on, and the oldest goes") {
  const TempDir dir = TempDir::make().value();
  for (int number = 0; number < 7; ++number) log_requests(dir.file("log"), number, 1, 10);
  EXPECT(text_of(dir.file("log")).ends_with(":6}\n"));
  EXPECT(text_of(dir.file("log.1")).ends_with(":5}\n"));
  EXPECT(text_of(dir.file("log.4")).ends_with(":2}\n"));
  EXPECT_EQ(text_of(dir.file("log.5")), "none");
}

TEST_CASE("lines reach the reader of a socket; without a reader or a folder they are counted") {
  const TempDir dir = TempDir::make().value();
  const std::uint64_t dropped = log_counts().dropped_total;
  log_requests("unix:" + dir.file("socket"), 0, 3);
  log_requests(dir.file("none/log"), 0, 2);
  EXPECT_EQ(log_counts().dropped_total, dropped + 5);
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  dir.file("socket").copy(address.sun_path, sizeof address.sun_path - 1);
  const UniqueFd listener(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0));
  REQUIRE(::bind(listener.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
  REQUIRE(::listen(listener.get(), 4) == 0);
  log_requests("unix:" + dir.file("socket"), 7, 1);
  const UniqueFd reader(::accept(listener.get(), nullptr, nullptr));
  std::string got(200, '\0');
  got.resize(static_cast<std::size_t>(std::max<ssize_t>(::read(reader.get(), got.data(), got.size()), 0)));
  EXPECT(got.ends_with("\"number\":7}\n"));
}

}  // namespace mesh::daemon::line_log_test
