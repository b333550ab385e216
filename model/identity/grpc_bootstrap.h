// The file that GRPC_XDS_BOOTSTRAP names: how a proxyless gRPC client reaches its agent and certificates.
#pragma once

#include <string>
#include <string_view>

namespace mesh::model {

// The bootstrap file defines this certificate provider, and the agent's clusters refer to it.
inline constexpr std::string_view kGrpcCertificateProvider = "meshd";

struct GrpcBootstrap {
  std::string server_uri;  // "unix:///run/meshd/workload.sock" or "127.0.0.1:PORT"
  std::string service;     // informational: the agent identifies its callers through the kernel
  std::string certificate_file;
  std::string key_file;
  std::string roots_file;
};

// Returns JSON.
[[nodiscard]] std::string grpc_bootstrap(const GrpcBootstrap& settings);

}  // namespace mesh::model
