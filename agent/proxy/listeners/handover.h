// Moves a worker's connections to and from another process. The listeners must be closed first; their sockets
// stay open in the other process. Worker loop only.
#pragma once

#include <vector>

#include "agent/proxy/listeners/connection_table.h"
#include "agent/proxy/listeners/handed_connection.h"

namespace mesh::proxy {

class Handover {
 public:
  // `last`: the worker has no connections left.
  using OnBatch = UniqueFunction<void(std::vector<HandedConnection>, bool last)>;

  explicit Handover(ConnectionTable& table) : table_(table) {}

  // One batch, as soon as no connection is being set up. Those that still are at the deadline are reset.
  void send_together(MonoTime deadline, OnBatch on_batch);
  // Each connection as soon as another process can continue it, or when ConnectionTable::hold() expires.
  void send_gradually(OnBatch on_batch);

  // Before start(), HTTP connections wait as new ones do, and relays continue unchecked.
  void receive(HandedConnection handed);
  // At the first snapshot.
  void start();

 private:
  void poll_together();
  void poll_gradually();

  ConnectionTable& table_;
  OnBatch on_batch_;
  net::Timer together_timer_{table_.worker().loop(), [this] { poll_together(); }};
  net::Timer gradual_timer_{table_.worker().loop(), [this] { poll_gradually(); }};
  std::vector<HandedConnection> waiting_;
  bool started_ = false;
};

}  // namespace mesh::proxy
