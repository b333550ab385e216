#include "agent/xds/session.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/hash.h"
#include "base/schema/wire.h"

namespace mesh::agent::xds {
namespace {

enum TypeIndex : std::uint8_t { kListeners, kRoutes, kClusters, kEndpoints };

bool is_printable(char c) { return c >= ' ' && c <= '~'; }

std::string printable(ByteView text) {
  std::string out(text.substr(0, kClientTextBytesMax));
  std::ranges::replace_if(out, [](char c) { return !is_printable(c); }, ' ');
  return out;
}

// The last value of a string field; empty if it is missing.
ByteView string_field(ByteView message, std::uint32_t wanted) {
  WireReader reader(message);
  std::uint32_t field = 0;
  WireType type{};
  ByteView value;
  while (reader.next(field, type)) {
    if (field == wanted && type == WireType::Length)
      value = reader.bytes();
    else
      reader.skip(type);
  }
  return value;
}

Status add_name(std::set<std::string>& names, ByteView name) {
  if (name.size() > kNameBytesMax || !std::ranges::all_of(name, is_printable))
    return error(Code::Invalid, "the resource name '{}' is not printable ASCII of at most {} bytes",
                 printable(name), kNameBytesMax);
  names.emplace(name);
  if (names.size() > kNamesMax) return error(Code::Invalid, "more than {} resource names", kNamesMax);
  return {};
}

Library library_of(std::string_view client) {
  if (client.starts_with("gRPC C-core")) return Library::Core;
  if (client.starts_with("gRPC Go")) return Library::Go;
  if (client.starts_with("gRPC Node")) return Library::Node;
  return client.starts_with("gRPC Java") ? Library::Java : Library::Other;
}

Resource translate(std::size_t type, Translation translation, const std::string& name) {
  switch (type) {
    case kListeners:
      return std::move(translation).listener(name);
    case kRoutes:
      return std::move(translation).routes(name);
    case kClusters:
      return std::move(translation).cluster(name);
    default:
      return std::move(translation).endpoints(name);
  }
}

bool has_current_inputs(const Resource& resource, const proxy::ProxySnapshot& snapshot) {
  return std::ranges::all_of(resource.inputs, [&snapshot](const auto& input) {
    return find_endpoints(snapshot, input.first) == input.second;
  });
}

}  // namespace

Result<DiscoveryRequest> parse_request(ByteView message) {
  DiscoveryRequest request;
  WireReader reader(message);
  std::uint32_t field = 0;
  WireType type{};
  while (reader.next(field, type)) {
    if (type != WireType::Length) {
      reader.skip(type);
      continue;
    }
    const ByteView value = reader.bytes();
    if (field == 1) request.has_version = !value.empty();
    if (field == 2)  // node{user_agent_name, user_agent_version}
      request.client = printable(fmt::format("{} {}", string_field(value, 6), string_field(value, 7)));
    if (field == 3) {
      MESH_TRY_STATUS(add_name(request.names, value));
    }
    if (field == 4) request.type_url = printable(value);
    if (field == 5) request.nonce = printable(value);
    if (field == 6) request.error = printable(string_field(value, 2));  // error_detail.message
  }
  MESH_TRY_STATUS(reader.status());
  if (request.type_url.empty()) return error(Code::Invalid, "the discovery request has no type_url");
  return request;
}

bool Session::on_request(const DiscoveryRequest& request) {
  if (client_.empty()) {
    client_ = request.client;
    library_ = library_of(client_);
  }
  const auto url = std::ranges::find(kTypeUrls, request.type_url);
  if (url == kTypeUrls.end()) return false;
  Type& type = types_[static_cast<std::size_t>(url - kTypeUrls.begin())];
  const bool resumes = !std::exchange(type.requested, true) && request.has_version;
  std::erase_if(type.subscriptions,
                [&request](const auto& one) { return !request.names.contains(one.first); });
  for (const std::string& name : request.names) type.subscriptions[name].cached |= resumes;
  if (type.unacknowledged.empty() || request.nonce != type.unacknowledged) return false;
  type.unacknowledged.clear();
  type.rejection = request.error.value_or("");
  if (request.error && request.error->empty()) type.rejection = "no reason given";
  return request.error.has_value();
}

bool Session::update(const proxy::ProxySnapshot& snapshot, std::size_t bytes_max) {
  constexpr std::size_t kOverheadBytes = 512;  // of a subscription, and of each of its inputs
  const Policy previous = std::exchange(policy_, policy_of(snapshot));
  const bool policy_changed = previous != policy_;
  bytes_ = 0;
  for (std::size_t type = 0; type < types_.size(); ++type) {
    for (auto& [name, subscription] : types_[type].subscriptions) {
      std::optional<Resource>& resource = subscription.resource;
      if (!resource || policy_changed || !has_current_inputs(*resource, snapshot)) {
        resource = translate(type, Translation(snapshot, caller_, library_), name);
        subscription.changed = subscription.sent_hash != xxh3_64(resource->body);
      }
      bytes_ += name.size() + resource->body.size() + subscription.active.body.size() +
                (1 + resource->inputs.size()) * kOverheadBytes;
      if (bytes_ > bytes_max) return false;
    }
  }
  return true;
}

std::vector<Bytes> Session::poll(MonoTime now) {
  deadline_ = kNever;
  std::vector<Bytes> responses;
  for (std::size_t type = 0; type < types_.size(); ++type)
    if (auto response = respond(type, now)) responses.push_back(std::move(*response));
  return responses;
}

// A client keeps the routes and endpoints that a response omits, which is better than an incomplete version.
bool Session::is_withheld(Subscription& subscription, MonoTime now) {
  const Gap gap = subscription.resource->gap;
  if (subscription.cached) return gap == Gap::Service || gap == Gap::Subset;
  if (gap == Gap::None || gap == Gap::Subset) return false;
  if (subscription.wait_until == kNever) subscription.wait_until = now + kLoadWaitMax;
  if (now >= subscription.wait_until) return false;
  deadline_ = std::min(deadline_, subscription.wait_until);
  return true;
}

std::optional<Bytes> Session::announce_clusters(const std::string& name, Subscription& routes, MonoTime now) {
  ActiveRoutes& active = routes.active;
  if (active.body.empty() || !types_[kRoutes].rejection.empty() || now >= active.wait_until)
    return std::nullopt;
  std::set<std::string> added;
  std::ranges::set_difference(routes.resource->clusters, active.clusters, std::inserter(added, added.end()));
  if (!std::ranges::includes(active.announced, added)) {
    active.announced = added;
    active.wait_until = std::min(active.wait_until, now + kAnnounceWaitMax);
    routes.sent_hash.reset();  // the client no longer has any version of the resource
    const Bytes host = Bytes(string_field(active.body, 2)) + unmatched_routes(added);
    return Proto().text(1, name).text(2, host).bytes();
  }
  if (has_loaded(added)) return std::nullopt;
  deadline_ = std::min(deadline_, active.wait_until);
  return Bytes();
}

bool Session::is_loading(ActiveRoutes& active, MonoTime now) {
  if (!types_[kRoutes].rejection.empty() || now >= active.wait_until || has_loaded(active.clusters))
    return false;
  active.wait_until = std::min(active.wait_until, now + kAnnounceWaitMax);
  deadline_ = std::min(deadline_, active.wait_until);
  return true;
}

bool Session::has_loaded(const std::set<std::string>& clusters) const {
  const auto& endpoints = types_[kEndpoints].subscriptions;
  return std::ranges::all_of(clusters, [&endpoints](const std::string& cluster) {
    const auto found = endpoints.find(cluster);
    return found != endpoints.end() && found->second.cached;
  });
}

std::optional<Bytes> Session::respond(std::size_t type, MonoTime now) {
  Type& state = types_[type];
  const bool any_changed =
      std::ranges::any_of(state.subscriptions, [](const auto& one) { return one.second.changed; });
  if (!any_changed || !state.unacknowledged.empty()) return std::nullopt;
  // A client deletes the listeners and clusters that a response omits.
  const bool complete = type == kListeners || type == kClusters;
  Proto response;
  for (auto& [name, subscription] : state.subscriptions) {
    if (!complete && response.bytes().size() >= kBatchBytes) break;
    if (!complete && (!subscription.changed || is_withheld(subscription, now))) continue;
    if (type == kRoutes && library_ == Library::Go) {
      if (const auto first = announce_clusters(name, subscription, now)) {
        if (!first->empty()) response.any(2, kTypeUrls[type], *first);
        continue;
      }
      subscription.active = {.body = subscription.resource->body,
                             .clusters = subscription.resource->clusters};
    } else if (type == kRoutes && library_ == Library::Node) {
      if (is_loading(subscription.active, now)) continue;
      subscription.active = {.clusters = subscription.resource->clusters};
    }
    response.any(2, kTypeUrls[type], subscription.resource->body);
    subscription.sent_hash = xxh3_64(subscription.resource->body);
    subscription.changed = false;
    subscription.cached = true;
  }
  if (response.bytes().empty()) return std::nullopt;
  state.unacknowledged = std::to_string(++responses_);
  // version_info, type_url and nonce
  return response.text(1, state.unacknowledged)
      .text(4, kTypeUrls[type])
      .text(5, state.unacknowledged)
      .bytes();
}

std::set<std::string> Session::services() const {
  std::set<std::string> all;
  for (const Type& type : types_)
    for (const auto& [name, subscription] : type.subscriptions)
      if (subscription.resource)
        all.insert(subscription.resource->services.begin(), subscription.resource->services.end());
  return all;
}

std::string Session::rejection() const {
  for (const Type& type : types_)
    if (!type.rejection.empty()) return type.rejection;
  return {};
}

}  // namespace mesh::agent::xds
