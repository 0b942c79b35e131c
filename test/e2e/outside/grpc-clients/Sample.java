import io.etcd.jetcd.*;

/** For each line of stdin, it takes a lock, puts the line, and prints what it reads back. */
class Sample {
  static ByteSequence bytes(String text) {
    return ByteSequence.from(text.getBytes());
  }

  public static void main(String[] args) throws Exception {
    var client = Connect.connect();
    for (String line; (line = IO.readln()) != null; ) {
      var lease = client.getLeaseClient().grant(60).get().getID();
      client.getLockClient().lock(bytes("shop/lock"), lease).get();
      client.getKVClient().put(bytes("shop/java"), bytes(line)).get();
      var value = client.getKVClient().get(bytes("shop/java")).get().getKvs().getFirst().getValue();
      client.getLeaseClient().revoke(lease).get();
      IO.println(value);
    }
    System.exit(0);
  }
}
