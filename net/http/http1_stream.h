// What both ends of a connection by HTTP/1.1 have in common: one request at a time, its user's handle and observer, and bytes on their way.
// For http1_server.cc and http1_client.cc.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/local_ptr.h"
#include "base/recycling.h"
#include "net/socket/byte_stream.h"
#include "net/http/stream.h"

namespace mesh::net {

class Http1Stream;

struct Http1Core : StreamObserver {
  explicit Http1Core(std::unique_ptr<ByteStream> over) : loop(over->loop()), stream(std::move(over)) {}

  // By the user's handle. abandoned(): it is destroyed.
  virtual void answer(const HttpResponse& head, bool ends) = 0;
  virtual bool send(ByteView data) = 0;
  virtual bool send_owned(Bytes&& data) { return send(data); }
  virtual void end(const HttpHeaders& trailers) = 0;
  virtual void consume(std::size_t bytes) = 0;
  virtual bool half_close() { return false; }
  virtual void fail_upload() {}
  virtual void set_options(const StreamOptions& /*options*/) {}
  virtual void abandoned() = 0;
  virtual std::optional<HttpConnection> take_upgraded() = 0;

  std::unique_ptr<HttpStream> make_handle();
  // The user's handle has nothing to do any more; it may live on.
  void let_go();

  // The head of a message with a body waits for the body's first piece, until the turn of the loop ends: one packet instead of two.
  // Whoever writes sends it first.
  void flush_head();
  void flush_head_later();
  // A piece of a body; no more than `left`, unless it is chunked.
  bool write_body(ByteView data, bool chunked);
  // To the user; the other side waits while too much is not consumed.
  void deliver(const std::vector<ByteView>& pieces);
  // Of another protocol, behind an upgrade; likewise.
  void deliver_upgraded(ByteView data, std::size_t window_bytes);
  // A head has come without its body. Many programs write the two apart and leave Nagle's algorithm on (RFC 1122 section 4.2.3.4): they
  // send the body only once the head is acknowledged, which the kernel would put off by 40 ms.
  void acknowledge_head() const;

  std::size_t references = 0;          // for LocalPtr
  Loop& loop;
  std::unique_ptr<ByteStream> stream;  // null: over
  RecycledBytes held_head;             // see flush_head()
  std::uint64_t left = 0;              // to be sent of a body that is not chunked
  std::size_t held = 0;                // given to `user`, not consumed
  Http1Stream* handle = nullptr;       // of the request in progress; null: given up
  HttpStreamObserver* user = nullptr;
};

}  // namespace mesh::net
