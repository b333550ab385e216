#include "model/service/service.h"

#include "base/schema/message_json.h"
#include "base/schema/message_yaml.h"
#include "model/service/udp_ports.h"
#include "tests/test.h"

namespace mesh::model::service_test {

ServiceDefinition definition(std::string_view json) {
  return from_json<ServiceDefinition>(parse_json(json).value()).value();
}

std::string first_fault(std::string_view json) {
  const std::vector<std::string> faults = service_definition_faults(definition(json));
  return faults.empty() ? "" : faults[0];
}

TEST_CASE("the smallest registration fills in everything else") {
  const ServiceDefinition web = definition(R"({"Name":"web","Port":8080})");
  EXPECT(service_definition_faults(web).empty());
  const ServiceInstance instance = instance_of(web, NodeId("n1"));
  EXPECT_EQ(instance.id, "web");
  EXPECT(instance.key() == InstanceKey{NodeId("n1"), "web"});
  EXPECT(instance.weights == Weights{.passing = 1, .warning = 1});
  const ServicePort main{.name = "main", .port = 8080, .protocol = Protocol::Tcp, .mesh_port = 8080};
  EXPECT(instance.ports == std::vector<ServicePort>{main});
  EXPECT(checks_of(web).empty());
}

TEST_CASE("UDP ports become tagged addresses, and never TCP ports") {
  const ServiceDefinition logs = definition(R"({"Name":"logs","udp_ports":[514,{"Port":5353,"MeshPort":53}]})");
  EXPECT(service_definition_faults(logs).empty());
  ServiceInstance instance = instance_of(logs, NodeId("n1"));
  EXPECT_EQ(instance.port, 0);
  EXPECT(instance.ports.empty());
  EXPECT_EQ(instance.tagged_addresses.at("meshd_udp_53").port, 5353);
  for (const char* malformed : {"meshd_udp_", "meshd_udp_0", "meshd_udp_053", "meshd_udp_65536", "meshd_udp_x"})
    instance.tagged_addresses[malformed] = {.address = "", .port = 1};
  EXPECT(udp_ports_of(instance) == std::vector<UdpPort>{{.port = 5353, .mesh_port = 53}, {.port = 514, .mesh_port = 514}});
  EXPECT_EQ(first_fault(R"({"Name":"dns","Port":53,"UDPPorts":[53]})"), "");
  EXPECT_EQ(first_fault(R"({"Name":"dns","UDPPorts":[53,{"Port":54,"MeshPort":53}]})"), "udp_ports[1].mesh_port 53 is used twice");
  EXPECT_EQ(first_fault(R"({"Name":"dns","UDPPorts":[0]})"), "udp_ports[0].port is missing");
  EXPECT(first_fault(R"({"Name":"dns","UDPPorts":[53],"TLS":{"Name":"dns.example"}})").starts_with("udp_ports cannot be combined with tls"));
}

TEST_CASE("an instance is written as Consul's NodeService") {
  ServiceInstance instance = instance_of(definition(R"({"ID":"web-1","Name":"web","Port":80,"Tags":["v2"]})"), NodeId("n1"));
  instance.create_index = 3;
  instance.modify_index = 9;
  EXPECT_EQ(to_json(instance),
            R"({"ID":"web-1","Service":"web","Tags":["v2"],"Address":"","Port":80,"Meta":{},)"
            R"("Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,)"
            R"("Ports":[{"Name":"main","Port":80,"Protocol":"tcp","MeshPort":80}],"Owner":"agent","CreateIndex":3,"ModifyIndex":9})");
}

