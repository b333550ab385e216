#include "agent/proxy/http/external_host.h"

#include <algorithm>
#include <string>

namespace mesh::proxy {
namespace {

// SERVICE[.PEER] or [INSTANCE.]SERVICE.virtual[.SITE]. A peer chooses its own alias for this site.
bool is_mesh_name_of(const std::string& labels, const std::string& service, bool from_peer) {
  const std::string dotted = '.' + labels + '.';
  if (dotted.find('.' + service + ".virtual.") != std::string::npos) return true;
  if (!dotted.starts_with('.' + service + '.')) return false;
  if (labels.size() == service.size()) return true;
  const std::string_view site = std::string_view(labels).substr(service.size() + 1);
  return from_peer && model::is_dns_label(site) && !model::is_reserved_name(site);
}

}  // namespace

void use_external_host(const LocalInstance& instance, std::string_view port, const CallerName& source,
                       net::HttpHeaders& headers) {
  if (!instance.external) return;
  const std::string_view host = headers.get("host").value_or("");
  const std::size_t colon = host.find(':');
  std::string name = model::fold_name(host.substr(0, colon));
  if (name.ends_with('.')) name.pop_back();
  const auto is_under = [&](const std::string& domain) {
    return name.ends_with('.' + domain) && is_mesh_name_of(name.substr(0, name.size() - domain.size() - 1),
                                                           instance.service, source.is_remote());
  };
  if (std::ranges::none_of(instance.external->mesh_domains, is_under)) return;
  std::string replacement = instance.external->name;
  const net::Endpoint* address = find_dial(instance, port);
  if (colon != std::string_view::npos && address != nullptr && !address->is_unix())
    replacement += fmt::format(":{}", address->address().port);
  headers.set("host", replacement);
}

}  // namespace mesh::proxy
