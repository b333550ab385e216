#include "cli/kubernetes/preview.h"

#include <algorithm>
#include <map>
#include <vector>

#include "base/ascii.h"
#include "base/text/scan.h"
#include "cli/kubernetes/identities.h"
#include "cli/kubernetes/manifest.h"
#include "net/address.h"

namespace mesh::cli {
namespace {

std::string object_name(const JsonValue& object) { return object.string_at({"metadata", "name"}); }
std::string object_namespace(const JsonValue& object) { return object.string_at({"metadata", "namespace"}); }

std::string object_title(const JsonValue& object) {
  const std::string ns = object_namespace(object);
  return fmt::format("{} {}{}{}", object.view_at("kind"), ns, ns.empty() ? "" : "/", object_name(object));
}

// One name for all replicas.
std::string workload_title(const JsonValue& pod) {
  const JsonValue& owner = pod.at({"metadata", "ownerReferences"}).item(0);
  if (owner.is_null()) return object_title(pod);
  return fmt::format("{} {}/{}", owner.view_at("kind"), object_namespace(pod), owner.view_at("name"));
}

bool is_tcp_port(const JsonValue& port) {
  return port.view_at("protocol").empty() || port.view_at("protocol") == "TCP";
}

bool has_opted_out(const JsonValue& pod) {
  const JsonValue& annotations = pod.at({"metadata", "annotations"});
  return annotations.view_at("mesh.enabled") == "false" ||
         annotations.find("kubernetes.io/config.mirror") != nullptr;
}

bool uses_host_network(const JsonValue& pod) { return pod.at({"spec", "hostNetwork"}).boolean() == true; }

// Whether `word` occurs in `text`, and not as part of a longer DNS label or number.
bool mentions(std::string_view text, std::string_view word) {
  const auto continues = [text](std::size_t at) {
    return at < text.size() && (is_letter(text[at]) || is_digit(text[at]) || text[at] == '-');
  };
  for (std::size_t at = text.find(word); at != std::string_view::npos; at = text.find(word, at + 1))
    if (!continues(at - 1) && !continues(at + word.size())) return true;
  return false;
}

// The environment and command lines of a pod.
std::string settings_text(const JsonValue& pod) {
  std::string text;
  for (const std::string_view list : {"containers", "initContainers"})
    for (const JsonValue& container : pod.at({"spec", list}).items()) {
      for (const JsonValue& variable : container.at("env").items()) text += variable.string_at("value") + ' ';
      for (const std::string_view words : {"command", "args"})
        for (const JsonValue& word : container.at(words).items())
          text.append(word.string().value_or("")) += ' ';
    }
  return text;
}

class NamespacePreview {
 public:
  NamespacePreview(const JsonList& objects, std::string name) : name_(std::move(name)) {
    for (const JsonValue& object : objects) {
      const std::string_view kind = object.view_at("kind");
      const std::string phase = object.string_at({"status", "phase"});
      if (phase == "Succeeded" || phase == "Failed") continue;
      by_kind_[kind].push_back(&object);
      if (kind == "Namespace" && object.string_at({"metadata", "labels", "mesh.enabled"}) == "true")
        labelled_.insert(object_name(object));
      if (object_namespace(object) != name_) continue;
      if (kind == "Service") services_[object_name(object)] = &object;
      if (kind == "EndpointSlice")
        slices_[object.string_at({"metadata", "labels", "kubernetes.io/service-name"})].push_back(&object);
      for (const JsonValue& address : object.at({"status", "podIPs"}).items())
        pods_by_address_[address.string_at("ip")] = &object;
    }
  }

