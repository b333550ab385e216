// HTTP/1.1 without pipelining, and the protocol of the TCP service, which frames its bodies with FIN.
#include <sys/epoll.h>

#include <algorithm>
#include <charconv>
#include <deque>

#include "tests/sim/proxy/wire.h"

namespace mesh::proxy_sim {
namespace {

constexpr std::size_t kChunkBytesMax = 32 * 1024;

enum class Framing : std::uint8_t { Length, Chunked, UntilEnd };

void append_fields(Bytes& out, const Fields& fields) {
  for (const auto& [name, value] : fields)
    if (name.front() != ':') out.append(name).append(": ").append(value).append("\r\n");
  out.append("\r\n");
}

class Http1Wire;

class Http1Exchange final : public Exchange {
 public:
  explicit Http1Exchange(Http1Wire& wire) : wire_(wire) {}

  void send_head(const Fields& head, bool ends) override;
  void send(ByteView data) override;
  void end(const Fields& trailers) override;
  void reset(ResetCode code) override;
  void set_paused(bool paused) override;

  Bytes prefix;  // goes before `unsent`
  Bytes suffix;  // goes after it
  Framing framing = Framing::Length;
  bool owes_on_sent = false;
  bool ending = false;
  bool output_ended = false;
  bool input_ended = false;

 private:
  Http1Wire& wire_;
};

class Http1Wire final : public Wire {
 public:
  Http1Wire(Socket& socket, OnRequest on_request, bool is_tcp)
      : Wire(socket, std::move(on_request)), tcp(is_tcp), closes(is_tcp) {}

  Exchange& request() override {
    ++requests;
    return *(current = &exchanges_.emplace_back(*this));
  }
  [[nodiscard]] bool accepts_requests() const override { return is_idle() && !closes && !is_closed(); }
  [[nodiscard]] bool is_idle() const override { return current == nullptr && line_.empty(); }
  void go_away() override {
    closes = true;
    if (is_idle() && !tcp) close();
  }
  void wake() { socket_.wake(); }
  void set_paused(bool paused) {
    paused_ = paused;
    wake();
  }

  const bool tcp;
  bool closes;  // after the current exchange
  Http1Exchange* current = nullptr;

 private:
  enum class State : std::uint8_t { StartLine, Headers, Body, ChunkSize, ChunkEnd, Trailers };

  std::size_t parse(ByteView input) override;
  void on_line(std::string_view line);
  void on_start_line(std::string_view line);
  void on_headers();
  void on_message_end();
  void produce() override;
  void on_flushed() override;
  void on_input_end() override;
  void break_exchanges() override;
  void finish_if_complete();

