import io.etcd.jetcd.*;
import io.etcd.jetcd.options.*;
import java.io.File;
import java.util.concurrent.CountDownLatch;

class Smoke {
  static ByteSequence bytes(String text) {
    return ByteSequence.from(text.getBytes());
  }

  public static void main(String[] args) throws Exception {
    var client = Client.builder().endpoints("https://localhost:" + args[0]).authority("localhost").maxInboundMessageSize(1 << 30)
        .sslContext(tls -> tls.trustManager(new File(args[1])).keyManager(new File(args[2]), new File(args[3]))).build();
    var unseen = new CountDownLatch(60);
    var fromStart = WatchOption.builder().isPrefix(true).withRevision(1).build();
    client.getWatchClient().watch(bytes("key/"), fromStart, page -> page.getEvents().forEach(event -> unseen.countDown()));
    for (int at = 0; at < 60; at++) client.getKVClient().put(bytes("key/" + at), bytes("v".repeat(500_000))).get();
    var list = client.getKVClient().get(bytes("key/"), GetOption.builder().isPrefix(true).build()).get();
    unseen.await();
    System.out.println(list.getKvs().stream().mapToInt(row -> row.getValue().size()).sum());
    System.exit(0);
  }
}
