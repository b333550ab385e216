#include "daemon/process/process_metrics.h"

#include <sys/resource.h>
#include <unistd.h>

#include <charconv>
#include <cstdio>
#include <filesystem>

#include "base/check.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "net/tls/handshake.h"

namespace mesh::daemon {
namespace {

constexpr ByteCount kThreadFileMax{4096};

double cpu_seconds() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  const auto seconds_of = [](const timeval& t) {
    return static_cast<double>(t.tv_sec) + static_cast<double>(t.tv_usec) / 1e6;
  };
  return seconds_of(usage.ru_utime) + seconds_of(usage.ru_stime);
}

// The threads that carry connections, by their names: workers, and the handshakes of their TLS. Nanoseconds on a CPU come first in
// schedstat (Linux: Documentation/scheduler/sched-stats.rst).
double data_plane_seconds() {
  double nanoseconds = 0;
  std::error_code failure;
  for (std::filesystem::directory_iterator thread("/proc/self/task", failure); thread != std::filesystem::directory_iterator(); thread.increment(failure)) {
    const auto name = read_file(thread->path() / "comm", kThreadFileMax), time = read_file(thread->path() / "schedstat", kThreadFileMax);
    const auto is = [&](std::string_view start) { return name.ok() && name->starts_with(start); };
    std::uint64_t ran = 0;
    if (time.ok() && (is("proxy-") || is("mesh-tls") || is("outside-tls"))) std::from_chars(time->data(), time->data() + time->size(), ran);
    nanoseconds += static_cast<double>(ran);
  }
  return nanoseconds / 1e9;
}

}  // namespace

// Second number of /proc/self/statm, in pages.
Resident resident() {
  std::FILE* file = std::fopen("/proc/self/statm", "re");
  if (file == nullptr) return {};
  unsigned long size = 0, pages = 0, of_files = 0, data = 0;
  const int read = std::fscanf(file, "%lu %lu %lu %*u %*u %lu", &size, &pages, &of_files, &data);
  std::fclose(file);
  const auto page_bytes = static_cast<std::size_t>(sysconf(_SC_PAGESIZE));
  return read == 4 ? Resident{pages * page_bytes, (pages - of_files) * page_bytes, size * page_bytes, data * page_bytes} : Resident{};
}

void register_process_metrics(MetricRegistry& metrics) {
  metrics.counter_function({"meshd_log_lines_total", "Lines written to the log"},
                           [] { return static_cast<double>(log_counts().lines_total); });
  metrics.counter_function({"meshd_log_suppressed_total", "Log lines suppressed by the rate limit of their call site"},
                           [] { return static_cast<double>(log_counts().suppressed_total); });
  metrics.counter_function({"meshd_log_dropped_total", "Log lines dropped because the log reader was too slow"},
                           [] { return static_cast<double>(log_counts().dropped_total); });
  metrics.counter_function({"meshd_contained_faults_total", "Peer errors that were contained by dropping one connection or message"},
                           [] { return static_cast<double>(contained_faults_total()); });
  metrics.gauge_function({"process_resident_memory_bytes", "Resident memory"}, [] { return static_cast<double>(resident().bytes); });
  metrics.counter_function({"meshd_proxy_cpu_seconds_total", "CPU time of the data plane threads, including TLS handshakes"}, data_plane_seconds);
  metrics.counter_function({"process_cpu_seconds_total", "User and system CPU time"}, cpu_seconds);
}

void register_tls_metrics(MetricRegistry& metrics, const net::HandshakePool& pool, std::string_view purpose) {
  const auto name = [purpose](std::string_view what) { return fmt::format("meshd_{}_tls_{}", purpose, what); };
  metrics.gauge_function({name("handshakes_open"), "TLS handshakes in progress"},
                         [&pool] { return static_cast<double>(pool.sessions()); });
  metrics.gauge_function({name("handshakes_waiting"), "TLS handshakes queued before their first step"},
                         [&pool] { return static_cast<double>(pool.waiting()); });
  metrics.gauge_function({name("steps_queued"), "Steps of in-progress TLS handshakes waiting for a thread"},
                         [&pool] { return static_cast<double>(pool.queued()); });
  metrics.counter_function({name("handshakes_refused_total"), "TLS handshakes rejected to make room for others"},
                           [&pool] { return static_cast<double>(pool.refused_total()); });
  metrics.counter_function({name("handshakes_dropped_total"), "TLS handshakes dropped after waiting too long for a thread"},
                           [&pool] { return static_cast<double>(pool.dropped_total()); });
  metrics.counter_function({name("handshakes_full_total"), "Successful full TLS handshakes"},
                           [&pool] { return static_cast<double>(pool.full_total()); });
  metrics.counter_function({name("handshakes_resumed_total"), "Successful TLS handshakes resumed from a session ticket"},
                           [&pool] { return static_cast<double>(pool.resumed_total()); });
}

}  // namespace mesh::daemon
