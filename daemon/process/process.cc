#include "daemon/process/process.h"

#include <unistd.h>

#include <utility>

#include "base/telemetry/log.h"
#include "daemon/process/descriptors.h"
#include "daemon/process/process_metrics.h"
#include "net/crypto/p256.h"
#include "net/http/forward_proxy.h"
#include "net/tls/version.h"

namespace mesh::daemon {

namespace {

// Of two signals that are sent one after the other the later one may be told first: SIGUSR2 has this long to come before SIGTERM.
constexpr Duration kSignalsApart = milliseconds(20);

}  // namespace

Process::Process() : loop_("agent"), watchdog_(loop_, [this] { feed_watchdog(); }), ending_(loop_, [this] { std::exchange(gently_, {})(); }) {
  allow_descriptors();
  register_process_metrics(metrics_);
  watch(SIGINT, [this] { terminate(); });
  watch(SIGTERM, [this] { terminate(); });
  struct sigaction now{};
  if (sigaction(SIGHUP, nullptr, &now) == 0 && now.sa_handler == SIG_IGN) return;  // started by nohup
  watch(SIGHUP, [this] { on_hangup_ ? on_hangup_() : end(); });
}

void Process::watch(int signal, UniqueFunction<void()> action) {
  signals_.push_back(std::make_unique<net::SignalWatcher>(loop_, signal, std::move(action)));
}

void Process::terminate() {
  notifier_.stopping();
  if (!on_terminate_) return end();
  gently_ = std::exchange(on_terminate_, {});
  ending_.start_after(kSignalsApart);
}

Status Process::run() {
  feed_watchdog();
  loop_.run();
  return std::move(failure_);
}

void Process::fail(const Error& reason) {
  loop_.post([this, reason] {
    if (failure_.ok()) failure_ = reason;
    loop_.stop();
  });
}

// From the loop: a loop that hangs is what the watchdog is for.
void Process::feed_watchdog() {
  if (!notifier_.watchdog_interval()) return;
  notifier_.watchdog();
  watchdog_.start_after(*notifier_.watchdog_interval());
}

void set_tls(const model::Config& config) {
  if (!config.tls_nettle) (void)net::choose_p256(net::P256Code::Mbedtls);
  net::set_minimum_tls_version(config.tls_min_version == "1.3" ? net::TlsVersion::Tls13 : net::TlsVersion::Tls12);
}

Status set_forward_proxy(const model::Config& config) {
  if (config.forward_proxy.url.value_or("").empty()) return {};
  MESH_TRY(parsed, net::ForwardProxy::parse(*config.forward_proxy.url).context("forward_proxy.url"));
  parsed.no_proxy = config.forward_proxy.no_proxy;
  parsed.no_proxy.push_back(config.domain);
  net::set_configured_proxy(std::make_shared<const net::ForwardProxy>(std::move(parsed)));
  return {};
}

Status set_log(const model::Config& config) {
  MESH_TRY(level, parse_log_level(config.log_level));
  MESH_TRY(format, parse_log_format(config.log_format));
  set_log_level(level);
  set_log_format(format == LogFormat::Text && isatty(STDERR_FILENO) == 1 ? LogFormat::Terminal : format);
  set_log_events_ppm(static_cast<std::uint32_t>(config.log_requests * 1e6));
  send_contained_faults_to_log();
  return {};
}

std::string host_name() {
  char name[256] = {};
  if (gethostname(name, sizeof name - 1) != 0) return "localhost";
  const std::string text(name);
  return text.substr(0, text.find('.'));
}

}  // namespace mesh::daemon
