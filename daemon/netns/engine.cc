#include "daemon/netns/engine.h"

#include <sys/stat.h>

#include "agent/containers/labels.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "net/loop/loop.h"
#include "net/url.h"

namespace mesh::netns {
namespace {

using agent::containers::json_at;
using agent::containers::text_at;

constexpr Duration kScanInterval = seconds(5);  // covers lost events
constexpr Duration kResubscribeInterval = minutes(5);
constexpr std::size_t kContainerIdLength = 64;
constexpr std::string_view kEventFilter =
    R"({"event":["start","restart","die","died","rename","connect","disconnect"]})";

std::string escaped(std::string_view text) { return net::percent_encode(text, net::Slash::Escape); }

Result<JsonValue> parse_engine_response(const net::HttpResponse& response) {
  if (response.status == 200) return parse_json(response.body, {.size_max = kEngineResponseBytesMax});
  return error(Code::Unavailable, "the engine returned status {}", response.status);
}

}  // namespace

Engine::Engine(net::Loop& loop, std::string socket_path, UniqueFunction<void()> on_change)
    : loop_(loop), socket_path_(std::move(socket_path)), on_change_(std::move(on_change)) {
  subscribe_timer_.start_after({});
}

void Engine::subscribe() {
  struct stat status{};
  if (::stat(socket_path_.c_str(), &status) != 0) return fail(io_error(socket_path_, errno));
  if (status.st_uid != 0)
    return fail(error(Code::Denied, "root does not own the socket; declare rootless containers with netns"));
  net::HttpRequest request;
  // The subscription races with the scan, so it starts in the past.
  request.target = fmt::format("/events?since={}&filters={}",
                               to_millis(wall_now().time_since_epoch()) / 1000 - 1, escaped(kEventFilter));
  events_ =
      client_.send(std::move(request),
                   {.to = net::UnixPath{socket_path_},
                    .deadline = loop_.now() + kResubscribeInterval,
                    .keep_alive = false,
                    .on_body = [this](ByteView data) { on_events(data); }},
                   [this](const Result<net::HttpResponse>&) { subscribe_timer_.start_after(seconds(1)); });
  current_.clear();
  scan();
}

// The engines' event formats differ, but all contain the container's ID. Inspection provides the rest.
void Engine::on_events(ByteView data) {
  event_tail_.append(data);
  std::erase_if(current_, [&](const std::string& id) { return event_tail_.find(id) != std::string::npos; });
  event_tail_.erase(0, event_tail_.size() - std::min(event_tail_.size(), kContainerIdLength));
  scan();
}

void Engine::scan() {
  scan_again_ = request_ != nullptr;
  if (scan_again_) return;
  inspecting_.clear();
  const std::string filter = fmt::format(R"({{"label":["{}"]}})", agent::containers::kServiceLabel);
  // Podman omits paused containers unless all are requested.
  get("/containers/json?all=true&filters=" + escaped(filter), &Engine::on_list);
}

void Engine::on_list(const JsonValue& list) {
  if (!list.is_list()) return fail(error(Code::Corrupt, "the response is not a list of containers"));
  std::set<std::string> running;
  for (const JsonValue& item : list.items()) {
    const std::string state = text_at(item, {"State"});
    if (state == "running" || state == "paused" || state == "stopping") running.insert(text_at(item, {"Id"}));
  }
  std::erase_if(current_, [&](const std::string& id) { return !running.contains(id); });
  if (std::erase_if(containers_, [&](const auto& entry) { return !running.contains(entry.first); }) != 0)
    on_change_();
  to_inspect_.clear();
  for (const std::string& id : running)
    if (!current_.contains(id)) to_inspect_.push_back(id);
  inspect_next();
}

void Engine::inspect_next() {
  if (to_inspect_.empty()) {
    request_.reset();
    settled_ = true;
    failure_.clear();
    scan_timer_.start_after(scan_again_ ? Duration{} : kScanInterval);
    return on_change_();
  }
  inspecting_ = std::move(to_inspect_.back());
  to_inspect_.pop_back();
  current_.insert(inspecting_);
  get(fmt::format("/containers/{}/json", escaped(inspecting_)), &Engine::on_details);
}

void Engine::on_details(const JsonValue& details) {
  details_ = details;
  const std::string image = text_at(details, {"Image"});
  if (image.empty() || image == "sha256:") return on_image({});  // podman run --rootfs
  get(fmt::format("/images/{}/json", escaped(image)), &Engine::on_image);
}

void Engine::on_image(const JsonValue& image) {
  const std::int64_t pid = json_at(details_, {"State", "Pid"}).integer().value_or(0);
  if (pid == 0) {  // it has exited since it was listed
    containers_.erase(inspecting_);
    current_.erase(inspecting_);
    return inspect_next();
  }
  const auto cgroups = read_file(fmt::format("/proc/{}/cgroup", pid), ByteCount(kEngineResponseBytesMax));
  containers_[inspecting_] = {
      parse_time(text_at(details_, {"Created"})).value_or(WallTime{}),
      agent::containers::labelled_container(details_, image, cgroups.ok() ? *cgroups : "")};
  inspect_next();
}

// One broken container must not hide the others. The next scan retries it.
void Engine::on_inspect_failed(const Error& reason) {
  current_.erase(inspecting_);
  if (!containers_.contains(inspecting_)) {
    agent::containers::Container& container = containers_[inspecting_].container;
    container.name = "container " + inspecting_;
    container.failure = "cannot inspect it or its image: " + reason.message;
  }
  inspect_next();
}

void Engine::get(std::string target, void (Engine::*on_response)(const JsonValue&)) {
  net::HttpRequest request;
  request.target = std::move(target);
  auto on_done = [this, on_response](const Result<net::HttpResponse>& response) {
    if (!response.ok()) return fail(response.error());
    const auto json = parse_engine_response(*response);
    if (json.ok()) return (this->*on_response)(*json);
    inspecting_.empty() ? fail(json.error()) : on_inspect_failed(json.error());
  };
  request_ = client_.send(std::move(request),
                          {.to = net::UnixPath{socket_path_},
                           .deadline = loop_.now() + kEngineRequestTimeMax,
                           .body_bytes_max = kEngineResponseBytesMax},
                          on_done);
}

void Engine::fail(const Error& reason) {
  if (failure_ != reason.message)
    LOG_WARN("cannot list containers; retrying", {"engine", socket_path_}, {"error", reason});
  failure_ = reason.message;
  settled_ = true;
  events_.reset();
  request_.reset();
  scan_timer_.stop();
  subscribe_timer_.start_after(seconds(1));
  on_change_();
}

}  // namespace mesh::netns