TEST_CASE("exposure and its networks are read and shown; a word or network that is wrong is refused") {
  const ServiceDefinition db = definition(R"({"name":"db","port":1,"exposure":"mesh","exposure_except":["10.9.0.0/16","fd00::1"]})");
  EXPECT(service_definition_faults(db).empty());
  const ServiceInstance row = instance_of(db, NodeId("n1"));
  EXPECT_EQ(row.exposure, Exposure::Mesh);
  EXPECT_EQ(row.exposure_except.size(), 2u);
  EXPECT(to_json(row).find(R"("Exposure":"mesh","ExposureExcept":["10.9.0.0/16","fd00::1"])") != std::string::npos);
  EXPECT_EQ(first_fault(R"({"Name":"db","Port":1,"ExposureExcept":["10.0.0.0/33"]})"),
            "exposure_except[0] \"10.0.0.0/33\" is not a valid network; write it as 10.9.0.0/16, fd00::/8 or 10.0.0.7");
  EXPECT(first_fault(R"({"Name":"db","Port":1,"ExposureExcept":["10.0.0.1\u0000x"]})").starts_with("exposure_except[0]"));
  for (const char* wrong : {"db.example", "10.0.0.0/", "10.0.0.0/8x", "fd00::/129", ""}) {
    ServiceDefinition one = db;
    one.exposure_except = {wrong};
    EXPECT_EQ(service_definition_faults(one).size(), 1u);
  }
}

TEST_CASE("timeouts are read, shown and held to their bounds") {
  const ServiceDefinition db = definition(R"({"name":"db","port":1,"timeouts":{"idle":"8h","half_close":"10m","tcp_user":"30s","tcp_keepalive":"10s"}})");
  EXPECT(service_definition_faults(db).empty());
  const Timeouts expected{.idle = hours(8), .half_close = minutes(10), .tcp_user = seconds(30), .tcp_keepalive = seconds(10)};
  EXPECT(instance_of(db, NodeId("n1")).timeouts == expected);
  EXPECT_EQ(first_fault(R"({"Name":"db","Port":1,"Timeouts":{"Idle":"10ms"}})"), "timeouts.idle 10ms is out of range; use at least 1s");
  EXPECT_EQ(first_fault(R"({"Name":"db","Port":1,"Timeouts":{"TCPKeepalive":"24h"}})"),
            "timeouts.tcp_keepalive 24h0m0s is out of range; use at least 1s, at most 9h0m0s");
}

TEST_CASE("times and retries of requests are read and held to their bounds") {
  const ServiceDefinition api = definition(R"({"name":"api","port":1,"protocol":"http","http":{"timeout":"10s","try_timeout":"500ms","retries":2,"retry_on":[503,14]}})");
  EXPECT(service_definition_faults(api).empty());
  const ServiceHttp expected{.timeout = seconds(10), .try_timeout = milliseconds(500), .retries = 2, .retry_on = {503, 14}};
  EXPECT(instance_of(api, NodeId("n1")).http == expected);
  const auto fault_of = [](std::string_view http) { return first_fault(fmt::format(R"({{"Name":"api","Port":1,"Protocol":"http","HTTP":{}}})", http)); };
  EXPECT_EQ(fault_of(R"({"Timeout":"1us"})"), "http.timeout 1us is out of range; use 1ms to 24h0m0s");
  EXPECT_EQ(fault_of(R"({"Timeout":"1s","TryTimeout":"2s"})"), "http.try_timeout 2s exceeds http.timeout 1s, which covers all attempts");
  EXPECT_EQ(fault_of(R"({"Retries":11})"), "http.retries 11 exceeds 10");
  EXPECT_EQ(fault_of(R"({"RetryOn":[503]})"), "http.retry_on requires http.retries; set a retry count, such as 2");
  EXPECT_EQ(fault_of(R"({"Retries":1,"RetryOn":[200]})"), "http.retry_on 200 is not an error status; use an HTTP status from 400 to 599 or a gRPC status from 1 to 16");
  EXPECT_EQ(first_fault(R"({"Name":"db","Port":1,"HTTP":{"Retries":1}})"), "http is set, but no port uses HTTP; set protocol to http, http2 or grpc");
}

