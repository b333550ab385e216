// The state of an HTTP/2 stream, for the files of this folder.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "net/http2/output.h"
#include "net/http2/receive_window.h"
#include "net/http2/response_check.h"
#include "net/http2/session.h"

namespace mesh::net {

// One stream. Shared by the core (until the stream is closed) and the user's handle.
struct Http2StreamState : Recycled {
  std::size_t references = 0;
  Http2Core* core = nullptr;  // null once the session is gone or the stream is closed
  std::int32_t id = 0;
  Http2StreamObserver* observer = nullptr;
  SendQueue queue;
  Http2Headers incoming;  // being received
  std::size_t incoming_bytes = 0;
  std::size_t held = 0;  // given to the observer, not consumed
  ReceiveWindow window;  // only with Http2Options::window_budget
  HttpHeaders trailers;
  ResponseCheck response;                         // only if Http2Core::checks_responses()
  std::optional<Error> failure;                   // why we reset it, if the observer shall hear
  std::uint32_t head_bytes = 0;                   // from Http2Stream::check_head()
  Http2Error decline_code = Http2Error::NoError;  // for the rest of a request, after its response
  MonoTime decline_at = kNever;                   // set while the rest of the request is discarded
  bool delays_decline = false;
  bool head_received = false;  // further headers are trailers
  bool head_sent = false;
  bool ending = false;      // our half ends behind the queue
  bool last_frame = false;  // the peer's final DATA frame has begun, so it needs no more window
  bool remote_ended = false;
  bool late_body = false;    // see on_early_response
  bool local_ended = false;  // END_STREAM has left
  bool resetting = false;
  bool reset_by_peer = false;
  bool connection_lost = false;
  bool refused = false;  // it waits for the final GOAWAY
  bool handle_gone = false;
  bool deferred = false;  // nghttp2 found the queue empty and waits for resume()
  bool wants_writable = false;
  bool knows_silence = false;
  bool had_turn = false;  // in the current round of WritePacer
};
using Http2StatePtr = LocalPtr<Http2StreamState>;

}  // namespace mesh::net
