// HTTP/2 on nghttp2, which also validates the agents' frames.
#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <deque>

#include "base/check.h"
#include "tests/sim/proxy/wire.h"

namespace mesh::proxy_sim {
namespace {

constexpr std::size_t kOutputBytesMax = 32 * 1024;
constexpr std::int32_t kConnectionWindowBytes = 16 << 20;

std::vector<nghttp2_nv> to_nghttp2(const Fields& fields) {
  const auto bytes = [](const std::string& text) {
    return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text.data()));
  };
  std::vector<nghttp2_nv> out;
  for (const auto& [name, value] : fields)
    out.push_back({bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE});
  return out;
}

ByteView view_of(const std::uint8_t* data, std::size_t size) {
  return {reinterpret_cast<const char*>(data), size};
}

class Http2Exchange final : public Exchange {
 public:
  Http2Exchange(nghttp2_session* session, Socket& socket) : session_(session), socket_(socket) {}

  void send_head(const Fields& head, bool ends) override;
  void send(ByteView data) override;
  void end(const Fields& trailers) override;
  void reset(ResetCode code) override;
  void set_paused(bool paused) override;

  void on_frame(const nghttp2_frame& frame);
  void on_data(ByteView data);
  void on_flushed();
  void on_closed(std::optional<ResetCode> code);

  std::int32_t id = 0;
  Fields fields;  // that are arriving
  bool head_sent = false;
  bool output_ended = false;
  bool over = false;

 private:
  ssize_t read_body(std::span<char> out, std::uint32_t& flags);
  void resume();

  nghttp2_session* const session_;
  Socket& socket_;
  Fields trailers_;
  std::size_t unconsumed_ = 0;
  bool has_head_ = false;
  bool input_ended_ = false;
  bool ending_ = false;
  bool owes_on_sent_ = false;
  bool paused_ = false;
};

void Http2Exchange::send_head(const Fields& head, bool ends) {
  if (over) return;
  const auto read = [](nghttp2_session*, std::int32_t, std::uint8_t* out, std::size_t size,
                       std::uint32_t* flags, nghttp2_data_source* source, void*) {
    return static_cast<Http2Exchange*>(source->ptr)->read_body({reinterpret_cast<char*>(out), size}, *flags);
  };
  const nghttp2_data_provider body{{.ptr = this}, read};
  socket_.wake();
  Fields all = head;
  if (id == 0) all.insert(all.begin(), {{":scheme", "http"}, {":authority", "api"}});
  const auto list = to_nghttp2(all);
  if (field(head, ":status") == "100") {
    nghttp2_submit_headers(session_, NGHTTP2_FLAG_NONE, id, nullptr, list.data(), list.size(), nullptr);
    return;
  }
  ending_ = ends;
  owes_on_sent_ = true;
  if (id == 0)
    id = nghttp2_submit_request(session_, nullptr, list.data(), list.size(), ends ? nullptr : &body, this);
  else
    nghttp2_submit_response(session_, id, list.data(), list.size(), ends ? nullptr : &body);
}

ssize_t Http2Exchange::read_body(std::span<char> out, std::uint32_t& flags) {
  const std::size_t count = unsent.copy(out.data(), out.size());
  unsent.remove_prefix(count);
  if (!unsent.empty() || !ending_)
    return count == 0 ? ssize_t{NGHTTP2_ERR_DEFERRED} : static_cast<ssize_t>(count);
  flags |= NGHTTP2_DATA_FLAG_EOF;
  if (!trailers_.empty()) {
    flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
    const auto list = to_nghttp2(trailers_);
    nghttp2_submit_trailer(session_, id, list.data(), list.size());
  }
  return static_cast<ssize_t>(count);
}

void Http2Exchange::send(ByteView data) {
  unsent = data;
  resume();
}

void Http2Exchange::end(const Fields& trailers) {
  trailers_ = trailers;
  ending_ = true;
  resume();
}

void Http2Exchange::resume() {
  if (over) return;
  owes_on_sent_ = true;
  nghttp2_session_resume_data(session_, id);
  socket_.wake();
}

void Http2Exchange::reset(ResetCode code) {
  if (std::exchange(over, true)) return;
  nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, id, static_cast<std::uint32_t>(code));
  socket_.wake();
}

