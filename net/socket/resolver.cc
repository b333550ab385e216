#include "net/socket/resolver.h"

#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <deque>
#include <map>
#include <string_view>

#include "base/ascii.h"
#include "base/monitor.h"
#include "base/os/resources.h"
#include "net/loop/loop.h"
#include "net/socket/namespace_sockets.h"
#include "net/socket/sockets.h"
#include "net/loop/timer.h"
#include "net/loop/worker_pool.h"

namespace mesh::net {

namespace {

constexpr std::size_t kAddressesMax = 64;
constexpr std::size_t kHostBytesMax = 255;
constexpr std::size_t kLookupThreadsMax = 160;  // enough for every peer and every local loop
static_assert(kLookupThreadsMax < kBlockingThreadsMax);
constexpr std::size_t kGroupLookupThreads = 2;
constexpr std::size_t kGroupLookupsMax = 4096;

struct AddressListDelete {
  void operator()(addrinfo* list) const { uv_freeaddrinfo(list); }
};
using AddressList = std::unique_ptr<addrinfo, AddressListDelete>;

bool is_localhost(std::string_view name) {
  if (name.ends_with('.')) name.remove_suffix(1);
  return same_text(name.substr(name.rfind('.') + 1), "localhost");
}

Result<std::vector<IpAddress>> to_addresses(const std::string& host, int status, const addrinfo* list) {
  if (status == UV_EAI_NONAME || status == UV_EAI_NODATA)
    return error(Code::NotFound, "the host name {} does not resolve", host);
  if (status != 0)
    return error(Code::Unavailable, "while resolving {}: {}", host, uv_strerror(status))
        .because(is_resource_shortage(-status) ? ErrorCause::ResourceShortage : ErrorCause::None);
  std::vector<IpAddress> addresses;
  for (; list != nullptr && addresses.size() < kAddressesMax; list = list->ai_next) {
    const Endpoint endpoint = from_socket_name(list->ai_addr, list->ai_addrlen);
    // A DNS record must not lead into a network namespace.
    if (!endpoint.is_unix() && !is_namespace_alias(endpoint.address().ip)) addresses.push_back(endpoint.address().ip);
  }
  if (addresses.empty()) return error(Code::NotFound, "the host name {} has no address", host);
  return addresses;
}

// A lookup cannot be interrupted, and a loop cannot close while it has a request in libuv's pool. Lookups
// run on the process's blocking pool instead, where each group can occupy only a few threads.
class LookupThreads : public std::enable_shared_from_this<LookupThreads> {
 public:
  using Group = std::pair<const Loop*, std::string>;  // may outlive the loop
  struct Job {
    std::weak_ptr<void> owner;
    UniqueFunction<void()> run;
  };

  // Returns false if too many lookups of this group are waiting.
  [[nodiscard]] bool add(const Group& group, Job job) {
    bool needs_thread = false;
    const bool added = queue_.change([&](Queue& queue) {
      std::deque<Job>& jobs = queue.groups[group].waiting;
      if (jobs.size() == kGroupLookupsMax)
        std::erase_if(jobs, [](const Job& old) { return old.owner.expired(); });
      if (jobs.size() == kGroupLookupsMax) return false;
      jobs.push_back(std::move(job));
      needs_thread = queue.threads < threads_needed(queue);
      if (needs_thread) ++queue.threads;
      return true;
    });
    if (needs_thread) WorkerPool::blocking().start([self = shared_from_this()] { self->serve(); });
    return added;
  }

 private:
  struct GroupJobs {
    std::deque<Job> waiting;
    std::size_t running = 0;
  };
  struct Queue {
    std::map<Group, GroupJobs> groups;
    std::size_t threads = 0;
  };

  static std::size_t threads_needed(const Queue& queue) {
    std::size_t count = 0;
    for (const auto& [group, jobs] : queue.groups)
      count += std::min(jobs.running + jobs.waiting.size(), kGroupLookupThreads);
    return std::min(count, kLookupThreadsMax);
  }

