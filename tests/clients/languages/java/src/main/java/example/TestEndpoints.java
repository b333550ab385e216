package example;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.springframework.cloud.client.loadbalancer.LoadBalancerClient;
import org.springframework.cloud.endpoint.event.RefreshEvent;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** Adds Spring Cloud's load balancer, its configuration watch and a slow request to the example. */
@RestController
class TestEndpoints {
  private final LoadBalancerClient balancer;
  private final Environment environment;
  private final AtomicInteger refreshes = new AtomicInteger();
  private final AtomicInteger waiting = new AtomicInteger();
  private final CountDownLatch released = new CountDownLatch(1);

  TestEndpoints(LoadBalancerClient balancer, Environment environment) {
    this.balancer = balancer;
    this.environment = environment;
  }

  @EventListener(RefreshEvent.class)
  void count() {
    refreshes.incrementAndGet();
  }

  @GetMapping("/balanced")
  String balanced() {
    return RestClient.create().get().uri(balancer.choose("stock").getUri()).retrieve().body(String.class);
  }

  @GetMapping("/wait")
  String await() throws InterruptedException {
    waiting.incrementAndGet();
    released.await();
    return "released";
  }

  @GetMapping("/waiting")
  int waiting() {
    return waiting.get();
  }

  @GetMapping("/release")
  void release() {
    released.countDown();
  }

  @GetMapping("/setting")
  String setting() {
    return environment.getProperty("sale") + " after " + refreshes + " refreshes";
  }
}
