#include "cli/adopt/port_speech.h"

#include <sys/socket.h>
#include <sys/time.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <string>

#include "base/os/fd.h"
#include "net/socket/sockets.h"

namespace mesh::cli {
namespace {

struct KnownPort {
  std::uint16_t port;
  std::string_view speaks;
};
constexpr auto kKnownPorts = std::to_array<KnownPort>({
    {21, "FTP"},          {22, "SSH"},        {25, "SMTP"},        {53, "DNS"},         {110, "POP3"},       {143, "IMAP"},
    {389, "LDAP"},        {443, "TLS"},       {465, "TLS"},        {587, "SMTP"},       {636, "TLS"},        {873, "rsync"},
    {993, "TLS"},         {995, "TLS"},       {1433, "SQL Server"}, {1521, "Oracle"},   {1883, "MQTT"},      {2181, "ZooKeeper"},
    {3306, "MySQL"},      {5432, "PostgreSQL"}, {5672, "AMQP"},    {6379, "Redis"},     {6432, "PostgreSQL"}, {8443, "TLS"},
    {8883, "TLS"},        {9042, "Cassandra"}, {9092, "Kafka"},    {11211, "memcached"}, {27017, "MongoDB"}, {50051, "gRPC"},
});
static_assert(std::is_sorted(kKnownPorts.begin(), kKnownPorts.end(), [](const KnownPort& a, const KnownPort& b) { return a.port < b.port; }));

constexpr std::size_t kGreetingMax = 40;  // characters kept
constexpr std::size_t kWordMin = 4;       // fewer between binary bytes are chance

void set_wait(const UniqueFd& fd, int option, Duration wait) {
  const auto micros = std::chrono::duration_cast<std::chrono::microseconds>(wait).count();
  const timeval value{.tv_sec = micros / 1'000'000, .tv_usec = micros % 1'000'000};
  setsockopt(fd.get(), SOL_SOCKET, option, &value, sizeof value);
}

std::string hear(const UniqueFd& fd, Duration wait) {
  set_wait(fd, SO_RCVTIMEO, wait);
  std::array<char, 512> said;
  const ssize_t size = ::recv(fd.get(), said.data(), said.size(), 0);
  return {said.data(), size > 0 ? static_cast<std::size_t>(size) : 0};
}

// Of "HTTP/1.1 200 OK"; 0: it is none.
std::uint32_t status_of(std::string_view answer) {
  constexpr std::size_t kBefore = std::string_view("HTTP/1.1 ").size();
  std::uint32_t status = 0;
  if (answer.starts_with("HTTP/1.") && answer.size() > kBefore) std::from_chars(answer.data() + kBefore, answer.data() + answer.size(), status);
  return status;
}

}  // namespace

std::string_view protocol_of_port(std::uint16_t port) {
  const auto found = std::lower_bound(kKnownPorts.begin(), kKnownPorts.end(), port, [](const KnownPort& one, std::uint16_t p) { return one.port < p; });
  return found != kKnownPorts.end() && found->port == port ? found->speaks : std::string_view();
}

bool is_http_by_habit(std::uint16_t port) {
  if (!protocol_of_port(port).empty()) return false;
  return port == 80 || port == 3000 || port == 5000 || (port >= 8000 && port < 9000) || port == 9090 || port == 9200;
}

bool is_udp_by_habit(std::uint16_t port) {
  constexpr auto kPorts = std::to_array<std::uint16_t>({1514, 1812, 1813, 2003, 2055, 4739, 5140, 5514, 6343, 6831, 8089, 8094, 8125, 9125, 12201, 25826});
  return std::ranges::count(kPorts, port) != 0;
}

std::string_view unsupported_use_of_udp_port(std::uint16_t port) {
  if (port == 67 || port == 68 || port == 546 || port == 547) return "DHCP, which uses broadcast or multicast";
  if (port == 137 || port == 138) return "NetBIOS, which uses broadcast";
  if (port == 1900 || port == 3702 || port == 5353 || port == 5355) return "multicast discovery";
  if (port == 69) return "TFTP, which responds from another port";
  if (port == 443 || port == 8443) return "QUIC";
  return {};
}

std::string greeting_text(std::string_view said) {
  std::string text;
  for (const char c : said) {
    const bool readable = c >= ' ' && c <= '~';
    if (!readable && text.size() >= kWordMin) break;
    if (readable) text += c;
    else text.clear();
  }
  return text.size() < kWordMin ? "binary" : text.substr(0, kGreetingMax);
}

void listen_to(SeenPort& port) {
  if (!is_http_by_habit(port.port)) return;
  const net::Address at = address_to_dial(port);
  const net::SocketName name = net::to_socket_name(at);
  const UniqueFd fd(::socket(name.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!fd) return;
  set_wait(fd, SO_SNDTIMEO, kGreetingWait);
  if (::connect(fd.get(), name.get(), name.size) != 0) return;
  const std::string greeting = hear(fd, kGreetingWait);
  if (!greeting.empty()) port.greeting = greeting_text(greeting);
  if (!greeting.empty()) return;
  const std::string question = fmt::format("HEAD / HTTP/1.1\r\nHost: {}\r\nUser-Agent: meshctl\r\nConnection: close\r\n\r\n", at.to_string());
  if (::send(fd.get(), question.data(), question.size(), MSG_NOSIGNAL) > 0) port.http_status = status_of(hear(fd, kHttpWait));
}

}  // namespace mesh::cli