  Result<Preview> run() {
    // Every cluster has these.
    for (const std::string_view kind : {"Namespace", "Service", "EndpointSlice", "APIService"})
      if (by_kind_[kind].empty())
        return error(Code::Invalid, "the input has no {}; it must be the output of '{}'", kind,
                     kPreviewQuery);
    if (std::ranges::none_of(by_kind_["Namespace"],
                             [&](const auto* ns) { return object_name(*ns) == name_; }))
      return error(Code::NotFound, "the cluster has no namespace {:?}", name_);
    if (name_ == "kube-system" || name_ == kKubernetesNamespace)
      out_.warnings.insert(fmt::format("do not label {}: the mesh depends on its pods", name_));
    for (const auto& [name, service] : services_) check_service(*service);
    for (const JsonValue* pod : by_kind_["Pod"]) check_pod(*pod);
    for (const auto& [kind, objects] : by_kind_)
      for (const JsonValue* object : objects) check_references(*object);
    for (const JsonValue* definition : by_kind_["CustomResourceDefinition"]) {
      const std::string kind = definition->string_at({"spec", "names", "kind"});
      if (definition->string_at({"spec", "group"}) == "gateway.networking.k8s.io" &&
          kind.ends_with("Route") && !by_kind_.contains(kind))
        out_.warnings.insert(fmt::format("the input has no {}; if the cluster has any, add {} to the query",
                                         kind, definition->string_at({"spec", "names", "plural"})));
    }
    return std::move(out_);
  }

 private:
  [[nodiscard]] bool is_in_mesh(const JsonValue& pod) const {
    const std::string ns = object_namespace(pod);
    return (ns == name_ || labelled_.contains(ns)) && !has_opted_out(pod) && !uses_host_network(pod);
  }

  [[nodiscard]] bool closes(const JsonValue& pod, std::int64_t port) const {
    return port != 0 && is_in_mesh(pod) &&
           !mentions(pod.string_at({"metadata", "annotations", "mesh.open-ports"}), std::to_string(port));
  }

  // Null if it is no pod of this namespace.
  [[nodiscard]] const JsonValue* pod_behind(const JsonValue& endpoint) const {
    const auto pod =
        pods_by_address_.find(std::string(endpoint.at("addresses").item(0).string().value_or("")));
    return pod == pods_by_address_.end() ? nullptr : pod->second;
  }

  void add(const std::string& caller, const std::string& target, const JsonValue& pod, std::int64_t port) {
    if (closes(pod, port)) out_.refused.insert({caller, target, port});
  }

  // `wanted` is the number or name of the Service's port, or null for all.
  void add_service(const std::string& caller, const std::string& name, const JsonValue& wanted = {}) {
    const auto service = services_.find(name);
    if (service == services_.end()) return;
    for (const JsonValue& port : service->second->at({"spec", "ports"}).items()) {
      const bool matches = wanted.is_string()
                               ? wanted.string() == port.view_at("name")
                               : wanted.is_null() || wanted.integer() == port.at("port").integer();
      if (!matches || !is_tcp_port(port)) continue;
      const auto is_empty = [](const JsonValue* slice) { return slice->at("endpoints").items().empty(); };
      if (std::ranges::all_of(slices_[name], is_empty))
        out_.warnings.insert(
            fmt::format("Service {} has no pods now; {} would be refused once it has", name, caller));
      for (const JsonValue* slice : slices_[name])
        for (const JsonValue& target : slice->at("ports").items())
          if (target.view_at("name") == port.view_at("name"))
            add_endpoints(caller, "Service " + name, *slice, target.at("port").integer().value_or(0));
    }
  }

  void add_endpoints(const std::string& caller, const std::string& target, const JsonValue& slice,
                     std::int64_t port) {
    for (const JsonValue& endpoint : slice.at("endpoints").items())
      if (const JsonValue* pod = pod_behind(endpoint)) add(caller, target, *pod, port);
  }

  // A reference to a Service by `namespace`, `name` and `port`.
  void add_reference(const JsonValue& from, const JsonValue& reference, const JsonValue& default_port = {}) {
    const std::string ns = reference.string_at("namespace");
    const std::string_view kind = reference.view_at("kind");
    if ((ns.empty() ? object_namespace(from) : ns) != name_ || (!kind.empty() && kind != "Service")) return;
    const JsonValue& given = reference.at("port");
    const JsonValue& port =
        given.is_object() ? given.at(given.find("name") != nullptr ? "name" : "number") : given;
    add_service(object_title(from), reference.string_at("name"), port.is_null() ? default_port : port);
  }

  void check_service(const JsonValue& service) {
    const std::string type = service.string_at({"spec", "type"});
    if (type == "LoadBalancer" || type == "NodePort") add_service(type, object_name(service));
    if (!service.at({"spec", "externalIPs"}).items().empty())
      add_service("external IP", object_name(service));
    if (service.string_at({"spec", "clusterIP"}) != "None") check_split(object_name(service));
  }

