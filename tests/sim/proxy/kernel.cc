#include "tests/sim/proxy/kernel.h"

#include <algorithm>
#include <cerrno>

#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

constexpr int kFirstDescriptor = 256;  // above the real ones
constexpr std::uint64_t kTurnsMax = 1'000'000;

Kernel* current_kernel = nullptr;

}  // namespace

Kernel::Kernel(Network& on_network, Duration turn_max) : network(on_network), turn_max_(turn_max) {
  current_kernel = this;
}

Kernel::~Kernel() {
  current_kernel = nullptr;
  if (std::ranges::any_of(files_, [](const File& file) { return file.socket != nullptr; }))
    report_broken(Invariant::Leak, "a socket has outlived its agent");
}

Kernel* Kernel::current() { return current_kernel; }

int Kernel::open(Socket* socket) {
  auto file = std::ranges::find(files_, false, &File::open);
  if (file == files_.end()) file = files_.emplace(file);
  *file = {.open = true, .socket = socket};
  return kFirstDescriptor + static_cast<int>(file - files_.begin());
}

Kernel::File* Kernel::find(int descriptor) {
  const auto index = static_cast<std::size_t>(descriptor - kFirstDescriptor);
  if (index >= files_.size()) return nullptr;
  if (!files_[index].open) sim::violation("descriptor {} is used after it was closed", descriptor);
  return &files_[index];
}

void Kernel::close(int descriptor) {
  File& file = *find(descriptor);
  if (file.socket != nullptr) file.socket->close();
  file = {};
  watched_.erase(descriptor);
}

int Kernel::epoll_control(int operation, int descriptor, const epoll_event* event) {
  if (descriptor < kFirstDescriptor) return 0;  // libuv's pipe for signals
  if (operation == EPOLL_CTL_DEL) return watched_.erase(descriptor) != 0 ? 0 : -ENOENT;
  watched_[descriptor] = *event;
  return 0;
}

int Kernel::epoll_wait(std::span<epoll_event> events, Duration timeout) {
  if (++turns_ > kTurnsMax) sim::violation("the event loop has not come to rest in {} turns", kTurnsMax);
  Clock& clock = network.clock;
  const Time deadline = clock.now() + timeout;
  const Time worked_until = clock.now() + network.rng.between(microseconds(1), turn_max_);
  while (clock.step(worked_until)) {
  }
  std::size_t count = collect(events);
  while (count == 0 && clock.step(deadline))
    if (network.agents_have_events) count = collect(events);
  network.rng.shuffle(events.first(count));
  return static_cast<int>(count);
}

std::size_t Kernel::collect(std::span<epoll_event> events) {
  network.agents_have_events = false;
  std::size_t count = 0;
  for (const auto& [descriptor, wanted] : watched_) {
    const File& file = files_[descriptor - kFirstDescriptor];
    std::uint32_t ready = file.socket != nullptr ? file.socket->poll() : file.counter != 0 ? EPOLLIN : 0U;
    ready &= wanted.events | EPOLLERR | EPOLLHUP;
    if (ready != 0 && count < events.size()) events[count++] = {ready, wanted.data};
  }
  return count;
}

}  // namespace mesh::proxy_sim
