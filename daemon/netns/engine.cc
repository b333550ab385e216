#include "daemon/netns/engine.h"

#include <sys/stat.h>

#include "agent/containers/labels.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "net/loop/loop.h"

namespace mesh::netns {
namespace {

constexpr Duration kScanInterval = seconds(5);  // covers lost events
constexpr Duration kResubscribeInterval = minutes(5);
constexpr Duration kRecentEventsAge = seconds(2);
constexpr std::size_t kEventBytesMax = std::size_t{1} << 20;
constexpr std::string_view kEventFilter =
    R"({"event":["create","start","restart","die","died","rename","connect","disconnect",)"
    R"("pause","unpause","health_status"]})";

}  // namespace

Engine::Engine(net::Loop& loop, std::string socket_path, std::string state_dir,
               UniqueFunction<void()> on_change)
    : loop_(loop),
      socket_path_(std::move(socket_path)),
      on_change_(std::move(on_change)),
      images_(std::move(state_dir), socket_path_) {
  subscribe_timer_.start_after({});
}

void Engine::collect(Inventory& inventory) {
  if (settled_) inventory.state.engines[socket_path_] = failure_;
  for (const auto& [id, workload] : containers_) inventory.workloads.push_back(workload);
  for (const auto& [id, outsider] : unlabelled_.containers()) inventory.outsiders.push_back(outsider);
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
  events_ = client_.send(std::move(request),
                         {.to = net::UnixPath{socket_path_},
                          .deadline = loop_.now() + kResubscribeInterval,
                          .keep_alive = false,
                          .on_body =
                              [this](ByteView data) {
                                on_events(data);
                                return Status();
                              }},
                         [this](const Result<net::HttpResponse>& end) {
                           // A pause after the routine timeout could miss a container's creation.
                           const bool routine = !end.ok() && end.error().code == Code::Timeout;
                           subscribe_timer_.start_after(routine ? Duration{} : seconds(1));
                         });
  event_tail_.clear();
  current_.clear();
  unlabelled_.forget_all();
  scan();
}

void Engine::read_recent_events() {
  read_again_ = recent_events_ != nullptr;
  if (read_again_ || events_ == nullptr || !requests_.is_podman()) return;
  net::HttpRequest request;
  request.target = fmt::format("/events?stream=false&since={}&filters={}",
                               to_millis((wall_now() - kRecentEventsAge).time_since_epoch()) / 1000,
                               escaped(R"({"event":["create"]})"));
  recent_events_ = client_.send(
      std::move(request),
      {.to = net::UnixPath{socket_path_}, .deadline = loop_.now() + kRecentEventsAge, .keep_alive = false},
      [this](const Result<net::HttpResponse>& response) {
        if (response.ok()) on_event_lines(response->body);
        recent_events_.reset();
        if (read_again_) read_recent_events();
      });
}

// The engines' event formats differ, but all contain the container's ID. Inspection provides the rest.
void Engine::on_events(ByteView data) {
  event_tail_.append(data);
  std::erase_if(current_, [&](const std::string& id) { return event_tail_.find(id) != std::string::npos; });
  unlabelled_.forget_mentioned(event_tail_);
  const std::string_view rest = on_event_lines(event_tail_);
  event_tail_.erase(0,
                    event_tail_.size() - (rest.size() > kEventBytesMax ? kContainerIdLength : rest.size()));
  scan();
}

std::string_view Engine::on_event_lines(std::string_view text) {
  for (auto end = text.find('\n'); end != text.npos; end = text.find('\n')) {
    on_event(text.substr(0, end));
    text.remove_prefix(end + 1);
  }
  return text;
}

// Podman delays even the list of containers while one starts, so only the event has its labels in time.
void Engine::on_event(std::string_view line) {
  const auto event = parse_json(line, {.size_max = kEventBytesMax});
  if (event.ok() && event->string_at("Action") == "create")
    announce(event->string_at({"Actor", "ID"}), event->at({"Actor", "Attributes"}));
}

void Engine::announce(const std::string& id, const JsonValue& labels) {
  if (!is_container_id(id) || labels.find(agent::containers::kServiceLabel) == nullptr) return;
  const auto [entry, added] = announced_.try_emplace(id);
  if (added) entry->second.container = agent::containers::announced_container(labels);
  entry->second.scan = scans_;
}

const agent::containers::Container* Engine::find_announced(std::string_view text) const {
  for (; text.size() >= kContainerIdLength; text.remove_prefix(1))
    if (const auto found = announced_.find(text.substr(0, kContainerIdLength)); found != announced_.end())
      return &found->second.container;
  return nullptr;
}

void Engine::scan() {
  scan_again_ = requests_.busy();
  if (scan_again_) return;
  ++scans_;
  inspecting_.clear();
  const std::string filter = fmt::format(R"({{"label":["{}"]}})", agent::containers::kServiceLabel);
  // Podman omits paused containers unless all are requested.
  get("/containers/json?all=true&filters=" + escaped(filter), &Engine::on_list);
}

void Engine::on_list(const JsonValue& list) {
  if (!list.is_list()) return fail(error(Code::Corrupt, "the response is not a list of containers"));
  std::set<std::string> listed;
  std::map<std::string, std::string> running;
  for (const JsonValue& item : list.items()) {
    const std::string id = item.string_at("Id");
    const std::string state = item.string_at("State");
    listed.insert(id);
    announce(id, item.at("Labels"));
    if (state == "running" || state == "paused" || state == "stopping") running[id] = state;
  }
  images_.keep_only(listed);
  std::erase_if(announced_, [this](const auto& entry) { return entry.second.scan != scans_; });
  std::erase_if(current_,
                [&](const std::string& id) { return !running.contains(id) || running[id] != states_[id]; });
  states_ = running;
  if (std::erase_if(containers_, [&](const auto& entry) { return !running.contains(entry.first); }) != 0)
    on_change_();
  to_inspect_.clear();
  for (const auto& [id, state] : running)
    if (!current_.contains(id)) to_inspect_.push_back(id);
  inspect_next();
}

void Engine::inspect_next() {
  if (to_inspect_.empty()) {
    requests_.cancel();
    unlabelled_.scan();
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
  const std::string image = details.string_at("Image");
  if (image.empty() || image == "sha256:") return on_image({JsonValue(), true});  // podman run --rootfs
  requests_.get(fmt::format("/images/{}/json", escaped(image)),
                [this](const auto& response) { on_image(response); });
}

void Engine::on_image(const EngineClient::Response& response) {
  if (!response.responded) return fail(response.document.error());
  if (response.document.ok()) {
    images_.put(inspecting_, *response.document);
    return on_image_known(*response.document);
  }
  if (const auto recorded = images_.find(inspecting_)) return on_image_known(*recorded);
  if (response.document.error().code != Code::NotFound) return on_inspect_failed(response.document.error());
  // An image must not choose the identity, and these labels may be the image's.
  Workload entry{.created = {},
                 .container = agent::containers::labelled_container(details_, {}, ""),
                 .outsider = Outsider::of(details_)};
  entry.container.failure = fmt::format(
      "its image is gone, so the origin of its labels is unknown; if you set mesh.service={:?} and "
      "mesh.tags={:?} on the container, run 'meshd-netns admit {}'",
      details_.string_at({"Config", "Labels", agent::containers::kServiceLabel}),
      details_.string_at({"Config", "Labels", "mesh.tags"}), inspecting_);
  containers_[inspecting_] = std::move(entry);
  current_.erase(inspecting_);
  inspect_next();
}

void Engine::on_image_known(const JsonValue& image) {
  const std::int64_t pid = details_.at({"State", "Pid"}).integer().value_or(0);
  if (pid == 0) {  // it has exited since it was listed
    containers_.erase(inspecting_);
    current_.erase(inspecting_);
    return inspect_next();
  }
  const auto cgroups = read_file(fmt::format("/proc/{}/cgroup", pid), ByteCount(kEngineResponseBytesMax));
  inspected_ = {parse_time(details_.string_at("Created")).value_or(WallTime{}),
                agent::containers::labelled_container(details_, image, cgroups.ok() ? *cgroups : ""),
                agent::containers::engine_check(details_), Outsider::of(details_)};
  inspected_.labelled_by_job = agent::containers::is_nomad_task(details_);
  // Docker resolves the names of siblings before it forwards a query.
  if (!requests_.is_podman()) return on_networks({JsonValue(), true});
  requests_.get("/v4.0.0/libpod/networks/json", [this](const auto& response) { on_networks(response); });
}

void Engine::on_networks(const EngineClient::Response& response) {
  if (!response.responded) return fail(response.document.error());
  if (response.document.ok())
    inspected_.container.network_resolvers =
        agent::containers::network_resolvers(details_, *response.document);
  containers_[inspecting_] = std::move(inspected_);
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
  requests_.get(std::move(target), [this, on_response](const EngineClient::Response& response) {
    if (response.document.ok()) return (this->*on_response)(*response.document);
    if (response.responded && !inspecting_.empty()) return on_inspect_failed(response.document.error());
    fail(response.document.error());
  });
}

void Engine::fail(const Error& reason) {
  if (failure_ != reason.message)
    LOG_WARN("cannot list containers; retrying", {"engine", socket_path_}, {"error", reason});
  failure_ = reason.message;
  settled_ = true;
  events_.reset();
  requests_.cancel();
  scan_timer_.stop();
  subscribe_timer_.start_after(seconds(1));
  on_change_();
}

}  // namespace mesh::netns
