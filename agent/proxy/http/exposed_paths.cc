#include "agent/proxy/http/exposed_paths.h"

#include <algorithm>

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/transport/caller_header.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {
namespace {

// The exposed port is not among the instance's own, or mesh callers could select it for any path.
LocalInstance exposed_application(const LocalInstance& instance, const ExposedPath& exposed) {
  const std::string port = fmt::format("exposed {} {}", exposed.to.to_string(), exposed.http2);
  LocalInstance application{
      .id = instance.id, .service = instance.service, .dial = {{port, exposed.to}}, .main_port = port};
  application.more_addresses = instance.more_addresses;
  application.client_ip = instance.client_ip;
  application.protocols.emplace(port, exposed.http2 ? model::Protocol::Http2 : model::Protocol::Http);
  if (std::ranges::any_of(instance.dial, [&](const auto& own) { return own.second == exposed.to; })) {
    application.tls = instance.tls;
    application.proxy_protocol = instance.proxy_protocol;
  }
  return application;
}

const ExposedPath* find_exposed(const LocalInstance* instance, std::uint32_t port, const std::string& path) {
  if (instance == nullptr || path.empty()) return nullptr;
  const auto found = std::ranges::find_if(instance->exposed, [&](const ExposedPath& exposed) {
    return exposed.listener_port == port && exposed.path == path;
  });
  return found == instance->exposed.end() ? nullptr : &*found;
}

}  // namespace

Step forward_exposed(StageContext& context) {
  const DirectTarget& target = *context.from.direct;
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  const LocalInstance* instance = find_instance(snapshot, target.instance, target.service);
  const ExposedPath* exposed = find_exposed(instance, target.exposed_port, context.request.path);
  if (exposed == nullptr)
    return context.respond({model::ReasonCode::NoRoute, "this path is not exposed", {}});
  context.attempt.instance = context.attempt.endpoint = instance->id;
  context.request.use_normal_path();
  net::HttpRequest head = context.request.head;
  drop_payload_headers(*snapshot.tokens, head.headers, target.service);
  const LocalInstance application = exposed_application(*instance, *exposed);
  const Bytes greeting = caller_header(application.proxy_protocol, context.from.address, exposed->to, {});
  if (application.client_ip)
    return open_for_client(context, application, application.main_port, greeting,
                           connected_client(context.from.address), std::move(head));
  net::HttpClientPool& pool = context.worker.http().shared(application, application.main_port, greeting);
  context.upstream = pool.request(std::move(head), context.call.ends(), context.call.observer());
  return Step::Continue;
}

}  // namespace mesh::proxy
