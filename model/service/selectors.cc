#include "model/service/selectors.h"

#include <algorithm>
#include <vector>

#include "base/near_miss.h"
#include "model/catalog/catalog.h"

namespace mesh::model {
namespace {

// What the API writes beside the rows' own fields; then what only Consul has.
constexpr std::string_view kMoreSelectors[] = {"Addr", "Checks", "DelegateCur", "DelegateMax", "DelegateMin", "ProtocolCur", "ProtocolMax", "ProtocolMin",
                                               "DestinationNS", "NodeMeta", "SourceNS", "SourceType", "Sources", "ServiceAddress", "ServiceConnect",
                                               "ServiceEnableTagOverride", "ServiceKind", "ServiceMeta", "ServiceOwner", "ServicePort", "ServiceProxy",
                                               "ServiceTaggedAddresses", "ServiceTags", "ServiceWeights", "Locality", "Namespace", "Partition", "PeerName",
                                               "ServiceLocality", "ServiceSocketPath", "SocketPath"};

const std::vector<std::string_view>& known_selectors() {
  static const auto known = [] {
    std::vector<std::string_view> names(std::begin(kMoreSelectors), std::end(kMoreSelectors));
    for (const MessageTable* table : {&Node::table(), &ServiceInstance::table(), &Check::table(), &Intention::table(), &ConfigEntry::table()})
      for (const FieldRow& row : table->rows)
        if (!row.has(kHidden)) names.push_back(row.json.substr(0, row.json.find('|')));
    return names;
  }();
  return known;
}

bool has_free_keys(std::string_view name) { return name.ends_with("Meta") || name.ends_with("TaggedAddresses") || name == "Tags" || name == "Subsets" || name == "Failover"; }

}  // namespace

Result<Filter::Named> what_selector_names(std::span<const std::string> selector) {
  const std::vector<std::string_view>& known = known_selectors();
  const bool is_joined = selector.size() > 1 && (selector[0] == "Node" || selector[0] == "Service" || selector[0] == "Checks");
  for (const std::string& name : selector.first(is_joined ? 2 : 1)) {
    if (std::find(known.begin(), known.end(), name) != known.end()) continue;
    const auto near = near_miss(name, known);
    return error(Code::Invalid, "Selector \"{}\" is not valid{}", name.substr(0, 64), near ? fmt::format("; did you mean {}?", *near) : ": use a field name from the JSON response");
  }
  return std::any_of(selector.begin(), selector.end() - 1, has_free_keys) ? Filter::Named::Key : Filter::Named::Field;
}

}  // namespace mesh::model
