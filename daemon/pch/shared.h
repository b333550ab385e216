// The headers that many units include. The quick build precompiles them once; see README.md.
#ifndef MESH_DAEMON_PCH_SHARED_H
#define MESH_DAEMON_PCH_SHARED_H

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <filesystem>
#include <sstream>

#include "agent/agent.h"
#include "agent/http_api/call.h"
#include "agent/proxy/proxy.h"
#include "base/os/file.h"
#include "base/pch/pch.h"
#include "base/schema/message_json.h"
#include "model/acl/login.h"
#include "model/catalog/snapshot_file.h"
#include "model/config/config.h"
#include "model/problems/problem_list.h"
#include "model/routing/gateway.h"
#include "model/rpc/protocol.h"
#include "net/http/client.h"
#include "net/http/pool.h"
#include "net/rpc/rpc_redial.h"
#include "raft/core.h"
#include "server/state/state.h"

#endif
