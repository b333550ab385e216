#include "model/identity/grpc_bootstrap.h"

#include <fmt/format.h>

#include "base/text/json.h"

namespace mesh::model {

// Node.js requires a locality. The refresh interval bounds how long a client uses a replaced certificate.
std::string grpc_bootstrap(const GrpcBootstrap& settings) {
  const auto as_json = [](std::string_view text) {
    std::string out;
    JsonWriter(out).string(text);
    return out;
  };
  return fmt::format(R"({{
  "xds_servers": [
    {{"server_uri": {}, "channel_creds": [{{"type": "insecure"}}], "server_features": ["xds_v3"]}}
  ],
  "node": {{"id": {}, "locality": {{}}}},
  "certificate_providers": {{
    {}: {{
      "plugin_name": "file_watcher",
      "config": {{
        "certificate_file": {},
        "private_key_file": {},
        "ca_certificate_file": {},
        "refresh_interval": "5s"
      }}
    }}
  }}
}}
)",
                     as_json(settings.server_uri), as_json(settings.service),
                     as_json(kGrpcCertificateProvider), as_json(settings.certificate_file),
                     as_json(settings.key_file), as_json(settings.roots_file));
}

}  // namespace mesh::model
