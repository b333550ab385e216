#include "agent/proxy_config/gateway_keys.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "model/routing/inline_certificate.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kKeyFetchTimeout = seconds(10);
constexpr Duration kKeyFetchRetry = seconds(1);
constexpr std::size_t kKeyFailuresBeforeWarning = 5;  // a new gateway is not in the catalog immediately

}  // namespace

GatewayKeys::GatewayKeys(net::Loop& loop, net::RpcChannel& servers, const std::string& data_dir,
                         UniqueFunction<void()> on_change)
    : loop_(loop),
      servers_(servers),
      disk_(loop.ref(), net::WorkerPool::blocking()),
      folder_(data_dir + "/cache/gateway-keys"),
      on_change_(std::move(on_change)),
      timer_(loop, [this] { fetch_next(); }) {
  std::error_code failure;
  for (std::filesystem::directory_iterator file(folder_, failure), end; !failure && file != end;
       file.increment(failure))
    files_.paths[file->path().stem().string()] = file->path().string();
}

void GatewayKeys::update(const AgentView& view) {
  const std::array inputs{view.local.revision(), view.catalog.config_index()};
  if (!view.replica_ready || std::exchange(inputs_, inputs) == inputs) return;
  node_id_ = view.local.node().id;
  wanted_.clear();
  for (const auto& [id, service] : view.local.services())
    for (const model::ConfigEntry* entry : model::inline_certificates_of(view.catalog, service.instance))
      if (model::name_fault(entry->name).empty())
        wanted_[model::fold_name(entry->name)] = entry->modify_index;
  if (in_flight_) return;  // finish() continues
  delete_unused();
  if (timer_.deadline() == kNever) fetch_next();
}

void GatewayKeys::fetch_next() {
  std::vector<std::pair<std::string, std::uint64_t>> missing;
  std::ranges::set_difference(wanted_, fetched_, std::back_inserter(missing));
  if (missing.empty()) return;
  in_flight_.emplace(missing[failures_ % missing.size()]);  // one failing key must not block the others
  call_ = servers_.call(
      {model::kGatewayKeyPath}, encode(model::GatewayKeyRequest{in_flight_->first, node_id_}),
      loop_.now() + kKeyFetchTimeout, [this](const Result<Bytes>& response) { store(response); });
}

void GatewayKeys::store(const Result<Bytes>& response) {
  if (!response.ok()) return finish(response.error());
  auto pair = decode<model::GatewayKeyResponse>(*response);
  if (!pair.ok()) return finish(pair.error());
  // One file, so that the certificate and key are replaced together.
  auto write = [folder = folder_, path = path_of(in_flight_->first),
                pem = pair->certificate + "\n" + pair->private_key]() mutable {
    Status status = make_dirs(folder);
    if (status.ok()) status = write_file_atomic(path, pem, {.mode = 0600});
    net::wipe(pem);
    return status;
  };
  net::wipe(pair->private_key);
  disk_.run(std::move(write), [this](const Status& status) { finish(status); });
}

void GatewayKeys::finish(const Status& status) {
  const std::string name = in_flight_->first;
  if (status.ok()) {
    failures_ = 0;
    fetched_[name] = in_flight_->second;
    files_.paths[name] = path_of(name);
    ++files_.revision;
  } else if (++failures_ == kKeyFailuresBeforeWarning) {
    LOG_WARN("cannot fetch an inline certificate; retrying", {"certificate", name}, {"why", status.error()});
  }
  in_flight_.reset();
  delete_unused();
  timer_.start_after(status.ok() ? Duration{} : kKeyFetchRetry);
  if (status.ok()) on_change_();
}

void GatewayKeys::delete_unused() {
  std::vector<std::string> unused;
  for (const auto& [name, path] : files_.paths)
    if (!wanted_.contains(name)) unused.push_back(path);
  if (unused.empty()) return;
  const auto is_unused = [this](const auto& entry) { return !wanted_.contains(entry.first); };
  std::erase_if(files_.paths, is_unused);
  std::erase_if(fetched_, is_unused);
  auto remove_all = [paths = std::move(unused)] {
    Status last;
    for (const std::string& path : paths)
      if (Status status = remove_tree(path); !status.ok()) last = std::move(status);
    return last;
  };
  disk_.run(std::move(remove_all), [](const Status& status) {
    if (!status.ok()) LOG_WARN("cannot delete an unused gateway key", {"why", status.error()});
  });
}

}  // namespace mesh::agent
