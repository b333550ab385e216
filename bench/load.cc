// load: an HTTP/1.1 client for benchmarks. Each connection sends a request, waits for its answer, sends the next.
//
//   load ADDRESS PORT REQUEST-FILE --connections N --seconds S [--numbers M] [--requests N] [--rate R] [--close | --once]
//        [--cpu PID]... [--user UID]... [--grpc PATH] [--warm-up N] [--paced]
//
// With --grpc, the request file holds a message, and each request is a unary call of that method.
//
// ADDRESS may be a comma-separated list, whose members may have their own :PORT. The connections go to them in turn, and
// each pass over the list uses the next --user. In an open loop, the Nth member gets a share of the requests proportional to 1/N.
//
// The request file holds one request as it goes on the wire; the eight bytes "{number}" in it become a number that no other
// request of the run has, or with --numbers one below M, in turn. --requests: it ends with so many good answers, after S seconds
// at most. --rate: R requests a second are due, whatever becomes of them (an open loop); each goes over a free connection, and its time
// counts from when it was due; connections that are kept have had one answer before it all begins.
// --close: a new connection for each request. --once: each connection is made once, all in one moment
// or R a second, and the run ends when all have ended, after S seconds at most. Answers need a Content-Length and a
// status of 2xx; everything else is a failure, after which the connection is made anew. Prints one JSON object: requests, failures,
// seconds, bytes, and in microseconds the time of a request at 50, 90, 99 and 100 % and the longest time between two good answers.
// --cpu: also reports the CPU seconds and wake-ups of these processes. Kept connections then get one response before the measurement
// starts, which excludes their handshakes, and finish their last request, so that proxies keep their pooled connections.
// --warm-up: the number of those first responses on each connection.
// --paced: prints "ready" after them, and then runs one round of the open loop for each line "START SEED" on standard input.
// START is a time of CLOCK_MONOTONIC in nanoseconds, and SEED determines the sequence of targets. Each round prints its result.
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/fsuid.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cinttypes>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/core.h>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/rng.h"
#include "bench/grpc_client.h"
#include "bench/process_usage.h"

namespace {

using namespace mesh;

constexpr std::string_view kNumberMark = "{number}";
constexpr std::size_t kHeadBytesMax = 16 * 1024;

struct Options {
  std::vector<sockaddr_in> targets;
  std::vector<uid_t> users;
  std::string request;
  std::string grpc_path;
  std::size_t connections = 1;
  Duration time = seconds(5);
  std::uint64_t requests_max = UINT64_MAX;
  bool close = false;
  bool once = false;
  bool paced = false;
  std::uint32_t warm_up = 1;
  std::uint64_t rate = 0;  // 0: all in one moment, or as fast as answers come
  std::uint64_t numbers = 100'000'000;
  std::vector<std::string> pids;
};

struct Totals {
  std::uint64_t requests = 0;
  std::uint64_t failures = 0;
  std::uint64_t bytes = 0;
  Duration gap{};  // the longest between two good answers
  Duration time{};
  bench::ProcessUsage usage{};
  std::vector<std::uint32_t> micros{};
};

// How much of an answer is still to come, learnt from its head.
class Answer {
 public:
  enum class State { Wanted, Complete, Failed };

  State take(std::string_view data) {
    if (in_body_) return take_body(data.size());
    head_.append(data);
    const std::size_t end = head_.find("\r\n\r\n");
    if (end == std::string::npos) return head_.size() > kHeadBytesMax ? State::Failed : State::Wanted;
    const std::size_t body = head_.size() - end - 4;
    if (head_.compare(0, 10, "HTTP/1.1 2") != 0) return State::Failed;
    const char* length = strcasestr(head_.c_str(), "\r\ncontent-length:");
    if (length == nullptr) return State::Failed;
    left_ = std::strtoull(length + 17, nullptr, 10);
    in_body_ = true;
    return take_body(body);
  }
  [[nodiscard]] const std::string& head() const { return head_; }
  void reset() {
    head_.clear();
    in_body_ = false;
  }

 private:
  State take_body(std::uint64_t size) {
    if (size > left_) return State::Failed;
    left_ -= size;
    return left_ == 0 ? State::Complete : State::Wanted;
  }

  std::string head_;
  std::uint64_t left_ = 0;
  bool in_body_ = false;
};

class Load {
 public:
  explicit Load(Options options) : options_(std::move(options)), epoll_(epoll_create1(0)) {}