TEST_CASE("a full registration in snake case reads like one in camel case") {
  const ServiceDefinition snake = definition(R"({"id":"web-1","name":"web","port":8080,"enable_tag_override":true,
    "tagged_addresses":{"lan":{"address":"10.0.0.1","port":80}},"weights":{"passing":5,"warning":1},
    "check":{"http":"http://127.0.0.1:8080/","interval":"5s","deregister_critical_service_after":"1m"}})");
  const ServiceDefinition camel = definition(R"({"ID":"web-1","Name":"web","Port":8080,"EnableTagOverride":true,
    "TaggedAddresses":{"lan":{"Address":"10.0.0.1","Port":80}},"Weights":{"Passing":5,"Warning":1},
    "Check":{"HTTP":"http://127.0.0.1:8080/","Interval":"5s","DeregisterCriticalServiceAfter":"1m"}})");
  EXPECT(snake == camel);
  EXPECT(snake.check->deregister_after == minutes(1));
}

TEST_CASE("the example of the configuration reads from YAML") {
  std::vector<YamlFinding> findings;
  const YamlNode node = parse_yaml(R"(
name: web
id: web-1
port: 8080
protocol: http
tags: [v2]
meta: {team: shop}
process: {unit: web.service}
checks:
  - {http: "http://127.0.0.1:8080/health", interval: 5s, timeout: 1s}
upstreams:
  - db
  - {name: billing, bind: "127.0.0.1:9191"}
)", "web.yaml", findings);
  const ServiceDefinition web = from_yaml<ServiceDefinition>(node, "web.yaml", findings);
  REQUIRE(findings.empty());
  EXPECT(service_definition_faults(web).empty());
  EXPECT_EQ(web.upstreams[0].name, "db");
  EXPECT_EQ(web.upstreams[1].bind, "127.0.0.1:9191");
  EXPECT_EQ(web.process.unit, "web.service");
  EXPECT(instance_of(web, NodeId("n")).ports[0].protocol == Protocol::Http);
}

TEST_CASE("checks get Consul's ids, with a number when there are several") {
  const auto ids = [](std::string_view json) {
    std::string text;
    for (const CheckDefinition& check : checks_of(definition(json))) text += check.check_id + " ";
    return text;
  };
  EXPECT_EQ(ids(R"({"Name":"web","Check":{"TTL":"5s"}})"), "service:web ");
  EXPECT_EQ(ids(R"({"Name":"web","ID":"w","Check":{"TTL":"5s"},"Checks":[{"TCP":"a:1"},{"CheckID":"own","TTL":"1s"}]})"),
            "service:w:1 service:w:2 own ");
}

