package example;

import io.grpc.Grpc;
import io.grpc.ManagedChannel;
import io.grpc.TlsChannelCredentials;
import io.grpc.health.v1.HealthCheckRequest;
import io.grpc.health.v1.HealthGrpc;
import io.grpc.xds.XdsChannelCredentials;
import java.time.Duration;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

@SpringBootApplication
@RestController
public class Orders {
  private final RestClient http = RestClient.create();
  private final ManagedChannel channel;

  Orders() {
    var credentials = XdsChannelCredentials.create(TlsChannelCredentials.create());
    channel = Grpc.newChannelBuilder("xds:///greeter", credentials).build();
  }

  @GetMapping("/stock")
  String stock() {
    return http.get().uri("http://stock.mesh/").retrieve().body(String.class);
  }

  @GetMapping("/caller")
  String caller(@RequestHeader("X-Forwarded-Client-Cert") String caller) {
    return caller;
  }

  @GetMapping("/greeter")
  String greeter() {
    var stub = HealthGrpc.newBlockingStub(channel).withDeadlineAfter(Duration.ofSeconds(10));
    return stub.check(HealthCheckRequest.getDefaultInstance()).getStatus().name();
  }

  static void main(String[] args) {
    SpringApplication.run(Orders.class, args);
  }
}