  // Calls through the mesh never fall back to an endpoint outside it.
  void check_split(const std::string& name) {
    std::set<std::string_view> inside;  // names of ports
    std::set<std::string_view> outside;
    for (const JsonValue* slice : slices_[name])
      for (const JsonValue& port : slice->at("ports").items())
        for (const JsonValue& endpoint : slice->at("endpoints").items()) {
          if (!is_tcp_port(port) || endpoint.at({"conditions", "ready"}).boolean() == false) continue;
          const JsonValue* pod = pod_behind(endpoint);
          const bool is_inside = pod != nullptr && closes(*pod, port.at("port").integer().value_or(0));
          (is_inside ? inside : outside).insert(port.view_at("name"));
        }
    if (std::ranges::any_of(inside, [&](std::string_view port) { return outside.contains(port); }))
      out_.warnings.insert(fmt::format(
          "Service {} would have ready endpoints inside and outside the mesh, and callers in the mesh would "
          "reach only the former; give its pods the same mesh.enabled and mesh.open-ports",
          name));
  }

  void check_references(const JsonValue& object) {
    const JsonValue& spec = object.at("spec");
    const JsonValue https(std::int64_t{443});
    for (const JsonValue& webhook : object.at("webhooks").items())
      add_reference(object, webhook.at({"clientConfig", "service"}), https);
    add_reference(object, spec.at({"conversion", "webhook", "clientConfig", "service"}), https);
    if (object.view_at("kind") == "APIService") add_reference(object, spec.at("service"), https);
    add_reference(object, spec.at({"defaultBackend", "service"}));
    for (const JsonValue& rule : spec.at("rules").items()) {
      for (const JsonValue& path : rule.at({"http", "paths"}).items())
        add_reference(object, path.at({"backend", "service"}));
      for (const JsonValue& backend : rule.at("backendRefs").items()) add_reference(object, backend);
    }
  }

  void check_pod(const JsonValue& pod) {
    const bool is_own = object_namespace(pod) == name_;
    const std::string title = workload_title(pod);
    if (!is_in_mesh(pod)) {
      const std::string text = settings_text(pod);
      for (const auto& [name, service] : services_)
        if (mentions(text, is_own ? name : name + "." + name_)) add_service(title, name);
    }
    if (!is_own) return;
    for (const std::string_view list : {"containers", "initContainers"})
      for (const JsonValue& container : pod.at({"spec", list}).items())
        for (const JsonValue& port : container.at("ports").items())
          if (port.unsigned_at("hostPort") != 0 && is_tcp_port(port))
            add("hostPort", title, pod, port.at("containerPort").integer().value_or(0));
    const JsonValue& annotations = pod.at({"metadata", "annotations"});
    if (const auto port = net::parse_port(annotations.view_at("prometheus.io/port"));
        port.ok() && annotations.view_at("prometheus.io/scrape") != "false")
      add("Prometheus", title, pod, *port);
    if (const auto service = PodIdentities().service_of(name_, pod.string_at({"spec", "serviceAccountName"}));
        service.ok() && is_in_mesh(pod))
      out_.services.insert(*service);
    for (const auto& [key, value] : annotations.members())
      if (key.starts_with("mesh.") && key.find('/') == std::string::npos && !has_opted_out(pod) &&
          !is_among(key, "mesh.enabled mesh.protocol mesh.open-ports mesh.capture mesh.preserve-client-ip"))
        out_.warnings.insert(
            fmt::format("{} has the unknown annotation {:?}, so it could not join", title, key));
    if (uses_host_network(pod) && !has_opted_out(pod))
      out_.warnings.insert(
          fmt::format("pod {} uses the host's network; give it the annotation mesh.enabled: \"false\"",
                      object_name(pod)));
  }

  std::string name_;
  std::map<std::string_view, std::vector<const JsonValue*>> by_kind_;
  std::set<std::string> labelled_;
  // These three hold only the namespace's objects.
  std::map<std::string, const JsonValue*> services_;
  std::map<std::string, std::vector<const JsonValue*>> slices_;  // by Service
  std::map<std::string, const JsonValue*> pods_by_address_;
  Preview out_;
};

}  // namespace

Result<Preview> preview_namespace(const JsonValue& list, const std::string& name) {
  return NamespacePreview(list.at("items").items(), name).run();
}

}  // namespace mesh::cli
