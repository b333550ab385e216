#include "tests/sim/proxy/wire.h"

#include <cerrno>

#include "base/text/integer.h"

namespace mesh::proxy_sim {

std::string_view field(const Fields& fields, std::string_view name) {
  for (const auto& [key, value] : fields)
    if (key == name) return value;
  return {};
}

std::optional<std::int64_t> number_field(const Fields& fields, std::string_view name) {
  return parse_integer<std::int64_t>(field(fields, name));
}

Wire::Wire(Socket& socket, OnRequest on_request) : socket_(socket), on_request_(std::move(on_request)) {
  socket_.on_event = [this] {
    read();
    write();
    if (closing_) close();
  };
  socket_.wake();
}

// A reset ends a pause, so that the history has its time.
void Wire::read() {
  if (socket_.is_reset()) paused_ = false;
  while (!paused_ && !is_closed() && !socket_.readable().empty()) socket_.consume(parse(socket_.readable()));
  if (paused_ || is_closed()) return;
  const int status = socket_.read_status();
  if (status == 0 && !std::exchange(input_ended_, true)) on_input_end();
  if (socket_.is_reset()) abort();
}

void Wire::write() {
  while (socket_.is_connected() && !is_closed()) {
    if (output_.empty()) produce();
    if (output_.empty()) {
      if (half_closing_) socket_.shutdown_write();
      return on_flushed();
    }
    const ssize_t written = socket_.write(output_);
    if (written < 0) return;
    output_.erase(0, written);
  }
}

void Wire::half_close() {
  half_closing_ = true;
  socket_.wake();
}

void Wire::close() {
  if (is_closed()) return;
  socket_.close();
  break_exchanges();
}

void Wire::abort() {
  socket_.resets_on_close = true;
  close();
}

}  // namespace mesh::proxy_sim
