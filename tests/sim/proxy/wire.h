// The protocols that clients and applications speak. They share no code with the proxy, so that its parsers
// do not judge its own output. Anything malformed from an agent is a violation.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/proxy/network.h"

namespace mesh::proxy_sim {

// Headers or trailers with lower-case names. Headers begin with :method and :path, or with :status.
using Fields = std::vector<std::pair<std::string, std::string>>;

// Empty if there is no such field.
[[nodiscard]] std::string_view field(const Fields& fields, std::string_view name);
[[nodiscard]] std::optional<std::int64_t> number_field(const Fields& fields, std::string_view name);

// RFC 9113 section 7.
enum class ResetCode : std::uint8_t {
  NoError = 0,
  Protocol = 1,
  Internal = 2,
  Refused = 7,
  Cancel = 8,
  EnhanceYourCalm = 11,
  InadequateSecurity = 12,
};

// A request and its response. It lives as long as its wire, and ignores calls once it is over.
class Exchange {
 public:
  class Observer {
   public:
    virtual ~Observer() = default;
    virtual void on_head(const Fields& head) = 0;
    virtual void on_data(ByteView data) = 0;
    virtual void on_end(const Fields& trailers) = 0;
    // Everything that was given to the exchange is on its way.
    virtual void on_sent() = 0;
    // Server: the client has ended its side of the connection after the request.
    virtual void on_half_close() {}
    // Before both directions were complete. Without a code, the connection has ended.
    virtual void on_broken(std::optional<ResetCode> code) = 0;
  };

  virtual ~Exchange() = default;
  virtual void send_head(const Fields& head, bool ends) = 0;
  // The bytes must outlive the exchange. REQUIRES that on_sent() has followed the previous piece.
  virtual void send(ByteView data) = 0;
  virtual void end(const Fields& trailers) = 0;
  // Resets the stream, or else the connection. No callback follows.
  virtual void reset(ResetCode code) = 0;
  // While paused, the sender gets no more room.
  virtual void set_paused(bool paused) = 0;

  Observer* observer = nullptr;
  ByteView unsent;  // of the current piece
};

// One connection. It lives until the end of the run.
class Wire {
 public:
  // A server's wire calls this for each request, before its head. It must set the observer.
  using OnRequest = std::function<void(Wire&, Exchange&)>;

  // A client's wire has no on_request.
  Wire(Socket& socket, OnRequest on_request);
  virtual ~Wire() = default;
  Wire(const Wire&) = delete;
  Wire& operator=(const Wire&) = delete;

  // Client. REQUIRES accepts_requests().
  [[nodiscard]] virtual Exchange& request() = 0;
  [[nodiscard]] virtual bool accepts_requests() const = 0;
  [[nodiscard]] virtual bool is_idle() const = 0;
  [[nodiscard]] bool is_closed() const { return socket_.is_closed(); }
  // Server: closes when the current requests are complete.
  virtual void go_away() = 0;
  // Server: like go_away(), but declares that this request, which has just arrived, was not processed.
  virtual void go_away_before(Exchange& exchange) { exchange.reset(ResetCode::Refused); }
  // Ends the output after what has been sent, and continues to read.
  void half_close();
  // These break the open exchanges.
  void close();
  void abort();

  std::size_t requests = 0;  // so far
  Time responded_at{};       // server: the end of the latest response

 protected:
  // Returns the number of bytes used.
  virtual std::size_t parse(ByteView input) = 0;
  // Appends to output_, which is empty.
  virtual void produce() = 0;
  // After a pass in which all output was written.
  virtual void on_flushed() = 0;
  virtual void on_input_end() = 0;
  virtual void break_exchanges() = 0;

  Socket& socket_;
  const OnRequest on_request_;
  Bytes output_;
  bool paused_ = false;
  bool half_closing_ = false;
  bool closing_ = false;  // once the input that is being parsed has been consumed

 private:
  void read();
  void write();

  bool input_ended_ = false;
};

[[nodiscard]] std::unique_ptr<Wire> make_http1_wire(Socket& socket, Wire::OnRequest on_request);
[[nodiscard]] std::unique_ptr<Wire> make_http2_wire(Socket& socket, Wire::OnRequest on_request);
// One exchange per connection: each direction has headers as in HTTP/1.1, and then a body that ends with FIN.
[[nodiscard]] std::unique_ptr<Wire> make_tcp_wire(Socket& socket, Wire::OnRequest on_request);

}  // namespace mesh::proxy_sim