  std::deque<Http1Exchange> exchanges_;
  State state_ = State::StartLine;
  Framing framing_ = Framing::Length;  // of the input
  std::size_t left_ = 0;               // of the body or chunk
  Bytes line_;
  Fields fields_;
};

// ---- output ----

void Http1Exchange::send_head(const Fields& head, bool ends) {
  const std::string_view status = field(head, ":status");
  prefix += status.empty()
                ? fmt::format("{} {} HTTP/1.1\r\nhost: api\r\n", field(head, ":method"), field(head, ":path"))
                : fmt::format("HTTP/1.1 {} Status\r\n", status);
  const bool final = status != "100";
  const bool has_length = !field(head, "content-length").empty();
  framing = wire_.tcp ? Framing::UntilEnd : has_length || ends ? Framing::Length : Framing::Chunked;
  if (final && framing == Framing::Chunked) prefix += "transfer-encoding: chunked\r\n";
  if (final && ends && !has_length && !status.empty()) prefix += "content-length: 0\r\n";
  if (final && wire_.closes) prefix += "connection: close\r\n";
  append_fields(prefix, head);
  ending = ends;
  owes_on_sent = final;
  wire_.wake();
}

void Http1Exchange::send(ByteView data) {
  unsent = data;
  owes_on_sent = true;
  wire_.wake();
}

void Http1Exchange::end(const Fields& trailers) {
  if (framing == Framing::Chunked) append_fields(suffix.append("0\r\n"), trailers);
  ending = owes_on_sent = true;
  wire_.wake();
}

void Http1Exchange::reset(ResetCode) {
  if (wire_.current != this) return;
  wire_.current = nullptr;
  wire_.abort();
}

void Http1Exchange::set_paused(bool paused) {
  if (wire_.current == this) wire_.set_paused(paused);
}

void Http1Wire::produce() {
  if (current == nullptr) return;
  output_ = std::exchange(current->prefix, {});
  const ByteView piece = current->unsent.substr(0, kChunkBytesMax);
  current->unsent.remove_prefix(piece.size());
  const bool chunk = current->framing == Framing::Chunked && !piece.empty();
  if (chunk) output_ += fmt::format("{:x}\r\n", piece.size());
  output_.append(piece).append(chunk ? "\r\n" : "");
  if (current->unsent.empty()) output_ += std::exchange(current->suffix, {});
}

void Http1Wire::on_flushed() {
  if (current == nullptr || !std::exchange(current->owes_on_sent, false)) return;
  current->output_ended = current->ending;
  if (current->output_ended && (tcp || (closes && on_request_))) socket_.shutdown_write();
  current->observer->on_sent();
  finish_if_complete();
}

// ---- input ----

std::size_t Http1Wire::parse(ByteView input) {
  if (state_ == State::Body) {
    const ByteView data = input.substr(0, left_);
    left_ -= data.size();
    current->observer->on_data(data);
    if (left_ == 0 && framing_ == Framing::Chunked) state_ = State::ChunkEnd;
    if (left_ == 0 && framing_ == Framing::Length) on_message_end();
    return data.size();
  }
  const std::size_t end = input.find('\n');
  line_.append(input.substr(0, end));
  if (end == ByteView::npos) return input.size();
  const Bytes line = std::exchange(line_, {});
  if (!line.ends_with('\r')) sim::violation("an agent sent an HTTP/1.1 line without CR");
  on_line(std::string_view(line).substr(0, line.size() - 1));
  return end + 1;
}

void Http1Wire::on_line(std::string_view line) {
  if (state_ == State::StartLine) return on_start_line(line);
  if (state_ == State::ChunkEnd) {
    if (!line.empty()) sim::violation("an agent sent a chunk that is longer than its size");
    state_ = State::ChunkSize;
  } else if (state_ == State::ChunkSize) {
    if (line.empty() || std::from_chars(line.begin(), line.end(), left_, 16).ptr != line.end())
      sim::violation("an agent sent an invalid chunk size");
    state_ = left_ == 0 ? State::Trailers : State::Body;
  } else if (line.empty()) {
    state_ == State::Headers ? on_headers() : on_message_end();
  } else {
    const std::size_t colon = line.find(": ");
    if (colon == std::string_view::npos) sim::violation("an agent sent an invalid header");
    std::string& name = fields_.emplace_back(line.substr(0, colon), line.substr(colon + 2)).first;
    for (char& letter : name) letter = static_cast<char>(std::tolower(letter));
  }
}

void Http1Wire::on_start_line(std::string_view line) {
  state_ = State::Headers;
  if (!on_request_) {
    if (current == nullptr || current->input_ended || !line.starts_with("HTTP/1.1 "))
      sim::violation("an agent sent a response without a request, or an invalid status line");
    fields_ = {{":status", std::string(line.substr(9, 3))}};
    return;
  }
  if (current != nullptr || !line.ends_with(" HTTP/1.1"))
    sim::violation("an agent sent a request on a busy connection, or an invalid request line");
  const std::size_t space = line.find(' ');
  fields_ = {{":method", std::string(line.substr(0, space))},
             {":path", std::string(line.substr(space + 1, line.rfind(' ') - space - 1))}};
  request();
}

void Http1Wire::on_headers() {
  const Fields head = std::exchange(fields_, {});
  state_ = State::StartLine;
  if (field(head, ":status").starts_with('1')) return current->observer->on_head(head);
  const auto length = number_field(head, "content-length");
  if (field(head, "connection") == "close") closes = true;
  framing_ = tcp                                             ? Framing::UntilEnd
             : field(head, "transfer-encoding") == "chunked" ? Framing::Chunked
             : length || on_request_                         ? Framing::Length
                                                             : Framing::UntilEnd;
  left_ = framing_ == Framing::UntilEnd ? SIZE_MAX : length.value_or(0);
  state_ = framing_ == Framing::Chunked ? State::ChunkSize : State::Body;
  if (on_request_) on_request_(*this, *current);
  current->observer->on_head(head);
  if (state_ == State::Body && left_ == 0) on_message_end();
}

void Http1Wire::on_message_end() {
  state_ = State::StartLine;
  if (current == nullptr) return;
  current->input_ended = true;
  current->observer->on_end(std::exchange(fields_, {}));
  finish_if_complete();
}

// ---- the end ----

void Http1Wire::finish_if_complete() {
  if (current == nullptr || !current->input_ended || !current->output_ended) return;
  current = nullptr;
  set_paused(false);
  closes = closing_ = closes || half_closing_ || (socket_.poll() & EPOLLRDHUP) != 0;
}

// A server continues to respond to a client that has half-closed its connection after the request.
void Http1Wire::on_input_end() {
  if (state_ == State::Body && framing_ == Framing::UntilEnd) return on_message_end();
  if (current == nullptr || !current->input_ended || !on_request_) return close();
  current->observer->on_half_close();
}

void Http1Wire::break_exchanges() {
  const Http1Exchange* const broken = std::exchange(current, nullptr);
  if (broken != nullptr && broken->observer != nullptr) broken->observer->on_broken(std::nullopt);
}

}  // namespace

std::unique_ptr<Wire> make_http1_wire(Socket& socket, Wire::OnRequest on_request) {
  return std::make_unique<Http1Wire>(socket, std::move(on_request), false);
}

std::unique_ptr<Wire> make_tcp_wire(Socket& socket, Wire::OnRequest on_request) {
  return std::make_unique<Http1Wire>(socket, std::move(on_request), true);
}

}  // namespace mesh::proxy_sim
