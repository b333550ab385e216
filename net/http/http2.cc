// Both sessions of stream.h by HTTP/2: heads become pseudo-headers and back, everything else is net/http2's.
#include "net/http/header_case.h"
#include "net/http/headers.h"
#include "net/http/stream.h"
#include "net/http/websocket.h"
#include "net/http1/writer.h"

namespace mesh::net {

void HttpStreamObserver::on_answer(HttpResponse, bool) {}

void answer_whole(HttpStream& stream, HttpResponse answer, bool bodiless) {
  const Bytes body = std::exchange(answer.body, {});
  const bool ends = bodiless || body.empty();
  stream.answer(std::move(answer), ends);
  if (ends) return;
  stream.send(body);
  stream.end({});
}

Http2Options http2_options_for_passing_on() {
  Http2Options options;
  options.headers_bytes_max = kHttpHeadersBytesMax + 32 * kHttpHeadersMax;
  options.extended_connect = true;
  options.stream_window_bytes = 256 * 1024;
  options.stream_low_mark_bytes = 8 * 1024;
  options.connection_window_bytes = 16 * 1024 * 1024;
  return options;
}

namespace {

// Between agents, this is added to a reset code that is meant for the client. Plain codes report the hop's own failures.
constexpr std::uint32_t kForwardedReset = 0xf6d00000;
constexpr std::uint32_t kResetCodeMask = 0xffff;

// Counts the open streams of a client session that have moved kHttpBulkBytes. Streams may outlive the session.
struct BulkCount {
  std::size_t references = 0;
  std::size_t streams = 0;
};
using BulkMark = LocalPtr<BulkCount>;

class Stream final : public HttpStream, public Http2StreamObserver {
 public:
  // Server.
  Stream(std::unique_ptr<Http2Stream> stream, bool upgrade, bool header_case) : header_case_(header_case), stream_(std::move(stream)) {
    if (upgrade) upgrade_ = std::make_unique<Upgrade>();
    stream_->set_observer(this);
  }
  // Client.
  Stream(Http2Session& session, HttpRequest& head, bool ends, HttpStreamObserver& observer, const BulkMark& bulk, bool header_case)
      : observer_(&observer), session_mark_(bulk), may_repeat_(is_idempotent(head.method)), header_case_(header_case), upgrade_(upgrade_in(session, head, ends)),
        stream_(session.request(http2_request_head(head), *this, ends && upgrade_ == nullptr)) {}
  ~Stream() override {
    if (is_bulk()) --session_mark_->streams;
  }

  void check_head(std::size_t bytes) { stream_->check_head(bytes); }
  void set_observer(HttpStreamObserver* observer) override { observer_ = observer; }

  void answer(HttpResponse head, bool ends) override {
    closes_ = head.closes;
    if (upgrade_) answer_connect(head);
    else if (head.status >= 300 && !header_case_) stream_->delay_decline();
    if (header_case_) record_response_form(head);
    const std::string status = std::to_string(head.status);
    const auto fields = http2_answer_head(head, status);
    if (head.status < 200) stream_->inform(fields);
    else stream_->respond(fields, ends);
  }
  bool send(ByteView data) override {
    count_bytes(data);
    return data.empty() || stream_->send_copy(data);
  }
  bool send_owned(Bytes&& data) override {
    count_bytes(data);
    return stream_->send(std::move(data));
  }
  void end(HttpHeaders trailers) override {
    // A client need not wait for the peer's settings, because every release drops the field from a request's trailers.
    if (!trailers.fields().empty() && (session_mark_ ? header_case_ : stream_->has_agent_extensions())) record_trailer_case(trailers);
    stream_->end_with(std::move(trailers));
  }
  void consume(std::size_t bytes) override { stream_->consume(bytes); }
  bool half_close() override { return stream_->half_close(); }
  void probe(Http2Probe probe) override { stream_->probe(std::move(probe)); }
  // A server that announced its close has declined the upload. A client might discard its response after an error.
  void fail_upload() override {
    if (header_case_ || !closes_) stream_->set_decline_code(Http2Error::Cancel);
  }
  // Agents of every release know that a refused request can be repeated.
  bool reset(Http2Error code) override {
    const bool marked = header_case_ && code != Http2Error::RefusedStream;
    stream_->reset(marked ? static_cast<Http2Error>(kForwardedReset | (static_cast<std::uint32_t>(code) & kResetCodeMask)) : code);
    return true;
  }

