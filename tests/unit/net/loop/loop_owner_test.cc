#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>

#include "base/os/thread.h"
#include "net/loop/loop.h"
#include "net/loop/readable.h"
#include "net/loop/signal.h"
#include "net/loop/timer.h"
#include "net/socket/tcp.h"
#include "net/socket/udp.h"
#include "tests/test.h"

namespace mesh::net::loop_owner_test {

struct Handles {
  Handles() {
    std::array<int, 2> pair{};
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair.data()) == 0);
    stream = Stream::adopt(loop, pair[0]).value();
    peer = UniqueFd(pair[1]);
    readable = Readable::watch(loop, peer.get(), [] {}).value();
    const Address any_port{IpAddress::loopback(), 0};
    listener = StreamListener::listen(loop, any_port, {}, [](std::unique_ptr<Stream>) {}).value();
    udp = UdpSocket::bind(loop, any_port, {}, [](const Address&, ByteView) {}).value();
  }

  Loop loop{"owned"};
  UniqueFd peer;
  std::unique_ptr<Timer> timer = std::make_unique<Timer>(loop, [] {});
  std::unique_ptr<SignalWatcher> signal = std::make_unique<SignalWatcher>(loop, SIGUSR2, [] {});
  std::unique_ptr<Stream> stream;
  std::unique_ptr<Readable> readable;
  std::unique_ptr<StreamListener> listener;
  std::unique_ptr<UdpSocket> udp;
};

TEST_CASE("a loop's creator owns it before its thread starts and after the thread ends") {
  Handles handles;
  int calls = 0;
  handles.loop.defer([&] { handles.loop.defer([&calls] { ++calls; }); });
  handles.loop.defer([&] { handles.loop.stop(); });
  handles.loop.start_thread().value().join();
  handles.loop.defer([&calls] { ++calls; });
  EXPECT(handles.loop.run_until([&calls] { return calls == 2; }, seconds(30)));
}

#ifdef MESH_DCHECK

// Runs `misuse` in a child process. True if the ownership check aborted it.
bool fails_owner_check(UniqueFunction<void(Handles&)> misuse,
                       std::string_view message = "is used by a thread that does not own it") {
  const UniqueFd output(memfd_create("stderr", MFD_CLOEXEC));
  const pid_t child = fork();
  if (child == 0) {
    prctl(PR_SET_DUMPABLE, 0);
    (void)std::signal(SIGABRT, SIG_DFL);
    dup2(output.get(), STDERR_FILENO);
    Handles handles;
    misuse(handles);
    _exit(0);
  }
  int status = 0;
  CHECK(child > 0 && waitpid(child, &status, 0) == child);
  std::string text(4096, '\0');
  return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT &&
         pread(output.get(), text.data(), text.size(), 0) > 0 && text.find(message) != std::string::npos;
}

bool needs_owner(void (*use)(Handles&)) {
  const auto on_other_thread = [use](Handles& handles) { Thread("other", [&] { use(handles); }).join(); };
  const auto after_start = [use](Handles& handles) {
    const Result<Thread> thread = handles.loop.start_thread();
    use(handles);
    handles.loop.stop();
  };
  return !fails_owner_check(use) && fails_owner_check(on_other_thread) && fails_owner_check(after_start);
}

TEST_CASE("using a timer from another thread aborts") {
  EXPECT(needs_owner([](Handles& handles) { handles.timer->start_after(seconds(1)); }));
  EXPECT(needs_owner([](Handles& handles) { handles.timer->stop(); }));
  EXPECT(needs_owner([](Handles& handles) { handles.timer.reset(); }));
  EXPECT(needs_owner([](Handles& handles) { const Timer timer(handles.loop, [] {}); }));
}

TEST_CASE("using a stream from another thread aborts") {
  EXPECT(needs_owner([](Handles& handles) { handles.stream->write(ByteView("x")); }));
  EXPECT(needs_owner([](Handles& handles) { handles.stream->write_owned("x"); }));
  EXPECT(needs_owner([](Handles& handles) { handles.stream->resume_reading(); }));
  EXPECT(needs_owner([](Handles& handles) { handles.stream->pause_reading(); }));
  EXPECT(needs_owner([](Handles& handles) { handles.stream->shutdown_write(); }));
  EXPECT(needs_owner([](Handles& handles) { handles.stream = nullptr; }));
}

TEST_CASE("deferring from another thread aborts") {
  EXPECT(needs_owner([](Handles& handles) { handles.loop.defer([] {}); }));
  EXPECT(needs_owner([](Handles& handles) { handles.loop.after_sends([] {}); }));
}

TEST_CASE("using a listener, a UDP socket or a watcher from another thread aborts") {
  EXPECT(needs_owner([](Handles& handles) { handles.listener->resume(); }));
  EXPECT(needs_owner([](Handles& handles) { (void)handles.udp->send(handles.udp->local(), "x"); }));
  EXPECT(needs_owner([](Handles& handles) { handles.readable.reset(); }));
  EXPECT(needs_owner([](Handles& handles) { handles.signal.reset(); }));
}

TEST_CASE("running or destroying another thread's loop aborts") {
  EXPECT(fails_owner_check([](Handles& handles) {
    handles.loop.stop();
    Thread("other", [&] { handles.loop.run(); }).join();
  }));
  const auto destroy = [](Handles&) {
    auto loop = std::make_unique<Loop>("running");
    const Result<Thread> thread = loop->start_thread();
    loop.reset();
  };
  EXPECT(fails_owner_check(destroy, "is destroyed while another thread runs it"));
}

#endif

}  // namespace mesh::net::loop_owner_test
