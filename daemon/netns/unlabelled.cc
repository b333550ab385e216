#include "daemon/netns/unlabelled.h"

#include "agent/containers/labels.h"

namespace mesh::netns {

Outsider Outsider::of(const JsonValue& details) {
  const std::string name = details.string_at("Name");
  const bool exempt = details.string_at({"Config", "Labels", agent::containers::kGuardLabel}) == "false";
  return {"container " + name.substr(name.starts_with('/') ? 1 : 0),
          details.string_at({"NetworkSettings", "SandboxKey"}), exempt};
}

void UnlabelledContainers::forget_mentioned(const std::string& events) {
  std::erase_if(current_, [&](const std::string& id) { return events.find(id) != std::string::npos; });
}

void UnlabelledContainers::scan() {
  scan_again_ = client_.busy();
  if (!scan_again_)
    client_.get("/containers/json", [this](const auto& response) { on_list(response.document); });
}

void UnlabelledContainers::on_list(const Result<JsonValue>& list) {
  if (!list.ok()) return client_.cancel();
  std::set<std::string> running;
  for (const JsonValue& item : list->items())
    if (item.at({"Labels", agent::containers::kServiceLabel}).is_null()) running.insert(item.string_at("Id"));
  std::erase_if(current_, [&](const std::string& id) { return !running.contains(id); });
  std::erase_if(containers_, [&](const auto& entry) { return !running.contains(entry.first); });
  for (const std::string& id : running)
    if (!current_.contains(id)) to_inspect_.push_back(id);
  inspect_next();
}

void UnlabelledContainers::inspect_next() {
  if (to_inspect_.empty()) {
    client_.cancel();
    if (scan_again_) scan();
    return on_change_();
  }
  const std::string id = std::move(to_inspect_.back());
  to_inspect_.pop_back();
  current_.insert(id);
  client_.get(fmt::format("/containers/{}/json", escaped(id)),
              [this, id](const auto& response) { on_details(id, response.document); });
}

void UnlabelledContainers::on_details(const std::string& id, const Result<JsonValue>& details) {
  if (details.ok())
    containers_[id] = Outsider::of(*details);
  else
    current_.erase(id);
  inspect_next();
}

}  // namespace mesh::netns