  void run(void (*report)(Totals)) {
    std::vector<Client> clients(options_.connections);
    for (std::size_t n = 0; n < options_.targets.size(); ++n) weights_.push_back((n == 0 ? 0 : weights_.back()) + 1'000'000 / (n + 1));
    for (std::size_t n = 0; n < clients.size(); ++n) {
      clients[n].target = n % weights_.size();
      if (!options_.users.empty()) clients[n].user = options_.users[n / weights_.size() % options_.users.size()];
    }
    const std::size_t opened = open_loop() || settled() ? make_free(clients) : 0;
    if (options_.paced) {
      fmt::print("ready\n");
      std::int64_t start = 0;
      std::uint64_t seed = 0;
      while (std::fflush(stdout) == 0 && std::scanf("%" SCNd64 " %" SCNu64, &start, &seed) == 2) {
        rng_ = Rng(seed);
        report(measure(clients, opened, MonoTime(Duration(start))));
      }
    } else {
      report(measure(clients, opened, std::nullopt));
    }
    for (const Client& client : clients) {
      if (client.fd >= 0) close(client.fd);
    }
    close(epoll_);
  }

 private:
  struct Client {
    std::size_t target = 0;
    uid_t user = geteuid();
    int fd = -1;
    bool connected = false;
    std::uint32_t cold = 0;  // how many of its next requests are not of an open loop
    std::string out;
    std::size_t sent = 0;
    bool blocked = false;  // waits for room to send the rest
    MonoTime since;
    Answer answer;
    std::unique_ptr<bench::GrpcClient> grpc;
  };

  [[nodiscard]] bool settled() const { return options_.paced || (!options_.pids.empty() && !options_.close && !options_.once); }

  Totals measure(std::vector<Client>& clients, std::size_t opened, std::optional<MonoTime> start) {
    const bench::ProcessUsage before = bench::usage_of(options_.pids);
    const MonoTime begin = start.value_or(mono_now());
    const MonoTime end = begin + options_.time;
    if (!open_loop()) {
      for (Client* client : std::exchange(free_, {})) next(*client);
    }
    while (mono_now() < end && totals_.requests < options_.requests_max && !(options_.once && ended_ == clients.size())) {
      for (const std::size_t due = due_at(mono_now() - begin); opened < due; ++opened) open(clients[opened]);
      if (open_loop()) send_due(begin);
      const Duration wait = open_loop() ? begin + nth(due_) - mono_now() : milliseconds(opened < clients.size() ? 1 : 100);
      serve(wait);
    }
    if (settled()) totals_.failures += drain(clients.size(), options_.time);
    totals_.time = mono_now() - begin;
    totals_.usage = bench::usage_of(options_.pids).since(before);
    if (options_.once) totals_.failures += clients.size() - ended_;
    due_ = 0;
    waiting_.clear();
    return std::exchange(totals_, {});
  }

  void serve(Duration wait) {
    const timespec patience{0, std::clamp<long>(wait.count(), 0, 100'000'000)};
    epoll_event events[256];
    const int count = epoll_pwait2(epoll_, events, std::size(events), &patience, nullptr);
    for (int i = 0; i < count; ++i) happen(*static_cast<Client*>(events[i].data.ptr));
  }

  // Those that are kept get one answer first: else their handshakes would be the tail of the times. Returns how many there are.
  std::size_t make_free(std::vector<Client>& clients) {
    for (Client& client : clients) {
      client.cold = options_.close ? 0 : options_.warm_up;
      renew(client);
    }
    drain(clients.size(), std::max<Duration>(options_.time, seconds(3) * options_.warm_up));
    totals_ = {.failures = totals_.failures};
    return clients.size();
  }

  // Waits for the responses in flight. Returns how many are still missing.
  std::size_t drain(std::size_t clients, Duration patience) {
    draining_ = true;
    const MonoTime end = mono_now() + std::max<Duration>(patience, seconds(3));
    while (free_.size() < clients && mono_now() < end) serve(milliseconds(100));
    draining_ = false;
    return clients - free_.size();
  }

  // How many connections shall have been opened by then.
  [[nodiscard]] std::size_t due_at(Duration passed) const {
    if (options_.rate == 0 || open_loop()) return options_.connections;
    const double due = 1e-9 * static_cast<double>(passed.count()) * static_cast<double>(options_.rate);
    return std::min(options_.connections, static_cast<std::size_t>(due) + 1);
  }

  [[nodiscard]] bool open_loop() const { return options_.rate != 0 && !options_.once; }