TEST_CASE("what cannot be registered is told in words") {
  EXPECT_EQ(first_fault("{}"), "name is empty");
  EXPECT_EQ(first_fault(R"({"Name":"a","Check":{"CheckID":"SerfHealth","TTL":"1s"}})"), "check: check_id is reserved for a built-in check");
  EXPECT_EQ(first_fault(R"({"Name":"a/b"})"), "name contains a slash");
  EXPECT(service_definition_faults(definition(R"({"Name":"Query"})")).empty());  // in the catalog only
  EXPECT_EQ(first_fault(R"({"Name":"a","Port":1,"Ports":[{"Port":2}]})"),
            "port 1 and ports[0].port 2 differ; give only one of port and ports");
  EXPECT_EQ(first_fault(R"({"Name":"a","Ports":[{"Port":1},{"Name":"MAIN","Port":2}]})"), "ports[1].name MAIN is used twice");
  EXPECT_EQ(first_fault(R"({"Name":"a","Ports":[{"Port":1},{"Name":"b","Port":2,"MeshPort":1}]})"),
            "ports[1].mesh_port 1 is used twice");
  EXPECT_EQ(first_fault(R"({"Name":"a","Checks":[{}]})"), "checks[0]: a check needs one of http, tcp, grpc, ttl, udp, h2ping, args, os_service, alias_service and listener (conf.d only)");
  EXPECT_EQ(first_fault(R"({"Name":"a","Check":{"HTTP":"x","TTL":"1s"}})"), "check: a check can have only one of http, tcp, grpc, ttl, udp, h2ping, args, os_service, alias_service and listener (conf.d only)");
  EXPECT_EQ(first_fault(R"({"Name":"a","Check":{"HTTP":"localhost/x"}})"),
            "check: http is not a URL that starts with http:// or https://");
  EXPECT_EQ(first_fault(R"({"Name":"a","Check":{"TCP":"x:1","Interval":"1ms"}})"), "check: interval must be at least 100ms");
  EXPECT_EQ(first_fault(R"({"Name":"a","Upstreams":[{}]})"), "upstreams[0].name is empty");
  EXPECT_EQ(first_fault(R"({"Name":"a","Address":"x\u0000"})"), "address contains a control character");
  EXPECT_EQ(first_fault(R"({"Name":"a","Tags":["v1","\u001b[31m"]})"), "tags[1] contains a control character");
  EXPECT_EQ(first_fault(R"({"Name":"a","Address":")" + std::string(256, 'x') + R"("})"), "address exceeds 255 bytes");
  EXPECT_EQ(first_fault(R"({"Name":"a","Check":{"CheckID":"c\n","TTL":"1s"}})"), "check: check_id contains a control character");
  EXPECT_EQ(first_fault(R"({"Name":"a","Check":{"CheckID":")" + std::string(513, 'c') + R"(","TTL":"1s"}})"),
            "check: check_id exceeds 512 bytes");
}

TEST_CASE("the permissions of an upstream's socket need a unix socket, an octal mode and plain names") {
  const auto fault_of = [](std::string_view socket, std::string_view bind = "/run/db.sock") {
    return first_fault(fmt::format(R"({{"Name":"a","Upstreams":[{{"Name":"db","Bind":"{}","Socket":{{{}}}}}]}})", bind, socket));
  };
  EXPECT_EQ(fault_of(R"("Mode":"660","User":"web","Group":"33")"), "");
  for (const char* bad : {"rw", "0680", "1777", "-600", "0x1b", "0400"})
    EXPECT(fault_of(fmt::format(R"("Mode":"{}")", bad)).starts_with("upstreams[0].socket.mode"));
  EXPECT(fault_of(R"("User":"web:web")").starts_with("upstreams[0].socket.user"));
  EXPECT(fault_of(R"("Group":"a b")").starts_with("upstreams[0].socket.group"));
  for (const char* bind : {"", "127.0.0.1:1"})
    EXPECT(fault_of(R"("User":"web")", bind).starts_with("upstreams[0].socket is for a unix socket only"));
}

TEST_CASE("an upstream's own address is an IP address with a port or the path of a unix socket, once each") {
  const auto fault_of = [](std::string_view bind) {
    return first_fault(fmt::format(R"({{"Name":"a","Upstreams":[{{"DestinationName":"db","Bind":"{}"}}]}})", bind));
  };
  for (const char* good : {"127.0.0.1:9191", "[::1]:1", "0.0.0.0:65535", "/run/web/db.sock", ""}) EXPECT_EQ(fault_of(good), "");
  for (const char* bad : {"9191", ":9191", "localhost:9191", "127.0.0.1:0", "127.0.0.1:65536", "127.0.0.1:", "127.0.0.1",
                          "::1:80", "[127.0.0.1]:80", "[::1]", "run/db.sock", "/run/", "unix:/run/db.sock", "127.0.0.1:+80"}) {
    CAPTURE(bad);
    EXPECT_EQ(fault_of(bad), fmt::format("upstreams[0].bind \"{}\" is not a valid listen address; write it as "
                                         "127.0.0.1:9191, [::1]:9191 or /run/web/db.sock", bad));
  }
  EXPECT_EQ(fault_of("/" + std::string(107, 'x')),
            "upstreams[0].bind is 108 bytes long; the limit for a unix socket path is 107");
  EXPECT_EQ(first_fault(R"({"Name":"a","Upstreams":[{"DestinationName":"b","Bind":"127.0.0.1:1"},
                         {"DestinationName":"c","Bind":"127.0.0.1:1"}]})"),
            "upstreams[1].bind 127.0.0.1:1 is already used by upstreams[0]; use a different address");
}