 private:
  // An extended CONNECT (RFC 8441).
  struct Upgrade {
    std::string accept{};  // client: what the key of its user is answered with
    bool open = false;     // data is the other protocol's, or of an answer
    bool refused = false;  // server: answered like any request, the rest of the client's half is of no use
  };
  // Null: the request is none, or has to be one like any other.
  static std::unique_ptr<Upgrade> upgrade_in(const Http2Session& session, HttpRequest& head, bool ends) {
    if (head.upgrade.empty()) return nullptr;
    const bool possible = ends && session.takes_extended_connect() && head.method == HttpMethod::Get && valid_header_name(head.upgrade);
    auto made = possible ? std::make_unique<Upgrade>(Upgrade{websocket_accept(head), true}) : nullptr;
    if (made == nullptr) head.upgrade.clear();
    else head.headers.remove("content-length");
    head.headers.remove("sec-websocket-key");
    return made;
  }
  // To a CONNECT every 2xx means that the other protocol follows (RFC 9110 section 9.3.6), 101 there is none.
  void answer_connect(HttpResponse& head) {
    if (head.status >= 200 && head.status < 300) head.status = 502;
    upgrade_->refused = head.status >= 200;
    if (head.status != 101) return;
    upgrade_->open = true;
    head.status = 200;
    for (const std::string_view name : {"upgrade", "sec-websocket-accept"}) head.headers.remove(name);
  }
  void connect_answered(HttpResponse& head) const {
    if (head.status < 200 || head.status >= 300) return;
    head.status = 101;
    if (!upgrade_->accept.empty()) head.headers.add("sec-websocket-accept", upgrade_->accept);
  }
  void on_headers(Http2Headers headers, Headers kind) override {
    may_repeat_ = false;
    if (kind != Headers::Trailers) {
      const bool ends = headers.ends;
      HttpResponse answer = answer_from(std::move(headers));
      if (answer.status < 100) return break_off(error(Code::Corrupt, "invalid status code {}", answer.status));
      if (header_case_) restore_response_form(answer);
      drops_uploads_ = header_case_ && !stream_->has_agent_extensions();
      answer.closes = answer.closes || drops_uploads_;
      if (upgrade_) connect_answered(answer);
      if (observer_ != nullptr) observer_->on_answer(std::move(answer), ends);
      return;
    }
    trailers_ = std::move(headers.fields);
    if (stream_->has_agent_extensions()) restore_trailer_case(trailers_);
    if (!session_mark_ || !trailers_.get("grpc-status")) return drop_from_trailers(trailers_);
    drop_connection_headers(trailers_);  // any other name is gRPC metadata
    trailers_.remove("content-length");
  }
  // This may be destroyed meanwhile.
  void break_off(Error why) {
    if (HttpStreamObserver* const to = std::exchange(observer_, nullptr)) to->on_reset({std::move(why)});
  }
  [[nodiscard]] bool too_early() const { return upgrade_ && !upgrade_->open; }
  void count_bytes(ByteView data) {
    const bool counted = is_bulk();
    bytes_ += data.size();
    if (!counted && is_bulk()) ++session_mark_->streams;
  }
  [[nodiscard]] bool is_bulk() const { return bytes_ > kHttpBulkBytes && session_mark_; }
  void on_data(ByteView data) override {
    count_bytes(data);
    if (upgrade_ && upgrade_->refused) stream_->consume(data.size());
    else if (too_early()) break_off(error(Code::Corrupt, "the client sent data before the upgrade was accepted"));
    else if (observer_ != nullptr) observer_->on_data(data);
    else stream_->consume(data.size());
  }
  void on_end() override {
    if (upgrade_ && upgrade_->refused) return;
    if (too_early()) break_off(error(Code::Cancelled, "the client closed the stream before the upgrade was accepted"));
    else if (observer_ != nullptr) observer_->on_end(std::move(trailers_));
  }
  void on_writable() override {
    if (observer_ != nullptr) observer_->on_writable();
  }
  void on_half_close() override {
    if (observer_ != nullptr) observer_->on_half_close({});
  }
  void on_silence() override {
    if (observer_ != nullptr && session_mark_) observer_->on_silence();
  }
  void on_probe(Http2Probe probe) override {
    if (observer_ != nullptr) observer_->on_probe(std::move(probe));
  }
  void on_reset(Http2Error code, const Error& why) override {
    if (observer_ == nullptr) return;
    const auto number = static_cast<std::uint32_t>(code);
    if (header_case_ && (number & ~kResetCodeMask) == kForwardedReset) {
      const auto original = static_cast<Http2Error>(number & kResetCodeMask);
      return observer_->on_reset({error(Code::Unavailable, "the application reset the stream: {}", http2_error_name(original)), HttpReset::Again::No, false, original});
    }
    if (why.code == kHeadersTooLarge) return observer_->on_reset({why});
    const bool refused = code == Http2Error::RefusedStream;
    const bool by_server = refused || (!header_case_ && stream_->was_reset_by_peer());
    observer_->on_reset({why, refused || may_repeat_ ? HttpReset::Again::Here : HttpReset::Again::No, code == Http2Error::NoError && !drops_uploads_,
                         by_server ? std::optional(code) : std::nullopt, stream_->has_lost_connection()});
  }