  // When that request of an open loop is due, from the begin.
  [[nodiscard]] Duration nth(std::uint64_t n) const { return Duration(static_cast<std::int64_t>(1'000'000'000 * n / options_.rate)); }

  void send_due(MonoTime begin) {
    for (const MonoTime now = mono_now(); begin + nth(due_) <= now; ++due_) waiting_.push_back(begin + nth(due_));
    for (; !waiting_.empty() && !free_.empty(); waiting_.pop_front()) {
      Client& client = take_free();
      options_.close ? open(client) : send_request(client);
      client.since = waiting_.front();
    }
  }

  // The callers of a target take turns. If all of them are busy, any other connection keeps up the rate.
  Client& take_free() {
    auto found = free_.end();
    if (weights_.size() > 1) {
      const auto drawn = std::ranges::upper_bound(weights_, rng_.below(weights_.back()));
      found = std::ranges::find(free_, static_cast<std::size_t>(drawn - weights_.begin()), &Client::target);
    }
    if (found == free_.end()) --found;
    Client& client = **found;
    free_.erase(found);
    return client;
  }

  // A connection for one request is not made before that is due: servers close those that stay silent.
  void renew(Client& client) { open_loop() && options_.close ? free_.push_back(&client) : open(client); }

  void open(Client& client) {
    if (!options_.users.empty()) setfsuid(client.user);  // the socket's owner
    client.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (!options_.users.empty()) setfsuid(geteuid());
    const int on = 1;
    setsockopt(client.fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    const sockaddr_in& to = options_.targets[client.target];
    client.since = mono_now();
    if (!options_.grpc_path.empty()) client.grpc = std::make_unique<bench::GrpcClient>();
    client.connected = false;
    client.blocked = false;
    (void)connect(client.fd, reinterpret_cast<const sockaddr*>(&to), sizeof to);
    watch(client, EPOLL_CTL_ADD, EPOLLOUT);
  }

  void watch(Client& client, int how, std::uint32_t what) const {
    epoll_event event{};
    event.events = what;
    event.data.ptr = &client;
    epoll_ctl(epoll_, how, client.fd, &event);
  }

  void happen(Client& client) {
    if (!client.connected) {
      client.connected = true;
      watch(client, EPOLL_CTL_MOD, EPOLLIN);
      return next(client);
    }
    if (client.blocked) return send_rest(client);
    static char buffer[256 * 1024];
    const ssize_t size = read(client.fd, buffer, sizeof buffer);
    if (size < 0 && errno == EAGAIN) return;
    if (size <= 0) return fail(client);
    totals_.bytes += static_cast<std::uint64_t>(size);
    if (client.grpc) {
      const bool ended = client.grpc->receive({buffer, static_cast<std::size_t>(size)});
      if (open_loop()) {  // acknowledgments cannot wait for the next call
        client.out = client.grpc->output();
        client.sent = 0;
        if (!client.out.empty()) send_rest(client);
      }
      if (ended) client.grpc->succeeded() ? finish(client) : fail(client);
      return;
    }
    switch (client.answer.take({buffer, static_cast<std::size_t>(size)})) {
      case Answer::State::Wanted: return;
      case Answer::State::Failed: return fail(client);
      case Answer::State::Complete: return finish(client);
    }
  }

  void next(Client& client) {
    if (client.cold > 0) --client.cold;
    else if ((open_loop() || draining_) && !options_.close) return free_.push_back(&client);
    if (!options_.close && !options_.once) client.since = mono_now();
    send_request(client);
  }

  void send_request(Client& client) {
    client.out = options_.request;
    if (const std::size_t at = client.out.find(kNumberMark); at != std::string::npos) {
      client.out.replace(at, kNumberMark.size(), fmt::format("{:08}", number_++ % options_.numbers));
    }
    if (client.grpc) client.out = client.grpc->call(options_.grpc_path, client.out);
    client.answer.reset();
    client.sent = 0;
    send_rest(client);
  }

  // The next read reports any error.
  void send_rest(Client& client) const {
    const ssize_t size = send(client.fd, client.out.data() + client.sent, client.out.size() - client.sent, MSG_NOSIGNAL);
    if (size > 0) client.sent += static_cast<std::size_t>(size);
    const bool blocked = size < 0 ? errno == EAGAIN : client.sent < client.out.size();
    if (std::exchange(client.blocked, blocked) != blocked) watch(client, EPOLL_CTL_MOD, blocked ? EPOLLOUT : EPOLLIN);
  }

  void finish(Client& client) {
    const MonoTime now = mono_now();
    if (totals_.requests > 0) totals_.gap = std::max(totals_.gap, now - answered_);
    answered_ = now;
    ++totals_.requests;
    totals_.micros.push_back(static_cast<std::uint32_t>((now - client.since).count() / 1000));
    if (!options_.close && !options_.once) return next(client);
    again(client);
  }

  void fail(Client& client) {
    constexpr std::uint64_t kFailuresLoggedMax = 1000;
    if (++totals_.failures <= kFailuresLoggedMax) {
      fmt::print(stderr, "{} ms: failed after {} ms: {:?}\n", to_millis(mono_now().time_since_epoch()),
                 to_millis(mono_now() - client.since), client.answer.head());
    }
    client.answer.reset();
    std::erase(free_, &client);
    again(client);
  }

  void again(Client& client) {
    close(std::exchange(client.fd, -1));
    if (!options_.once) return renew(client);
    ++ended_;
  }

  Options options_;
  int epoll_;
  bool draining_ = false;
  std::uint64_t number_ = static_cast<std::uint64_t>(getpid()) * 1'000'003;
  std::size_t ended_ = 0;  // of --once
  std::uint64_t due_ = 0;  // requests of an open loop so far
  std::deque<MonoTime> waiting_;  // those without a connection yet
  std::vector<Client*> free_;
  Rng rng_{static_cast<std::uint64_t>(getpid())};
  std::vector<std::uint64_t> weights_;  // of the targets, cumulative
  MonoTime answered_;      // the last time that one was good
  Totals totals_;
};

unsigned long number_of(const std::string& word) { return std::strtoul(word.c_str(), nullptr, 10); }

Result<Options> parse(const std::vector<std::string>& words) {
  if (words.size() < 3) return error(Code::Invalid, "usage: load ADDRESS PORT REQUEST-FILE --connections N --seconds S "
                                                  "[--numbers M] [--requests N] [--rate R] [--close | --once] [--cpu PID]... [--user UID]... [--grpc PATH] "
                                                  "[--warm-up N] [--paced]");
  Options out;
  std::istringstream list(words[0]);
  for (std::string member; std::getline(list, member, ',');) {
    const std::size_t colon = member.find(':');
    sockaddr_in& to = out.targets.emplace_back();
    to.sin_family = AF_INET;
    to.sin_port = htons(static_cast<std::uint16_t>(number_of(colon == std::string::npos ? words[1] : member.substr(colon + 1))));
    if (inet_pton(AF_INET, member.substr(0, colon).c_str(), &to.sin_addr) != 1) return error(Code::Invalid, "{} is not an IPv4 address", member);
  }
  if (out.targets.empty()) return error(Code::Invalid, "no address");
  MESH_TRY(request, read_file(words[2], ByteCount{1 << 20}));
  out.request = std::move(request);
  for (std::size_t i = 3; i < words.size(); ++i) {
    if (words[i] == "--close" || words[i] == "--once" || words[i] == "--paced") {
      (words[i] == "--close" ? out.close : words[i] == "--once" ? out.once : out.paced) = true;
      continue;
    }
    if (i + 1 == words.size()) return error(Code::Invalid, "{} needs a number", words[i]);
    const unsigned long number = number_of(words[i + 1]);
    if (words[i] == "--connections") out.connections = number;
    else if (words[i] == "--seconds") out.time = Duration(static_cast<std::int64_t>(1e9 * std::strtod(words[i + 1].c_str(), nullptr)));
    else if (words[i] == "--rate") out.rate = number;
    else if (words[i] == "--numbers") out.numbers = number;
    else if (words[i] == "--requests") out.requests_max = number;
    else if (words[i] == "--warm-up") out.warm_up = static_cast<std::uint32_t>(number);
    else if (words[i] == "--user") out.users.push_back(static_cast<uid_t>(number));
    else if (words[i] == "--grpc") out.grpc_path = words[i + 1];
    else if (words[i] == "--cpu") out.pids.push_back(words[i + 1]);
    else return error(Code::Invalid, "unknown option {}", words[i]);
    ++i;
  }
  if (out.paced && (out.rate == 0 || out.once)) return error(Code::Invalid, "--paced requires --rate, and excludes --once");
  return out;
}

std::uint32_t at_share(const std::vector<std::uint32_t>& sorted, double share) {
  if (sorted.empty()) return 0;
  return sorted[std::min(sorted.size() - 1, static_cast<std::size_t>(share * static_cast<double>(sorted.size())))];
}

void print_totals(Totals totals) {
  const double took = static_cast<double>(totals.time.count()) / 1e9;
  std::sort(totals.micros.begin(), totals.micros.end());
  fmt::print(R"({{"requests": {}, "failures": {}, "seconds": {:.3f}, "bytes": {}, "p50": {}, "p90": {}, "p99": {}, "max": {}, "gap": {}, "cpu": {:.6f}, "wakeups": {}}})"
             "\n",
             totals.requests, totals.failures, took, totals.bytes, at_share(totals.micros, 0.5), at_share(totals.micros, 0.9),
             at_share(totals.micros, 0.99), at_share(totals.micros, 1), totals.gap.count() / 1000, totals.usage.cpu_seconds, totals.usage.wakeups);
}

}  // namespace

int main(int argc, char** argv) {
  auto options = parse({argv + 1, argv + argc});
  if (!options.ok()) {
    fmt::print(stderr, "load: {}\n", options.error().message);
    return 2;
  }
  Load(std::move(*options)).run(print_totals);
  return 0;
}
