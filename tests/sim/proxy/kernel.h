// What the agents' system calls reach during a run: descriptors, epoll and random bytes.
// system_calls.cc defines the C library's functions on top of it.
#pragma once

#include <sys/epoll.h>

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "tests/sim/proxy/network.h"

namespace mesh::proxy_sim {

class Kernel {
 public:
  // A descriptor without a socket is an eventfd, or the only epoll instance.
  struct File {
    bool open = false;
    Socket* socket = nullptr;
    std::uint64_t counter = 0;
  };

  // Each wait of the event loop takes up to `turn_max`, as if the loop had worked that long.
  Kernel(Network& on_network, Duration turn_max);
  ~Kernel();
  Kernel(const Kernel&) = delete;
  Kernel& operator=(const Kernel&) = delete;

  // Null between runs, when system calls go to the real kernel.
  [[nodiscard]] static Kernel* current();

  [[nodiscard]] int open(Socket* socket);
  // Null for a descriptor of the real kernel.
  [[nodiscard]] File* find(int descriptor);
  void close(int descriptor);

  int epoll_control(int operation, int descriptor, const epoll_event* event);
  // Runs the simulation until a descriptor is ready or the time has passed. The order of events is random.
  int epoll_wait(std::span<epoll_event> events, Duration timeout);

  Network& network;

 private:
  std::size_t collect(std::span<epoll_event> events);

  const Duration turn_max_;
  std::vector<File> files_;
  std::map<int, epoll_event> watched_;
  std::uint64_t turns_ = 0;
};

}  // namespace mesh::proxy_sim
