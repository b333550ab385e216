// Rounds: looks now and then at each connection of a worker that has a time limit, to see what has been silent for too long.
// One timer for all of them, and nothing to do where bytes move. Worker loop only.
//
// Cost: 16 bytes a connection, read in a row at each round. A round begins when somebody is due, kRoundPause after the last
// one at the earliest, and looks at kRoundVisitsMax of them; the others follow in the next ones.
#pragma once

#include <cstddef>
#include <vector>

#include "base/time.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

inline constexpr Duration kRoundPause = milliseconds(100);
inline constexpr std::size_t kRoundVisitsMax = 512;

class Rounds {
 public:
  class Visited {
   public:
    Visited() = default;
    virtual ~Visited() = default;
    Visited(const Visited&) = delete;
    Visited& operator=(const Visited&) = delete;
    // The time until the next visit. It may leave the rounds meanwhile; it must not be destroyed before the loop's next turn.
    virtual Duration visit(MonoTime now) = 0;

   private:
    friend class Rounds;
    static constexpr std::size_t kNowhere = ~std::size_t{0};
    std::size_t place_ = kNowhere;
  };

  explicit Rounds(net::Loop& loop) : loop_(loop), timer_(loop, [this] { go(); }) {}

  // REQUIRES that it is not in there. It outlives the rounds or leaves them.
  void join(Visited& who, MonoTime first_visit);
  void leave(Visited& who);  // no-op if it is not in there

 private:
  struct Entry {
    MonoTime due;
    Visited* who;
  };
  void go();

  net::Loop& loop_;
  std::vector<Entry> entries_;
  std::size_t next_ = 0;  // to be looked at
  net::Timer timer_;
};

}  // namespace mesh::proxy