  HttpStreamObserver* observer_ = nullptr;
  BulkMark session_mark_;  // null on a server
  std::uint64_t bytes_ = 0;  // of both bodies
  HttpHeaders trailers_;
  bool may_repeat_ = false;  // no answer has begun, and asking twice does no harm
  bool closes_ = false;
  bool drops_uploads_ = false;  // the server is an agent of 0.2.0 or earlier, which stops reading when it has responded
  bool header_case_;
  std::unique_ptr<Upgrade> upgrade_;  // null: none
  std::unique_ptr<Http2Stream> stream_;
};

class ServerSession final : public HttpServerSession, Http2SessionObserver {
 public:
  ServerSession(std::unique_ptr<ByteStream> stream, const Http2Options& options, HttpServerObserver& observer, Bytes early)
      : observer_(observer), header_case_(options.header_case), session_(std::move(stream), Http2Session::Role::Server, options, *this, std::move(early)) {}
  void shut_down(MonoTime deadline) override { session_.shut_down(deadline); }
  void hold(MonoTime deadline) override { session_.shut_down(deadline); }
  [[nodiscard]] HttpSessionUsage usage() const override { return {session_.streams(), session_.incomplete_header_bytes(), 0, session_.queued_bytes(), session_.unsent_bytes()}; }
  void reject(int, std::string_view message) override { session_.close(error(Code::Overloaded, "{}", message)); }

 private:
  void on_request(std::unique_ptr<Http2Stream> stream, Http2Headers head, bool ended) override {
    const bool bodiless = head.get(":method") == "HEAD";
    auto request = request_from(std::move(head));
    if (request.ok() && !header_case_) join_cookies(request->headers);  // the caller's agent has done so if its client speaks HTTP/2
    const bool upgrade = request.ok() && !request->upgrade.empty();
    const bool header_case = header_case_ && request.ok() && restore_header_case(*request);
    auto made = std::make_unique<Stream>(std::move(stream), upgrade, header_case);
    if (upgrade) add_websocket_key(*request);
    if (request.ok()) return observer_.on_request(std::move(made), std::move(*request), ended || upgrade);
    answer_whole(*made, text_response(request.error().code == Code::Unsupported ? 501 : 400, request.error().message), bodiless);
    observer_.on_rejected();
  }
  void on_closed(const Status& why) override { observer_.on_closed(why); }

  HttpServerObserver& observer_;
  const bool header_case_;
  Http2Session session_;
};

class ClientSession final : public HttpClientSession, Http2SessionObserver {
 public:
  ClientSession(std::unique_ptr<ByteStream> stream, const Http2Options& options, HttpClientObserver& observer)
      : observer_(observer), header_case_(options.header_case), to_application_(options.to_application), session_(std::move(stream), Http2Session::Role::Client, options, *this) {}
  std::unique_ptr<HttpStream> request(HttpRequest&& head, bool ends, HttpStreamObserver& observer) override {
    if (header_case_) record_header_case(head);
    auto stream = std::make_unique<Stream>(session_, head, ends, observer, bulk_, header_case_);
    if (const auto bytes = to_application_ ? http2_head_bytes_over(head, session_.safe_head_bytes()) : std::nullopt) stream->check_head(*bytes);
    recycle_string(head.target);
    return stream;
  }
  [[nodiscard]] bool free() const override { return session_.accepting() && session_.streams() < session_.streams_allowed(); }
  [[nodiscard]] bool knows_upgrades() const override { return session_.has_settings(); }
  [[nodiscard]] std::size_t streams() const override { return session_.streams(); }
  [[nodiscard]] Http2Load load() const override { return session_.load(bulk_->streams != 0); }
  [[nodiscard]] bool poll_congestion() override { return session_.poll_congestion(); }
  void wake(Http2Wake how) override { session_.wake(how); }
  [[nodiscard]] std::size_t peer_workers() const override { return session_.peer_workers(); }
  [[nodiscard]] int descriptor() const override { return session_.descriptor(); }
  void close(Error why) override { session_.close(std::move(why)); }

 private:
  void on_settings() override { observer_.on_free(); }
  void on_stream_closed() override { observer_.on_free(); }
  [[nodiscard]] bool may_park() const override { return observer_.may_park(); }
  void on_silence(bool silent) override { silent ? observer_.on_silence() : observer_.on_free(); }
  void on_closed(const Status& why) override { observer_.on_closed(why); }

  HttpClientObserver& observer_;
  const bool header_case_;
  const bool to_application_;
  const BulkMark bulk_ = make_local<BulkCount>();
  Http2Session session_;
};

}  // namespace

std::unique_ptr<HttpServerSession> serve_http2(std::unique_ptr<ByteStream> stream, const Http2Options& options, HttpServerObserver& observer,
                                               Bytes early) {
  return std::make_unique<ServerSession>(std::move(stream), options, observer, std::move(early));
}

std::unique_ptr<HttpClientSession> ask_by_http2(std::unique_ptr<ByteStream> stream, const Http2Options& options, HttpClientObserver& observer) {
  return std::make_unique<ClientSession>(std::move(stream), options, observer);
}

}  // namespace mesh::net
