// An address template, alone and as the value of the settings that take one.
#include <net/if.h>

#include <cstdint>
#include <string>
#include <vector>

#include "base/check.h"
#include "model/config/address_template.h"
#include "model/config/config_addresses.h"
#include "net/address.h"

using namespace mesh;

namespace {

Result<std::vector<model::InterfaceAddress>> template_interfaces() {
  return std::vector<model::InterfaceAddress>{{"lo", "127.0.0.1", 8, IFF_UP | IFF_LOOPBACK, false},
                                              {"eth0", "10.0.0.5", 24, IFF_UP | IFF_BROADCAST, true},
                                              {"eth0", "fe80::5", 64, IFF_UP, true},
                                              {"eth1", "fd00::5", 64, IFF_UP | IFF_MULTICAST, false},
                                              {"eth2", "192.0.2.5", 28, IFF_UP, false},
                                              {"eth3", "192.168.0.5", 16, 0, false}};
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  const auto expanded = model::expand_address_template(text, template_interfaces().value());
  CHECK(expanded.ok() == model::expand_address_template(text, {}).ok(), "the syntax depends on the host");

  model::ConfigFile file;
  file.advertise = file.advertise_ipv4 = file.advertise_ipv6 = text;
  CHECK(model::address_templates_of(file).advertise == (model::is_address_template(text) ? text : ""));
  const std::size_t warnings = model::resolve_dual_stack(file, template_interfaces).size();
  CHECK(warnings == (file.advertise_ipv4 ? 0U : 1U) + (file.advertise_ipv6 ? 0U : 1U));
  if (file.advertise_ipv4) CHECK(net::IpAddress::parse(*file.advertise_ipv4).value().is_v4());
  if (file.advertise_ipv6) CHECK(net::IpAddress::parse(*file.advertise_ipv6).value().is_v6());
  if (model::resolve_addresses(file, template_interfaces).ok())
    CHECK(net::IpAddress::parse(*file.advertise).ok(), "advertise is {}", *file.advertise);
  return 0;
}
