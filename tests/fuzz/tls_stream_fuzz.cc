// Successive streams on one TlsStream. Each must receive exactly the data between its end markers, however
// the records are split and whenever the reader pauses or is handed over. Each input byte is one operation:
//
//   peer:     0-9 data of 3^n bytes   | end marker   K key update   C close_notify   X corrupt record
//   network:  a-z deliver 1 to 26 bytes   ! deliver everything
//   reader:   P pause after the next data   S end its own direction   H hand over
#include <sys/socket.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/check.h"
#include "net/loop/loop.h"
#include "net/tls/session.h"
#include "net/tls/tls_stream.h"

namespace {

using namespace mesh;
using namespace mesh::net;

// Small enough that the sockets never fill.
constexpr std::size_t kOperationsMax = 96;
constexpr std::size_t kWireBytesMax = 40'000;

TrafficKey fixed_key() {
  constexpr RecordFormat kFormat = RecordFormat::Tls13Aes128;
  return derive_traffic_key(kFormat, Bytes(layout_of(kFormat).secret_bytes, 's'));
}

// Produces records and the transcript that they must cause: the data, '|' for an end and 'X' for a failure.
struct Sender {
  void apply(char operation) {
    if (operation >= '0' && operation <= '9') {
      std::size_t size = 1;
      for (char n = '0'; n < operation; ++n) size = std::min(3 * size, kRecordPlainBytesMax);
      const Bytes data(size, static_cast<char>('a' + records % 26));
      idle_records = 0;
      add(RecordType::Data, data, data);
    } else if (operation == '|' && ++idle_records <= kIdleRecordsMax / 2) {  // each may follow a key update
      add(RecordType::Data, "", "|");
    } else if (operation == 'K' && idle_records < kIdleRecordsMax / 2) {
      writer.request_update();
    } else if (operation == 'C') {
      add(RecordType::Alert, Bytes{1, 0}, "|");
      closed = true;
    } else if (operation == 'X') {
      add(RecordType::Data, "", "X");
      wire.back() ^= 1;
      closed = true;
    }
  }
  void add(RecordType type, ByteView content, ByteView transcript) {
    Bytes out(kKeyUpdateRecordBytes + kRecordOverheadBytes + content.size(), '\0');
    std::size_t size = writer.update_key_if_due(out.data());
    size += writer.write(type, content, &out[size]);
    wire.append(out, 0, size);
    ++records;
    bytes += size;
    if (!closed) expected += transcript;
  }

  RecordWriter writer{fixed_key()};
  Bytes wire;  // not delivered yet
  Bytes expected;
  std::size_t bytes = 0;
  int records = 0;
  int idle_records = 0;
  bool closed = false;
};

struct Receiver final : StreamObserver {
  Receiver(Loop& loop, int socket) {
    TlsSession session;
    session.read = session.write = fixed_key();
    auto first =
        std::make_unique<TlsStream>(Stream::adopt(loop, socket).value(), std::move(session), Bytes());
    first->begin_stream();
    first->set_observer(this);
    stream = std::move(first);
  }
  void on_data(ByteView data) override {
    CHECK(!ended && stream->reading());
    transcript += data;
    if (std::exchange(pause_next, false)) stream->pause_reading();
  }
  void on_end() override {
    CHECK(!std::exchange(ended, true));
    transcript += '|';
  }
  void on_failed(const Error&) override { transcript += 'X'; }

  void apply(char operation) {
    if (operation == 'P') pause_next = true;
    if (operation == 'S') stream->shutdown_write();
    if (operation != 'H' || ended || stream->failed()) return;
    stream = take_over(stream->loop(), stream->hand_over()).value();
    stream->set_observer(this);
    handed_at = std::min(handed_at, transcript.size());
  }
  // Starts the next stream if possible, and reads. Returns whether anything happened.
  bool step() {
    auto& tls = static_cast<TlsStream&>(*stream);
    if (ended) tls.shutdown_write();
    if (tls.end_stream()) {
      CHECK(std::exchange(ended, false));
      tls.begin_stream();
    }
    tls.resume_reading();
    const std::size_t before = transcript.size();
    const std::uint64_t last = tls.loop().turn() + 4;
    CHECK(tls.loop().run_until(
        [&] {
          tls.loop().defer([] {});  // keeps the loop from blocking
          return tls.loop().turn() >= last;
        },
        minutes(1)));
    return transcript.size() != before;
  }

  std::unique_ptr<ByteStream> stream;
  Bytes transcript;
  std::size_t handed_at = Bytes::npos;
  bool pause_next = false;
  bool ended = false;
};

void deliver(const UniqueFd& socket, Bytes& wire, std::size_t count) {
  count = std::min(count, wire.size());
  CHECK(std::cmp_equal(send(socket.get(), wire.data(), count, MSG_NOSIGNAL), count));
  wire.erase(0, count);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  Loop loop("fuzz");
  int sockets[2];
  CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, sockets) == 0);
  const UniqueFd peer(sockets[0]);
  Sender sender;
  Receiver receiver(loop, sockets[1]);
  for (const char operation : ByteView(reinterpret_cast<const char*>(data), size).substr(0, kOperationsMax)) {
    if (sender.bytes < kWireBytesMax) sender.apply(operation);
    receiver.apply(operation);
    if (operation != '!' && (operation < 'a' || operation > 'z')) continue;
    deliver(peer, sender.wire, operation == '!' ? Bytes::npos : operation - 'a' + 1);
    receiver.step();
  }
  deliver(peer, sender.wire, Bytes::npos);
  while (receiver.step()) continue;
  // A connection that was handed over carries no further stream.
  if (const std::size_t end = sender.expected.find('|', receiver.handed_at); end != Bytes::npos)
    sender.expected.resize(end + 1);
  CHECK(receiver.transcript == sender.expected);
  return 0;
}
