// The product's event loop and timers in virtual time: virtual_loop.cc takes the place of net/loop/loop.cc and net/loop/timer_uv.cc in
// the simulator's program (the linker never looks at those two). What is written against net::Loop and net::Timer runs as
// it is: by the clock of a simulated host, paused with its process, over when that crashes.
//
// A virtual loop has no thread and no run(): what falls due comes from the event queue.
#pragma once

#include <memory>

#include "net/loop/loop.h"
#include "tests/sim/process.h"

namespace mesh::sim {

// The loop of a process that is up; both must go before it starts anew.
[[nodiscard]] std::unique_ptr<net::Loop> make_loop(Process& process);

}  // namespace mesh::sim