void Http2Exchange::set_paused(bool paused) {
  paused_ = paused;
  if (paused || over) return;
  nghttp2_session_consume_stream(session_, id, std::exchange(unconsumed_, 0));
  socket_.wake();
}

void Http2Exchange::on_frame(const nghttp2_frame& frame) {
  if (frame.hd.type != NGHTTP2_HEADERS && frame.hd.type != NGHTTP2_DATA) return;
  if (frame.hd.type == NGHTTP2_HEADERS && !has_head_) {
    has_head_ = !field(fields, ":status").starts_with('1');
    observer->on_head(std::exchange(fields, {}));
  }
  input_ended_ = (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  if (input_ended_ && !over) observer->on_end(fields);
}

void Http2Exchange::on_data(ByteView data) {
  unconsumed_ += data.size();
  if (!paused_) nghttp2_session_consume_stream(session_, id, std::exchange(unconsumed_, 0));
  observer->on_data(data);
}

void Http2Exchange::on_flushed() {
  const bool sent = head_sent && unsent.empty() && ending_ == output_ended;
  if (sent && !over && std::exchange(owes_on_sent_, false)) observer->on_sent();
}

void Http2Exchange::on_closed(std::optional<ResetCode> code) {
  if (output_ended) on_flushed();
  if (std::exchange(over, true) || observer == nullptr) return;
  if (!input_ended_ || !output_ended) observer->on_broken(code);
}

class Http2Wire final : public Wire {
 public:
  Http2Wire(Socket& socket, OnRequest on_request);
  ~Http2Wire() override { nghttp2_session_del(session_); }

  Exchange& request() override {
    ++requests;
    return exchanges_.emplace_back(session_, socket_);
  }
  [[nodiscard]] bool accepts_requests() const override {
    return !is_closed() && nghttp2_session_check_request_allowed(session_) != 0;
  }
  [[nodiscard]] bool is_idle() const override {
    return std::ranges::all_of(exchanges_, &Http2Exchange::over);
  }
  void go_away() override { send_goaway(nghttp2_session_get_last_proc_stream_id(session_)); }
  void go_away_before(Exchange& exchange) override {
    if (going_away_) return exchange.reset(ResetCode::Refused);
    exchanges_.back().over = true;
    send_goaway(std::max(exchanges_.back().id - 2, 0));
  }

 private:
  static const nghttp2_session_callbacks* callbacks();
  static Http2Wire& wire_of(void* user) { return *static_cast<Http2Wire*>(user); }
  // Null if it is over.
  Http2Exchange* find(std::int32_t id) {
    const auto found = std::ranges::find(exchanges_, id, &Http2Exchange::id);
    return found == exchanges_.end() || found->over ? nullptr : &*found;
  }
  void send_goaway(std::int32_t last_id) {
    if (!std::exchange(going_away_, true))
      nghttp2_submit_goaway(session_, NGHTTP2_FLAG_NONE, last_id, NGHTTP2_NO_ERROR, nullptr, 0);
    socket_.wake();
  }

  void on_frame_received(const nghttp2_frame& frame);
  void on_frame_sent(const nghttp2_frame& frame);
  std::size_t parse(ByteView input) override;
  void produce() override;
  void on_flushed() override;
  void on_input_end() override { close(); }
  void break_exchanges() override {
    for (Http2Exchange& exchange : exchanges_) exchange.on_closed(std::nullopt);
  }

  nghttp2_session* session_ = nullptr;
  std::deque<Http2Exchange> exchanges_;
  bool going_away_ = false;
};

Http2Wire::Http2Wire(Socket& socket, OnRequest on_request) : Wire(socket, std::move(on_request)) {
  nghttp2_option* option = nullptr;
  nghttp2_option_new(&option);
  nghttp2_option_set_no_auto_window_update(option, 1);
  const auto create = on_request_ ? nghttp2_session_server_new2 : nghttp2_session_client_new2;
  CHECK(create(&session_, callbacks(), this, option) == 0);
  nghttp2_option_del(option);
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, nullptr, 0);
  nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kConnectionWindowBytes);
}