TEST_CASE("an ingress has an address of its own, leads somewhere, and names servers and networks") {
  const auto fault_of = [](std::string_view ingress) { return first_fault(fmt::format(R"({{"Name":"edge","Ingress":[{}]}})", ingress)); };
  EXPECT_EQ(fault_of(R"({"bind":"0.0.0.0:443","sni":{"shop.example.com":"web","*.api.example.com":"api"},"allow":["10.9.0.0/16","fd00::1"]})"), "");
  EXPECT_EQ(fault_of(R"({"Bind":"[::]:443","Service":"web"})"), "");
  EXPECT_EQ(fault_of(R"({"Bind":"443","Service":"web"})"),
            "ingress[0].bind \"443\" is not a valid listen address; write it as 0.0.0.0:443, 10.0.0.11:443 or [::]:443");
  EXPECT_EQ(fault_of(R"({"Bind":"0.0.0.0:1"})"), "ingress[0] has no destination; write service: NAME, or sni: {SERVER_NAME: NAME}");
  EXPECT_EQ(fault_of(R"({"Bind":"0.0.0.0:1","Service":"peer/east/api","SNI":{"a.b":"peer/east/db"}})"), "");
  for (const char* bad : {"peer/east", "peer//api", "peer/east/*", "peer/east/peer/north/api"})
    EXPECT_EQ(fault_of(fmt::format(R"({{"Bind":"0.0.0.0:1","Service":"{}"}})", bad)),
              fmt::format("ingress[0].service \"{}\" is not a valid service of a peer; write it as peer/east/api", bad));
  EXPECT_EQ(fault_of(R"({"Bind":"0.0.0.0:1","Service":"*"})"), "ingress[0].service is the wildcard *");
  EXPECT_EQ(fault_of(R"({"Bind":"0.0.0.0:1","SNI":{"*":"web"}})"),
            "ingress[0].sni \"*\" is not a valid server name; write it as shop.example.com or *.example.com");
  EXPECT_EQ(fault_of(R"({"Bind":"0.0.0.0:1","SNI":{"A.b":"web","a.b":"api"}})"), "ingress[0].sni lists a.b twice (also as A.b)");
  EXPECT_EQ(fault_of(R"({"Bind":"0.0.0.0:1","SNI":{"a.b":""}})"), "ingress[0].sni.a.b is empty");
  for (const char* bad : {"10.9.0.0/33", "fd00::/129", "host", "10.9.0.0/", ""}) {
    CAPTURE(bad);
    EXPECT_EQ(fault_of(fmt::format(R"({{"Bind":"0.0.0.0:1","Service":"web","Allow":["{}"]}})", bad)),
              fmt::format("ingress[0].allow \"{}\" is not a valid network; write it as 10.9.0.0/16, fd00::/8 or one address", bad));
  }
  EXPECT_EQ(fault_of(R"({"Bind":"0.0.0.0:1","Service":"a"},{"Bind":"0.0.0.0:1","Service":"b"})"),
            "ingress[1]: 0.0.0.0:1 is already used by ingress[0]; use a different address, or list all server names (sni) in one ingress");
}

