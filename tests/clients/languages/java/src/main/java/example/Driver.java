package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import module java.base;

import com.google.gson.Gson;
import io.grpc.*;
import io.grpc.xds.XdsChannelCredentials;
import io.spiffe.svid.jwtsvid.JwtSvid;
import io.spiffe.workloadapi.*;

/** grpc-java and java-spiffe. ../README.md describes the commands. */
public class Driver {
  record Plan(int code, String message, List<List<String>> headers, List<List<String>> trailers,
      int replies, int delay, String payload) {}

  record Command(int id, String op, int port, String target, int timeout, boolean waitForReady,
      List<List<String>> metadata, Plan plan) {}

  static final Gson JSON = new Gson();
  static final PrintStream OUTPUT = new PrintStream(new FileOutputStream(FileDescriptor.out), true, UTF_8);
  static final ExecutorService THREADS = Executors.newCachedThreadPool();
  static final Map<Integer, Server> SERVERS = new ConcurrentHashMap<>();
  static final Map<String, ManagedChannel> CHANNELS = new ConcurrentHashMap<>();
  static final MethodDescriptor.Marshaller<String> TEXT = new MethodDescriptor.Marshaller<>() {
    public InputStream stream(String text) {
      return new ByteArrayInputStream(text.getBytes(UTF_8));
    }

    public String parse(InputStream stream) {
      try {
        return new String(stream.readAllBytes(), UTF_8);
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    }
  };
  static final MethodDescriptor<String, String> METHOD = MethodDescriptor.newBuilder(TEXT, TEXT)
      .setType(MethodDescriptor.MethodType.SERVER_STREAMING).setFullMethodName("test.Echo/Run").build();
  static X509Source certificates;

  static Metadata.Key<byte[]> binaryKey(String name) {
    return Metadata.Key.of(name, Metadata.BINARY_BYTE_MARSHALLER);
  }

  static Metadata.Key<String> textKey(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }

  static Metadata metadata(List<List<String>> pairs) {
    var metadata = new Metadata();
    for (var pair : pairs) {
      if (pair.get(0).endsWith("-bin")) {
        metadata.put(binaryKey(pair.get(0)), HexFormat.of().parseHex(pair.get(1)));
      } else {
        metadata.put(textKey(pair.get(0)), pair.get(1));
      }
    }
    return metadata;
  }

  static List<List<String>> pairs(Metadata metadata) {
    var pairs = new ArrayList<List<String>>();
    for (var name : metadata.keys()) {
      if (name.endsWith("-bin")) {
        metadata.getAll(binaryKey(name)).forEach(value -> pairs.add(List.of(name, HexFormat.of().formatHex(value))));
      } else if (!name.startsWith(":")) {
        metadata.getAll(textKey(name)).forEach(value -> pairs.add(List.of(name, value)));
      }
    }
    return pairs;
  }

  static void respond(ServerCall<String, String> call, Plan plan, String reply) {
    if (plan.replies > 0 || !plan.headers.isEmpty()) {
      call.sendHeaders(metadata(plan.headers));
    }
    for (int i = 0; i < plan.replies; i++) {
      call.sendMessage(reply);
    }
    var status = Status.fromCodeValue(plan.code).withDescription(plan.code == 0 ? null : plan.message);
    CompletableFuture.delayedExecutor(plan.delay, MILLISECONDS, THREADS)
        .execute(() -> call.close(status, metadata(plan.trailers)));
  }

  static Object serve(int port) throws IOException {
    ServerCallHandler<String, String> handler = (call, headers) -> {
      call.request(1);
      return new ServerCall.Listener<>() {
        String request;

        public void onMessage(String message) {
          request = message;
        }

        public void onHalfClose() {
          var plan = JSON.fromJson(request, Plan.class);
          respond(call, plan, JSON.toJson(Map.of("port", port, "metadata", pairs(headers), "payload", plan.payload)));
        }
      };
    };
    SERVERS.put(port, Grpc.newServerBuilderForPort(port, InsecureServerCredentials.create())
        .addService(ServerServiceDefinition.builder("test.Echo").addMethod(METHOD, handler).build()).build().start());
    return true;
  }

  static ManagedChannel dial(String target) {
    return Grpc.newChannelBuilder(target, target.startsWith("xds:")
        ? XdsChannelCredentials.create(TlsChannelCredentials.create()) : InsecureChannelCredentials.create()).build();
  }

  static Object call(Command command) {
    var options = CallOptions.DEFAULT.withDeadlineAfter(command.timeout, MILLISECONDS);
    var call = CHANNELS.computeIfAbsent(command.target, Driver::dial)
        .newCall(METHOD, command.waitForReady ? options.withWaitForReady() : options);
    var result = new CompletableFuture<Object>();
    call.start(new ClientCall.Listener<>() {
      final List<String> replies = new ArrayList<>();
      Metadata headers = new Metadata();

      public void onHeaders(Metadata received) {
        headers = received;
      }

      public void onMessage(String reply) {
        replies.add(reply);
        print(Map.of("id", command.id));
      }

      public void onClose(Status status, Metadata trailers) {
        result.complete(Map.of("code", status.getCode().value(), "message", Objects.toString(status.getDescription(), ""),
            "headers", pairs(headers), "trailers", pairs(trailers), "replies", replies));
      }
    }, metadata(command.metadata));
    call.request(Integer.MAX_VALUE);
    call.sendMessage(JSON.toJson(command.plan));
    call.halfClose();
    return result.join();
  }

  static synchronized Object certificate() throws Exception {
    if (certificates == null) {
      certificates = DefaultX509Source.newSource();
    }
    var svid = certificates.getX509Svid();
    var roots = certificates.getBundleForTrustDomain(svid.getSpiffeId().getTrustDomain()).getX509Authorities();
    return Map.of("id", svid.getSpiffeId().toString(), "serial", svid.getLeaf().getSerialNumber().toString(16),
        "roots", roots.size());
  }

  static Object token() throws Exception {
    try (var source = DefaultJwtSource.newSource()) {
      var token = source.fetchJwtSvid("api").getToken();
      return JwtSvid.parseAndValidate(token, source, Set.of("api")).getSpiffeId().toString();
    }
  }

  static Object run(Command command) throws Exception {
    return switch (command.op) {
      case "serve" -> serve(command.port);
      case "stop" -> SERVERS.remove(command.port).shutdown().awaitTermination(1, TimeUnit.DAYS);
      case "call" -> call(command);
      case "close" -> CHANNELS.remove(command.target).shutdownNow().isShutdown();
      case "certificate" -> certificate();
      case "token" -> token();
      default -> throw new IllegalArgumentException(command.op);
    };
  }

  static void print(Object line) {
    OUTPUT.println(JSON.toJson(line));
  }

  static void main() {
    System.setOut(System.err);  // for the libraries' logs
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> THREADS.execute(() -> {
      var command = JSON.fromJson(line, Command.class);
      try {
        print(Map.of("id", command.id, "result", run(command)));
      } catch (Throwable error) {
        error.printStackTrace();
        print(Map.of("id", command.id, "error", error.toString()));
      }
    }));
    System.exit(0);
  }
}
