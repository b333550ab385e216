#include "cli/cni/protocol.h"

#include <algorithm>

#include "base/os/file.h"
#include "cli/invocation.h"
#include "net/socket/packet_socket.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kCniConfigBytesMax{1 << 20};
constexpr Duration kHelperReplyTimeMax = seconds(20);

const std::vector<std::string>& cni_versions() {
  static const std::vector<std::string> kVersions = {"0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"};
  return kVersions;
}

JsonValue requested_cni_version(const JsonValue& network_config) {
  const std::string version = network_config.string_at("cniVersion");
  return JsonValue(version.empty() ? cni_versions().back() : version);
}

JsonValue cni_version_result(const JsonValue& network_config) {
  return JsonValue(JsonMembers{{"cniVersion", requested_cni_version(network_config)},
                               {"supportedVersions", json_list(cni_versions())}});
}

JsonValue cni_error_result(const JsonValue& network_config, const Error& failure) {
  constexpr std::int64_t kInvalidConfiguration = 7;
  constexpr std::int64_t kTryAgainLater = 11;
  const std::int64_t code = failure.code == Code::Invalid ? kInvalidConfiguration : kTryAgainLater;
  return JsonValue(JsonMembers{{"cniVersion", requested_cni_version(network_config)},
                               {"code", JsonValue(code)},
                               {"msg", JsonValue(failure.message)}});
}

Result<JsonValue> read_network_config() {
  MESH_TRY(input, read_input_file("/dev/stdin", kCniConfigBytesMax));
  return parse_json(input.empty() ? "{}" : input).context("in the network configuration");
}

}  // namespace

std::optional<std::string_view> cni_argument(std::string_view cni_args, std::string_view key) {
  while (!cni_args.empty()) {
    const std::string_view pair = cni_args.substr(0, cni_args.find(';'));
    if (pair.starts_with(key) && pair.substr(key.size()).starts_with('=')) return pair.substr(key.size() + 1);
    cni_args.remove_prefix(std::min(pair.size() + 1, cni_args.size()));
  }
  return std::nullopt;
}

Result<JsonValue> cni_previous_result(const JsonValue& network_config) {
  const JsonValue& previous = network_config.at("prevResult");
  if (!previous.is_object())
    return error(Code::Invalid, "the configuration has no prevResult; chain this plugin after another one");
  return json_with(previous, "cniVersion", requested_cni_version(network_config));
}

CniOutput run_cni_command(const std::string& command,
                          UniqueFunction<Result<JsonValue>(const JsonValue& config)> add) {
  const auto config = read_network_config();
  if (!config.ok()) return {json_text(cni_error_result({}, config.error())), true};
  if (command == "VERSION") return {json_text(cni_version_result(*config))};
  if (command == "DEL" || command == "CHECK" || command == "GC" || command == "STATUS") return {};
  const Result<JsonValue> result =
      command == "ADD" ? add(*config) : error(Code::Invalid, "CNI_COMMAND '{}' is not supported", command);
  return {json_text(result.ok() ? *result : cni_error_result(*config, result.error())), !result.ok()};
}

Status send_helper_request(const std::string& path, const JsonValue& request, std::string_view remedy) {
  auto socket = net::PacketSocket::connect(path);
  if (!socket.ok())
    return error(socket.error().code, "cannot reach meshd-netns: {}; {}", socket.error().message, remedy);
  MESH_TRY_STATUS((*socket)->send(json_text(request)));
  MESH_TRY(packet, (*socket)->wait(kHelperReplyTimeMax).context("while waiting for meshd-netns"));
  MESH_TRY(reply, parse_json(packet.bytes).context("in the reply of meshd-netns"));
  const std::string status = reply.string_at("Status");
  if (status == "ok") return {};
  return error(status == "pending" ? Code::Unavailable : Code::Precondition, "meshd-netns: {}",
               reply.string_at("Message"));
}

}  // namespace mesh::cli