TEST_CASE("TLS with others needs a server name, or the paths of certificate and key") {
  EXPECT_EQ(first_fault(R"({"name":"a","tls":{"name":"db.example.com","ca":"/etc/ca.pem"}})"), "");
  EXPECT_EQ(first_fault(R"({"Name":"a","TLS":{"CA":"/etc/ca.pem"}})"),
            "tls.name \"\" is not a valid server name; use the name in the application's certificate, such as db.example.com");
  EXPECT_EQ(first_fault(R"({"Name":"a","TLS":{"Name":"db","CA":"ca.pem"}})"), "tls.ca \"ca.pem\" is not an absolute file path");
  EXPECT_EQ(first_fault(R"({"Name":"a","ProxyProtocol":"v2","TLS":{"Name":"db"}})"),
            "tls and proxy_protocol are mutually exclusive; specify only one");
  EXPECT_EQ(first_fault(R"({"Name":"a","Ingress":[{"Bind":"0.0.0.0:1","Service":"b","TLS":{"Certificate":"/etc/a.crt"}}]})"),
            "ingress[0].tls needs certificate and key, both as absolute file paths");
}

TEST_CASE("a gateway's TLS offload names both the load balancers and the ports") {
  const auto fault = [](std::string_view ingress) { return first_fault(fmt::format(R"({{"Name":"a","Ingress":[{{{}}}]}})", ingress)); };
  EXPECT_EQ(fault(R"("Gateway":"::","TLSOffloadFrom":["10.0.0.0/8"],"TLSOffloadPorts":[8080])"), "");
  EXPECT_EQ(fault(R"("Bind":"[::]:80","Service":"b","TLSOffloadFrom":["10.0.0.0/8"])"), "");
  EXPECT(fault(R"("Gateway":"::","TLSOffloadFrom":["10.0.0.0/8"])").starts_with("ingress[0] needs both"));
  EXPECT(fault(R"("Gateway":"::","TLSOffloadPorts":[8080])").starts_with("ingress[0] needs both"));
  EXPECT(fault(R"("Bind":"[::]:80","Service":"b","TLSOffloadPorts":[80])").starts_with("ingress[0].tls_offload_ports"));
  EXPECT(fault(R"("Bind":"[::]:80","Service":"b","TLSOffloadFrom":["lb"])").starts_with("ingress[0].tls_offload_from"));
}

TEST_CASE("the rule that says which processes are the service is read or refused in words") {
  const auto fault_of = [](std::string_view rule) { return first_fault(fmt::format(R"({{"Name":"a","Process":{{{}}}}})", rule)); };
  for (const char* good : {R"("User":"www-data")", R"("User":"4001")", R"("Unit":"web@1.service","User":"web")",
                           R"("Cgroup":"system.slice/web.service")", R"("Cgroup":"/apps/web")"})
    EXPECT_EQ(fault_of(good), "");
  EXPECT_EQ(fault_of(R"("Unit":"web")"),
            "process.unit \"web\" is not a unit that runs processes; write it as web.service or web.scope");
  EXPECT_EQ(fault_of(R"("Cgroup":"a/../b")"), "process.cgroup \"a/../b\" is not a path below the cgroup root; "
                                              "write it as system.slice/web.service");
  EXPECT_EQ(fault_of(R"("Cgroup":"/")").substr(0, 18), "process.cgroup \"/\"");
  EXPECT_EQ(fault_of(R"("Unit":"a.service","Cgroup":"b")"), "process.unit and process.cgroup are mutually exclusive; specify only one");
  EXPECT_EQ(fault_of(R"("User":"a b")"), "process.user \"a b\" is not a valid user; use a name or a UID");
  EXPECT_EQ(fault_of(R"("Exe":"/usr/bin/a")"),
            "process.exe cannot prove a caller's identity, because any user can run an executable with injected code; "
            "give the application a dedicated unit or user and set process.unit or process.user");
}