  void serve() {
    for (;;) {
      Job job;
      std::optional<Group> served;
      queue_.change([&](Queue& queue) {
        for (auto& [group, jobs] : queue.groups) {
          if (jobs.waiting.empty() || jobs.running == kGroupLookupThreads) continue;
          job = std::move(jobs.waiting.front());
          jobs.waiting.pop_front();
          ++jobs.running;
          served = group;
          return;
        }
        --queue.threads;
      });
      if (!served) return;
      if (!job.owner.expired()) job.run();
      queue_.change([&served](Queue& queue) {
        GroupJobs& jobs = queue.groups[*served];
        if (--jobs.running == 0 && jobs.waiting.empty()) queue.groups.erase(*served);
      });
    }
  }

  Monitor<Queue> queue_;
};

}  // namespace

// libuv encodes international names. It needs a loop even for a synchronous call.
Result<std::vector<IpAddress>> system_lookup(const std::string& host) {
  uv_loop_t loop{};
  if (const int status = init_uv_loop(loop); status != 0) return to_addresses(host, status, nullptr);
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_ADDRCONFIG;
  uv_getaddrinfo_t request{};
  errno = 0;
  int status = uv_getaddrinfo(&loop, &request, nullptr, host.c_str(), nullptr, &hints);
  // When the C library cannot open a file or socket, it reports that the name does not exist.
  if (status != 0 && is_resource_shortage(errno)) status = -errno;
  const AddressList list(request.addrinfo);
  uv_loop_close(&loop);
  return to_addresses(host, status, list.get());
}

struct Resolve::Operation {
  Operation(Loop& on_loop, std::string name, OnDone done)
      : loop(on_loop), host(std::move(name)), on_done(std::move(done)), timer(on_loop, [this] {
          finish(error(Code::Timeout, "while resolving {}: timed out", host));
        }) {}

  static void start(const std::shared_ptr<Operation>& operation, std::string group, Lookup lookup);
  void finish(Result<std::vector<IpAddress>> result) {
    if (!on_done) return;
    timer.stop();
    OnDone fn = std::exchange(on_done, nullptr);
    fn(std::move(result));
  }

  Loop& loop;
  std::string host;
  OnDone on_done;
  Timer timer;
};

void Resolve::Operation::start(const std::shared_ptr<Operation>& operation, std::string group, Lookup lookup) {
  const auto answer_later = [&operation](Result<std::vector<IpAddress>> result) {
    operation->loop.defer([weak = std::weak_ptr(operation), result = std::move(result)]() mutable {
      if (auto alive = weak.lock()) alive->finish(std::move(result));
    });
  };
  if (auto literal = IpAddress::parse(operation->host); literal.ok())
    return answer_later(std::vector<IpAddress>{*literal});
  if (is_localhost(operation->host))
    return answer_later(std::vector<IpAddress>{IpAddress::parse("::1").value(), IpAddress::loopback()});
  if (operation->host.empty() || operation->host.size() > kHostBytesMax)
    return answer_later(error(Code::NotFound, "a host name must be 1 to {} bytes long", kHostBytesMax));
  static const auto threads = std::make_shared<LookupThreads>();
  auto job = [weak = std::weak_ptr(operation), back = operation->loop.ref(), name = operation->host,
              run = std::move(lookup)]() mutable {
    back.post([weak, result = run(name)]() mutable {
      if (auto alive = weak.lock()) alive->finish(std::move(result));
    });
  };
  if (!threads->add({&operation->loop, std::move(group)}, {operation, std::move(job)}))
    answer_later(error(Code::Unavailable, "while resolving {}: too many lookups are waiting", operation->host));
}

Resolve::Resolve(Loop& loop, const std::string& host, MonoTime deadline, OnDone on_done, std::string group,
                 Lookup lookup)
    : operation_(std::make_shared<Operation>(loop, host, std::move(on_done))) {
  CHECK(deadline != kNever, "a lookup needs a deadline");
  operation_->timer.start_at(deadline);
  Operation::start(operation_, std::move(group), std::move(lookup));
}

Resolve::~Resolve() = default;

}  // namespace mesh::net