const nghttp2_session_callbacks* Http2Wire::callbacks() {
  static nghttp2_session_callbacks* all = nullptr;
  if (all != nullptr) return all;
  nghttp2_session_callbacks_new(&all);
  nghttp2_session_callbacks_set_on_begin_headers_callback(all, [](auto*, const auto* frame, void* user) {
    if (frame->headers.cat == NGHTTP2_HCAT_REQUEST && !wire_of(user).going_away_)
      static_cast<Http2Exchange&>(wire_of(user).request()).id = frame->hd.stream_id;
    return 0;
  });
  nghttp2_session_callbacks_set_on_header_callback(
      all,
      [](auto*, const auto* frame, auto* name, auto name_size, auto* value, auto size, auto, void* user) {
        if (Http2Exchange* exchange = wire_of(user).find(frame->hd.stream_id))
          exchange->fields.emplace_back(view_of(name, name_size), view_of(value, size));
        return 0;
      });
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(
      all, [](auto* session, auto, auto id, auto* data, auto size, void* user) {
        if (Http2Exchange* exchange = wire_of(user).find(id)) exchange->on_data(view_of(data, size));
        return nghttp2_session_consume_connection(session, size);
      });
  nghttp2_session_callbacks_set_on_frame_recv_callback(all, [](auto*, const auto* frame, void* user) {
    wire_of(user).on_frame_received(*frame);
    return 0;
  });
  nghttp2_session_callbacks_set_on_frame_send_callback(all, [](auto*, const auto* frame, void* user) {
    wire_of(user).on_frame_sent(*frame);
    return 0;
  });
  nghttp2_session_callbacks_set_on_stream_close_callback(all, [](auto*, auto id, auto code, void* user) {
    if (Http2Exchange* exchange = wire_of(user).find(id)) exchange->on_closed(static_cast<ResetCode>(code));
    return 0;
  });
  nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(all, [](auto*, const auto*, int error, void*) {
    if (error != NGHTTP2_ERR_STREAM_CLOSED)
      sim::violation("an agent sent an invalid HTTP/2 frame: {}", nghttp2_strerror(error));
    return 0;
  });
  return all;
}

void Http2Wire::on_frame_received(const nghttp2_frame& frame) {
  Http2Exchange* const exchange = frame.hd.stream_id == 0 ? nullptr : find(frame.hd.stream_id);
  if (exchange == nullptr) return;
  if (exchange->observer == nullptr) on_request_(*this, *exchange);
  exchange->on_frame(frame);
}

void Http2Wire::on_frame_sent(const nghttp2_frame& frame) {
  Http2Exchange* const exchange = frame.hd.stream_id == 0 ? nullptr : find(frame.hd.stream_id);
  if (exchange == nullptr || (frame.hd.type != NGHTTP2_HEADERS && frame.hd.type != NGHTTP2_DATA)) return;
  exchange->head_sent = true;
  exchange->output_ended = (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
}

std::size_t Http2Wire::parse(ByteView input) {
  const ssize_t used =
      nghttp2_session_mem_recv(session_, reinterpret_cast<const std::uint8_t*>(input.data()), input.size());
  if (used < 0) sim::violation("an agent sent invalid HTTP/2: {}", nghttp2_strerror(static_cast<int>(used)));
  return input.size();
}

void Http2Wire::produce() {
  while (output_.size() < kOutputBytesMax) {
    const std::uint8_t* data = nullptr;
    const ssize_t size = nghttp2_session_mem_send(session_, &data);
    CHECK(size >= 0);
    if (size == 0) return;
    output_.append(view_of(data, size));
  }
}

// The connection lingers, so that late frames from the agent cause no reset.
void Http2Wire::on_flushed() {
  for (Http2Exchange& exchange : exchanges_) exchange.on_flushed();
  if (nghttp2_session_want_read(session_) == 0 && nghttp2_session_want_write(session_) == 0)
    socket_.shutdown_write();
}

}  // namespace

std::unique_ptr<Wire> make_http2_wire(Socket& socket, Wire::OnRequest on_request) {
  return std::make_unique<Http2Wire>(socket, std::move(on_request));
}

}  // namespace mesh::proxy_sim