TEST_CASE("a list of units is validated, and a reader that lacks it gets the first unit") {
  const auto json = [](std::string_view rule) { return fmt::format(R"({{"Name":"a","Process":{{{}}}}})", rule); };
  const auto instance = [&](std::string_view rule) { return instance_of(definition(json(rule)), NodeId("n")); };
  EXPECT(first_fault(json(R"("Units":["a.service","b"])")).starts_with("process.units[1] \"b\" is not a unit"));
  EXPECT(first_fault(json(R"("Units":["a@.service","a@*.service"])")).ends_with("is listed twice"));
  EXPECT(first_fault(json(R"("Unit":"c.service","Units":["a.service"])")).ends_with("list all units there"));
  EXPECT(first_fault(json(R"("Cgroup":"c","Units":["a.service"])")).ends_with("specify only one"));
  EXPECT_FALSE(from_json<ServiceDefinition>(parse_json(json(R"("Units":[],"User":"web")")).value()).ok());
  const ServiceInstance single = instance(R"("Unit":"a.service","User":"web")");
  EXPECT(instance(R"("Units":["a.service"],"User":"web")") == single);
  const ServiceInstance several = instance(R"("Units":["a.service","b@*.service"],"User":"web")");
  EXPECT(without_host_settings(several) == single);
  EXPECT(several.process->alternatives() == std::vector<ProcessMatch>{*single.process, {.unit = "b@.service", .user = "web"}});
  EXPECT(service_definition_faults(definition_of(several)).empty());
  EXPECT(instance_of(definition_of(several), NodeId("n")) == several);
}

TEST_CASE("a port is found by name, the main one without") {
  const ServiceInstance instance = instance_of(definition(R"({"Name":"a","Ports":[{"Port":1},{"Name":"admin","Port":2}]})"), NodeId("n"));
  EXPECT_EQ(find_port(instance)->port, 1);
  EXPECT_EQ(find_port(instance, "Admin")->port, 2);
  EXPECT(find_port(instance, "x") == nullptr);
}

TEST_CASE("a port on a Unix socket exists only at the mesh address") {
  ServiceDefinition service = definition(R"({"Name":"a","Ports":[{"Port":9000},{"Name":"admin","Port":9001}]})");
  service.socket_path = "/run/a.sock";
  EXPECT(service_definition_faults(service).empty());
  ServiceInstance row = instance_of(service, {});
  EXPECT_EQ(row.port, 0);
  EXPECT_EQ(row.ports.at(0).mesh_port, 9000);
  EXPECT_EQ(row.ports.at(1).port, 9001);
  service.ports.clear();
  EXPECT_EQ(instance_of(service, {}).ports.at(0).mesh_port, kSocketMeshPortDefault);
  for (const std::string& path : {std::string("a.sock"), std::string("/run/"), "/" + std::string(107, 'a')}) {
    service.socket_path = path;
    EXPECT_EQ(service_definition_faults(service).size(), 1u);
  }
}

TEST_CASE("a sidecar's socket replaces the connection, but not the registered port") {
  ServiceDefinition service = definition(R"({"Name":"a","Port":8080})");
  service.connect.sidecar.emplace().proxy.socket_path = "/run/a.sock";
  EXPECT_EQ(socket_path_of(service), "/run/a.sock");
  EXPECT_EQ(instance_of(service, {}).port, 8080);
}

TEST_CASE("JSON cannot name a socket or a listener") {
  EXPECT(definition(R"({"Name":"a","SocketPath":"/a","Proxy":{"LocalServiceSocketPath":"/a"},
                        "Check":{"TCP":"a:1","SocketPath":7,"Listener":"/a"}})") ==
         definition(R"({"Name":"a","Check":{"TCP":"a:1"}})"));
}

TEST_CASE("a check's listener and socket are validated") {
  for (const char* good : {"10.0.0.5:3306", "[::1]:22", "/run/a.sock"}) EXPECT_EQ(check_definition_fault({.listener = good}), "");
  for (const char* bad : {"db:3306", "10.0.0.5", "10.0.0.5:0", "/run/"}) EXPECT_NE(check_definition_fault({.listener = bad}), "");
  EXPECT_EQ(check_definition_fault({.http = "http://a/", .socket_path = "/run/a.sock"}), "");
  EXPECT_NE(check_definition_fault({.http = "https://a/", .socket_path = "/run/a.sock"}), "");
}

}  // namespace mesh::model::service_test
