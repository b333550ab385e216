#include "agent/proxy_config/gateway_keys.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "model/routing/gateway_secrets.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kKeyFetchTimeout = seconds(10);
constexpr Duration kKeyFetchRetry = seconds(1);
constexpr std::size_t kKeyFailuresBeforeWarning = 5;  // a new gateway is not in the catalog immediately
constexpr ByteCount kSecretBytesMax{64 * 1024};

model::GatewayKeyRequest key_request(const std::string& id, const model::NodeId& node_id) {
  const std::size_t slash = id.find('/');
  if (slash == std::string::npos) return {id, node_id};
  return {id.substr(slash + 1), node_id, id.substr(0, slash)};
}

bool is_certificate_id(const std::string& id) {
  const std::string kind = key_request(id, {}).kind;
  return kind.empty() || kind == enum_text(model::ConfigKind::AcmeCertificate);
}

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
  for (std::filesystem::recursive_directory_iterator file(folder_, failure), end; !failure && file != end;
       file.increment(failure)) {
    if (!file->is_regular_file(failure)) continue;
    const std::string id = file->path().lexically_relative(folder_).replace_extension().string();
    files_.paths[id] = file->path().string();
    if (is_certificate_id(id)) continue;
    if (auto bytes = read_file(file->path().string(), kSecretBytesMax); bytes.ok())
      secrets_[id] = std::move(*bytes);
  }
}

const std::string* GatewayKeys::secret(model::ConfigKind kind, std::string_view name) const {
  const auto found = secrets_.find(model::gateway_secret_id(kind, name));
  return found == secrets_.end() ? nullptr : &found->second;
}

void GatewayKeys::update(const AgentView& view) {
  const std::array inputs{view.local.definition_revision(), view.catalog.config_index()};
  if (!view.replica_ready || std::exchange(inputs_, inputs) == inputs) return;
  node_id_ = view.local.node().id;
  wanted_.clear();
  for (const auto& [id, service] : view.local.services())
    for (const model::ConfigEntry* entry : model::gateway_secrets_of(view.catalog, service.instance))
      if (model::name_fault(entry->name).empty())
        wanted_[model::gateway_secret_id(entry->kind, entry->name)] = std::hash<Bytes>()(entry->sealed_key);
  if (in_flight_) return;  // finish() continues
  delete_unused();
  if (timer_.deadline() == kNever) fetch_next();
}

void GatewayKeys::fetch_next() {
  std::vector<std::pair<std::string, std::size_t>> missing;
  std::ranges::set_difference(wanted_, fetched_, std::back_inserter(missing));
  if (missing.empty()) return;
  in_flight_.emplace(missing[failures_ % missing.size()]);  // one failing key must not block the others
  call_ = servers_.call({model::kGatewayKeyPath}, encode(key_request(in_flight_->first, node_id_)),
                        loop_.now() + kKeyFetchTimeout,
                        [this](const Result<Bytes>& response) { store(response); });
}

void GatewayKeys::store(const Result<Bytes>& response) {
  if (!response.ok()) return finish(response.error());
  auto pair = decode<model::GatewayKeyResponse>(*response);
  if (!pair.ok()) return finish(pair.error());
  const bool certificate = is_certificate_id(in_flight_->first);
  if (!certificate) secrets_[in_flight_->first] = pair->private_key;
  // One file, so that the certificate and key are replaced together.
  auto write = [path = path_of(in_flight_->first), pem = certificate
                                                             ? pair->certificate + "\n" + pair->private_key
                                                             : pair->private_key]() mutable {
    Status status = make_dirs(std::filesystem::path(path).parent_path().string());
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
    LOG_WARN("cannot fetch a gateway key; retrying", {"entry", name}, {"why", status.error()});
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
  std::erase_if(secrets_, is_unused);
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
