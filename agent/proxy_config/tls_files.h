// TlsFiles: what the operator's own files for TLS with others hold: certificate and key of an `ingress`, the roots by which a service
// outside the mesh is believed. Looked at when the services change (SIGHUP) and every kTlsFilesInterval.
//
// A file that cannot be used is told in the log, once; what it held before stays in use. So is a certificate that ends within
// kTlsFileExpiryWarning. Agent loop; files are read on a thread that may block.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "agent/state/local_state.h"
#include "agent/proxy_config/proxy_feed.h"
#include "base/bytes.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "net/loop/work_queue.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr Duration kTlsFilesInterval = seconds(10);
inline constexpr Duration kTlsFileExpiryWarning = hours(14 * 24);

class TlsFiles {
 public:
  // on_change: after contents() has changed; never from inside update().
  TlsFiles(net::Loop& loop, MetricRegistry& metrics, UniqueFunction<void()> on_change);
  TlsFiles(const TlsFiles&) = delete;
  TlsFiles& operator=(const TlsFiles&) = delete;

  // Reads and validates the files; returns `before` if they are unchanged. Blocking; any thread.
  [[nodiscard]] static Result<TlsFileContent> read(const TlsFileNames& names, const TlsFileContent* before = nullptr);
  // The PEM text of a CA file, of all files in a directory, or of kSystemRoots. Blocking; any thread.
  [[nodiscard]] static Result<Bytes> read_roots(const std::string& path);

  // The services may have changed. `extra`: further files to load.
  void update(const LocalState& local, const std::set<TlsFileNames>& extra = {});
  // Never null.
  [[nodiscard]] const std::shared_ptr<const OutsideTls>& contents() const { return contents_; }
  // The first look is under way: on_change follows.
  [[nodiscard]] bool first_look() const { return !looked_ && !wanted_.empty(); }

 private:
  struct Look;
  void look();
  void looked(Look look);
  void note_ends();

  net::WorkQueue disk_;
  UniqueFunction<void()> on_change_;
  Gauge unusable_;
  GaugeFamily expires_at_;
  std::uint64_t revision_ = ~std::uint64_t{0};
  std::set<TlsFileNames> extra_;
  std::set<TlsFileNames> wanted_;
  std::shared_ptr<const OutsideTls> contents_ = std::make_shared<const OutsideTls>();
  std::map<TlsFileNames, std::string> faults_;  // told
  std::map<std::string, WallTime> ends_;        // of certificates, by file, as the metric has them
  std::set<std::pair<std::string, WallTime>> warned_;
  bool looking_ = false;
  bool looked_ = false;
  net::Timer again_;
};

}  // namespace mesh::agent
